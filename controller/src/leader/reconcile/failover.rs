//! Fences the hosts that neither the leader nor their peers reach, moves their resources, and lifts the fences of hosts that are back.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use rempart_api::{Kind, Urn};
use rempart_model::{
    Command, FailoverCommand, FailoverStep, Fence, FenceObstacle, HostDetail, evacuation_order,
};
use rempart_proto::agent::v1::{FencingAction, FencingRequest};
use tokio::time::{Instant, MissedTickBehavior};

use super::liveness::{Liveness, Verdict};
use crate::fleet::Fleet;
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};

const CEPH_TIMEOUT: Duration = Duration::from_secs(25);
/// Delay before a resource that no host could take, or a failed request, is tried again.
const RETRY: Duration = Duration::from_secs(2);

/// The driver of failovers, which exists for as long as this controller is the leader.
struct FailoverDriver<'a> {
    node: &'a Node,
    replica: &'a Replica,
    fleet: &'a Fleet,
    liveness: Liveness<'a>,
}

/// Advances the failover of each silent or fenced host. Each has its own task, so that a slow one delays no other.
pub(super) async fn run(node: &Node, replica: &Replica, fleet: &Fleet) {
    let failovers = &FailoverDriver { node, replica, fleet, liveness: Liveness::new(replica, fleet) };
    let (mut busy, mut tasks) = (BTreeSet::new(), FuturesUnordered::new());
    // The delay of a tick adds to the failover time, so it shrinks with the setting.
    let mut tick = tokio::time::interval(fleet.dead_host_time().heartbeat_interval() / 10);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            Some(host) = tasks.next() => { busy.remove(&host); }
            _ = tick.tick() => {
                let state = replica.state();
                let is_due = |(host, detail): &(&str, &HostDetail)| {
                    detail.fence.is_some() || detail.takes_part_in_fencing() && failovers.liveness.is_silent(host)
                };
                for (host, _) in state.hosts().filter(is_due).filter(|(host, _)| busy.insert((*host).to_owned())) {
                    tasks.push(failovers.advance_failover(host.to_owned()));
                }
            }
        }
    }
}

