//! Generates the libvirt domain XML of a [`Guest`].
//!
//! Invariants:
//!
//! - The document derives only from the guest and [`DefinitionFacts`] about the host. libvirt chooses nothing that a guest could notice, so a
//!   QEMU upgrade or a move to another host is invisible to the guest.
//! - It is built from typed elements, never from formatted strings, so no value can inject markup. Characters that XML cannot
//!   represent are rejected here, before libvirt (whose binding would panic on a NUL) sees them.
//! - The format of every disk is explicit. The only listeners are Unix sockets.

use super::{Acceleration, Firmware, Guest, GuestNic};
use crate::disk::uefi_variables;
use crate::firmware::UefiImage;
use devices::{
    Audio, Balloon, Channel, ChannelTarget, Controller, Devices, Graphics, Input, Interface, InterfaceDriver,
    InterfaceModel, Listen, Log, MacAddress, Mtu, NamedElement, PortTarget, Rng, RngBackend, Serial,
    SerialTarget, SocketSource, TapTarget, Video, VideoModel, Watchdog,
};
use disks::{Boot, IO_THREAD, seed, volume};
use domain::{
    Clock, Cpu, CpuFeature, CpuModel, Domain, Empty, Enabled, Features, Loader, Mebibytes, Metadata, Nvram,
    Origin, Os, OsType, PowerManagement, State, Timer, Topology, Vcpu,
};
use pci::RootPort;
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

mod arguments;
mod attached;
mod cd_drives;
mod devices;
mod digest;
mod disks;
mod domain;
mod encrypted;
mod gpus;
mod origin;
mod overlays;
mod pci;
mod secrets;
#[cfg(test)]
mod tests;
mod windows;

pub use attached::AttachedDevices;
pub use cd_drives::write_cd_drive;
pub use disks::{SATA_ALIAS_PREFIX, disk_element, write_disk};
pub(crate) use domain::NAMESPACE;
pub use encrypted::{SplitDomain, split, uses_librbd};
pub use gpus::passed_through;
pub use origin::DefinedFrom;
pub use overlays::{relocated, with_disk_source, without_base_image, write_overlays};
pub use pci::{SLOTS, target_name};
pub use secrets::{tpm_secret, write_ceph_secret, write_secret, write_tpm_secret};

/// Capacity of `sockaddr_un`, less its final NUL.
const UNIX_PATH_MAX_BYTES: usize = 107;
/// Maximum length of a virtio-blk serial.
const DISK_SERIAL_MAX_BYTES: usize = 20;
/// The serial a guest sees on its seed; no volume's serial (derived from a UUID) is equal.
const SEED_SERIAL: &str = "rempart-seed";
/// The watchdog device. That of the q35 chipset never fires under Debian 12's libvirt.
const WATCHDOG_MODEL: &str = "i6300esb";

/// Facts about a host that its guests' definitions depend on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DefinitionFacts {
    /// KVM or emulation.
    pub acceleration: Acceleration,
    /// Firmware for UEFI guests, if there is one.
    pub uefi: Option<UefiImage>,
    /// Firmware that can enforce Secure Boot, if there is one.
    pub secure_uefi: Option<UefiImage>,
}

/// A reason why a guest cannot be defined, independent of the hypervisor.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DefinitionError {
    /// XML 1.0 has no way to write some characters, nor bytes that are not text.
    #[error("{field} contains a character that is not allowed in a domain definition")]
    Unwritable {
        /// The offending field of the guest.
        field: &'static str,
    },
    /// A socket path is too long for the kernel to bind.
    #[error("the socket path {path:?} is longer than {UNIX_PATH_MAX_BYTES} bytes")]
    SocketPath {
        /// The offending path.
        path: PathBuf,
    },
    /// The address map is that of q35; an unversioned name changes its meaning when QEMU is upgraded.
    #[error("machine type {0:?} is not a versioned q35")]
    Machine(String),
    /// No such PCI slot.
    #[error("slot {0} does not exist: a guest has {max}", max = SLOTS)]
    Slot(u32),
    /// Two devices, one slot.
    #[error("slot {0} is used twice")]
    SlotTaken(u32),
    /// QEMU would truncate the disk serial.
    #[error("disk serial {0:?} is longer than {DISK_SERIAL_MAX_BYTES} bytes")]
    Serial(String),
    /// A UEFI guest on a host without OVMF.
    #[error("this host has no UEFI firmware")]
    NoUefi,
    /// A Windows guest on a host whose OVMF lacks Secure Boot.
    #[error("this host has no 4 MB UEFI firmware with Secure Boot; install Debian's package ovmf")]
    NoSecureBoot,
    /// Should not happen.
    #[error("the domain definition cannot be written: {0}")]
    Document(String),
}

