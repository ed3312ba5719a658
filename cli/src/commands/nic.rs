//! `nic attach` and `nic detach`.

use std::net::IpAddr;

use rempart_api::Kind;
use rempart_api::workflow::{AttachNic, ChangeAction, DetachNic, Workflow};

use crate::plumbing::argument;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::wait::{self, Goal};
use crate::plumbing::workflow::{self, InstanceArgs};

/// Subcommands of `nic`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Attach a new or existing NIC to a running or stopped instance
    #[command(after_help = "\
Examples: rempart nic attach web-1 --network back
          rempart nic attach web-1 web-1-front --network front --security-group web --public-ip
          rempart nic attach web-2 spare

A NIC that does not exist is created in the network given with --network, or else in \"default\". A running
guest gets the NIC by hot-plug, and must configure it, usually with DHCP.")]
    Attach {
        #[command(flatten)]
        instance: InstanceArgs,
        /// Name of the NIC (default: a new NIC that is named after the instance)
        #[arg(value_parser = argument::name)]
        nic: Option<String>,
        /// Security group of a new NIC; may be repeated (default: those of the first NIC)
        #[arg(long = "security-group", value_name = "NAME", value_parser = argument::name)]
        security_groups: Vec<String>,
        /// Allocate a public IPv4 address for a new NIC
        #[arg(long)]
        public_ip: bool,
        /// Address of a new NIC in its network; may be repeated (default: chosen by the server)
        #[arg(long = "address", value_name = "ADDRESS")]
        addresses: Vec<IpAddr>,
    },
    /// Detach a NIC from a stopped instance, and keep it with its addresses
    #[command(
        after_help = "Example: rempart stop web-1 && rempart nic detach web-1 web-1-front && rempart start web-1"
    )]
    Detach {
        #[command(flatten)]
        instance: InstanceArgs,
        /// Name of the NIC
        #[arg(value_parser = argument::name)]
        nic: String,
    },
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let (args, nic, request, outcome) = match command {
        Command::Attach { instance, nic, security_groups, public_ip, addresses } => {
            let mut attach = AttachNic { nic: nic.clone(), ..AttachNic::default() };
            attach.network.name = session.settings.network.clone();
            attach.network.security_groups = security_groups.clone();
            attach.network.public_ip = *public_ip;
            attach.network.addresses = addresses.iter().map(IpAddr::to_string).collect();
            (instance, nic.as_deref(), Workflow::AttachNic(attach), "attached to")
        }
        Command::Detach { instance, nic } => {
            let detach = DetachNic { nic: nic.clone() };
            (instance, Some(nic.as_str()), Workflow::DetachNic(detach), "detached from")
        }
    };
    let instance = session.urn(Kind::Instance, &args.instance)?;
    if args.dry_run.dry_run {
        return workflow::print_plan(session, &workflow::plan(session, &instance, &request).await?);
    }
    let plan = workflow::execute(session, &instance, &request).await?;
    let created = plan.resources(ChangeAction::Create).find(|urn| urn.kind() == Kind::Nic).cloned();
    let nic = created.or_else(|| nic.map(|name| instance.sibling(Kind::Nic, name)));
    let nic = nic.map_or_else(|| "The NIC".to_owned(), |nic| full_name(&nic));
    if args.wait_options.no_wait {
        session.screen.note(&format!("{nic} is being {outcome} {}.", full_name(&instance)));
    } else {
        workflow::note_if_interrupted(session, "change", &instance);
        wait::until(session, &instance, Goal::Active, args.wait_options).await?;
        session.screen.note(&format!("{nic} is {outcome} {}.", full_name(&instance)));
    }
    workflow::print_instance(session, &instance).await
}
