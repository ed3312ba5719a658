//! Reads the OVF descriptor of an appliance, and lists the parts that an instance cannot have.
//!
//! It understands the standard's resource types and the firmware settings of VMware and VirtualBox. It deliberately ignores
//! deployment options and does not verify the appliance's manifest.

use std::collections::BTreeMap;
use std::path::Path;

use super::foreign::{
    ForeignDisk, ForeignVm, LOCAL_CLOCK, MAX_BYTES, SECURE_BOOT, TPM, other_bus, other_nic_model,
};
use super::identity::lost_uefi_variables;
use super::xml::Element;
use crate::commands::image;
use crate::plumbing::input;
use crate::plumbing::screen::sanitise;

#[cfg(test)]
mod tests;

/// Returns the descriptor in an OVA; none for any other file.
pub(super) fn descriptor(path: &Path) -> Option<String> {
    // A pipe can be read only once.
    let bytes = path.is_file().then(|| image::appliance_descriptor(path, MAX_BYTES).ok())???;
    input::decode(bytes)
}

/// Returns warnings for an OVA whose disk becomes an image with this firmware; none for any other file.
pub(crate) fn appliance_notes(path: &Path, uefi: bool) -> Vec<String> {
    let vm = descriptor(path).and_then(|text| parse_vm(&Element::parse(&text).ok()?).ok());
    let Some(vm) = vm else { return Vec::new() };
    let mut notes = vec![format!(
        "An image has only the disk, not the appliance's {} CPUs, {} GB of memory or NICs; use rempart import to keep those.",
        vm.vcpus, vm.memory_gb
    )];
    if vm.uefi != uefi {
        let boot = if vm.uefi { "uefi" } else { "bios" };
        notes.push(format!("warning: the appliance boots with {}; add --boot {boot}", boot.to_uppercase()));
    }
    notes.extend(vm.dropped.iter().map(|loss| format!("- without {}", sanitise(loss))));
    notes
}

pub(super) fn parse_vm(envelope: &Element) -> Result<ForeignVm, String> {
    let [system] = envelope.descendants("VirtualSystem")[..] else {
        return Err("it must describe exactly one virtual machine; export each one separately".to_owned());
    };
    let hardware = system.child("VirtualHardwareSection").ok_or("it has no <VirtualHardwareSection>")?;
    let name = Some(system.text_of("Name")).filter(|name| !name.is_empty()).unwrap_or(system.attribute("id"));
    let mut vm = ForeignVm { name: name.to_owned(), vcpus: 1, memory_gb: 1, ..ForeignVm::default() };
    let by_id = |name, id| -> BTreeMap<&str, &Element> {
        envelope.descendants(name).into_iter().map(|one| (one.attribute(id), one)).collect()
    };
    let (files, disks) = (by_id("File", "id"), by_id("Disk", "diskId"));
    let items: Vec<_> =
        hardware.children.iter().filter(|item| item.child("ResourceType").is_some()).collect();
    let controllers: BTreeMap<_, _> = items.iter().map(|item| (item.text_of("InstanceID"), *item)).collect();
    for item in &items {
        let subtype = item.text_of("ResourceSubType");
        let quantity = || {
            item.text_of("VirtualQuantity").parse::<u64>().map_err(|_| "a <VirtualQuantity> is not a number")
        };
        // The numbers are those of CIM_ResourceAllocationSettingData.
        match item.text_of("ResourceType") {
            "3" => vm.vcpus = u32::try_from(quantity()?).unwrap_or(u32::MAX),
            "4" => {
                let bytes = quantity()?.saturating_mul(unit_bytes(item.text_of("AllocationUnits")));
                vm.memory_gb = u32::try_from(bytes.div_ceil(1 << 30).max(1)).unwrap_or(u32::MAX);
            }
            "10" => {
                let is_other =
                    vm.nics == 0 && !subtype.is_empty() && !subtype.to_lowercase().contains("virtio");
                vm.dropped.extend(is_other.then(|| other_nic_model(subtype)));
                vm.nics += 1;
            }
            "14" => vm.dropped.push("its floppy drive".to_owned()),
            "15" | "16" => vm.dropped.push("its CD-ROM drive".to_owned()),
            "17" | "31" => {
                let id = item.text_of("HostResource").rsplit('/').next().unwrap_or_default();
                let file = disks.get(id).and_then(|disk| files.get(disk.attribute("fileRef")));
                let Some(href) = file.map(|file| file.attribute("href")) else {
                    vm.dropped.push(format!("the empty disk {id}: attach a new volume instead"));
                    continue;
                };
                if href.contains(['/', '\\']) {
                    return Err(format!("its disk {href} is not a file next to the descriptor"));
                }
                vm.dropped.push(other_bus(bus(controllers.get(item.text_of("Parent")).copied()), href));
                vm.disks.push(ForeignDisk { path: href.into(), ..ForeignDisk::default() });
            }
            _ if subtype.contains("tpm") => vm.dropped.push(TPM.to_owned()),
            // Controllers, serial ports and graphics: every instance has its own.
            "5" | "6" | "20" | "21" | "23" | "24" => {}
            _ => vm.dropped.push(format!("its device {}", item.text_of("ElementName"))),
        }
    }
    add_settings(&mut vm, system);
    if vm.disks.is_empty() { Err("it has no disk".to_owned()) } else { Ok(vm) }
}

