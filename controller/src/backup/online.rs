//! Online backups, taken on any replica.

use std::io::{self, BufWriter, Write};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rempart_api::cluster::BackupSummary;
use rempart_backup_repository::age::AgeEncryptor;
use rempart_backup_repository::key::Recipient;
use rempart_model::State;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

use super::content::{BackupHeader, BackupWriter};
use crate::pki::{ClusterDir, PkiError, SealedKeys, Sealer};
use crate::raft::Node;
use crate::replica::Replica;
use crate::service::{Caller, Service, ServiceError};
use crate::store::{AuditRow, Store, StoreError, UsageKey, UsageRow};

/// Maximum number of recipients of a backup.
const MAX_RECIPIENTS: usize = 16;
/// Chunk size, and the number of chunks buffered for the client.
const CHUNK_BYTES: usize = 256 << 10;
const BUFFERED_CHUNKS: usize = 4;
/// Timeout for a client that stops reading.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for Postgres to catch up with State.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(30);
/// Time a backup waits for the previous one to finish.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
/// Audit rows or usage records that are read at a time.
const BATCH_ROWS: u32 = 500;

/// The bytes of a backup. An error is always the last item; a stream without one is complete.
pub type BackupStream = ReceiverStream<io::Result<Bytes>>;

/// A failure to start a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The recipient keys are invalid.
    #[error("{0}")]
    InvalidRecipients(String),
    /// Not possible on this controller or at this time; the message is for an operator.
    #[error("{0}")]
    NotNow(String),
    /// A service error, as for any call.
    #[error(transparent)]
    Service(#[from] ServiceError),
    /// This controller's own keys.
    #[error(transparent)]
    Keys(#[from] PkiError),
    /// Postgres.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Takes backups of this replica. Cheap to clone.
#[derive(Clone)]
pub struct Backups {
    inner: Arc<Inner>,
}

struct Inner {
    service: Service,
    node: Node,
    replica: Replica,
    store: Arc<Store>,
    flushed: watch::Receiver<Option<u64>>,
    cluster_dir: ClusterDir,
    sealer: Arc<Sealer>,
    /// One at a time.
    semaphore: Arc<Semaphore>,
}

impl Backups {
    /// Creates the backup service. `flushed` is the last log index stored in Postgres.
    pub fn new(
        service: Service,
        node: Node,
        replica: Replica,
        store: Arc<Store>,
        flushed: watch::Receiver<Option<u64>>,
        (cluster_dir, sealer): (ClusterDir, Arc<Sealer>),
    ) -> Backups {
        let turn = Arc::new(Semaphore::new(1));
        Backups {
            inner: Arc::new(Inner {
                service,
                node,
                replica,
                store,
                flushed,
                cluster_dir,
                sealer,
                semaphore: turn,
            }),
        }
    }

    /// Starts a backup that includes all previously acknowledged writes.
    ///
    /// # Errors
    /// [`BackupError`]. A later failure ends the stream with an error.
    pub async fn take(
        &self,
        caller: &Caller,
        recipients: &[String],
    ) -> Result<(BackupSummary, BackupStream), BackupError> {
        let inner = &self.inner;
        let recipients = parse(recipients)?;
        inner.service.sync_as_operator(caller).await?;
        // Wait briefly: the previous backup may have just been aborted without this being noticed yet.
        let Ok(Ok(turn)) = timeout(QUEUE_TIMEOUT, inner.semaphore.clone().acquire_owned()).await else {
            let why = "another backup is in progress on this controller; use another controller, or wait for it to finish";
            return Err(BackupError::NotNow(why.to_owned()));
        };
        let job = self.prepare().await?;
        let head = &job.header;
        let summary = BackupSummary {
            backup_id: head.backup_id,
            cluster_id: head.cluster_id,
            region: head.region.clone(),
            taken_at: head.taken_at,
            applied_index: head.applied_index,
            incarnation: head.incarnation,
            version: head.version.clone(),
            resources: job.state.object_count() as u64,
            blobs: crate::blob::referenced_files(&job.state).len() as u64,
        };
        let (sender, pieces) = mpsc::channel(BUFFERED_CHUNKS);
        tracing::info!(backup = %head.backup_id, subject = caller.subject, "taking a backup");
        tokio::task::spawn_blocking(move || {
            job.run(&recipients, sender);
            drop(turn);
        });
        Ok((summary, ReceiverStream::new(pieces)))
    }

    /// Prepares a backup of this replica's current state.
    ///
    /// # Errors
    /// [`BackupError`].
    pub async fn prepare(&self) -> Result<BackupJob, BackupError> {
        let inner = &self.inner;
        let state = inner.replica.state();
        let controllers = inner.node.members().borrow().addresses.keys().copied().collect();
        let Some(header) = BackupHeader::of(&state, controllers) else {
            return Err(BackupError::NotNow("the cluster is not bootstrapped yet".to_owned()));
        };
        self.wait_for_history(header.applied_index).await?;
        Ok(BackupJob {
            trail: vec![TrailSource::Stored(0..=header.applied_index)],
            header,
            keys: inner.cluster_dir.sealed()?,
            state,
            store: inner.store.clone(),
            replayed_usage: Vec::new(),
            sealer: inner.sealer.clone(),
        })
    }

    /// Waits until this replica's Postgres has the whole audit trail up to `index`.
    async fn wait_for_history(&self, index: u64) -> Result<(), BackupError> {
        let mut flushed = self.inner.flushed.clone();
        let reached = async { flushed.wait_for(|flushed| *flushed >= Some(index)).await.is_ok() };
        if timeout(FLUSH_TIMEOUT, reached).await != Ok(true) {
            let why =
                "this controller's database is lagging; use another controller, or check this one's log";
            return Err(BackupError::NotNow(why.to_owned()));
        }
        if self.inner.store.audit_gaps().await?.iter().any(|gap| *gap.start() <= index) {
            let why = "this controller is still fetching part of the audit trail from its peers; use another controller, or \
                wait (rempart cluster status)";
            return Err(BackupError::NotNow(why.to_owned()));
        }
        Ok(())
    }
}

pub(super) fn parse(recipients: &[String]) -> Result<Vec<Recipient>, BackupError> {
    if recipients.is_empty() {
        let why = "specify at least one public key (age1...) to encrypt the backup to; without one it could not be read";
        return Err(BackupError::InvalidRecipients(why.to_owned()));
    }
    if recipients.len() > MAX_RECIPIENTS {
        return Err(BackupError::InvalidRecipients(format!(
            "at most {MAX_RECIPIENTS} recipients are allowed"
        )));
    }
    let parsed = recipients.iter().map(|text| text.trim().parse::<Recipient>());
    parsed.collect::<Result<_, _>>().map_err(|bad| BackupError::InvalidRecipients(bad.to_string()))
}

/// The source of a part of the audit trail.
pub(super) enum TrailSource {
    /// The stored rows of these entries.
    Stored(RangeInclusive<u64>),
    /// Rows in memory.
    InMemory(Vec<AuditRow>),
}

/// A backup under way, on a thread of its own.
pub struct BackupJob {
    pub(super) header: BackupHeader,
    pub(super) keys: SealedKeys,
    pub(super) state: Arc<State>,
    pub(super) store: Arc<Store>,
    /// In order.
    pub(super) trail: Vec<TrailSource>,
    /// The usage records that follow those in the store.
    pub(super) replayed_usage: Vec<UsageRow>,
    pub(super) sealer: Arc<Sealer>,
}

impl BackupJob {
    /// Returns the backup's first line.
    pub fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// Returns the state in the backup.
    pub fn state(&self) -> &State {
        &self.state
    }

    fn run(self, recipients: &[Recipient], sender: mpsc::Sender<io::Result<Bytes>>) {
        let (id, runtime) = (self.header.backup_id, Handle::current());
        let to = BufWriter::with_capacity(
            CHUNK_BYTES,
            ClientWriter { sender: sender.clone(), runtime: runtime.clone() },
        );
        match self.write(recipients, to, &runtime) {
            Ok(audit) => tracing::info!(backup = %id, audit, "backup completed"),
            Err(error) => {
                tracing::warn!(backup = %id, %error, "backup interrupted");
                // The error shows the client, if it is still there, that the backup is incomplete.
                let last = async { timeout(STALL_TIMEOUT, sender.send(Err(error))).await };
                let _ = runtime.block_on(last);
            }
        }
    }

    /// Writes the encrypted backup and returns its number of audit rows.
    pub(super) fn write(self, recipients: &[Recipient], to: impl Write, runtime: &Handle) -> io::Result<u64> {
        let mut encryptor = AgeEncryptor::begin(recipients, to)?;
        let rows = self.write_clear(&mut encryptor, runtime)?;
        encryptor.finish()?;
        Ok(rows)
    }

    /// Writes the plaintext, which the caller must encrypt, and returns its number of audit rows. Blocks.
    ///
    /// # Errors
    /// Those of `to` and of Postgres.
    pub fn write_clear(self, to: impl Write, runtime: &Handle) -> io::Result<u64> {
        let BackupJob { header: head, keys, state, store, trail, replayed_usage, sealer } = self;
        let mut writer = BackupWriter::begin(to, &head, &keys, &state)?;
        drop(state);
        let mut next = UsageKey::first_of(0);
        loop {
            let page = runtime.block_on(store.usage(next, head.applied_index, BATCH_ROWS));
            let page = page.map_err(io::Error::other)?;
            let Some(newest) = page.last() else { break };
            next = newest.key.next();
            page.into_iter().try_for_each(|row| writer.usage(row))?;
        }
        replayed_usage.into_iter().try_for_each(|row| writer.usage(row))?;
        let mut rows = 0;
        let mut put = |some: Vec<AuditRow>| {
            rows += some.len() as u64;
            some.into_iter().try_for_each(|row| writer.audit(row))
        };
        for part in trail {
            let (mut next, last) = match part {
                TrailSource::Stored(entries) => entries.into_inner(),
                TrailSource::InMemory(rows) => {
                    put(rows)?;
                    continue;
                }
            };
            while next <= last {
                let some =
                    runtime.block_on(store.history(next..=last, BATCH_ROWS)).map_err(io::Error::other)?;
                let some =
                    some.ok_or_else(|| io::Error::other("part of the audit trail is no longer available"))?;
                put(some.rows)?;
                next = some.complete_to + 1;
            }
        }
        writer.finish(&sealer)?;
        Ok(rows)
    }
}

/// A blocking writer to the client.
struct ClientWriter {
    sender: mpsc::Sender<io::Result<Bytes>>,
    runtime: Handle,
}

impl Write for ClientWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = Bytes::copy_from_slice(bytes);
        let sending = async { timeout(STALL_TIMEOUT, self.sender.send(Ok(piece))).await };
        match self.runtime.block_on(sending) {
            Ok(Ok(())) => Ok(bytes.len()),
            Ok(Err(_)) => Err(io::Error::new(io::ErrorKind::BrokenPipe, "the client disconnected")),
            Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "the client stopped reading")),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
