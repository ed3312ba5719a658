//! Reads the configuration of a Proxmox guest, from `/etc/pve/qemu-server` or from a backup. Snapshots and pending changes are ignored.

use std::collections::BTreeMap;

use crate::Result;
use crate::guest::{
    Bus, Disk, DiskFormat, FileReference, Guest, LOCAL_CLOCK, Nic, RAW_DEVICE, SUSPENDED_STATE, number,
};

#[cfg(test)]
mod tests;

/// The kinds of drives, in the order in which Proxmox boots them by default.
const BUSES: [(&str, Bus); 4] =
    [("ide", Bus::Ide), ("scsi", Bus::Scsi), ("virtio", Bus::Virtio), ("sata", Bus::Sata)];

const NIC_MODELS: [&str; 6] = ["virtio", "e1000", "vmxnet3", "rtl8139", "ne2k", "pcnet"];

/// Settings that an instance has no equivalent of, by their key without its number.
const SETTINGS: [(&str, &str); 15] = [
    ("hostpci", "the PCI device"),
    ("usb", "the USB device"),
    ("parallel", "the parallel port"),
    ("audio", "the sound card"),
    ("virtiofs", "the shared directory"),
    ("ivshmem", "the shared memory"),
    ("unused", "the detached disk"),
    ("watchdog", "the setting"),
    ("args", "the QEMU arguments in"),
    ("hookscript", "the setting"),
    ("affinity", "the setting"),
    ("hugepages", "the setting"),
    ("cpulimit", "the setting"),
    ("amd-sev", "the memory encryption"),
    ("startup", "the start order in"),
];

/// The current settings of a guest.
struct Config<'a>(BTreeMap<&'a str, Properties<'a>>);

/// A value of the form `local:vm-1-disk-0,size=4G`.
#[derive(Clone, Copy, Default)]
struct Properties<'a>(&'a str);

impl<'a> Properties<'a> {
    /// Returns a named property; empty if it is absent.
    fn get(self, key: &str) -> &'a str {
        self.0
            .split(',')
            .find_map(|property| property.trim().strip_prefix(key)?.strip_prefix('='))
            .unwrap_or_default()
    }

    /// Returns the main property, whose name is optional.
    fn main(self, keys: &[&str]) -> &'a str {
        let named = keys.iter().map(|key| self.get(key)).find(|value| !value.is_empty());
        named
            .or_else(|| self.0.split(',').find(|property| !property.contains('=')))
            .unwrap_or_default()
            .trim()
    }
}

impl<'a> Config<'a> {
    fn get(&self, key: &str) -> Properties<'a> {
        self.0.get(key).copied().unwrap_or_default()
    }

    fn number<T: std::str::FromStr>(&self, key: &str, default: T) -> Result<T> {
        self.0.get(key).map_or(Ok(default), |value| number(key, value.main(&["current"])))
    }

    /// Returns the settings `prefix0`, `prefix1` and so on, in that order.
    fn numbered(&self, prefix: &str) -> impl Iterator<Item = (&'a str, Properties<'a>)> {
        let entries = self
            .0
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(prefix)?.parse().ok()?, (*key, *value))));
        entries.collect::<BTreeMap<u32, _>>().into_values()
    }
}

fn boolean(text: &str) -> Option<bool> {
    match &*text.to_lowercase() {
        "1" | "on" | "yes" | "true" => Some(true),
        "0" | "off" | "no" | "false" => Some(false),
        _ => None,
    }
}

pub(crate) fn parse(text: &str) -> Result<Guest> {
    let current = text
        .lines()
        .map(str::trim)
        .take_while(|line| !line.starts_with('['))
        .filter(|line| !line.starts_with('#'));
    let config = Config(
        current
            .filter_map(|line| line.split_once(':'))
            .map(|(key, value)| (key, Properties(value.trim())))
            .collect(),
    );
    if config.0.contains_key("rootfs") {
        return Err("it describes a container, which has no kernel or boot loader".to_owned());
    }
    if !["smbios1", "memory", "cores", "scsihw", "ostype", "boot", "bootdisk"]
        .iter()
        .any(|key| config.0.contains_key(key))
    {
        return Err(
            "it is not an OVF descriptor, a VMX file, a Proxmox configuration or a libvirt domain".to_owned()
        );
    }
    if !["", "x86_64"].contains(&config.get("arch").0) {
        return Err(format!("its architecture is {}, but only x86_64 is supported", config.get("arch").0));
    }
    let (efi, tpm) = (config.0.get("efidisk0").copied(), config.0.get("tpmstate0").copied());
    let mut guest = Guest {
        name: config.get("name").0.to_owned(),
        vcpus: config.number(
            "vcpus",
            config.number::<u32>("cores", 1)?.saturating_mul(config.number("sockets", 1)?),
        )?,
        memory_mib: config.number("memory", 512)?,
        uefi: config.get("bios").0 == "ovmf",
        secure_boot: efi.is_some_and(|efi| boolean(efi.get("pre-enrolled-keys")) == Some(true)),
        is_windows: config.get("ostype").0.starts_with('w'),
        has_tpm: tpm.is_some(),
        smbios_uuid: config.get("smbios1").get("uuid").parse().ok(),
        // The older store belongs to OVMF's 2 MB build, and the default version of a TPM is 1.2.
        uefi_variables: efi.filter(|efi| efi.get("efitype") == "4m").map(|efi| volume("efidisk0", efi)),
        tpm_state: tpm.filter(|tpm| tpm.get("version") == "v2.0").map(|tpm| volume("tpmstate0-backup", tpm)),
        ..Guest::default()
    };
    add_disks(&mut guest, &config);
    add_nics(&mut guest, &config);
    for key in config.0.keys() {
        let setting =
            SETTINGS.iter().find(|(kind, _)| *kind == key.trim_end_matches(|one: char| one.is_ascii_digit()));
        guest.dropped.extend(setting.map(|(_, description)| format!("{description} {key}")));
    }
    let smbios = config.get("smbios1").0;
    let losses = [
        (boolean(config.get("localtime").0).unwrap_or(guest.is_windows), LOCAL_CLOCK),
        (config.0.contains_key("vmstate"), SUSPENDED_STATE),
        (config.0.contains_key("parent"), "its snapshots: only the current state is imported"),
        (!config.get("machine").0.contains("q35"), "the machine type i440fx: it becomes q35"),
        (config.get("cpu").main(&["cputype"]) == "host", "host CPU passthrough and nested virtualisation"),
        (
            smbios.split(',').any(|field| !field.is_empty() && !field.starts_with("uuid=")),
            "its SMBIOS strings",
        ),
    ];
    guest.dropped.extend(losses.into_iter().filter(|(applies, _)| *applies).map(|(_, loss)| loss.to_owned()));
    Ok(guest)
}

