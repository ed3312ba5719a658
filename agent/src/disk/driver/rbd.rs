//! The driver for RBD images in Ceph (`docs/design/storage.md`).
//!
//! ```text
//!   volume-UID              a raw image; if encrypted, with a LUKS header before the data
//!   volume-UID@SNAPSHOT     its snapshots, named by uid
//!   volume-UID.unfinished   the image while it is being created
//!   volume-UID.plain        the image while an encrypted copy takes its place
//!   rempart.UID             a RADOS object, whose attributes hold UEFI variables, the base image and the last backup
//! ```
//!
//! Only the volume's host changes it, so its metadata is cached, and observing a volume never waits for Ceph.
//!
//! A full pool accepts only reads and the removal of snapshots, images and objects. Loading and deleting then use nothing else.

mod backup_base;
mod base_image;
mod holes;
pub(super) mod image;
mod luks;
mod replacement;
pub(super) mod watchers;

use super::{RestoreDestination, SnapshotView, VolumeContent, VolumeDriver};
use crate::disk::DiskError;
use crate::disk::ceph::CephPools;
use crate::disk::saved_variables::SavePoint;
use crate::disk::source::{DiskSource, rbd_image_name};
use crate::disk::tool_image::ToolImage;
use crate::disk::volume::VolumeMetadata;
use crate::keys::VolumeKey;
use image::{RbdImage, Shrinking};
use luks::RbdFormat;
use rempart_backup_repository::Generation;
use rempart_ceph::CephPool;
use std::ops::Range;
use uuid::Uuid;

/// A volume in an RBD image.
pub(in crate::disk) struct RbdVolume {
    pub(in crate::disk) pool: CephPool,
    pub(in crate::disk) uid: Uuid,
    pub(in crate::disk) key: Option<VolumeKey>,
    pub(in crate::disk) pools: CephPools,
}

impl RbdVolume {
    fn image(&self) -> RbdImage<'_> {
        self.temporary_image("")
    }

    fn temporary_image(&self, suffix: &str) -> RbdImage<'_> {
        RbdImage { pool: &self.pool, name: rbd_image_name(self.uid) + suffix }
    }

    fn unfinished_image(&self) -> RbdImage<'_> {
        self.temporary_image(".unfinished")
    }

    fn attributes_object(&self) -> String {
        format!("rempart.{}", self.uid)
    }

    fn is_full(&self) -> bool {
        self.pools.is_full(&self.pool)
    }

    fn load(&self) -> Result<Option<VolumeMetadata>, DiskError> {
        let image = self.image();
        let Some(info) = self.find_image()? else { return Ok(None) };
        let format = RbdFormat::recorded(&image, &info)?;
        let is_encrypted_by_librbd = format == RbdFormat::Librbd;
        let has_plain_copy = is_encrypted_by_librbd && self.is_being_replaced()?;
        let old_size = if is_encrypted_by_librbd { self.growing_from()? } else { None };
        let snapshots = image.snapshots()?.into_iter();
        Ok(Some(VolumeMetadata {
            virtual_size_bytes: old_size.unwrap_or(info.size_bytes.saturating_sub(format.header_bytes())),
            base: has_plain_copy.then(|| (self.replaced_image().name.into(), "raw".to_owned())),
            encrypted: format != RbdFormat::Plain,
            is_encrypted_by_librbd,
            snapshots: snapshots
                .filter_map(|snapshot| Some((Uuid::try_parse(&snapshot.name).ok()?, snapshot.taken_unix_ms)))
                .collect(),
        }))
    }

    /// Reloads the metadata after a change, which may have had an effect even if it failed.
    fn changed(&self, outcome: Result<(), DiskError>) -> Result<(), DiskError> {
        outcome.and(self.reload().map(drop))
    }

    /// Creates the unfinished image with its content.
    fn fill(
        &self,
        image: &RbdImage<'_>,
        size_bytes: u64,
        content: VolumeContent<'_>,
    ) -> Result<(), DiskError> {
        let format = if self.key.is_some() { RbdFormat::Librbd } else { RbdFormat::Plain };
        let blank = |size_bytes| {
            match &self.key {
                Some(key) => luks::create(image, size_bytes, key)?,
                None => image.create(size_bytes)?,
            }
            format.open(image, self.key.as_ref())
        };
        match content {
            VolumeContent::Blank => drop(blank(size_bytes)?),
            VolumeContent::Image(base) if self.key.is_none() => self.clone_base_image(base, image)?,
            VolumeContent::Image(base) => {
                image::copy(&ToolImage::base(&base.file, base.blob.format), &blank(size_bytes)?)?;
            }
            VolumeContent::Copy { source, visible_bytes, .. } => {
                image::copy(source, &blank(size_bytes.max(visible_bytes))?)?;
            }
            VolumeContent::Restore(write) => write(RestoreDestination::Disk(&blank(size_bytes)?))?,
        }
        image.resize(size_bytes + format.header_bytes(), Shrinking::Allowed)
    }

    /// Returns the ranges of the guest's disk that have changed since the RBD snapshot `since`, or ever.
    fn changed_ranges(&self, snapshot: Uuid, since: Option<&str>) -> Result<Vec<Range<u64>>, DiskError> {
        let image = self.image();
        let extents = self.pool.changed_ranges(&image.name, &snapshot.to_string(), since)?;
        Ok(image::whole_objects(extents, RbdFormat::of(&image)?.header_bytes()))
    }
}

impl VolumeDriver for RbdVolume {
    fn source(&self) -> DiskSource {
        DiskSource::Rbd((&self.pool).into())
    }

