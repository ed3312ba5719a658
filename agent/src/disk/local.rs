//! A host's real disks: files below the data directory.

use super::fetch::ImageSource;
use super::image::{ImageState, ImageStore};
use super::pool::{self, PoolLink, StoragePool};
use super::saved_variables::{SavePoint, SavedVariables};
use super::volume::{self, VolumeFile};
use super::volume_path::VolumePath;
use super::{DiskError, Disks, capture, overlay, seed, snapshots, uefi_variables, usage};
use crate::backups::Backups;
use crate::console;
use crate::desired::{Blob, CopySource, ImageFormat, Seed, VolumePool};
use crate::durable;
use crate::keys::{VolumeKey, VolumeKeys};
use crate::layout::{self, DataDir};
use rempart_proto::agent::v1::{self as wire, DiskUsage};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// File-backed storage in one data directory.
#[derive(Clone)]
pub struct LocalDisks {
    /// The data directory.
    pub data: DataDir,
    /// The base image cache.
    pub images: ImageStore,
    /// Client for downloading base images and uploading captures.
    pub source: ImageSource,
    /// Keys of encrypted volumes.
    pub keys: VolumeKeys,
    /// Client for restoring backups.
    pub backups: Backups,
    /// Capacity for volumes in MiB, if the operator overrides the measured one.
    pub offered_mib: Option<u64>,
    /// Additional storage pools.
    pub pools: Vec<StoragePool>,
}

impl LocalDisks {
    /// Returns the path of a volume's file, which may not exist yet, following its link into a storage pool.
    pub(crate) fn file(&self, volume: Uuid) -> PathBuf {
        let own = self.data.volume_file(volume);
        fs::read_link(&own).unwrap_or(own)
    }

    fn file_in(&self, wanted: &VolumePool, volume: Uuid) -> Result<PathBuf, DiskError> {
        let pool = self
            .pools
            .iter()
            .find(|pool| pool.name == wanted.name)
            .ok_or_else(|| DiskError::no_pool(wanted))?;
        pool.file(wanted.id, volume)
            .map_err(|error| DiskError::Pool { name: pool.name.clone(), cause: error.to_string() })
    }

    fn check_verified(&self, blob: &Blob) -> Result<(), DiskError> {
        if self.images.state(blob) == ImageState::Verified {
            return Ok(());
        }
        Err(DiskError::ImageRefused {
            digest: blob.sha256.clone(),
            cause: "it changed since it was verified".into(),
        })
    }

    fn saved_variables(&self, volume: Uuid) -> SavedVariables {
        SavedVariables::of(&self.data.volume_file(volume))
    }

    /// Saves a new volume's initial UEFI variables, then calls `create` to make its file appear.
    fn create_with_variables(
        &self,
        volume: Uuid,
        encoded: Option<&str>,
        create: impl FnOnce() -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        let saved = self.saved_variables(volume);
        let created = saved.write(SavePoint::Initial, encoded).and_then(|()| create());
        // Without a file, the volume is never deleted, so its variables would stay.
        if created.is_err() && self.file(volume).try_exists().is_ok_and(|exists| !exists) {
            _ = saved.delete();
        }
        created
    }

    /// Calls `act` with a volume's path and its key, if any.
    fn at<T>(&self, volume: Uuid, act: impl FnOnce(VolumePath<'_>) -> T) -> T {
        let (path, key) = (self.file(volume), self.keys.of(volume));
        act(VolumePath { path: &path, key: key.as_ref() })
    }
}

/// Returns the temporary path for a restore. After a crash it is cleaned up at the next start.
fn restored_file(file: &Path) -> PathBuf {
    file.with_extension(format!("restored{}", durable::UNFINISHED_SUFFIX))
}

impl Disks for LocalDisks {
    fn usage(&self) -> io::Result<Option<DiskUsage>> {
        usage::measure(&self.data, self.images.directory(), self.offered_mib).map(Some)
    }

    fn pools(&self) -> Vec<wire::Pool> {
        self.pools.iter().map(StoragePool::observe).collect()
    }

    fn link(&self, volume: Uuid, pool: &VolumePool) -> Result<PoolLink, DiskError> {
        let file = self.file_in(pool, volume)?;
        Ok(PoolLink {
            exists: self.file(volume) == file,
            has_file: file.try_exists().map_err(DiskError::at(&file))?,
        })
    }

