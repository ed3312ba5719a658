//! Blob files: `<dir>/<sha256>.<format>`, mode 0600, complete or absent; `<dir>/<uuid>.unfinished` while data arrives.
//!
//! Invariants: blobs leave free the space that Postgres and the log need (`floor`), and space reserved for one upload is not given
//! to another.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use uuid::Uuid;

use super::{BlobError, BlobName};

const UNFINISHED: &str = "unfinished";
/// The default floor: this fraction of the file system, capped at `MAX_FLOOR_BYTES`.
const FLOOR_FRACTION: u64 = 20;
const MAX_FLOOR_BYTES: u64 = 2 << 30;

/// The directory.
#[derive(Debug)]
pub(super) struct BlobStore {
    dir: PathBuf,
    floor_bytes: Option<u64>,
    reservations: Mutex<Reservations>,
}

#[derive(Debug, Default)]
struct Reservations {
    /// Bytes that uploads under way may still write.
    bytes: u64,
    /// Their files, which no sweep touches.
    files: BTreeSet<PathBuf>,
}

impl BlobStore {
    /// Creates the directory if necessary, and removes all unfinished files.
    pub(super) fn open(dir: PathBuf, floor_bytes: Option<u64>) -> Result<BlobStore, BlobError> {
        let store = BlobStore { dir, floor_bytes, reservations: Mutex::default() };
        store.sweep(Duration::ZERO)?;
        Ok(store)
    }

    fn create_directory(&self) -> Result<(), BlobError> {
        let result = fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.dir);
        result.map_err(BlobError::io(format!("creating the blob directory {}", self.dir.display())))
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Number of bytes of a blob that is here.
    pub(super) fn size(&self, name: BlobName) -> Option<u64> {
        let file = fs::symlink_metadata(self.path(name)).ok()?;
        file.is_file().then_some(file.len())
    }

    /// Opens a blob.
    pub(super) fn read(&self, name: BlobName) -> io::Result<File> {
        File::open(self.path(name))
    }

    fn path(&self, name: BlobName) -> PathBuf {
        self.dir.join(name.to_string())
    }

    /// Lists the local blobs with their sizes in bytes.
    pub(super) fn list(&self) -> Result<BTreeMap<BlobName, u64>, BlobError> {
        self.create_directory()?;
        let failed = || BlobError::io(format!("listing {}", self.dir.display()));
        let mut list = BTreeMap::new();
        for entry in fs::read_dir(&self.dir).map_err(failed())? {
            let entry = entry.map_err(failed())?;
            let name = entry.file_name().to_str().and_then(|name| name.parse::<BlobName>().ok());
            // Skip a file that was removed since the listing.
            if let (Some(name), Ok(file)) = (name, entry.metadata()) {
                list.insert(name, file.len());
            }
        }
        Ok(list)
    }

    /// Renames a blob away, which is immediate. The caller must [remove](Store::remove) the returned path, which may be slow.
    pub(super) fn rename_for_removal(&self, name: BlobName) -> Result<PathBuf, BlobError> {
        let nameless = self.temp_path();
        self.ignore_missing(name, fs::rename(self.path(name), &nameless)).map(|()| nameless)
    }

    /// Removes a file renamed by `rename_for_removal`. On failure the blob gets its name back.
    pub(super) fn remove(&self, name: BlobName, nameless: &Path) -> Result<(), BlobError> {
        let removed = fs::remove_file(nameless).inspect_err(|_| drop(fs::rename(nameless, self.path(name))));
        self.ignore_missing(name, removed)
    }

