//! Adds the identity of a guest to the resources of an import, and lists the parts that cannot be kept.
//!
//! Invariant: user data never runs again on a disk that has been set up. An instance keeps its instance-id or loses its user data.
//! cloud-init binds the network configuration of an instance-id to MAC addresses, so the instance-id is kept only together with them.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use rempart_api::portability::{INSTANCE_ID, MAX_UEFI_VARIABLES_BYTES, SERIAL, UEFI_VARIABLES, is_serial};
use rempart_api::{Kind, Urn};
use serde_json::Value;

use super::set_entry;
use crate::commands::export::manifest::ExportedInstance;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::session::referred;

/// The size of the variable store of OVMF's 4 MB build, which hosts use.
const STORE_BYTES: usize = 540_672;

/// Keeps the serial of a disk. Returns the loss if that is impossible.
pub(super) fn keep_serial(volume: &mut Value, serial: &str) -> Option<String> {
    if is_serial(serial) {
        set_entry(volume, "extensions", SERIAL, serial);
    } else if !serial.is_empty() {
        let why = "serials are 20 hexadecimal digits here";
        return Some(format!("the disk serial {serial:?} ({why}): its name in /dev/disk/by-id changes"));
    }
    None
}

/// Keeps the UEFI variable store in a file. Returns the loss if that is impossible.
pub(super) fn keep_uefi_variables(instance: &mut Value, path: &Path) -> Result<Option<String>> {
    let mut store = Vec::new();
    let read =
        std::fs::File::open(path).and_then(|file| file.take(STORE_BYTES as u64 + 1).read_to_end(&mut store));
    read.map_err(|error| Failure::file("read", path, &error))?;
    Ok(keep_variable_store(instance, &store))
}

/// Keeps a UEFI variable store. Returns the loss if that is impossible.
pub(super) fn keep_variable_store(body: &mut Value, store: &[u8]) -> Option<String> {
    let why = if store.len() != STORE_BYTES {
        "they are not from OVMF's 4 MB build"
    } else {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        match encoder
            .write_all(store)
            .and_then(|()| encoder.finish())
            .map(|compressed| STANDARD.encode(compressed))
        {
            Ok(encoded) if encoded.len() <= MAX_UEFI_VARIABLES_BYTES => {
                set_entry(body, "extensions", UEFI_VARIABLES, &encoded);
                return None;
            }
            _ => "they are too large",
        }
    };
    Some(lost_uefi_variables(why))
}

pub(super) fn lost_uefi_variables(why: &str) -> String {
    format!("the UEFI variables ({why}): the guest boots only if its disk has EFI/BOOT/BOOTX64.EFI")
}

/// Keeps the instance-id, or else removes the user data and returns the loss. `same_macs` are the NICs that keep their MAC address.
pub(super) fn keep_instance_id(
    (instance, body): (&Urn, &mut Value),
    exported: Option<&ExportedInstance>,
    same_macs: &BTreeSet<Urn>,
) -> Option<String> {
    let additional = body["spec"]["additionalNicRefs"].as_array().into_iter().flatten();
    let nics = additional
        .chain([&body["spec"]["primaryNicRef"]])
        .filter_map(|nic| referred(nic, Kind::Nic, instance));
    let has_other_mac = nics.into_iter().any(|nic| !same_macs.contains(&nic));
    let why = match exported.and_then(|exported| exported.instance_id.as_ref()) {
        None => "it is not in the export",
        Some(_) if has_other_mac => "a NIC has a different MAC address here",
        Some(id) => {
            set_entry(body, "extensions", INSTANCE_ID, id);
            return None;
        }
    };
    let mut loss = format!(
        "the instance-id ({why}): cloud-init creates new SSH host keys and configures the network again"
    );
    if body["spec"].as_object_mut().and_then(|spec| spec.remove("userData")).is_some() {
        loss.push_str(
            "; the user data is omitted so that it does not run again, and remains in the export's seeds/",
        );
    }
    Some(loss)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_instance_keeps_its_instance_id_or_loses_its_user_data() {
        let instance = Urn::in_workspace(Kind::Instance, "acme", "w", "db");
        // As the first release with exports wrote it.
        let old = json!({ "workspace": "w", "name": "db", "domain": "d", "vcpus": 1, "memoryGB": 1, "boot": "UEFI" });
        let old: ExportedInstance = serde_json::from_value(old).unwrap();
        let new = ExportedInstance { instance_id: Some("i-1".to_owned()), ..old.clone() };
        let (same, other) = (BTreeSet::from([instance.sibling(Kind::Nic, "db")]), BTreeSet::new());
        for (exported, macs, is_kept) in [(&new, &same, true), (&old, &same, false), (&new, &other, false)] {
            let mut body =
                json!({ "spec": { "userData": "mkfs", "primaryNicRef": { "resource": "nics/db" } } });
            let loss = keep_instance_id((&instance, &mut body), Some(exported), macs);
            assert_eq!(body["extensions"][INSTANCE_ID] == "i-1", is_kept);
            assert_eq!(body["spec"]["userData"] == "mkfs", is_kept);
            assert_eq!(loss.is_some_and(|loss| loss.contains("user data")), !is_kept);
        }
    }
}