    fn create_link(&self, volume: Uuid, pool: &VolumePool) -> Result<(), DiskError> {
        let link = self.data.volume_file(volume);
        pool::link(&self.file_in(pool, volume)?, &link).map_err(DiskError::at(&link))
    }

    fn volume(&self, volume: Uuid) -> Result<Option<VolumeFile>, DiskError> {
        volume::read(&self.data.volume_file(volume))
    }

    fn create_volume(&self, volume: Uuid, size_bytes: u64, base: Option<&Blob>) -> Result<(), DiskError> {
        base.map(|blob| self.check_verified(blob)).transpose()?;
        let base = base.map(|blob| (self.images.file(blob), blob.format));
        let base = base.as_ref().map(|(file, format)| (file.as_path(), *format));
        self.at(volume, |target| match base {
            Some(image) if self.data.volume_file(volume).is_symlink() => {
                snapshots::copy_image(image, target, size_bytes)
            }
            _ => volume::create(target, size_bytes, base),
        })
    }

    fn grow_volume(&self, volume: Uuid, size_bytes: u64) -> Result<(), DiskError> {
        self.at(volume, |target| volume::grow(target, size_bytes))
    }

    fn delete_volume(&self, volume: Uuid) -> Result<(), DiskError> {
        self.saved_variables(volume).delete()?;
        self.delete_overlay(volume)?;
        // Delete temporary files too: storage pools are never swept, because other hosts use them.
        let file = self.file(volume);
        let restored = restored_file(&file);
        [
            durable::unfinished(&file),
            durable::unfinished(&restored),
            restored,
            file,
            self.data.volume_file(volume),
        ]
        .iter()
        .try_for_each(|path| volume::delete(path))
    }

    fn has_overlay(&self, volume: Uuid) -> bool {
        overlay::exists(&self.data.volume_file(volume))
    }

    fn commit_overlay(&self, volume: Uuid) -> Result<(), DiskError> {
        overlay::commit(VolumePath {
            path: &self.data.volume_file(volume),
            key: self.keys.of(volume).as_ref(),
        })
    }

    fn retire_overlay(&self, volume: Uuid) -> Result<(), DiskError> {
        overlay::retire(&self.data.volume_file(volume))
    }

    fn delete_overlay(&self, volume: Uuid) -> Result<(), DiskError> {
        overlay::delete(&self.data.volume_file(volume))
    }

