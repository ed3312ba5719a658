//! Detects the exit of the leader's process immediately, without waiting for the election timeout.
//!
//! Every replica holds a call open to every other one. When a process exits, for any reason, the kernel closes its sockets and those
//! calls end. Each peer redials at once. If the connection is refused and the process was the leader, the peer drops its lease for
//! that leader and starts a pre-vote.
//!
//! ```text
//!   call to P ends --dial--> accepted, or no answer: inconclusive; the timeouts decide
//!                    |
//!                    '-----> refused --P led, and holds no call to this replica--> lease dropped, pre-vote
//!                               ^                                                        |
//!                               '------- retry with backoff, while the term is P's ------'
//! ```
//!
//! This only decides when an election starts, never its winner: votes, terms, logs and pre-vote are Raft's.
//!
//! # Invariants
//!
//! - Only a refused connection counts, and every endpoint that the address resolves to must refuse. A peer that is paused,
//!   partitioned or returns an error does not count.
//! - No election starts while the leader holds a call open to this replica: its process is alive, even if its listener is not.
//! - A leader is deposed only if a majority has detected its exit: the others keep their lease and reject the pre-vote.
//! - Each leadership is abandoned once, for at most [`Node::silence_max`], and no other within [`ABANDON_COOLDOWN`]. No network behaviour can
//!   therefore cause an election storm.
//!
//! # Deliberately absent
//!
//! - Any effect on learners, or before there is a leader: only the timeouts apply then.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::select_all;
use openraft::{async_runtime::watch::WatchReceiver, raft::TransferLeaderRequest};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{Node, engine::Vote};

/// Initial redial delay: a listener may close slightly later than its connections.
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// Upper bound of the doubling redial delay.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Stagger between the voters' campaigns, long enough for the previous voter to have won or lost.
const CAMPAIGN_STAGGER: Duration = Duration::from_millis(20);

/// Cooldown after abandoning a leader, during which only the timeouts can depose its successor.
const ABANDON_COOLDOWN: Duration = Duration::from_secs(1);

/// The peers that hold a call open to this replica. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct LivenessCalls(Arc<Mutex<OpenCalls>>);

#[derive(Debug, Default)]
struct OpenCalls {
    started: u64,
    /// The newest call of each peer. An older call belongs to a connection whose closure has not been noticed yet.
    newest: BTreeMap<u64, u64>,
}

impl LivenessCalls {
    /// Registers an open call from `peer` until the returned guard is dropped.
    pub(super) fn hold(&self, peer: u64) -> CallGuard {
        let mut held = self.0.lock();
        held.started += 1;
        let number = held.started;
        held.newest.insert(peer, number);
        CallGuard { calls: self.clone(), peer, number }
    }

    pub(super) fn is_held_by(&self, peer: u64) -> bool {
        self.0.lock().newest.contains_key(&peer)
    }
}

/// Guard for an open call.
#[derive(Debug)]
pub(super) struct CallGuard {
    calls: LivenessCalls,
    peer: u64,
    number: u64,
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        let mut held = self.calls.0.lock();
        if held.newest.get(&self.peer) == Some(&self.number) {
            held.newest.remove(&self.peer);
        }
    }
}

/// The last leadership that this replica abandoned early, and the time at which it did.
type AbandonedLeadership = Mutex<Option<(Vote, Instant)>>;

/// Holds a call open to every other member, follows membership changes, and reacts when a call ends.
pub(super) async fn run(node: Node) {
    let mut members = node.members();
    let abandoned = AbandonedLeadership::default();
    let mut lines = BTreeMap::new();
    loop {
        let mut wanted = members.borrow_and_update().addresses.clone();
        wanted.remove(&node.replica_id());
        lines.retain(|(id, address), _| wanted.get(id) == Some(address));
        for (id, address) in wanted {
            lines
                .entry((id, address.clone()))
                .or_insert_with(|| Box::pin(hold(node.clone(), &abandoned, id, address)));
        }
        let ended = async {
            match lines.is_empty() {
                true => std::future::pending().await,
                false => select_all(lines.values_mut()).await,
            }
        };
        tokio::select! {
            biased;
            changed = members.changed() => if changed.is_err() { return },
            _ = ended => return,
        }
    }
}

/// Keeps a call open to `peer`, redialling whenever it ends. Returns when consensus stops.
async fn hold(node: Node, abandoned: &AbandonedLeadership, peer: u64, address: String) {
    let mut pause = PAUSE_MIN;
    loop {
        let started_at = Instant::now();
        let refused = node.network().peer(peer, &address).hold().await;
        if started_at.elapsed() >= PAUSE_MAX {
            pause = PAUSE_MIN;
            continue;
        }
        if refused && campaign_if_leader_died(&node, abandoned, peer).await.is_err() {
            return;
        }
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Handles a refused connection: if `peer` was the leader, campaigns as soon as it is this replica's turn.
async fn campaign_if_leader_died(
    node: &Node,
    abandoned: &AbandonedLeadership,
    peer: u64,
) -> Result<(), String> {
    let (vote, turn) = {
        let reports = node.raft().server_metrics();
        let report = reports.borrow_watched();
        // The highest id first: among candidates of one term, and with equal logs, it would win.
        let mut order: Vec<u64> = report.membership_config.voter_ids().filter(|id| *id != peer).collect();
        order.sort_unstable_by(|one, other| other.cmp(one));
        let turn = order.iter().position(|id| *id == node.replica_id());
        let led = report.current_leader == Some(peer) && report.vote.committed;
        let (true, Some(turn)) = (led, turn) else { return Ok(()) };
        (report.vote, u32::try_from(turn).unwrap_or(u32::MAX))
    };
    if node.liveness_calls().is_held_by(peer) {
        return Ok(());
    }
    let Some((since, is_new)) = abandon(abandoned, vote, node.silence_max()) else { return Ok(()) };
    if is_new {
        tracing::info!(
            replica = node.replica_id(),
            leader = peer,
            term = vote.leader_id.term,
            "the leader's process has exited; starting an election"
        );
    }
    // A leadership transfer to another node only drops the local lease, provided that `vote` is still current.
    let transfer = TransferLeaderRequest::new(vote, peer, None);
    node.raft().handle_transfer_leader(transfer).await.map_err(|fatal| fatal.to_string())?.ok();
    if since.elapsed() >= CAMPAIGN_STAGGER.saturating_mul(turn) {
        #[cfg(test)]
        super::simulated::count_event("election before any timeout");
        node.raft().trigger().elect(true).await.map_err(|fatal| fatal.to_string())?;
    }
    Ok(())
}

/// Abandons the leadership of `vote`. Returns the time at which it was first abandoned and whether this call did so, or `None` if
/// `within` has expired or the cooldown has not.
fn abandon(abandoned: &AbandonedLeadership, vote: Vote, within: Duration) -> Option<(Instant, bool)> {
    let mut abandoned = abandoned.lock();
    match *abandoned {
        Some((last, since)) if last == vote => (since.elapsed() < within).then_some((since, false)),
        Some((_, since)) if since.elapsed() < ABANDON_COOLDOWN => None,
        _ => Some((abandoned.insert((vote, Instant::now())).1, true)),
    }
}

#[cfg(test)]
mod tests;