/// Returns the name of a guest's domain.
pub fn domain_name(guest: &Guest) -> String {
    format!("rempart-{}", guest.uuid)
}

/// Writes the domain document of `guest` on a host with `facts`.
pub fn write(guest: &Guest, facts: &DefinitionFacts) -> Result<String, DefinitionError> {
    let definition = guest.digest();
    let host = facts.digest();
    let loader = match (guest.firmware, &facts.uefi) {
        (Firmware::Bios, _) => None,
        (Firmware::Uefi, _) if guest.windows => {
            Some(facts.secure_uefi.as_ref().ok_or(DefinitionError::NoSecureBoot)?)
        }
        (Firmware::Uefi, Some(image)) => Some(image),
        (Firmware::Uefi, None) => return Err(DefinitionError::NoUefi),
    };
    let memory = || Mebibytes { unit: "MiB", value: guest.memory_mib };
    let address_width = gpus::address_width(guest);
    // Without 1 GiB pages, OVMF uses at most 40 address bits.
    let features =
        guest.cpu_features.iter().map(String::as_str).chain(address_width.as_ref().map(|_| "pdpe1gb"));
    let features = features.map(cpu_feature).collect::<Result<_, _>>()?;
    // QEMU does not start with enlightenments under emulation.
    let is_enlightened = guest.windows && facts.acceleration == Acceleration::Kvm;
    let document = Domain {
        kind: match facts.acceleration {
            Acceleration::Kvm => "kvm",
            Acceleration::Emulation => "qemu",
        },
        name: domain_name(guest),
        uuid: guest.uuid.to_string(),
        metadata: Metadata { origin: Origin { namespace: NAMESPACE, definition: &definition, host: &host } },
        memory: memory(),
        current_memory: memory(),
        vcpu: Vcpu { placement: "static", count: guest.vcpus },
        io_threads: guest.is_tuned.then_some(IO_THREAD),
        os: os(guest, loader)?,
        features: Features {
            acpi: Empty {},
            apic: Empty {},
            vmport: State { state: "off" },
            // System management mode keeps the guest's kernel from rewriting the Secure Boot keys.
            smm: (guest.windows && loader.is_some()).then_some(windows::ON),
            hyperv: is_enlightened.then_some(windows::ENLIGHTENMENTS),
        },
        cpu: Cpu {
            mode: "custom",
            matching: "exact",
            check: "none",
            model: CpuModel { fallback: "forbid", name: writable("cpu_model", &guest.cpu_model)? },
            // One socket: some guests are licensed for no more.
            topology: Topology { sockets: 1, dies: 1, cores: guest.vcpus, threads: 1 },
            address_width,
            feature: features,
        },
        clock: Clock {
            offset: "utc",
            timer: [
                Timer { name: "rtc", tick_policy: Some("catchup"), present: None },
                Timer { name: "pit", tick_policy: Some("delay"), present: None },
                Timer { name: "hpet", tick_policy: None, present: Some("no") },
            ]
            .into_iter()
            .chain(is_enlightened.then_some(windows::HYPERV_CLOCK))
            .collect(),
        },
        on_poweroff: "destroy",
        on_reboot: "restart",
        on_crash: "destroy",
        // A guest that suspends itself would appear hung, because it can only be woken externally.
        pm: PowerManagement {
            suspend_to_memory: Enabled { enabled: "no" },
            suspend_to_disk: Enabled { enabled: "no" },
        },
        devices: devices(guest)?,
        qemu_arguments: arguments::of(guest),
    };
    print(&document)
}

fn cpu_feature(name: &str) -> Result<CpuFeature<'_>, DefinitionError> {
    Ok(CpuFeature { policy: "require", name: writable("cpu_features", name)? })
}

/// Writes the element of a NIC that is hot-plugged into a running guest, with its link down.
pub fn write_nic(nic: &GuestNic) -> Result<String, DefinitionError> {
    print(&Interface { link: Some(State { state: "down" }), ..interface(nic)? })
}

/// Returns the element of the interface on `tap` with its link up, or `None` unless that link is down.
///
/// `document` is libvirt's live XML. libvirt rejects an update that differs from it in anything else, such as the MTU.
pub fn with_link_up(document: &str, tap: &str) -> Option<String> {
    const DOWN: &str = "<link state='down'/>";
    let target = format!("<target dev='{tap}'");
    let mut interfaces =
        document.split("<interface ").skip(1).filter_map(|rest| rest.split_once("</interface>"));
    let (content, _) = interfaces.find(|(content, _)| content.contains(&target) && content.contains(DOWN))?;
    Some(format!("<interface {}</interface>", content.replace(DOWN, "<link state='up'/>")))
}

