//! Reads one `<VirtualSystem>` of an OVF descriptor.

use std::collections::BTreeMap;

use super::items::{self, Item};
use super::{Envelope, unit_bytes};
use crate::guest::{Bus, Disk, Guest, LOCAL_CLOCK, Nic, SHARED_DISK, number};
use crate::vmx::{self, Settings};
use crate::xml::Element;
use crate::{MAX_DEVICES, Result};

pub(super) fn guest(envelope: &Envelope<'_>, system: &Element) -> Result<Guest> {
    let section = system.child("VirtualHardwareSection").ok_or("it has no <VirtualHardwareSection>")?;
    let name = Some(system.text_of("Name")).filter(|name| !name.is_empty()).unwrap_or(system.attribute("id"));
    let mut guest = Guest { name: name.to_owned(), memory_mib: 1024, ..Guest::default() };
    let items = items::select(envelope, section);
    // VirtualBox writes the MAC addresses only into its own section.
    let adapters =
        system.descendants("Adapter").into_iter().filter(|adapter| adapter.attribute("enabled") == "true");
    let mut other_macs = adapters.map(|adapter| adapter.attribute("MACAddress"));
    for item in &items {
        let subtype = item.get("resourcesubtype");
        let quantity = item.get("virtualquantity");
        let description =
            item.first(&["elementname", "caption", "description", "resourcesubtype", "resourcetype"]);
        match item.kind() {
            "3" if quantity.is_empty() && !item.get("num_of_sockets").is_empty() => {
                let factors = ["num_of_sockets", "cpu_per_socket", "threads_per_cpu"]
                    .map(|name| item.get(name).parse().unwrap_or(1));
                guest.vcpus = factors.into_iter().fold(1, u32::saturating_mul);
            }
            "3" => guest.vcpus = number("number of CPUs", quantity)?,
            "4" => {
                let unit = unit_bytes(item.get("allocationunits"), 1 << 20)?;
                guest.memory_mib =
                    number::<u64>("memory size", quantity)?.saturating_mul(unit).div_ceil(1 << 20);
            }
            "10" => {
                let nic = Nic {
                    label: format!("nic{}", guest.nics.len() + 1),
                    model: subtype.to_owned(),
                    mac: None,
                    network: item.get("connection").to_owned(),
                    is_disconnected: item.get("automaticallocation") == "false",
                };
                let own = Some(item.first(&["address", "macaddress"])).filter(|mac| !mac.is_empty());
                guest.add_nic(nic, own.or(other_macs.next()).unwrap_or_default());
            }
            "14" => guest.dropped.push("its floppy drive".to_owned()),
            "15" | "16" => guest.dropped.push(match envelope.file(referred_id(item)) {
                Ok(file) => format!("the CD {}: upload it as an image, and attach that", file.location),
                Err(_) => "its CD-ROM drive".to_owned(),
            }),
            _ if subtype.contains("tpm") => guest.has_tpm = true,
            // Disks follow below.
            "17" | "31" => {}
            // Persistent memory has the type of a controller.
            _ if item.get("hostresource").contains("/disk/") => {
                guest.dropped.push(format!("its device {description}, with its data"))
            }
            // Every instance has its own controllers, serial port and graphics, and no use for VMCI.
            "5" | "6" | "20" | "21" | "23" | "24" => {}
            _ if subtype == "vmware.vmci" => {}
            _ => guest.dropped.push(format!("its device {description}")),
        }
        if guest.dropped.len() > 4 * MAX_DEVICES {
            return Err(format!("it has more than {} unknown devices", 4 * MAX_DEVICES));
        }
    }
    let configs =
        section.children.iter().filter(|child| child.name.ends_with("Config") && envelope.includes(child));
    let settings: Settings =
        configs.map(|config| (config.attribute("key"), config.attribute("value"))).collect();
    let labels = add_disks(envelope, &mut guest, &items)?;
    let sections = system.descendants("BootOrderSection");
    let by_id = sections.iter().map(|section| section.attribute("instanceId"));
    let addresses = settings.get("bios.hddorder").to_lowercase();
    let order = by_id.chain(addresses.split(',').map(str::trim)).filter_map(|key| labels.get(key));
    guest.apply_boot_order(order.map(String::as_str));
    // An appliance lists every version that it runs on, and VMware chooses the newest.
    let versions =
        section.child("System").map_or("", |system| system.text_of("VirtualSystemType")).split([' ', ',']);
    let version = versions.filter_map(|version| version.strip_prefix("vmx-")?.parse().ok()).max();
    settings.add_platform(&mut guest, version.unwrap_or(0));
    add_other_settings(&mut guest, system);
    Ok(guest)
}

/// Returns the id at the end of `ovf:/disk/ID` or `ovf:/file/ID`.
fn referred_id<'a>(item: &Item<'a>) -> &'a str {
    item.get("hostresource").rsplit('/').next().unwrap_or_default()
}

