//! The arguments that a domain passes directly to QEMU, because libvirt has no element for them.
//!
//! Invariant: their values consist of numbers and UUIDs, never of a tenant's text.

use super::gpus;
use crate::vm::Guest;
use serde::Serialize;

/// A `<qemu:commandline>` element.
#[derive(Debug, Serialize)]
pub(super) struct QemuArguments {
    #[serde(rename = "@xmlns:qemu")]
    namespace: &'static str,
    #[serde(rename = "qemu:arg")]
    arguments: Vec<QemuArgument>,
}

#[derive(Debug, Serialize)]
struct QemuArgument {
    #[serde(rename = "@value")]
    value: String,
}

/// Returns the arguments of a guest; `None` if it needs none.
pub(super) fn of(guest: &Guest) -> Option<QemuArguments> {
    // libvirt reserves OVMF's settings, so its own element for firmware settings cannot carry this one.
    let window = gpus::firmware_setting(guest).map(|setting| ["-fw_cfg".to_owned(), setting]);
    // libvirt refuses an SMBIOS UUID that differs from the domain's. QEMU lets this argument override libvirt's `-uuid`.
    let uuid = guest.smbios_uuid.map(|uuid| ["-smbios".to_owned(), format!("type=1,uuid={uuid}")]);
    let arguments: Vec<_> =
        window.into_iter().chain(uuid).flatten().map(|value| QemuArgument { value }).collect();
    (!arguments.is_empty())
        .then_some(QemuArguments { namespace: "http://libvirt.org/schemas/domain/qemu/1.0", arguments })
}
