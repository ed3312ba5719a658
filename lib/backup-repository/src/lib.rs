//! Encrypted disk backups in a directory or an S3 bucket. The host that writes them cannot decrypt them.
//!
//! ```text
//!   disk ─> 4 MiB ─> name: HMAC-SHA256 ─> in the base backup? ─no─> zstd ─> AES-256-GCM ─> chunks/GENERATION/NAME
//!                      │                                                        └ a key of its own, sealed to the public key (HPKE)
//!                      └> all addresses, in order ─> backups/GENERATION     written last: a backup exists completely or not at all
//! ```
//!
//! Each volume has its own repository. `docs/reference/backup-format.md` describes its files. This crate is independent of any
//! cluster, and `rempart-restore` is its command line.
//!
//! Invariants: only verified data is returned; no chunk is deleted while a backup refers to it; no plaintext is stored; a bucket is
//! accessed only with explicitly supplied credentials.

pub mod age;
mod collect;
mod generation;
pub mod index;
pub mod key;
mod layout;
pub mod location;
mod output;
mod qcow2;
mod repository;
pub mod restore;
pub mod seal;
mod store;
mod take;

pub use collect::{GcOutcome, Retention};
pub use generation::Generation;
pub use layout::BackupId;
pub use output::{DiskImageWriter, Format, RestoreTarget};
pub use qcow2::GeneratedQcow2;
pub use repository::Repository;
pub use restore::Archive;
pub use store::{Store, StoreError};
pub use take::{BackupOutcome, Lineage, SourceDisk};

/// The directory of a backup target that holds the backups of the control plane, beside those of workspaces.
pub const CONTROL_PLANE: &str = "control-plane";
/// Size of a chunk in bytes. The last chunk of a disk may be smaller.
pub const CHUNK_BYTES: usize = 4 << 20;
/// Maximum size of the UEFI variable store of a backup, which is stored as one chunk.
pub const MAX_UEFI_VARIABLES_BYTES: usize = CHUNK_BYTES;
/// Number of chunks processed concurrently. Each takes up to three times its size in memory.
const CONCURRENCY: usize = 4;

/// A failure of a backup operation.
#[derive(Debug, thiserror::Error)]
pub enum RepositoryError {
    /// An error from the directory or bucket.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A stored file is missing or corrupt.
    #[error("{path} is damaged: {why}")]
    Damaged {
        /// The file's path in the directory or bucket.
        path: String,
        /// The kind of damage.
        why: &'static str,
    },
    /// The backups belong to another key.
    #[error(
        "the backups at {0} belong to another key; use the private key of the workspace in which they were created"
    )]
    OtherKey(String),
    /// A file has the format of a later release.
    #[error("{path} has format {version}, but this program reads format {FORMAT}; use a newer release")]
    NewerFormat {
        /// The file's path.
        path: String,
        /// The file's format version.
        version: u32,
    },
    /// An I/O error on the disk that is backed up or restored.
    #[error("disk I/O failed: {0}")]
    Disk(#[from] std::io::Error),
    /// The crypto library, or a thread, failed.
    #[error("{0}")]
    Failed(&'static str),
}

/// The newest format that this crate reads and writes.
pub const FORMAT: u32 = 2;
