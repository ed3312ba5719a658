//! Scheduled backups of volumes and instances.

use std::error::Error;
use std::time::Duration;

use rempart_model::{Command, DeleteCommand, PutCommand, ScheduledAction, schedule_reports, scheduled};
use uuid::Uuid;

use crate::raft::Node;
use crate::replica::{Replica, now, propose_as_system};

/// Returns the delay until the next check: one second into the next minute, so that a backup starts in the minute that its schedule
/// names.
fn until_next_check() -> Duration {
    Duration::from_millis(61_000 - now().unix_ms().unsigned_abs() % 60_000)
}

/// Proposes due backups and deletions until the task is dropped.
pub(super) async fn run(node: &Node, replica: &Replica) {
    loop {
        if let Err(error) = evaluate(node, replica).await {
            tracing::warn!(%error, "postponed the backup schedules");
        }
        tokio::time::sleep(until_next_check()).await;
    }
}

/// Performs the due actions, and records the refused backups in their schedules.
async fn evaluate(node: &Node, replica: &Replica) -> Result<(), Box<dyn Error + Send + Sync>> {
    // The evaluation reads every scheduled backup. In this task, it would hold up the other reconcilers, failovers included.
    let state = replica.state();
    let due = tokio::task::spawn_blocking(move || scheduled(&state, now())).await?;
    let mut refusals = Vec::new();
    for action in due {
        if let Err(refusal) = &*propose_as_system(node, command_for(&action)).await? {
            let (ScheduledAction::Create(urn, _) | ScheduledAction::Delete(urn)) = &action;
            tracing::warn!(%urn, why = refusal.detail.as_str(), "scheduled action refused");
            if let ScheduledAction::Create(urn, spec) = action {
                refusals.push((urn, spec, refusal.clone()));
            }
        }
    }
    for report in schedule_reports(&replica.state(), &refusals, now()) {
        propose_as_system(node, Command::Schedule(Box::new(report))).await?;
    }
    Ok(())
}

fn command_for(action: &ScheduledAction) -> Command {
    match action {
        // Create only: an existing backup of this name must not be replaced.
        ScheduledAction::Create(urn, spec) => Command::Create(Box::new(PutCommand {
            urn: urn.clone(),
            if_unmodified_since: None,
            labels: Default::default(),
            annotations: Default::default(),
            extensions: Default::default(),
            spec: spec.clone().into(),
            uid: Uuid::now_v7(),
            host: None,
        })),
        ScheduledAction::Delete(urn) => {
            Command::Delete(DeleteCommand { urn: urn.clone(), if_unmodified_since: None })
        }
    }
}
