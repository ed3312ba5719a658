//! Reads a libvirt domain, and lists the parts that an instance cannot have.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::foreign::{ForeignDisk, ForeignVm, LOCAL_CLOCK, SECURE_BOOT, TPM, other_bus, other_nic_model};
use super::identity::lost_uefi_variables;
use super::tpm::WindowsDomain;
use super::xml::Element;

#[cfg(test)]
mod tests;

pub(super) const HYPERV: &str = "its Hyper-V enlightenments";

/// Devices that need no warning: every instance has an equivalent, or guests do not need them.
const EXPECTED: [&str; 15] = [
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

pub(super) fn parse_vm(domain: &Element) -> Result<ForeignVm, String> {
    if domain.name != "domain" {
        return Err(format!("its root element is <{}>, not <domain>", domain.name));
    }
    let number =
        |name: &str| domain.text_of(name).parse::<u64>().map_err(|_| format!("its <{name}> is not a number"));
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
    let memory_gb = number("memory")?.saturating_mul(unit).div_ceil(1 << 30).max(1);
    let devices = domain.child("devices").ok_or("it has no <devices>")?;
    let mut vm = ForeignVm {
        name: domain.text_of("name").to_owned(),
        vcpus: u32::try_from(number("vcpu").unwrap_or(1)).unwrap_or(u32::MAX),
        memory_gb: u32::try_from(memory_gb).unwrap_or(u32::MAX),
        uefi: os.attribute("firmware") == "efi" || os.of_child("loader", "type") == "pflash",
        windows: WindowsDomain::of(domain),
        ..ForeignVm::default()
    };
    add_disks(&mut vm, devices)?;
    add_firmware(&mut vm, os);
    add_devices(&mut vm, devices);
    let clock = domain.child("clock");
    if clock.is_some_and(|clock| !["", "utc"].contains(&clock.attribute("offset"))) {
        vm.dropped.push(LOCAL_CLOCK.to_owned());
    }
    let chipset = os.of_child("type", "machine");
    if !chipset.is_empty() && !chipset.contains("q35") {
        vm.dropped.push(format!(
            "the machine type {chipset}: it becomes q35, so network interfaces get other names"
        ));
    }
    if domain.of_child("cpu", "mode") == "host-passthrough" {
        vm.dropped.push("host CPU passthrough and nested virtualisation".to_owned());
    }
    if !domain.descendants("hyperv").is_empty() {
        vm.dropped.push(HYPERV.to_owned());
    }
    let settings = SETTINGS.iter().filter(|(name, _)| domain.child(name).is_some());
    vm.dropped.extend(settings.map(|(_, loss)| (*loss).to_owned()));
    Ok(vm)
}

fn add_disks(vm: &mut ForeignVm, devices: &Element) -> Result<(), String> {
    let mut disks = Vec::new();
    for disk in devices.children.iter().filter(|device| device.name == "disk") {
        let (device, target) = (disk.attribute("device"), disk.of_child("target", "dev"));
        if ["cdrom", "floppy"].contains(&device) {
            vm.dropped.push(format!("the {device} {target}"));
            continue;
        }
        let source = [disk.of_child("source", "file"), disk.of_child("source", "dev")];
        let Some(path) = source.into_iter().find(|path| !path.is_empty()) else {
            return Err(format!(
                "its disk {target} is neither a local file nor a local device; copy it to a file and reference that, or remove \
                 the <disk> to import without its data"
            ));
        };
        if !disk.descendants("encryption").is_empty() {
            return Err(format!(
                "its disk {target} is encrypted by libvirt; decrypt it with qemu-img convert, and reference the new file"
            ));
        }
        // Without a bus, libvirt goes by the name of the target.
        let bus = match disk.of_child("target", "bus") {
            "" if target.starts_with("hd") => "ide",
            "" if target.starts_with("sd") => "scsi",
            bus => bus,
        };
        let other_bus = (!["", "virtio"].contains(&bus)).then(|| other_bus(bus, target));
        vm.dropped.extend(other_bus.clone());
        let flags =
            ["readonly", "shareable", "wwn", "blockio"].into_iter().filter(|flag| disk.child(flag).is_some());
        vm.dropped.extend(flags.map(|flag| format!("the setting <{flag}> of disk {target}")));
        let order = disk.of_child("boot", "order").parse().unwrap_or(u32::MAX);
        let (format, serial) =
            (disk.of_child("driver", "type").to_owned(), disk.text_of("serial").to_owned());
        disks.push((order, ForeignDisk { path: PathBuf::from(path), format, serial, other_bus }));
    }
    // The sort is stable, so without a boot order the first disk boots.
    disks.sort_by_key(|(order, _)| *order);
    vm.disks = disks.into_iter().map(|(_, disk)| disk).collect();
    if vm.disks.is_empty() { Err("it has no disk".to_owned()) } else { Ok(()) }
}

fn add_firmware(vm: &mut ForeignVm, os: &Element) {
    let is_secure_boot = |feature: &&Element| {
        ["secure-boot", "enrolled-keys"].contains(&feature.attribute("name"))
            && feature.attribute("enabled") == "yes"
    };
    let is_secure =
        os.of_child("loader", "secure") == "yes" || os.descendants("feature").iter().any(is_secure_boot);
    vm.dropped.extend(is_secure.then(|| SECURE_BOOT.to_owned()));
    match nvram_path(os) {
        _ if !vm.uefi => {}
        Some(path) if !is_secure => vm.nvram = Some(path),
        Some(_) => vm.dropped.push(lost_secure_variables()),
        None => vm.dropped.push(lost_uefi_variables("the domain has no <nvram> file")),
    }
    if os.child("kernel").is_some() {
        vm.dropped.push("direct kernel boot: the boot disk needs a boot loader".to_owned());
    }
}

pub(super) fn nvram_path(os: &Element) -> Option<PathBuf> {
    let nvram = os.child("nvram")?;
    [&*nvram.text, nvram.of_child("source", "file")]
        .into_iter()
        .find(|path| !path.is_empty())
        .map(PathBuf::from)
}

pub(super) fn lost_secure_variables() -> String {
    lost_uefi_variables("they belong to a Secure Boot firmware")
}

fn add_devices(vm: &mut ForeignVm, devices: &Element) {
    let nics: Vec<_> = devices.children.iter().filter(|device| device.name == "interface").collect();
    vm.nics = nics.len();
    let model = nics.first().map(|nic| nic.of_child("model", "type"));
    vm.dropped
        .extend(model.filter(|model| !model.is_empty() && !model.starts_with("virtio")).map(other_nic_model));
    let names: BTreeSet<&str> = devices.children.iter().map(|device| device.name.as_str()).collect();
    let others = names.into_iter().filter(|name| !EXPECTED.contains(name));
    vm.dropped
        .extend(others.map(|name| if name == "tpm" { TPM.to_owned() } else { format!("its device {name}") }));
}
