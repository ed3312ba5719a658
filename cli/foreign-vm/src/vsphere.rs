//! Reads the configuration of a guest as the API of vSphere reports it.
//!
//! It is translated into the settings of a VMX file, so that both sources follow the same rules.

use std::collections::BTreeMap;

use crate::Result;
use crate::guest::{Guest, number};
use crate::vmx::{self, Settings};
use crate::xml::Element;

#[cfg(test)]
mod tests;

/// The types of disk controllers, each with its name in a VMX file.
const CONTROLLERS: [(&str, &str); 7] = [
    ("ParaVirtualSCSIController", "scsi"),
    ("VirtualLsiLogicController", "scsi"),
    ("VirtualLsiLogicSASController", "scsi"),
    ("VirtualBusLogicController", "scsi"),
    ("VirtualAHCIController", "sata"),
    ("VirtualNVMEController", "nvme"),
    ("VirtualIDEController", "ide"),
];

/// The types of other devices that a VMX file has too, each with its name there.
const DEVICES: [(&str, &str); 8] = [
    ("VirtualFloppy", "floppy"),
    ("VirtualSerialPort", "serial"),
    ("VirtualParallelPort", "parallel"),
    ("VirtualHdAudioCard", "sound"),
    ("VirtualEnsoniq1371", "sound"),
    ("VirtualPCIPassthrough", "pcipassthru"),
    ("VirtualSriovEthernetCard", "pcipassthru"),
    ("VirtualNVDIMM", "nvdimm"),
];

/// The place of a disk on its server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskLocation {
    /// The id of its datastore.
    pub datastore: String,
    /// The path of its newest descriptor, as `[DATASTORE] PATH`.
    pub descriptor: String,
    /// The end of its key in an export, such as `/ParaVirtualSCSIController0:1`.
    pub export_key: String,
    /// Whether its data is in one plain file. It is not if the disk has snapshots, or is on vSAN or a virtual volume.
    pub is_flat: bool,
}

/// Decodes the name of an object in the inventory, in which vSphere writes `/`, `\` and `%` as escapes.
pub fn display_name(name: &str) -> String {
    percent_encoding::percent_decode_str(name).decode_utf8_lossy().into_owned()
}

/// The settings, disks and NICs that have been found so far.
#[derive(Default)]
struct Translation {
    settings: BTreeMap<String, String>,
    /// By device key: the label, the device and its place.
    disks: BTreeMap<String, (String, Element, DiskLocation)>,
    nics: usize,
}

/// The names of distributed port groups, by the UUID of their switch and their key. The UUID is empty if the switch is not visible.
///
/// A key differs from the port group's managed object ID after its switch has been imported from another vCenter.
pub type PortGroupNames = BTreeMap<(String, String), String>;

/// Returns the guest with a `config`, and the places of its disks by their labels.
pub fn parse(config: &Element, networks: &PortGroupNames) -> Result<(Guest, BTreeMap<String, DiskLocation>)> {
    let hardware = config.child("hardware").ok_or("its configuration has no hardware")?;
    let boot = config.child("bootOptions").cloned().unwrap_or_default();
    let mut found = Translation::default();
    for option in config.all("extraConfig").filter(|option| option.text_of("key").starts_with("guestinfo.")) {
        found.set(option.text_of("key"), option.text_of("value"));
    }
    for (key, value) in [
        ("displayname", &*display_name(config.text_of("name"))),
        ("numvcpus", hardware.text_of("numCPU")),
        ("memsize", hardware.text_of("memoryMB")),
        ("guestos", &config.text_of("guestId").replace("arm_", "arm-")),
        ("virtualhw.version", config.text_of("version").trim_start_matches("vmx-")),
        ("firmware", config.text_of("firmware")),
        ("uefi.secureboot.enabled", boot.text_of("efiSecureBootEnabled")),
        ("uuid.bios", config.text_of("uuid")),
        ("vhv.enable", config.text_of("nestedHVEnabled")),
    ] {
        found.set(key, value);
    }
    let devices: BTreeMap<&str, &Element> =
        hardware.all("device").map(|device| (device.text_of("key"), device)).collect();
    for device in devices.values() {
        found.add_device(device, devices.get(device.text_of("controllerKey")).copied(), networks)?;
    }
    let order = boot
        .all("bootOrder")
        .filter_map(|entry| Some(found.disks.get(entry.text_of("deviceKey"))?.0.clone()));
    found.set("bios.hddorder", &Vec::from_iter(order).join(","));

    let settings: Settings =
        found.settings.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
    let mut guest = vmx::parse(&settings)?;
    let by_label: BTreeMap<_, _> =
        found.disks.into_values().map(|(label, device, place)| (label, (device, place))).collect();
    for disk in &mut guest.disks {
        let Some((device, place)) = by_label.get(&disk.label) else { continue };
        disk.capacity_bytes =
            number::<u64>("disk size", device.text_of("capacityInKB"))?.saturating_mul(1024);
        if !device.descendants("keyId").is_empty() {
            disk.obstacle = Some("it is encrypted; remove the encryption in vSphere first".to_owned());
        } else if !place.is_flat
            && disk.obstacle.is_none()
            && (guest.has_tpm || config.child("keyId").is_some())
        {
            let why = "it needs an export, which vSphere refuses for a guest with a TPM or encryption; delete its snapshots, or move it to VMFS or NFS";
            disk.obstacle = Some(why.to_owned());
        }
    }
    guest.finish()?;
    Ok((guest, by_label.into_iter().map(|(label, (_, place))| (label, place)).collect()))
}

