//! Merges the overlay that a migration left on a volume (`crate::disk::overlay`).

use super::{ActionError, Executor};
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
                if !self.hypervisor.commit_overlay(guest, &self.host.data.volume_file(volume))? {
                    return Ok(());
                }
                self.disks.retire_overlay(volume)?;
                self.hypervisor.unpause(guest)?;
            }
        }
        Ok(self.disks.delete_overlay(volume)?)
    }
}
