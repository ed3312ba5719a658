//! Reads a snapshot of any driver, for backups and downloads. A running guest may have the volume open.

use super::driver::VolumeDriver;
use super::nbd;
use rempart_backup_repository::{Generation, SourceDisk};
use rempart_nbd::NbdExport;
use std::io;
use std::ops::Range;
use std::path::Path;
use uuid::Uuid;

/// The size of the largest volume whose filled holes are left out of a download. The client must wait while all of it is read.
const MAX_SCANNED_BYTES: u64 = 32 << 30;
const SCANNED_PIECE_BYTES: usize = 4 << 20;

/// An open snapshot.
pub(crate) struct SnapshotReader {
    driver: Box<dyn VolumeDriver>,
    snapshot: Uuid,
    export: NbdExport,
    /// The size that the volume had in the snapshot.
    pub(crate) size_bytes: u64,
    /// The ranges outside which the snapshot counts as zeroes, if known.
    written: Option<Vec<Range<u64>>>,
    /// The ranges that differ from the base of the backup, if known.
    changed: Option<Vec<Range<u64>>>,
    verifies_tracking: bool,
    uefi_variables: Option<Vec<u8>>,
    tpm_state: Option<Vec<u8>>,
}

impl SnapshotReader {
    /// Opens a snapshot. Only one reader at a time may use `socket`.
    pub(crate) fn open(driver: Box<dyn VolumeDriver>, snapshot: Uuid, socket: &Path) -> io::Result<Self> {
        let view = driver.open_snapshot(snapshot).map_err(io::Error::other)?;
        // The reader bypasses the image lock, and fails if it meets a list of bitmaps that the file's writer is just moving.
        let open = || nbd::open(&view.image, socket);
        let export = open().or_else(|error| if driver.bitmaps().is_some() { open() } else { Err(error) })?;
        if export.size_bytes() < view.size_bytes {
            return Err(io::Error::other("the volume was rolled back while its snapshot was being opened"));
        }
        let size_bytes = view.size_bytes;
        Ok(Self {
            driver,
            snapshot,
            export,
            size_bytes,
            written: None,
            changed: None,
            verifies_tracking: false,
            uefi_variables: None,
            tpm_state: None,
        })
    }

    /// Opens a snapshot for a backup on top of `base`: also finds the ranges that need not be read, and the saved UEFI variables.
    pub(crate) fn for_backup(
        driver: Box<dyn VolumeDriver>,
        snapshot: Uuid,
        socket: &Path,
        base: Option<Generation>,
        verifies_tracking: bool,
    ) -> io::Result<Self> {
        let changed = base.and_then(|base| {
            driver.changes_since(snapshot, base).unwrap_or_else(|error| {
                tracing::warn!(%snapshot, %error, "the volume's changes are unknown, so the backup reads all of it");
                None
            })
        });
        let encoded = driver
            .firmware_state(super::saved_variables::SavePoint::Snapshot(snapshot))
            .map_err(io::Error::other)?;
        // Damaged variables are left out, so that the disk is still backed up.
        let uefi_variables =
            encoded.as_deref().map(super::uefi_variables::decode).transpose().unwrap_or_else(|error| {
                tracing::warn!(%snapshot, %error, "the snapshot's UEFI variables are damaged; omitting them");
                None
            });
        let written = driver.written_ranges(snapshot).map_err(io::Error::other)?;
        Ok(Self {
            written,
            changed,
            verifies_tracking,
            uefi_variables,
            ..Self::open(driver, snapshot, socket)?
        })
    }

    /// Adds the state of the volume's TPM to the backup.
    pub(crate) fn with_tpm_state(self, tpm_state: Option<Vec<u8>>) -> Self {
        Self { tpm_state, ..self }
    }

    /// Returns the size with which the snapshot is shown, and the ranges of it that may hold data.
    pub(crate) fn layout(&mut self) -> io::Result<(u64, Vec<Range<u64>>)> {
        let size_bytes = self.export.size_bytes();
        let data = match self.driver.written_ranges(self.snapshot).map_err(io::Error::other)? {
            Some(written) => {
                written.into_iter().map(|range| range.start..range.end.min(size_bytes)).collect()
            }
            None => self.export.data()?,
        };
        if size_bytes <= MAX_SCANNED_BYTES && self.driver.has_filled_holes().map_err(io::Error::other)? {
            return Ok((size_bytes, self.without_zeroes(data)?));
        }
        Ok((size_bytes, data))
    }

    /// Reads `ranges`, and returns the pieces of them that have any data.
    fn without_zeroes(&mut self, ranges: Vec<Range<u64>>) -> io::Result<Vec<Range<u64>>> {
        let (mut buffer, zeroes) = (vec![0; SCANNED_PIECE_BYTES], vec![0; SCANNED_PIECE_BYTES]);
        let mut data: Vec<Range<u64>> = Vec::new();
        for range in ranges {
            for start in range.clone().step_by(SCANNED_PIECE_BYTES) {
                let end = range.end.min(start + SCANNED_PIECE_BYTES as u64);
                let length = usize::try_from(end - start).map_err(io::Error::other)?;
                self.export.read(start, &mut buffer[..length])?;
                match data.last_mut() {
                    _ if buffer[..length] == zeroes[..length] => {}
                    Some(last) if last.end == start => last.end = end,
                    _ => data.push(start..end),
                }
            }
        }
        Ok(data)
    }
}

impl SourceDisk for SnapshotReader {
    fn read(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        if excludes(self.written.as_deref(), &(offset..offset + buffer.len() as u64)) {
            buffer.fill(0);
            return Ok(());
        }
        self.export.read(offset, buffer)
    }

    fn uefi_variables(&self) -> Option<Vec<u8>> {
        self.uefi_variables.clone()
    }

    fn tpm_state(&self) -> Option<Vec<u8>> {
        self.tpm_state.clone()
    }

    fn verifies_tracking(&self) -> bool {
        self.verifies_tracking
    }

    fn is_unchanged(&self, range: Range<u64>) -> bool {
        excludes(self.changed.as_deref(), &range)
    }
}

/// Returns whether the sorted `ranges` are known, and none overlaps `range`.
fn excludes(ranges: Option<&[Range<u64>]>, range: &Range<u64>) -> bool {
    ranges.is_some_and(|ranges| !super::changes::overlaps(ranges, range))
}
