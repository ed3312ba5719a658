//! Restores a backup on an empty server, which becomes the first controller of the cluster's next incarnation.
//!
//! ```text
//!   verify: identity, root key, backup to its end, directories, id          nothing is written
//!   write:  Postgres (rows, then history) -> snapshot and vote -> cluster directory
//! ```
//!
//! The cluster directory is written last, and `cluster.json` last within it; no controller starts without that file. So an
//! interrupted restore is recognisable, and is wiped and repeated.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rempart_backup_repository::age::AgeDecryptor;
use rempart_backup_repository::key::{InvalidKey, identities};
use rempart_model::{RestoreState, State};
use rempart_mutual_tls::file::read_secret;
use tokio::runtime::Handle;

use super::content::{self, BackupContents, BackupHeader, BackupTrailer, HistoryRow};
use crate::pki::{
    ClusterDir, ClusterIdentity, FIRST_CERTIFICATE_LIFETIME, PkiError, Protection, RecoveredKeys, RootKey,
    recover,
};
use crate::raft;
use crate::replica::{now, snapshot_codec};
use crate::store::{self, AuditHistory, AuditRow, Source, Store, StoreError, UsageRow};

/// Audit rows or usage records that are written at a time, at least.
const BATCH_ROWS: usize = 500;
const BUFFER_BYTES: usize = 1 << 20;
/// The one entry allowed in the data directory: image data copied there beforehand.
const BLOBS_DIR: &str = "blobs";

/// The distance of the default replica id from the highest in the backup. Controllers that joined after the backup have ids between.
const REPLICA_ID_GAP: u64 = 100;

/// A backup, with the keys that open it.
pub trait BackupSource: Send + Sync {
    /// Returns its name in messages.
    fn path(&self) -> PathBuf;

    /// Opens its plaintext.
    ///
    /// # Errors
    /// When it cannot be read or decrypted.
    fn open(&self) -> Result<Box<dyn Read + '_>, RestoreError>;

    /// Returns the cluster's root key.
    ///
    /// # Errors
    /// When that cannot be read.
    fn root_key(&self) -> Result<RootKey, PkiError>;

    /// Returns the header that the plaintext must have, if it is known.
    fn expected_header(&self) -> Option<&BackupHeader> {
        None
    }
}

/// A backup in a file.
#[derive(Debug, Clone)]
pub struct BackupFile {
    /// The backup.
    pub backup: PathBuf,
    /// File with the private key that it was encrypted to.
    pub identity: PathBuf,
    /// File with the cluster's root key.
    pub root_key: PathBuf,
}

impl BackupSource for BackupFile {
    fn path(&self) -> PathBuf {
        self.backup.clone()
    }

    fn open(&self) -> Result<Box<dyn Read + '_>, RestoreError> {
        let text = read_secret(&self.identity).map_err(RestoreError::File)?;
        let identity = |why| RestoreError::Identity { path: self.identity.clone(), why };
        let keys = identities(&String::from_utf8_lossy(&text)).map_err(identity)?;
        let bad = |why| RestoreError::Backup { path: self.path(), why };
        let file = File::open(&self.backup).map_err(bad)?;
        Ok(Box::new(AgeDecryptor::begin(&keys, BufReader::with_capacity(BUFFER_BYTES, file)).map_err(bad)?))
    }

    fn root_key(&self) -> Result<RootKey, PkiError> {
        RootKey::read(&self.root_key)
    }
}

/// The destination of a restore.
#[derive(Debug, Clone)]
pub struct RestoreSettings {
    /// The cluster directory to create.
    pub cluster_dir: PathBuf,
    /// The protection of the root key in that directory.
    pub protection: Protection,
    /// The data directory for its log and database.
    pub data_dir: PathBuf,
    /// The new controller's id, higher than any that the cluster ever had; defaults to one far above those in the backup.
    pub replica_id: Option<u64>,
    /// The new controller's peer address, as `host:port`.
    pub address: String,
    /// The cluster's next incarnation; defaults to the backup's plus one.
    pub incarnation: Option<u64>,
    /// A Postgres to use instead of a private one.
    pub database_url: Option<String>,
    /// Unprivileged user that runs the private Postgres when this is root.
    pub postgres_user: String,
}

