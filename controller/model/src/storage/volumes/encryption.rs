//! Volume encryption. A volume is encrypted if its storage SKU or its tenant required it at creation, or if it is a copy of an
//! encrypted volume. Later changes to either have no effect; only its tenant can encrypt it later (`late_encryption.rs`).
//!
//! Keys are not in `State`. Controllers derive each volume's key from the root key and its uid, so a restored cluster also has the
//! keys of volumes created after its backup. Alternatively the tenant holds the key and supplies it (`storage/volumes/unlock.rs`), or it
//! derives from a workspace key (`storage/workspace_keys.rs`).

use rempart_api::backup::RESTORED_FROM;
use rempart_api::snapshot::COPIED_FROM;
use rempart_api::storage::{DECRYPT, ENCRYPTION, REQUIRE_ENCRYPTION};
use rempart_api::workflow::predecessors;
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use crate::core::command::PutCommand;
use crate::core::object::{BackupDisk, Detail, Object};
use crate::core::refusal::FieldError;
use crate::core::spec::Spec;
use crate::core::state::{SHARED_TENANT, State};
use crate::core::version::ClusterVersion;

pub(super) const LUKS: &str = "luks";
const CUSTOMER_KEY: &str = "customer-key";

impl Object {
    /// Returns whether this is a volume whose host lacks its tenant's key.
    pub(crate) fn is_locked(&self) -> bool {
        matches!(&self.detail, Detail::Volume(volume) if volume.locked)
    }

    /// Returns whether a new volume asks for no more encryption than its SKU has.
    pub(crate) fn waives_encryption(&self) -> bool {
        self.extensions.get(DECRYPT).is_some_and(|value| value == "on")
    }

    /// Takes a volume with a customer key off its workspace key, because a key that only the tenant holds protects more.
    pub(super) fn prefer_customer_key(&mut self) {
        if let Detail::Volume(volume) = &mut self.detail
            && volume.customer_key.is_some()
        {
            volume.workspace_key = None;
        }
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

    fn requires_encryption(&self, volume: &Urn) -> bool {
        let names = [volume.tenant(), SHARED_TENANT].into_iter();
        let mut tenants = names.filter_map(|name| self.get(&Urn::global(Kind::Tenant, name)));
        tenants.any(|tenant| tenant.extensions.get(REQUIRE_ENCRYPTION).is_some_and(|value| value == "on"))
    }

    /// Sets the encryption mode of a new volume from its extension, its SKU and its tenant, and from the boot volume that it replaces in a rebuild.
    pub(crate) fn admit_encryption(&self, volume: &mut Object) {
        let mode = self
            .sku_extension(volume, ENCRYPTION)
            .filter(|_| self.core.version >= ClusterVersion::WITH_ENCRYPTION);
        let is_requested = volume.extensions.get(ENCRYPTION).is_some_and(|value| value == LUKS);
        if let Detail::Volume(detail) = &mut volume.detail {
            detail.workspace_key = self.key_for(&volume.urn);
            detail.encrypted = detail.workspace_key.is_some()
                || matches!(mode, Some(LUKS | CUSTOMER_KEY))
                || is_requested
                || self.requires_encryption(&volume.urn);
            detail.customer_key = (mode == Some(CUSTOMER_KEY)).then(Box::default);
        }
        let is_copy = [COPIED_FROM, RESTORED_FROM].iter().any(|key| volume.extensions.contains_key(*key));
        let names = predecessors(&volume.annotations).filter(|_| !is_copy);
        let replaced: Vec<&Object> =
            names.filter_map(|name| self.get(&volume.urn.with_name(name))).map(|old| &**old).collect();
        for old in replaced {
            if let Detail::Volume(old) = &old.detail {
                // The old workspace key may be gone, and none of its data is copied.
                self.inherit_encryption(volume, old.encrypted, old.customer_key.is_some(), None);
            }
        }
    }

    /// Gives a new volume at least the encryption of its source, unless the request asks for that of its SKU.
    pub(crate) fn inherit_encryption(
        &self,
        volume: &mut Object,
        encrypted: bool,
        has_customer_key: bool,
        workspace_key: Option<Uuid>,
    ) {
        if volume.waives_encryption() || self.core.version < ClusterVersion::WITH_INHERITED_ENCRYPTION {
            return;
        }
        if let Detail::Volume(detail) = &mut volume.detail {
            detail.encrypted |= encrypted;
            detail.workspace_key = detail.workspace_key.or(workspace_key);
            if has_customer_key {
                detail.customer_key.get_or_insert_default();
            }
        }
    }

    /// Returns whether a backup is of an encrypted volume. Backups did not record that before cluster version 7, so the volume
    /// decides for those, or else its SKU.
    pub(crate) fn was_encrypted(&self, disk: &BackupDisk) -> bool {
        if let Some(encrypted) = disk.encrypted {
            return encrypted;
        }
        if let Some(Detail::Volume(volume)) = self.by_uid(disk.volume_uid).map(|volume| &volume.detail) {
            return volume.encrypted;
        }
        let sku = self.resolve(&disk.sku, Kind::StorageSku, &disk.volume).ok().and_then(|sku| self.get(&sku));
        sku.and_then(|sku| sku.extensions.get(ENCRYPTION)).is_some_and(|mode| mode != "none")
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