fn os<'a>(guest: &'a Guest, uefi: Option<&'a UefiImage>) -> Result<Os<'a>, DefinitionError> {
    // Require "pc-q35-" and a version: plain "q35" and "pc-q35" depend on the installed QEMU.
    if !guest.machine.starts_with("pc-q35-") {
        return Err(DefinitionError::Machine(guest.machine.clone()));
    }
    let machine = writable("machine", &guest.machine)?;
    let (loader, nvram) = match uefi {
        None => (None, None),
        Some(image) => (
            Some(Loader {
                read_only: "yes",
                secure: if guest.windows { "yes" } else { "no" },
                kind: "pflash",
                path: writable_path("UEFI code", &image.code)?,
            }),
            Some(Nvram {
                template: writable_path("UEFI variables", &image.variables_template)?,
                path: in_run_dir(
                    guest,
                    if guest.is_rescue { uefi_variables::RESCUE_FILE } else { uefi_variables::FILE },
                )?,
            }),
        ),
    };
    Ok(Os { kind: OsType { architecture: "x86_64", machine, kind: "hvm" }, loader, nvram })
}

fn devices(guest: &Guest) -> Result<Devices<'_>, DefinitionError> {
    let mut taken = BTreeSet::new();
    let mut disks = Vec::with_capacity(guest.disks.len() + 1);
    for (position, disk) in guest.disks.iter().enumerate() {
        if !taken.insert(disk.slot) {
            return Err(DefinitionError::SlotTaken(disk.slot));
        }
        let boot = (position == 0 && !guest.is_rescue).then_some(Boot { order: 1 });
        let element = volume(disk, boot, guest.is_tuned)?;
        disks.push(if position == 0 && guest.emulated_devices {
            element.on_sata(disk.slot)
        } else {
            element
        });
    }
    let seed_key = guest.is_seed_encrypted.then_some(guest.uuid);
    disks.push(seed(&guest.seed, seed_key)?);
    let mut nics = Vec::with_capacity(guest.nics.len());
    for nic in &guest.nics {
        if !taken.insert(nic.slot) {
            return Err(DefinitionError::SlotTaken(nic.slot));
        }
        nics.push(interface(nic)?);
    }
    let drives = (0..)
        .zip(&guest.cd_drives)
        .map(|(drive, cd)| cd_drives::cd_drive(drive, cd.as_ref(), guest.is_rescue))
        .chain(guest.windows.then(|| cd_drives::config_drive(&guest.seed, seed_key)));
    // Graphical installers need absolute positions: over VNC, the pointer of a PS/2 mouse drifts away from the user's.
    let tablet = (guest.emulated_devices || !guest.cd_drives.is_empty())
        .then_some(Input { kind: "tablet", bus: "usb" });
    let ps2 = ["mouse", "keyboard"].map(|kind| Input { kind, bus: "ps2" });
    let serial_log = guest.serial_log_dir.as_ref().unwrap_or(&guest.run_dir).join("serial.log");
    let highest_slot = taken.last().copied().unwrap_or_default();
    let gpu_ports = || RootPort::for_gpus(highest_slot).take(guest.gpus.len());
    Ok(Devices {
        controller: controllers(RootPort::all(highest_slot).chain(gpu_ports()), tablet.is_some()),
        hostdev: gpus::host_devices(guest, gpu_ports()),
        disk: disks,
        cd_drives: drives.collect::<Result<_, _>>()?,
        interface: nics,
        serial: Serial {
            kind: "unix",
            source: SocketSource { mode: "bind", path: socket_in_run_dir(guest, "serial.sock")? },
            log: Log { path: writable_path("serial log", &serial_log)?.to_owned(), append: "on" },
            target: SerialTarget { kind: "isa-serial", port: 0, model: NamedElement { name: "isa-serial" } },
        },
        // libvirt manages this channel's socket.
        channel: Channel {
            kind: "unix",
            target: ChannelTarget { kind: "virtio", name: "org.qemu.guest_agent.0" },
        },
        input: ps2.into_iter().chain(tablet).collect(),
        tpm: guest.windows.then(|| windows::tpm(guest.encrypted_tpm())),
        // The socket is in libvirt's own directory: QEMU binds it itself, and its user may write nowhere else. Viewers get a file
        // descriptor from libvirt (virDomainOpenGraphicsFD).
        graphics: Graphics { kind: "vnc", listen: Listen { kind: "socket" } },
        audio: Audio { id: 1, kind: "none" },
        video: Video {
            model: VideoModel { kind: "vga", video_memory_kib: 16 * 1024, heads: 1, primary: "yes" },
            address: pci::video_address(),
        },
        watchdog: guest.watchdog.then(|| Watchdog {
            model: WATCHDOG_MODEL,
            action: "reset",
            address: pci::watchdog_address(),
        }),
        rng: Rng {
            model: "virtio",
            backend: RngBackend { model: "random", path: "/dev/urandom" },
            address: RootPort::RNG.address_behind(),
        },
        memballoon: Balloon {
            model: "virtio",
            free_page_reporting: guest.is_tuned.then_some("on"),
            address: RootPort::BALLOON.address_behind(),
        },
    })
}

