//! Calls the server's workflows, and presents their plans.
//!
//! The server carries out a workflow completely or not at all, so interrupting a command only ends its wait.

mod refusal;

use rempart_api::billing::CostChange;
use rempart_api::workflow::{Change, ChangeAction, Mode, Plan, Workflow};
use rempart_api::{ErrorCode, Kind, Urn};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::{full_name, word};
use crate::plumbing::session::Session;
use crate::plumbing::table::{self, Cell};
use crate::plumbing::terminal::Consent;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::WaitOptions;
use crate::plumbing::wording::with_full_names;
use crate::plumbing::{addresses, argument, output};

/// The `--dry-run` option of commands that call a workflow.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct DryRunOption {
    /// List the changes without making them
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// The common arguments of commands that call a workflow on an instance.
#[derive(Debug, clap::Args)]
pub(crate) struct InstanceArgs {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    pub(crate) instance: String,
    #[command(flatten)]
    pub(crate) dry_run: DryRunOption,
    #[command(flatten)]
    pub(crate) wait_options: WaitOptions,
}

/// Returns the changes that a workflow would make. Prints nothing.
pub(crate) async fn plan(session: &Session<'_>, urn: &Urn, workflow: &Workflow) -> Result<Plan> {
    call(session, urn, workflow, &Mode::DryRun).await
}

/// Starts a workflow, and notes its changes and warnings on standard error. Does not wait for completion.
pub(crate) async fn execute(session: &Session<'_>, urn: &Urn, workflow: &Workflow) -> Result<Plan> {
    let plan = call(session, urn, workflow, &Mode::Run).await?;
    note_changes(session, &plan);
    note_caveats(session, &plan, &Plan::default());
    Ok(plan)
}

/// A planned workflow that awaits the user's confirmation.
pub(crate) struct PendingWorkflow {
    urn: Urn,
    workflow: Workflow,
    /// The result of its dry run.
    pub(crate) plan: Plan,
}

impl PendingWorkflow {
    pub(crate) async fn plan(
        session: &Session<'_>,
        urn: &Urn,
        workflow: Workflow,
    ) -> Result<PendingWorkflow> {
        Ok(PendingWorkflow { plan: plan(session, urn, &workflow).await?, urn: urn.clone(), workflow })
    }

    /// Returns the resource that the workflow is called on.
    pub(crate) fn urn(&self) -> &Urn {
        &self.urn
    }

    /// Notes the kept resources and the warnings, which the user should see before confirming.
    pub(crate) fn note_caveats(&self, session: &Session<'_>) {
        note_caveats(session, &self.plan, &Plan::default());
    }

    /// Starts the workflow, provided that it still has the confirmed plan.
    pub(crate) async fn execute(&self, session: &Session<'_>, consent: Consent) -> Result<Plan> {
        let run = async |mode| call(session, &self.urn, &self.workflow, &mode).await;
        let plan = match run(Mode::Confirmed(self.plan.id.clone())).await {
            // `--yes` confirms the command, not a particular plan.
            Err(failure) if consent.yes && failure.code == Some(ErrorCode::PlanChanged) => {
                run(Mode::Run).await?
            }
            result => result?,
        };
        // The plan is empty if the response to an earlier attempt was lost.
        let plan = if plan.changes.is_empty() { self.plan.clone() } else { plan };
        note_changes(session, &plan);
        note_caveats(session, &plan, &self.plan);
        Ok(plan)
    }
}

async fn call(session: &Session<'_>, urn: &Urn, workflow: &Workflow, mode: &Mode) -> Result<Plan> {
    match session.client.workflow(urn, workflow, mode).await {
        Ok(plan) => Ok(plan),
        Err(error) => Err(Box::pin(refusal::explain(session, urn, workflow, &error)).await),
    }
}

/// Returns the name that a workflow's body uses for an argument, which may be a path. The resource must be in the scope of `subject`.
pub(crate) fn name_beside(
    session: &Session<'_>,
    subject: &Urn,
    kind: Kind,
    argument: &str,
) -> Result<String> {
    if !argument.contains('/') {
        return Ok(argument.to_owned());
    }
    let urn = session.urn(kind, argument)?;
    if kind.info().catalogue || urn == subject.sibling(kind, urn.name()) {
        return Ok(urn.name().to_owned());
    }
    Err(Failure::new(Exit::Refused, format!("{} cannot use {}", full_name(subject), full_name(&urn)))
        .next("Choose a resource in the same tenant and workspace"))
}

