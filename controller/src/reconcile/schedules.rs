//! Scheduled backups of volumes and instances.

use std::time::Duration;

use rempart_model::{Command, DeleteCommand, PutCommand, ScheduledAction, scheduled};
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
        // The evaluation reads every scheduled backup. In this task, it would hold up the other reconcilers, failovers included.
        let state = replica.state();
        let due = tokio::task::spawn_blocking(move || scheduled(&state, now())).await;
        let due = due.inspect_err(|error| tracing::error!(%error, "failed to evaluate the backup schedules"));
        for one in due.unwrap_or_default() {
            let (urn, command) = match one {
                ScheduledAction::Create(urn, spec) => {
                    let put = PutCommand {
                        urn: urn.clone(),
                        if_unmodified_since: None,
                        labels: Default::default(),
                        annotations: Default::default(),
                        extensions: Default::default(),
                        spec: spec.into(),
                        uid: Uuid::now_v7(),
                        host: None,
                    };
                    // Create only: an existing backup of this name must not be replaced.
                    (urn, Command::Create(Box::new(put)))
                }
                ScheduledAction::Delete(urn) => {
                    (urn.clone(), Command::Delete(DeleteCommand { urn, if_unmodified_since: None }))
                }
            };
            match propose_as_system(node, command).await.as_deref() {
                Ok(Ok(_)) => {}
                Ok(Err(refusal)) => {
                    tracing::warn!(%urn, why = refusal.detail.as_str(), "scheduled action refused")
                }
                Err(error) => tracing::warn!(%urn, %error, "scheduled action postponed"),
            }
        }
        tokio::time::sleep(until_next_check()).await;
    }
}
