//! Calls the server's workflows, and presents their plans.

use rempart_api::Urn;
use rempart_api::workflow::{Change, ChangeAction, Mode, Plan, Workflow};

use crate::failure::Result;
use crate::kinds::word;
use crate::output::{self, Format};
use crate::screen::sanitise;
use crate::session::{Session, full_name};
use crate::table::{self, Cell};

/// The `--dry-run` option of commands that call a workflow.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct DryRunOption {
    /// List the changes without making them
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// Returns the changes that a workflow would make. Prints nothing.
pub(crate) async fn plan(session: &Session<'_>, urn: &Urn, workflow: &Workflow) -> Result<Plan> {
    call(session, urn, workflow, &Mode::DryRun).await
}

/// Carries out a workflow, and notes its changes and warnings on standard error. Does not wait for completion.
pub(crate) async fn execute(
    session: &Session<'_>,
    urn: &Urn,
    workflow: &Workflow,
    mode: &Mode,
) -> Result<Plan> {
    let plan = call(session, urn, workflow, mode).await?;
    for change in &plan.changes {
        if change.action == ChangeAction::Create {
            session.screen.note(&format!("Creating {}.", full_name(&change.urn)));
        }
    }
    warn(session, &plan);
    Ok(plan)
}

async fn call(session: &Session<'_>, urn: &Urn, workflow: &Workflow, mode: &Mode) -> Result<Plan> {
    let response = session.client.workflow(urn, workflow, mode).await;
    response.map_err(|error| session.failure("change", urn, &error))
}

/// Prints a plan as the result of a dry run.
pub(crate) fn print_plan(session: &Session<'_>, format: Format, plan: &Plan) -> Result<()> {
    warn(session, plan);
    if format != Format::Table {
        return output::value(session.screen, format, plan);
    }
    let rows: Vec<_> = plan.changes.iter().map(row).collect();
    session.screen.print(&table::render(session.screen, &["ACTION", "KIND", "NAME", "REASON"], &rows))
}

fn row(change: &Change) -> Vec<Cell> {
    let action = format!("{:?}", change.action).to_lowercase();
    let reason = change.reason.map(|reason| reason.describe()).unwrap_or_default();
    vec![action.into(), word(change.urn.kind()).into(), change.urn.name().into(), reason.into()]
}

fn warn(session: &Session<'_>, plan: &Plan) {
    for warning in &plan.warnings {
        session.screen.note(&format!("warning: {}", sanitise(warning)));
    }
}
