//! Gives load balancers and NAT gateways their hosts, and replaces hosts that fail or are drained.

use std::time::Duration;

use rempart_model::Command;
use tokio::time::Instant;

use crate::leader::pacing::pause_after;
use crate::raft::Node;
use crate::replica::{Replica, now, propose_as_system};

/// The shortest pause between two rounds. It is short because a new service waits for it.
const MIN_PAUSE: Duration = Duration::from_millis(200);

/// The longest time between two rounds. A host can become eligible without any change of the state, and a proposal can fail.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Proposes the missing changes, then waits for a service or host to change.
pub(super) async fn run(node: &Node, replica: &Replica) {
    let mut states = replica.watch();
    loop {
        let state = states.borrow_and_update().clone();
        let (began, seen) = (Instant::now(), state.services_changed());
        let changes = [state.front_changes(now()), state.nat_gateway_changes(now())].concat();
        let pause = pause_after(began.elapsed(), MIN_PAUSE);
        drop(state);
        for change in changes {
            if let Err(error) = propose_as_system(node, Command::Network(Box::new(change))).await {
                tracing::warn!(%error, "failed to choose the hosts of a load balancer or NAT gateway; retrying");
            }
        }
        tokio::time::sleep(pause).await;
        let change = states.wait_for(|state| state.services_changed() != seen);
        if let Ok(Err(_)) = tokio::time::timeout(POLL_INTERVAL, change).await {
            return;
        }
    }
}
