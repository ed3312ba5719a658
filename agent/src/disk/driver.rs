//! Volume drivers: the operations on one volume, for each type of storage. One test suite covers them all.
//!
//! Invariants: an existing volume is never overwritten; an incomplete one never has a volume's name; UEFI variables are saved before
//! the snapshot or volume that they belong to exists.

use super::DiskError;
use super::bitmaps::DirtyBitmaps;
use super::saved_variables::SavePoint;
use super::source::DiskSource;
use super::tool_image::ToolImage;
use super::volume::VolumeMetadata;
use crate::desired::Blob;
use rempart_backup_repository::Generation;
use std::ops::Range;
use std::path::{Path, PathBuf};
use uuid::Uuid;

pub(crate) mod file;
pub(super) mod rbd;
#[cfg(test)]
mod tests;

/// One volume in one type of storage. Calls block. Those that change the volume's data require that no guest has it open.
pub trait VolumeDriver: Send + Sync {
    /// Returns the location at which a guest opens the volume.
    fn source(&self) -> DiskSource;
    /// Returns the cephx key that the hypervisor needs for that location, if any, once a fence would cover its client.
    fn ceph_key(&self) -> Result<Option<Vec<u8>>, DiskError> {
        Ok(None)
    }
    /// Fails if another host has the volume open. A file needs no check, because QEMU locks it.
    fn check_unshared(&self) -> Result<(), DiskError> {
        Ok(())
    }
    /// Fails if a write would hang for lack of space, and so keep workers from the deletions that free it. Files fail by themselves.
    fn check_writable(&self) -> Result<(), DiskError> {
        Ok(())
    }

    /// Returns the volume's metadata, or `None` if it does not exist. Fails with [`DiskError::NotLoaded`] instead of waiting for Ceph.
    fn observe(&self) -> Result<Option<VolumeMetadata>, DiskError>;
    /// Reads the metadata from the storage. Required after the hypervisor or another host has changed the volume.
    fn reload(&self) -> Result<Option<VolumeMetadata>, DiskError> {
        self.observe()
    }

    /// Creates the volume with `size_bytes`.
    fn create(&self, size_bytes: u64, content: VolumeContent<'_>) -> Result<(), DiskError>;
    /// Grows the volume.
    fn grow(&self, size_bytes: u64) -> Result<(), DiskError>;
    /// Replaces a volume without snapshots with an encrypted copy that has no base image. A crash leaves one of the two.
    fn encrypt(&self) -> Result<(), DiskError>;
    /// Deletes the volume with its snapshots, its firmware state and the remains of interrupted steps.
    fn delete(&self) -> Result<(), DiskError>;
    /// Returns the volume's current content.
    fn open(&self) -> Result<ToolImage, DiskError>;

    /// Writes zeroes to all that was never written, so that QEMU can decrypt a volume of librbd's.
    fn fill_holes(&self) -> Result<(), DiskError> {
        Ok(())
    }
    /// Returns whether that was done, so that the written ranges no longer tell data from zeroes.
    fn has_filled_holes(&self) -> Result<bool, DiskError> {
        Ok(false)
    }
    /// Extends such a volume with written zeroes while a guest has it open. It reports its old size until the growth has ended.
    fn begin_filled_growth(&self, _size_bytes: u64) -> Result<(), DiskError> {
        Ok(())
    }
    /// Ends that growth, if one has begun.
    fn end_filled_growth(&self) -> Result<(), DiskError> {
        Ok(())
    }

    /// Prepares for this driver or the hypervisor to take a snapshot.
    fn prepare_snapshot(&self, _snapshot: Uuid) -> Result<(), DiskError> {
        Ok(())
    }
    /// Takes a snapshot.
    fn take_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError>;
    /// Deletes a snapshot, which must exist.
    fn drop_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError>;
    /// Returns whether [`VolumeDriver::drop_snapshot`] also works while a guest has the volume open.
    fn drops_snapshots_online(&self) -> bool {
        false
    }
    /// Rolls the volume back to a snapshot, and to the size that it had then.
    fn restore_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError>;
    /// Returns a snapshot's content. A guest may have the volume open.
    fn open_snapshot(&self, snapshot: Uuid) -> Result<SnapshotView, DiskError>;

    /// Returns the encoded UEFI variables or TPM state that were saved with the volume, if any.
    fn firmware_state(&self, point: SavePoint) -> Result<Option<String>, DiskError>;
    /// Saves encoded UEFI variables or a TPM state durably, or deletes the saved ones if `encoded` is `None`.
    fn save_firmware_state(&self, point: SavePoint, encoded: Option<&str>) -> Result<(), DiskError>;

    /// Returns sorted ranges that include all of a snapshot's data; `None` if NBD's block status reports them.
    fn written_ranges(&self, _snapshot: Uuid) -> Result<Option<Vec<Range<u64>>>, DiskError> {
        Ok(None)
    }
    /// Returns sorted ranges that include all differences between a snapshot and the backup `base`; `None` if they are unknown.
    fn changes_since(
        &self,
        _snapshot: Uuid,
        _base: Generation,
    ) -> Result<Option<Vec<Range<u64>>>, DiskError> {
        Ok(None)
    }
    /// Discards the record of changes after it has proved wrong, so that no backup builds on an older one by it. A driver that knows only
    /// the changes since the newest backup has nothing to discard.
    fn forget_changes(&self) -> Result<(), DiskError> {
        Ok(())
    }
    /// Returns the volume's dirty bitmaps, for use while no guest has it open; `None` if the storage tracks changes without them.
    fn bitmaps(&self) -> Option<Box<dyn DirtyBitmaps + '_>> {
        None
    }
    /// Records that a snapshot was stored as `backup`, for [`VolumeDriver::changes_since`].
    fn record_backup(&self, _snapshot: Uuid, _backup: Generation) -> Result<(), DiskError> {
        Ok(())
    }

