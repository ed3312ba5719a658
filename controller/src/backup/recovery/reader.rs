//! Finds a cluster's backups with its recovery kit, and reads their state and image files. Everything here blocks.
//!
//! Invariants: nothing is written to a target; an image file gets its name only if it has that digest.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, Cursor, Read, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use aws_lc_rs::digest;
use rempart_api::Timestamp;
use rempart_backup_repository::key::InvalidKey;
use rempart_backup_repository::{CONTROL_PLANE, Store};
use tokio::runtime::Handle;

use super::kit::{KitTarget, RecoveryKit};
use super::layout::{ClusterBackups, Manifest, PART_BYTES, TargetError, part_count, part_path, state_name};
use super::settings::SavedSettings;
use crate::backup::BackupHeader;
use crate::backup::restore::{BackupSource, RestoreError};
use crate::blob::BlobName;
use crate::pki::{PkiError, RootKey};

/// The backups of a cluster in all targets of its kit.
pub struct Search {
    /// The backups, with the newest first.
    pub backups: Vec<FoundBackup>,
    /// The targets that cannot be read, and the damaged manifests.
    pub problems: Vec<String>,
}

/// A kit with which no backup can be found.
#[derive(Debug, thiserror::Error)]
pub enum SearchError {
    /// The key was mistyped.
    #[error("the recoveryKey of the kit is invalid: {0}")]
    Key(#[from] InvalidKey),
    /// The kit is older than the first target.
    #[error(
        "the kit names no backup target, because none existed when it was fetched; add one as its first lines explain"
    )]
    NoTargets,
    /// Restoring an older backup instead would lose data.
    #[error("{0} was written by a later release; install that release")]
    NewerFormat(String),
}

/// A backup in a target. Cheap to clone.
#[derive(Clone)]
pub struct FoundBackup {
    /// The directory or bucket.
    pub place: String,
    backups: ClusterBackups,
    manifest: Arc<Manifest>,
    runtime: Handle,
}

/// Reads the manifests in all targets of `kit`.
///
/// # Errors
/// [`SearchError`]. A target that fails is only listed, because it may have been lost with the cluster.
pub fn search(kit: &RecoveryKit, runtime: &Handle) -> Result<Search, SearchError> {
    let key = Arc::new(kit.key()?);
    if kit.targets.is_empty() {
        return Err(SearchError::NoTargets);
    }
    let mut search = Search { backups: Vec::new(), problems: Vec::new() };
    for target in &kit.targets {
        let place = &target.place;
        let listed = open(target).and_then(|store| {
            let backups = ClusterBackups::new(Arc::new(store), kit.cluster, key.clone());
            let names = runtime.block_on(backups.files.directories(&backups.states_directory()));
            Ok((backups, names.map_err(|error| error.to_string())?))
        });
        let (backups, names) = match listed {
            Ok(listed) => listed,
            Err(why) => {
                search.problems.push(format!("{place} cannot be read: {why}"));
                continue;
            }
        };
        if names.is_empty() {
            search.problems.push(format!(
                "{place} has no backup of this cluster; if it is a directory, check its mount"
            ));
        }
        for name in names {
            match runtime.block_on(backups.manifest(&name)) {
                Ok(manifest) => search.backups.push(FoundBackup {
                    place: place.clone(),
                    backups: backups.clone(),
                    manifest: Arc::new(manifest),
                    runtime: runtime.clone(),
                }),
                // The backup was interrupted.
                Err(TargetError::Missing(_)) => {}
                Err(TargetError::NewerFormat(path)) => return Err(SearchError::NewerFormat(path)),
                Err(error) => search.problems.push(format!("{place}: {}", error.to_string().escape_debug())),
            }
        }
    }
    // A trial restore has a higher incarnation than the real cluster, so incarnations are ordered by their last backups. Within one,
    // the log orders the backups even if a clock was wrong.
    let headers = Vec::from_iter(search.backups.iter().map(|backup| backup.header().clone()));
    search.backups.sort_by_cached_key(|backup| {
        let BackupHeader { incarnation, applied_index, taken_at, .. } = *backup.header();
        let same = headers.iter().filter(|other| other.incarnation == incarnation);
        let last: Option<Timestamp> =
            same.max_by_key(|other| other.applied_index).map(|other| other.taken_at);
        Reverse((last, incarnation, applied_index, taken_at))
    });
    Ok(search)
}

