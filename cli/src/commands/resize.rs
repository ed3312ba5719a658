//! `rempart resize`: changes an instance's SKU with the server's `resize` workflow.

use rempart_api::workflow::{self as api, ChangeAction, Plan, Workflow};
use rempart_api::{Kind, Urn};

use crate::commands::power::is_on;
use crate::plumbing::argument;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::workflow::{self, DryRunOption, PendingWorkflow, name_beside};

/// Arguments of `resize`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: rempart resize web-1 --sku dm --yes

The instance keeps its name, addresses and volumes. A running instance is shut down and started again,
provided that the quota and its host's capacity allow the new size.")]
pub(crate) struct Resize {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    name: String,
    /// New instance SKU; see rempart list skus
    #[arg(long, value_parser = argument::target)]
    sku: String,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    dry_run: DryRunOption,
    /// Maximum time to wait (default: no limit)
    #[arg(long, value_name = "SECONDS", value_parser = argument::seconds)]
    timeout: Option<u64>,
}

pub(crate) async fn run(session: &Session<'_>, resize: &Resize) -> Result<()> {
    let urn = session.urn(Kind::Instance, &resize.name)?;
    let request = api::Resize { sku: name_beside(session, &urn, Kind::InstanceSku, &resize.sku)? };
    let question =
        format!("Shut {} down to resize it to {}, and start it again?", full_name(&urn), request.sku);
    let pending = PendingWorkflow::plan(session, &urn, Workflow::Resize(request)).await?;
    if resize.dry_run.dry_run {
        return workflow::print_plan(session, &pending.plan);
    }
    pending.note_caveats(session);
    if restarts(&pending.plan) {
        confirm(session.screen, resize.consent.yes, &question).await?;
    }
    let plan = pending.execute(session, resize.consent).await?;
    wait_for_change(session, &urn, "resize", &plan, resize.timeout).await?;
    workflow::print_instance(session, &urn).await
}

/// Returns whether a plan shuts the guest down and starts it again.
pub(crate) fn restarts(plan: &Plan) -> bool {
    plan.resources(ChangeAction::Restart).next().is_some()
}

/// Waits until a resize or rebuild is complete. Fails if a guest that was running is off by then.
pub(crate) async fn wait_for_change(
    session: &Session<'_>,
    instance: &Urn,
    operation: &str,
    plan: &Plan,
    timeout: Option<u64>,
) -> Result<()> {
    workflow::note_if_interrupted(session, operation, instance);
    // Waiting for the power state instead would never end if somebody stops the instance meanwhile.
    let view = wait::until(session, instance, Goal::Active, WaitOptions { no_wait: false, timeout }).await?;
    if view.as_ref().is_some_and(is_on) || !restarts(plan) {
        return Ok(());
    }
    let why = format!("the {operation} is complete, but {} was stopped or has crashed", full_name(instance));
    Err(Failure::failed(why).next(format!("To see why: rempart explain instance {}", instance.name())))
}