impl FailoverDriver<'_> {
    /// Takes the steps that are due for a host, and returns its name. Each step reads the replicated state, so a new leader
    /// continues where the previous one stopped.
    async fn advance_failover(&self, host: String) -> String {
        if self.replica.state().fence_of(&host).is_none() {
            self.fence_if_dead(&host).await;
        }
        let fence = self.replica.state().fence_of(&host).cloned();
        let mut planning = Duration::ZERO;
        if let Some(fence) = fence {
            self.blocklist(&host, &fence).await;
            planning = self.evacuate(&host).await;
            self.lift(&host).await;
        }
        // Resources that no host can take use at most a tenth of a core.
        tokio::time::sleep(RETRY.max(planning * 10)).await;
        host
    }

    async fn fence_if_dead(&self, host: &str) {
        if !is_dead(self.node, self.replica, &self.liveness, host).await {
            return;
        }
        // If the host reconnects before the entry is applied, this index no longer matches, and the fence is refused.
        let changed_index =
            self.replica.state().get(&Urn::global(Kind::Host, host)).map(|object| object.changed_index);
        if let Some(changed_index) = changed_index {
            tracing::warn!(host, "neither the leader nor its peers reach the host; fencing it");
            self.propose(host, FailoverStep::Fence(changed_index)).await;
        }
    }

    /// Has Ceph reject the host's clients. Controllers have no access to Ceph, so one of the other hosts makes the request.
    async fn blocklist(&self, host: &str, fence: &Fence) {
        let is_back = || self.replica.state().hosts().any(|(name, detail)| name == host && detail.reachable);
        for (pool, entry) in fence.blocklists.iter().filter(|(_, entry)| !entry.confirmed && !fence.lifting) {
            let request = FencingRequest {
                action: FencingAction::Blocklist.into(),
                addresses: entry.addresses.iter().map(ToString::to_string).collect(),
                pool_id: pool.to_string(),
                ..FencingRequest::default()
            };
            let peers = self.liveness.peers(&self.replica.state(), host, |peer| peer.has_pool(*pool));
            let mut outcome = Err("no other host has access to Ceph".to_owned());
            for peer in peers.iter().take_while(|_| !is_back()) {
                let reply = self.fleet.request_fencing(peer, request.clone(), CEPH_TIMEOUT).await;
                outcome = reply.unwrap_or_else(|| Err(format!("host {peer} did not reply in time")));
                let Err(error) = &outcome else { break };
                tracing::warn!(host, peer, error, "failed to add the host to Ceph's blocklist; retrying");
            }
            match outcome {
                // This entry is the proof that lets the volumes of the storage pool move.
                Ok(()) => {
                    self.propose(host, FailoverStep::Blocklisted { fence: fence.id, pool: *pool }).await
                }
                Err(error) => {
                    record_obstacle(self.node, self.replica, host, FenceObstacle::blocklist_failed(&error))
                        .await
                }
            }
        }
    }

    /// Moves the resources one at a time, so that each choice of a host sees the last one. Returns the time spent on those that stay.
    async fn evacuate(&self, host: &str) -> Duration {
        let (order, mut planning) = (evacuation_order(&self.replica.state(), host), Duration::ZERO);
        for urn in order {
            let (began, step) = (Instant::now(), self.replica.state().evacuation_step(&urn));
            match step {
                Some(step) => self.propose(host, step).await,
                None => {
                    planning += began.elapsed();
                    tokio::task::yield_now().await;
                }
            }
        }
        planning
    }

    /// Lifts the fence of a host that is back and has removed its stale guests.
    async fn lift(&self, host: &str) {
        // A peer may still be adding the host for the previous leader, and would do so after its removal.
        if self.liveness.leading_since.elapsed() >= CEPH_TIMEOUT && self.replica.state().may_lift_fence(host)
        {
            self.propose(host, FailoverStep::Lift).await;
        }
        // The log must have withdrawn the proof before Ceph admits the host again, or a guest could be restarted beside its old
        // copy.
        let Some(fence) = self.replica.state().fence_of(host).filter(|fence| fence.lifting).cloned() else {
            return;
        };
        for (pool, entry) in &fence.blocklists {
            // An address that has passed to another host may be part of that host's fence by now.
            let own = entry
                .addresses
                .iter()
                .filter(|address| !self.replica.state().is_address_of_other_host(host, **address));
            let addresses = own.map(ToString::to_string).collect();
            let (action, pool_id) = (FencingAction::Unblock.into(), pool.to_string());
            let request =
                FencingRequest { action, addresses, pool_id, fence: fence.id, ..FencingRequest::default() };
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
        propose(self.node, self.replica, host, step).await;
    }
}

/// Returns whether a host's peers confirm that it is dead, and records the reason if they do not.
pub(super) async fn is_dead(node: &Node, replica: &Replica, liveness: &Liveness<'_>, host: &str) -> bool {
    match liveness.probe(host).await {
        Verdict::Dead => return true,
        Verdict::Unconfirmed(obstacle) => record_obstacle(node, replica, host, obstacle).await,
        Verdict::NotSuspect => {}
    }
    false
}

async fn record_obstacle(node: &Node, replica: &Replica, host: &str, obstacle: FenceObstacle) {
    let step = replica.state().obstacle_step(host, obstacle);
    if let Some(step) = step {
        propose(node, replica, host, step).await;
    }
}

/// Proposes a step, unless it would change nothing. Returns false if the proposal failed.
pub(super) async fn propose(node: &Node, replica: &Replica, host: &str, step: FailoverStep) -> bool {
    let command = Command::Failover(Box::new(FailoverCommand { host: host.to_owned(), step }));
    if replica.state().would_change(&command)
        && let Err(error) = propose_as_system(node, command).await
    {
        tracing::warn!(host, %error, "failed to advance a failover");
        return false;
    }
    true
}
