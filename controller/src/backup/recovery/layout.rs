//! The files of a cluster in a backup target (`docs/reference/backup-format.md`).
//!
//! ```text
//!   control-plane/CLUSTER/states/TIME_INCARNATION/00000000 ...   a backup of the control plane (`backup/content.rs`), in parts
//!                                                /manifest       written last
//!                        /files/NAME/00000000 ...                an image file, in parts; the backups share it
//! ```
//!
//! Every stored file is compressed and encrypted on its own. So two attempts write equivalent parts, and either can continue the other.
//! The format is frozen.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::sync::Arc;

use rempart_backup_repository::age::{AgeDecryptor, AgeEncryptor};
use rempart_backup_repository::key::Identity;
use rempart_backup_repository::{Store, StoreError};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::settings::SavedSettings;
use crate::backup::BackupHeader;
use crate::pki::{RootKey, Sealer};

/// The plaintext size of every part but the last.
pub(crate) const PART_BYTES: usize = 8 << 20;
pub(crate) const FORMAT: u32 = 1;
const MAX_MANIFEST_BYTES: usize = 256 << 20;
const COMPRESSION_LEVEL: i32 = 1;

/// The directory `control-plane` of a backup target.
#[tonic::async_trait]
pub(crate) trait TargetFiles: Send + Sync {
    async fn put(&self, path: &str, content: Vec<u8>) -> Result<(), TargetError>;
    async fn get(&self, path: &str) -> Result<Option<Vec<u8>>, TargetError>;
    /// Returns the paths of all files below a directory.
    async fn list(&self, directory: &str) -> Result<Vec<String>, TargetError>;
    /// Returns the names of the directories in a directory.
    async fn directories(&self, directory: &str) -> Result<Vec<String>, TargetError>;
    async fn delete(&self, paths: Vec<String>) -> Result<(), TargetError>;
}

#[tonic::async_trait]
impl TargetFiles for Store {
    async fn put(&self, path: &str, content: Vec<u8>) -> Result<(), TargetError> {
        Ok(Store::put(self, path, content).await?)
    }

    async fn get(&self, path: &str) -> Result<Option<Vec<u8>>, TargetError> {
        Ok(Store::get(self, path).await?)
    }

    async fn list(&self, directory: &str) -> Result<Vec<String>, TargetError> {
        Ok(self.paths_below(directory).await?)
    }

    async fn directories(&self, directory: &str) -> Result<Vec<String>, TargetError> {
        Ok(self.subtree(directory).directories().await?)
    }

    async fn delete(&self, paths: Vec<String>) -> Result<(), TargetError> {
        Ok(self.delete_all(paths).await?)
    }
}

/// A failure to read or write a backup in a target.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TargetError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("on host {host}: {why}")]
    Host { host: String, why: String },
    #[error("{0} is missing")]
    Missing(String),
    #[error("{0} is damaged, or belongs to another recovery key")]
    Damaged(String),
    #[error("{0} differed from what was written when it was read back")]
    NotStored(String),
    #[error("{0} was written by a later release; install that release")]
    NewerFormat(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The description of a stored backup, with everything that a recovery needs beside it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Manifest {
    pub(crate) format: u32,
    /// The text of `root.key`.
    pub(crate) root_key: String,
    pub(crate) header: BackupHeader,
    pub(crate) state_bytes: u64,
    /// The sizes of the image files that the state refers to, by their names on a controller.
    pub(crate) files: BTreeMap<String, u64>,
    /// The addresses of the controllers' internal listeners.
    pub(crate) controllers: Vec<String>,
    pub(crate) settings: SavedSettings,
}

/// The backups of one cluster in one target. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ClusterBackups {
    pub(crate) files: Arc<dyn TargetFiles>,
    cluster: Uuid,
    key: Arc<Identity>,
}

impl ClusterBackups {
    pub(crate) fn new(files: Arc<dyn TargetFiles>, cluster: Uuid, key: Arc<Identity>) -> ClusterBackups {
        ClusterBackups { files, cluster, key }
    }

    pub(crate) fn states_directory(&self) -> String {
        format!("{}/states", self.cluster)
    }

    pub(crate) fn state_directory(&self, name: &str) -> String {
        format!("{}/{name}", self.states_directory())
    }

    pub(crate) fn files_directory(&self) -> String {
        format!("{}/files", self.cluster)
    }

