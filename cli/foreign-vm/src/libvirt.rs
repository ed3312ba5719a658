//! Reads a libvirt domain.

use uuid::Uuid;

use crate::Result;
use crate::guest::{Bus, Disk, DiskFormat, FileReference, Guest, LOCAL_CLOCK, Nic, number};
use crate::xml::Element;

#[cfg(test)]
mod tests;

/// Devices that need no warning here: instances have an equivalent, or guests do not need them.
const EXPECTED: [&str; 16] = [
    "disk",
    "interface",
    "emulator",
    "controller",
    "serial",
    "console",
    "input",
    "graphics",
    "video",
    "memballoon",
    "rng",
    "channel",
    "audio",
    "panic",
    "iommu",
    "tpm",
];

/// Sections of a domain that an instance has no equivalent of.
const SETTINGS: [(&str, &str); 7] = [
    ("sysinfo", "its SMBIOS strings"),
    ("genid", "its VM generation ID"),
    ("cputune", "its CPU pinning and tuning"),
    ("numatune", "its NUMA tuning"),
    ("memoryBacking", "its memory backing"),
    ("launchSecurity", "its memory encryption"),
    ("commandline", "its QEMU arguments"),
];

pub(crate) fn parse(domain: &Element) -> Result<Guest> {
    if domain.name != "domain" {
        return Err(format!("its root element is <{}>, not <Envelope> or <domain>", domain.name));
    }
    let os = domain.child("os").ok_or("it has no <os>")?;
    let architecture = os.of_child("type", "arch");
    if !["", "x86_64", "i686"].contains(&architecture) {
        return Err(format!("its architecture is {architecture}, but only x86_64 is supported"));
    }
    let unit = match domain.of_child("memory", "unit") {
        "b" | "bytes" => 1,
        "KB" => 1000,
        "M" | "MiB" => 1 << 20,
        "MB" => 1_000_000,
        "G" | "GiB" => 1 << 30,
        "GB" => 1_000_000_000,
        "T" | "TiB" => 1 << 40,
        _ => 1 << 10,
    };
    let devices = domain.child("devices").ok_or("it has no <devices>")?;
    let uuid = |name| domain.text_of(name).parse::<Uuid>().ok();
    let mut guest = Guest {
        name: domain.text_of("name").to_owned(),
        vcpus: domain.text_of("vcpu").parse().unwrap_or(1),
        memory_mib: number::<u64>("<memory>", domain.text_of("memory"))?
            .saturating_mul(unit)
            .div_ceil(1 << 20),
        uefi: os.attribute("firmware") == "efi" || os.of_child("loader", "type") == "pflash",
        // Linux domains often have a TPM too, so only the enlightenments identify Windows.
        is_windows: !domain.descendants("hyperv").is_empty(),
        smbios_uuid: uuid("hwuuid").or(uuid("uuid")),
        ..Guest::default()
    };
    add_disks(&mut guest, devices)?;
    add_firmware(&mut guest, os);
    add_nics(&mut guest, devices);
    if let Some(tpm) = devices.child("tpm") {
        let is_kept =
            tpm.of_child("backend", "type") == "emulator" && tpm.of_child("backend", "version") != "1.2";
        let state =
            format!("/var/lib/libvirt/swtpm/{}/tpm2/tpm2-00.permall", uuid("uuid").unwrap_or_default());
        (guest.has_tpm, guest.tpm_state) = (true, is_kept.then(|| state_file(&state)));
    }
    let others = devices.children.iter().filter(|device| !EXPECTED.contains(&&*device.name));
    guest.dropped.extend(others.map(|device| format!("its device {}", device.name)));
    if !["", "utc"].contains(&domain.of_child("clock", "offset")) {
        guest.dropped.push(LOCAL_CLOCK.to_owned());
    }
    let chipset = os.of_child("type", "machine");
    if !chipset.is_empty() && !chipset.contains("q35") {
        guest.dropped.push(format!("the machine type {chipset}: it becomes q35"));
    }
    if domain.of_child("cpu", "mode") == "host-passthrough" {
        guest.dropped.push("host CPU passthrough and nested virtualisation".to_owned());
    }
    let settings = SETTINGS.iter().filter(|(name, _)| domain.child(name).is_some());
    guest.dropped.extend(settings.map(|(_, loss)| (*loss).to_owned()));
    Ok(guest)
}

fn state_file(path: &str) -> FileReference {
    FileReference { format: DiskFormat::ByExtension, ..FileReference::at(path) }
}

