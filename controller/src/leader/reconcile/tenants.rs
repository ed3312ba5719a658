//! Winds down suspended and deleted tenants: stops or deletes their resources in batches.

use rempart_model::{Command, WindDownCommand};

use super::PAUSE;
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};

/// Advances tenant deletions until none can progress, then waits for the state to change.
pub(super) async fn run(node: &Node, replica: &Replica) {
    let mut states = replica.watch();
    loop {
        let state = states.borrow_and_update().clone();
        let tenants: Vec<_> = state.winding_down().map(str::to_owned).collect();
        let mut moved = false;
        for tenant in tenants {
            let command = Command::WindDown(WindDownCommand { tenant: tenant.clone() });
            match propose_as_system(node, command).await {
                Ok(outcome) => moved |= outcome.is_ok(),
                Err(error) => tracing::warn!(tenant, %error, "failed to advance tenant deletion"),
            }
        }
        if moved {
            continue;
        }
        // Nothing to do, or everything waits for hosts: each of their reports is a change.
        tokio::time::sleep(PAUSE).await;
        if states.changed().await.is_err() {
            return;
        }
    }
}
