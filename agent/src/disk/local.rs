//! A host's real disks: files below the data directory, and volumes in its storage pools.

use super::driver::{BaseImage, VolumeContent, VolumeDriver};
use super::fetch::ImageSource;
use super::image::{ImageState, ImageStore};
use super::pool::{self, PoolLink};
use super::restore::BackupSource;
use super::saved_variables::{SavePoint, SavedVariables};
use super::tool_image::ToolImage;
use super::tpm::{self, Tpms};
use super::volume_path::VolumePath;
use super::volumes::Volumes;
use super::{
    DiskError, GuestFiles, ImageCache, VolumeOrigin, VolumeStore, capture, seed, uefi_variables, usage,
    volume,
};
use crate::desired::{Blob, CopySource, Seed, TpmState, VolumePool};
use crate::{durable, layout, serial_log};
use rempart_proto::agent::v1::{self as wire, DiskUsage};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::sync::Arc;
use uuid::Uuid;

/// The storage of a real host.
#[derive(Clone)]
pub struct LocalDisks {
    /// The volumes and storage pools.
    pub volumes: Volumes,
    /// The base image cache.
    pub images: ImageStore,
    /// Client for downloading base images and uploading captures.
    pub source: ImageSource,
    /// Client for restoring backups.
    pub backups: Arc<dyn BackupSource>,
    /// Capacity for volumes in MiB, if the operator overrides the measured one.
    pub offered_mib: Option<u64>,
}

impl LocalDisks {
    fn verified(&self, blob: &Blob) -> Result<BaseImage, DiskError> {
        if self.images.state(blob) == ImageState::Verified {
            return Ok(BaseImage { file: self.images.file(blob), blob: blob.clone() });
        }
        Err(DiskError::ImageRefused {
            digest: blob.sha256.clone(),
            cause: "it changed since it was verified".into(),
        })
    }

    fn copy_snapshot(
        &self,
        from: CopySource,
        target: &dyn VolumeDriver,
        size_bytes: u64,
        base: Option<&Blob>,
    ) -> Result<(), DiskError> {
        let source = self.volumes.driver(from.volume)?;
        // The plan excludes a restore during the copy, so the source can only grow from here on.
        let view = source.open_snapshot(from.snapshot)?;
        // Controllers know only the size at the snapshot's request; the volume may have grown before it was taken.
        if view.size_bytes > size_bytes {
            return Err(DiskError::SnapshotTooLarge { snapshot_bytes: view.size_bytes, size_bytes });
        }
        let variables = source.firmware_state(SavePoint::Snapshot(from.snapshot))?;
        target.save_firmware_state(SavePoint::Initial, variables.as_deref())?;
        let base = base.map(|blob| self.verified(blob)).transpose()?;
        let (source, visible_bytes) = (&view.image, view.visible_bytes);
        target.create(size_bytes, VolumeContent::Copy { source, visible_bytes, base: base.as_ref() })
    }

    fn restore_backup(
        &self,
        volume: Uuid,
        target: &dyn VolumeDriver,
        size_bytes: u64,
        keeps_tpm: bool,
    ) -> Result<(), DiskError> {
        target.create(
            size_bytes,
            VolumeContent::Restore(&|destination| {
                let firmware = self.backups.restore(volume, destination, size_bytes)?;
                let encoded = firmware.uefi_variables.as_deref().map(uefi_variables::encode).transpose();
                let encoded = encoded.map_err(|error| DiskError::RestoreFailed(error.to_string()))?;
                if let Some(file) = firmware.tpm_state.filter(|_| keeps_tpm) {
                    let state = TpmState::new(&file, encoded.clone().unwrap_or_default());
                    self.volumes.tpms().replace(volume, state)?;
                }
                target.save_firmware_state(SavePoint::Initial, encoded.as_deref())
            }),
        )
    }
}

