//! Decides which UEFI variables a guest starts with, and which guest's variables a snapshot saves.
//!
//! A guest without a variable store gets the first of these that exists and fits the firmware: the variables of its import, those
//! of its boot volume, the firmware's defaults.

use super::Executor;
use crate::desired::Instance;
use crate::disk::DiskError;
use crate::vm::HypervisorError;
use uuid::Uuid;

impl Executor {
    /// Gives a guest its initial variables, unless it has a variable store.
    pub(super) fn seed_uefi_variables(&self, instance: Uuid) -> Result<(), DiskError> {
        let Some(record) = self.ledger.lock().snapshot().instances.get(&instance).cloned() else {
            return Ok(());
        };
        if !record.instance.uefi_variables.is_empty() {
            self.disks.seed_uefi_variables(instance, &record.instance.uefi_variables)?;
        }
        let Some(volume) = uefi_boot_volume(&record.instance) else { return Ok(()) };
        match self.disks.initial_uefi_variables(volume)? {
            Some(encoded) => self.disks.seed_uefi_variables(instance, &encoded),
            None => Ok(()),
        }
    }

    /// Returns the guest whose variable store belongs to `volume`, if any.
    pub(super) fn uefi_guest_of(&self, volume: Uuid) -> Result<Option<Uuid>, HypervisorError> {
        let ledger = self.ledger.lock().snapshot();
        let boots = |uid: &Uuid| {
            let record = ledger.instances.get(uid);
            record.is_some_and(|record| record.listed && uefi_boot_volume(&record.instance) == Some(volume))
        };
        let Some(instance) = ledger.users(volume).find(boots) else { return Ok(None) };
        // Until its domain is redefined with a new boot volume, a guest's store belongs to the former one.
        let file = self.host.data.volume_file(volume);
        let domains = self.hypervisor.domains_among(&[instance].into())?;
        Ok(domains.iter().any(|domain| domain.attached.disks.contains_key(&file)).then_some(instance))
    }
}

fn uefi_boot_volume(instance: &Instance) -> Option<Uuid> {
    Some(instance.hardware.as_ref().filter(|hardware| hardware.uefi)?.disks.first()?.volume)
}