/// Returns the reference to the volume of a drive, whose name in backups is `device`.
fn volume(device: &str, drive: Properties<'_>) -> FileReference {
    let id = drive.main(&["file", "volume"]);
    let path = id.split_once(':').map_or(id, |(_, path)| path);
    // These are the names that proxmox-backup-client and vma restore a drive to. They are unambiguous, unlike those of volumes.
    let mut names = vec![format!("drive-{device}.img"), format!("disk-drive-{device}.raw")];
    let own = FileReference::at(path).names;
    names.extend(
        own.iter().cloned().chain(own.iter().flat_map(|name| [format!("{name}.raw"), format!("{name}.img")])),
    );
    let backup_device = Some(format!("drive-{device}"));
    FileReference {
        location: id.to_owned(),
        names,
        format: DiskFormat::ByExtension,
        backup_device,
        ..FileReference::default()
    }
}

/// Parses a size such as `32G` or `1.5T`. Returns 0 for any other text, because the size of the file is what counts.
fn size_bytes(text: &str) -> u64 {
    let (digits, unit) =
        text.split_at(text.find(|one: char| one.is_ascii_alphabetic()).unwrap_or(text.len()));
    let Some(power) = ["", "K", "M", "G", "T"].iter().position(|known| *known == unit) else { return 0 };
    digits
        .split('.')
        .next()
        .and_then(|whole| whole.parse::<u64>().ok())
        .unwrap_or(0)
        .saturating_mul(1 << (10 * power))
}

fn add_disks(guest: &mut Guest, config: &Config<'_>) {
    let is_virtio_scsi = config.get("scsihw").0.starts_with("virtio-scsi");
    for (prefix, bus) in BUSES {
        let bus = if bus == Bus::Scsi && is_virtio_scsi { Bus::VirtioScsi } else { bus };
        for (label, drive) in config.numbered(prefix) {
            let capacity_bytes = size_bytes(drive.get("size"));
            let file = FileReference { raw_bytes: Some(capacity_bytes), ..volume(label, drive) };
            let id = file
                .location
                .rsplit(['/', ':'])
                .next()
                .and_then(|name| name.split('.').next()?.strip_prefix("vm-")?.strip_suffix("-cloudinit"));
            if id.is_some_and(|id| id.parse::<u32>().is_ok()) {
                guest.dropped.push(format!("the cloud-init drive {label}, with its addresses and keys"));
                continue;
            }
            if drive.get("media") == "cdrom" || ["cdrom", "none"].contains(&&*file.location) {
                guest.dropped.push(format!("the CD-ROM drive {label}"));
                continue;
            }
            let obstacle = if boolean(drive.get("backup")) == Some(false) {
                Some("it is excluded from backups (backup=0)")
            } else {
                file.location.starts_with("/dev/").then_some(RAW_DEVICE)
            };
            guest.disks.push(Disk {
                label: label.to_owned(),
                bus,
                capacity_bytes,
                file: Some(file),
                serial: drive.get("serial").to_owned(),
                obstacle: obstacle.map(str::to_owned),
            });
        }
    }
    guest.apply_boot_order(config.get("boot").get("order").split(';').chain([config.get("bootdisk").0]));
}

fn add_nics(guest: &mut Guest, config: &Config<'_>) {
    for (label, net) in config.numbered("net") {
        // The usual form is `virtio=MAC`, but `model=virtio,macaddr=MAC` is valid too.
        let mut properties = net.0.split(',').filter_map(|property| property.split_once('='));
        let short = properties.find(|(key, _)| NIC_MODELS.iter().any(|model| key.starts_with(model)));
        let (model, mac) = short.unwrap_or((net.main(&["model"]), net.get("macaddr")));
        let network = match net.get("tag") {
            "" => net.get("bridge").to_owned(),
            tag => format!("{}.{tag}", net.get("bridge")),
        };
        let is_disconnected = boolean(net.get("link_down")) == Some(true);
        guest.add_nic(
            Nic { label: label.to_owned(), model: model.to_owned(), mac: None, network, is_disconnected },
            mac,
        );
        if boolean(net.get("firewall")) == Some(true) {
            guest.dropped.push("the rules of its firewall: security groups replace them".to_owned());
        }
        let options = ["trunks", "rate", "mtu"].into_iter().filter(|option| !net.get(option).is_empty());
        guest.dropped.extend(options.map(|option| format!("the setting {option} of {label}")));
    }
}
