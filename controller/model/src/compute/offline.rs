//! Changes that need a stopped guest: resize, and the replacement of volumes by a rebuild or a restore in place.
//!
//! ```text
//!   request ── checks, reserves capacity ──> pending, power off ── host: off ──> changed ──> power on, if it was on
//! ```
//!
//! Invariants: the request checks and reserves everything that the change needs, so the guest is never stopped for a change that then
//! fails; until it has stopped, the instance counts with the larger of its two sizes; a start or stop in the meantime only decides
//! whether it runs afterwards; old volumes are deleted only after the host has created all new ones.

use std::sync::Arc;

use rempart_api::backup::RESTORED_FROM;
use rempart_api::compute::{InstanceSkuSpec, InstanceSpec, PowerState, VolumeReference};
use rempart_api::migration::MigrationCause;
use rempart_api::workflow::predecessors;
use rempart_api::{ErrorCode, Kind, Reference, Urn};
use uuid::Uuid;

use super::Mobility as _;
use crate::core::capacity::requirements;
use crate::core::conflicts::Operation;
use crate::core::message::Message;
use crate::core::object::instance::is_on;
use crate::core::object::{
    Detail, InstanceDetail, Object, PendingBootVolume, PendingChange, PendingDataVolume, PendingSize,
};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::tx::{Deletion as _, Tx};
use crate::core::version::ClusterVersion;
use crate::storage::volumes::space::SpaceRequest;

impl Tx {
    /// Returns the size of the SKU that an instance is to get.
    pub(super) fn size_of_sku(
        &self,
        instance: &Urn,
        sku_ref: &Reference,
    ) -> Result<InstanceSkuSpec, Refusal> {
        let at_fault = |why: Message| Refusal::invalid_at("/skuRef", why);
        let sku = self.state.resolve(sku_ref, Kind::InstanceSku, instance);
        let sku = sku.map_err(|error| at_fault(error.to_string().into()))?;
        match self.state.get(&sku).filter(|found| !found.is_deleting()).map(|found| &found.spec) {
            Some(Spec::InstanceSku(size)) => Ok(InstanceSkuSpec::clone(size)),
            _ => Err(at_fault(message!("resource.not-found", "{sku} does not exist"))),
        }
    }

    /// Changes an instance's SKU. If its host lacks the capacity, the instance is migrated first, with its guest still running.
    pub(crate) fn resize(&mut self, mut object: Object, sku_ref: &Reference) -> Result<(), Refusal> {
        let InstanceSkuSpec { vcpu: vcpus, ram: ram_gb, gpu } = self.size_of_sku(&object.urn, sku_ref)?;
        let has_other_gpus = self.change_gpus(&mut object, gpu.as_ref().map(Into::into))?;
        let (Spec::Instance(spec), Detail::Instance(instance)) = (&mut object.spec, &mut object.detail)
        else {
            return Ok(());
        };
        let memory_mib = u64::from(ram_gb) << 10;
        let size = PendingSize { vcpus, memory_mib };
        let fits =
            instance.work.placement().zip(instance.hardware.as_ref()).is_none_or(|(placement, hardware)| {
                let more =
                    (vcpus.saturating_sub(hardware.vcpus), memory_mib.saturating_sub(hardware.memory_mib));
                requirements::has_capacity(&self.state, &placement.host, more)
            });
        Arc::make_mut(spec).sku_ref = sku_ref.clone();
        instance.change_awaited(|awaited| awaited.size = (!fits).then_some(size));
        if fits {
            return self.resize_here(object, size);
        }
        if let Some(volume) = self.state.locked_volume(&object).filter(|_| is_on(&object)) {
            return Err(Refusal::conflict(message!(
                "volume.locked-for-resize",
                "the instance must move to another host for this size, but {} is locked; unlock it, then try again",
                volume.urn
            )));
        }
        // The GPUs have changed at once, so the rest of the size must not wait for a migration that may fail.
        if has_other_gpus || !self.can_migrate(&object, None, MigrationCause::Resize) {
            let why = message!(
                "instance.resize-no-capacity",
                "not enough capacity for {vcpus} vCPUs and {ram_gb} GB of memory on the host that stores the volumes of {}; \
                 choose a smaller size, or try again later",
                object.urn
            );
            return Err(Refusal::conflict_at("/skuRef", why).with_code(ErrorCode::NoCapacity, []));
        }
        self.advance_generation(object);
        Ok(())
    }

    /// Resizes an instance on its current host, which has the capacity.
    pub(crate) fn resize_here(&mut self, mut object: Object, size: PendingSize) -> Result<(), Refusal> {
        if let Detail::Instance(instance) = &mut object.detail
            && let (Some(_), Some(hardware)) = (instance.work.placement(), &mut instance.hardware)
        {
            hardware.vcpus = hardware.vcpus.max(size.vcpus);
            hardware.memory_mib = hardware.memory_mib.max(size.memory_mib);
        }
        self.change_offline(object, |change| change.size = Some(size))
    }