/// Prints a plan as the result of a dry run.
pub(crate) fn print_plan(session: &Session<'_>, plan: &Plan) -> Result<()> {
    plan.warnings.iter().for_each(|warning| warn(session, warning));
    if !session.screen.shows_tables() {
        return output::value(session.screen, plan);
    }
    if plan.changes.is_empty() {
        session.screen.note("Nothing would change.");
        return Ok(());
    }
    let rows: Vec<_> = plan.changes.iter().map(row).collect();
    session.screen.print(&table::render(session.screen, &["ACTION", "KIND", "NAME", "REASON"], &rows))?;
    note_cost(session, &plan.monthly_cost);
    Ok(())
}

/// Notes the effect of a dry run on the monthly cost.
pub(crate) fn note_cost(session: &Session<'_>, changes: &[CostChange]) {
    changes.iter().for_each(|change| session.screen.note(&sanitise(&change.to_string())));
}

/// Prints the plans of several workflows as one, which has no id.
pub(crate) fn print_plans(session: &Session<'_>, pending: &[PendingWorkflow]) -> Result<()> {
    if let [only] = pending {
        return print_plan(session, &only.plan);
    }
    let mut all = Plan::default();
    for one in pending {
        all.changes.extend_from_slice(&one.plan.changes);
        all.warnings.extend_from_slice(&one.plan.warnings);
    }
    all.monthly_cost = CostChange::total(pending.iter().flat_map(|one| &one.plan.monthly_cost));
    print_plan(session, &all)
}

/// Prints the current state of an instance as the result of a command.
pub(crate) async fn print_instance(session: &Session<'_>, urn: &Urn) -> Result<()> {
    let mut view = session.get(urn).await?;
    addresses::add_for_table(session, Kind::Instance, std::slice::from_mut(&mut view)).await;
    output::one(session.screen, Kind::Instance, &view)
}

/// Sets the Ctrl-C message for the wait that follows a workflow. `operation` is a noun: "resize".
pub(crate) fn note_if_interrupted(session: &Session<'_>, operation: &str, urn: &Urn) {
    session.screen.if_interrupted(format!(
        "Interrupted; the {operation} continues in the background. To check progress: rempart explain {} {}",
        word(urn.kind()),
        urn.name()
    ));
}

fn row(change: &Change) -> Vec<Cell> {
    let action = serde_json::json!(change.action);
    let reason = change.reason.map(|reason| reason.describe()).unwrap_or_default();
    [action.as_str().unwrap_or_default(), word(change.urn.kind()), change.urn.name(), reason]
        .map(Cell::from)
        .into()
}

fn note_changes(session: &Session<'_>, plan: &Plan) {
    for change in &plan.changes {
        let name = full_name(&change.urn);
        match (change.action, change.urn.kind()) {
            (ChangeAction::Create, _) => session.screen.note(&format!("Creating {name}.")),
            // Networks and security groups are shared by design.
            (ChangeAction::Reuse, Kind::Instance | Kind::BlockStorage | Kind::Nic | Kind::PublicIp) => {
                session.screen.note(&format!("{name} already exists and is reused."));
            }
            _ => {}
        }
    }
}

/// Notes the kept resources and the warnings of `plan`, except for those in `shown`.
fn note_caveats(session: &Session<'_>, plan: &Plan, shown: &Plan) {
    for change in &plan.changes {
        if change.action == ChangeAction::Keep && !shown.changes.contains(change) {
            let reason = change.reason.map(|reason| format!(": {}", reason.describe())).unwrap_or_default();
            session.screen.note(&format!("{} is kept{reason}.", full_name(&change.urn)));
        }
    }
    for warning in plan.warnings.iter().filter(|warning| !shown.warnings.contains(warning)) {
        warn(session, warning);
    }
}

pub(crate) fn warn(session: &Session<'_>, warning: &str) {
    session.screen.note(&format!("warning: {}", with_full_names(&sanitise(warning))));
}
