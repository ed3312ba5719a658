//! `rempart nat-gateway create`. The server creates the gateway and changes the routes in one step.

use rempart_api::Kind;
use rempart_api::workflow::{CreateNatGateway, Workflow};

use crate::plumbing::argument;
use crate::plumbing::failure::Result;
use crate::plumbing::output;
use crate::plumbing::session::Session;
use crate::plumbing::wait;
use crate::plumbing::workflow::{self, DryRunOption};

/// Subcommands of `nat-gateway`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Create a NAT gateway, so that instances reach the internet from one fixed address
    #[command(after_help = "\
Examples: rempart nat-gateway create out
          rempart nat-gateway create out --network back --subnet db --public-ip known

The default route of the subnets then leads to the gateway, which ends their open connections to the internet.
rempart nat-gateway delete restores that route.")]
    Create {
        /// Name of the NAT gateway
        #[arg(value_parser = argument::target)]
        name: String,
        /// Subnet to route through the gateway; may be repeated (default: the network's only subnet)
        #[arg(long = "subnet", value_name = "NAME", value_parser = argument::name)]
        subnets: Vec<String>,
        /// Change no route
        #[arg(long, conflicts_with = "subnets")]
        no_routes: bool,
        /// Unattached public IP to use (default: a new IPv4 address, which is deleted with the gateway)
        #[arg(long, value_name = "NAME", value_parser = argument::name)]
        public_ip: Option<String>,
        /// Security group whose inbound rules admit instances, and whose outbound rules allow destinations (default: all pass)
        #[arg(long, value_name = "NAME", value_parser = argument::name)]
        security_group: Option<String>,
        /// Zone whose hosts are preferred (default: that of the first subnet, or the first zone)
        #[arg(long)]
        zone: Option<String>,
        #[command(flatten)]
        dry_run: DryRunOption,
    },
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let Command::Create { name, subnets, no_routes, public_ip, security_group, zone, dry_run } = command;
    let request = CreateNatGateway {
        network: session.settings.network.clone(),
        zone: zone.clone(),
        public_ip: public_ip.clone(),
        security_group: security_group.clone(),
        subnets: (*no_routes || !subnets.is_empty()).then(|| subnets.clone()),
    };
    let (urn, request) = (session.urn(Kind::NatGateway, name)?, Workflow::CreateNatGateway(request));
    if dry_run.dry_run {
        return workflow::print_plan(session, &workflow::plan(session, &urn, &request).await?);
    }
    workflow::execute(session, &urn, &request).await?;
    output::one(session.screen, Kind::NatGateway, &wait::for_service_host(session, &urn).await?)
}
