//! Generates a libvirt domain for `virsh define` on any host: disks, size, firmware and NICs, with nothing specific to Rempart.

use std::path::{Path, PathBuf};

use rempart_api::hardware::HardwareProfile;
use serde::Serialize;
use uuid::Uuid;

use crate::plumbing::failure::{Failure, Result};

/// The virtual hardware of an instance.
pub(super) struct VirtualHardware<'a> {
    pub(super) name: &'a str,
    /// Stable across exports, so that a new definition replaces the previous one.
    pub(super) uuid: Uuid,
    pub(super) vcpus: u32,
    pub(super) memory_gb: u32,
    pub(super) uefi: bool,
    pub(super) profile: HardwareProfile,
    pub(super) watchdog: bool,
    /// The file with its UEFI variable store.
    pub(super) nvram: Option<PathBuf>,
    /// Disk files in attachment order, each with its serial.
    pub(super) disks: Vec<(PathBuf, Option<String>)>,
    /// MAC addresses.
    pub(super) nics: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename = "domain")]
struct Domain<'a> {
    #[serde(rename = "@type")]
    kind: &'a str,
    name: &'a str,
    uuid: String,
    memory: Memory,
    vcpu: u32,
    os: Os,
    features: Features,
    cpu: Cpu,
    clock: Clock,
    devices: Devices<'a>,
}

#[derive(Serialize)]
struct Memory {
    #[serde(rename = "@unit")]
    unit: &'static str,
    #[serde(rename = "$text")]
    size: u32,
}

#[derive(Serialize)]
struct Os {
    #[serde(rename = "@firmware", skip_serializing_if = "Option::is_none")]
    firmware: Option<&'static str>,
    #[serde(rename = "type")]
    kind: OsType,
    #[serde(rename = "firmware", skip_serializing_if = "Option::is_none")]
    wanted: Option<Firmware>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nvram: Option<String>,
}

#[derive(Serialize)]
struct OsType {
    #[serde(rename = "@arch")]
    architecture: &'static str,
    #[serde(rename = "@machine")]
    machine: &'static str,
    #[serde(rename = "$text")]
    kind: &'static str,
}

#[derive(Serialize)]
struct Firmware {
    feature: Feature,
}

#[derive(Serialize)]
struct Feature {
    #[serde(rename = "@enabled")]
    enabled: &'static str,
    #[serde(rename = "@name")]
    name: &'static str,
}

#[derive(Serialize)]
struct Empty {}

#[derive(Serialize)]
struct Features {
    acpi: Empty,
    apic: Empty,
}

#[derive(Serialize)]
struct Cpu {
    #[serde(rename = "@mode")]
    mode: &'static str,
}

#[derive(Serialize)]
struct Clock {
    #[serde(rename = "@offset")]
    offset: &'static str,
}

#[derive(Serialize)]
struct Devices<'a> {
    disk: Vec<Disk<'a>>,
    interface: Vec<Interface<'a>>,
    serial: TypedElement<'a>,
    graphics: TypedElement<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tpm: Option<Tpm>,
    #[serde(skip_serializing_if = "Option::is_none")]
    watchdog: Option<Watchdog>,
    rng: Rng,
}

#[derive(Serialize)]
struct Watchdog {
    #[serde(rename = "@model")]
    model: &'static str,
}

#[derive(Serialize)]
struct Tpm {
    #[serde(rename = "@model")]
    model: &'static str,
    backend: TpmBackend,
}

#[derive(Serialize)]
struct TpmBackend {
    #[serde(rename = "@type")]
    kind: &'static str,
    #[serde(rename = "@version")]
    version: &'static str,
}

#[derive(Serialize)]
struct Disk<'a> {
    #[serde(rename = "@type")]
    kind: &'static str,
    #[serde(rename = "@device")]
    device: &'static str,
    driver: Driver,
    source: File<'a>,
    target: Target,
    #[serde(skip_serializing_if = "Option::is_none")]
    serial: Option<&'a str>,
    boot: Boot,
}

#[derive(Serialize)]
struct Driver {
    #[serde(rename = "@name")]
    name: &'static str,
    #[serde(rename = "@type")]
    format: &'static str,
    #[serde(rename = "@discard")]
    discard: &'static str,
}

#[derive(Serialize)]
struct File<'a> {
    #[serde(rename = "@file")]
    path: &'a str,
}

#[derive(Serialize)]
struct Target {
    #[serde(rename = "@dev")]
    name: String,
    #[serde(rename = "@bus")]
    bus: &'static str,
}

#[derive(Serialize)]
struct Boot {
    #[serde(rename = "@order")]
    order: usize,
}

