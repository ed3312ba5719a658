//! Assigns an instance's disks and NICs to slots.
//!
//! A device keeps its slot while it is attached, so its address in the guest is stable. A device that a running guest holds cannot
//! be given to another instance.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::compute::PowerState;
use rempart_api::migration::MigrationCause;
use rempart_api::{ErrorCode, Kind, Urn};
use thin_vec::ThinVec;
use uuid::Uuid;

use super::Mobility as _;
use crate::core::conflicts::Operation;
use crate::core::object::{DetachingDisk, Detail, Hardware, HardwareDisk, HardwareNic, Object};
use crate::core::planted::planted;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::storage::volumes::space::SpaceRequest;

impl Tx {
    /// Checks that the host of a placed instance has space for its newly attached volumes.
    pub(super) fn check_space(&self, object: &Object, host: &str) -> Result<(), Refusal> {
        let space = SpaceRequest::of_new_volumes(&self.state, object);
        if self.has_space(&space, host)? {
            return Ok(());
        }
        Err(Refusal::conflict(message!(
            "instance.attach-no-capacity",
            "not enough free space for {} GB of additional volumes on the host of {}; attach fewer or smaller volumes, or \
             recreate the instance with all its volumes",
            space.gb(),
            object.urn
        )))
    }

    /// Binds every volume the instance names to `host`, and gives each volume and NIC its slot.
    pub(crate) fn bind_devices(&mut self, object: &mut Object, host: &str) -> Result<(), Refusal> {
        let Spec::Instance(_) = &object.spec else { return Ok(()) };
        let volumes = self.targets_of_kind(object, Kind::BlockStorage)?;
        let awaited = match &object.detail {
            Detail::Instance(instance) => instance.awaited_volumes().to_vec(),
            _ => Vec::new(),
        };
        let mut remote = Vec::new();
        for (position, volume) in volumes.iter().enumerate() {
            let is_data_volume = position > 0;
            if is_data_volume && awaited.contains(&volume.uid) {
                remote.push(volume.uid);
            } else if let Err(refusal) = self.bind_volume(volume, host, object) {
                // The leader migrates the volume to this host.
                if !(is_data_volume && self.can_migrate(volume, Some(host), MigrationCause::Attachment)) {
                    return Err(refusal);
                }
                remote.push(volume.uid);
            }
        }
        let volumes: Vec<Uuid> = volumes.iter().map(|volume| volume.uid).collect();
        let nics = self.nics_of(object)?;
        if let Detail::Instance(instance) = &mut object.detail
            && let Some(hardware) = &mut instance.hardware
        {
            let off = instance.power_state == PowerState::Off && !instance.power.on;
            let detaches = self.state.core.version >= ClusterVersion::WITH_HOT_UNPLUG;
            check_detached(hardware, &volumes, &nics, off, detaches)?;
            // A volume that is reattached before its hot-unplug completes keeps its slot.
            let mut held = hardware.clone();
            held.disks.extend(instance.leaving.iter().map(|leaving| leaving.disk));
            let (disks, nics) = assign_slots(&held, &volumes, &nics, !off);
            let changed = disks != hardware.disks || nics != hardware.nics;
            instance.changed_while_on |= !off && instance.power_state == PowerState::On && changed;
            (hardware.disks, hardware.nics) = (disks, nics);
            let is_leaving = |volume: &Uuid| !off && !volumes.contains(volume) && !awaited.contains(volume);
            let left = held.disks.iter().filter(|disk| is_leaving(&disk.volume));
            let left = left.filter_map(|disk| {
                let volume = self.state.by_uid(disk.volume)?.urn.clone();
                Some(DetachingDisk { volume, disk: *disk })
            });
            instance.leaving = left.collect();
            instance.change_awaited(|awaited| awaited.volumes = remote);
        }
        Ok(())
    }

    /// Assigns NIC slots to an instance that predates networks.
    pub(super) fn bind_nics(&self, object: &mut Object) -> Result<(), Refusal> {
        let nics = self.nics_of(object)?;
        if let Detail::Instance(instance) = &mut object.detail
            && let Some(hardware) = &mut instance.hardware
        {
            let volumes: Vec<Uuid> = hardware.disks.iter().map(|disk| disk.volume).collect();
            hardware.nics = assign_slots(hardware, &volumes, &nics, false).1;
        }
        Ok(())
    }

    /// Returns the uids of an instance's NICs, the primary one first.
    fn nics_of(&self, object: &Object) -> Result<Vec<Uuid>, Refusal> {
        if self.state.core.version < ClusterVersion::WITH_NETWORKS {
            return Ok(Vec::new());
        }
        Ok(self.targets_of_kind(object, Kind::Nic)?.iter().map(|nic| nic.uid).collect())
    }

