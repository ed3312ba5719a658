//! Takes part in the controllers' network checks.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rempart_net::{CheckFailure, CheckPeer};
use rempart_proto::agent::v1 as wire;
use tokio::task::spawn_blocking;

use super::Networks;
use crate::stop::StopSignal;

/// The time for a test to succeed. Peers learn of a check at their next heartbeat, so they start up to one interval later.
const PATIENCE: Duration = Duration::from_secs(15);
/// The time for which the host answers probes if the controllers do not end the check.
const MAX_DURATION: Duration = Duration::from_secs(60);

impl Networks {
    /// Runs each check that the controllers order, until the agent stops. `open_port` opens the migration port for the peers,
    /// or returns an error.
    pub async fn run_checks(
        self: Arc<Self>,
        open_port: impl Fn() -> Option<String> + Clone + Send + 'static,
        stop: StopSignal,
    ) {
        let mut orders = self.check.subscribe();
        let mut order = orders.borrow_and_update().clone();
        loop {
            let (networks, stopping, is_checking) = (self.clone(), stop.clone(), order.is_some());
            let open_port = open_port.clone();
            let work = spawn_blocking(move || {
                networks.plane.end_check().unwrap_or_else(
                    |error| tracing::warn!(%error, "failed to remove the tunnel of a network check"),
                );
                if let Some(order) = order {
                    networks.run_check(&order, open_port(), &stopping);
                }
            });
            work.await.unwrap_or_else(|error| tracing::error!(%error, "a network check failed"));
            order = tokio::select! {
            Ok(()) = orders.changed() => orders.borrow_and_update().clone(),
            () = tokio::time::sleep(MAX_DURATION), if is_checking => None,
            () = stop.wait() => return,
            };
        }
    }

    fn run_check(&self, order: &wire::NetworkCheck, port_error: Option<String>, stop: &StopSignal) {
        let peers: Vec<CheckPeer> = order.peers.iter().filter_map(peer).collect();
        let (started, is_cancelled) =
            (Instant::now(), || stop.is_set() || self.check.borrow().as_ref() != Some(order));
        let mut failures =
            self.plane.check(&peers, order.underlay_mtu, &|| started.elapsed() > PATIENCE || is_cancelled());
        failures.extend(port_error.map(|error| CheckFailure {
            test: "migration",
            peers: Vec::new(),
            message: format!("The agent {error}."),
        }));
        if !is_cancelled() {
            *self.check_result.lock() = Some(wire::CheckResult {
                round: order.round,
                failures: failures.into_iter().map(failure_message).collect(),
            });
            self.policy_changed.notify_one();
        }
    }
}

pub(super) fn failure_message(CheckFailure { test, peers, message }: CheckFailure) -> wire::CheckFailure {
    wire::CheckFailure { test: test.to_owned(), peers, message }
}

fn peer(message: &wire::CheckPeer) -> Option<CheckPeer> {
    Some(CheckPeer {
        name: message.name.clone(),
        tunnel_address: message.tunnel_address.parse().ok()?,
        migration_address: message.migration_address.parse().ok()?,
    })
}