    /// Returns whether a migration has left an [overlay](super::overlay) on the volume. Only files ever have one.
    fn has_overlay(&self) -> bool {
        false
    }
    /// Commits the overlay.
    fn commit_overlay(&self) -> Result<(), DiskError> {
        Ok(())
    }
    /// Records durably that the volume holds all of its overlay's data.
    fn retire_overlay(&self) -> Result<(), DiskError> {
        Ok(())
    }
    /// Deletes the overlay, if there is one.
    fn delete_overlay(&self) -> Result<(), DiskError> {
        Ok(())
    }
}

/// The initial content of a volume.
pub enum VolumeContent<'a> {
    /// An empty disk.
    Blank,
    /// A base image, whose data the driver shares with other volumes if it can.
    Image(&'a BaseImage),
    /// A copy of another disk.
    Copy {
        /// The disk to copy.
        source: &'a ToolImage,
        /// The size with which tools show that disk. Data beyond the new volume's size is dropped.
        visible_bytes: u64,
        /// The base image of both volumes.
        base: Option<&'a BaseImage>,
    },
    /// The data that this function writes.
    Restore(&'a dyn Fn(RestoreDestination<'_>) -> Result<(), DiskError>),
}

/// A verified image in this host's cache.
#[derive(Debug, Clone)]
pub struct BaseImage {
    /// The image's file.
    pub file: PathBuf,
    /// The image's declaration.
    pub blob: Blob,
}

/// The destination of a restored backup.
#[derive(Debug, Clone, Copy)]
pub enum RestoreDestination<'a> {
    /// A qcow2 file that the restore creates, no larger than the volume.
    NewFile(&'a Path),
    /// A disk of the volume's size that reads as zeroes.
    Disk(&'a ToolImage),
}

/// The content of a snapshot.
#[derive(Debug, Clone)]
pub struct SnapshotView {
    /// The snapshot, read-only.
    pub image: ToolImage,
    /// The size that the volume had in the snapshot.
    pub size_bytes: u64,
    /// The size with which tools show it; no smaller than `size_bytes`.
    pub visible_bytes: u64,
}
