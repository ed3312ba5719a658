//! The hypervisor's access to volumes: their keys, which it keeps in memory only, and the checks before it uses one in Ceph.

use super::{ActionError, Executor};
use crate::disk::source::DiskSource;
use uuid::Uuid;

impl Executor {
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

    /// Removes a volume's key from this agent and its hypervisor.
    pub(crate) fn forget_key(&self, volume: Uuid) -> Result<(), ActionError> {
        if self.ledger.keys().forget(volume).is_some() {
            self.hypervisor.forget_key(volume)?;
        }
        Ok(())
    }
}
