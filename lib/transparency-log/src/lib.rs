//! The formats that make the audit trail tamper-evident: the Merkle tree of RFC 6962, and C2SP's `tlog-checkpoint` and `signed-note`.
//!
//! Deliberately absent: inclusion and consistency proofs. A verifier reads every leaf or its hash, which also shows that none is missing.

mod checkpoint;
mod tree;

pub use checkpoint::{Checkpoint, CheckpointError, Signer, VerifierKey};
pub use tree::{Hash, Tree};
