//! The driver for qcow2 files, on this host's own disk or in a directory pool.

use super::{BaseImage, RestoreDestination, SnapshotView, VolumeContent, VolumeDriver};
use crate::disk::bitmaps::{DirtyBitmaps, FileBitmaps};
use crate::disk::saved_variables::{SavePoint, SavedVariables};
use crate::disk::source::DiskSource;
use crate::disk::tool_image::ToolImage;
use crate::disk::volume::{self, ToolLimits, VolumeMetadata};
use crate::disk::volume_path::VolumePath;
use crate::disk::{DiskError, changes, overlay, snapshots};
use crate::durable;
use crate::keys::VolumeKey;
use crate::layout::change_journal_file;
use rempart_backup_repository::Generation;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::{fs, io};
use uuid::Uuid;

/// A volume in a qcow2 file.
pub(crate) struct FileVolume {
    /// The volume's path in the data directory: the file, or a link to it. Overlays are next to this path.
    own: PathBuf,
    file: PathBuf,
    key: Option<VolumeKey>,
}

impl FileVolume {
    pub(crate) fn new(own: PathBuf, key: Option<VolumeKey>) -> Self {
        Self { file: fs::read_link(&own).unwrap_or_else(|_| own.clone()), own, key }
    }

    fn at<'a>(&'a self, path: &'a Path) -> VolumePath<'a> {
        VolumePath { path, key: self.key.as_ref() }
    }

    /// Returns whether the file is in a storage pool. It then has no backing file, because base images are local to each host.
    fn is_pooled(&self) -> bool {
        self.file != self.own
    }

    /// Returns the temporary path for a restore or an encryption.
    fn replacement_file(&self) -> PathBuf {
        self.file.with_extension(format!("restored{}", durable::UNFINISHED_SUFFIX))
    }

    fn file_bitmaps(&self) -> FileBitmaps<'_> {
        FileBitmaps {
            file: self.at(&self.file),
            socket: durable::unfinished(&self.own.with_extension("nbd")),
        }
    }

    fn remove_bitmaps(&self) -> Result<(), DiskError> {
        self.file_bitmaps().remove_all().map_err(DiskError::at(&self.file))
    }

    /// Creates the file with `size_bytes` of `source`, which tools show with at most `visible_bytes`.
    fn copy(
        &self,
        source: &ToolImage,
        visible_bytes: u64,
        base: Option<&BaseImage>,
        size_bytes: u64,
    ) -> Result<(), DiskError> {
        let base = base.filter(|_| !self.is_pooled()).map(|base| (&*base.file, base.blob.format));
        volume::write_new(&self.file, |unfinished| {
            volume::format(self.at(unfinished), size_bytes.max(visible_bytes), base)?;
            // Either option makes qemu-img skip the ranges that the source has never written.
            let options = match base {
                Some((file, _)) => vec!["-B".as_ref(), file.as_os_str()],
                None => vec!["--target-is-zero".as_ref()],
            };
            volume::convert(source, &ToolImage::qcow2(self.at(unfinished)), &options)?;
            if visible_bytes <= size_bytes {
                return Ok(());
            }
            let mut command = volume::qemu_img("resize");
            let _key_guard = self.at(unfinished).open(command.arg("--shrink"), "")?;
            volume::run("resize", command.arg(size_bytes.to_string()), ToolLimits::TABLES)
        })
    }

    fn restore(
        &self,
        write: &dyn Fn(RestoreDestination<'_>) -> Result<(), DiskError>,
        size_bytes: u64,
    ) -> Result<(), DiskError> {
        let restored = self.replacement_file();
        volume::delete(&restored)?;
        let restore = || {
            if self.key.is_some() {
                // QEMU encrypts the data as it is written, so plaintext never reaches the disk, even temporarily.
                volume::create(self.at(&restored), size_bytes, None)?;
                write(RestoreDestination::Disk(&ToolImage::qcow2(self.at(&restored))))?;
            } else {
                write(RestoreDestination::NewFile(&restored))?;
                volume::grow(&restored, size_bytes)?;
            }
            volume::finish(&restored, &self.file)
        };
        restore().inspect_err(|_| _ = fs::remove_file(&restored))
    }
}

impl VolumeDriver for FileVolume {
    fn source(&self) -> DiskSource {
        DiskSource::File(self.own.clone())
    }

    fn observe(&self) -> Result<Option<VolumeMetadata>, DiskError> {
        volume::read(&self.own)
    }

    fn create(&self, size_bytes: u64, content: VolumeContent<'_>) -> Result<(), DiskError> {
        match content {
            VolumeContent::Blank => volume::create(self.at(&self.file), size_bytes, None),
            VolumeContent::Image(BaseImage { file, blob }) if self.is_pooled() => {
                self.copy(&ToolImage::base(file, blob.format), blob.virtual_size_bytes, None, size_bytes)
            }
            VolumeContent::Image(BaseImage { file, blob }) => {
                volume::create(self.at(&self.file), size_bytes, Some((file, blob.format)))
            }
            VolumeContent::Copy { source, visible_bytes, base } => {
                self.copy(source, visible_bytes, base, size_bytes)
            }
            VolumeContent::Restore(write) => self.restore(write, size_bytes),
        }
    }

