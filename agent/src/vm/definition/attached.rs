//! Parses a domain's attached devices from its XML.
//!
//! For a running guest this is the live state: a disk stays listed until the guest completes its hot-unplug.

use super::{SATA_ALIAS_PREFIX, WATCHDOG_MODEL, cd_drives, pci};
use crate::desired::VolumeLimits;
use crate::disk::source::volume_of_rbd_image;
use crate::layout::volume_of_file;
use crate::vm::{Guest, GuestCd, GuestDisk, GuestNic};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use uuid::Uuid;

/// The attachable devices of a domain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AttachedDevices {
    /// Volumes and their slots.
    pub disks: BTreeMap<Uuid, u32>,
    /// Slots of disks that were attached manually. The seed has no slot.
    pub foreign_disks: BTreeSet<u32>,
    /// The volumes that are attached through a migration's overlay.
    pub overlaid: BTreeSet<Uuid>,
    /// I/O limits of the disks that have any.
    pub limits: BTreeMap<Uuid, VolumeLimits>,
    /// The image in each CD drive, even if the guest has opened its tray. Drives cannot be hot-plugged.
    pub cd_drives: Vec<Option<PathBuf>>,
    /// Whether the boot disk is on SATA and the NICs are e1000e.
    pub emulated_devices: bool,
    /// Whether it has our watchdog, which cannot be hot-plugged.
    pub watchdog: bool,
    /// Whether the guest boots a rescue system from its CD.
    pub is_rescue: bool,
    /// Taps of its network interfaces.
    pub taps: BTreeSet<String>,
    /// Taps of the interfaces whose link is down, because their hot-plug is incomplete.
    pub links_down: BTreeSet<String>,
    /// Slots of its network interfaces.
    pub nic_slots: BTreeSet<u32>,
    /// Number of slots that have a root port. Ports cannot be hot-plugged.
    pub slots: u32,
}

impl AttachedDevices {
    /// Returns the devices that `guest` has once it is defined.
    pub fn from_guest(guest: &Guest) -> Self {
        let slots = guest.disks.iter().map(|disk| disk.slot).chain(guest.nics.iter().map(|nic| nic.slot));
        let limited = guest.disks.iter().filter(|disk| !disk.limits.is_unlimited());
        Self {
            disks: guest.disks.iter().map(|disk| (disk.volume, disk.slot)).collect(),
            foreign_disks: BTreeSet::new(),
            overlaid: BTreeSet::new(),
            limits: limited.map(|disk| (disk.volume, disk.limits)).collect(),
            cd_drives: guest.cd_files(),
            emulated_devices: guest.emulated_devices,
            watchdog: guest.watchdog,
            is_rescue: guest.is_rescue,
            taps: guest.nics.iter().map(|nic| nic.tap.clone()).collect(),
            links_down: BTreeSet::new(),
            nic_slots: guest.nics.iter().map(|nic| nic.slot).collect(),
            slots: pci::ports_of(slots.max().unwrap_or_default()),
        }
    }

    /// Records a disk's current I/O limits.
    pub(crate) fn limit(&mut self, disk: &GuestDisk) {
        match disk.limits.is_unlimited() {
            true => _ = self.limits.remove(&disk.volume),
            false => _ = self.limits.insert(disk.volume, disk.limits),
        }
    }

    /// Records the new content of a CD drive.
    pub(crate) fn change_cd(&mut self, drive: u8, cd: Option<&GuestCd>) {
        if let Some(content) = self.cd_drives.get_mut(usize::from(drive)) {
            *content = cd.map(|cd| cd.file.clone());
        }
    }

    /// Records a hot-plugged NIC, whose link is down. Does nothing if the NIC is already attached.
    pub(crate) fn add_nic(&mut self, nic: &GuestNic) {
        if self.taps.insert(nic.tap.clone()) {
            self.links_down.insert(nic.tap.clone());
            self.nic_slots.insert(nic.slot);
        }
    }

