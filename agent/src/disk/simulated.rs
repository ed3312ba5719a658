//! In-memory disks, for testing the layers above and for running hundreds of hosts in one process.
//!
//! They follow the same contract as real disks but hold no data: a fetched image is only marked as present, and a capture cannot be
//! uploaded. A storage pool in Ceph is real, for fencing, but its volumes are only files that record their size.

use super::ceph::CephPools;
use super::driver::{BaseImage, VolumeContent, VolumeDriver};
use super::image::{ImageState, ImageStore};
use super::seed;
use super::volume::VolumeMetadata;
use super::{DiskError, GuestFiles, ImageCache, VolumeOrigin, VolumeStore};
use crate::desired::{Blob, Seed};
use crate::layout::DataDir;
use parking_lot::Mutex;
use rempart_proto::agent::v1::DiskUsage;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io;
use std::path::PathBuf;
use uuid::Uuid;
use volume::SimulatedVolume;

#[cfg(test)]
mod tests;
mod volume;

/// The disks in memory.
#[derive(Debug)]
pub struct SimulatedDisks {
    /// Used only to compute the paths that appear in domain definitions.
    data: DataDir,
    images: ImageStore,
    /// The connections to Ceph, and the directory of the pooled volumes, which hosts share.
    pool: Option<(CephPools, PathBuf)>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    volumes: HashMap<Uuid, VolumeMetadata>,
    links: HashSet<Uuid>,
    captures: BTreeMap<Uuid, BTreeSet<Uuid>>,
    images: BTreeSet<Blob>,
    seeds: HashMap<Uuid, String>,
    run_dirs: HashSet<Uuid>,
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
        Self { data, images, pool: None, state: Mutex::default() }
    }

    /// Adds the storage pools of `ceph`, whose volumes are recorded in `directory`.
    #[must_use]
    pub fn with_ceph(self, ceph: CephPools, directory: PathBuf) -> Self {
        Self { pool: Some((ceph, directory)), ..self }
    }

    /// Returns the object counts.
    pub fn content(&self) -> ObjectCounts {
        let state = self.state.lock();
        ObjectCounts {
            volumes: state.volumes.len(),
            seeds: state.seeds.len(),
            run_dirs: state.run_dirs.len(),
        }
    }

    fn pooled_file(&self, volume: Uuid) -> Option<PathBuf> {
        self.pool.as_ref().map(|(_, directory)| directory.join(volume.to_string()))
    }

    fn missing(&self, volume: Uuid) -> DiskError {
        let cause = io::ErrorKind::NotFound.into();
        DiskError::Io { path: self.data.volume_file(volume), cause }
    }
}

impl VolumeStore for SimulatedDisks {
    fn usage(&self) -> io::Result<Option<DiskUsage>> {
        Ok(None)
    }

    fn pools(&self) -> Option<Vec<super::Pool>> {
        self.pool.as_ref().map_or(Some(Vec::new()), |(ceph, _)| ceph.statuses())
    }

    fn link(&self, volume: Uuid, pool: &super::VolumePool) -> Result<super::pool::PoolLink, DiskError> {
        let may_have_data = self.pooled_file(volume).ok_or_else(|| DiskError::no_pool(pool))?.exists();
        Ok(super::pool::PoolLink {
            exists: self.state.lock().links.contains(&volume),
            may_have_data,
            rbd: None,
        })
    }

    fn create_link(&self, volume: Uuid, pool: &super::VolumePool) -> Result<(), DiskError> {
        let file = self.pooled_file(volume).ok_or_else(|| DiskError::no_pool(pool))?;
        if let Some(size_bytes) = std::fs::read_to_string(file).ok().and_then(|text| text.parse().ok()) {
            self.volume(volume)?.create(size_bytes, VolumeContent::Blank)?;
        }
        self.state.lock().links.insert(volume);
        Ok(())
    }

