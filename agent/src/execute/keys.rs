//! The keys that the hypervisor needs to open volumes. It keeps them in memory only, so they are given before each use.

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

    pub(super) fn give_ceph_keys_of(&self, instance: Uuid) -> Result<(), ActionError> {
        let record = self.ledger.lock().snapshot().instances.get(&instance).cloned();
        record
            .iter()
            .flat_map(|record| record.instance.volumes())
            .try_for_each(|volume| self.give_ceph_key(volume))
    }

    /// Removes a volume's key from this agent and its hypervisor.
    pub(crate) fn forget_key(&self, volume: Uuid) -> Result<(), ActionError> {
        if self.ledger.keys().forget(volume).is_some() {
            self.hypervisor.forget_key(volume)?;
        }
        Ok(())
    }
}
