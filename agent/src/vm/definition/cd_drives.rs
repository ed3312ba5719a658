//! The CD drives of a domain. They are on q35's own SATA controller, for which every installer has a driver.

use super::disks::{Boot, Encryption};
use super::domain::Empty;
use super::{DefinitionError, print, writable_path};
use crate::desired::MAX_CD_DRIVES;
use crate::vm::GuestCd;
use serde::Serialize;
use std::path::Path;
use uuid::Uuid;

/// The start of the serials of our drives. A drive that was attached manually is left alone.
pub(super) const SERIAL_PREFIX: &str = "rempart-cd-";
/// The serial of the drive with a rescue system.
pub(super) const RESCUE_SERIAL: &str = "rempart-cd-rescue";

#[derive(Debug, Serialize)]
#[serde(rename = "disk")]
pub(super) struct CdDrive<'a> {
    #[serde(rename = "@type")]
    kind: &'static str,
    #[serde(rename = "@device")]
    device: &'static str,
    driver: Driver,
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<Source<'a>>,
    target: Target,
    readonly: Empty,
    serial: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    boot: Option<Boot>,
}

#[derive(Debug, Serialize)]
struct Driver {
    #[serde(rename = "@name")]
    name: &'static str,
    #[serde(rename = "@type")]
    format: &'static str,
}

#[derive(Debug, Serialize)]
struct Source<'a> {
    #[serde(rename = "@file")]
    file: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    encryption: Option<Encryption>,
}

impl<'a> Source<'a> {
    fn new(file: &'a Path, key_id: Option<Uuid>) -> Result<Self, DefinitionError> {
        Ok(Self { file: writable_path("CD path", file)?, encryption: key_id.map(Encryption::luks) })
    }
}

/// The name determines the SATA port: `sda` is the first one.
#[derive(Debug, Serialize)]
struct Target {
    #[serde(rename = "@dev")]
    name: String,
    #[serde(rename = "@bus")]
    bus: &'static str,
}

/// Writes the element that changes the CD of a running guest.
pub fn write_cd_drive(drive: u8, cd: Option<&GuestCd>) -> Result<String, DefinitionError> {
    print(&cd_drive(drive, cd, false)?)
}

/// Returns the drive from which Windows reads its seed without virtio drivers. Its serial keeps it apart from the tenant's drives.
pub(super) fn config_drive(seed: &Path, key_id: Option<Uuid>) -> Result<CdDrive<'_>, DefinitionError> {
    Ok(CdDrive {
        serial: "rempart-config".to_owned(),
        source: Some(Source::new(seed, key_id)?),
        boot: None,
        ..cd_drive(MAX_CD_DRIVES, None, false)?
    })
}

pub(super) fn cd_drive(
    drive: u8,
    cd: Option<&GuestCd>,
    is_rescue: bool,
) -> Result<CdDrive<'_>, DefinitionError> {
    Ok(CdDrive {
        kind: "file",
        device: "cdrom",
        driver: Driver { name: "qemu", format: "raw" },
        source: cd.map(|cd| Source::new(&cd.file, cd.key_id)).transpose()?,
        target: Target { name: format!("sd{}", char::from(b'a' + drive)), bus: "sata" },
        readonly: Empty {},
        serial: if is_rescue { RESCUE_SERIAL.to_owned() } else { format!("{SERIAL_PREFIX}{drive}") },
        // Except in rescue mode, the boot volume comes first. While it is blank, the firmware goes on to the installer.
        boot: Some(Boot { order: 2 + u32::from(drive) }),
    })
}
