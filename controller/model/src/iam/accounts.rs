//! Service accounts and token revocations.
//!
//! Neither holds a secret. Token verification reads the account's key and the subject's revocation time from `State`, so both take
//! effect on every replica with their log entry.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::identity::{AccountKey, ServiceAccountSpec, TokenRevocationSpec};
use rempart_api::{Kind, Timestamp, Urn};

use crate::core::object::{EventType, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, Spec, SpecRules, check_text, max_subject_length, without};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::notifications::queue::affected;

const MAX_KEYS: usize = 8;
/// 32 bytes in base64url.
const KEY_CHARACTERS: usize = 43;

impl SpecRules for ServiceAccountSpec {
    without!(zone, usage, meters, status, explain, dependents);

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        let old = put.old.map_or(&[][..], |old| &old.keys);
        for (action, keys, others) in [("add-key", &self.keys[..], old), ("revoke-key", old, &self.keys)] {
            if keys.iter().any(|key| !others.contains(key)) {
                let account = affected(&object.urn, Some(action.to_owned()));
                tx.notify(object.urn.tenant(), EventType::CredentialsChanged, &account);
            }
        }
        Ok(put.activate(tx, object))
    }

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        tx.state.check_not_last_owner(&object.urn)
    }

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        if self.keys.len() > MAX_KEYS {
            let why = message!(
                "account.too-many-keys",
                "must have at most {MAX_KEYS} keys; got {}",
                self.keys.len()
            );
            faults.add("/spec/keys", why);
        }
        let mut seen = BTreeSet::new();
        for (position, key) in self.keys.iter().enumerate() {
            let at = |field: &str| format!("/spec/keys/{position}/{field}");
            check_text(faults, at("kid"), &key.kid, 64);
            if !seen.insert(&key.kid) {
                faults.add(
                    at("kid"),
                    message!("account.duplicate-key", "must be unique among the keys of this account"),
                );
            }
            if key.kty != "OKP" {
                faults.add(at("kty"), message!("account.key-type", "must be \"OKP\""));
            }
            if key.crv != "Ed25519" {
                faults.add(at("crv"), message!("account.key-curve", "must be \"Ed25519\""));
            }
            let legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
            if key.x.len() != KEY_CHARACTERS || !key.x.bytes().all(legal) {
                let why = message!(
                    "account.key-length",
                    "must be the 32-byte public key as {KEY_CHARACTERS} base64url characters"
                );
                faults.add(at("x"), why);
            }
        }
    }
}

impl SpecRules for TokenRevocationSpec {
    without!(zone, usage, meters, status, explain, dependents);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_text(faults, "/spec/subject", &self.subject, max_subject_length(state));
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        if put.old.is_some_and(|old| old.subject != self.subject) {
            tx.keep_tokens_revoked(&object.urn);
        }
        Ok(put.activate(tx, object))
    }
}

impl Tx {
    /// Makes the effect of a token revocation outlast it. Any other resource is ignored.
    pub(crate) fn keep_tokens_revoked(&mut self, urn: &Urn) {
        let Some(object) = self.state.get(urn).cloned() else { return };
        if let Spec::TokenRevocation(spec) = &object.spec
            && self.state.core.version >= ClusterVersion::WITH_FINAL_REVOCATIONS
        {
            let until =
                Arc::make_mut(&mut self.state.core.revoked_tokens).entry(spec.subject.clone()).or_default();
            *until = object.modified_at.max(*until);
        }
    }
}

impl State {
    /// Returns a key of a service account that exists and is not being deleted.
    pub fn account_key(&self, tenant: &str, name: &str, kid: &str) -> Option<&AccountKey> {
        let account = self.get(&Urn::in_tenant(Kind::ServiceAccount, tenant, name))?;
        match &account.spec {
            Spec::ServiceAccount(spec) if !account.is_deleting() => {
                spec.keys.iter().find(|key| key.kid == kid)
            }
            _ => None,
        }
    }

    /// Returns the time up to which the built-in issuer's tokens for `subject` are revoked, if any. A backup lacks later
    /// revocations, so a restored cluster rejects all tokens that predate the restore.
    pub fn revoked_until(&self, subject: &str) -> Option<Timestamp> {
        let first = (subject.into(), Urn::global(Kind::Region, ""));
        let revocations = self.revoked.range(first..).take_while(|(key, _)| **key == *subject);
        revocations
            .filter_map(|(_, urn)| self.objects.get(urn))
            .map(|object| object.modified_at)
            .chain(self.core.revoked_tokens.get(subject).copied())
            .chain(self.core.restored.as_ref().map(|restored| restored.restored_at))
            .max()
    }
}

#[cfg(test)]
mod tests;