fn add_settings(vm: &mut ForeignVm, system: &Element) {
    let has = |name, attribute, test: fn(&str) -> bool| {
        system.descendants(name).iter().any(|one| test(&one.attribute(attribute).to_lowercase()))
    };
    let configs = [system.descendants("Config"), system.descendants("ExtraConfig")].concat();
    let is_set = |key: &str, value: &str| {
        let is_key = |config: &&&Element| config.attribute("key").to_lowercase().contains(key);
        configs.iter().filter(is_key).any(|config| config.attribute("value").eq_ignore_ascii_case(value))
    };
    vm.uefi = is_set("firmware", "efi") || has("Firmware", "type", |kind| kind.starts_with("efi"));
    if vm.uefi {
        vm.dropped.push(lost_uefi_variables("other hypervisors have their own format"));
    }
    if is_set("secureboot", "true") {
        vm.dropped.push(SECURE_BOOT.to_owned());
    }
    if has("TrustedPlatformModule", "type", |kind| kind != "none") {
        vm.dropped.push(TPM.to_owned());
    }
    let descriptions = [system.descendants("OSType"), system.descendants("OperatingSystemSection")].concat();
    let is_windows = descriptions.iter().any(|os| {
        [&*os.text, os.attribute("osType"), os.text_of("Description")]
            .iter()
            .any(|text| text.to_lowercase().contains("windows"))
    });
    if is_windows || has("RTC", "localOrUTC", |clock| clock == "local") {
        vm.dropped.push(LOCAL_CLOCK.to_owned());
    }
    if !system.descendants("Property").is_empty() {
        vm.dropped.push("its OVF properties: the guest gets no OVF environment".to_owned());
    }
}

fn bus(controller: Option<&Element>) -> &'static str {
    match controller
        .map(|item| (item.text_of("ResourceType"), item.text_of("ResourceSubType").to_lowercase()))
    {
        Some(("5", _)) => "IDE",
        Some((_, subtype)) if subtype.contains("nvme") => "NVMe",
        Some(("20", _)) => "SATA",
        _ => "SCSI",
    }
}

/// Parses `byte * 2^20` and the words that VirtualBox writes instead.
fn unit_bytes(unit: &str) -> u64 {
    let power = match unit.to_lowercase().as_str() {
        "byte" | "bytes" => 0,
        "kilobytes" => 10,
        "gigabytes" => 30,
        unit => unit.split_once("2^").and_then(|(_, power)| power.trim().parse().ok()).unwrap_or(20),
    };
    1_u64.checked_shl(power).unwrap_or(u64::MAX)
}