    fn volume(&self, uid: Uuid) -> Result<Box<dyn VolumeDriver + '_>, DiskError> {
        Ok(Box::new(SimulatedVolume { disks: self, uid }))
    }

    fn create_volume(
        &self,
        volume: Uuid,
        size_bytes: u64,
        origin: VolumeOrigin<'_>,
    ) -> Result<(), DiskError> {
        if let Some(file) = self.pooled_file(volume).filter(|_| self.state.lock().links.contains(&volume)) {
            std::fs::write(&file, size_bytes.to_string()).map_err(DiskError::at(&file))?;
        }
        let (VolumeOrigin::Image(blob) | VolumeOrigin::Snapshot(_, Some(blob))) = origin else {
            return self.volume(volume)?.create(size_bytes, VolumeContent::Blank);
        };
        self.verify_image(blob)?;
        let base = BaseImage { file: self.images.file(blob), blob: blob.clone() };
        self.volume(volume)?.create(size_bytes, VolumeContent::Image(&base))
    }

    fn delete_volume(&self, volume: Uuid) -> Result<(), DiskError> {
        if let Some(file) =
            self.pooled_file(volume).filter(|file| self.state.lock().links.remove(&volume) && file.exists())
        {
            std::fs::remove_file(&file).map_err(DiskError::at(&file))?;
        }
        self.volume(volume)?.delete()
    }
}

impl ImageCache for SimulatedDisks {
    fn captures(&self) -> io::Result<BTreeMap<Uuid, BTreeSet<Uuid>>> {
        Ok(self.state.lock().captures.clone())
    }

    fn create_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError> {
        let mut state = self.state.lock();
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
        let mut state = self.state.lock();
        if let Some(images) = state.captures.get_mut(&volume) {
            images.remove(&image);
            if images.is_empty() {
                state.captures.remove(&volume);
            }
        }
        Ok(())
    }

    fn image(&self, blob: &Blob) -> ImageState {
        if self.state.lock().images.contains(blob) { ImageState::Verified } else { ImageState::Missing }
    }

    fn fetch_image(&self, blob: &Blob) -> Result<(), DiskError> {
        self.state.lock().images.insert(blob.clone());
        Ok(())
    }

    fn verify_image(&self, blob: &Blob) -> Result<(), DiskError> {
        if self.state.lock().images.contains(blob) {
            Ok(())
        } else {
            Err(DiskError::ImageMissing(blob.sha256.clone()))
        }
    }
}

impl GuestFiles for SimulatedDisks {
    fn seed(&self, instance: Uuid) -> Option<String> {
        self.state.lock().seeds.get(&instance).cloned()
    }

    fn write_seed(&self, instance: Uuid, seed: &Seed) -> Result<(), DiskError> {
        self.state.lock().seeds.insert(instance, seed::fingerprint(seed));
        Ok(())
    }

    fn prepare_serial_log(&self, _: Uuid, _: bool) -> Result<(), DiskError> {
        Ok(())
    }

    /// Simulated guests have no serial log.
    fn mark_first_boot(&self, _instance: Uuid, _with: &str) {}

    fn mark_rescue(&self, _instance: Uuid, _is_rescue: bool) -> Result<(), DiskError> {
        Ok(())
    }

    fn remove_seed(&self, instance: Uuid) -> Result<(), DiskError> {
        self.state.lock().seeds.remove(&instance);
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
        self.state.lock().run_dirs.contains(&instance)
    }

    fn create_run_dir(&self, instance: Uuid) -> Result<(), DiskError> {
        self.state.lock().run_dirs.insert(instance);
        Ok(())
    }

    /// Simulated guests have no firmware.
    fn seed_uefi_variables(&self, _: Uuid, _: &str) -> Result<(), DiskError> {
        Ok(())
    }

    fn remove_run_dir(&self, instance: Uuid) -> Result<(), DiskError> {
        self.state.lock().run_dirs.remove(&instance);
        Ok(())
    }
}
