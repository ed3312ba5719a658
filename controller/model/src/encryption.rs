//! Which volumes are encrypted: those whose storage SKU said so when they were created. That is for life, whatever becomes of the SKU.
//!
//! Keys are not in State. Controllers derive that of each volume from the root key and its uid, so a cluster that was restored has
//! the keys of volumes that were made since its backup. Or the tenant holds the key, and gives it (`apply/unlock.rs`).

use rempart_api::Kind;
use rempart_api::storage::ENCRYPTION;

use crate::command::PutCommand;
use crate::kinds::Spec;
use crate::object::{Detail, Object};
use crate::refusal::FieldError;
use crate::state::State;
use crate::version::ClusterVersion;

const LUKS: &str = "luks";
const CUSTOMER_KEY: &str = "customer-key";

impl State {
    /// An extension of a volume's SKU.
    pub(crate) fn sku_says(&self, volume: &Object, extension: &str) -> Option<&str> {
        let Spec::BlockStorage(spec) = &volume.spec else { return None };
        let sku = self.get(&self.resolve(&spec.sku_ref, Kind::StorageSku, &volume.urn).ok()?)?;
        sku.extensions.get(extension).map(String::as_str)
    }

    /// Of a volume that is created now.
    pub(crate) fn settle_encryption(&self, volume: &mut Object) {
        let how = self
            .sku_says(volume, ENCRYPTION)
            .filter(|_| self.core.version >= ClusterVersion::WITH_ENCRYPTION);
        if let Detail::Volume(detail) = &mut volume.detail {
            detail.encrypted = matches!(how, Some(LUKS | CUSTOMER_KEY));
            detail.customer_key = (how == Some(CUSTOMER_KEY)).then(Box::default);
        }
    }
}

/// Of a storage SKU. A misspelt word would leave in clear what is to be encrypted.
pub(crate) fn check(put: &PutCommand, faults: &mut Vec<FieldError>) {
    if let Some(text) =
        put.extensions.get(ENCRYPTION).filter(|text| ![LUKS, CUSTOMER_KEY, "none"].contains(&text.as_str()))
    {
        let why = format!("must be \"{LUKS}\", \"{CUSTOMER_KEY}\" or \"none\", is {text:?}");
        faults.push(FieldError::extension(ENCRYPTION, why));
    }
}

#[cfg(test)]
mod tests;
