//! The `<disk>` elements of a domain: its volumes, from files or Ceph, and its seed.

use super::domain::Empty;
use super::pci::{PciAddress, RootPort};
use super::{
    DISK_SERIAL_MAX_BYTES, DefinitionError, SEED_SERIAL, SLOTS, print, target_name, writable, writable_path,
};
use crate::desired::MAX_CD_DRIVES;
use crate::disk::source::{DiskSource, QEMU_CEPH_CONFIG, RbdAccess, rbd_image_name};
use crate::vm::GuestDisk;
use serde::Serialize;
use std::net::IpAddr;
use std::ops::Range;
use std::path::Path;
use uuid::Uuid;

/// The id of a SATA disk in libvirt and QEMU is this prefix and its slot, which its address does not reveal.
pub const SATA_ALIAS_PREFIX: &str = "ua-rempart-disk";

/// The number of a guest's I/O threads, and thus the id of its only one.
pub(super) const IO_THREAD: u32 = 1;

#[derive(Debug, Serialize)]
#[serde(rename = "disk")]
pub(super) struct Disk<'a> {
    #[serde(rename = "@type")]
    kind: &'static str,
    #[serde(rename = "@device")]
    device: &'static str,
    driver: DiskDriver,
    source: Source<'a>,
    target: DiskTarget,
    #[serde(skip_serializing_if = "Option::is_none")]
    readonly: Option<Empty>,
    serial: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    boot: Option<Boot>,
    #[serde(rename = "iotune", skip_serializing_if = "Option::is_none")]
    limits: Option<IoTune>,
    #[serde(skip_serializing_if = "Option::is_none")]
    alias: Option<Alias>,
    address: DiskAddress,
}

impl Disk<'_> {
    /// Moves the disk at `slot` to the SATA controller. Its target name stays, because libvirt's calls identify disks by that name.
    pub(super) fn on_sata(self, slot: u32) -> Self {
        Self {
            target: DiskTarget { bus: "sata", ..self.target },
            driver: DiskDriver { io_thread: None, ..self.driver },
            alias: Some(Alias { name: format!("{SATA_ALIAS_PREFIX}{slot}") }),
            address: DiskAddress::Sata { kind: "drive", port: MAX_CD_DRIVES + 1 },
            ..self
        }
    }
}

#[derive(Debug, Serialize)]
struct Alias {
    #[serde(rename = "@name")]
    name: String,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum DiskAddress {
    Pci(PciAddress),
    Sata {
        #[serde(rename = "@type")]
        kind: &'static str,
        #[serde(rename = "@unit")]
        port: u8,
    },
}

/// I/O limits of a disk; 0 means unlimited.
#[derive(Debug, Serialize)]
struct IoTune {
    #[serde(rename = "total_bytes_sec")]
    bytes: u64,
    #[serde(rename = "total_iops_sec")]
    operations: u32,
}

#[derive(Debug, Serialize)]
struct DiskDriver {
    #[serde(rename = "@name")]
    name: &'static str,
    #[serde(rename = "@type")]
    format: &'static str,
    #[serde(rename = "@cache")]
    cache: &'static str,
    #[serde(rename = "@discard", skip_serializing_if = "Option::is_none")]
    discard: Option<&'static str>,
    #[serde(rename = "@error_policy", skip_serializing_if = "Option::is_none")]
    error_policy: Option<&'static str>,
    #[serde(rename = "@iothread", skip_serializing_if = "Option::is_none")]
    io_thread: Option<u32>,
}

#[derive(Debug, Serialize)]
struct DiskTarget {
    #[serde(rename = "@dev")]
    name: String,
    #[serde(rename = "@bus")]
    bus: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct Boot {
    #[serde(rename = "@order")]
    pub(super) order: u32,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename = "source")]
pub(super) struct Source<'a> {
    #[serde(rename = "@file", skip_serializing_if = "Option::is_none")]
    file: Option<&'a str>,
    #[serde(rename = "@protocol", skip_serializing_if = "Option::is_none")]
    protocol: Option<&'static str>,
    #[serde(rename = "@name", skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    host: Vec<Monitor>,
    #[serde(skip_serializing_if = "Option::is_none")]
    config: Option<CephConfig>,
    #[serde(skip_serializing_if = "Option::is_none")]
    auth: Option<Auth<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    encryption: Option<Encryption>,
}

#[derive(Debug, Serialize)]
struct Monitor {
    #[serde(rename = "@name")]
    address: IpAddr,
    #[serde(rename = "@port")]
    port: u16,
}

#[derive(Debug, Serialize)]
struct CephConfig {
    #[serde(rename = "@file")]
    file: &'static str,
}

#[derive(Debug, Serialize)]
struct Auth<'a> {
    #[serde(rename = "@username")]
    user: &'a str,
    secret: SecretReference,
}

#[derive(Debug, Serialize)]
pub(super) struct Encryption {
    #[serde(rename = "@format")]
    format: &'static str,
    #[serde(rename = "@engine", skip_serializing_if = "Option::is_none")]
    engine: Option<&'static str>,
    secret: SecretReference,
}