impl VolumeStore for LocalDisks {
    fn usage(&self) -> io::Result<Option<DiskUsage>> {
        usage::measure(&self.volumes.data, self.images.directory(), self.offered_mib).map(Some)
    }

    fn pools(&self) -> Option<Vec<wire::Pool>> {
        self.volumes.pools()
    }

    fn link(&self, volume: Uuid, pool: &VolumePool) -> Result<PoolLink, DiskError> {
        self.volumes.link(volume, pool)
    }

    fn create_link(&self, volume: Uuid, pool: &VolumePool) -> Result<(), DiskError> {
        self.volumes.create_link(volume, pool)
    }

    fn volume(&self, volume: Uuid) -> Result<Box<dyn VolumeDriver + '_>, DiskError> {
        self.volumes.driver(volume)
    }

    fn create_volume(
        &self,
        volume: Uuid,
        size_bytes: u64,
        origin: VolumeOrigin<'_>,
    ) -> Result<(), DiskError> {
        let target = self.volumes.driver(volume)?;
        let created = match origin {
            VolumeOrigin::Blank => target.create(size_bytes, VolumeContent::Blank),
            VolumeOrigin::Image(blob) => {
                self.verified(blob).and_then(|base| target.create(size_bytes, VolumeContent::Image(&base)))
            }
            VolumeOrigin::Upload(container, format, key) => self.verified(container).and_then(|container| {
                let source = &ToolImage::upload(&container.file, format, key);
                target
                    .create(size_bytes, VolumeContent::Copy { source, visible_bytes: size_bytes, base: None })
            }),
            VolumeOrigin::Snapshot(from, base) => self.copy_snapshot(from, &*target, size_bytes, base),
            VolumeOrigin::Backup { keeps_tpm } => {
                self.restore_backup(volume, &*target, size_bytes, keeps_tpm)
            }
        };
        // A local volume without a file is never deleted, so its firmware state would stay.
        if created.is_err() && matches!(target.observe(), Ok(None)) {
            _ = SavedVariables::of(&self.volumes.data.volume_file(volume)).delete();
        }
        created
    }

    fn delete_volume(&self, volume: Uuid) -> Result<(), DiskError> {
        self.volumes.driver(volume)?.delete()?;
        pool::unlink_volume(&self.volumes.data, volume)
            .map_err(DiskError::at(&self.volumes.data.volumes_dir()))
    }
}

impl ImageCache for LocalDisks {
    fn captures(&self) -> io::Result<BTreeMap<Uuid, BTreeSet<Uuid>>> {
        capture::list(&self.volumes.data.captures_dir())
    }

    fn create_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError> {
        let (driver, path) = (self.volumes.driver(volume)?, &self.volumes.data.capture_file(volume, image));
        let size_bytes = driver.reload()?.map_or(0, |metadata| metadata.virtual_size_bytes);
        capture::create(
            &driver.open()?,
            size_bytes,
            VolumePath { path, key: self.volumes.keys.of(volume).as_ref() },
        )
    }

    fn send_capture(&self, volume: Uuid, epoch: u64, image: Uuid) -> Result<(), DiskError> {
        let (path, key) = (&self.volumes.data.capture_file(volume, image), self.volumes.keys.of(volume));
        self.source.deposit(VolumePath { path, key: key.as_ref() }, volume, epoch, image)
    }

    fn drop_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError> {
        volume::delete(&self.volumes.data.capture_file(volume, image))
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
}

impl GuestFiles for LocalDisks {
    fn seed(&self, instance: Uuid) -> Option<String> {
        let file = self.volumes.data.seed_file(instance);
        seed::read_fingerprint(&file).or_else(|| file.exists().then(String::new))
    }

