//! Blobs (images and language models): received on any replica, replicated to a majority, and kept while State references them.
//!
//! ```text
//!   upload ──> Incoming (counted, hashed, judged) ──> blobs/<sha256>.<format> ── spread ──> a majority ──> Fill (log)
//!                                   ^                            │
//!   tend: State refers to one that is not here ── pull ──────────┘ <── Read ── peers, agents
//! ```
//!
//! Invariants: a file under a blob's name is durable and has that digest, size and format; every receiver verifies the data itself.
//! A referenced blob is never removed, and no volume is filled before a majority holds its blob.
//!
//! Deliberately absent: blob data in the log or in Postgres; format probing; access by digest alone.

mod copy;
pub mod distributions;
mod gguf;
mod incoming;
mod luks;
mod name;
mod orphans;
mod outgoing;
mod reconciler;
mod replication;
mod server;
mod store;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_model::{State, StoredModel};
use rempart_proto::blob::v1::blobs_server::BlobsServer;
use tokio::time::Instant;

pub use incoming::{BlobContent, ExpectedBlob, IncomingBlob};
pub use name::BlobName;
pub use outgoing::{ExportError, OutgoingBlob};

use crate::pki::{Keyring, Peers};
use crate::raft::Node;
use crate::replica::Replica;
use crate::service::Service;
use store::BlobStore;

/// Returns the sizes in bytes of the blobs that State references, by file name.
pub fn referenced_files(state: &State) -> BTreeMap<String, u64> {
    reconciler::referenced_blobs(state)
        .into_iter()
        .map(|(name, blob)| (name.to_string(), blob.size_bytes))
        .collect()
}

/// Blob storage settings.
#[derive(Debug, Clone)]
pub struct BlobSettings {
    /// The blob directory.
    pub dir: PathBuf,
    /// Space that is never taken, in bytes; 5 % of the file system or 2 GiB, whichever is less, when absent.
    pub floor_bytes: Option<u64>,
    /// Time for which an unreferenced blob is kept.
    pub grace: Duration,
}

/// A failure to receive, store or replicate a blob.
#[derive(Debug, thiserror::Error)]
pub enum BlobError {
    /// The data does not match its declaration or is not acceptable. The message is for the sender.
    #[error("{why}")]
    Refused {
        /// The offending parameter: `sha256`, `format` or `virtualSizeBytes`.
        parameter: &'static str,
        /// The reason.
        why: String,
    },
    /// The data exceeds the size limit.
    #[error("more than {limit_bytes} bytes")]
    TooLarge {
        /// The size limit.
        limit_bytes: u64,
    },
    /// The data ended early.
    #[error("the data is truncated")]
    CutShort,
    /// The workspace key for the data is not usable, or this controller has not unwrapped it.
    #[error("the workspace key is not available")]
    KeyUnavailable,
    /// Not enough free space.
    #[error("not enough free space for blobs in {dir}: {free_bytes} bytes are free and {floor_bytes} are reserved; free up \
        space there, or delete unused volumes and images", dir = dir.display())]
    Full {
        /// The blob directory.
        dir: PathBuf,
        /// Free space, less the reservations of other uploads.
        free_bytes: u64,
        /// Space that must stay free.
        floor_bytes: u64,
    },
    /// Too few replicas stored the blob.
    #[error("only {held} of the required {needed} controllers hold the data: {why}")]
    NoMajority {
        /// Number of replicas that hold it.
        held: usize,
        /// Number of replicas in a majority.
        needed: usize,
        /// The other replicas' errors.
        why: String,
    },
    /// A file system or network error.
    #[error("{operation}: {error}")]
    Io {
        /// The failed operation.
        operation: String,
        /// The underlying error.
        error: std::io::Error,
    },
}

impl BlobError {
    fn io(operation: impl Into<String>) -> impl FnOnce(std::io::Error) -> BlobError {
        let operation = operation.into();
        move |error| BlobError::Io { operation, error }
    }
}

/// The blobs of this replica. Cheap to clone.
#[derive(Clone)]
pub struct Blobs {
    inner: Arc<Inner>,
}

struct Inner {
    store: Arc<BlobStore>,
    peers: Peers,
    replica: Replica,
    node: Node,
    service: Service,
    keyring: Keyring,
    grace: Duration,
    /// The reconciler's record of missing and unreferenced blobs.
    reconciler: Mutex<reconciler::ReconcilerState>,
    /// Time of the last request for each blob; recently requested blobs are not removed.
    last_requested: Mutex<BTreeMap<BlobName, Instant>>,
    /// One pull at a time per blob: a peer may request a blob that a repair is already fetching.
    pull_locks: Mutex<BTreeMap<BlobName, Arc<tokio::sync::Mutex<()>>>>,
}

