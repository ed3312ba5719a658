//! Saves each change of a guest's UEFI variables with its boot volume, where its next host finds them after a failover.
//!
//! QEMU keeps the variables in a file on this host, so a power cut loses the changes of the last second.

use super::Executor;
use super::uefi_variables::uefi_boot_volume;
use crate::desired::{Object, Presence};
use crate::disk::saved_variables::SavePoint;
use crate::disk::{DiskError, uefi_variables};
use crate::ledger::{InstanceRecord, LedgerSnapshot};
use crate::periodic;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};
use uuid::Uuid;

const INTERVAL: Duration = Duration::from_secs(1);
/// The granularity of modification times, with a margin. A younger file may change again without getting a new time.
const CLOCK_TICK: Duration = Duration::from_millis(50);

/// The progress of saving the variables of the guests that boot from one storage pool.
pub struct UefiSync {
    executor: Executor,
    /// The id of that pool; `None` for the host's own disk.
    pool: Option<Uuid>,
    /// For each guest, the volume that has its store, and the modification time of that store.
    saved: BTreeMap<Uuid, (Uuid, SystemTime)>,
    /// The guests whose failure has been logged.
    failing: BTreeSet<Uuid>,
}

impl UefiSync {
    pub(crate) fn new(executor: Executor, pool: Option<Uuid>) -> Self {
        Self { executor, pool, saved: BTreeMap::new(), failing: BTreeSet::new() }
    }

    /// Saves changes until the process exits. Each storage pool gets a thread, so that one that hangs delays no other.
    pub fn spawn(executor: Executor) -> std::io::Result<()> {
        let mut served = BTreeSet::new();
        periodic::spawn("uefi-sync", INTERVAL, move || {
            let ledger = executor.ledger.lock().snapshot();
            let pools: BTreeSet<_> = ledger.volumes.keys().map(|volume| pool_of(&ledger, *volume)).collect();
            for pool in &pools - &served {
                let mut sync = Self::new(executor.clone(), pool);
                if periodic::spawn("uefi-sync", INTERVAL, move || sync.save_changes()).is_ok() {
                    served.insert(pool);
                }
            }
        })
    }

    pub(crate) fn save_changes(&mut self) {
        let ledger = self.executor.ledger.lock().snapshot();
        let guests = ledger
            .instances
            .iter()
            .filter_map(|(uid, record)| Some((*uid, owned_boot_volume(&ledger, record)?)));
        let guests: BTreeMap<Uuid, Uuid> =
            guests.filter(|(_, volume)| pool_of(&ledger, *volume) == self.pool).collect();
        self.saved.retain(|guest, _| guests.contains_key(guest));
        self.failing.retain(|guest| guests.contains_key(guest));
        for (guest, volume) in guests {
            match self.save(guest, volume) {
                Ok(()) => _ = self.failing.remove(&guest),
                Err(error) if self.failing.insert(guest) => {
                    tracing::warn!(instance = %guest, %error, "cannot save UEFI variables for a failover; retrying");
                }
                Err(_) => {}
            }
        }
    }

    fn save(&mut self, guest: Uuid, volume: Uuid) -> Result<(), DiskError> {
        let run_dir = self.executor.host.data.run_dir(guest);
        let modified = run_dir.join(uefi_variables::FILE).metadata().and_then(|file| file.modified());
        let Some(modified) = modified.ok().filter(|at| self.saved.get(&guest) != Some(&(volume, *at))) else {
            return Ok(());
        };
        let is_settled = !modified.elapsed().is_ok_and(|age| age < CLOCK_TICK);
        let encoded = uefi_variables::read(&run_dir).map_err(DiskError::at(&run_dir))?;
        let driver = self.executor.disks.volume(volume)?;
        // Saving the variables of other guests may have taken long enough for this one to leave.
        let ledger = self.executor.ledger.lock().snapshot();
        let is_owned = ledger.instances.get(&guest).and_then(|record| owned_boot_volume(&ledger, record))
            == Some(volume);
        if is_owned && !encoded.is_empty() && matches!(driver.observe(), Ok(Some(_))) {
            driver.save_uefi_variables(SavePoint::Guest(guest), Some(&encoded))?;
            self.saved.extend(is_settled.then_some((guest, (volume, modified))));
        }
        Ok(())
    }
}

fn pool_of(ledger: &LedgerSnapshot, volume: Uuid) -> Option<Uuid> {
    Some(ledger.volumes.get(&volume)?.volume.pool.as_ref()?.id)
}

/// Returns the boot volume of a UEFI guest, unless another host may have the guest and newer variables.
fn owned_boot_volume(ledger: &LedgerSnapshot, record: &InstanceRecord) -> Option<Uuid> {
    uefi_boot_volume(&record.instance).filter(|_| {
        record.listed
            && record.instance.presence == Presence::Present
            && !ledger.may_have_failed_over(record)
            && !ledger.is_migrating(Object::Instance(record.instance.uid))
    })
}