    /// Parses libvirt's domain XML. Returns `None` if it does not have the expected form.
    pub fn read(document: &str) -> Option<Self> {
        let devices: Devices = devices_of(document)?;
        let slot = |address: Option<Address>| pci::slot_of_bus(hexadecimal(&address?.bus?)?);
        let (mut disks, mut overlaid, mut limits) = (BTreeMap::new(), BTreeSet::new(), BTreeMap::new());
        let (mut foreign_disks, mut cd_drives) = (BTreeSet::new(), Vec::new());
        let is_rescue = devices.disk.iter().any(|disk| disk.cd_serial() == Some(cd_drives::RESCUE_SERIAL));
        let emulated_devices = devices.disk.iter().any(|disk| disk.sata_slot().is_some());
        for disk in devices.disk {
            if disk.cd_serial().is_some_and(|serial| serial.starts_with(cd_drives::SERIAL_PREFIX)) {
                cd_drives.push(disk.source.and_then(|source| source.file).map(PathBuf::from));
                continue;
            }
            let Some(slot) = disk.sata_slot().or(slot(disk.address)) else { continue };
            let Some((volume, is_overlay)) = disk.source.and_then(Source::volume) else {
                foreign_disks.insert(slot);
                continue;
            };
            overlaid.extend(is_overlay.then_some(volume));
            let tuned = disk.iotune.unwrap_or_default();
            let limit = VolumeLimits { iops: tuned.total_iops_sec, bytes_per_second: tuned.total_bytes_sec };
            if !limit.is_unlimited() {
                limits.insert(volume, limit);
            }
            disks.insert(volume, slot);
        }
        let (mut taps, mut links_down, mut nic_slots) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for interface in devices.interface {
            let tap = interface.target.and_then(|target| target.dev);
            if interface.link.and_then(|link| link.state).is_some_and(|state| state == "down") {
                links_down.extend(tap.clone());
            }
            taps.extend(tap);
            nic_slots.extend(slot(interface.address));
        }
        let ports = devices
            .controller
            .into_iter()
            .filter(|controller| controller.kind == "pci" && !controller.is_for_gpu());
        let ports = ports.filter_map(|controller| pci::slot_of_bus(controller.index?));
        Some(Self {
            disks,
            foreign_disks,
            overlaid,
            limits,
            cd_drives,
            emulated_devices,
            // From version 9.1 on, libvirt also lists the watchdog of the chipset.
            watchdog: devices.watchdog.iter().any(|watchdog| watchdog.model == WATCHDOG_MODEL),
            is_rescue,
            taps,
            links_down,
            nic_slots,
            slots: ports.max().map_or(0, |highest| highest + 1),
        })
    }
}

/// Reads the `<devices>` of a domain. Each caller names only the elements that it needs, so that no other can fail it.
pub(super) fn devices_of<T: serde::de::DeserializeOwned>(document: &str) -> Option<T> {
    #[derive(Deserialize)]
    struct Document<T> {
        devices: T,
    }
    quick_xml::de::from_str(document).ok().map(|Document { devices }| devices)
}

#[derive(Deserialize)]
struct Devices {
    #[serde(default)]
    disk: Vec<Disk>,
    #[serde(default)]
    controller: Vec<Controller>,
    #[serde(default)]
    interface: Vec<Interface>,
    #[serde(default)]
    watchdog: Vec<Watchdog>,
}

#[derive(Deserialize)]
struct Watchdog {
    #[serde(rename = "@model")]
    model: String,
}

#[derive(Deserialize)]
struct Disk {
    source: Option<Source>,
    address: Option<Address>,
    iotune: Option<IoTune>,
    serial: Option<String>,
    #[serde(rename = "@device")]
    device: Option<String>,
    alias: Option<Alias>,
}

#[derive(Deserialize)]
struct Alias {
    #[serde(rename = "@name")]
    name: String,
}

impl Disk {
    fn sata_slot(&self) -> Option<u32> {
        self.alias.as_ref()?.name.strip_prefix(SATA_ALIAS_PREFIX)?.parse().ok()
    }

    /// Returns the serial of a CD drive. That of a volume proves nothing, because an import can choose it.
    fn cd_serial(&self) -> Option<&str> {
        self.serial.as_deref().filter(|_| self.device.as_deref() == Some("cdrom"))
    }
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct IoTune {
    total_bytes_sec: u64,
    total_iops_sec: u32,
}

#[derive(Deserialize)]
struct Source {
    #[serde(rename = "@file")]
    file: Option<String>,
    #[serde(rename = "@name")]
    name: Option<String>,
}

impl Source {
    /// Returns the volume, and whether this is its overlay.
    fn volume(self) -> Option<(Uuid, bool)> {
        match self.file {
            Some(file) => volume_of_file(&file),
            None => Some((volume_of_rbd_image(&self.name?)?, false)),
        }
    }
}

#[derive(Deserialize)]
struct Address {
    #[serde(rename = "@bus")]
    bus: Option<String>,
    #[serde(rename = "@slot")]
    slot: Option<String>,
}

#[derive(Deserialize)]
struct Controller {
    #[serde(rename = "@type")]
    kind: String,
    #[serde(rename = "@index")]
    index: Option<u32>,
    address: Option<Address>,
}

impl Controller {
    /// Returns whether this is the root port of a GPU, whose bus number would otherwise be taken for that of a slot.
    fn is_for_gpu(&self) -> bool {
        self.address.as_ref().and_then(|address| hexadecimal(address.slot.as_ref()?)) == Some(pci::GPU_DEVICE)
    }
}

fn hexadecimal(text: &str) -> Option<u32> {
    u32::from_str_radix(text.strip_prefix("0x")?, 16).ok()
}

#[derive(Deserialize)]
struct Interface {
    target: Option<Target>,
    link: Option<Link>,
    address: Option<Address>,
}

#[derive(Deserialize)]
struct Link {
    #[serde(rename = "@state")]
    state: Option<String>,
}

#[derive(Deserialize)]
struct Target {
    #[serde(rename = "@dev")]
    dev: Option<String>,
}

#[cfg(test)]
mod tests;
