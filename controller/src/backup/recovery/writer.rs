//! Stores the state of the control plane and its image files in a backup target.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::time::Instant;

use super::layout::{ClusterBackups, PART_BYTES, TargetError, part_count, part_path};

/// An image file that a backup refers to.
pub(crate) struct ImageFile {
    pub(crate) file: File,
    pub(crate) size_bytes: u64,
    /// The directory in the backup target.
    pub(crate) directory: String,
    /// Whether the parts that are already stored are read, and replaced if they are damaged.
    pub(crate) verify: bool,
}

/// Stores the bytes that `write` produces as the parts of `directory`, and returns their number.
pub(crate) async fn store_stream(
    backups: &ClusterBackups,
    directory: String,
    write: impl FnOnce(&mut dyn Write, &Handle) -> io::Result<()> + Send + 'static,
) -> Result<u64, TargetError> {
    let runtime = Handle::current();
    let mut parts = PartWriter {
        backups: backups.clone(),
        directory,
        runtime: runtime.clone(),
        part: Vec::new(),
        stored_bytes: 0,
    };
    let work = move || {
        write(&mut parts, &runtime)?;
        parts.store_part()?;
        Ok::<_, io::Error>(parts.stored_bytes)
    };
    Ok(tokio::task::spawn_blocking(work).await.map_err(io::Error::other)??)
}

/// Stores the parts of an image file that the target lacks. Returns false if the deadline passes first.
pub(crate) async fn store_file(
    backups: &ClusterBackups,
    image: ImageFile,
    deadline: Instant,
) -> Result<bool, TargetError> {
    let stored = BTreeSet::from_iter(backups.files.list(&image.directory).await?);
    let file = Arc::new(image.file);
    for number in 0..part_count(image.size_bytes) {
        let path = part_path(&image.directory, number);
        let is_stored = stored.contains(&path);
        // A verification that takes too long ends early, so that it never keeps new files from the target.
        let is_late = Instant::now() >= deadline;
        if is_stored && (!image.verify || is_late) {
            continue;
        }
        if is_late {
            return Ok(false);
        }
        if is_stored {
            match backups.get(&path, PART_BYTES).await {
                Ok(_) => continue,
                Err(TargetError::Damaged(_) | TargetError::Missing(_)) => {
                    tracing::warn!(path, "replacing a damaged file in a backup target");
                }
                Err(error) => return Err(error),
            }
        }
        backups.put(&path, read_part(file.clone(), number, image.size_bytes).await?).await?;
    }
    Ok(true)
}

async fn read_part(file: Arc<File>, number: u64, size_bytes: u64) -> io::Result<Vec<u8>> {
    let offset = number * PART_BYTES as u64;
    let length = usize::try_from(size_bytes - offset).unwrap_or(PART_BYTES).min(PART_BYTES);
    let read = move || {
        let mut part = vec![0; length];
        file.read_exact_at(&mut part, offset).map(|()| part)
    };
    tokio::task::spawn_blocking(read).await?
}

/// A blocking writer that stores each part once it is full.
struct PartWriter {
    backups: ClusterBackups,
    directory: String,
    runtime: Handle,
    part: Vec<u8>,
    stored_bytes: u64,
}

impl PartWriter {
    fn store_part(&mut self) -> io::Result<()> {
        let part = std::mem::take(&mut self.part);
        if part.is_empty() {
            return Ok(());
        }
        let path = part_path(&self.directory, part_count(self.stored_bytes));
        self.stored_bytes += part.len() as u64;
        self.runtime.block_on(self.backups.put(&path, part)).map_err(io::Error::other)
    }
}

impl Write for PartWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(PART_BYTES - self.part.len());
        self.part.extend_from_slice(&bytes[..length]);
        if self.part.len() == PART_BYTES {
            self.store_part()?;
        }
        Ok(length)
    }

    /// Stores nothing, because only the last part may be short.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
