//! `public-ip move` and `public-ip detach`. The server changes both NICs in one step.

use rempart_api::workflow::{MoveAddress, Workflow};
use rempart_api::{Kind, Urn};

use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::workflow::{self, DryRunOption};
use crate::plumbing::{argument, output};

/// Subcommands of `public-ip`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Attach a public IP to an instance or NIC, moving it if it is attached elsewhere
    #[command(
        visible_alias = "attach",
        after_help = "\
Examples: rempart public-ip move www --instance web-2
          rempart public-ip move www --nic web-2-front --dry-run

The instances may be running. Established connections through the address end."
    )]
    Move {
        #[command(flatten)]
        address: AddressArgs,
        #[command(flatten)]
        destination: Destination,
    },
    /// Detach a public IP from its NIC, and keep the address
    #[command(after_help = "\
Example: rempart public-ip detach www

To release the address afterwards: rempart public-ip delete NAME")]
    Detach(AddressArgs),
}

/// Arguments of both subcommands.
#[derive(Debug, clap::Args)]
pub(crate) struct AddressArgs {
    /// Name of the public IP
    #[arg(value_parser = argument::target)]
    name: String,
    #[command(flatten)]
    dry_run: DryRunOption,
}

/// The new holder of a public IP.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Destination {
    /// Instance whose primary NIC gets the address
    #[arg(long, value_name = "NAME", value_parser = argument::name)]
    instance: Option<String>,
    /// NIC that gets the address
    #[arg(long, value_name = "NAME", value_parser = argument::name)]
    nic: Option<String>,
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let mut request = MoveAddress::default();
    let args = match command {
        Command::Move { address, destination } => {
            (request.instance, request.nic) = (destination.instance.clone(), destination.nic.clone());
            address
        }
        Command::Detach(address) => address,
    };
    let address = session.urn(Kind::PublicIp, &args.name)?;
    let outcome = describe_outcome(&address, &request);
    let request = Workflow::Move(request);
    if args.dry_run.dry_run {
        return workflow::print_plan(session, &workflow::plan(session, &address, &request).await?);
    }
    workflow::execute(session, &address, &request).await?;
    session.screen.note(&format!("{} is {outcome}.", full_name(&address)));
    output::one(session.screen, Kind::PublicIp, &session.get(&address).await?)
}

fn describe_outcome(address: &Urn, request: &MoveAddress) -> String {
    let instance = request.instance.as_ref().map(|name| address.sibling(Kind::Instance, name));
    match instance.or_else(|| request.nic.as_ref().map(|name| address.sibling(Kind::Nic, name))) {
        Some(holder) => format!("attached to {}", full_name(&holder)),
        None => "detached, and keeps its address".to_owned(),
    }
}
