//! In-memory disks, for testing the layers above and for running hundreds of hosts in one process.
//!
//! They follow the same contract as real disks but hold no data: a fetched image is only marked as present, and a capture cannot be
//! uploaded.

use super::image::{ImageState, ImageStore};
use super::seed;
use super::volume::VolumeFile;
use super::{DiskError, Disks};
use crate::desired::{Blob, CopySource, ImageFormat, Seed};
use crate::keys::VolumeKey;
use crate::layout::DataDir;
use rempart_proto::agent::v1::DiskUsage;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use uuid::Uuid;

#[cfg(test)]
mod tests;

/// The disks in memory.
#[derive(Debug)]
pub struct SimulatedDisks {
    /// Used only to compute the paths that appear in domain definitions.
    data: DataDir,
    images: ImageStore,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    volumes: HashMap<Uuid, VolumeFile>,
    captures: BTreeMap<Uuid, BTreeSet<Uuid>>,
    images: BTreeSet<Blob>,
    seeds: HashMap<Uuid, String>,
    run_dirs: HashSet<Uuid>,
    usage: Option<DiskUsage>,
}

/// Object counts of simulated disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObjectCounts {
    /// Volumes with a file.
    pub volumes: usize,
    /// Seeds.
    pub seeds: usize,
    /// Instances with a directory.
    pub run_dirs: usize,
}

impl SimulatedDisks {
    /// Creates empty disks with the paths of `data` and `images`.
    pub fn new(data: DataDir, images: ImageStore) -> Self {
        Self { data, images, state: Mutex::default() }
    }

    /// Returns the object counts.
    pub fn content(&self) -> ObjectCounts {
        let state = self.lock();
        ObjectCounts {
            volumes: state.volumes.len(),
            seeds: state.seeds.len(),
            run_dirs: state.run_dirs.len(),
        }
    }

    /// Sets the reported file system usage. Until then, none is reported.
    pub fn set_usage(&self, usage: DiskUsage) {
        self.lock().usage = Some(usage);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn missing(&self, volume: Uuid) -> DiskError {
        let cause = io::ErrorKind::NotFound.into();
        DiskError::Io { path: self.data.volume_file(volume), cause }
    }
}

impl Disks for SimulatedDisks {
    fn usage(&self) -> io::Result<Option<DiskUsage>> {
        Ok(self.lock().usage)
    }

    fn pools(&self) -> Vec<super::Pool> {
        Vec::new()
    }

    fn link(&self, _volume: Uuid, pool: &super::VolumePool) -> Result<super::pool::PoolLink, DiskError> {
        Err(DiskError::no_pool(pool))
    }

    fn create_link(&self, _volume: Uuid, pool: &super::VolumePool) -> Result<(), DiskError> {
        Err(DiskError::no_pool(pool))
    }

    fn volume(&self, volume: Uuid) -> Result<Option<VolumeFile>, DiskError> {
        Ok(self.lock().volumes.get(&volume).cloned())
    }

    fn create_volume(&self, volume: Uuid, size_bytes: u64, base: Option<&Blob>) -> Result<(), DiskError> {
        let mut state = self.lock();
        if state.volumes.contains_key(&volume) {
            return Err(DiskError::VolumeExists(self.data.volume_file(volume)));
        }
        if let Some(blob) = base.filter(|blob| !state.images.contains(blob)) {
            return Err(DiskError::ImageMissing(blob.sha256.clone()));
        }
        let base = base.map(|blob| (self.images.file(blob), blob.format.name().to_owned()));
        state.volumes.insert(
            volume,
            VolumeFile {
                virtual_size_bytes: size_bytes,
                base,
                encrypted: false,
                snapshots: Default::default(),
            },
        );
        Ok(())
    }

    fn grow_volume(&self, volume: Uuid, size_bytes: u64) -> Result<(), DiskError> {
        let mut state = self.lock();
        let file = state.volumes.get_mut(&volume).ok_or_else(|| self.missing(volume))?;
        file.virtual_size_bytes = size_bytes;
        Ok(())
    }

    fn delete_volume(&self, volume: Uuid) -> Result<(), DiskError> {
        self.lock().volumes.remove(&volume);
        Ok(())
    }

