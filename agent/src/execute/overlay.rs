//! Merges the overlay that a migration left on a volume (`crate::disk::overlay`).

use super::{ActionError, Executor};
use crate::layout::overlay_file;
use uuid::Uuid;

impl Executor {
    /// Merges a volume's overlay, through the running `guest` if there is one. A long commit continues between calls, and the
    /// overlay remains until one of them completes it.
    pub(crate) fn merge_overlay(&self, volume: Uuid, guest: Option<Uuid>) -> Result<(), ActionError> {
        match guest {
            None => {
                self.disks.commit_overlay(volume)?;
                self.disks.retire_overlay(volume)?;
            }
            Some(guest) => {
                let committed = self.hypervisor.commit_overlay(guest, &self.host.data.volume_file(volume));
                // A commit that failed, now or before a crash, may have left the guest paused too.
                self.resume_after_commit(guest)?;
                if !committed? {
                    return Ok(());
                }
                self.disks.retire_overlay(volume)?;
            }
        }
        Ok(self.disks.delete_overlay(volume)?)
    }

    /// Resumes a guest, after retiring each overlay that it has stopped writing to. Its next write would make that overlay stale.
    pub(crate) fn resume_after_commit(&self, guest: Uuid) -> Result<(), ActionError> {
        let ledger = self.ledger.lock().snapshot();
        let files = ledger.volumes.keys().map(|uid| (*uid, self.host.data.volume_file(*uid)));
        let direct = self.hypervisor.direct_disks(guest)?;
        for (volume, _) in files.filter(|(_, file)| direct.contains(file) && overlay_file(file).exists()) {
            self.disks.retire_overlay(volume)?;
        }
        Ok(self.hypervisor.unpause(guest)?)
    }

    /// Removes a volume's key from this agent and its hypervisor.
    pub(crate) fn forget_key(&self, volume: Uuid) -> Result<(), ActionError> {
        if self.ledger.keys().forget(volume).is_some() {
            self.hypervisor.forget_key(volume)?;
        }
        Ok(())
    }
}