    pub(crate) fn restore_in_place(
        &mut self,
        mut object: Object,
        new: &PendingBootVolume,
    ) -> Result<(), Refusal> {
        // This request has not listed the volumes that an earlier, failed attempt was to delete, and they may be the only good ones.
        if let Detail::Instance(detail) = &mut object.detail {
            detail.replaced.clear();
        }
        self.replace_volumes(object, new.clone())
    }

    pub(crate) fn replace_volumes(&mut self, object: Object, new: PendingBootVolume) -> Result<(), Refusal> {
        object.check_not_protected()?;
        self.reserve_volume(&object, &new.volume, true)?;
        new.data_volumes.iter().try_for_each(|data| self.reserve_volume(&object, &data.volume, false))?;
        let stays_off = object.runs_only_for_rescue();
        self.change_offline(object, |change| {
            change.boot_volume = Some(new);
            change.start &= !stays_off;
        })
    }

    /// Binds a new volume to the host of the instance `object`.
    fn reserve_volume(&mut self, object: &Object, volume: &Urn, is_boot: bool) -> Result<(), Refusal> {
        let mut new = (*self.expect(volume)?).clone();
        let is_unused =
            !new.is_deleting() && new.placement().is_none() && self.state.referrers(volume).next().is_none();
        let (Spec::BlockStorage(spec), true) = (&new.spec, is_unused) else {
            return Err(Refusal::conflict(message!(
                "rebuild.used-volume",
                "{volume} is not a new, unused volume"
            )));
        };
        if let Some(host) = object.placement().map(|placement| placement.host.clone()) {
            if !self.has_space(&SpaceRequest::of(new.pool(), spec.size_gb), &host)? {
                let (size_gb, instance) = (spec.size_gb, &object.urn);
                return Err(Refusal::conflict(match is_boot {
                    true => message!(
                        "rebuild.no-space",
                        "not enough free space for a new boot volume of {size_gb} GB on the host of {instance}; delete other volumes or \
                         snapshots, or try again later"
                    ),
                    false => message!(
                        "restore.no-space",
                        "not enough free space for the restored volumes beside the present ones on the host of {instance}; restore the \
                         backup as a new instance instead"
                    ),
                }));
            }
            self.assign_volume(&mut new, &host);
            self.write(new);
        }
        Ok(())
    }

    /// Relates a PUT that changes the devices of an instance to its unfinished work.
    pub(super) fn admit_changed_devices(
        &self,
        object: &mut Object,
        new: &InstanceSpec,
        old: &InstanceSpec,
    ) -> Result<(), Refusal> {
        let attached: Vec<Urn> = self.state.targets(object, Kind::BlockStorage).collect();
        if new.boot_volume != old.boot_volume
            || object.pending_volumes().any(|pending| attached.contains(pending))
        {
            self.state.check_conflicts(Operation::ChangeBootVolume, object)?;
        }
        let may_run = is_on(object) || self.is_stopped_by_drain(object);
        if let Some(volume) = self.state.incomplete_volumes(object).next().filter(|_| may_run) {
            return Err(Refusal::incomplete(&volume.urn));
        }
        if new.data_volumes != old.data_volumes {
            self.state.check_conflicts(Operation::ChangeDataVolumes, object)?;
        }
        if new.primary_nic_ref != old.primary_nic_ref || new.additional_nic_refs != old.additional_nic_refs {
            self.state.check_conflicts(Operation::ChangeNics, object)?;
        }
        // Detaching a volume that cannot be restored makes the instance ready, which must not delete the data that it was to replace.
        let stored = self
            .state
            .get(&object.urn)
            .filter(|_| self.state.core.version >= ClusterVersion::WITH_RESTORES_IN_PLACE);
        if let (Some(stored), Detail::Instance(instance)) = (stored, &mut object.detail)
            && self.state.targets(stored, Kind::BlockStorage).any(|volume| !attached.contains(&volume))
        {
            instance.replaced.clear();
        }
        Ok(())
    }

    /// Records a change, and makes it at once if the guest is off. Otherwise the guest is stopped first.
    fn change_offline(
        &mut self,
        mut object: Object,
        record: impl FnOnce(&mut PendingChange),
    ) -> Result<(), Refusal> {
        let must_stop = is_on(&object) && object.placement().is_some();
        let Detail::Instance(instance) = &mut object.detail else { return Ok(()) };
        let start = must_stop && instance.power.on;
        let change =
            instance.pending.get_or_insert_with(|| Box::new(PendingChange { start, ..Default::default() }));
        record(change);
        let start = change.start;
        if must_stop { self.set_power(object, start, false) } else { self.finish_change(object) }
    }