fn controllers(ports: impl Iterator<Item = RootPort>, has_usb: bool) -> Vec<Controller> {
    let bare =
        |kind, index, model| Controller { kind, index, model, hardware: None, target: None, address: None };
    let port = |port: RootPort| Controller {
        hardware: Some(NamedElement { name: "pcie-root-port" }),
        // Chassis and bus number are the same count; 0 is not allowed for either.
        target: Some(PortTarget { chassis: port.bus(), port: format!("{:#04x}", port.number()) }),
        address: Some(port.address()),
        ..bare("pci", Some(port.bus()), "pcie-root-port")
    };
    let usb = match has_usb {
        true => Controller { address: Some(pci::usb_address()), ..bare("usb", Some(0), "qemu-xhci") },
        false => bare("usb", None, "none"),
    };
    [usb, bare("pci", Some(0), "pcie-root")]
        .into_iter()
        .chain(ports.map(port))
        .chain([Controller {
            address: Some(pci::channel_address()),
            ..bare("virtio-serial", Some(0), "virtio")
        }])
        .collect()
}

fn interface(nic: &GuestNic) -> Result<Interface<'_>, DefinitionError> {
    let port = RootPort::of_slot(nic.slot).ok_or(DefinitionError::Slot(nic.slot))?;
    Ok(Interface {
        kind: "ethernet",
        mac: MacAddress { address: writable("MAC address", &nic.mac)? },
        target: TapTarget { name: writable("tap", &nic.tap)? },
        model: InterfaceModel { kind: if nic.is_emulated { "e1000e" } else { "virtio" } },
        driver: (nic.queues > 1).then_some(InterfaceDriver { queues: nic.queues }),
        // No guest boots from the network, and a ROM that differs in size between two hosts would prevent a migration.
        rom: nic.is_emulated.then_some(Enabled { enabled: "no" }),
        mtu: (nic.mtu > 0).then_some(Mtu { size: nic.mtu }),
        link: None,
        address: port.address_behind(),
    })
}

fn in_run_dir(guest: &Guest, file: &str) -> Result<String, DefinitionError> {
    writable_path("run_dir", &guest.run_dir.join(file)).map(str::to_owned)
}

fn socket_in_run_dir(guest: &Guest, file: &str) -> Result<String, DefinitionError> {
    let path = in_run_dir(guest, file)?;
    if path.len() > UNIX_PATH_MAX_BYTES {
        return Err(DefinitionError::SocketPath { path: path.into() });
    }
    Ok(path)
}

fn writable_path<'a>(field: &'static str, path: &'a Path) -> Result<&'a str, DefinitionError> {
    writable(field, path.to_str().ok_or(DefinitionError::Unwritable { field })?)
}

/// Accepts only XML 1.0 `Char`s: other characters are not well-formed even as character references.
fn writable<'a>(field: &'static str, text: &'a str) -> Result<&'a str, DefinitionError> {
    let allowed = |c: char| match c {
        '\t' | '\n' | '\r' => true,
        '\u{fffe}' | '\u{ffff}' => false,
        c => c >= ' ',
    };
    if text.chars().all(allowed) { Ok(text) } else { Err(DefinitionError::Unwritable { field }) }
}

fn print(document: &impl Serialize) -> Result<String, DefinitionError> {
    let mut xml = String::new();
    let mut serializer = quick_xml::se::Serializer::new(&mut xml);
    serializer.indent(' ', 2);
    // Full quoting also escapes "]]>" in text, which only some parsers accept.
    serializer.set_quote_level(quick_xml::se::QuoteLevel::Full);
    document.serialize(serializer).map_err(|error| DefinitionError::Document(error.to_string()))?;
    Ok(xml)
}
