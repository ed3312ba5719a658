//! Reconciles the parts of composite resources (`rempart_model::reconcile`).

use rempart_model::Command;
use rempart_model::workflow::{PlanContext, Secrets};

use super::PAUSE;
use crate::raft::Node;
use crate::replica::{Replica, mint, now, propose_as_system};

/// Proposes a batch for each composite resource whose parts differ from the desired ones, whenever the state has changed.
pub(super) async fn run(node: &Node, replica: &Replica, secrets: &(dyn Secrets + Send + Sync)) {
    let mut states = replica.watch();
    loop {
        let state = states.borrow_and_update().clone();
        for owner in state.composites() {
            let planned = rempart_model::reconcile(
                &state,
                owner,
                PlanContext { actor: "system", now: now(), mint: &mint, secrets },
            );
            // A refusal shows in the owner's status.
            let Ok(Some(batch)) = planned else { continue };
            if let Err(error) = propose_as_system(node, Command::Batch(Box::new(batch))).await {
                tracing::warn!(urn = %owner.urn, %error, "failed to reconcile the parts of a resource");
                states.mark_changed();
            }
        }
        drop(state);
        tokio::time::sleep(PAUSE).await;
        if states.changed().await.is_err() {
            return;
        }
    }
}