    fn take_snapshot(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError> {
        self.at(volume, |target| snapshots::take(target, snapshot))
    }

    fn drop_snapshot(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError> {
        self.at(volume, |target| snapshots::drop(target, snapshot))
    }

    fn restore_snapshot(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError> {
        self.at(volume, |target| snapshots::restore(target, snapshot))
    }

    fn copy_snapshot(
        &self,
        from: CopySource,
        volume: Uuid,
        size_bytes: u64,
        base: Option<&Blob>,
    ) -> Result<(), DiskError> {
        let base = base.map(|blob| (self.images.file(blob), blob.format));
        let base = base.as_ref().map(|(file, format)| (file.as_path(), *format));
        let variables = self.saved_variables(from.volume).read(SavePoint::Snapshot(from.snapshot))?;
        self.create_with_variables(volume, variables.as_deref(), || {
            self.at(from.volume, |source| {
                self.at(volume, |target| snapshots::copy(source, from.snapshot, target, size_bytes, base))
            })
        })
    }

    fn copy_upload(
        &self,
        volume: Uuid,
        size_bytes: u64,
        (container, format, key): (&Blob, ImageFormat, &VolumeKey),
    ) -> Result<(), DiskError> {
        self.check_verified(container)?;
        let file = self.images.file(container);
        self.at(volume, |target| snapshots::copy_encrypted_image((&file, format, key), target, size_bytes))
    }

    fn restore_backup(&self, volume: Uuid, size_bytes: u64) -> Result<(), DiskError> {
        let path = self.file(volume);
        let restored = restored_file(&path);
        durable::remove(&restored).map_err(DiskError::at(&restored))?;
        let key = self.keys.of(volume);
        let target = VolumePath { path: &restored, key: key.as_ref() };
        let result = self.backups.restore(volume, target, size_bytes).and_then(|variables| {
            let encoded =
                variables.as_deref().map(uefi_variables::encode).transpose().map_err(DiskError::at(&path))?;
            self.create_with_variables(volume, encoded.as_deref(), || volume::finish(&restored, &path))
        });
        result.inspect_err(|_| _ = fs::remove_file(&restored))
    }

    fn initial_uefi_variables(&self, volume: Uuid) -> Result<Option<String>, DiskError> {
        self.saved_variables(volume).read(SavePoint::Initial)
    }

    fn save_uefi_variables(
        &self,
        volume: Uuid,
        snapshot: Uuid,
        guest: Option<Uuid>,
    ) -> Result<(), DiskError> {
        let mut encoded = None;
        if let Some(run_dir) = guest.map(|guest| self.data.run_dir(guest)) {
            encoded = Some(uefi_variables::read(&run_dir).map_err(DiskError::at(&run_dir))?);
        }
        let encoded = match encoded.filter(|encoded| !encoded.is_empty()) {
            None => self.initial_uefi_variables(volume)?,
            own => own,
        };
        self.saved_variables(volume).write(SavePoint::Snapshot(snapshot), encoded.as_deref())
    }

    fn drop_uefi_variables(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError> {
        self.saved_variables(volume).write(SavePoint::Snapshot(snapshot), None)
    }

    fn captures(&self) -> io::Result<BTreeMap<Uuid, BTreeSet<Uuid>>> {
        capture::list(&self.data.captures_dir())
    }

    fn create_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError> {
        capture::create(&self.data.volume_file(volume), &self.data.capture_file(volume, image))
    }

    fn send_capture(&self, volume: Uuid, epoch: u64, image: Uuid) -> Result<(), DiskError> {
        self.source.deposit(&self.data.capture_file(volume, image), volume, epoch, image)
    }

    fn drop_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError> {
        volume::delete(&self.data.capture_file(volume, image))
    }

    fn image(&self, blob: &Blob) -> ImageState {
        self.images.state(blob)
    }

    fn fetch_image(&self, blob: &Blob) -> Result<(), DiskError> {
        self.source.fetch(&self.images, blob)
    }

    fn verify_image(&self, blob: &Blob) -> Result<(), DiskError> {
        self.images.verify(blob)
    }

    fn seed(&self, instance: Uuid) -> Option<String> {
        let file = self.data.seed_file(instance);
        seed::read_fingerprint(&file).or_else(|| file.exists().then(String::new))
    }

    fn write_seed(&self, instance: Uuid, seed: &Seed) -> Result<(), DiskError> {
        let path = self.data.seed_file(instance);
        // Before the seed is replaced: after a crash the mark may be there twice, but is not missing.
        if seed::has_other_instance_id(&path, seed) {
            self.mark_first_boot(instance, &format!("instance-id {}", seed.instance_id));
        }
        seed::write(&path, seed)
    }

    fn mark_first_boot(&self, instance: Uuid, description: &str) {
        if let Err(error) = console::log::mark_first_boot(&self.data.run_dir(instance), description) {
            tracing::warn!(%instance, %error, "cannot mark a first boot in the serial log; rempart ssh may read old host keys");
        }
    }

    fn remove_seed(&self, instance: Uuid) -> Result<(), DiskError> {
        let path = self.data.seed_file(instance);
        durable::remove(&path).map_err(DiskError::at(&path))
    }

    fn is_frozen(&self, instance: Uuid) -> bool {
        self.data.frozen_file(instance).exists()
    }

    fn set_frozen(&self, instance: Uuid, frozen: bool) -> Result<(), DiskError> {
        let path = self.data.frozen_file(instance);
        // Not synced: no guest is frozen after a power cut.
        if frozen { fs::write(&path, []) } else { durable::remove(&path) }.map_err(DiskError::at(&path))
    }

    fn has_run_dir(&self, instance: Uuid) -> bool {
        self.data.run_dir(instance).is_dir()
    }

    fn create_run_dir(&self, instance: Uuid) -> Result<(), DiskError> {
        Ok(layout::create_directory(&self.data.run_dir(instance), 0o711)?)
    }

    fn seed_uefi_variables(&self, instance: Uuid, encoded: &str) -> Result<(), DiskError> {
        let Some(firmware) = crate::vm::firmware::uefi_of_this_host() else { return Ok(()) };
        let run_dir = self.data.run_dir(instance);
        uefi_variables::seed(&run_dir, encoded, &firmware.variables_template).map_err(DiskError::at(&run_dir))
    }

    fn remove_run_dir(&self, instance: Uuid) -> Result<(), DiskError> {
        let path = self.data.run_dir(instance);
        match fs::remove_dir_all(&path) {
            Err(cause) if cause.kind() != io::ErrorKind::NotFound => Err(DiskError::Io { path, cause }),
            _ => Ok(()),
        }
    }
}