impl Encryption {
    /// Returns the element of a LUKS disk that QEMU opens with the hypervisor's `secret`.
    pub(super) fn luks(secret: Uuid) -> Self {
        Self { format: "luks", engine: None, secret: SecretReference { kind: "passphrase", uuid: secret } }
    }
}

#[derive(Debug, Serialize)]
struct SecretReference {
    #[serde(rename = "@type")]
    kind: &'static str,
    #[serde(rename = "@uuid")]
    uuid: Uuid,
}

/// Writes the element of a disk that is attached to the running guest of libvirt's `document`.
pub fn write_disk(disk: &GuestDisk, document: &str) -> Result<String, DefinitionError> {
    // An older agent may have started the guest without the I/O thread of its revision.
    print(&volume(disk, None, document.contains("<iothreads>"))?)
}

/// Returns the element of the disk at `slot` in libvirt's `document`.
pub fn disk_element(document: &str, slot: u32) -> Option<&str> {
    Some(&document[find_disk(document, slot)?])
}

/// Returns the position of the disk at `slot` in libvirt's `document`, whose text nodes contain no "<".
pub(super) fn find_disk(document: &str, slot: u32) -> Option<Range<usize>> {
    const END: &str = "</disk>";
    let target = document.find(&format!("<target dev='{}'", target_name(slot)))?;
    Some(document[..target].rfind("<disk ")?..target + document[target..].find(END)? + END.len())
}

pub(super) fn volume(
    disk: &GuestDisk,
    boot: Option<Boot>,
    has_io_thread: bool,
) -> Result<Disk<'_>, DefinitionError> {
    if disk.serial.len() > DISK_SERIAL_MAX_BYTES {
        return Err(DefinitionError::Serial(disk.serial.clone()));
    }
    let port = RootPort::of_slot(disk.slot).ok_or(DefinitionError::Slot(disk.slot))?;
    let (kind, format, error_policy) = match disk.source {
        DiskSource::File(_) => ("file", "qcow2", None),
        // All I/O fails while the host is on Ceph's blocklist. A paused guest repeats it afterwards.
        DiskSource::Rbd(_) => ("network", "raw", Some("stop")),
    };
    Ok(Disk {
        kind,
        device: "disk",
        driver: DiskDriver {
            name: "qemu",
            format,
            cache: "none",
            discard: Some("unmap"),
            error_policy,
            io_thread: has_io_thread.then_some(IO_THREAD),
        },
        source: source(disk)?,
        target: DiskTarget { name: target_name(disk.slot), bus: "virtio" },
        readonly: None,
        serial: writable("disk serial", &disk.serial)?,
        boot,
        limits: (!disk.limits.is_unlimited())
            .then_some(IoTune { bytes: disk.limits.bytes_per_second, operations: disk.limits.iops }),
        alias: None,
        address: DiskAddress::Pci(port.address_behind()),
    })
}

pub(super) fn source(disk: &GuestDisk) -> Result<Source<'_>, DefinitionError> {
    let is_by_librbd = matches!(&disk.source, DiskSource::Rbd(access) if access.is_encrypted_by_librbd);
    let engine = is_by_librbd.then_some("librbd");
    let encryption = disk.encrypted.then_some(Encryption { engine, ..Encryption::luks(disk.volume) });
    Ok(match &disk.source {
        DiskSource::File(path) => {
            Source { file: Some(writable_path("disk path", path)?), encryption, ..Source::default() }
        }
        DiskSource::Rbd(RbdAccess { pool_id, pool, user, monitors, has_config, .. }) => Source {
            file: None,
            protocol: Some("rbd"),
            name: Some(format!("{}/{}", writable("Ceph pool", pool)?, rbd_image_name(disk.volume))),
            host: monitors
                .iter()
                .map(|monitor| Monitor { address: monitor.ip(), port: monitor.port() })
                .collect(),
            // The host's /etc/ceph/ceph.conf may belong to another cluster.
            config: Some(CephConfig { file: if *has_config { QEMU_CEPH_CONFIG } else { "/dev/null" } }),
            auth: Some(Auth {
                user: writable("Ceph user", user)?,
                secret: SecretReference { kind: "ceph", uuid: *pool_id },
            }),
            encryption,
        },
    })
}

pub(super) fn seed(path: &Path, key_id: Option<Uuid>) -> Result<Disk<'_>, DefinitionError> {
    Ok(Disk {
        kind: "file",
        device: "disk",
        driver: DiskDriver {
            name: "qemu",
            format: "raw",
            cache: "none",
            discard: None,
            error_policy: None,
            io_thread: None,
        },
        source: Source {
            file: Some(writable_path("seed path", path)?),
            encryption: key_id.map(Encryption::luks),
            ..Source::default()
        },
        // The name after the last slot's.
        target: DiskTarget { name: target_name(SLOTS), bus: "virtio" },
        readonly: Some(Empty {}),
        serial: SEED_SERIAL,
        boot: None,
        limits: None,
        alias: None,
        address: DiskAddress::Pci(RootPort::SEED.address_behind()),
    })
}
