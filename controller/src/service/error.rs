//! Errors of service calls.

use rempart_model::{Message, Refusal, message};
use serde::{Deserialize, Serialize};

use crate::raft::ProposeError;

/// The service's errors, also across replicas.
#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
pub enum ServiceError {
    /// The core refused it, deterministically.
    #[error("{}", .0.detail)]
    Refused(Refusal),
    /// Permission denied. The response is the same whether or not the resource exists.
    #[error("forbidden")]
    Forbidden,
    /// The caller's token was revoked, or its key was removed.
    #[error("revoked")]
    Revoked,
    /// An invalid query parameter.
    #[error("{parameter}: {why}")]
    Parameter {
        /// The parameter's name.
        parameter: String,
        /// The reason it is invalid.
        why: String,
    },
    /// A control plane fault.
    #[error(transparent)]
    Fault(Fault),
}

impl ServiceError {
    /// The message of [`ServiceError::Forbidden`], which is the same on every route.
    pub const FORBIDDEN: Message = message!(
        "request.forbidden",
        "you do not have permission to do this; ask an owner of the tenant, or the operator of this cloud"
    );
}

impl From<Refusal> for ServiceError {
    fn from(refusal: Refusal) -> ServiceError {
        ServiceError::Refused(refusal)
    }
}

/// A failure of the control plane, not caused by the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Fault {
    /// No leader is known: an election is under way, or a majority of replicas is down.
    #[error("the cluster has no leader; an election is in progress or a majority of controllers is down")]
    NoLeader,
    /// There has been no leader or no quorum for longer than an election takes.
    #[error(
        "a majority of controllers has been unreachable for some time: check that they are running and can reach each other \
         (`rempart cluster status`)"
    )]
    NoMajority {
        /// The call may or may not take effect.
        in_doubt: bool,
    },
    /// The cluster is not founded yet, or this replica has not joined it.
    #[error(
        "this controller is not part of a cluster yet: a new cluster starts once all its controllers are running; an existing \
         cluster must add this controller"
    )]
    NotFounded,
    /// The cluster is at a version that this release does not serve.
    #[error(
        "the cluster version is too old for this release; it rises once all controllers are upgraded and running \
         (`rempart cluster status`)"
    )]
    NotServed,
    /// The leader changed while the call was under way.
    #[error("the leader changed while the request was in progress")]
    LeadershipLost,
    /// The leader could not be reached, or did not answer.
    #[error("the leader did not respond")]
    LeaderUnreachable,
    /// Time ran out; the call may or may not take effect.
    #[error(
        "the request timed out and its outcome is unknown; read the resource to see whether it took effect"
    )]
    OutcomeUnknown,
    /// This replica has not caught up.
    #[error("this controller has not caught up with the others")]
    Behind,
    /// Too many requests are in flight.
    #[error("too many writes are in progress")]
    Overloaded,
    /// Too many sparse searches of large collections are running.
    #[error("too many searches of large collections are in progress")]
    ManySearches,
    /// Postgres cannot keep up.
    #[error("the leader's database cannot keep up")]
    StoreBehind,
    /// This controller's Postgres fails, or does not respond. Only the controller that a client has called returns this.
    #[error("the database is unavailable: {0}")]
    StoreUnavailable(String),
    /// This controller is still fetching audit entries and usage records. Only the controller that a client has called returns this.
    #[error("this controller lacks a part of the history")]
    HistoryMissing,
    /// The entry would be too large.
    #[error("the request would create a log entry of {bytes} bytes, which exceeds the limit")]
    TooLarge {
        /// The entry's size.
        bytes: usize,
    },
    /// Peers reject this replica's certificate: the replica was removed, or the certificate is not valid.
    #[error("the leader does not accept this controller as a cluster member: {0}")]
    Excluded(String),
    /// The object gateway did not answer, or failed. Only the controller that a client has called returns this.
    #[error("the object storage service is not responding")]
    ObjectGateway,
    /// This replica is shutting down.
    #[error("this controller is shutting down")]
    Stopping,
    /// An internal bug.
    #[error("internal: {0}")]
    Internal(String),
}

impl Fault {
    /// Returns the fault of a Postgres that does not store the latest entries in time.
    pub(crate) fn store_stalled() -> Fault {
        Fault::StoreUnavailable("it has not stored the latest changes".to_owned())
    }

    /// Returns whether a prompt retry with the same request id may succeed.
    pub fn is_retryable(&self) -> bool {
        matches!(
            self,
            Fault::NoLeader
                | Fault::NotFounded
                | Fault::LeadershipLost
                | Fault::LeaderUnreachable
                // The leader hands over while it stops.
                | Fault::Stopping
        )
    }

    /// Returns whether a write that failed this way may still be committed, now or later.
    pub fn is_in_doubt(&self) -> bool {
        matches!(
            self,
            Fault::LeadershipLost
                | Fault::LeaderUnreachable
                | Fault::OutcomeUnknown
                | Fault::NoMajority { in_doubt: true }
        )
    }
}

impl ServiceError {
    pub(crate) fn not_found(urn: &rempart_api::Urn) -> ServiceError {
        Refusal::not_found(urn).into()
    }
}

impl From<ProposeError> for ServiceError {
    fn from(error: ProposeError) -> ServiceError {
        ServiceError::Fault(match error {
            ProposeError::NotLeader { .. } => Fault::NoLeader,
            ProposeError::Unknown => Fault::LeadershipLost,
            ProposeError::Overloaded => Fault::Overloaded,
            ProposeError::TooLarge { bytes } => Fault::TooLarge { bytes },
            ProposeError::Stopped => Fault::Stopping,
        })
    }
}
