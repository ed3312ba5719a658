//! Closes each month after its end, and keeps the clock of an idle cluster ticking.

use std::time::Duration;

use rempart_model::Command;

use crate::raft::Node;
use crate::replica::{Replica, now, propose_as_system};

const POLL_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn run(node: &Node, replica: &Replica) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let Some(command) = replica.state().due_billing_command(now()) else { continue };
        if let Err(error) = propose_as_system(node, Command::Billing(command)).await {
            tracing::warn!(%error, ?command, "failed to write an entry for statements; retrying");
        }
    }
}
