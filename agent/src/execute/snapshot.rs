//! Takes and deletes a snapshot of several volumes. Each comes with the running guest that has it open, if any.

use super::{ActionError, Executor};
use crate::disk::saved_variables::SavePoint;
use std::collections::BTreeSet;
use uuid::Uuid;

impl Executor {
    pub(super) fn take_snapshot(
        &self,
        snapshot: Uuid,
        volumes: &[(Uuid, Option<Uuid>)],
        quiesce: bool,
    ) -> Result<(), ActionError> {
        // Leftovers of an interrupted attempt are from a different point in time.
        self.drop_snapshot(snapshot, volumes)?;
        // The firmware state goes first, so that a snapshot never exists without it.
        for (volume, _) in volumes {
            self.disks.volume(*volume)?.prepare_snapshot(snapshot)?;
            match self.snapshot_tpm(*volume, snapshot)? {
                // After a rollback or a restore, the guest's own store is outdated until its next start.
                Some(variables) => self
                    .disks
                    .volume(*volume)?
                    .save_firmware_state(SavePoint::Snapshot(snapshot), Some(&variables))?,
                None => self.save_uefi_variables(*volume, snapshot)?,
            }
        }
        self.with_checkpoints(snapshot, volumes, || self.take_prepared_snapshot(snapshot, volumes, quiesce))
    }

    fn take_prepared_snapshot(
        &self,
        snapshot: Uuid,
        volumes: &[(Uuid, Option<Uuid>)],
        quiesce: bool,
    ) -> Result<(), ActionError> {
        for (volume, _) in volumes.iter().filter(|(_, guest)| guest.is_none()) {
            self.disks.volume(*volume)?.take_snapshot(snapshot)?;
        }
        for guest in volumes.iter().filter_map(|(_, guest)| *guest).collect::<BTreeSet<_>>() {
            let own = volumes.iter().filter(|(_, user)| *user == Some(guest));
            let own: Vec<Uuid> = own.map(|(volume, _)| *volume).collect();
            let take = || self.hypervisor.take_snapshot(guest, snapshot, &own);
            let taken = if quiesce { self.while_frozen(guest, take) } else { take().map_err(Into::into) };
            // The guest may have been thawed before the snapshot was complete.
            let dropped =
                if quiesce && taken.is_err() { self.drop_snapshot(snapshot, volumes) } else { Ok(()) };
            self.reload_after(&own, dropped.and(taken))?;
        }
        Ok(())
    }

    /// Deletes a snapshot from those volumes that have it.
    pub(super) fn drop_snapshot(
        &self,
        snapshot: Uuid,
        volumes: &[(Uuid, Option<Uuid>)],
    ) -> Result<(), ActionError> {
        for (volume, guest) in volumes {
            let driver = self.disks.volume(*volume)?;
            let exists = driver.reload()?.is_some_and(|file| file.snapshots.contains_key(&snapshot));
            driver.save_firmware_state(SavePoint::Snapshot(snapshot), None)?;
            self.drop_tpm_snapshot(*volume, snapshot)?;
            if !exists {
                continue;
            }
            match guest.filter(|_| !driver.drops_snapshots_online()) {
                Some(guest) => self.hypervisor.drop_snapshot(guest, snapshot, *volume)?,
                None => driver.drop_snapshot(snapshot)?,
            }
        }
        Ok(())
    }
}