impl Translation {
    fn set(&mut self, key: &str, value: &str) {
        // In a VMX file, this character begins an escape.
        self.settings.insert(key.to_owned(), value.replace('|', "|7C"));
    }

    fn add_device(
        &mut self,
        device: &Element,
        controller: Option<&Element>,
        networks: &PortGroupNames,
    ) -> Result<()> {
        let (kind, key) = (device.attribute("type"), device.text_of("key"));
        match DEVICES.iter().find(|(known, _)| *known == kind) {
            // The last three digits of a key number the devices of one type.
            Some((_, name)) => {
                self.set(&format!("{name}{}.present", number::<u32>("device key", key)? % 1000), "true")
            }
            None if kind == "VirtualTPM" => self.set("vtpm.present", "true"),
            None if kind == "VirtualDisk" || kind == "VirtualCdrom" => self.add_drive(device, controller)?,
            None if device.child("macAddress").or(device.child("addressType")).is_some() => {
                self.add_nic(device, networks);
            }
            None => {}
        }
        Ok(())
    }

    fn add_drive(&mut self, device: &Element, controller: Option<&Element>) -> Result<()> {
        let known = controller.and_then(|own| {
            Some((own, CONTROLLERS.iter().find(|(kind, _)| *kind == own.attribute("type"))?))
        });
        let (controller, (kind, bus)) = known.ok_or("it has a drive on an unknown type of controller")?;
        let position = number::<u32>("bus number", controller.text_of("busNumber"))?;
        let unit = number::<u32>("unit number", device.text_of("unitNumber"))?;
        let (label, backing) =
            (format!("{bus}{position}:{unit}"), device.child("backing").cloned().unwrap_or_default());
        let device_type = match (device.attribute("type"), backing.attribute("type")) {
            ("VirtualCdrom", _) => "cdrom",
            (_, backed_by) if backed_by.contains("RawDisk") || backed_by.contains("PMem") => "rawdisk",
            _ => "disk",
        };
        let sharing = if backing.text_of("sharing") == "sharingMultiWriter" { "multi-writer" } else { "" };
        self.set(
            &format!("{bus}{position}.sharedbus"),
            controller.text_of("sharedBus").trim_end_matches("Sharing"),
        );
        for (key, value) in [
            ("present", "true"),
            ("devicetype", device_type),
            ("filename", backing.text_of("fileName")),
            ("sharing", sharing),
            ("mode", backing.text_of("diskMode")),
        ] {
            self.set(&format!("{label}.{key}"), value);
        }
        let place = DiskLocation {
            datastore: backing.text_of("datastore").to_owned(),
            descriptor: backing.text_of("fileName").to_owned(),
            export_key: format!("/{kind}{position}:{unit}"),
            is_flat: backing.attribute("type") == "VirtualDiskFlatVer2BackingInfo"
                && backing.child("parent").is_none()
                && backing.text_of("backingObjectId").is_empty(),
        };
        self.disks.insert(device.text_of("key").to_owned(), (label, device.clone(), place));
        Ok(())
    }

    fn add_nic(&mut self, device: &Element, networks: &PortGroupNames) {
        let backing = device.child("backing").cloned().unwrap_or_default();
        let port = backing.child("port").cloned().unwrap_or_default();
        let key = port.text_of("portgroupKey");
        let in_switch = |switch: &str| networks.get(&(switch.to_owned(), key.to_owned()));
        let named =
            in_switch(port.text_of("switchUuid")).or_else(|| in_switch("")).map_or(key, String::as_str);
        let network = [backing.text_of("deviceName"), named, backing.text_of("opaqueNetworkId")].concat();
        for (setting, value) in [
            ("present", "true"),
            ("virtualdev", device.attribute("type").trim_start_matches("Virtual")),
            ("address", device.text_of("macAddress")),
            ("networkname", &display_name(&network)),
            ("startconnected", device.child("connectable").map_or("", |link| link.text_of("startConnected"))),
        ] {
            self.set(&format!("ethernet{}.{setting}", self.nics), value);
        }
        self.nics += 1;
    }
}