    fn take_snapshot(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError> {
        let mut state = self.lock();
        let file = state.volumes.get_mut(&volume).ok_or_else(|| self.missing(volume))?;
        file.snapshots.insert(snapshot, 0);
        Ok(())
    }

    fn drop_snapshot(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError> {
        if let Some(file) = self.lock().volumes.get_mut(&volume) {
            file.snapshots.remove(&snapshot);
        }
        Ok(())
    }

    /// Only checks that the volume exists: there is no data to roll back.
    fn restore_snapshot(&self, volume: Uuid, _snapshot: Uuid) -> Result<(), DiskError> {
        self.lock().volumes.contains_key(&volume).then_some(()).ok_or_else(|| self.missing(volume))
    }

    fn copy_snapshot(
        &self,
        _from: CopySource,
        volume: Uuid,
        size_bytes: u64,
        base: Option<&Blob>,
    ) -> Result<(), DiskError> {
        self.create_volume(volume, size_bytes, base)
    }

    fn copy_upload(
        &self,
        volume: Uuid,
        size_bytes: u64,
        _: (&Blob, ImageFormat, &VolumeKey),
    ) -> Result<(), DiskError> {
        self.create_volume(volume, size_bytes, None)
    }

    fn restore_backup(&self, volume: Uuid, size_bytes: u64) -> Result<(), DiskError> {
        self.create_volume(volume, size_bytes, None)
    }

    fn captures(&self) -> io::Result<BTreeMap<Uuid, BTreeSet<Uuid>>> {
        Ok(self.lock().captures.clone())
    }

    fn create_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError> {
        let mut state = self.lock();
        if !state.volumes.contains_key(&volume) {
            return Err(self.missing(volume));
        }
        state.captures.entry(volume).or_default().insert(image);
        Ok(())
    }

    fn send_capture(&self, _volume: Uuid, _epoch: u64, _image: Uuid) -> Result<(), DiskError> {
        Err(DiskError::DepositFailed("a simulated disk has no data to upload".into()))
    }

    fn drop_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError> {
        let mut state = self.lock();
        if let Some(images) = state.captures.get_mut(&volume) {
            images.remove(&image);
            if images.is_empty() {
                state.captures.remove(&volume);
            }
        }
        Ok(())
    }

    fn image(&self, blob: &Blob) -> ImageState {
        if self.lock().images.contains(blob) { ImageState::Verified } else { ImageState::Missing }
    }

    fn fetch_image(&self, blob: &Blob) -> Result<(), DiskError> {
        self.lock().images.insert(blob.clone());
        Ok(())
    }

    fn verify_image(&self, blob: &Blob) -> Result<(), DiskError> {
        if self.lock().images.contains(blob) {
            Ok(())
        } else {
            Err(DiskError::ImageMissing(blob.sha256.clone()))
        }
    }

    fn seed(&self, instance: Uuid) -> Option<String> {
        self.lock().seeds.get(&instance).cloned()
    }

    fn write_seed(&self, instance: Uuid, seed: &Seed) -> Result<(), DiskError> {
        self.lock().seeds.insert(instance, seed::fingerprint(seed));
        Ok(())
    }

    /// Simulated guests have no serial log.
    fn mark_first_boot(&self, _instance: Uuid, _with: &str) {}

    fn remove_seed(&self, instance: Uuid) -> Result<(), DiskError> {
        self.lock().seeds.remove(&instance);
        Ok(())
    }

    /// Simulated guests have no file systems.
    fn is_frozen(&self, _instance: Uuid) -> bool {
        false
    }

    fn set_frozen(&self, _instance: Uuid, _frozen: bool) -> Result<(), DiskError> {
        Ok(())
    }

    fn has_run_dir(&self, instance: Uuid) -> bool {
        self.lock().run_dirs.contains(&instance)
    }

    fn create_run_dir(&self, instance: Uuid) -> Result<(), DiskError> {
        self.lock().run_dirs.insert(instance);
        Ok(())
    }

    /// Simulated guests have no firmware.
    fn seed_uefi_variables(&self, _: Uuid, _: &str) -> Result<(), DiskError> {
        Ok(())
    }

    fn initial_uefi_variables(&self, _: Uuid) -> Result<Option<String>, DiskError> {
        Ok(None)
    }

    fn save_uefi_variables(&self, _: Uuid, _: Uuid, _: Option<Uuid>) -> Result<(), DiskError> {
        Ok(())
    }

    fn drop_uefi_variables(&self, _: Uuid, _: Uuid) -> Result<(), DiskError> {
        Ok(())
    }

    fn remove_run_dir(&self, instance: Uuid) -> Result<(), DiskError> {
        self.lock().run_dirs.remove(&instance);
        Ok(())
    }
}