fn open(target: &KitTarget) -> Result<Store, String> {
    let location = target.location().map_err(|error| error.to_string())?;
    Ok(Store::open(&location).map_err(|error| error.cause)?.subtree(CONTROL_PLANE))
}

impl FoundBackup {
    /// Returns the description of the backup.
    pub fn header(&self) -> &BackupHeader {
        &self.manifest.header
    }

    /// Returns the settings of the controller that took it.
    pub fn settings(&self) -> &SavedSettings {
        &self.manifest.settings
    }

    /// Returns the addresses that the controllers had.
    pub fn controllers(&self) -> &[String] {
        &self.manifest.controllers
    }

    /// Verifies an image file in this backup's target, and writes it into `directory` if there is one.
    ///
    /// # Errors
    /// When the file is missing or damaged, or cannot be written.
    pub fn fetch_file(&self, file_name: &str, size_bytes: u64, directory: Option<&Path>) -> io::Result<()> {
        let name: BlobName = file_name.parse().map_err(|()| io::Error::other("its name is invalid"))?;
        let root_key = self.root_key().map_err(io::Error::other)?;
        let stored = self.backups.file_directory(&root_key.sealer(), file_name);
        let unfinished = |directory| tempfile::Builder::new().suffix(".unfinished").tempfile_in(directory);
        let mut file = directory.map(unfinished).transpose()?;
        let mut hasher = digest::Context::new(&digest::SHA256);
        for number in 0..part_count(size_bytes) {
            let part = self.part(&stored, number)?;
            hasher.update(&part);
            if let Some(file) = &mut file {
                file.write_all(&part)?;
            }
        }
        if !name.is_digest(hasher.finish().as_ref()) {
            return Err(io::Error::other("its content does not match its digest"));
        }
        if let Some((file, directory)) = file.zip(directory) {
            file.as_file().sync_all()?;
            fs::rename(file.into_temp_path(), directory.join(name.to_string()))?;
            File::open(directory)?.sync_all()?;
        }
        Ok(())
    }

    fn part(&self, directory: &str, number: u64) -> io::Result<Vec<u8>> {
        self.runtime
            .block_on(self.backups.get(&part_path(directory, number), PART_BYTES))
            .map_err(io::Error::other)
    }
}

impl BackupSource for FoundBackup {
    fn path(&self) -> PathBuf {
        format!("the backup of {} in {}", self.header().taken_at, self.place).into()
    }

    fn open(&self) -> Result<Box<dyn Read + '_>, RestoreError> {
        Ok(Box::new(StateReader {
            backup: self,
            directory: self.backups.state_directory(&state_name(self.header())),
            numbers: 0..part_count(self.manifest.state_bytes),
            part: Cursor::default(),
        }))
    }

    fn root_key(&self) -> Result<RootKey, PkiError> {
        RootKey::parse(self.manifest.root_key.as_bytes())
            .map_err(|why| PkiError::Content { path: self.path(), why })
    }

    fn expected_header(&self) -> Option<&BackupHeader> {
        Some(self.header())
    }
}

/// The concatenated parts of a backup.
struct StateReader<'a> {
    backup: &'a FoundBackup,
    directory: String,
    numbers: std::ops::Range<u64>,
    part: Cursor<Vec<u8>>,
}

impl Read for StateReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.part.position() == self.part.get_ref().len() as u64
            && let Some(number) = self.numbers.next()
        {
            self.part = Cursor::new(self.backup.part(&self.directory, number)?);
        }
        self.part.read(buffer)
    }
}
