//! Translates an instance in the ledger into the hypervisor's description of its guest.

use super::HostContext;
use crate::desired::{Cd, Hardware, Nic};
use crate::disk::source::{DiskSource, RbdAccess};
use crate::ledger::{InstanceRecord, LedgerSnapshot};
use crate::vm::{Firmware, Guest, GuestCd, GuestDisk, GuestNic};
use std::collections::BTreeMap;
use uuid::Uuid;

/// The first hardware revision with multiqueue NICs, an I/O thread and free page reporting.
const TUNED_REVISION: u32 = 1;
/// Each queue of a NIC costs the host a kernel thread and two file descriptors.
const MAX_NIC_QUEUES: u32 = 8;

/// Builds the hypervisor's description of a guest. Returns `None` for an instance without hardware, which is being removed.
pub fn guest(
    host: &HostContext,
    ledger: &LedgerSnapshot,
    record: &InstanceRecord,
    in_ceph: &BTreeMap<Uuid, RbdAccess>,
) -> Option<Guest> {
    let (instance, data) = (&record.instance, &host.data);
    let hardware = instance.hardware.as_ref()?;
    let disks = hardware.disks.iter().map(|disk| {
        let volume = ledger.volumes.get(&disk.volume).map(|record| &record.volume);
        GuestDisk {
            volume: disk.volume,
            source: in_ceph
                .get(&disk.volume)
                .cloned()
                .map_or_else(|| DiskSource::File(data.volume_file(disk.volume)), DiskSource::Rbd),
            slot: disk.slot,
            serial: disk.serial.clone(),
            encrypted: volume.is_some_and(|volume| volume.encrypted),
            limits: volume.map(|volume| volume.limits).unwrap_or_default(),
        }
    });
    let nics = hardware.nics.iter().filter(|nic| nic.network.is_some());
    Some(Guest {
        uuid: instance.uid,
        machine: hardware.machine.clone(),
        cpu_model: hardware.cpu_model.clone(),
        cpu_features: hardware.cpu_features.clone(),
        firmware: if hardware.uefi { Firmware::Uefi } else { Firmware::Bios },
        vcpus: hardware.vcpus,
        memory_mib: hardware.memory_mib,
        disks: disks.collect(),
        nics: nics.map(|nic| guest_nic(nic, hardware, hardware.emulated_devices)).collect(),
        gpus: Vec::new(),
        cd_drives: hardware.cd_drives.iter().map(|cd| Some(guest_cd(host, cd.as_ref()?))).collect(),
        emulated_devices: hardware.emulated_devices,
        // A rescue system need not be signed, and reads the usual seed.
        windows: hardware.windows && instance.rescue.is_none(),
        is_tuned: hardware.revision >= TUNED_REVISION,
        watchdog: hardware.watchdog,
        smbios_uuid: hardware.smbios_uuid,
        is_rescue: instance.rescue.is_some(),
        seed: data.seed_file(instance.uid),
        is_seed_encrypted: instance.boot_seed().sealed.is_some(),
        serial_log_dir: instance.is_encrypted.then(|| data.serial_log_in_memory(instance.uid)),
        run_dir: data.run_dir(instance.uid),
    })
}

fn guest_cd(host: &HostContext, cd: &Cd) -> GuestCd {
    GuestCd { file: host.images.file(&cd.image), key_id: cd.encrypted.then(|| cd.image.sha256.key_id()) }
}

/// Builds the description of a NIC. `is_emulated` is separate from `hardware`, because a running guest may still have the NIC model of
/// its earlier profile.
pub(super) fn guest_nic(nic: &Nic, hardware: &Hardware, is_emulated: bool) -> GuestNic {
    let is_multiqueue = hardware.revision >= TUNED_REVISION && !is_emulated;
    GuestNic {
        tap: rempart_net::tap(nic.uid),
        mac: nic.mac.clone(),
        mtu: nic.mtu,
        slot: nic.slot,
        is_emulated,
        queues: if is_multiqueue { hardware.vcpus.min(MAX_NIC_QUEUES) } else { 1 },
    }
}
