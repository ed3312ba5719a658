//! `rempart rescue` and `rempart unrescue`.

use std::path::PathBuf;

use rempart_api::rescue as api;
use rempart_api::workflow::Workflow;
use rempart_api::{Kind, Urn};

use crate::commands::launch::GuestFiles;
use crate::commands::resize::wait_for_change;
use crate::plumbing::argument;
use crate::plumbing::catalogue::image_name;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::workflow::{self, InstanceArgs};

/// Arguments of `rescue`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart rescue web-1
          rempart rescue web-1 --ssh-key ~/.ssh/id_ed25519.pub

A running guest is shut down first. The rescue system gets the instance's volumes and addresses, and does not
run its user data. Log in with rempart ssh or rempart console, and return with rempart unrescue.")]
pub(crate) struct Rescue {
    /// ISO image to boot (default: rescue)
    #[arg(long, value_parser = argument::target)]
    image: Option<String>,
    /// SSH public key for the rescue system: a file, or the name of a stored key; may be repeated (default: the instance's keys)
    #[arg(long = "ssh-key", value_name = "KEY")]
    ssh_keys: Vec<PathBuf>,
    #[command(flatten)]
    target: InstanceArgs,
}

pub(crate) async fn enter(session: &Session<'_>, rescue: &Rescue) -> Result<()> {
    let files = GuestFiles::of(session.screen, &rescue.ssh_keys, None).await?;
    let instance = session.urn(Kind::Instance, &rescue.target.instance)?;
    let request = api::Rescue {
        image: image_name(session, &instance, rescue.image.as_deref()).await?,
        ssh_keys: files.ssh_keys,
        ssh_key_names: files.ssh_key_names,
    };
    let name = instance.name();
    let outcome =
        format!("is in rescue mode. To log in: rempart ssh {name}; to return: rempart unrescue {name}");
    run(session, &instance, &rescue.target, &Workflow::Rescue(request), &outcome).await
}

pub(crate) async fn leave(session: &Session<'_>, args: &InstanceArgs) -> Result<()> {
    let instance = session.urn(Kind::Instance, &args.instance)?;
    run(session, &instance, args, &Workflow::Unrescue(api::Unrescue::default()), "is out of rescue mode.")
        .await
}

async fn run(
    session: &Session<'_>,
    instance: &Urn,
    args: &InstanceArgs,
    request: &Workflow,
    outcome: &str,
) -> Result<()> {
    if args.dry_run.dry_run {
        return workflow::print_plan(session, &workflow::plan(session, instance, request).await?);
    }
    let plan = workflow::execute(session, instance, request).await?;
    if !args.wait_options.no_wait {
        wait_for_change(session, instance, "change", &plan, args.wait_options.timeout).await?;
        session.screen.note(&format!("{} {outcome}", full_name(instance)));
    }
    workflow::print_instance(session, instance).await
}
