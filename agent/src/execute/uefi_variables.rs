//! Decides which UEFI variables a guest starts with, and which guest's variables a snapshot saves.
//!
//! A guest without a variable store gets the first of these that exists and fits the firmware: those that its last host saved,
//! those of its import, those of its boot volume, the Secure Boot keys for Windows, the firmware's defaults.

use super::{ActionError, Executor};
use crate::desired::Instance;
use crate::disk::saved_variables::SavePoint;
use crate::disk::{DiskError, uefi_variables};
use crate::firmware::SECURE_BOOT_TEMPLATE;
use crate::vm::HypervisorError;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use uuid::Uuid;

impl Executor {
    /// Gives a guest its initial variables, unless it has a variable store.
    pub(super) fn seed_uefi_variables(&self, instance: Uuid) -> Result<(), DiskError> {
        let Some(record) = self.ledger.lock().snapshot().instances.get(&instance).cloned() else {
            return Ok(());
        };
        let Some(volume) = uefi_boot_volume(&record.instance) else { return Ok(()) };
        let driver = self.disks.volume(volume)?;
        let imported = Some(record.instance.uefi_variables.clone()).filter(|encoded| !encoded.is_empty());
        let candidates = [
            driver.firmware_state(SavePoint::Guest(instance))?,
            imported,
            driver.firmware_state(SavePoint::Initial)?,
            record.instance.is_windows().then(|| STANDARD.encode(SECURE_BOOT_TEMPLATE)),
        ];
        candidates.iter().flatten().try_for_each(|encoded| self.disks.seed_uefi_variables(instance, encoded))
    }

    /// Saves the variables for a snapshot of a volume: those of its guest, or else its initial ones, if any.
    pub(super) fn save_uefi_variables(&self, volume: Uuid, snapshot: Uuid) -> Result<(), ActionError> {
        let (driver, mut encoded) = (self.disks.volume(volume)?, None);
        if let Some(run_dir) = self.uefi_guest_of(volume)?.map(|guest| self.host.data.run_dir(guest)) {
            encoded = Some(uefi_variables::read(&run_dir).map_err(DiskError::at(&run_dir))?);
        }
        let encoded = match encoded.filter(|encoded| !encoded.is_empty()) {
            None => driver.firmware_state(SavePoint::Initial)?,
            own => own,
        };
        Ok(driver.save_firmware_state(SavePoint::Snapshot(snapshot), encoded.as_deref())?)
    }

    /// Returns the guest whose variable store belongs to `volume`, if any.
    fn uefi_guest_of(&self, volume: Uuid) -> Result<Option<Uuid>, HypervisorError> {
        let ledger = self.ledger.lock().snapshot();
        let boots = |uid: &Uuid| {
            let record = ledger.instances.get(uid);
            record.is_some_and(|record| record.listed && uefi_boot_volume(&record.instance) == Some(volume))
        };
        let Some(instance) = ledger.users(volume).find(boots) else { return Ok(None) };
        // Until its domain is redefined with a new boot volume, a guest's store belongs to the former one.
        let domains = self.hypervisor.domains_among(&[instance].into())?;
        Ok(domains.iter().any(|domain| domain.attached.disks.contains_key(&volume)).then_some(instance))
    }
}

pub(super) fn uefi_boot_volume(instance: &Instance) -> Option<Uuid> {
    Some(instance.hardware.as_ref().filter(|hardware| hardware.uefi)?.disks.first()?.volume)
}