#[derive(Serialize)]
struct Interface<'a> {
    #[serde(rename = "@type")]
    kind: &'static str,
    mac: Mac<'a>,
    source: Network,
    model: TypedElement<'a>,
}

#[derive(Serialize)]
struct Mac<'a> {
    #[serde(rename = "@address")]
    address: &'a str,
}

#[derive(Serialize)]
struct Network {
    #[serde(rename = "@network")]
    name: &'static str,
}

#[derive(Serialize)]
struct TypedElement<'a> {
    #[serde(rename = "@type")]
    kind: &'a str,
}

#[derive(Serialize)]
struct Rng {
    #[serde(rename = "@model")]
    model: &'static str,
    backend: Backend,
}

#[derive(Serialize)]
struct Backend {
    #[serde(rename = "@model")]
    model: &'static str,
    #[serde(rename = "$text")]
    path: &'static str,
}

/// Returns the domain XML for `guest`.
pub(super) fn domain(guest: &VirtualHardware<'_>) -> Result<String> {
    let disks = guest.disks.iter().enumerate();
    let disks = disks.map(|(position, (path, serial))| {
        Ok(Disk {
            kind: "file",
            device: "disk",
            driver: Driver { name: "qemu", format: "qcow2", discard: "unmap" },
            source: File { path: writable(path)? },
            target: match position {
                0 if guest.profile.has_emulated_devices() => Target { name: "sda".to_owned(), bus: "sata" },
                _ => Target { name: device(position), bus: "virtio" },
            },
            serial: serial.as_deref(),
            boot: Boot { order: position + 1 },
        })
    });
    let nics = guest.nics.iter().map(|address| Interface {
        kind: "network",
        mac: Mac { address },
        source: Network { name: "default" },
        model: TypedElement { kind: if guest.profile.has_emulated_devices() { "e1000e" } else { "virtio" } },
    });
    let document = Domain {
        kind: "kvm",
        name: guest.name,
        uuid: guest.uuid.to_string(),
        memory: Memory { unit: "GiB", size: guest.memory_gb },
        vcpu: guest.vcpus,
        os: Os {
            firmware: guest.uefi.then_some("efi"),
            kind: OsType { architecture: "x86_64", machine: "q35", kind: "hvm" },
            wanted: guest.uefi.then_some(Firmware {
                feature: Feature {
                    enabled: if guest.profile.is_windows() { "yes" } else { "no" },
                    name: "secure-boot",
                },
            }),
            nvram: guest.nvram.as_deref().map(writable).transpose()?.map(str::to_owned),
        },
        features: Features { acpi: Empty {}, apic: Empty {} },
        cpu: Cpu { mode: "host-model" },
        clock: Clock { offset: "utc" },
        devices: Devices {
            disk: disks.collect::<Result<_>>()?,
            interface: nics.collect(),
            serial: TypedElement { kind: "pty" },
            graphics: TypedElement { kind: "vnc" },
            tpm: guest.profile.is_windows().then_some(Tpm {
                model: "tpm-crb",
                backend: TpmBackend { kind: "emulator", version: "2.0" },
            }),
            watchdog: guest.watchdog.then_some(Watchdog { model: "i6300esb" }),
            rng: Rng { model: "virtio", backend: Backend { model: "random", path: "/dev/urandom" } },
        },
    };
    let mut text = String::new();
    let mut serializer = quick_xml::se::Serializer::new(&mut text);
    serializer.indent(' ', 2);
    let written = document.serialize(serializer);
    written.map_err(|error| {
        Failure::failed(format!("cannot generate the domain XML of {}: {error}", guest.name))
    })?;
    text.push('\n');
    Ok(text)
}

/// Returns a disk's device name: `vda`, `vdb`, ..., `vdaa`.
fn device(position: usize) -> String {
    let letter = |number: usize| char::from(b"abcdefghijklmnopqrstuvwxyz"[number % 26]);
    match position / 26 {
        0 => format!("vd{}", letter(position)),
        more => format!("vd{}{}", letter(more - 1), letter(position)),
    }
}

/// Returns the path as a string, or fails if XML cannot represent it.
pub(super) fn writable(path: &Path) -> Result<&str> {
    let text = path.to_str().filter(|text| !text.chars().any(char::is_control));
    text.ok_or_else(|| {
        Failure::usage(format!("the path {} cannot be used in a libvirt domain", path.display()))
            .next("Choose a directory whose path is valid UTF-8 without control characters")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_names_follow_kernel_naming() {
        assert_eq!([0, 25, 26, 64].map(device), ["vda", "vdz", "vdaa", "vdbm"]);
    }
}
