//! Fences the hosts that neither the leader nor their peers reach, moves their resources, and lifts the fences of hosts that are back.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use rempart_api::{Kind, Urn};
use rempart_model::{Command, FailoverCommand, FailoverStep, Fence, HostDetail, State, evacuation_order};
use rempart_proto::agent::v1::{FencingAction, FencingRequest};
use tokio::time::{Instant, MissedTickBehavior};

use crate::fleet::{Fleet, HEARTBEAT_INTERVAL};
use crate::raft::Node;
use crate::replica::{Replica, now, propose_as_system};

/// The silence after which peers probe a host. The probe takes 5 s more.
const SUSPECT_AFTER: Duration = HEARTBEAT_INTERVAL.saturating_mul(2);
const PROBE_TIMEOUT: Duration = Duration::from_secs(8);
const CEPH_TIMEOUT: Duration = Duration::from_secs(25);
/// Number of peers that probe a host, and that are tried in turn to blocklist it.
const PEERS: usize = 3;
const TICK: Duration = Duration::from_millis(500);
/// Delay before a resource that no host could take, or a failed request, is tried again.
const RETRY: Duration = Duration::from_secs(2);

/// One leadership's work on failovers.
struct Failovers<'a> {
    node: &'a Node,
    replica: &'a Replica,
    fleet: &'a Fleet,
    /// Silence counts from here at the earliest: agents need time to find a new leader.
    leading_since: Instant,
}

/// Attends to each silent or fenced host, with one task at a time for each.
pub(super) async fn run(node: &Node, replica: &Replica, fleet: &Fleet) {
    let failovers = &Failovers { node, replica, fleet, leading_since: Instant::now() };
    let (mut busy, mut tasks) = (BTreeSet::new(), FuturesUnordered::new());
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some(host) = tasks.next() => { busy.remove(&host); }
            _ = tick.tick() => {
                let state = replica.state();
                let is_due = |(host, detail): &(&str, &HostDetail)| {
                    detail.fence.is_some() || detail.takes_part_in_fencing() && failovers.silence(host) >= SUSPECT_AFTER
                };
                for (host, _) in state.hosts().filter(is_due).filter(|(host, _)| busy.insert((*host).to_owned())) {
                    tasks.push(failovers.attend(host.to_owned()));
                }
            }
        }
    }
}

impl Failovers<'_> {
    async fn attend(&self, host: String) -> String {
        if self.replica.state().fence_of(&host).is_none() {
            self.fence_if_dead(&host).await;
        }
        let fence = self.replica.state().fence_of(&host).cloned();
        if let Some(fence) = fence {
            self.blocklist(&host, &fence).await;
            self.evacuate(&host).await;
            self.lift(&host).await;
        }
        tokio::time::sleep(RETRY).await;
        host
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
        let is_late = |(name, _): &(&str, &HostDetail)| self.silence(name) > HEARTBEAT_INTERVAL * 3 / 2;
        let silent = state.hosts().filter(is_late).map(|(name, _)| name.to_owned()).collect();
        self.silence(host) >= SUSPECT_AFTER && state.fence_hold(host, &silent, now()).is_none()
    }

    async fn fence_if_dead(&self, host: &str) {
        let state = self.replica.state();
        let addresses =
            state.hosts().find(|(name, _)| *name == host).map(|(_, detail)| detail.probe_addresses());
        let Some(addresses) = addresses.filter(|_| self.is_suspect(&state, host)) else { return };
        let peers = self.peers(&state, host, |_| true);
        drop(state);
        let request = FencingRequest {
            action: FencingAction::Probe.into(),
            addresses: addresses.iter().map(ToString::to_string).collect(),
            ..FencingRequest::default()
        };
        let probes =
            peers.iter().map(|peer| self.fleet.request_fencing(peer, request.clone(), PROBE_TIMEOUT));
        let verdicts: Vec<_> = join_all(probes).await.into_iter().flatten().collect();
        let is_dead = !verdicts.is_empty()
            && verdicts.len() * 2 >= peers.len()
            && verdicts.iter().all(Result::is_ok)
            // A session that has not timed out yet would mark the host as reachable again.
            && !self.fleet.is_connected(host);
        let state = self.replica.state();
        if let Some(object) =
            state.get(&Urn::global(Kind::Host, host)).filter(|_| is_dead && self.is_suspect(&state, host))
        {
            tracing::warn!(host, ?peers, "neither the leader nor its peers reach the host; fencing it");
            self.propose(host, FailoverStep::Fence(object.changed_index)).await;
        }
    }

    /// Returns the other hosts that have been heard from most recently.
    fn peers(&self, state: &State, host: &str, is_suitable: impl Fn(&HostDetail) -> bool) -> Vec<String> {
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

    async fn blocklist(&self, host: &str, fence: &Fence) {
        let is_back = || self.replica.state().hosts().any(|(name, detail)| name == host && detail.reachable);
        for (pool, entry) in fence.blocklists.iter().filter(|(_, entry)| !entry.confirmed && !fence.lifting) {
            let request = FencingRequest {
                action: FencingAction::Blocklist.into(),
                addresses: entry.addresses.iter().map(ToString::to_string).collect(),
                pool_id: pool.to_string(),
                ..FencingRequest::default()
            };
            let has_pool = |peer: &HostDetail| peer.report.pools.iter().any(|own| own.id == Some(*pool));
            let peers = self.peers(&self.replica.state(), host, has_pool);
            for peer in peers.iter().take_while(|_| !is_back()) {
                match self.fleet.request_fencing(peer, request.clone(), CEPH_TIMEOUT).await {
                    Some(Ok(())) => {
                        self.propose(host, FailoverStep::Blocklisted { fence: fence.id, pool: *pool }).await;
                        break;
                    }
                    outcome => tracing::warn!(
                        host,
                        peer,
                        ?outcome,
                        "failed to add the host to Ceph's blocklist; retrying"
                    ),
                }
            }
        }
    }

    /// Moves the resources one at a time, so that each choice of a host sees the last one.
    async fn evacuate(&self, host: &str) {
        let order = evacuation_order(&self.replica.state(), host);
        for urn in order {
            let step = self.replica.state().evacuation_step(&urn);
            if let Some(step) = step {
                self.propose(host, step).await;
            }
        }
    }

    async fn lift(&self, host: &str) {
        if self.replica.state().may_lift_fence(host) {
            self.propose(host, FailoverStep::Lift).await;
        }
        let Some(fence) = self.replica.state().fence_of(host).filter(|fence| fence.lifting).cloned() else {
            return;
        };
        for pool in fence.blocklists.keys() {
            let (action, pool_id) = (FencingAction::Unblock.into(), pool.to_string());
            let request = FencingRequest { action, pool_id, fence: fence.id, ..FencingRequest::default() };
            match self.fleet.request_fencing(host, request, CEPH_TIMEOUT).await {
                Some(Ok(())) => {}
                Some(Err(why)) => {
                    return tracing::warn!(host, why, "the host cannot leave Ceph's blocklist yet; retrying");
                }
                None => return,
            }
        }
        self.propose(host, FailoverStep::Lifted(fence.id)).await;
    }

    async fn propose(&self, host: &str, step: FailoverStep) {
        let command = Command::Failover(Box::new(FailoverCommand { host: host.to_owned(), step }));
        if self.replica.state().would_change(&command)
            && let Err(error) = propose_as_system(self.node, command).await
        {
            tracing::warn!(host, %error, "failed to advance a failover");
        }
    }
}
