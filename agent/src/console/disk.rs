//! Exports snapshots as disk files for tenants to download.
//!
//! ```text
//!   snapshot ── qemu-nbd (read-only) ── allocation map ──> a qcow2 file, computed ──> the requested range
//! ```
//!
//! Invariants: nothing is written; only a few disks are read concurrently, each by a thread with a bounded buffer; a snapshot always
//! yields the same file, so an interrupted download can resume. Out of scope: authorisation, which the leader does.

use crate::disk::snapshot_reader::SnapshotReader;
use crate::disk::volumes::Volumes;
use parking_lot::Mutex;
use rempart_backup_repository::GeneratedQcow2;
use rempart_proto::agent::v1::DiskPart;
use rempart_proto::console::close;
use rempart_proto::console::v1::{Close, FileHead, Reason};
use sha2::{Digest as _, Sha256};
use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::mpsc;
use uuid::Uuid;

/// Maximum number of disks read concurrently.
const MAX_DOWNLOADS: usize = 4;
/// Size of one read in bytes, and the number of reads queued for sending.
const PIECE_BYTES: usize = 1 << 20;
const QUEUED_PIECES: usize = 2;
/// Parts up to this size are read twice: first for their digest.
const MAX_DIGESTED_BYTES: u64 = 64 << 20;
/// Number of cached allocation maps, so that a disk is scanned once for all its parts. A map takes 2 MiB for a 1 TiB disk.
const CACHED_FILES: usize = 8;

/// Server of disk downloads. Cheap to clone.
#[derive(Clone)]
pub(super) struct DiskDownloads {
    volumes: Volumes,
    free: Arc<Mutex<Vec<usize>>>,
    files: Arc<Mutex<VecDeque<SnapshotFile>>>,
}

/// A volume's disk in a snapshot, as a file.
type SnapshotFile = ((Uuid, Uuid), Arc<GeneratedQcow2>);

/// A permit to read a disk; released on drop.
struct DownloadPermit {
    number: usize,
    free: Arc<Mutex<Vec<usize>>>,
}

impl Drop for DownloadPermit {
    fn drop(&mut self) {
        self.free.lock().push(self.number);
    }
}

/// A part of a disk that is being streamed.
pub(super) struct DiskStream {
    pieces: mpsc::Receiver<Option<Vec<u8>>>,
    failed: bool,
}

impl DiskStream {
    /// Returns the next bytes, or `None` at the end or after a failure.
    pub(super) async fn next(&mut self) -> Option<Vec<u8>> {
        let next = self.pieces.recv().await?;
        self.failed = next.is_none();
        next
    }

    /// Returns the reason why the stream ended.
    pub(super) fn end(&self) -> Close {
        match self.failed {
            false => close(Reason::Done, "end of data"),
            true => close(
                Reason::Failed,
                "the volume's data is currently unreadable; an operator must investigate",
            ),
        }
    }
}

impl DiskDownloads {
    pub(super) fn new(volumes: Volumes) -> DiskDownloads {
        DiskDownloads {
            volumes,
            free: Arc::new(Mutex::new((0..MAX_DOWNLOADS).collect())),
            files: Arc::default(),
        }
    }

    /// Starts reading the requested part.
    pub(super) fn open(&self, request: &DiskPart) -> Result<DiskStream, Close> {
        let (volume, snapshot) = uids(request)?;
        let Some(number) = self.free.lock().pop() else {
            let message = format!(
                "this host is already serving its maximum of {MAX_DOWNLOADS} disk downloads; try again later"
            );
            return Err(close(Reason::Busy, message));
        };
        let permit = DownloadPermit { number, free: self.free.clone() };
        let (sender, pieces) = mpsc::channel(QUEUED_PIECES);
        let (disks, offset, length) = (self.clone(), request.offset, request.length);
        tokio::task::spawn_blocking(move || {
            if let Err(error) = disks.read(&permit, (volume, snapshot), (offset, length), &sender) {
                tracing::warn!(%volume, %snapshot, %error, "a disk download failed");
                // The receiver may be gone.
                let _ = sender.blocking_send(None);
            }
        });
        Ok(DiskStream { pieces, failed: false })
    }

