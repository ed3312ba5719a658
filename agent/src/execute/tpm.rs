//! The parts of steps that concern a boot volume's TPM (`crate::disk::tpm`). They do nothing for a volume without one.

use super::uefi_variables::uefi_boot_volume;
use super::{ActionError, Executor};
use crate::desired::{Object, Presence};
use crate::disk::DiskError;
use crate::disk::saved_variables::SavePoint;
use crate::disk::tpm::Tpms;
use crate::ledger::LedgerSnapshot;
use uuid::Uuid;

impl Executor {
    /// Gives a volume that is about to be created the TPM of its import, or of the snapshot that it is copied from.
    pub(super) fn seed_tpm(&self, volume: Uuid) -> Result<(), DiskError> {
        let ledger = self.ledger.lock().snapshot();
        let Some((record, tpms)) = ledger.volumes.get(&volume).zip(self.disks.tpms()) else { return Ok(()) };
        let desired = &record.volume;
        let state = match desired.copied_from.filter(|from| has_tpm(&ledger, from.volume)) {
            Some(_) if desired.tpm.starts_new => None,
            Some(from) => tpms.in_snapshot(from.volume, from.snapshot)?,
            None => desired.tpm.imported.as_deref().cloned(),
        };
        state.map_or(Ok(()), |state| tpms.replace(volume, state))
    }

    /// Returns whether a volume gets the TPM in the backup that it is restored from.
    pub(super) fn keeps_tpm(&self, volume: Uuid) -> bool {
        self.ledger.lock().snapshot().volumes.get(&volume).is_none_or(|record| !record.volume.tpm.starts_new)
    }

    /// Puts the TPM's state where libvirt expects it, just before a guest starts. A rescue system has no TPM.
    pub(super) fn check_out_tpm(&self, guest: Uuid) -> Result<(), ActionError> {
        let ledger = self.ledger.lock().snapshot();
        let instance = ledger.instances.get(&guest).map(|record| &record.instance);
        let instance = instance.filter(|instance| instance.is_windows() && instance.rescue.is_none());
        let volume = instance.and_then(|instance| instance.volumes().next());
        let Some((volume, tpms)) = volume.zip(self.disks.tpms()) else { return Ok(()) };
        tpms.check_out(guest, volume, has_tpm(&ledger, volume), is_encrypted(&ledger, volume))?;
        self.give_tpm_key(volume)?;
        Ok(self.ledger.lock().record_tpm(volume)?)
    }

    /// Gives the hypervisor the passphrase of an encrypted volume's TPM, which it needs when it launches swtpm.
    pub(crate) fn give_tpm_key(&self, volume: Uuid) -> Result<(), ActionError> {
        if !is_encrypted(&self.ledger.lock().snapshot(), volume) {
            return Ok(());
        }
        let key = self.ledger.keys().of_tpm(volume).ok_or(DiskError::TpmKeyMissing(volume))?;
        Ok(self.hypervisor.set_tpm_key(volume, &key)?)
    }

    /// Saves a guest's changes to its TPM.
    pub(super) fn save_tpm_changes(&self, guest: Uuid) -> Result<(), DiskError> {
        let Some(tpms) = self.disks.tpms() else { return Ok(()) };
        let is_running = || {
            let domains = self.hypervisor.domains_among(&[guest].into());
            domains.is_ok_and(|domains| {
                domains.iter().any(|domain| domain.running && !domain.attached.is_rescue)
            })
        };
        tpms.save_changes(guest, |volume| owns(&self.ledger.lock().snapshot(), guest, volume), is_running)
    }

    /// Saves the last changes before a guest gets the boot volume `next`, or is undefined.
    pub(super) fn check_in_tpm(&self, guest: Uuid, next: Option<Uuid>) -> Result<(), DiskError> {
        let Some(tpms) = self.disks.tpms() else { return Ok(()) };
        if tpms.leased_volume(guest)?.is_none_or(|volume| Some(volume) == next) {
            return Ok(());
        }
        match self.save_tpm_changes(guest) {
            // Deleting instances is how a tenant frees space, so full storage must not prevent it.
            Err(error) if error.is_out_of_space() => {
                tracing::warn!(instance = %guest, %error, "the last changes of the TPM are not saved");
            }
            outcome => outcome?,
        }
        // libvirt deletes the UEFI variables with the domain, which must not be saved as a change.
        if next.is_none() { tpms.release(guest) } else { Ok(()) }
    }

    /// Saves the TPM's state for a snapshot. Returns its UEFI variables, unless another kind of guest boots from the volume and has its own.
    pub(super) fn snapshot_tpm(&self, volume: Uuid, snapshot: Uuid) -> Result<Option<String>, DiskError> {
        let Some((tpms, guests)) = self.tpm_of(volume) else { return Ok(None) };
        let ledger = self.ledger.lock().snapshot();
        let mut instances = guests.iter().filter_map(|guest| Some(&ledger.instances.get(guest)?.instance));
        let has_other_guest =
            instances.any(|other| !other.is_windows() && uefi_boot_volume(other) == Some(volume));
        let variables = tpms.take_snapshot(volume, snapshot, &guests)?.map(|state| state.uefi_variables);
        Ok(variables.filter(|variables| !variables.is_empty() && !has_other_guest))
    }

    pub(super) fn drop_tpm_snapshot(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError> {
        if self.tpm_of(volume).is_none() {
            return Ok(());
        }
        self.disks.volume(volume)?.save_firmware_state(SavePoint::Tpm(Some(snapshot)), None)
    }

    pub(super) fn roll_tpm_back(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError> {
        self.tpm_of(volume).map_or(Ok(()), |(tpms, guests)| tpms.roll_back(volume, snapshot, &guests))
    }

    /// If a volume has a TPM, returns the guests that may have its working copy.
    fn tpm_of(&self, volume: Uuid) -> Option<(Tpms<'_>, Vec<Uuid>)> {
        let ledger = self.ledger.lock().snapshot();
        let tpms = self.disks.tpms().filter(|_| has_tpm(&ledger, volume))?;
        Some((tpms, ledger.users(volume).collect()))
    }
}

fn is_encrypted(ledger: &LedgerSnapshot, volume: Uuid) -> bool {
    ledger.volumes.get(&volume).is_some_and(|record| record.volume.encrypted)
}

fn has_tpm(ledger: &LedgerSnapshot, volume: Uuid) -> bool {
    ledger.volumes.get(&volume).is_some_and(|record| record.volume.tpm.exists)
}

/// Returns whether no other host can have the volume, and with it a newer state. The guest need not exist any more, unlike for its
/// UEFI variables, because the last changes are saved while it is being deleted.
pub(super) fn owns(ledger: &LedgerSnapshot, guest: Uuid, volume: Uuid) -> bool {
    let record = ledger.volumes.get(&volume);
    record.is_some_and(|record| record.listed && record.volume.presence == Presence::Present)
        && !ledger.is_held(Object::Volume(volume))
        && !ledger.instances.get(&guest).is_some_and(|record| ledger.may_have_failed_over(record))
}