impl Blobs {
    /// Opens the directory, and removes unfinished files left by an earlier process.
    ///
    /// # Errors
    /// When the directory cannot be created or written.
    pub fn open(
        settings: BlobSettings,
        peers: Peers,
        replica: Replica,
        node: Node,
        service: Service,
        keyring: Keyring,
    ) -> Result<Blobs, BlobError> {
        let BlobSettings { dir, floor_bytes, grace } = settings;
        let store = Arc::new(BlobStore::open(dir, floor_bytes)?);
        Ok(Blobs {
            inner: Arc::new(Inner {
                store,
                peers,
                replica,
                node,
                service,
                keyring,
                grace,
                reconciler: Mutex::default(),
                last_requested: Mutex::default(),
                pull_locks: Mutex::default(),
            }),
        })
    }

    /// The gRPC service for peers and agents.
    pub fn server(&self) -> BlobsServer<Blobs> {
        BlobsServer::new(self.clone())
    }

    /// Whether this replica holds the bytes.
    pub fn holds(&self, blob: &BlobSpec) -> bool {
        BlobName::of(blob).is_some_and(|name| self.inner.store.size(name) == Some(blob.size_bytes))
    }

    /// Opens one of [`referenced_files`]. It stays readable if it is removed meanwhile.
    ///
    /// # Errors
    /// When this replica lacks it.
    pub fn open_file(&self, file_name: &str) -> std::io::Result<std::fs::File> {
        self.inner.store.read(file_name.parse().map_err(|()| std::io::ErrorKind::InvalidFilename)?)
    }

    /// Starts receiving a blob.
    ///
    /// # Errors
    /// [`BlobError::KeyUnavailable`], [`BlobError::Full`], or [`BlobError::Io`].
    pub async fn begin(&self, expected: ExpectedBlob) -> Result<IncomingBlob, BlobError> {
        self.extend_grace(expected.name);
        let key = |name| {
            self.inner.keyring.data_key(&self.inner.replica.state(), name).ok_or(BlobError::KeyUnavailable)
        };
        let key = expected.encrypt_for.map(key).transpose()?;
        IncomingBlob::begin(self.inner.store.clone(), expected, key).await
    }

    /// Starts receiving a language model whose file has this digest.
    /// Without `sha256`, the caller must verify the data before it finishes the transfer.
    pub(crate) async fn begin_model(
        &self,
        sha256: Option<&str>,
        size_bytes: Option<u64>,
        limit_bytes: u64,
    ) -> Result<IncomingBlob, BlobError> {
        let (name, content) = match sha256 {
            Some(digest) => (BlobName::new(digest, BlobFormat::Raw), BlobContent::Model),
            None => (Some(BlobName::unknown(BlobFormat::Raw)), BlobContent::VerifiedModel),
        };
        let name = name.ok_or_else(|| BlobError::Refused {
            parameter: "sha256",
            why: "the checksum is not a SHA-256".to_owned(),
        })?;
        self.begin(ExpectedBlob {
            name,
            size_bytes,
            limit_bytes,
            virtual_size_bytes: None,
            virtual_limit_bytes: u64::MAX,
            encrypt_for: None,
            content,
        })
        .await
    }

    /// Ends the transfer of a model, replicates it to a majority, and returns the record for the log.
    pub(crate) async fn store_model(
        &self,
        incoming: IncomingBlob,
        license: String,
    ) -> Result<StoredModel, BlobError> {
        let stored = incoming.finish_model(license).await?;
        self.replicate(&stored.content).await?;
        Ok(stored)
    }

    /// Completes a model that was stored before cluster version 6; `None` if this replica lacks the file.
    pub(crate) async fn analyse_model(&self, stored: &StoredModel) -> Option<StoredModel> {
        let name = BlobName::of(&stored.content)?;
        let (store, mut stored) = (self.inner.store.clone(), stored.clone());
        let read = move || {
            let (file, footprint) = gguf::read(store.read(name).ok()?, stored.content.size_bytes).ok()?;
            (stored.file.task, stored.file.reranker, stored.footprint) =
                (file.task, file.reranker, Some(footprint));
            Some(stored)
        };
        tokio::task::spawn_blocking(read).await.ok()?
    }

    /// Starts receiving a disk whose SHA-256 is not known. The caller must verify the data before it finishes the transfer.
    pub(crate) async fn begin_download(
        &self,
        format: BlobFormat,
        size_bytes: Option<u64>,
        limit_bytes: u64,
    ) -> Result<IncomingBlob, BlobError> {
        let expected = ExpectedBlob {
            name: BlobName::unknown(format),
            size_bytes,
            limit_bytes,
            virtual_size_bytes: None,
            virtual_limit_bytes: u64::MAX,
            encrypt_for: None,
            content: BlobContent::VerifiedDisk,
        };
        IncomingBlob::begin(self.inner.store.clone(), expected, None).await
    }

    /// Protects a blob from removal for another grace period.
    fn extend_grace(&self, name: BlobName) {
        self.inner.last_requested.lock().insert(name, Instant::now());
    }
}
