//! Merges the overlay that a migration left on a volume (`crate::disk::overlay`).

use super::{ActionError, Executor};
use crate::layout::overlay_file;
use uuid::Uuid;

impl Executor {
    /// Merges a volume's overlay, through the running `guest` if there is one. A long commit continues between calls, and the
    /// overlay remains until one of them completes it.
    pub(crate) fn merge_overlay(&self, volume: Uuid, guest: Option<Uuid>) -> Result<(), ActionError> {
        let driver = self.disks.volume(volume)?;
        match guest {
            None => {
                driver.commit_overlay()?;
                driver.retire_overlay()?;
            }
            Some(guest) => {
                let committed = self.hypervisor.commit_overlay(guest, volume);
                // A commit that failed, now or before a crash, may have left the guest paused too.
                self.resume_after_commit(guest)?;
                if !committed? {
                    return Ok(());
                }
                driver.retire_overlay()?;
            }
        }
        Ok(driver.delete_overlay()?)
    }

    /// Resumes a guest, after retiring each overlay that it has stopped writing to. Its next write would make that overlay stale.
    pub(crate) fn resume_after_commit(&self, guest: Uuid) -> Result<(), ActionError> {
        let ledger = self.ledger.lock().snapshot();
        for volume in
            ledger.volumes.keys().filter(|uid| overlay_file(&self.host.data.volume_file(**uid)).exists())
        {
            if self.hypervisor.writes_directly(guest, *volume)? {
                self.disks.volume(*volume)?.retire_overlay()?;
            }
        }
        Ok(self.hypervisor.unpause(guest)?)
    }
}
