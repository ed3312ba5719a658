//! The driver of a simulated volume, which has metadata but no data.

use super::SimulatedDisks;
use crate::disk::DiskError;
use crate::disk::driver::{SnapshotView, VolumeContent, VolumeDriver};
use crate::disk::saved_variables::SavePoint;
use crate::disk::source::DiskSource;
use crate::disk::tool_image::ToolImage;
use crate::disk::volume::VolumeMetadata;
use std::collections::BTreeMap;
use uuid::Uuid;

pub(super) struct SimulatedVolume<'a> {
    pub(super) disks: &'a SimulatedDisks,
    pub(super) uid: Uuid,
}

impl SimulatedVolume<'_> {
    fn change(&self, change: impl FnOnce(&mut VolumeMetadata)) -> Result<(), DiskError> {
        self.disks
            .state
            .lock()
            .volumes
            .get_mut(&self.uid)
            .map(change)
            .ok_or_else(|| self.disks.missing(self.uid))
    }
}

impl VolumeDriver for SimulatedVolume<'_> {
    fn source(&self) -> DiskSource {
        DiskSource::File(self.disks.data.volume_file(self.uid))
    }

    fn observe(&self) -> Result<Option<VolumeMetadata>, DiskError> {
        Ok(self.disks.state.lock().volumes.get(&self.uid).cloned())
    }

    fn create(&self, size_bytes: u64, content: VolumeContent<'_>) -> Result<(), DiskError> {
        let volumes = &mut self.disks.state.lock().volumes;
        if volumes.contains_key(&self.uid) {
            return Err(DiskError::VolumeExists(self.uid.to_string()));
        }
        let base = match content {
            VolumeContent::Image(base) => Some((base.file.clone(), base.blob.format.name().to_owned())),
            _ => None,
        };
        let file = VolumeMetadata {
            virtual_size_bytes: size_bytes,
            base,
            encrypted: false,
            is_encrypted_by_librbd: false,
            snapshots: BTreeMap::new(),
        };
        volumes.insert(self.uid, file);
        Ok(())
    }

    fn grow(&self, size_bytes: u64) -> Result<(), DiskError> {
        self.change(|file| file.virtual_size_bytes = size_bytes)
    }

    fn encrypt(&self) -> Result<(), DiskError> {
        self.change(|file| (file.encrypted, file.base) = (true, None))
    }

    fn delete(&self) -> Result<(), DiskError> {
        self.disks.state.lock().volumes.remove(&self.uid);
        Ok(())
    }

    fn open(&self) -> Result<ToolImage, DiskError> {
        Err(self.disks.missing(self.uid))
    }

    fn take_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError> {
        self.change(|file| _ = file.snapshots.insert(snapshot, 0))
    }

    fn drop_snapshot(&self, snapshot: Uuid) -> Result<(), DiskError> {
        self.change(|file| _ = file.snapshots.remove(&snapshot))
    }

    fn restore_snapshot(&self, _snapshot: Uuid) -> Result<(), DiskError> {
        self.change(|_| ())
    }

    fn open_snapshot(&self, snapshot: Uuid) -> Result<SnapshotView, DiskError> {
        Err(DiskError::SnapshotUnreadable(snapshot, "a simulated volume has no data"))
    }

    /// Simulated guests have no firmware.
    fn firmware_state(&self, _point: SavePoint) -> Result<Option<String>, DiskError> {
        Ok(None)
    }

    fn save_firmware_state(&self, _point: SavePoint, _encoded: Option<&str>) -> Result<(), DiskError> {
        Ok(())
    }
}
