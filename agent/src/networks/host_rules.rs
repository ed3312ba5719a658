//! Restores the filter of the tunnels as soon as another program removes it. Until then, the host accepts any sender's packets.

use std::sync::Arc;

use super::{Networks, StopSignal};

impl Networks {
    /// Runs until the agent stops. A failure is left to the periodic reconciliation.
    pub(super) async fn guard_host_rules(self: Arc<Self>, stop: StopSignal) {
        let changes = match self.plane.host_rule_changes() {
            Ok(changes) => changes,
            Err(error) => return tracing::warn!(%error, "the host's rules are only checked periodically"),
        };
        loop {
            let networks = self.clone();
            let restored = tokio::task::spawn_blocking(move || networks.plane.restore_host_rules()).await;
            if !matches!(restored, Ok(Ok(()))) {
                self.notify();
            }
            tokio::select! {
                Ok(()) = changes.next() => {}
                () = stop.wait() => return,
            }
        }
    }
}
