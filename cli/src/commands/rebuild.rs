//! `rempart reinitialize` and `rempart rebuild`: repeat an instance's first boot with its current user data and keys, on the existing
//! boot volume or a new one.

use std::path::PathBuf;

use rempart_api::Kind;
use rempart_api::action::InstanceAction;
use rempart_api::compute::PowerState;
use rempart_api::workflow::{self as api, ChangeAction, Workflow};

use crate::commands::launch::GuestFiles;
use crate::commands::power::request_action;
use crate::commands::resize::{restarts, wait_for_change};
use crate::plumbing::argument;
use crate::plumbing::catalogue::image_name;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::workflow::{self, DryRunOption, PendingWorkflow};

/// Arguments of `reinitialize`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: rempart reinitialize web-1 --restart

At the next start, cloud-init repeats its first-boot steps: it reads user data and keys, configures users and
networks, and generates new SSH host keys. Data on the volumes is kept. For a new boot volume, use rempart
rebuild.")]
pub(crate) struct Reinitialize {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    name: String,
    /// Restart the instance now, or start it if it is off
    #[arg(long)]
    restart: bool,
    #[command(flatten)]
    wait_options: WaitOptions,
}

pub(crate) async fn reinitialize(session: &Session<'_>, args: &Reinitialize) -> Result<()> {
    let urn = session.urn(Kind::Instance, &args.name)?;
    request_action(session, &urn, &InstanceAction::Reinitialize).await?;
    if args.restart {
        request_action(session, &urn, &InstanceAction::Restart).await?;
    } else {
        let next = "cloud-init repeats its first-boot steps at the next start";
        session.screen.note(&format!("{}: {next}: rempart restart {}", full_name(&urn), urn.name()));
    }
    if !args.wait_options.no_wait {
        let goal = if args.restart { Goal::Power(PowerState::On) } else { Goal::Active };
        wait::until(session, &urn, goal, args.wait_options).await?;
    }
    workflow::print_instance(session, &urn).await
}

/// Arguments of `rebuild`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart rebuild web-1 --user-data new.yaml
          rempart rebuild web-1 --image debian-13 --yes

The instance keeps its name, addresses and data volumes. All data on its boot volume is lost. The new boot
volume has a different name, and inherits the labels, annotations and backup schedules of the old one.")]
pub(crate) struct Rebuild {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    name: String,
    /// Image to install (default: the image of the current boot volume)
    #[arg(long, value_parser = argument::target)]
    image: Option<String>,
    /// SSH public key that replaces the current ones: a file, or the name of a stored key; may be repeated
    #[arg(long = "ssh-key", value_name = "KEY")]
    pub(crate) ssh_keys: Vec<PathBuf>,
    /// User data for cloud-init or Ignition that replaces the current one; - reads standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) user_data: Option<PathBuf>,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    dry_run: DryRunOption,
    /// Maximum time to wait (default: no limit)
    #[arg(long, value_name = "SECONDS", value_parser = argument::seconds)]
    timeout: Option<u64>,
}

pub(crate) async fn run(session: &Session<'_>, rebuild: &Rebuild, files: GuestFiles) -> Result<()> {
    let urn = session.urn(Kind::Instance, &rebuild.name)?;
    let request = api::Rebuild {
        image: image_name(session, &urn, rebuild.image.as_deref()).await?,
        ssh_keys: files.ssh_keys,
        ssh_key_names: files.ssh_key_names,
        user_data: files.user_data,
    };
    let pending = PendingWorkflow::plan(session, &urn, Workflow::Rebuild(request)).await?;
    if rebuild.dry_run.dry_run {
        return workflow::print_plan(session, &pending.plan);
    }
    pending.note_caveats(session);
    let name = full_name(&urn);
    let mut question = match pending.plan.resources(ChangeAction::Delete).next() {
        Some(old) => format!("Delete {} with all data, and rebuild {name}?", full_name(old)),
        None => format!("Rebuild {name} on a new boot volume?"),
    };
    if restarts(&pending.plan) {
        question.insert_str(0, "The guest will be shut down and started again. ");
    }
    confirm(session.screen, rebuild.consent.yes, &question).await?;
    let plan = pending.execute(session, rebuild.consent).await?;
    wait_for_change(session, &urn, "rebuild", &plan, rebuild.timeout).await?;
    for old in plan.resources(ChangeAction::Keep).filter(|kept| kept.kind() == Kind::BlockStorage) {
        let name = old.name();
        session.screen.note(&format!(
            "The old boot volume was not deleted. To delete it later: rempart delete volume {name}"
        ));
    }
    workflow::print_instance(session, &urn).await
}