/// A failure to restore.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The settings are invalid.
    #[error("{0}")]
    Settings(String),
    /// The private key file is invalid.
    #[error("{path}: {why}", path = path.display())]
    Identity {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: InvalidKey,
    },
    /// A file supplied by the operator cannot be read.
    #[error("{0}")]
    File(io::Error),
    /// The backup is unusable.
    #[error("{path}: {why}; nothing was written", path = path.display())]
    Backup {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: io::Error,
    },
    /// The destination is not empty.
    #[error("{path} is not empty: {hint}", path = path.display())]
    NotEmpty {
        /// The path in the way.
        path: PathBuf,
        /// Advice for the operator.
        hint: &'static str,
    },
    /// Keys.
    #[error(transparent)]
    Keys(#[from] PkiError),
    /// Writing failed.
    #[error("{why}; the partial restore is unusable: empty {at} and restore again", at = path.display())]
    Write {
        /// The underlying error.
        #[source]
        why: Box<dyn std::error::Error + Send + Sync>,
        /// The destination.
        path: PathBuf,
    },
}

/// A backup that was read completely and can be restored with these settings.
pub struct VerifiedBackup {
    source: Arc<dyn BackupSource>,
    settings: RestoreSettings,
    /// The new controller's id.
    pub replica_id: u64,
    /// The backup's header.
    pub header: BackupHeader,
    /// The backup's end line, with its counts.
    pub trailer: BackupTrailer,
    /// The cluster's next incarnation.
    pub incarnation: u64,
    /// The sizes of the blobs that State references, by file name.
    pub blobs: BTreeMap<String, u64>,
    state: State,
    recovered: RecoveredKeys,
}

/// Verifies everything. Writes nothing. Blocks.
///
/// # Errors
/// The first problem found.
pub fn verify(
    source: Arc<dyn BackupSource>,
    settings: RestoreSettings,
) -> Result<VerifiedBackup, RestoreError> {
    ClusterDir::new(&settings.cluster_dir).check_empty()?;
    check_data_dir(&settings.data_dir)?;
    check_address(&settings.address)?;
    let contents = read(&*source, |_| Ok(()))?;
    let bad = |why: &str| RestoreError::Backup {
        path: source.path(),
        why: io::Error::new(io::ErrorKind::InvalidData, why),
    };
    let cluster = ClusterIdentity {
        cluster_id: contents.header.cluster_id,
        region: contents.header.region.clone(),
        zones: contents.header.zones.clone(),
        // The restored state has the policy.
        network_policy: None,
        encrypts_volumes: false,
    };
    let recovered = recover(cluster, &contents.keys, &source.root_key()?)?;
    let is_expected = source.expected_header().is_none_or(|header| *header == contents.header);
    if !contents.is_marked_by(&recovered.sealer) || !is_expected {
        return Err(bad(
            "it was not written by a controller of the cluster whose keys it contains: it was forged, or assembled from several \
             backups",
        ));
    }
    let BackupContents { header: head, state, trailer: end, .. } = contents;
    let highest = head.controllers.iter().copied().chain(state.core().replicas.keys().copied()).max();
    let replica_id = settings.replica_id.unwrap_or(highest.unwrap_or(0) + REPLICA_ID_GAP);
    if let Some(highest) = highest.filter(|highest| replica_id <= *highest) {
        return Err(RestoreError::Settings(format!(
            "--replica-id {replica_id}: the cluster had controller IDs up to {highest} when the backup was taken; choose an ID \
             higher than any it ever used, because the votes and logs of those controllers are lost"
        )));
    }
    let incarnation = settings.incarnation.unwrap_or(head.incarnation + 1);
    if incarnation <= head.incarnation {
        return Err(RestoreError::Settings(format!(
            "--incarnation {incarnation}: the backup is from incarnation {}; a restored cluster needs a higher one",
            head.incarnation
        )));
    }
    let blobs = crate::blob::referenced_files(&state);
    Ok(VerifiedBackup {
        source,
        settings,
        replica_id,
        header: head,
        trailer: end,
        incarnation,
        blobs,
        state,
        recovered,
    })
}

/// Reads the backup to its end.
fn read(
    source: &dyn BackupSource,
    history: impl FnMut(HistoryRow) -> io::Result<()>,
) -> Result<BackupContents, RestoreError> {
    let mut clear = BufReader::with_capacity(BUFFER_BYTES, source.open()?);
    content::read(&mut clear, history).map_err(|why| RestoreError::Backup { path: source.path(), why })
}

fn check_data_dir(path: &Path) -> Result<(), RestoreError> {
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(RestoreError::File)?,
    };
    for entry in entries {
        if entry.map_err(RestoreError::File)?.file_name() != BLOBS_DIR {
            let hint = "the data directory may contain only `blobs`, with image files copied in advance; specify another \
                --data-dir, or move its contents away (files left by an interrupted restore are unusable)";
            return Err(RestoreError::NotEmpty { path: path.to_owned(), hint });
        }
    }
    Ok(())
}

