//! Leadership and replica status.

use std::collections::BTreeMap;

use openraft::{ServerState, async_runtime::watch::WatchReceiver};
use serde::Serialize;
use tokio::sync::watch;

use super::{
    engine::{LogId, Raft, StoredMembership},
    machine::Members,
    record,
};

/// This replica's view of the current leadership.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Leadership {
    /// The highest term this replica has seen.
    pub term: u64,
    /// The leader of that term, once a quorum has elected it.
    pub leader: Option<u64>,
    /// Whether this replica is the leader. It may have been deposed without knowing; only a commit or
    /// [`Node::read_index`](super::Node::read_index) confirms leadership.
    pub is_me: bool,
    /// The other voters. Set only on a leader that forms a quorum with any one of them.
    pub partners: Option<PartnerVoters>,
}

/// A leader's fellow voters, if there are at most two.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct PartnerVoters {
    /// Index of the membership entry that defined these voters.
    pub since: u64,
    /// The voters' ids. Both are `None` if the leader is the only voter.
    pub ids: [Option<u64>; 2],
}

/// A replica's latest vote, granted to a candidate or learned from a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ballot {
    /// Term of the vote.
    pub term: u64,
    /// Id of the replica voted for.
    pub candidate: u64,
}

impl PartnerVoters {
    fn of(me: u64, known: &StoredMembership) -> Option<PartnerVoters> {
        let [voters] = known.membership().get_joint_config().as_slice() else { return None };
        let mut others = voters.iter().copied().filter(|id| *id != me);
        let ids = [others.next(), others.next()];
        let few = voters.contains(&me) && others.next().is_none();
        let since = known.log_id().as_ref()?.index;
        few.then_some(PartnerVoters { since, ids })
    }
}

/// A replica's Raft role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Receives the log, but does not count towards a quorum.
    Learner,
    /// Follows a leader, or waits for one.
    Follower,
    /// Stands for election.
    Candidate,
    /// Leads.
    Leader,
    /// Is stopping, or stopped.
    Stopped,
}

impl From<ServerState> for Role {
    fn from(state: ServerState) -> Self {
        match state {
            ServerState::Learner => Self::Learner,
            ServerState::Follower => Self::Follower,
            ServerState::Candidate => Self::Candidate,
            ServerState::Leader => Self::Leader,
            ServerState::Shutdown => Self::Stopped,
        }
    }
}

/// A replica's status, for operators and metrics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Status {
    /// The replica's id.
    pub replica_id: u64,
    /// The replica's Raft role.
    pub role: Role,
    /// The highest term seen.
    pub term: u64,
    /// The leader's id.
    pub leader: Option<u64>,
    /// The index of the last entry in its log.
    pub last_log_index: Option<u64>,
    /// One past the last durable (fsynced) index.
    pub durable_end: u64,
    /// The highest index known to be committed.
    pub committed_index: Option<u64>,
    /// The last index applied to the state.
    pub applied_index: Option<u64>,
    /// The cluster membership.
    pub members: Members,
    /// On a leader: the last index each other member is known to have.
    pub matched_index: BTreeMap<u64, Option<u64>>,
    /// The last index covered by the newest snapshot.
    pub snapshot_index: Option<u64>,
    /// The last index purged from the log.
    pub purged_index: Option<u64>,
    /// Disk usage of the log in bytes, including preallocated space.
    pub log_bytes: u64,
    /// Size of the newest snapshot in bytes.
    pub snapshot_bytes: u64,
    /// Number of group commits (one fsync each) since startup.
    pub log_syncs: u64,
    /// The reason, if consensus stopped because of a failure.
    pub failure: Option<String>,
}

/// Converts openraft's metrics to a [`Status`]. Fields that openraft does not track are left at zero.
pub(super) fn status(raft: &Raft) -> Status {
    let metrics = raft.metrics().borrow_watched().clone();
    let index = |id: Option<LogId>| id.map(|id| id.index);
    let membership = &metrics.membership_config;
    Status {
        replica_id: metrics.id,
        role: metrics.state.into(),
        term: metrics.current_term,
        leader: metrics.current_leader,
        last_log_index: metrics.last_log_index,
        durable_end: 0,
        committed_index: index(metrics.local_committed),
        applied_index: index(metrics.last_applied),
        members: record::members(*membership.log_id(), membership.membership()),
        matched_index: metrics
            .replication
            .into_iter()
            .flatten()
            .map(|(id, matched)| (id, index(matched)))
            .collect(),
        snapshot_index: None,
        purged_index: index(metrics.purged),
        log_bytes: 0,
        snapshot_bytes: 0,
        log_syncs: 0,
        failure: metrics.running_state.err().map(|fatal| fatal.to_string()),
    }
}

/// Publishes leadership and membership changes until openraft stops, then clears the leader. Returns the reason for the stop.
pub(super) async fn follow(
    raft: &Raft,
    leadership: &watch::Sender<Leadership>,
    members: &watch::Sender<Members>,
) -> String {
    let mut reports = raft.server_metrics();
    loop {
        let now = {
            let report = reports.borrow_watched();
            let is_me = report.state == ServerState::Leader && report.current_leader == Some(report.id);
            let known = &report.membership_config;
            let now_members = record::members(*known.log_id(), known.membership());
            members
                .send_if_modified(|members| std::mem::replace(members, now_members.clone()) != now_members);
            let partners = PartnerVoters::of(report.id, known).filter(|_| is_me);
            Leadership { term: report.vote.leader_id.term, leader: report.current_leader, is_me, partners }
        };
        leadership.send_if_modified(|known| std::mem::replace(known, now) != now);
        if reports.changed().await.is_err() {
            break;
        }
    }
    leadership
        .send_modify(|known| *known = Leadership { leader: None, is_me: false, partners: None, ..*known });
    match raft.metrics().borrow_watched().running_state.clone() {
        Ok(()) => "consensus stopped".to_owned(),
        Err(fatal) => fatal.to_string(),
    }
}