    pub(crate) fn file_directory(&self, sealer: &Sealer, file_name: &str) -> String {
        format!("{}/{}", self.files_directory(), stored_name(sealer, file_name))
    }

    /// Compresses, encrypts and stores a file, and reads it back.
    pub(crate) async fn put(&self, path: &str, clear: Vec<u8>) -> Result<(), TargetError> {
        let recipient = self.key.recipient()?;
        let encrypt = move || {
            let mut encryptor = AgeEncryptor::begin(&[recipient], Vec::new())?;
            encryptor.write_all(&zstd::bulk::compress(&clear, COMPRESSION_LEVEL)?)?;
            encryptor.finish()
        };
        let stored = tokio::task::spawn_blocking(encrypt).await.map_err(io::Error::other)??;
        self.files.put(path, stored.clone()).await?;
        if self.files.get(path).await? != Some(stored) {
            // A later attempt would take the file's presence for success.
            self.files.delete(vec![path.to_owned()]).await?;
            return Err(TargetError::NotStored(path.to_owned()));
        }
        Ok(())
    }

    /// Reads and decrypts a file of at most `max_bytes`.
    pub(crate) async fn get(&self, path: &str, max_bytes: usize) -> Result<Vec<u8>, TargetError> {
        let stored = self.files.get(path).await?.ok_or_else(|| TargetError::Missing(path.to_owned()))?;
        let key = self.key.clone();
        let decrypt = move || {
            let mut compressed = Vec::new();
            let mut decryptor = AgeDecryptor::begin(std::slice::from_ref(&*key), stored.as_slice())?;
            io::copy(&mut decryptor, &mut compressed)?;
            zstd::bulk::decompress(&compressed, max_bytes)
        };
        let clear = tokio::task::spawn_blocking(decrypt).await.map_err(io::Error::other)?;
        clear.map_err(|_| TargetError::Damaged(path.to_owned()))
    }

    pub(crate) async fn put_manifest(&self, manifest: &Manifest) -> Result<(), TargetError> {
        let path = self.manifest_path(&state_name(&manifest.header));
        self.put(&path, serde_json::to_vec(manifest).map_err(io::Error::from)?).await
    }

    /// Reads the manifest of the backup `name`, and verifies that a controller of this cluster wrote it there.
    pub(crate) async fn manifest(&self, name: &str) -> Result<Manifest, TargetError> {
        #[derive(Deserialize)]
        struct FormatVersion {
            format: u32,
        }

        let path = self.manifest_path(name);
        let damaged = || TargetError::Damaged(path.clone());
        let json = self.get(&path, MAX_MANIFEST_BYTES).await?;
        let FormatVersion { format } = serde_json::from_slice(&json).map_err(|_| damaged())?;
        if format > FORMAT {
            return Err(TargetError::NewerFormat(path));
        }
        let manifest: Manifest = serde_json::from_slice(&json).map_err(|_| damaged())?;
        // Encryption to a public key does not authenticate the author. Knowledge of the root key does.
        let sealer = RootKey::parse(manifest.root_key.as_bytes()).map_err(|_| damaged())?.sealer();
        if sealer.recovery_key().bytes() != self.key.bytes() || state_name(&manifest.header) != name {
            return Err(damaged());
        }
        Ok(manifest)
    }

    fn manifest_path(&self, name: &str) -> String {
        format!("{}/manifest", self.state_directory(name))
    }

    pub(crate) async fn delete_directory(&self, directory: &str) -> Result<(), TargetError> {
        let mut paths = self.files.list(directory).await?;
        // A manifest sorts last. It is deleted first, so that no backup looks complete without its parts.
        paths.sort_unstable_by(|one, other| other.cmp(one));
        self.files.delete(paths).await
    }
}

/// Returns the name of a backup's directory. Names sort by time, and start with the day.
pub(crate) fn state_name(header: &BackupHeader) -> String {
    format!("{}_{}", header.taken_at.to_string().replace(':', "-"), header.incarnation)
}

/// Returns the name of an image file in a target. Its digest would reveal which images the installation has.
pub(crate) fn stored_name(sealer: &Sealer, file_name: &str) -> String {
    hex::encode(sealer.mac(format!("file of a control plane backup {file_name}").as_bytes()))
}

pub(crate) fn part_path(directory: &str, number: u64) -> String {
    format!("{directory}/{number:08}")
}

pub(crate) fn part_count(size_bytes: u64) -> u64 {
    size_bytes.div_ceil(PART_BYTES as u64)
}
