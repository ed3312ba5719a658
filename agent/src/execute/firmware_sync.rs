//! Saves each change of a guest's UEFI variables and TPM with its boot volume, where its next host finds them after a failover.
//!
//! QEMU and swtpm keep them in files on this host, so a power cut loses the changes of the last second.

use super::uefi_variables::uefi_boot_volume;
use super::{Executor, tpm};
use crate::desired::{Object, Presence};
use crate::disk::saved_variables::SavePoint;
use crate::disk::tpm::working_copy;
use crate::disk::{DiskError, uefi_variables};
use crate::ledger::{InstanceRecord, LedgerSnapshot};
use crate::periodic;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, SystemTime};
use uuid::Uuid;

const INTERVAL: Duration = Duration::from_secs(1);
/// The granularity of modification times, with a margin. A younger file may change again without getting a new time.
const CLOCK_TICK: Duration = Duration::from_millis(50);

/// The progress of saving the firmware state of the guests that boot from one storage pool.
pub struct FirmwareSync {
    executor: Executor,
    /// The id of that pool; `None` for the host's own disk.
    pool: Option<Uuid>,
    /// For each guest, the volume that has its store, and the modification time of that store.
    saved: BTreeMap<Uuid, (Uuid, SystemTime)>,
    /// For each guest with a TPM, the latest modification time of its working copy when that was saved.
    saved_tpms: BTreeMap<Uuid, SystemTime>,
    /// The guests whose failure has been logged.
    failing: BTreeSet<Uuid>,
}

impl FirmwareSync {
    pub(crate) fn new(executor: Executor, pool: Option<Uuid>) -> Self {
        Self { executor, pool, saved: BTreeMap::new(), saved_tpms: BTreeMap::new(), failing: BTreeSet::new() }
    }

    /// Saves changes until the process exits. Each storage pool gets a thread, so that one that hangs delays no other.
    pub fn spawn(executor: Executor) -> std::io::Result<()> {
        let mut served = BTreeSet::new();
        periodic::spawn("firmware-sync", INTERVAL, move || {
            let ledger = executor.ledger.lock().snapshot();
            let pools: BTreeSet<_> = ledger.volumes.keys().map(|volume| pool_of(&ledger, *volume)).collect();
            for pool in &pools - &served {
                let mut sync = Self::new(executor.clone(), pool);
                if periodic::spawn("firmware-sync", INTERVAL, move || sync.save_changes()).is_ok() {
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
            .filter_map(|(uid, record)| Some((*uid, record.instance.volumes().next()?)));
        let guests: BTreeMap<Uuid, Uuid> =
            guests.filter(|(_, volume)| pool_of(&ledger, *volume) == self.pool).collect();
        let is_owned = |guest: &Uuid| {
            ledger.instances.get(guest).is_some_and(|record| owned_boot_volume(&ledger, record).is_some())
        };
        let has_tpm = |guest: &Uuid| {
            ledger.instances.get(guest).is_some_and(|record| record.instance.is_windows())
                && guests.get(guest).is_some_and(|volume| tpm::owns(&ledger, *guest, *volume))
        };
        let with_variables: BTreeSet<Uuid> = guests.keys().copied().filter(is_owned).collect();
        let with_tpm: BTreeSet<Uuid> = guests.keys().copied().filter(has_tpm).collect();
        self.saved.retain(|guest, _| with_variables.contains(guest));
        self.saved_tpms.retain(|guest, _| with_tpm.contains(guest));
        self.failing.retain(|guest| guests.contains_key(guest));
        for (guest, volume) in &guests {
            let tpm = if with_tpm.contains(guest) { self.save_tpm(*guest) } else { Ok(()) };
            let variables =
                if with_variables.contains(guest) { self.save_variables(*guest, *volume) } else { Ok(()) };
            match tpm.and(variables) {
                Ok(()) => _ = self.failing.remove(guest),
                Err(error) if self.failing.insert(*guest) => {
                    tracing::warn!(instance = %guest, %error, "cannot save the firmware state for a failover; retrying");
                }
                Err(_) => {}
            }
        }
    }

    fn save_tpm(&mut self, guest: Uuid) -> Result<(), DiskError> {
        let data = &self.executor.host.data;
        let files = [working_copy::state_file(data, guest), data.run_dir(guest).join(uefi_variables::FILE)];
        let modified = files.iter().filter_map(|file| modified_at(file)).max();
        let Some(modified) = modified.filter(|at| self.saved_tpms.get(&guest) != Some(at)) else {
            return Ok(());
        };
        let is_settled = is_settled(modified);
        self.executor.save_tpm_changes(guest)?;
        self.saved_tpms.extend(is_settled.then_some((guest, modified)));
        Ok(())
    }

    fn save_variables(&mut self, guest: Uuid, volume: Uuid) -> Result<(), DiskError> {
        let run_dir = self.executor.host.data.run_dir(guest);
        let modified = modified_at(&run_dir.join(uefi_variables::FILE));
        let Some(modified) = modified.filter(|at| self.saved.get(&guest) != Some(&(volume, *at))) else {
            return Ok(());
        };
        let is_settled = is_settled(modified);
        let encoded = uefi_variables::read(&run_dir).map_err(DiskError::at(&run_dir))?;
        let driver = self.executor.disks.volume(volume)?;
        // Saving the variables of other guests may have taken long enough for this one to leave.
        let ledger = self.executor.ledger.lock().snapshot();
        let is_owned = ledger.instances.get(&guest).and_then(|record| owned_boot_volume(&ledger, record))
            == Some(volume);
        if is_owned && !encoded.is_empty() && matches!(driver.observe(), Ok(Some(_))) {
            driver.save_firmware_state(SavePoint::Guest(guest), Some(&encoded))?;
            self.saved.extend(is_settled.then_some((guest, (volume, modified))));
        }
        Ok(())
    }
}

fn modified_at(path: &Path) -> Option<SystemTime> {
    path.metadata().and_then(|file| file.modified()).ok()
}

fn is_settled(modified: SystemTime) -> bool {
    !modified.elapsed().is_ok_and(|age| age < CLOCK_TICK)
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
