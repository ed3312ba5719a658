//! Workspace keys: the rules of the kind, and the key that a new volume gets (`docs/design/trust.md`).
//!
//! Invariants: a volume keeps its key for life; a new volume in a workspace with a key waits for that key, and never gets a weaker
//! one instead; a key is usable only once a backup of the control plane has it.

mod destruction;
pub(crate) mod explain;
mod reports;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use rempart_api::installation::WorkspaceKeyCounts;
use rempart_api::workspace_key::WorkspaceKeySpec;
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use crate::core::explanation::{Explanation, FleetCauses};
use crate::core::object::{Detail, KeyCondition, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::secret::check_stored;
use crate::core::spec::{
    Admission, Admitted, IMMUTABLE, Spec, SpecRules, StatusFields, check_range, check_text, without,
};
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::{ObjectChange, Tx};

/// The limit on a tenant's keys, each of which takes space in a key service.
const MAX_KEYS: usize = 100;

impl State {
    /// Returns the key for a new volume: the newest one of its workspace that is not to be destroyed.
    pub(crate) fn key_for(&self, volume: &Urn) -> Option<Uuid> {
        let keys = self.of_tenant(Kind::WorkspaceKey, volume.tenant()).filter(|key| !key.is_deleting());
        let own = keys.filter(|key| self.workspace_of_key(key) == volume.parent());
        own.max_by_key(|key| (key.created_at, key.uid)).map(|key| key.uid)
    }

    /// Refuses a new volume that would silently get the operator's key, and keep it if the destruction of its own is cancelled.
    pub(crate) fn check_key_not_lost(&self, volume: &Object) -> Result<(), Refusal> {
        let Detail::Volume(detail) = &volume.detail else { return Ok(()) };
        if detail.workspace_key.is_some() || detail.customer_key.is_some() || volume.waives_encryption() {
            return Ok(());
        }
        // A plain deletion is possible only for a key without data, and says that the workspace needs none.
        let is_being_destroyed = |key: &&Arc<Object>| {
            key.key_detail().is_some_and(|detail| detail.erases_data)
                && self.workspace_of_key(key) == volume.urn.parent()
        };
        match self.of_tenant(Kind::WorkspaceKey, volume.urn.tenant()).find(is_being_destroyed) {
            None => Ok(()),
            Some(key) => Err(Refusal::conflict(message!(
                "key.refuses-new-volume",
                "{} of this workspace awaits its destruction, so only the operator's key would protect a new volume; cancel the destruction, or create another key for the workspace",
                key.urn
            ))),
        }
    }

    /// Returns whether hosts may have a workspace key.
    pub fn is_key_usable(&self, key: Uuid) -> bool {
        self.by_uid(key).and_then(|key| key.key_condition()) == Some(KeyCondition::Usable)
    }

    /// Returns whether the workspace key of a resource has been destroyed.
    pub(crate) fn is_erased(&self, object: &Object) -> bool {
        object.workspace_keys().into_iter().any(|key| self.by_uid(key).is_none())
    }

    /// Counts the workspace keys of all tenants by their key service.
    pub fn workspace_key_counts(&self) -> WorkspaceKeyCounts {
        let mut counts = WorkspaceKeyCounts::default();
        for key in self.of_kind(Kind::WorkspaceKey) {
            match &key.spec {
                Spec::WorkspaceKey(spec) if spec.address.is_some() => counts.at_tenants += 1,
                _ => counts.at_operator += 1,
            }
        }
        counts
    }

    fn workspace_of_key(&self, key: &Object) -> Option<Urn> {
        let Spec::WorkspaceKey(spec) = &key.spec else { return None };
        self.resolve(&spec.workspace_ref, Kind::Workspace, &key.urn).ok()
    }

    /// Returns the resources whose data depends on a key, in the order in which they can be deleted.
    fn users_of_key<'a>(&'a self, key: &'a Object) -> impl Iterator<Item = &'a Arc<Object>> {
        let kinds = [Kind::Instance, Kind::Backup, Kind::Image, Kind::BlockStorage].into_iter();
        let all = kinds.flat_map(|kind| self.of_tenant(kind, key.urn.tenant()));
        all.filter(|user| user.workspace_keys().contains(&key.uid))
    }
}

/// Returns whether `text` is a path of plain names, which cannot lead a request anywhere else.
fn is_plain_path(text: &str) -> bool {
    let is_legal = |sign: char| sign.is_ascii_alphanumeric() || "-_.".contains(sign);
    let is_name = |name: &str| !name.is_empty() && !name.starts_with('.') && name.chars().all(is_legal);
    text.len() <= 255 && text.trim_matches('/').split('/').all(is_name)
}

fn is_server_url(text: &str) -> bool {
    let is_legal = |sign: char| sign.is_ascii_alphanumeric() || "-.:[]".contains(sign);
    let authority = text.strip_prefix("https://").map(|rest| rest.trim_end_matches('/'));
    text.len() <= 255
        && authority.is_some_and(|authority| !authority.is_empty() && authority.chars().all(is_legal))
}

impl SpecRules for WorkspaceKeySpec {
    without!(zone, usage, meters, explain);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        if let Some(days) = self.rotation_days {
            check_range(faults, "/spec/rotationDays", days.into(), 1, 3650);
        }
        let paths = [("mount", &self.mount), ("authMount", &self.auth_mount), ("namespace", &self.namespace)];
        let Some(address) = &self.address else {
            let has_login =
                self.role_id.is_some() || self.secret_id.is_some() || self.ca_certificate.is_some();
            if has_login || paths.iter().any(|(_, path)| path.is_some()) {
                let why = message!(
                    "key.address-required",
                    "is required with any other setting of your key service"
                );
                faults.add("/spec/address", why);
            }
            return;
        };
        if !is_server_url(address) {
            let why = message!(
                "key.invalid-address",
                "must be an HTTPS URL without a path, such as https://bao.example.eu:8200"
            );
            faults.add("/spec/address", why);
        }
        match self.role_id.as_deref() {
            None | Some("") => faults.add(
                "/spec/roleId",
                message!("key.login-required", "is required with the address of a key service"),
            ),
            Some(role) => check_text(faults, "/spec/roleId", role, 255),
        }
        self.secret_id.iter().for_each(|secret| check_stored(faults, "/spec/secretId", secret));
        if self
            .ca_certificate
            .as_ref()
            .is_some_and(|pem| pem.len() > 16_384 || !pem.contains("-----BEGIN CERTIFICATE-----"))
        {
            faults.add(
                "/spec/caCertificate",
                message!("key.invalid-certificate", "must be a certificate in PEM, of at most 16 KiB"),
            );
        }
        for (field, _) in
            paths.into_iter().filter(|(_, path)| path.as_ref().is_some_and(|path| !is_plain_path(path)))
        {
            let why = message!(
                "key.invalid-path",
                "must be a path of letters, digits, hyphens, underscores and dots, such as team/transit"
            );
            faults.add(format!("/spec/{field}"), why);
        }
    }

    fn check_change(&self, old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        if self.address.is_some() != old.address.is_some() {
            faults.add("/spec/address", IMMUTABLE);
        }
    }

    fn new_detail(&self) -> Detail {
        Detail::WorkspaceKey(Box::default())
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        let tenant = object.urn.tenant();
        if tenant == SHARED_TENANT {
            return Err(Refusal::conflict(message!(
                "key.shared-tenant",
                "the shared tenant cannot have workspace keys, because all tenants use its images"
            )));
        }
        if put.old.is_none() && tx.state.of_tenant(Kind::WorkspaceKey, tenant).count() >= MAX_KEYS {
            return Err(Refusal::conflict(message!(
                "key.too-many",
                "a tenant can have at most {MAX_KEYS} workspace keys, including those that await their destruction"
            )));
        }
        if self.address.is_some() && self.secret_id.is_none() {
            // Whoever may change the key could otherwise have the secret sent to a server of theirs.
            let old = put
                .old
                .filter(|old| old.address == self.address && old.ca_certificate == self.ca_certificate);
            let why = message!(
                "key.secret-required",
                "is required for a new key, and when the address or the certificate changes"
            );
            let kept = old
                .and_then(|old| old.secret_id.clone())
                .ok_or_else(|| Refusal::invalid_at("/spec/secretId", why))?;
            object.spec = Self { secret_id: Some(kept), ..self.clone() }.into();
        }
        Ok(put.activate(tx, object))
    }

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        tx.state.check_key_deletion(object)
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Some(detail) = object.key_detail() else { return };
        fields.set("usable", object.key_condition() == Some(KeyCondition::Usable));
        fields.set("wrappingKey", object.wrapping_key_name());
        fields.set_some("wrappedKey", detail.wrapped.as_ref().map(|wrapped| &wrapped.ciphertext));
        fields.set_some("rotatedAt", detail.rotated_at);
        fields.set_some("rotating", detail.rotating.then_some(true));
        fields.set_some("destroyAt", detail.destroy_at);
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        let workspace = state.workspace_of_key(object);
        let (mut volumes, mut others) = (0, 0);
        for volume in state.of_tenant(Kind::BlockStorage, object.urn.tenant()) {
            if volume.workspace_keys().contains(&object.uid) {
                volumes += 1;
            } else if volume.urn.parent() == workspace {
                others += 1;
            }
        }
        fields.set("volumes", volumes);
        fields.set("otherVolumes", others);
    }

    fn explain_work(&self, _state: &State, object: &Object, _fleet: &dyn FleetCauses) -> Option<Explanation> {
        explain::explain_key(object)
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        let keys = |volume: &Option<Arc<Object>>| volume.as_ref().map(|volume| volume.workspace_keys());
        if change.urn.kind() != Kind::BlockStorage || keys(&change.before) == keys(&change.after) {
            return Vec::new();
        }
        state.of_tenant(Kind::WorkspaceKey, change.urn.tenant()).map(|key| key.urn.clone()).collect()
    }
}