    /// Returns the TPM state that belongs to a disk, as JSON; nothing if it has none.
    pub(super) async fn tpm_state(&self, request: &DiskPart) -> Result<Vec<u8>, Close> {
        let ((volume, snapshot), volumes) = (uids(request)?, self.volumes.clone());
        let read = move || {
            let state = volumes.tpms().in_snapshot(volume, snapshot).map_err(io::Error::other)?;
            Ok(state.map(|state| serde_json::to_vec(&state)).transpose()?.unwrap_or_default())
        };
        tokio::task::spawn_blocking(read).await.map_err(io::Error::other).and_then(|read| read).map_err(
            |error| {
                tracing::warn!(%volume, %snapshot, %error, "cannot read the TPM state");
                close(Reason::Failed, "the TPM state is currently unreadable")
            },
        )
    }

    fn read(
        &self,
        permit: &DownloadPermit,
        ids: (Uuid, Uuid),
        (offset, length): (u64, u64),
        sender: &mpsc::Sender<Option<Vec<u8>>>,
    ) -> io::Result<()> {
        let socket = self.volumes.data.download_socket(permit.number);
        let (mut export, file) = self.file(ids, &socket)?;
        let size_bytes = file.size_bytes();
        let rest = size_bytes.saturating_sub(offset);
        let length = if length == 0 { rest } else { length.min(rest) };
        let mut sha256 = Vec::new();
        if length <= MAX_DIGESTED_BYTES {
            let mut digest = Sha256::new();
            pieces(&file, &mut export, offset, length, |piece| {
                digest.update(&piece);
                true
            })?;
            sha256 = digest.finalize().to_vec();
        }
        let mut tag = Sha256::new_with_prefix(file.layout_digest());
        tag.update(ids.0);
        tag.update(ids.1);
        let head = FileHead { size_bytes, tag: tag.finalize().to_vec(), sha256 };
        let send = |bytes| sender.blocking_send(Some(bytes)).is_ok();
        if send(head.to_bytes()) {
            pieces(&file, &mut export, offset, length, send)?;
        }
        Ok(())
    }

    /// Opens a disk and computes the layout of its qcow2 file, unless that is cached.
    fn file(&self, ids: (Uuid, Uuid), socket: &Path) -> io::Result<(SnapshotReader, Arc<GeneratedQcow2>)> {
        let mut export =
            SnapshotReader::open(self.volumes.driver(ids.0).map_err(io::Error::other)?, ids.1, socket)?;
        if let Some((_, file)) = self.files.lock().iter().find(|(known, _)| *known == ids) {
            return Ok((export, file.clone()));
        }
        let (size_bytes, data) = export.layout()?;
        let file = Arc::new(GeneratedQcow2::new(size_bytes, data));
        let mut files = self.files.lock();
        files.push_front((ids, file.clone()));
        files.truncate(CACHED_FILES);
        Ok((export, file))
    }
}

/// Returns the volume and the snapshot that a request names.
fn uids(request: &DiskPart) -> Result<(Uuid, Uuid), Close> {
    let uid = |text: &str| {
        Uuid::try_parse(text).map_err(|_| close(Reason::Failed, "the disk ID is not a valid UUID"))
    };
    Ok((uid(&request.volume_uid)?, uid(&request.snapshot_uid)?))
}

/// Reads a part piece by piece, until it is complete or `take` returns false.
fn pieces(
    file: &GeneratedQcow2,
    disk: &mut SnapshotReader,
    offset: u64,
    length: u64,
    mut take: impl FnMut(Vec<u8>) -> bool,
) -> io::Result<()> {
    let end = offset + length;
    let mut at = offset;
    while at < end {
        let mut piece = vec![0; PIECE_BYTES.min(usize::try_from(end - at).unwrap_or(PIECE_BYTES))];
        file.read(disk, at, &mut piece)?;
        at += piece.len() as u64;
        if !take(piece) {
            break;
        }
    }
    Ok(())
}
