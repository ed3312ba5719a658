//! Linearizable reads: the read index, and confirmation of leadership.
//!
//! openraft contacts a quorum for every round of reads. A leader can skip that if it forms a quorum alone or with the requesting
//! replica: that replica's vote, sampled after the read began, proves that no other leader had been elected by then
//! (`docs/design/consensus.md`).

use openraft::{
    ReadPolicy,
    async_runtime::watch::WatchReceiver,
    errors::{LinearizableReadError, RaftError},
};
use rempart_model::planted;
use tokio::time::{Instant, timeout};

use super::{
    Ballot, Node, PartnerVoters,
    error::{ProposeError, ReadError},
    node::not_leader,
};

impl Node {
    /// Returns the index that must be applied before a linearizable read. It covers every write acknowledged before the call.
    /// Confirms leadership with a quorum; concurrent calls share one round.
    ///
    /// # Errors
    ///
    /// [`ProposeError::NotLeader`], [`ProposeError::Unknown`] (no quorum answered) and [`ProposeError::Stopped`].
    pub async fn read_index(&self) -> Result<u64, ProposeError> {
        if planted("read-index-without-a-quorum") {
            return self.applied_index().ok_or(ProposeError::Unknown);
        }
        let read_index = self.raft().get_read_linearizer(ReadPolicy::ReadIndex);
        match timeout(self.propose_timeout(), read_index).await {
            Ok(Ok(read)) => Ok(read.read_log_id().index()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)))) => {
                Err(not_leader(forward))
            }
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))) | Err(_) => {
                Err(ProposeError::Unknown)
            }
            Ok(Err(RaftError::Fatal(_))) => Err(ProposeError::Stopped),
        }
    }

    /// Returns whether a quorum has acknowledged this leader within the election timeout. A hint only: reads must not rely on it.
    #[must_use]
    pub fn hears_from_quorum(&self) -> bool {
        use openraft::{Instant as _, async_runtime::watch::WatchReceiver as _};
        let acknowledged = self.raft().metrics().borrow_watched().last_quorum_acked;
        self.leads_alone().is_some() || acknowledged.is_some_and(|at| at.elapsed() < self.silence_max())
    }

    /// Returns the current term if this replica is the leader and the only voter right now. Its published state then contains every
    /// write acknowledged in this term, with no need for a quorum check. Guarantees nothing about earlier terms.
    ///
    /// openraft's metrics lag. The result is exact because the log has seen no other vote or membership since (see
    /// [`LogTail::still_leader`]).
    #[must_use]
    pub fn leads_alone(&self) -> Option<u64> {
        self.leads_as(|partners| partners.ids == [None, None])
    }

    /// Returns the current term if this replica is the leader, forms a quorum with `partner`, and was the leader when `partner` sent
    /// its request. The partner's latest vote, `voted`, proves that no other leader had been elected by then. Like
    /// [`Node::leads_alone`], this needs no round trip.
    #[must_use]
    pub fn leads_with(&self, partner: u64, voted: Ballot) -> Option<u64> {
        let term = self.leads_as(|partners| partners.ids.contains(&Some(partner)))?;
        let for_me = voted == Ballot { term, candidate: self.replica_id() };
        (for_me || planted("old-ballot")).then_some(term)
    }

    /// Returns the current term if this replica is the leader right now and its partners satisfy `wanted`.
    fn leads_as(&self, wanted: impl FnOnce(&PartnerVoters) -> bool) -> Option<u64> {
        let known = self.known_leadership();
        let partners = known.partners.filter(wanted)?;
        self.log().still_leader(self.replica_id(), known.term, partners.since).then_some(known.term)
    }

    /// Returns this replica's latest persisted vote.
    #[must_use]
    pub fn voted(&self) -> Option<Ballot> {
        let vote = self.log().vote()?;
        Some(Ballot { term: vote.leader_id.term, candidate: vote.leader_id.node_id })
    }

    /// Waits until a quorum has confirmed this replica's leadership and its published state contains every write acknowledged
    /// earlier.
    ///
    /// # Errors
    ///
    /// [`ReadError`].
    pub async fn linearize(&self, deadline: Instant) -> Result<(), ReadError> {
        let index = self.read_index().await.map_err(ReadError::Unconfirmed)?;
        self.wait_applied(index, deadline).await.map_err(|_| ReadError::TimedOut)
    }

    /// Waits like [`Node::linearize`], and also until every entry now in this replica's log is decided, so that no earlier
    /// entry can take effect later.
    ///
    /// # Errors
    ///
    /// [`ReadError`].
    pub async fn linearize_whole_log(&self, deadline: Instant) -> Result<(), ReadError> {
        let last = self.last_log_index().unwrap_or(0);
        self.linearize(deadline).await?;
        self.wait_applied(last, deadline).await.map_err(|_| ReadError::TimedOut)
    }

    /// Returns the highest index that this replica knows to be committed, even if it has not received that entry. Any later proposal
    /// gets a higher index.
    #[must_use]
    pub fn known_committed(&self) -> u64 {
        let reports = self.raft().metrics();
        let report = reports.borrow_watched();
        report.cluster_committed.max(report.local_committed).map_or(0, |id| id.index)
    }

    /// Returns the highest commit index that this process has sent to a peer, or 0. No peer has applied or exposed a later entry on
    /// this process's authority; up to this index, a peer may be ahead of this replica.
    #[must_use]
    pub fn sent_commit_index(&self) -> u64 {
        self.network().sent_commit_index()
    }
}