    fn ceph_key(&self) -> Result<Option<Vec<u8>>, DiskError> {
        self.pools.wait_until_fenceable(&self.pool)?;
        self.pool.key().map(Some).map_err(DiskError::at(&self.pool.config_file()))
    }

    fn check_unshared(&self) -> Result<(), DiskError> {
        watchers::wait_for_other_hosts(
            &self.image(),
            &self.pools.own_addresses(&self.pool),
            watchers::WATCH_TIMEOUT,
        )
    }

    fn check_writable(&self) -> Result<(), DiskError> {
        if self.is_full() { Err(DiskError::CephFull(self.pool.pool.clone())) } else { Ok(()) }
    }

    fn observe(&self) -> Result<Option<VolumeMetadata>, DiskError> {
        self.pools.metadata.get(self.uid)
    }

    fn reload(&self) -> Result<Option<VolumeMetadata>, DiskError> {
        self.pools.metadata.update(self.uid, self.load())
    }

    fn create(&self, size_bytes: u64, content: VolumeContent<'_>) -> Result<(), DiskError> {
        let (image, unfinished) = (self.image(), self.unfinished_image());
        if image.info()?.is_some() {
            return self.changed(Err(DiskError::VolumeExists(image.name)));
        }
        unfinished.remove()?;
        self.check_writable()?;
        let created =
            self.fill(&unfinished, size_bytes, content).and_then(|()| Ok(unfinished.rename(&image)?));
        self.changed(created.inspect_err(|_| _ = unfinished.remove()))
    }

    fn grow(&self, size_bytes: u64) -> Result<(), DiskError> {
        self.check_writable()?;
        self.forget_growth()?;
        let image = self.image();
        self.changed(image.resize(size_bytes + RbdFormat::of(&image)?.header_bytes(), Shrinking::Refused))
    }

    fn encrypt(&self) -> Result<(), DiskError> {
        self.changed(self.replace_with_encrypted_copy())
    }

    fn delete(&self) -> Result<(), DiskError> {
        let delete = || {
            if self.image().info()?.is_some() {
                self.check_unshared()?;
            }
            // Also without an image of that name: an interrupted removal has moved it to the trash, and continues from there.
            self.unfinished_image().remove()?;
            self.replaced_image().remove()?;
            self.image().remove()?;
            self.release_base_image()?;
            Ok(self.pool.remove_object(&self.attributes_object())?)
        };
        self.changed(delete())
    }

    fn open(&self) -> Result<ToolImage, DiskError> {
        let image = self.image();
        RbdFormat::of(&image)?.open(&image, self.key.as_ref())
    }

    fn fill_holes(&self) -> Result<(), DiskError> {
        self.fill_from(0)
    }

    fn has_filled_holes(&self) -> Result<bool, DiskError> {
        Ok(self.filled_bytes()?.is_some())
    }

    fn begin_filled_growth(&self, size_bytes: u64) -> Result<(), DiskError> {
        self.changed(self.extend_with_zeroes(size_bytes))
    }

    fn end_filled_growth(&self) -> Result<(), DiskError> {
        self.changed(self.forget_growth())
    }

    fn prepare_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError> {
        self.check_writable()?;
        self.unmark(snapshot)
    }

    fn take_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError> {
        self.changed(self.image().snapshot_command("create", &snapshot.to_string()).map_err(Into::into))
    }

    fn drop_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError> {
        self.changed(self.drop_or_keep_as_backup_base(snapshot))
    }

    fn drops_snapshots_online(&self) -> bool {
        true
    }

    fn restore_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError> {
        self.check_writable()?;
        self.check_unshared()?;
        self.forget_backups_before_rollback()?;
        self.forget_filling()?;
        self.changed(self.image().snapshot_command("rollback", &snapshot.to_string()).map_err(Into::into))
    }

    fn open_snapshot(&self, snapshot: Uuid) -> Result<SnapshotView, DiskError> {
        let image = self.image();
        let found = image.snapshots()?.into_iter().find(|found| found.name == snapshot.to_string());
        let found = found.ok_or(DiskError::SnapshotUnreadable(snapshot, "the volume does not have it"))?;
        let format = RbdFormat::of(&image)?;
        let size_bytes = found.size_bytes.saturating_sub(format.header_bytes());
        let content = format.open(&image, self.key.as_ref())?;
        let image = content.with_options(&format!(",read-only=on,file.snapshot={snapshot}"));
        Ok(SnapshotView { image, size_bytes, visible_bytes: size_bytes })
    }

    fn firmware_state(&self, point: SavePoint) -> Result<Option<String>, DiskError> {
        Ok(self.pool.attribute(&self.attributes_object(), &format!("nvram.{point}"))?)
    }

    fn save_firmware_state(&self, point: SavePoint, encoded: Option<&str>) -> Result<(), DiskError> {
        // The variables of a snapshot that is deleted from a full pool stay until their volume is deleted.
        if encoded.is_none() && self.is_full() {
            return Ok(());
        }
        self.check_writable()?;
        Ok(self.pool.set_attribute(&self.attributes_object(), &format!("nvram.{point}"), encoded)?)
    }

    fn written_ranges(&self, snapshot: Uuid) -> Result<Option<Vec<Range<u64>>>, DiskError> {
        self.changed_ranges(snapshot, None).map(Some)
    }

    fn changes_since(&self, snapshot: Uuid, base: Generation) -> Result<Option<Vec<Range<u64>>>, DiskError> {
        self.backup_base(base, snapshot)?.map(|since| self.changed_ranges(snapshot, Some(&since))).transpose()
    }

    fn record_backup(&self, snapshot: Uuid, backup: Generation) -> Result<(), DiskError> {
        if self.is_full() { Ok(()) } else { self.mark_as_backup_base(snapshot, backup) }
    }
}