fn add_disks(guest: &mut Guest, devices: &Element) -> Result<()> {
    let mut controllers = devices.all("controller");
    let is_virtio_scsi = controllers.any(|controller| controller.attribute("model") == "virtio-scsi");
    let mut disks = Vec::new();
    for disk in devices.all("disk") {
        let (device, target) = (disk.attribute("device"), disk.of_child("target", "dev"));
        if ["cdrom", "floppy"].contains(&device) {
            guest.dropped.push(format!("the {device} {target}"));
            continue;
        }
        let source = [disk.of_child("source", "file"), disk.of_child("source", "dev")];
        let path = source.into_iter().find(|path| !path.is_empty()).unwrap_or_default();
        let obstacle = if path.is_empty() {
            Some("it is neither a local file nor a local device")
        } else if !disk.descendants("encryption").is_empty() {
            Some("it is encrypted by libvirt; decrypt it with qemu-img convert")
        } else {
            None
        };
        // Without a bus, libvirt goes by the name of the target.
        let bus = match (disk.of_child("target", "bus"), target.get(..2)) {
            ("ide", _) | ("", Some("hd")) => Bus::Ide,
            ("sata", _) => Bus::Sata,
            ("nvme", _) => Bus::Nvme,
            ("usb", _) => Bus::Usb,
            ("scsi", _) | ("", Some("sd")) if is_virtio_scsi => Bus::VirtioScsi,
            ("", Some("sd")) => Bus::Scsi,
            ("" | "virtio", _) => Bus::Virtio,
            _ => Bus::Scsi,
        };
        let flags =
            ["readonly", "shareable", "wwn", "blockio"].into_iter().filter(|flag| disk.child(flag).is_some());
        guest.dropped.extend(flags.map(|flag| format!("the setting <{flag}> of disk {target}")));
        let format =
            if disk.of_child("driver", "type") == "raw" { DiskFormat::Raw } else { DiskFormat::Detected };
        let file = FileReference { format, ..FileReference::at(path) };
        let order = disk.of_child("boot", "order").parse().unwrap_or(u32::MAX);
        let label = if target.is_empty() { format!("disk{}", disks.len() + 1) } else { target.to_owned() };
        let (serial, obstacle) = (disk.text_of("serial").to_owned(), obstacle.map(str::to_owned));
        disks.push((order, Disk { label, bus, capacity_bytes: 0, file: Some(file), serial, obstacle }));
    }
    // The sort is stable, so without a boot order the first disk boots.
    disks.sort_by_key(|(order, _)| *order);
    guest.has_boot_order = disks.first().is_some_and(|(order, _)| *order != u32::MAX);
    guest.disks = disks.into_iter().map(|(_, disk)| disk).collect();
    Ok(())
}

fn add_firmware(guest: &mut Guest, os: &Element) {
    let is_secure_boot = |feature: &&Element| {
        ["secure-boot", "enrolled-keys"].contains(&feature.attribute("name"))
            && feature.attribute("enabled") == "yes"
    };
    guest.secure_boot =
        os.of_child("loader", "secure") == "yes" || os.descendants("feature").iter().any(is_secure_boot);
    let paths =
        os.child("nvram").into_iter().flat_map(|nvram| [&*nvram.text, nvram.of_child("source", "file")]);
    guest.uefi_variables = paths.into_iter().find(|path| !path.is_empty()).map(state_file);
    if os.child("kernel").is_some() {
        guest.dropped.push("direct kernel boot: the boot disk needs a boot loader".to_owned());
    }
}

/// Returns the name of an interface's network, followed by its port group and its VLANs, such as `br0.20`.
fn network_name(interface: &Element) -> String {
    let sources = ["network", "bridge", "dev"].map(|attribute| interface.of_child("source", attribute));
    let source = sources.into_iter().find(|name| !name.is_empty());
    let tags = interface.all("vlan").flat_map(|vlan| vlan.all("tag")).map(|tag| tag.attribute("id"));
    let parts = source.into_iter().chain([interface.of_child("source", "portgroup")]).chain(tags);
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(".")
}

fn add_nics(guest: &mut Guest, devices: &Element) {
    for (number, interface) in (1..).zip(devices.all("interface")) {
        let nic = Nic {
            label: format!("nic{number}"),
            model: interface.of_child("model", "type").to_owned(),
            mac: None,
            network: network_name(interface),
            is_disconnected: interface.of_child("link", "state") == "down",
        };
        guest.add_nic(nic, interface.of_child("mac", "address"));
    }
}
