//! Consensus between controller replicas: a thin adapter around openraft, and the only code that uses it.
//!
//! ```text
//!   propose(bytes) --> gather --> openraft -- LogStore ----> "raft-log" thread --> rempart-wal (one fsync a group)
//!                                 |  ^ \
//!                                 |  |  +---- Network ------> peers' RaftService (gRPC, one Payload each way)
//!                                 |  +------ RaftService <--- peers
//!                                 +---- StateMachine ----> "raft-apply" thread --> Machine (the State)
//!                                                                   snapshot <-- Frozen --'
//! ```
//!
//! # Invariants
//!
//! - An entry is encoded once, by its proposer. The log, the wire and `apply` carry those bytes; this module treats them as opaque.
//! - openraft's own encodings never reach the disk or the wire (its `serde` feature is off). `record` and `wire` define our formats,
//!   which golden bytes pin.
//! - A proposal is answered only after its entry is durable on a quorum, applied locally, and published. Any read after the answer
//!   sees it.
//! - [`ReplicatedStateMachine::apply`] never sees an entry that is not also on this replica's own disk, so a projection is never ahead of the local
//!   log.
//! - [`ProposeError::Unknown`] is the only error after which the proposal may be in the log. Every other one means that it is not
//!   and never will be.
//! - The log is purged only up to a snapshot on this replica's own disk, whose content the state machine has also made durable.
//! - Only the replica with the lowest id bootstraps a cluster, and only after every other listed replica has confirmed that it is
//!   empty (`bootstrap`). A replica with an entry or a vote is not empty.
//!
//! # Deliberately absent
//!
//! - Retrying and forwarding of proposals: that is up to the caller, which knows whether its command is idempotent.
//! - Fairness between tenants: the queue is FIFO and bounded in bytes.

mod batcher;
mod bootstrap;
mod engine;
mod error;
mod failure_detector;
mod leadership;
mod log_store;
mod log_tail;
mod log_writer;
mod machine;
mod membership;
mod network;
mod node;
mod pauses;
mod reading;
mod record;
mod restore;
mod server;
mod settings;
#[cfg(test)]
pub(crate) mod simulated;
mod snapshot;
mod state_machine;
mod stopped;
mod wire;
mod workers;

#[cfg(test)]
mod tests;

pub use error::{ChangeError, ProposeError, ReadError, StartError, TransferError, WaitError};
pub use leadership::{Ballot, Leadership, PartnerVoters, Role, Status};
pub use machine::{
    CommittedEntry, Members, Payload, Position, Proposal, ReplicatedStateMachine, Response, SnapshotView,
};
pub use node::Node;
pub use restore::{begin_with, position_of_one};
pub use server::{RaftService, services};
pub use settings::{Limits, Settings, Timing};
pub use stopped::{LoggedEntry, LostEntries, StoppedLog};

/// The largest proposal in bytes; a larger one is refused before it reaches the log.
pub const MAX_PROPOSAL_BYTES: usize = 2 << 20;
