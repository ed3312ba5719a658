//! Gives public load balancers their holder and standby, and replaces hosts that fail or are drained.

use std::time::Duration;

use rempart_model::Command;

use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};

/// The pause between two rounds. It is short because a new public balancer waits for it.
const PAUSE: Duration = Duration::from_millis(200);

/// Proposes the missing changes, then waits for the state to change.
pub(super) async fn run(node: &Node, replica: &Replica) {
    let mut states = replica.watch();
    loop {
        let changes = states.borrow_and_update().clone().front_changes();
        let mut has_failed = false;
        for change in changes {
            if let Err(error) = propose_as_system(node, Command::Network(Box::new(change))).await {
                tracing::warn!(%error, "failed to choose the hosts of a load balancer; retrying");
                has_failed = true;
            }
        }
        tokio::time::sleep(PAUSE).await;
        if !has_failed && states.changed().await.is_err() {
            return;
        }
    }
}
