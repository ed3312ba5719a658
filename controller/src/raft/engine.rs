//! Type configuration and type aliases for openraft.

use openraft::{OptionalSend, raft::responder::Responder};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::{
    batcher::BatchPermit,
    machine::{Proposal, Response},
    state_machine::StateMachineAdapter,
};

/// openraft's type configuration for this cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TypeConfig;

// Implemented by hand: `declare_raft_types!` has no syntax for a custom `Responder`.
impl openraft::RaftTypeConfig for TypeConfig {
    type D = Proposal;
    type R = Response;
    type NodeId = u64;
    type Node = openraft::BasicNode;
    type Term = u64;
    // Leaders are ordered by term and id, so two candidates of one term do not split the votes: the higher id wins.
    type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, u64>;
    type Vote = openraft::impls::Vote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, openraft::BasicNode>;
    type Payload = openraft::EntryPayload<Proposal, Membership>;
    type Entry = openraft::Entry<Self::LeaderId, Self::Payload>;
    type AsyncRuntime = Runtime;
    type Responder<T: OptionalSend + 'static> = ProposalResponder<T>;
    type Batch<T: OptionalSend + 'static> = openraft::impls::InlineBatch<T>;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

/// openraft's async runtime. In tests its random numbers can be seeded.
#[cfg(not(test))]
pub(crate) type Runtime = openraft::impls::TokioRuntime;
#[cfg(test)]
pub(crate) type Runtime = super::simulated::SeededRuntime;

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachineAdapter>;
pub(crate) type Entry = openraft::alias::EntryOf<TypeConfig>;
pub(crate) type EntryPayload = openraft::alias::PayloadOf<TypeConfig>;
pub(crate) type LeaderId = openraft::alias::LeaderIdOf<TypeConfig>;
pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<u64, openraft::BasicNode>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;

/// Builds a log id from its parts.
pub(crate) fn log_id(term: u64, node: u64, index: u64) -> LogId {
    LogId::new(LeaderId { term, node_id: node }, index)
}

/// Reply channel for one proposal.
///
/// Holds the proposal's queue permits, so that they are released when openraft is done with the entry, not when the caller stops
/// waiting. Callers that disconnect therefore cannot overfill the queue.
pub(crate) struct ProposalResponder<T> {
    sender: oneshot::Sender<T>,
    _permit: OwnedSemaphorePermit,
    batch: Option<BatchPermit>,
}

impl<T> ProposalResponder<T> {
    pub(crate) fn new(to: oneshot::Sender<T>, permit: OwnedSemaphorePermit) -> Self {
        Self { sender: to, _permit: permit, batch: None }
    }

    /// Returns whether the proposer has stopped waiting.
    pub(super) fn is_abandoned(&self) -> bool {
        self.sender.is_closed()
    }

    /// Keeps `batch` in flight until this reply is sent.
    pub(super) fn in_batch(self, batch: BatchPermit) -> Self {
        Self { batch: Some(batch), ..self }
    }
}

impl<T: OptionalSend + 'static> Responder<TypeConfig, T> for ProposalResponder<T> {
    fn on_complete(self, result: T) {
        // Release the batch first, so that the next one can start before the caller is notified.
        drop(self.batch);
        // The caller may have stopped waiting; that does not affect its entry.
        let _ = self.sender.send(result);
    }
}
