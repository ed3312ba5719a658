//! Reads the configuration file of a VMware guest. An OVF descriptor from VMware embeds some of the same settings.

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::Result;
use crate::guest::{
    Bus, Disk, FileReference, Guest, LOCAL_CLOCK, NESTED_VIRTUALISATION, Nic, RAW_DEVICE, SHARED_DISK,
    SUSPENDED_STATE, number,
};

#[cfg(test)]
mod tests;

/// The kinds of controllers, in the order in which their disks are taken for the boot disk.
const BUSES: [(&str, Bus); 4] =
    [("scsi", Bus::Scsi), ("sata", Bus::Sata), ("nvme", Bus::Nvme), ("ide", Bus::Ide)];

/// Devices that an instance cannot have, by their name without its number.
const DEVICES: [(&str, &str); 7] = [
    ("floppy", "floppy drive"),
    ("serial", "connection of the serial port"),
    ("parallel", "parallel port"),
    ("sound", "sound card"),
    ("pcipassthru", "PCI device"),
    ("nvdimm", "persistent memory"),
    ("sharedfolder", "shared folder"),
];

/// The first hardware version whose SMBIOS declares the first three fields of the UUID to be little-endian.
const LITTLE_ENDIAN_UUID_VERSION: u32 = 13;

/// VMware's settings, by their keys in lower case.
#[derive(Debug, Default)]
pub(crate) struct Settings(BTreeMap<String, String>);

impl<'a> FromIterator<(&'a str, &'a str)> for Settings {
    fn from_iter<T: IntoIterator<Item = (&'a str, &'a str)>>(pairs: T) -> Settings {
        Settings(pairs.into_iter().map(|(key, value)| (key.trim().to_lowercase(), unescape(value))).collect())
    }
}

impl Settings {
    /// Parses lines of the form `key = "value"`. Returns `None` for a text that is not a VMX file.
    pub(crate) fn parse(text: &str) -> Option<Settings> {
        let settings = Settings::of_lines(text);
        ["config.version", "virtualhw.version", "encryption.keysafe"]
            .iter()
            .any(|key| settings.has(key))
            .then_some(settings)
    }

    pub(crate) fn of_lines(text: &str) -> Settings {
        let pairs = text
            .lines()
            .filter(|line| !line.trim_start().starts_with('#'))
            .filter_map(|line| line.split_once('='));
        let unquoted = pairs.map(|(key, value)| match value.trim().strip_prefix('"') {
            Some(quoted) => (key, quoted.split('"').next().unwrap_or(quoted)),
            None => (key, value.split('#').next().unwrap_or(value).trim()),
        });
        unquoted.collect()
    }

    /// Returns a value; empty if it is absent.
    pub(crate) fn get(&self, key: &str) -> &str {
        self.0.get(key).map_or("", String::as_str)
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        !self.get(key).is_empty()
    }

    pub(crate) fn is(&self, key: &str, value: &str) -> bool {
        self.get(key).eq_ignore_ascii_case(value)
    }

    /// Returns the names of the devices that are present.
    fn devices(&self) -> impl Iterator<Item = &str> {
        self.0.keys().filter(|key| self.is(key, "true")).filter_map(|key| key.strip_suffix(".present"))
    }

    /// Adds the settings that a VMX file and an OVF descriptor share, under either of their names.
    pub(crate) fn add_platform(&self, guest: &mut Guest, hardware_version: u32) {
        let is_on = |keys: [&str; 2]| keys.iter().any(|key| self.is(key, "true"));
        guest.uefi |= self.is("firmware", "efi");
        guest.secure_boot |= is_on(["uefi.secureboot.enabled", "bootoptions.efisecurebootenabled"]);
        guest.has_tpm |= self.is("vtpm.present", "true");
        let uuid = ["uuid.bios", "uuid"]
            .iter()
            .find_map(|key| Uuid::try_parse(&self.get(key).replace([' ', '-'], "")).ok());
        // VMware puts these bytes into SMBIOS as they are, so a recent guest sees the first three fields reversed.
        let is_reversed = hardware_version >= LITTLE_ENDIAN_UUID_VERSION;
        guest.smbios_uuid =
            uuid.map(|uuid| if is_reversed { Uuid::from_bytes_le(uuid.into_bytes()) } else { uuid });
        let losses = [
            (is_on(["vhv.enable", "nestedhvenabled"]), NESTED_VIRTUALISATION),
            (self.has("checkpoint.vmstate"), SUSPENDED_STATE),
            (
                ["userdata", "metadata", "ovfenv", "ignition.config.data"]
                    .iter()
                    .any(|key| self.has(&format!("guestinfo.{key}"))),
                "its guestinfo settings, which only VMware Tools can read",
            ),
        ];
        guest
            .dropped
            .extend(losses.into_iter().filter(|(applies, _)| *applies).map(|(_, loss)| loss.to_owned()));
    }
}

/// Decodes `|22` and the like, with which VMware writes quotes and other special bytes.
fn unescape(value: &str) -> String {
    let encoded = value.replace('%', "%25").replace('|', "%");
    percent_encoding::percent_decode_str(&encoded).decode_utf8_lossy().into_owned()
}

