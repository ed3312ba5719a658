//! Gives a new volume, NIC or instance the guest-visible identity of an earlier one (`rempart_api::portability`).
//!
//! Invariants: an identity is set at creation and never changes; the serial of a volume is always the end of its uid, so a requested
//! serial determines the uid; no instance has two disks with the same serial.

use std::collections::BTreeMap;

use rempart_api::Kind;
use rempart_api::portability::{
    FIRMWARE, INSTANCE_ID, MAC_ADDRESS, MAX_UEFI_VARIABLES_BYTES, SERIAL, UEFI_VARIABLES, is_serial,
};
use rempart_api::storage::BootMode;
use uuid::Uuid;

use crate::core::command::PutCommand;
use crate::core::message::Message;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, HardwareDisk, ImportedIdentity, Object};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::IMMUTABLE;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::network::nics::mac;

/// Bits of a uid that form the serial.
const SERIAL_BITS: u32 = 80;
/// The base64 encoding of the first bytes of a gzip file.
const GZIP_MAGIC: &str = "H4sI";

impl Tx {
    /// Returns the identity extensions that a resource of this kind accepts.
    pub(crate) fn identity_extensions(&self, kind: Kind) -> &'static [&'static str] {
        match kind {
            _ if self.state.core.version < ClusterVersion::WITH_GUEST_IDENTITY => &[],
            Kind::BlockStorage => &[SERIAL, FIRMWARE],
            Kind::Nic => &[MAC_ADDRESS],
            Kind::Instance => &[INSTANCE_ID, UEFI_VARIABLES],
            _ => &[],
        }
    }

    pub(crate) fn check_guest_identity(
        &self,
        put: &PutCommand,
        old: Option<&Object>,
        faults: &mut Vec<FieldError>,
    ) {
        for name in self.identity_extensions(put.urn.kind()) {
            let Some(text) = put.extensions.get(*name) else { continue };
            let fault = match old {
                Some(old) => (initial_value(old, name) != Some(text)).then_some(IMMUTABLE),
                None => validation_error(name, text),
            };
            faults.extend(fault.map(|why| FieldError::extension(name, why)));
        }
        // A volume has variables only as part of a TPM state.
        if put.urn.kind() == Kind::BlockStorage && self.state.core.version >= ClusterVersion::WITH_TPMS {
            let fault =
                put.extensions.get(UEFI_VARIABLES).and_then(|text| validation_error(UEFI_VARIABLES, text));
            faults.extend(fault.map(|why| FieldError::extension(UEFI_VARIABLES, why)));
        }
    }

    /// Refuses an instance that would have two disks with the same serial.
    pub(crate) fn check_serials(&self, object: &Object) -> Result<(), Refusal> {
        let Detail::Instance(instance) = &object.detail else { return Ok(()) };
        if self.state.core.version < ClusterVersion::WITH_GUEST_IDENTITY {
            return Ok(());
        }
        // A running guest keeps a detached disk until it releases it.
        let attached =
            instance.hardware.iter().flat_map(|hardware| &hardware.disks).filter(|_| is_on(object));
        let held = attached.chain(instance.leaving.iter().map(|leaving| &leaving.disk));
        let held = held.filter_map(|disk| self.state.by_uid(disk.volume));
        let referenced =
            self.state.targets(object, Kind::BlockStorage).filter_map(|urn| self.state.get(&urn));
        let mut by_serial = BTreeMap::new();
        for volume in held.chain(referenced) {
            let serial = HardwareDisk { volume: volume.uid, slot: 0 }.serial();
            if let Some(other) = by_serial.insert(serial, volume).filter(|other| other.uid != volume.uid) {
                return Err(Refusal::conflict(message!(
                    "volume.duplicate-serial",
                    "{} and {} have the same disk serial; attach only one of them, or a copy of the other",
                    other.urn,
                    volume.urn
                )));
            }
        }
        Ok(())
    }
}

/// Returns the value that `object` was created with.
fn initial_value<'a>(object: &'a Object, name: &str) -> Option<&'a String> {
    match (&object.detail, name) {
        (Detail::Instance(instance), INSTANCE_ID) => instance.imported.as_ref()?.instance_id.as_ref(),
        (Detail::Instance(instance), UEFI_VARIABLES) => instance.imported.as_ref()?.uefi_variables.as_ref(),
        _ => object.extensions.get(name),
    }
}

fn validation_error(name: &str, text: &str) -> Option<Message> {
    let consists_of =
        |others: &[u8]| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte));
    match name {
        SERIAL if !is_serial(text) => {
            Some(message!("identity.invalid-serial", "must be 20 lower-case hexadecimal digits"))
        }
        FIRMWARE if firmware(text).is_none() => {
            Some(message!("identity.invalid-firmware", "must be UEFI or BIOS"))
        }
        MAC_ADDRESS if mac(text).is_none() => Some(message!(
            "identity.invalid-mac-address",
            "must be a lower-case, non-reserved unicast MAC address, such as 52:54:00:12:34:56"
        )),
        // cloud-init uses it as the name of a directory.
        INSTANCE_ID if !(1..=128).contains(&text.len()) || !consists_of(b"-_") => Some(message!(
            "identity.invalid-instance-id",
            "must be 1 to 128 letters, digits, hyphens or underscores"
        )),
        UEFI_VARIABLES
            if text.len() > MAX_UEFI_VARIABLES_BYTES
                || !text.starts_with(GZIP_MAGIC)
                || !consists_of(b"+/=") =>
        {
            Some(message!(
                "identity.invalid-variables",
                "must be a base64-encoded gzip file of at most 128 KiB"
            ))
        }
        _ => None,
    }
}

fn firmware(text: &str) -> Option<BootMode> {
    match text {
        "UEFI" => Some(BootMode::Uefi),
        "BIOS" => Some(BootMode::Bios),
        _ => None,
    }
}

/// Returns the uid of a new resource: the minted one, or its random end followed by the requested serial.
pub(crate) fn new_uid(put: &PutCommand) -> Uuid {
    let serial = put.extensions.get(SERIAL).filter(|_| put.urn.kind() == Kind::BlockStorage);
    match serial.and_then(|serial| u128::from_str_radix(serial, 16).ok()) {
        Some(serial) => Uuid::from_u128(put.uid.as_u128() << SERIAL_BITS | serial),
        None => put.uid,
    }
}

/// Records the checked identity extensions of a PUT in its object. The UEFI variables are too large to show in every list.
pub(crate) fn adopt_identity(object: &mut Object, put: &PutCommand, created: bool) {
    let extension = |name| put.extensions.get(name).filter(|_| created);
    match &mut object.detail {
        Detail::Volume(volume) if created => {
            volume.boot = extension(FIRMWARE).and_then(|text| firmware(text))
        }
        Detail::Instance(instance) => {
            let imported = ImportedIdentity {
                instance_id: extension(INSTANCE_ID).cloned(),
                uefi_variables: extension(UEFI_VARIABLES).cloned(),
            };
            if imported != ImportedIdentity::default() {
                instance.imported = Some(Box::new(imported));
            }
            if put.extensions.contains_key(UEFI_VARIABLES) {
                let mut visible = put.extensions.clone();
                visible.remove(UEFI_VARIABLES);
                object.extensions = visible.into();
            }
        }
        _ => {}
    }
}
