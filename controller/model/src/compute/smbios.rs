//! The SMBIOS UUID of an imported guest (`docs/design/import-and-export.md`).
//!
//! Invariant: it never changes, because licences may be bound to it. Tenants choose it, so it is not unique and identifies nothing.

use rempart_api::hardware::{SMBIOS_UUID, smbios_uuid};
use uuid::Uuid;

use crate::core::object::Object;
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::IMMUTABLE;
use crate::core::tx::Tx;

impl Object {
    /// Returns the UUID that the guest of an instance sees instead of its uid.
    pub(crate) fn smbios_uuid(&self) -> Option<Uuid> {
        smbios_uuid(&self.extensions)
    }
}

impl Tx {
    /// Checks the SMBIOS UUID in the PUT of an instance, or keeps the existing one if the PUT omits it.
    pub(super) fn admit_smbios_uuid(&self, object: &mut Object) -> Result<(), Refusal> {
        let old = self.state.get(&object.urn).map(|old| old.smbios_uuid());
        if !object.extensions.contains_key(SMBIOS_UUID) {
            if let Some(kept) = old.flatten() {
                object.set_extension(SMBIOS_UUID, &kept.to_string());
            }
            return Ok(());
        }
        let why = match object.smbios_uuid() {
            None => {
                message!("hardware.invalid-uuid", "must be a lower-case UUID with hyphens, and not all zeros")
            }
            wanted if old.is_some_and(|old| old != wanted) => IMMUTABLE,
            _ => return Ok(()),
        };
        Err(Refusal::invalid(vec![FieldError::extension(SMBIOS_UUID, why)]))
    }
}
