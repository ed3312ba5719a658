//! A replica's snapshot directory, which holds the current snapshot and one that is being received.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, BufReader, BufWriter, Read, Write},
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use parking_lot::Mutex;
use rempart_model::planted;
use uuid::Uuid;

use super::file::{Header, Reader, Writer};
use crate::raft::{Position, machine::SnapshotView, workers::off_thread};

/// File name suffixes.
const COMPLETE: &str = ".snapshot";
const PART: &str = ".part";
const UNFINISHED: &str = ".tmp";
/// File name of the last corrupt snapshot, which is kept for diagnosis.
const DAMAGED: &str = "snapshot.damaged";

/// Disk space that a snapshot must leave free: two log segments, and two of Postgres's.
const RESERVED_BYTES: u64 = 160 << 20;
/// Bytes written between checks of the free space.
const SPACE_CHECK_BYTES: usize = 8 << 20;

/// I/O buffer size.
const BUFFER_BYTES: usize = 1 << 20;

/// An open snapshot. Cheap to clone, and readable for as long as it is held, even if the file is renamed or unlinked.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotFile {
    path: PathBuf,
    file: Arc<File>,
    header: Arc<Header>,
    bytes: u64,
    /// Set when a read detects corruption.
    damaged: Arc<AtomicBool>,
}

impl SnapshotFile {
    /// Opens a file and reads its header. The rest is verified only when it is read.
    fn open(path: &Path) -> io::Result<Self> {
        let file = Arc::new(File::open(path)?);
        let bytes = file.metadata()?.len();
        let header =
            Reader::begin(BufReader::new(OffsetReader { file: file.clone(), offset: 0 }))?.header().clone();
        Ok(Self { path: path.to_owned(), file, header: Arc::new(header), bytes, damaged: Arc::default() })
    }

    /// Returns the position of the last entry included.
    pub(crate) fn position(&self) -> &Position {
        &self.header.position
    }

    pub(super) fn id(&self) -> Uuid {
        self.header.id
    }

    /// Returns the file size.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns a reader that verifies the content as it reads.
    pub(crate) fn content(&self) -> io::Result<Reader<impl Read + use<>>> {
        Reader::begin(BufReader::with_capacity(
            BUFFER_BYTES,
            OffsetReader { file: self.file.clone(), offset: 0 },
        ))
    }

    /// Reads the whole file to verify its integrity.
    pub(crate) fn verify(&self) -> io::Result<()> {
        let verified = self.content()?.verify();
        if let Err(error) = &verified
            && !self.damaged.swap(true, Ordering::Relaxed)
        {
            tracing::error!(snapshot = %self.path.display(), %error, "snapshot is unusable; building a new one");
        }
        verified
    }

    /// Returns whether a read found corruption. A corrupt snapshot stays current until it is replaced, because the log before it is
    /// purged.
    pub(super) fn is_damaged(&self) -> bool {
        self.damaged.load(Ordering::Relaxed)
    }

    /// Reads `count` bytes at `offset`, or fewer at the end of the file.
    pub(super) fn read_chunk(&self, offset: u64, count: usize) -> io::Result<Bytes> {
        let left = usize::try_from(self.bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; count.min(left)];
        self.file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes.into())
    }
}

/// Reader of a shared file, with its own offset.
struct OffsetReader {
    file: Arc<File>,
    offset: u64,
}

impl Read for OffsetReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(out, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

/// A snapshot being written. Writes fail before they use up the disk space that the log and Postgres need.
#[derive(Debug)]
pub(super) struct SpaceCheckedWriter {
    file: File,
    /// Bytes that may be written before the next check of the free space.
    unchecked_bytes: usize,
}

impl SpaceCheckedWriter {
    pub(super) fn new(file: File) -> Self {
        Self { file, unchecked_bytes: 0 }
    }
}

/// Checks that `bytes` more fit on the file system of `file` while leaving the reserve free.
fn check_free_space(file: &File, bytes: u64) -> io::Result<()> {
    let disk = rustix::fs::fstatvfs(file)?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    if free >= RESERVED_BYTES.saturating_add(bytes) {
        return Ok(());
    }
    let why = format!(
        "not enough free space for a snapshot: {} MiB are free, {} MiB remain to be written, and {} MiB are reserved for the \
         log and Postgres",
        free >> 20,
        bytes >> 20,
        RESERVED_BYTES >> 20
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, why))
}

impl Write for SpaceCheckedWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unchecked_bytes < bytes.len() {
            check_free_space(&self.file, 0)?;
            self.unchecked_bytes = SPACE_CHECK_BYTES.max(bytes.len());
        }
        let count = self.file.write(bytes)?;
        self.unchecked_bytes -= count;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// A replica's snapshots. All methods except [`SnapshotDir::build`] block on disk I/O.
#[derive(Debug)]
pub(crate) struct SnapshotDir {
    path: PathBuf,
    current: Mutex<Option<SnapshotFile>>,
}

