//! The hypervisor's access to volumes: their keys, which it keeps in memory only, and the checks before it uses one in Ceph.

use super::{ActionError, Executor};
use crate::disk::source::DiskSource;
use crate::vm::GuestDisk;
use uuid::Uuid;

impl Executor {
    /// Gives the hypervisor the key of a volume, a CD or a seed.
    pub(super) fn give_key(&self, id: Uuid) -> Result<(), ActionError> {
        let key = self.ledger.keys().of(id).ok_or(ActionError::KeyMissing(id))?;
        Ok(self.hypervisor.set_key(id, &key)?)
    }

    /// Gives the hypervisor the keys of an instance's encrypted seed and CDs.
    pub(crate) fn give_guest_keys(&self, instance: Uuid) -> Result<(), ActionError> {
        let record = self.ledger.lock().snapshot().instances.get(&instance).cloned();
        // An incoming guest may have an encrypted seed from its start, although the current one has nothing to encrypt.
        if record.as_ref().is_some_and(|record| record.instance.is_encrypted) {
            self.give_key(instance)?;
        }
        let hardware = record.iter().filter_map(|record| record.instance.hardware.as_ref());
        let cds = hardware.flat_map(|hardware| hardware.cd_drives.iter().flatten());
        cds.filter(|cd| cd.encrypted).try_for_each(|cd| self.give_key(cd.image.sha256.key_id()))
    }

    /// Gives the hypervisor this host's cephx key, if the volume is in Ceph.
    pub(crate) fn give_ceph_key(&self, volume: Uuid) -> Result<(), ActionError> {
        let driver = self.disks.volume(volume)?;
        if let (DiskSource::Rbd(access), Some(key)) = (driver.source(), driver.ceph_key()?) {
            self.hypervisor.set_ceph_key(access.pool_id, &key)?;
        }
        Ok(())
    }

    /// Prepares for a guest to open a volume, unless it has already.
    pub(super) fn prepare_to_open(&self, volume: Uuid) -> Result<(), ActionError> {
        let driver = self.disks.volume(volume)?;
        if matches!(driver.source(), DiskSource::Rbd(_)) && self.hypervisor.user_of(volume)?.is_none() {
            driver.check_writable()?;
            driver.check_unshared()?;
        }
        self.give_ceph_key(volume)
    }

    /// Returns a disk in a form that the hypervisor can hot-plug. If QEMU must decrypt it instead of librbd, its holes are filled first.
    pub(super) fn for_hot_plug(&self, guest: Uuid, disk: &GuestDisk) -> Result<GuestDisk, ActionError> {
        let mut disk = disk.clone();
        if let DiskSource::Rbd(access) = &mut disk.source
            && access.is_encrypted_by_librbd
            && !self.hypervisor.uses_librbd(guest, disk.volume)?
        {
            // The disk may have been attached since the last observation, and the guest may be writing to it.
            if let Some(domain) = self.hypervisor.user_of(disk.volume)? {
                return Err(ActionError::InUse { uid: disk.volume, domain: domain.name });
            }
            self.disks.volume(disk.volume)?.fill_holes()?;
            access.is_encrypted_by_librbd = false;
        }
        Ok(disk)
    }

    /// Grows a volume that a guest has open.
    pub(super) fn grow_under_guest(
        &self,
        guest: Uuid,
        volume: Uuid,
        size_bytes: u64,
    ) -> Result<(), ActionError> {
        let driver = self.disks.volume(volume)?;
        if !driver.observe()?.is_some_and(|metadata| metadata.is_encrypted_by_librbd) {
            return Ok(self.hypervisor.grow_disk(guest, volume, size_bytes)?);
        }
        if !self.hypervisor.uses_librbd(guest, volume)? {
            driver.begin_filled_growth(size_bytes)?;
        }
        self.hypervisor.grow_disk(guest, volume, size_bytes)?;
        Ok(driver.end_filled_growth()?)
    }

    /// Fails if the volume's storage is full or silent. A call to libvirt would then hang, and those are few for the whole host.
    pub(super) fn check_responding(&self, volume: Uuid) -> Result<(), ActionError> {
        let driver = self.disks.volume(volume)?;
        if matches!(driver.source(), DiskSource::Rbd(_)) {
            driver.check_writable()?;
            driver.reload()?;
        }
        Ok(())
    }

    pub(super) fn volumes_of(&self, instance: Uuid) -> Vec<Uuid> {
        let record = self.ledger.lock().snapshot().instances.get(&instance).cloned();
        record.iter().flat_map(|record| record.instance.volumes()).collect()
    }

    /// Removes the key of a volume, a CD or a guest from this agent and its hypervisor.
    pub(crate) fn forget_key(&self, volume: Uuid) -> Result<(), ActionError> {
        if self.ledger.keys().forget(volume).is_some() {
            self.hypervisor.forget_key(volume)?;
        }
        Ok(())
    }
}
