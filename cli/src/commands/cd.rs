//! `cd attach` and `cd eject`.

use rempart_api::Kind;
use rempart_api::cd::{AttachCd, EjectCd};
use rempart_api::workflow::Workflow;

use crate::plumbing::argument;
use crate::plumbing::catalogue::image_name;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::wait::{self, Goal};
use crate::plumbing::workflow::{self, InstanceArgs};

/// Subcommands of `cd`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Put an ISO image into the CD drive of an instance
    #[command(
        visible_alias = "insert",
        after_help = "\
Example: rempart cd attach web-1 tools

The image replaces the current CD. An instance that has never had a CD gets its drive at the next start.
To install a system from an ISO image: rempart run NAME --image IMAGE"
    )]
    Attach {
        #[command(flatten)]
        instance: InstanceArgs,
        /// Name of the ISO image; the tenant's images take precedence over shared ones
        #[arg(value_parser = argument::target)]
        image: String,
        /// Use the second drive, which holds drivers during an installation
        #[arg(long)]
        drivers: bool,
    },
    /// Empty the CD drive of an instance, even if its guest has locked the tray
    #[command(visible_alias = "detach", after_help = "Example: rempart cd eject web-1")]
    Eject {
        #[command(flatten)]
        instance: InstanceArgs,
        /// Use the second drive, which holds drivers during an installation
        #[arg(long)]
        drivers: bool,
    },
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let (Command::Attach { instance: args, drivers, .. } | Command::Eject { instance: args, drivers }) =
        command;
    let instance = session.urn(Kind::Instance, &args.instance)?;
    let cd = if *drivers { "driver CD" } else { "CD" };
    let (request, outcome) = match command {
        Command::Attach { image, .. } => {
            let attach = AttachCd {
                drivers: *drivers,
                image: image_name(session, &instance, Some(image)).await?.unwrap_or_default(),
            };
            (Workflow::AttachCd(attach), format!("has the {cd} {image}"))
        }
        Command::Eject { .. } => {
            let eject = EjectCd { drivers: *drivers };
            (Workflow::EjectCd(eject), format!("has no {cd}"))
        }
    };
    if args.dry_run.dry_run {
        return workflow::print_plan(session, &workflow::plan(session, &instance, &request).await?);
    }
    workflow::execute(session, &instance, &request).await?;
    if !args.wait_options.no_wait {
        workflow::note_if_interrupted(session, "change", &instance);
        wait::until(session, &instance, Goal::Active, args.wait_options).await?;
        session.screen.note(&format!("{} {outcome}.", full_name(&instance)));
    }
    workflow::print_instance(session, &instance).await
}