    fn grow(&self, size_bytes: u64) -> Result<(), DiskError> {
        // QEMU refuses to resize a file with an inconsistent bitmap.
        self.remove_bitmaps()?;
        volume::grow(self.at(&self.file), size_bytes)
    }

    fn encrypt(&self) -> Result<(), DiskError> {
        let at = DiskError::at(&self.file);
        let old = volume::read(&self.file)?.ok_or_else(|| at(io::ErrorKind::NotFound.into()))?;
        let key = self.key.as_ref().ok_or_else(DiskError::key_mismatch)?;
        let source = ToolImage::qcow2(VolumePath { path: &self.file, key: old.encrypted.then_some(key) });
        let copy = self.replacement_file();
        volume::delete(&copy)?;
        let size_bytes = old.virtual_size_bytes;
        Self::new(copy.clone(), self.key.clone()).copy(&source, size_bytes, None, size_bytes)?;
        // The journal describes the bitmaps of the old file.
        volume::delete(&change_journal_file(&self.own))?;
        fs::rename(&copy, &self.file).map_err(&at)?;
        self.file.parent().map_or(Ok(()), durable::sync_directory).map_err(at)
    }

    fn delete(&self) -> Result<(), DiskError> {
        SavedVariables::of(&self.own).delete()?;
        self.delete_overlay()?;
        volume::delete(&change_journal_file(&self.own))?;
        // Delete temporary files too: storage pools are never swept, because other hosts use them.
        let restored = self.replacement_file();
        [&durable::unfinished(&self.file), &durable::unfinished(&restored), &restored, &self.file]
            .into_iter()
            .try_for_each(|path| volume::delete(path))
    }

    fn open(&self) -> Result<ToolImage, DiskError> {
        Ok(ToolImage::qcow2(self.at(&self.file)))
    }

    fn prepare_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError> {
        let journal = change_journal_file(&self.own);
        changes::forget_earlier_attempt(&journal, snapshot).map_err(DiskError::at(&journal))
    }

    fn take_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError> {
        snapshots::take(self.at(&self.file), snapshot)
    }

    fn drop_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError> {
        snapshots::drop(self.at(&self.file), snapshot)
    }

    fn restore_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError> {
        // A bitmap cannot record a rollback, so QEMU refuses one while there is any.
        self.remove_bitmaps()?;
        snapshots::restore(self.at(&self.file), snapshot)
    }

    fn open_snapshot(&self, snapshot: Uuid) -> Result<SnapshotView, DiskError> {
        let visible_bytes = self.observe()?.map_or(0, |file| file.virtual_size_bytes);
        let size_bytes = snapshots::size_bytes(&self.file, snapshot).map_err(DiskError::at(&self.file))?;
        let size_bytes =
            size_bytes.ok_or(DiskError::SnapshotUnreadable(snapshot, "the volume does not have it"))?;
        // From the restore of an older, smaller snapshot until the volume has grown back.
        if visible_bytes < size_bytes {
            return Err(DiskError::SnapshotUnreadable(snapshot, "the volume is temporarily smaller"));
        }
        Ok(SnapshotView {
            image: ToolImage::qcow2_snapshot(self.at(&self.file), snapshot),
            size_bytes,
            visible_bytes,
        })
    }

    fn firmware_state(&self, point: SavePoint) -> Result<Option<String>, DiskError> {
        SavedVariables::of(&self.own).read(point)
    }

    fn save_firmware_state(&self, point: SavePoint, encoded: Option<&str>) -> Result<(), DiskError> {
        SavedVariables::of(&self.own).write(point, encoded)
    }

    fn changes_since(&self, snapshot: Uuid, base: Generation) -> Result<Option<Vec<Range<u64>>>, DiskError> {
        // A backup's snapshot has the backup's uid.
        Ok(changes::between(&change_journal_file(&self.own), base.backup, snapshot))
    }

    fn forget_changes(&self) -> Result<(), DiskError> {
        let journal = change_journal_file(&self.own);
        durable::remove(&journal).map_err(DiskError::at(&journal))
    }

    fn bitmaps(&self) -> Option<Box<dyn DirtyBitmaps + '_>> {
        Some(Box::new(self.file_bitmaps()))
    }

    fn has_overlay(&self) -> bool {
        overlay::exists(&self.own)
    }

    fn commit_overlay(&self) -> Result<(), DiskError> {
        overlay::commit(self.at(&self.own))
    }

    fn retire_overlay(&self) -> Result<(), DiskError> {
        overlay::retire(&self.own)
    }

    fn delete_overlay(&self) -> Result<(), DiskError> {
        overlay::delete(&self.own)
    }
}
