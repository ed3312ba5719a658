//! Carries out the membership changes that operators requested.
//!
//! ```text
//!   to join:   not a member --> learner --(has the log, and supports the cluster version)--> voter
//!   to leave:  voter --(others have what it has, and go on without it)--> no member
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use rempart_model::{ClusterVersion, ReplicaIntent};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::upgrade::outdated_controllers;
use super::{CheckLeaving, FetchReports, RemovalBlockers};
use crate::raft::{ChangeError, Node};
use crate::replica::Replica;

/// Poll interval while a change is in progress.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Interval between queries to a leaving controller; each query makes all controllers scan their images.
const QUERY_INTERVAL: Duration = Duration::from_secs(1);
/// A leaving controller that does not respond for this long is considered lost, along with its data.
const LOST_TIMEOUT: Duration = Duration::from_secs(5);

/// Applies pending membership changes, and waits for more.
pub(super) async fn run(
    node: &Node,
    replica: &Replica,
    fetch_reports: &FetchReports,
    check_leaving: &CheckLeaving,
    held_up: &watch::Sender<RemovalBlockers>,
) {
    let mut states = replica.watch();
    let mut leaving = BTreeMap::new();
    let mut logged = None;
    // Clear entries from an earlier term of this replica.
    held_up.send_replace(RemovalBlockers::new());
    loop {
        let state = states.borrow_and_update().clone();
        let mut is_waiting = false;
        for (&id, intent) in state.core().replicas.iter() {
            let step =
                step(node, id, intent, state.core().version, &mut leaving, fetch_reports, check_leaving)
                    .await;
            held_up.send_if_modified(|held_up| match &step {
                Ok(MembershipStep::HeldUp(why)) => held_up.insert(id, why.clone()).as_ref() != Some(why),
                _ => held_up.remove(&id).is_some(),
            });
            let why = match step {
                Ok(MembershipStep::Done) => {
                    leaving.remove(&id);
                    continue;
                }
                Ok(MembershipStep::Progressed) | Err(ChangeError::Unknown) => None,
                Ok(MembershipStep::HeldUp(why)) | Err(ChangeError::Refused(why)) => Some(why),
            };
            is_waiting = true;
            // Log once per obstacle, not once per poll.
            if why.is_some() && logged != why {
                tracing::info!(replica = id, why, "membership change is waiting");
                logged = why;
            }
        }
        if is_waiting {
            sleep(POLL_INTERVAL).await;
        } else if let Ok(Err(_)) = timeout(Duration::from_secs(5), states.changed()).await {
            return;
        }
    }
}

enum MembershipStep {
    Done,
    Progressed,
    /// A leaving controller must hand over data first.
    HeldUp(String),
}

async fn step(
    node: &Node,
    id: u64,
    intent: &ReplicaIntent,
    version: ClusterVersion,
    leaving: &mut BTreeMap<u64, LeavingController>,
    fetch_reports: &FetchReports,
    check_leaving: &CheckLeaving,
) -> Result<MembershipStep, ChangeError> {
    let members = node.members().borrow().clone();
    let is_member = members.addresses.contains_key(&id);
    let votes = members.voters.iter().all(|voters| voters.contains(&id));
    match intent {
        ReplicaIntent::Join { address } if !is_member => node.add_learner(id, address).await?,
        ReplicaIntent::Join { .. } if votes => return Ok(MembershipStep::Done),
        // It was added under another address, and is added again under this one.
        ReplicaIntent::Join { address }
            if !members.votes(id) && members.addresses.get(&id) != Some(address) =>
        {
            node.drop_learner(id).await?;
        }
        ReplicaIntent::Join { .. } if node.has_caught_up(id) => {
            // An older release stores the whole log, and stops only when it applies the upgrade. As a voter, it would then count
            // against the quorum.
            if !outdated_controllers(version, fetch_reports().await).contains(&id) {
                node.promote(id).await?;
            }
        }
        ReplicaIntent::Join { .. } => {}
        ReplicaIntent::Leave if !is_member => return Ok(MembershipStep::Done),
        ReplicaIntent::Leave => {
            if let Some(why) =
                leaving.entry(id).or_insert_with(LeavingController::new).blocked_by(id, check_leaving).await
            {
                return Ok(MembershipStep::HeldUp(why));
            }
            if id == node.replica_id() {
                let handed_over = node.transfer_leadership().await;
                return handed_over
                    .map(|()| MembershipStep::Progressed)
                    .map_err(|error| ChangeError::Refused(format!("the leader is leaving: {error}")));
            }
            node.remove(id).await?;
        }
    }
    Ok(MembershipStep::Progressed)
}

/// A controller that is to leave.
struct LeavingController {
    /// Time of its last response; initially, of the first query.
    last_response: Instant,
    last_query: Option<Instant>,
    held_up_by: Option<String>,
}

impl LeavingController {
    fn new() -> LeavingController {
        LeavingController { last_response: Instant::now(), last_query: None, held_up_by: None }
    }

    /// Returns the reason the removal is blocked, refreshed periodically.
    async fn blocked_by(&mut self, id: u64, check_leaving: &CheckLeaving) -> Option<String> {
        if self.last_query.is_none_or(|queried_at| queried_at.elapsed() >= QUERY_INTERVAL) {
            let answer = check_leaving(id).await;
            self.last_query = Some(Instant::now());
            self.held_up_by = match answer {
                Ok(why) => {
                    self.last_response = Instant::now();
                    why
                }
                Err(_) if self.last_response.elapsed() >= LOST_TIMEOUT => None,
                Err(why) => Some(format!(
                    "it to report the data that only it holds ({why}); after {} s it is removed anyway",
                    LOST_TIMEOUT.as_secs()
                )),
            };
        }
        self.held_up_by.clone()
    }
}
