//! Writes the blocks of an upload into a volume, and compares the volume with its checksum (`docs/design/import-and-export.md`).
//!
//! Invariants: a block is written only while the ledger says that the volume accepts blocks; a volume has one writer or verifier at a
//! time, so no block arrives during or after its verification; a write discards the result of an earlier verification.

use crate::desired::{Presence, Upload};
use crate::disk::driver::VolumeDriver;
use crate::disk::nbd;
use crate::layout::DataDir;
use crate::ledger::SharedLedger;
use parking_lot::{Condvar, Mutex};
use rempart_block_stream::{BLOCK_BYTES, Checksum, Decoder, FormatError, HEADER_BYTES, Record};
use rempart_nbd::MetaContext;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Maximum number of volumes that are written or verified at a time.
const MAX_OPEN_VOLUMES: usize = 8;
/// Time to wait until a volume is free.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);
/// Size of one write.
const PIECE_BYTES: usize = 1 << 20;

/// The volumes that are open for uploads, and the results of their verifications. Cheap to clone.
///
/// Nothing is persisted, so a restarted agent verifies a volume again.
#[derive(Debug, Clone, Default)]
pub struct Uploads(Arc<(Mutex<UploadTable>, Condvar)>);

#[derive(Debug, Default)]
struct UploadTable {
    /// The open volumes, by the number of their sockets.
    open: [Option<Uuid>; MAX_OPEN_VOLUMES],
    checksums: BTreeMap<Uuid, Checksum>,
}

/// Exclusive access to a volume, which ends on drop.
pub(crate) struct UploadLock {
    uploads: Uploads,
    slot: usize,
}

/// The reason that blocks were not written, or a volume was not verified.
#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    /// The volume, or too many others, are open.
    #[error("the volume's host is busy with other uploads; try again later")]
    Busy,
    /// The ledger has the volume in another stage, or not at all.
    #[error("the volume's host is not ready for this part of the upload; try again later")]
    NotReady,
    /// The records are malformed.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The volume could not be opened, read or written, or its sender has gone.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Drop for UploadLock {
    fn drop(&mut self) {
        let (table, freed) = &*self.uploads.0;
        table.lock().open[self.slot] = None;
        freed.notify_all();
    }
}

impl Uploads {
    /// Returns the checksums that verifications have found.
    pub fn checksums(&self) -> BTreeMap<Uuid, Checksum> {
        self.0.0.lock().checksums.clone()
    }

    /// Forgets the checksums of the volumes that are not `kept`.
    pub fn retain(&self, kept: impl Fn(Uuid) -> bool) {
        self.0.0.lock().checksums.retain(|volume, _| kept(*volume));
    }

    fn lock(&self, volume: Uuid) -> Result<UploadLock, UploadError> {
        let ((table, freed), deadline) = (&*self.0, Instant::now() + LOCK_TIMEOUT);
        let mut table = table.lock();
        loop {
            let free = table.open.iter().position(Option::is_none);
            if let Some(slot) = free.filter(|_| !table.open.contains(&Some(volume))) {
                table.open[slot] = Some(volume);
                table.checksums.remove(&volume);
                return Ok(UploadLock { uploads: self.clone(), slot });
            }
            if freed.wait_until(&mut table, deadline).timed_out() {
                return Err(UploadError::Busy);
            }
        }
    }
}

/// An upload into one volume. All calls block.
pub(crate) struct VolumeUpload<'a> {
    pub(crate) ledger: &'a SharedLedger,
    pub(crate) uploads: &'a Uploads,
    pub(crate) data: &'a DataDir,
    pub(crate) volume: Uuid,
    pub(crate) driver: &'a dyn VolumeDriver,
}

impl VolumeUpload<'_> {
    /// Returns the size of the volume, if the ledger has its upload in this stage.
    fn check_stage(&self, stage: &Upload) -> Result<u64, UploadError> {
        let ledger = self.ledger.lock().snapshot();
        let desired =
            ledger.volumes.get(&self.volume).filter(|record| record.listed).map(|record| &record.volume);
        let desired =
            desired.filter(|own| own.presence == Presence::Present && own.upload.as_ref() == Some(stage));
        desired.map(|own| own.size_bytes).ok_or(UploadError::NotReady)
    }

    /// Writes the `length` bytes of records in `body`, and flushes them.
    pub(crate) fn write(&self, body: &mut impl Read, length: u64) -> Result<(), UploadError> {
        let lock = self.uploads.lock(self.volume)?;
        let mut decoder = Decoder::new(length, self.check_stage(&Upload::Open)?);
        if !matches!(self.driver.observe(), Ok(Some(_))) {
            return Err(UploadError::NotReady);
        }
        let image =
            self.driver.check_writable().and_then(|()| self.driver.open()).map_err(io::Error::other)?;
        let mut export = nbd::open_writable(&image, &self.data.upload_socket(lock.slot))?;
        let (mut header, mut buffer) = ([0; HEADER_BYTES], vec![0; PIECE_BYTES]);
        while decoder.has_record()? {
            body.read_exact(&mut header)?;
            match decoder.decode(header)? {
                Record::Data(range) => {
                    for offset in range.clone().step_by(PIECE_BYTES) {
                        let left = usize::try_from(range.end - offset).unwrap_or(PIECE_BYTES);
                        let piece = &mut buffer[..left.min(PIECE_BYTES)];
                        body.read_exact(piece)?;
                        self.check_stage(&Upload::Open)?;
                        export.write(offset, piece)?;
                    }
                }
                // Writing zeroes over a hole would allocate its tables.
                Record::Zeroes(range) => {
                    for data in export.ranges(range, MetaContext::Allocation)? {
                        self.check_stage(&Upload::Open)?;
                        export.write_zeroes(data)?;
                    }
                }
            }
        }
        Ok(export.finish()?)
    }

    /// Reads the whole volume, and records its checksum. Gives up as soon as the ledger no longer asks for a comparison with `expected`.
    pub(crate) fn verify(&self, expected: &str) -> Result<(), UploadError> {
        let (lock, stage) = (self.uploads.lock(self.volume)?, Upload::Verifying(expected.to_owned()));
        let size_bytes = self.check_stage(&stage)?;
        let image = self.driver.open().map_err(io::Error::other)?;
        let mut checksum = Checksum::default();
        nbd::open(&image, &self.data.upload_socket(lock.slot))?.read_data(
            0..size_bytes,
            BLOCK_BYTES as u64,
            |offset, blocks| {
                checksum.add(offset, blocks);
                self.check_stage(&stage).map(drop).map_err(io::Error::other)
            },
        )?;
        lock.uploads.0.0.lock().checksums.insert(self.volume, checksum);
        Ok(())
    }
}
