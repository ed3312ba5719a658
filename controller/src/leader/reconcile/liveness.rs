//! Decides whether a silent host is dead, by having its peers probe it. A wrong verdict causes a needless failover, but no second
//! writer: that rests on the fence.

use std::time::Duration;

use futures::future::join_all;
use rempart_model::{FenceObstacle, HostDetail, State};
use rempart_proto::agent::v1::{FencingAction, FencingRequest};
use tokio::time::Instant;

use crate::fleet::{DeadHostTime, Fleet};
use crate::replica::{Replica, now};

const PROBE_TIMEOUT: Duration = Duration::from_secs(8);
const SESSION_END_DELAY: Duration = Duration::from_millis(250);
/// Number of peers that probe a host, and that are tried in turn to blocklist it.
const PEERS: usize = 3;

/// The result of probing a host.
pub(super) enum Verdict {
    /// Neither the leader nor its peers reach the host, and nothing holds its failover back.
    Dead,
    /// The host is silent, but its peers have not confirmed that it is dead.
    Unconfirmed(FenceObstacle),
    /// The leader has heard from the host, or its failover is held.
    NotSuspect,
}

/// One leadership's view of which hosts are alive.
pub(super) struct Liveness<'a> {
    replica: &'a Replica,
    fleet: &'a Fleet,
    /// Silence counts from here at the earliest: agents need time to find a new leader.
    pub(super) leading_since: Instant,
}

impl<'a> Liveness<'a> {
    pub(super) fn new(replica: &'a Replica, fleet: &'a Fleet) -> Self {
        Self { replica, fleet, leading_since: Instant::now() }
    }

    /// Returns whether a host has been silent for long enough to be probed.
    pub(super) fn is_silent(&self, host: &str) -> bool {
        let (silence, default) = (self.silence(host), DeadHostTime::DEFAULT.until_probe());
        if silence >= self.fleet.dead_host_time().until_probe() {
            // A lower setting does not make agents find a new leader any sooner.
            silence >= default || self.fleet.last_heard(host) >= Some(self.leading_since)
        } else {
            // A higher setting has already been waited for if an earlier leader has fenced the host.
            silence >= default && self.replica.state().has_failed(host)
        }
    }

    /// Has the peers of a silent host probe it.
    pub(super) async fn probe(&self, host: &str) -> Verdict {
        let state = self.replica.state();
        let suspect = state.hosts().find(|(name, _)| *name == host).filter(|_| self.is_suspect(&state, host));
        let Some((_, detail)) = suspect else { return Verdict::NotSuspect };
        // Other hosts may have no route to its storage network, and could not take its instances either.
        let pools = state.pools_of_host(host);
        let peers = self.peers(&state, host, |peer| pools.iter().any(|pool| peer.has_pool(*pool)));
        let request = FencingRequest {
            action: FencingAction::Probe.into(),
            addresses: detail.probe_addresses().iter().map(ToString::to_string).collect(),
            ..FencingRequest::default()
        };
        drop(state);
        let heard = self.fleet.last_heard(host);
        let probes =
            peers.iter().map(|peer| self.fleet.request_fencing(peer, request.clone(), PROBE_TIMEOUT));
        let replies: Vec<_> = join_all(probes).await.into_iter().flatten().collect();
        // An open session would mark the host as reachable again. That of a dead host times out at about this moment.
        if self.fleet.is_connected(host) {
            tokio::time::sleep(SESSION_END_DELAY).await;
        }
        let is_back = self.fleet.is_connected(host) || self.fleet.last_heard(host) != heard;
        if is_back || !self.is_suspect(&self.replica.state(), host) {
            Verdict::NotSuspect
        } else if peers.is_empty() {
            Verdict::Unconfirmed(FenceObstacle::NoPeer)
        } else if replies.iter().any(Result::is_err) {
            Verdict::Unconfirmed(FenceObstacle::Responds)
        } else if replies.len() * 2 < peers.len() {
            Verdict::Unconfirmed(FenceObstacle::PeersSilent)
        } else {
            Verdict::Dead
        }
    }

    /// Returns the other hosts that have been heard from most recently.
    pub(super) fn peers(
        &self,
        state: &State,
        host: &str,
        is_suitable: impl Fn(&HostDetail) -> bool,
    ) -> Vec<String> {
        let others = state.hosts().filter(|(name, detail)| {
            *name != host
                && detail.takes_part_in_fencing()
                && is_suitable(detail)
                && self.fleet.is_connected(name)
        });
        let mut others: Vec<_> = others.map(|(name, _)| (self.silence(name), name)).collect();
        others.sort_unstable();
        others.into_iter().take(PEERS).map(|(_, name)| name.to_owned()).collect()
    }

    fn silence(&self, host: &str) -> Duration {
        self.fleet
            .last_heard(host)
            .map_or(self.leading_since, |heard| heard.max(self.leading_since))
            .elapsed()
    }

    /// Returns whether a host is silent, and nothing but the probe keeps it from being fenced.
    fn is_suspect(&self, state: &State, host: &str) -> bool {
        // A host that failed at the same moment may have sent its last heartbeat later.
        let late = self.fleet.dead_host_time().heartbeat_interval() * 3 / 2;
        let is_late = |(name, _): &(&str, &HostDetail)| self.silence(name) > late;
        let silent = state.hosts().filter(is_late).map(|(name, _)| name.to_owned()).collect();
        self.is_silent(host) && state.fence_hold(host, &silent, now()).is_none()
    }
}