    /// Returns the objects of one kind that an instance references, in spec order.
    fn targets_of_kind(&self, object: &Object, kind: Kind) -> Result<Vec<Arc<Object>>, Refusal> {
        let links = object.spec.links().into_iter().filter(|link| link.kind == kind);
        let target = |link| {
            let urn: Option<Urn> = self.state.target(object, &link).ok();
            urn.and_then(|urn| self.state.get(&urn).cloned())
        };
        let missing = || {
            Refusal::conflict(message!(
                "instance.dependency-gone",
                "a {} of the instance has gone",
                kind.info().name
            ))
        };
        links.map(|link| target(link).ok_or_else(missing)).collect()
    }

    fn bind_volume(&mut self, volume: &Arc<Object>, host: &str, instance: &Object) -> Result<(), Refusal> {
        let Detail::Volume(detail) = &volume.detail else { return Ok(()) };
        // A volume that migrates with this instance, or that its guest still holds, does not change hands.
        if instance.incoming().is_none() && !instance.is_detaching(&volume.urn) {
            self.state.check_conflicts(Operation::AttachVolume, volume)?;
        }
        match detail.work.placement() {
            Some(placement) if *placement.host == *host => return Ok(()),
            Some(_) if planted("disk-on-another-host") => return Ok(()),
            Some(_)
                if self.state.can_change_host(volume)
                    && SpaceRequest::of(volume.pool(), 0).check_on(&self.state, host).is_ok() => {}
            // A copy is made beside its snapshot, and can migrate only afterwards.
            Some(_)
                if detail.copied_from.is_some()
                    && !detail.work.is_provisioned()
                    && self.state.core.version >= ClusterVersion::WITH_UNFINISHED_COPIES =>
            {
                let why = message!(
                    "instance.volume-still-copied",
                    "{} is still being copied from its snapshot; attach it when that is complete",
                    volume.urn
                );
                return Err(Refusal::conflict(why).with_code(ErrorCode::NotProvisioned, []));
            }
            Some(_) => {
                return Err(Refusal::conflict(message!(
                    "instance.volume-on-other-host",
                    "{} has its data where this instance does not run; detach it, or create the instance anew",
                    volume.urn
                )));
            }
            None => {}
        }
        let mut bound = (**volume).clone();
        self.assign_volume(&mut bound, host);
        self.write(bound);
        Ok(())
    }
}

/// Refuses to detach NICs from a running guest, and also volumes before cluster version 3 (`detaches`): a device that left the spec
/// could be given to another instance.
fn check_detached(
    hardware: &Hardware,
    volumes: &[Uuid],
    nics: &[Uuid],
    off: bool,
    detaches: bool,
) -> Result<(), Refusal> {
    let refuse = |pointer: &str, device: &str| {
        let why = message!(
            "instance.detach-while-on",
            "a {device} is detached only while the instance is off; stop it first"
        );
        Err(Refusal::conflict_at(pointer, why))
    };
    if off {
        Ok(())
    } else if !detaches && hardware.disks.iter().any(|disk| !volumes.contains(&disk.volume)) {
        refuse("/spec/dataVolumes", "volume")
    } else if hardware.nics.iter().any(|nic| !nics.contains(&nic.nic)) {
        refuse("/spec/additionalNicRefs", "NIC")
    } else {
        Ok(())
    }
}

/// Returns the devices in the instance's order. Existing devices keep their slots; new ones get the lowest free slot. With `holds`
/// (the guest runs), disks that await hot-unplug keep their slots too.
fn assign_slots(
    old: &Hardware,
    volumes: &[Uuid],
    nics: &[Uuid],
    holds: bool,
) -> (Vec<HardwareDisk>, ThinVec<HardwareNic>) {
    let disks = old.disks.iter().filter(|disk| holds || volumes.contains(&disk.volume)).map(|disk| disk.slot);
    let interfaces = old.nics.iter().filter(|nic| nics.contains(&nic.nic)).map(|nic| nic.slot);
    let mut used_slots: BTreeSet<u32> = disks.chain(interfaces).collect();
    let mut free = || {
        let slot = (0..).find(|slot| !used_slots.contains(slot)).unwrap_or_default();
        used_slots.insert(slot);
        slot
    };
    let disk = |volume: &Uuid| {
        let held = old.disks.iter().find(|disk| disk.volume == *volume);
        held.copied().unwrap_or_else(|| HardwareDisk { volume: *volume, slot: free() })
    };
    let disks = volumes.iter().map(disk).collect();
    let nic = |nic: &Uuid| {
        let held = old.nics.iter().find(|held| held.nic == *nic);
        held.copied().unwrap_or_else(|| HardwareNic { nic: *nic, slot: free() })
    };
    (disks, nics.iter().map(nic).collect())
}
