//! Advances migrations, and creates those that drains, attachments and resizes need (`rempart_model::due_migrations`).

use std::time::Duration;

use super::PAUSE;
use crate::raft::Node;
use crate::replica::{Replica, mint, now, propose_as_system};

/// Minimum interval between two evaluations that found nothing to do, which bounds their cost in a busy cluster.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum interval, for retries that become due without a change of the state.
const MAX_INTERVAL: Duration = Duration::from_secs(2);

/// Proposes the due entries whenever the state has changed.
pub(super) async fn run(node: &Node, replica: &Replica) {
    let mut states = replica.watch();
    loop {
        let state = states.borrow_and_update().clone();
        let due = rempart_model::due_migrations(&state, now());
        drop(state);
        let mut pause = if due.is_empty() { MIN_INTERVAL } else { Duration::ZERO };
        for entry in due {
            let command = entry.command(mint());
            // An earlier entry may have taken the capacity, or the slot.
            if !replica.state().would_change(&command) {
                pause = MIN_INTERVAL;
            } else if let Err(error) = propose_as_system(node, command).await {
                tracing::warn!(%error, "failed to advance a migration");
                pause = PAUSE;
            }
        }
        tokio::time::sleep(pause).await;
        if let Ok(Err(_)) = tokio::time::timeout(MAX_INTERVAL, states.changed()).await {
            return;
        }
    }
}