/// Adds the disks. Returns their labels by the keys that boot orders use: the id of the item, and an address such as `scsi0:1`.
fn add_disks(
    envelope: &Envelope<'_>,
    guest: &mut Guest,
    items: &[Item<'_>],
) -> Result<BTreeMap<String, String>> {
    let is_controller = |item: &&Item<'_>| ["5", "6", "20"].contains(&item.kind());
    let controllers: BTreeMap<_, _> =
        items.iter().filter(is_controller).map(|item| (item.get("instanceid"), item)).collect();
    let (mut buses, mut found) = (Vec::new(), Vec::new());
    for item in items.iter().filter(|item| ["17", "31"].contains(&item.kind())).take(MAX_DEVICES + 1) {
        let controller = controllers.get(item.get("parent")).copied();
        let bus = bus(controller);
        buses.push(bus);
        let number = |text: &str| text.parse::<u32>().unwrap_or(0);
        let address = (
            controller.map_or(0, |controller| number(controller.get("address"))),
            number(item.get("addressonparent")),
        );
        found.push((buses.iter().position(|earlier| *earlier == bus), address, bus, item));
    }
    // Firmware tries the disks of one kind by their addresses, whatever their order in the file.
    found.sort_by_key(|(kind, address, ..)| (*kind, *address));
    let mut labels = BTreeMap::new();
    for (number, (_, (controller, unit), bus, item)) in (1..).zip(found) {
        let label = format!("disk{number}");
        let keys =
            [item.get("instanceid").to_owned(), format!("{}{controller}:{unit}", bus.name().to_lowercase())];
        labels.extend(keys.into_iter().filter(|key| !key.is_empty()).map(|key| (key, label.clone())));
        guest.disks.push(Disk { label, bus, ..disk(envelope, item)? });
    }
    Ok(labels)
}

fn disk(envelope: &Envelope<'_>, item: &Item<'_>) -> Result<Disk> {
    let id = referred_id(item);
    let described = envelope.disks.get(id).filter(|_| !item.get("hostresource").contains("/file/"));
    let (file, capacity) = match described {
        Some(disk) => (disk.attribute("fileRef"), envelope.capacity_bytes(disk)),
        // From version 2 on, an empty disk may be only an item.
        None if id.is_empty() => {
            let unit = unit_bytes(item.first(&["virtualquantityunits", "allocationunits"]), 1);
            (
                "",
                number::<u64>("size", item.get("virtualquantity"))
                    .and_then(|size| Ok(size.saturating_mul(unit?))),
            )
        }
        None => (id, Ok(0)),
    };
    let file = Some(file).filter(|id| !id.is_empty()).map(|id| envelope.file(id)).transpose()?;
    let obstacle = if described.is_some_and(|disk| !disk.attribute("parentRef").is_empty()) {
        Some("it has only the changes to another disk; merge them with qemu-img convert".to_owned())
    } else if item.get("backing.sharing").eq_ignore_ascii_case("sharingMultiWriter") {
        Some(SHARED_DISK.to_owned())
    } else if file.as_ref().is_some_and(|file| file.location.contains("://")) {
        Some("its file is on a server, from which you must download it".to_owned())
    } else {
        // A file knows the size of its disk.
        capacity.as_ref().err().filter(|_| file.is_none()).cloned()
    };
    Ok(Disk { capacity_bytes: capacity.unwrap_or(0), file, obstacle, ..Disk::default() })
}

fn bus(controller: Option<&Item<'_>>) -> Bus {
    let Some(controller) = controller else { return Bus::Scsi };
    let subtype: String =
        controller.get("resourcesubtype").chars().take(64).collect::<String>().to_lowercase();
    match controller.kind() {
        "5" => Bus::Ide,
        _ if subtype.contains("nvme") => Bus::Nvme,
        _ if subtype.contains("virtio") => Bus::VirtioScsi,
        "20" => Bus::Sata,
        _ => Bus::Scsi,
    }
}

/// Adds the operating system, and the settings of VirtualBox and oVirt.
fn add_other_settings(guest: &mut Guest, system: &Element) {
    let has = |name, attribute, test: fn(&str) -> bool| {
        system.descendants(name).iter().any(|one| test(&one.attribute(attribute).to_lowercase()))
    };
    // oVirt's 2 is UEFI, and its 3 adds Secure Boot.
    let bios_type = system.text_of("BiosType");
    guest.uefi |= has("Firmware", "type", |kind| kind.starts_with("efi")) || ["2", "3"].contains(&bios_type);
    guest.secure_boot |= bios_type == "3";
    guest.has_tpm |= has("TrustedPlatformModule", "type", |kind| kind != "none");
    if let Some(os) = system.child("OperatingSystemSection") {
        guest.is_windows = [os.attribute("osType"), os.text_of("OSType"), os.text_of("Description")]
            .into_iter()
            .any(vmx::is_windows);
    }
    if guest.is_windows || has("RTC", "localOrUTC", |clock| clock == "local") {
        guest.dropped.push(LOCAL_CLOCK.to_owned());
    }
    if !system.descendants("Property").is_empty() {
        guest.dropped.push("its OVF properties: the guest gets no OVF environment".to_owned());
    }
}