impl SnapshotDir {
    /// Opens or creates the directory, and removes leftover temporary files.
    ///
    /// # Errors
    /// If the directory cannot be read or written. A corrupt snapshot is only logged and moved aside.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        // Owner-only permissions: a snapshot holds confidential tenant data.
        DirBuilder::new().recursive(true).mode(0o700).create(path)?;
        let mut names = Vec::new();
        for entry in fs::read_dir(path)? {
            names.extend(entry?.file_name().into_string().ok());
        }
        names.sort_unstable();
        let mut current: Option<SnapshotFile> = None;
        for name in names.iter().rev() {
            let file = path.join(name);
            if name.ends_with(UNFINISHED) || (name.ends_with(COMPLETE) && current.is_some()) {
                fs::remove_file(&file)?;
            } else if name.ends_with(COMPLETE) {
                match SnapshotFile::open(&file) {
                    Ok(snapshot) => current = Some(snapshot),
                    Err(error) => {
                        tracing::error!(snapshot = %file.display(), %error, "moved an unreadable snapshot aside");
                        fs::rename(&file, path.join(DAMAGED))?;
                    }
                }
            }
        }
        Ok(Self { path: path.to_owned(), current: Mutex::new(current) })
    }

    /// Returns the newest snapshot.
    pub(crate) fn current(&self) -> Option<SnapshotFile> {
        self.current.lock().clone()
    }

    /// Writes a snapshot of `frozen`, the state at `position`, and makes it current. Resolves only once the log up to `position` is
    /// no longer needed.
    pub(crate) async fn build(
        self: &Arc<Self>,
        position: Position,
        frozen: &Arc<dyn SnapshotView>,
    ) -> io::Result<SnapshotFile> {
        let (dir, content) = (Arc::clone(self), Arc::clone(frozen));
        let unfinished = off_thread(move || dir.write(position, &*content)).await??;
        if !planted("snapshot-before-postgres")
            && let Err(error) = frozen.wait_durable().await
        {
            off_thread(move || drop(fs::remove_file(&unfinished.path))).await?;
            return Err(error);
        }
        let dir = Arc::clone(self);
        off_thread(move || dir.adopt(&unfinished)).await?
    }

    /// Writes and fsyncs a snapshot under a temporary name, which a restart removes.
    fn write(&self, position: Position, frozen: &dyn SnapshotView) -> io::Result<SnapshotFile> {
        let id = Uuid::now_v7();
        let path = self.path.join(format!("{id}{UNFINISHED}"));
        let file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        let written = (|| {
            let out = BufWriter::with_capacity(BUFFER_BYTES, SpaceCheckedWriter::new(file));
            let mut writer = Writer::begin(out, id, position)?;
            frozen.write(&mut writer)?;
            writer.finish()?.into_inner().map_err(io::IntoInnerError::into_error)?.file.sync_all()?;
            SnapshotFile::open(&path)
        })();
        written.inspect_err(|_| drop(fs::remove_file(&path)))
    }

    /// Makes `snapshot` the current one, unless a newer one is.
    pub(crate) fn adopt(&self, snapshot: &SnapshotFile) -> io::Result<SnapshotFile> {
        let mut current = self.current.lock();
        let index = snapshot.position().index();
        let name = format!("{index:020}-{}{COMPLETE}", snapshot.id());
        let path = self.path.join(name);
        if snapshot.path == path {
            return Ok(snapshot.clone());
        }
        let newer = |current: &SnapshotFile| current.position().index() >= index && !current.is_damaged();
        if current.as_ref().is_some_and(newer) {
            fs::remove_file(&snapshot.path)?;
            return Ok(snapshot.clone());
        }
        fs::rename(&snapshot.path, &path)?;
        File::open(&self.path)?.sync_all()?;
        let adopted = SnapshotFile { path, ..snapshot.clone() };
        match current.replace(adopted.clone()) {
            Some(older) if older.is_damaged() => {
                fs::rename(&older.path, self.path.join(DAMAGED))?;
            }
            Some(older) => fs::remove_file(older.path)?,
            None => {}
        }
        Ok(adopted)
    }

    /// Removes a received snapshot unless it was adopted.
    pub(super) fn discard(&self, snapshot: &SnapshotFile) {
        // An adopted snapshot was renamed, so this fails harmlessly.
        let _ = fs::remove_file(&snapshot.path);
    }

    /// Checks that the disk has space for `bytes` more of a snapshot.
    pub(super) fn check_free_space(&self, bytes: u64) -> io::Result<()> {
        check_free_space(&File::open(&self.path)?, bytes)
    }

    /// Returns the number of bytes received of snapshot `id`. Removes the partial files of other snapshots.
    pub(super) fn received_bytes(&self, id: Uuid) -> io::Result<u64> {
        let part = self.part(id);
        for entry in fs::read_dir(&self.path)? {
            let path = entry?.path();
            if path != part && path.to_string_lossy().ends_with(PART) {
                fs::remove_file(path)?;
            }
        }
        match fs::metadata(part) {
            Ok(metadata) => Ok(metadata.len()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
            Err(error) => Err(error),
        }
    }

    /// Returns the path of the partial file for snapshot `id`.
    pub(super) fn part(&self, id: Uuid) -> PathBuf {
        self.path.join(format!("{id}{PART}"))
    }

    /// Fsyncs and verifies the fully received snapshot `id`, and gives it a temporary name, which a restart removes but other
    /// transfers do not. Deletes the file if it is corrupt.
    pub(super) fn finish_receiving(&self, id: Uuid) -> io::Result<SnapshotFile> {
        let part = self.part(id);
        let verified = (|| {
            File::open(&part)?.sync_all()?;
            let snapshot = SnapshotFile::open(&part)?;
            if snapshot.id() != id {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "the received snapshot is not the one that was offered",
                ));
            }
            snapshot.verify()?;
            let path = self.path.join(format!("{id}{UNFINISHED}"));
            fs::rename(&part, &path)?;
            Ok(SnapshotFile { path, ..snapshot })
        })();
        verified.inspect_err(|_| drop(fs::remove_file(&part)))
    }
}