/// Returns whether VMware's or VirtualBox's name of a system means Windows.
pub(crate) fn is_windows(system: &str) -> bool {
    let system = system.to_lowercase();
    system.starts_with("win") || system.starts_with("longhorn") || system.contains("windows")
}

pub(crate) fn parse(settings: &Settings) -> Result<Guest> {
    if settings.has("encryption.keysafe") && !settings.has("memsize") {
        return Err("it is encrypted; remove the encryption in VMware first".to_owned());
    }
    if settings.get("guestos").starts_with("arm-") {
        return Err("its architecture is ARM, but only x86_64 is supported".to_owned());
    }
    let mut guest = Guest {
        name: settings.get("displayname").to_owned(),
        vcpus: if settings.has("numvcpus") { number("numvcpus", settings.get("numvcpus"))? } else { 1 },
        memory_mib: number("memSize", settings.get("memsize"))?,
        is_windows: is_windows(settings.get("guestos")),
        ..Guest::default()
    };
    settings.add_platform(&mut guest, settings.get("virtualhw.version").parse().unwrap_or(0));
    add_disks(&mut guest, settings);
    add_nics(&mut guest, settings);
    for name in settings.devices() {
        let kind =
            DEVICES.iter().find(|(kind, _)| *kind == name.trim_end_matches(|one: char| one.is_ascii_digit()));
        guest.dropped.extend(kind.map(|(_, description)| format!("the {description} {name}")));
    }
    guest.dropped.extend(guest.is_windows.then(|| LOCAL_CLOCK.to_owned()));
    Ok(guest)
}

fn add_disks(guest: &mut Guest, settings: &Settings) {
    let address = |name: &str| {
        let (position, numbers) =
            (0..).zip(BUSES).find_map(|(position, (bus, _))| Some((position, name.strip_prefix(bus)?)))?;
        let (controller, unit) = numbers.split_once(':')?;
        Some((position, controller.parse::<u32>().ok()?, unit.parse::<u32>().ok()?))
    };
    let drives: BTreeMap<(usize, u32, u32), &str> =
        settings.devices().filter_map(|name| Some((address(name)?, name))).collect();
    for ((position, controller, _), label) in drives {
        let (kind, bus) = BUSES[position];
        if settings.is(&format!("{kind}{controller}.present"), "false") {
            continue;
        }
        let setting = |key: &str| settings.get(&format!("{label}.{key}")).to_lowercase();
        let device = setting("devicetype");
        if device.contains("cdrom") || setting("filename").ends_with(".iso") {
            guest.dropped.push(format!("the CD-ROM drive {label}"));
            continue;
        }
        let is_bus_shared = ["physical", "virtual"]
            .iter()
            .any(|mode| settings.is(&format!("{kind}{controller}.sharedbus"), mode));
        let obstacle = if ["scsi-passthru", "rawdisk"].iter().any(|raw| device.starts_with(raw)) {
            Some(RAW_DEVICE)
        } else if setting("sharing") == "multi-writer" || is_bus_shared {
            Some(SHARED_DISK)
        } else {
            None
        };
        if setting("mode").ends_with("nonpersistent") {
            guest.dropped.push(format!("the non-persistent mode of disk {label}: its changes are now kept"));
        }
        let file = Some(FileReference::at(settings.get(&format!("{label}.filename"))));
        guest.disks.push(Disk {
            label: label.to_owned(),
            bus,
            file,
            obstacle: obstacle.map(str::to_owned),
            ..Disk::default()
        });
    }
    guest.apply_boot_order(settings.get("bios.hddorder").to_lowercase().split(',').map(str::trim));
}

fn add_nics(guest: &mut Guest, settings: &Settings) {
    let numbered = |name| Some((str::strip_prefix(name, "ethernet")?.parse::<u32>().ok()?, name));
    for label in settings.devices().filter_map(numbered).collect::<BTreeMap<_, _>>().into_values() {
        let first = |keys: &[&str]| {
            keys.iter()
                .map(|key| settings.get(&format!("{label}.{key}")))
                .find(|value| !value.is_empty())
                .unwrap_or_default()
        };
        // A generated address stays in the file when a static one replaces it, and the reverse.
        let is_static = first(&["addresstype"]).eq_ignore_ascii_case("static");
        let mac = first(if is_static {
            &["address", "generatedaddress"]
        } else {
            &["generatedaddress", "address"]
        });
        let nic = Nic {
            label: label.to_owned(),
            model: Some(first(&["virtualdev"]))
                .filter(|model| !model.is_empty())
                .unwrap_or("vlance")
                .to_owned(),
            mac: None,
            network: first(&["networkname", "dvs.portgroupid", "opaquenetwork.id", "vnet", "connectiontype"])
                .to_owned(),
            is_disconnected: first(&["startconnected"]).eq_ignore_ascii_case("false"),
        };
        guest.add_nic(nic, mac);
    }
}
