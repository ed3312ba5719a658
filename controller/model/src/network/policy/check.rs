//! Network checks, in which all reachable hosts test their paths to each other and to the internet at the same time.

use std::net::IpAddr;
use std::net::SocketAddr;

use rempart_api::Timestamp;
use rempart_api::fleet_network::{CheckFailure, CheckState, HostAccess};

use crate::core::agents::AgentFeature;
use crate::core::command::network::{CheckResult, CheckRound};
use crate::core::state::State;

/// The time after which a check ends without the hosts that have not reported.
const TIMEOUT_MS: i64 = 60_000;

/// A participant of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckPeer<'a> {
    /// Name of the host.
    pub name: &'a str,
    /// The host's tunnel endpoint.
    pub tunnel_address: IpAddr,
    /// The address at which it accepts migrations.
    pub migration_address: SocketAddr,
}

impl State {
    pub(crate) fn new_check(&self, started_at: Timestamp) -> CheckRound {
        let able = self.hosts().filter(|(_, host)| {
            host.reachable && !host.is_revoked() && host.supports(AgentFeature::NetworkSurvey)
        });
        CheckRound { started_at, pending: able.map(|(name, _)| name.to_owned()).collect() }
    }

    fn running_check(&self, now: Timestamp) -> Option<&CheckRound> {
        let round = self.core.network.check.as_ref();
        round.filter(|round| {
            !round.pending.is_empty() && now.unix_ms() - round.started_at.unix_ms() < TIMEOUT_MS
        })
    }

    fn check_result(&self, host: &str) -> Option<&CheckResult> {
        let latest = self.core.network.check.as_ref()?.started_at;
        self.host_detail(host)?.network_check.as_ref().filter(|result| result.round == latest)
    }

    /// Returns the start and the other participants of the check that `host` takes part in. A host that has reported still answers the others.
    pub fn check_order(&self, host: &str, now: Timestamp) -> Option<(Timestamp, Vec<CheckPeer<'_>>)> {
        let round = self.running_check(now)?;
        let takes_part = |name: &str| round.pending.contains(name) || self.check_result(name).is_some();
        let peers =
            self.hosts().filter(|(name, _)| *name != host && takes_part(name)).filter_map(|(name, peer)| {
                Some(CheckPeer {
                    name,
                    tunnel_address: peer.report.network.as_ref()?.tunnel_address,
                    migration_address: peer.uplink.migration_address?,
                })
            });
        takes_part(host).then(|| (round.started_at, peers.collect()))
    }

    /// Returns whether the latest check lacks this result.
    pub fn awaits_check_result(&self, host: &str, result: &CheckResult) -> bool {
        self.core
            .network
            .check
            .as_ref()
            .is_some_and(|round| round.started_at == result.round && round.pending.contains(host))
    }

    pub(crate) fn add_check_result(&self, view: &mut HostAccess, now: Timestamp) {
        let Some(result) = self.check_result(&view.name) else {
            let is_running = self.running_check(now).is_some_and(|round| round.pending.contains(&view.name));
            view.check = if is_running { CheckState::Running } else { CheckState::NotChecked };
            return;
        };
        // A peer that has not reported may not have listened, so its silence says nothing about the network.
        view.failures = failures_among(&result.failures, |peer| self.check_result(peer).is_some());
        view.check = if view.failures.is_empty() && view.problems.is_empty() {
            CheckState::Passed
        } else {
            CheckState::Failed
        };
    }
}

/// Returns the failures that are a host's own, and those with the peers that count.
pub(super) fn failures_among(failures: &[CheckFailure], counts: impl Fn(&str) -> bool) -> Vec<CheckFailure> {
    let mut failures = failures.to_vec();
    failures.retain_mut(|failure| {
        let is_local = failure.peers.is_empty();
        failure.peers.retain(|peer| counts(peer));
        is_local || !failure.peers.is_empty()
    });
    failures
}