    fn write_seed(&self, instance: Uuid, seed: &Seed) -> Result<(), DiskError> {
        let path = self.volumes.data.seed_file(instance);
        // Before the seed is replaced: after a crash the mark may be there twice, but is not missing.
        if seed::has_other_instance_id(&path, seed) {
            self.mark_first_boot(instance, &format!("instance-id {}", seed.instance_id));
        }
        if seed.sealed.is_none() {
            return seed::write(&path, seed);
        }
        let key = self.volumes.keys.of(instance).ok_or(DiskError::GuestKeyMissing(instance))?;
        let opened = seed.opened(&key).ok_or(DiskError::GuestKeyMissing(instance))?;
        seed::write_encrypted(&path, seed, &opened, &key)
    }

    fn prepare_serial_log(&self, instance: Uuid, is_encrypted: bool) -> Result<(), DiskError> {
        let data = &self.volumes.data;
        let prepared = if is_encrypted {
            let key = self.volumes.keys.of(instance).ok_or(DiskError::GuestKeyMissing(instance))?;
            serial_log::encrypted::enable(data, instance, &key)
        } else {
            serial_log::encrypted::disable(data, instance)
        };
        prepared.map_err(DiskError::at(&data.run_dir(instance)))
    }

    fn mark_first_boot(&self, instance: Uuid, description: &str) {
        if let Err(error) =
            serial_log::mark_first_boot(&serial_log::directory(&self.volumes.data, instance), description)
        {
            tracing::warn!(%instance, %error, "cannot mark a first boot in the serial log; rempart ssh may read old host keys");
        }
    }

    fn mark_rescue(&self, instance: Uuid, is_rescue: bool) -> Result<(), DiskError> {
        let run_dir = self.volumes.data.run_dir(instance);
        if let Err(error) =
            serial_log::mark_rescue(&serial_log::directory(&self.volumes.data, instance), is_rescue)
        {
            tracing::warn!(%instance, %error, "cannot mark a rescue in the serial log; rempart ssh may read the wrong host keys");
        }
        let variables = run_dir.join(uefi_variables::RESCUE_FILE);
        durable::remove(&variables).map_err(DiskError::at(&variables))
    }

    fn remove_seed(&self, instance: Uuid) -> Result<(), DiskError> {
        let path = self.volumes.data.seed_file(instance);
        durable::remove(&path).map_err(DiskError::at(&path))
    }

    fn is_frozen(&self, instance: Uuid) -> bool {
        self.volumes.data.frozen_file(instance).exists()
    }

    fn set_frozen(&self, instance: Uuid, frozen: bool) -> Result<(), DiskError> {
        let path = self.volumes.data.frozen_file(instance);
        // Not synced: no guest is frozen after a power cut.
        if frozen { fs::write(&path, []) } else { durable::remove(&path) }.map_err(DiskError::at(&path))
    }

    fn has_run_dir(&self, instance: Uuid) -> bool {
        self.volumes.data.run_dir(instance).is_dir()
    }

    fn create_run_dir(&self, instance: Uuid) -> Result<(), DiskError> {
        Ok(layout::create_directory(&self.volumes.data.run_dir(instance), 0o711)?)
    }

    fn seed_uefi_variables(&self, instance: Uuid, encoded: &str) -> Result<(), DiskError> {
        let Some(firmware) = crate::firmware::uefi_of_this_host() else { return Ok(()) };
        let run_dir = self.volumes.data.run_dir(instance);
        uefi_variables::seed(&run_dir, encoded, &firmware.variables_template).map_err(DiskError::at(&run_dir))
    }

    fn tpms(&self) -> Option<Tpms<'_>> {
        Some(self.volumes.tpms())
    }

    fn remove_run_dir(&self, instance: Uuid) -> Result<(), DiskError> {
        // The run directory goes last, because the plan repeats this step only while it exists.
        let data = &self.volumes.data;
        tpm::working_copy::delete(data, instance).map_err(DiskError::at(&data.swtpm_dir(instance)))?;
        let path = self.volumes.data.run_dir(instance);
        durable::or_missing(fs::remove_dir_all(&path)).map(drop).map_err(DiskError::at(&path))
    }
}