fn check_address(address: &str) -> Result<(), RestoreError> {
    let is_valid =
        address.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
    if is_valid {
        return Ok(());
    }
    Err(RestoreError::Settings(format!(
        "--address {address:?} must be the HOST:PORT on which this controller will listen for its peers"
    )))
}

impl VerifiedBackup {
    /// Returns the names of the cluster's hosts.
    pub fn host_names(&self) -> Vec<String> {
        self.state.hosts().map(|(name, _)| name.to_owned()).collect()
    }

    /// Makes this server the first controller of the cluster's next incarnation.
    ///
    /// # Errors
    /// [`RestoreError::Write`]; the partial result is unusable.
    pub async fn write(self) -> Result<(), RestoreError> {
        let at = self.settings.data_dir.clone();
        let failed = |why: Box<dyn std::error::Error + Send + Sync>| RestoreError::Write { why, path: at };
        Box::pin(self.write_all()).await.map_err(failed)
    }

    async fn write_all(self) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let VerifiedBackup {
            source,
            settings,
            replica_id,
            header: head,
            trailer,
            incarnation,
            state,
            recovered,
            ..
        } = self;
        let from = RestoreState {
            backup_id: head.backup_id,
            taken_at: head.taken_at,
            taken_index: head.applied_index,
            restored_at: now(),
            first_replica_id: replica_id,
            opened_at: None,
            hosts: BTreeMap::new(),
        };
        let state = state.restored(from, incarnation);
        let position = raft::position_of_one(replica_id, &settings.address, state.applied_index());
        // The operator copies the image files there before the first start.
        fs::create_dir_all(settings.data_dir.join(BLOBS_DIR))?;
        let store = open(&settings, &head, replica_id).await?;
        if store.load().await?.mark.is_some() {
            store.close().await;
            return Err("the database already holds a controller's state; specify an empty database".into());
        }
        store.commit(&snapshot_codec::as_first_batch(&state, &position)).await?;
        let filled = write_history(store.clone(), source, trailer, head.applied_index).await;
        store.close().await;
        filled?;
        let log_dir = settings.data_dir.join("log");
        raft::begin_with(&log_dir, &position, Arc::new(snapshot_codec::DurableState(state))).await?;
        let dir = ClusterDir::new(&settings.cluster_dir).protected_by(settings.protection.clone());
        recovered.write(&dir, replica_id, FIRST_CERTIFICATE_LIFETIME)?;
        Ok(())
    }
}

async fn open(
    settings: &RestoreSettings,
    head: &BackupHeader,
    replica_id: u64,
) -> Result<Arc<Store>, StoreError> {
    let RestoreSettings { database_url, data_dir, postgres_user, .. } = settings;
    let source = Source::chosen(database_url.as_deref(), data_dir, postgres_user);
    let identity = store::Identity { cluster_id: head.cluster_id, replica_id };
    Ok(Arc::new(store::open(&source, identity).await?))
}

/// Writes the usage records and the audit trail. Reads the backup a second time, so that memory use does not grow with them.
async fn write_history(
    store: Arc<Store>,
    source: Arc<dyn BackupSource>,
    verified: BackupTrailer,
    last: u64,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let runtime = Handle::current();
    let work = move || {
        let (mut first, mut rows) = (0, Vec::<AuditRow>::new());
        let mut put = |rows: Vec<AuditRow>, complete_to: u64| -> io::Result<()> {
            let history = AuditHistory { rows, complete_to, trimmed: false };
            runtime.block_on(store.fill_audit_gap(first, &history)).map_err(io::Error::other)?;
            first = complete_to + 1;
            Ok(())
        };
        let mut records = Vec::<UsageRow>::new();
        let add = |records: &[UsageRow]| runtime.block_on(store.add_usage(records)).map_err(io::Error::other);
        let contents = read(&*source, |row| {
            let row = match row {
                HistoryRow::Audit(row) => row,
                HistoryRow::Usage(record) => {
                    records.push(record);
                    return if records.len() < BATCH_ROWS {
                        Ok(())
                    } else {
                        add(&std::mem::take(&mut records))
                    };
                }
            };
            // All rows of an entry go together.
            if let Some(before) = rows.last().map(|before| before.log_index)
                && rows.len() >= BATCH_ROWS
                && before != row.log_index
            {
                put(std::mem::take(&mut rows), before.unsigned_abs())?;
            }
            rows.push(row);
            Ok(())
        })?;
        if contents.trailer != verified {
            return Err("the backup has changed since it was verified".into());
        }
        add(&records)?;
        put(rows, last)?;
        Ok(())
    };
    tokio::task::spawn_blocking(work).await?
}