    /// Maps a removal's result, treating a missing file as success.
    fn ignore_missing(&self, name: BlobName, done: io::Result<()>) -> Result<(), BlobError> {
        match done {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(BlobError::Io { operation: format!("removing {}", self.path(name).display()), error })
            }
            _ => Ok(()),
        }
    }

    /// Returns a new temporary path, which a sweep removes if it is left behind.
    fn temp_path(&self) -> PathBuf {
        self.dir.join(format!("{}.{UNFINISHED}", Uuid::now_v7()))
    }

    /// Removes unfinished files that are not in use and were not modified for `age`.
    pub(super) fn sweep(&self, age: Duration) -> Result<(), BlobError> {
        self.create_directory()?;
        let failed = || BlobError::io(format!("cleaning up {}", self.dir.display()));
        let now = SystemTime::now();
        for entry in fs::read_dir(&self.dir).map_err(failed())? {
            let path = entry.map_err(failed())?.path();
            let unfinished = path.extension().is_some_and(|extension| extension == UNFINISHED);
            if !unfinished || self.reservations.lock().files.contains(&path) {
                continue;
            }
            let written = fs::metadata(&path).and_then(|file| file.modified());
            if written.is_ok_and(|at| now.duration_since(at).unwrap_or_default() >= age) {
                tracing::info!(file = %path.display(), "removing an incomplete blob");
                fs::remove_file(&path).map_err(failed())?;
            }
        }
        Ok(())
    }

    /// Creates an unfinished file if `bytes` would fit now. Reserves nothing yet, since the sender may never send the data.
    pub(super) fn begin(&self, bytes: u64) -> Result<(UnfinishedFile<'_>, File), BlobError> {
        self.create_directory()?;
        let path = self.temp_path();
        let mut promised = self.reservations.lock();
        self.check_free_space(&promised, bytes)?;
        promised.files.insert(path.clone());
        drop(promised);
        let unfinished = UnfinishedFile { store: self, path, promised_bytes: 0 };
        let created =
            OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(&unfinished.path);
        let file = created.map_err(|error| self.write_error(error))?;
        Ok((unfinished, file))
    }

    /// Converts a write error, mapping a full disk to its own variant.
    pub(super) fn write_error(&self, error: io::Error) -> BlobError {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => self.full(0, 0),
            _ => BlobError::Io { operation: format!("writing to {}", self.dir.display()), error },
        }
    }

    fn full(&self, free_bytes: u64, floor_bytes: u64) -> BlobError {
        BlobError::Full { dir: self.dir.clone(), free_bytes, floor_bytes }
    }

    fn check_free_space(&self, promised: &Reservations, bytes: u64) -> Result<(), BlobError> {
        let disk = rustix::fs::statvfs(self.dir()).map_err(|error| BlobError::Io {
            operation: "checking free space".to_owned(),
            error: error.into(),
        })?;
        let floor_bytes = self.floor_bytes.unwrap_or_else(|| {
            let total_bytes = disk.f_blocks.saturating_mul(disk.f_frsize);
            (total_bytes / FLOOR_FRACTION).min(MAX_FLOOR_BYTES)
        });
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize).saturating_sub(promised.bytes);
        if free_bytes < floor_bytes.saturating_add(bytes) {
            return Err(self.full(free_bytes, floor_bytes));
        }
        Ok(())
    }
}

/// A temporary file that will become a blob. Removed on drop unless finished.
pub(super) struct UnfinishedFile<'a> {
    store: &'a BlobStore,
    path: PathBuf,
    promised_bytes: u64,
}

impl UnfinishedFile<'_> {
    /// Reserves `bytes` more for this file.
    pub(super) fn reserve(&mut self, bytes: u64) -> Result<(), BlobError> {
        let mut promised = self.store.reservations.lock();
        self.store.check_free_space(&promised, bytes)?;
        promised.bytes += bytes;
        self.promised_bytes += bytes;
        Ok(())
    }

    /// Releases the reservation for written bytes, which the file system now accounts for.
    pub(super) fn written(&mut self, bytes: u64) {
        let bytes = bytes.min(self.promised_bytes);
        self.promised_bytes -= bytes;
        self.store.reservations.lock().bytes -= bytes;
    }

    /// Durably renames the file to its final name. The file must already be synced.
    pub(super) fn finish(self, name: BlobName) -> Result<(), BlobError> {
        fs::rename(&self.path, self.store.path(name)).map_err(|error| self.store.write_error(error))?;
        File::open(&self.store.dir)
            .and_then(|dir| dir.sync_all())
            .map_err(|error| self.store.write_error(error))
    }
}

impl Drop for UnfinishedFile<'_> {
    fn drop(&mut self) {
        // A finished file no longer has this path; a file that cannot be removed now is swept later.
        let _ = fs::remove_file(&self.path);
        let mut promised = self.store.reservations.lock();
        promised.bytes -= self.promised_bytes;
        promised.files.remove(&self.path);
    }
}
