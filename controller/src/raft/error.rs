//! Consensus errors, and the guarantees each gives about the log.

use std::io;

use super::MAX_PROPOSAL_BYTES;

/// Failure to start a replica.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The timing settings are inconsistent.
    #[error("invalid consensus timing: {0}")]
    Timing(String),
    /// The log cannot be opened.
    #[error("cannot open the log in {dir}")]
    Log {
        /// The log directory.
        dir: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The snapshots cannot be opened.
    #[error("cannot open the snapshots in {dir}")]
    Snapshots {
        /// The log directory, which contains the snapshot directory.
        dir: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The log has lost data that was already applied.
    #[error(
        "this replica had applied entries up to {applied}, but {lost}. It must not rejoin without data that it had \
         acknowledged: remove it from the cluster (rempart cluster remove), wipe its directories, and rejoin it with a new ID"
    )]
    LogLost {
        /// Index of the last entry that the replica is known to have had.
        applied: u64,
        /// Description of the lost data.
        lost: String,
    },
    /// A thread cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// The data on disk is inconsistent, or could not be applied.
    #[error(
        "cannot recover the log: {0}. If a restart does not help, data on its disk is corrupt: replace this controller with a \
         new one (rempart cluster replace)"
    )]
    Recovery(String),
}

/// Reason why a proposal was not applied, or why its outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This replica is not the leader, or its lease has lapsed. The proposal is not in the log and never will be.
    #[error("this replica is not the leader")]
    NotLeader {
        /// The leader's id and peer address. `None` during an election, and briefly afterwards until the new leader has heard from a
        /// quorum.
        leader: Option<(u64, String)>,
    },
    /// The proposal may or may not be committed, now or later: it timed out or leadership was lost. For a read: leadership could not
    /// be confirmed.
    #[error("the outcome is unknown")]
    Unknown,
    /// Too many proposals are in flight. The proposal is not in the log and never will be.
    #[error("too many proposals are in flight")]
    Overloaded,
    /// The proposal exceeds [`MAX_PROPOSAL_BYTES`]. It is not in the log and never will be.
    #[error("a proposal of {bytes} bytes exceeds the limit of {MAX_PROPOSAL_BYTES}")]
    TooLarge {
        /// Size of the proposal.
        bytes: usize,
    },
    /// Consensus has stopped on this replica. The proposal is not in the log and never will be.
    #[error("consensus has stopped on this replica")]
    Stopped,
}

/// Failure to transfer leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// This replica is not the leader.
    #[error("this replica is not the leader")]
    NotLeader,
    /// No other voter has caught up with the log.
    #[error("no other voter has caught up")]
    NoSuccessor,
    /// The transfer timed out. It may still complete; otherwise the next election decides.
    #[error("the leadership transfer timed out")]
    TimedOut,
}

/// Failure to wait for an index to be applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WaitError {
    /// The deadline passed.
    #[error("timed out waiting for the entry to be applied")]
    TimedOut,
    /// Consensus has stopped on this replica.
    #[error("consensus has stopped on this replica")]
    Stopped,
}

/// Failure to confirm that this replica's state is up to date.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// No quorum confirmed this replica's leadership.
    #[error(transparent)]
    Unconfirmed(ProposeError),
    /// The replica did not apply the committed entries in time, or stopped.
    #[error("this replica did not apply the committed entries in time")]
    TimedOut,
}

/// Reason why a membership change failed, or why its outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// The change was refused.
    #[error("{0}")]
    Refused(String),
    /// The change timed out; it may still complete.
    #[error("timed out; the outcome is unknown")]
    Unknown,
}
