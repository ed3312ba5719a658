//! Marks silent hosts as unreachable.

use std::collections::BTreeMap;

use rempart_api::Kind;
use rempart_model::{Command, Detail, HostName};
use tokio::time::{Duration, Instant};

use crate::fleet::{Fleet, RECONNECT_TIMEOUT};
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};

/// Marks every host that has had no session here for longer than [`RECONNECT_TIMEOUT`]. The time counts from the session's end or from the
/// start of this leadership, which gives agents time to move over from the previous leader.
pub(super) async fn run(node: &Node, replica: &Replica, fleet: &Fleet) {
    let mut missing: BTreeMap<String, Instant> = BTreeMap::new();
    let mut tick = tokio::time::interval(Duration::from_secs(1));
    let mut looked: Option<(u64, Instant)> = None;
    loop {
        tick.tick().await;
        // Agents cannot complete a handshake without a quorum, so that time does not count against them.
        if !node.hears_from_quorum() {
            missing.values_mut().for_each(|since| *since += tick.period());
            continue;
        }
        // Scan all hosts when a session has ended, and also periodically, because a host's last report may be applied only after
        // that.
        let ended = fleet.ended_sessions();
        let unchanged =
            |(previous, at): (u64, Instant)| previous == ended && at.elapsed() < RECONNECT_TIMEOUT;
        if missing.is_empty() && looked.is_some_and(unchanged) {
            continue;
        }
        looked = Some((ended, Instant::now()));
        let state = replica.state();
        let reachable = state
            .of_kind(Kind::Host)
            .filter(|host| matches!(&host.detail, Detail::Host(detail) if detail.reachable));
        let silent: BTreeMap<String, u64> = reachable
            .filter(|host| !fleet.is_connected(host.urn.name()))
            .map(|host| (host.urn.name().to_owned(), host.changed_index))
            .collect();
        missing.retain(|host, _| silent.contains_key(host));
        let now = Instant::now();
        for (host, changed_index) in silent {
            let since = *missing.entry(host.clone()).or_insert(now);
            // The host may have connected while the proposal for an earlier one was waiting.
            if now - since >= RECONNECT_TIMEOUT && !fleet.is_connected(&host) {
                tracing::warn!(host, "host unreachable");
                // A session that begins meanwhile changes the host, and then this changes nothing.
                let judged = HostName { host, changed_index: Some(changed_index) };
                if let Err(error) = propose_as_system(node, Command::HostUnreachable(judged)).await {
                    tracing::warn!(%error, "failed to record a host as unreachable");
                }
            }
        }
    }
}