    /// Makes the pending change of an instance whose guest is off, and starts it again if it is to run.
    pub(crate) fn finish_change(&mut self, mut object: Object) -> Result<(), Refusal> {
        let old_boot =
            self.state.linked(&object, Kind::BlockStorage).next().map(|old| (old.uid, is_pristine(old)));
        let (mut delete_now, is_windows) = (None, object.profile().is_windows());
        let attached: Vec<Uuid> =
            self.state.linked(&object, Kind::BlockStorage).skip(1).map(|volume| volume.uid).collect();
        let (Spec::Instance(spec), Detail::Instance(instance)) = (&mut object.spec, &mut object.detail)
        else {
            return Ok(());
        };
        let Some(change) = instance.pending.take() else { return Ok(()) };
        debug_assert_eq!(instance.power_state, PowerState::Off);
        if let (Some(size), Some(hardware)) = (change.size, &mut instance.hardware) {
            (hardware.vcpus, hardware.memory_mib) = (size.vcpus, size.memory_mib);
        }
        if let Some(new) = &change.boot_volume {
            Arc::make_mut(spec).boot_volume.device_ref = Reference::new(new.volume.resource());
            instance.seed_unread = false;
            // The system that needed the repair is gone.
            instance.rescue = None;
            if let Some((uid, is_pristine)) = old_boot.filter(|_| new.delete_old) {
                if is_pristine { delete_now = Some(uid) } else { instance.replaced.push(uid) }
            }
            for data in &new.data_volumes {
                let position = attached.iter().position(|uid| Some(*uid) == data.replaces);
                self.switch_data_volume(Arc::make_mut(spec), instance, data, position);
            }
            let is_restored = self
                .state
                .get(&new.volume)
                .is_some_and(|volume| volume.extensions.contains_key(RESTORED_FROM));
            match new.guest {
                Some(guest) => instance.reinitialized = guest.reinitialized,
                // The users of the old system could read its initial password, which is derived from the instance-id.
                None if is_windows && !is_restored => instance.renew_instance_id(),
                None => {}
            }
            if let Some(host) = instance.work.placement().map(|placement| placement.host.clone()) {
                self.bind_devices(&mut object, &host)?;
            }
        }
        let object = self.advance_generation(object);
        if change.start && !self.state.is_suspended(object.urn.tenant()) {
            self.set_power((*object).clone(), true, false)?;
        }
        self.delete_replaced(delete_now);
        Ok(())
    }

    /// Attaches `new` in place of the data volume at `position`, or else after the others.
    fn switch_data_volume(
        &self,
        spec: &mut InstanceSpec,
        instance: &mut InstanceDetail,
        new: &PendingDataVolume,
        position: Option<usize>,
    ) {
        let (disks, device_ref) =
            (spec.data_volumes.get_or_insert_default(), Reference::new(new.volume.resource()));
        let Some(disk) = position.and_then(|position| disks.get_mut(position)) else {
            return disks.push(VolumeReference { device_ref, bus: None });
        };
        disk.device_ref = device_ref;
        instance.replaced.extend(new.replaces.filter(|_| new.delete_old));
        // The new volume takes over the slot, so the guest finds it under the same device name.
        let mut slots = instance.hardware.iter_mut().flat_map(|hardware| &mut hardware.disks);
        if let Some((slot, volume)) =
            slots.find(|disk| Some(disk.volume) == new.replaces).zip(self.state.get(&new.volume))
        {
            slot.volume = volume.uid;
        }
    }

    /// Deletes replaced volumes. One that was protected, attached or snapshotted in the meantime stays.
    pub(super) fn delete_replaced(&mut self, volumes: impl IntoIterator<Item = Uuid>) {
        for uid in volumes {
            let volume =
                self.state.by_uid(uid).filter(|volume| volume.is_deleting() || !volume.is_protected());
            let Some(urn) = volume.map(|volume| volume.urn.clone()) else { continue };
            if self.delete_resource(urn.clone()).is_ok()
                && self.state.core.version >= ClusterVersion::WITH_RESTORES_IN_PLACE
            {
                self.unschedule(&urn);
            }
        }
    }

    /// Removes a replaced volume from the backup schedules that also list its successor.
    fn unschedule(&mut self, old: &Urn) {
        let state = self.state.clone();
        let is_successor = |volume: &Object| {
            volume.urn != *old && predecessors(&volume.annotations).any(|name| name == old.name())
        };
        for schedule in state.collection(&old.sibling(Kind::BackupSchedule, "")) {
            let mut changed = (**schedule).clone();
            if let Spec::BackupSchedule(spec) = &mut changed.spec {
                Arc::make_mut(spec).block_storage_refs.retain(|listed| {
                    state.resolve(listed, Kind::BlockStorage, &schedule.urn).as_ref() != Ok(old)
                });
            }
            if changed.spec != schedule.spec && state.linked(schedule, Kind::BlockStorage).any(is_successor) {
                changed.count_request(self.now);
                self.write(changed);
            }
        }
    }
}

/// Returns whether a volume holds nothing but its image, because no host has created it yet.
fn is_pristine(volume: &Object) -> bool {
    matches!(&volume.spec, Spec::BlockStorage(spec) if spec.source_image_ref.is_some())
        && volume.work().is_some_and(|work| work.placement().is_none())
}
