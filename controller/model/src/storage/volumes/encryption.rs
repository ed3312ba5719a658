//! Volume encryption. A volume is encrypted if its storage SKU required it at creation; later changes to the SKU have no effect.
//!
//! Keys are not in `State`. Controllers derive each volume's key from the root key and its uid, so a restored cluster also has the
//! keys of volumes created after its backup. Alternatively the tenant holds the key and supplies it (`storage/volumes/unlock.rs`).

use rempart_api::Kind;
use rempart_api::storage::ENCRYPTION;

use crate::core::command::PutCommand;
use crate::core::object::{Detail, Object};
use crate::core::refusal::FieldError;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::version::ClusterVersion;

const LUKS: &str = "luks";
const CUSTOMER_KEY: &str = "customer-key";

impl Object {
    /// Returns whether this is a volume whose host lacks its tenant's key.
    pub(crate) fn is_locked(&self) -> bool {
        matches!(&self.detail, Detail::Volume(volume) if volume.locked)
    }
}

impl State {
    /// Returns a locked volume that `object` is, starts with, or has yet to copy.
    pub(crate) fn locked_volume<'a>(&'a self, object: &'a Object) -> Option<&'a Object> {
        let copied = object.snapshot_volumes().iter().filter(|_| object.is_copy_in_flight());
        let copied = copied.filter_map(|member| self.by_uid(member.uid).map(|volume| &**volume));
        self.volumes_moving_with(object).into_iter().chain(copied).find(|volume| volume.is_locked())
    }

    /// Returns the value of an extension of a volume's SKU.
    pub(crate) fn sku_extension(&self, volume: &Object, extension: &str) -> Option<&str> {
        let Spec::BlockStorage(spec) = &volume.spec else { return None };
        let sku = self.get(&self.resolve(&spec.sku_ref, Kind::StorageSku, &volume.urn).ok()?)?;
        sku.extensions.get(extension).map(String::as_str)
    }

    /// Sets the encryption mode of a new volume from its SKU.
    pub(crate) fn admit_encryption(&self, volume: &mut Object) {
        let mode = self
            .sku_extension(volume, ENCRYPTION)
            .filter(|_| self.core.version >= ClusterVersion::WITH_ENCRYPTION);
        if let Detail::Volume(detail) = &mut volume.detail {
            detail.encrypted = matches!(mode, Some(LUKS | CUSTOMER_KEY));
            detail.customer_key = (mode == Some(CUSTOMER_KEY)).then(Box::default);
        }
    }
}

/// Validates a storage SKU's encryption extension. A typo would otherwise leave volumes unencrypted.
pub(crate) fn check(put: &PutCommand, faults: &mut Vec<FieldError>) {
    if let Some(text) =
        put.extensions.get(ENCRYPTION).filter(|text| ![LUKS, CUSTOMER_KEY, "none"].contains(&text.as_str()))
    {
        let why = message!(
            "sku.invalid-encryption",
            "must be \"{LUKS}\", \"{CUSTOMER_KEY}\" or \"none\"; got {text:?}"
        );
        faults.push(FieldError::extension(ENCRYPTION, why));
    }
}

#[cfg(test)]
mod tests;
