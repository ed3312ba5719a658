//! The workflows that add and revoke the access keys of object storage accounts, and their steps.

use rempart_api::object_storage::{
    AccessKey, CreateAccessKey, KeyLimits, MAX_KEYS, MAX_LIMITED_KEYS, ObjectStorageAccountSpec,
    RevokeAccessKey, RotateAccessKey, is_bucket_name,
};
use rempart_api::{Timestamp, Urn, check_short_name};
use uuid::Uuid;

use crate::core::command::BatchStep;
use crate::core::object::{AccountDetail, EventType};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::Refusal;
use crate::core::state::permissions::VerbSet;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::notifications::queue::affected;

/// Returns an access key ID of 20 characters, as AWS has them, from the last 90 bits of a uid. Those include all its random bits.
pub(super) fn access_key_id(uid: Uuid) -> String {
    const DIGITS: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    let digit = |position: u32| char::from(DIGITS[(uid.as_u128() >> (5 * position) & 31) as usize]);
    "RK".chars().chain((0..18).rev().map(digit)).collect()
}

pub(super) fn new_key(id: String, limits: Option<KeyLimits>, now: Timestamp) -> AccessKey {
    AccessKey { access_key: id, created_at: now, active: false, limits }
}

/// Returns whether an account with these keys may have one more of the sort of `new`.
pub(super) fn has_room_for(keys: &[AccessKey], new: &AccessKey) -> bool {
    let limit = if new.limits.is_some() { MAX_LIMITED_KEYS } else { MAX_KEYS };
    keys.iter().filter(|key| key.limits.is_some() == new.limits.is_some()).count() < limit
}

/// Checks the names, which become part of the key's secret at the gateway.
fn check_limits(limits: &KeyLimits) -> Result<(), Refusal> {
    if check_short_name(&limits.name).is_err() {
        let why = message!(
            "s3.invalid-key-name",
            "must have up to 64 lower-case letters, digits, hyphens and dots, and begin and end with a letter or digit"
        );
        return Err(Refusal::invalid_at("/name", why));
    }
    if limits.bucket.as_ref().is_some_and(|bucket| !is_bucket_name(bucket)) {
        let why = message!(
            "s3.invalid-key-bucket",
            "must be the name of one bucket, without s3:// and without a path"
        );
        return Err(Refusal::invalid_at("/bucket", why));
    }
    Ok(())
}

impl Plan<RotateAccessKey, ObjectStorageAccountSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, _request: &RotateAccessKey) -> Result<(), Refusal> {
        let key = access_key_id((self.context.mint)());
        self.change(BatchStep::AddAccessKey { urn: urn.clone(), key, limits: None }, VerbSet::PUT, "change")
    }
}

impl Plan<CreateAccessKey, ObjectStorageAccountSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &CreateAccessKey) -> Result<(), Refusal> {
        let CreateAccessKey { name, read_only, bucket } = request.clone();
        let limits = Some(KeyLimits { name, read_only, bucket });
        let key = access_key_id((self.context.mint)());
        self.change(BatchStep::AddAccessKey { urn: urn.clone(), key, limits }, VerbSet::PUT, "change")
    }
}

impl Plan<RevokeAccessKey, ObjectStorageAccountSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &RevokeAccessKey) -> Result<(), Refusal> {
        let text = request.access_key.trim();
        let detail = self.state().get(urn).and_then(|account| account.account_detail());
        let named = detail.and_then(|detail| detail.key(text));
        let key = named.map_or(text, |key| &key.access_key).to_owned();
        self.change(BatchStep::RevokeAccessKey { urn: urn.clone(), key }, VerbSet::PUT, "change")
    }
}

impl Tx {
    fn change_keys(
        &mut self,
        urn: &Urn,
        action: &str,
        change: impl FnOnce(&mut AccountDetail) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        self.change_account(urn, |detail| match detail.adopts_keys {
            true => Err(Refusal::conflict(message!(
                "s3.keys-unknown",
                "the keys of {urn} are being read from the object storage service after a restore; try again in a minute"
            ))),
            false => change(detail),
        })?;
        self.notify(urn.tenant(), EventType::CredentialsChanged, &affected(urn, Some(action.to_owned())));
        Ok(())
    }

    pub(crate) fn add_access_key(
        &mut self,
        urn: &Urn,
        id: &str,
        limits: Option<&KeyLimits>,
    ) -> Result<(), Refusal> {
        let key = new_key(id.to_owned(), limits.cloned(), self.now);
        self.change_keys(urn, "add-key", |AccountDetail { keys, .. }| {
            if let Some(limits) = limits {
                check_limits(limits)?;
                let name = &limits.name;
                if keys.iter().any(|key| key.is_named(name)) {
                    return Err(Refusal::conflict(message!(
                        "s3.key-exists",
                        "{urn} already has a key {name}; choose another name, or revoke that key"
                    )));
                }
            }
            if !has_room_for(keys, &key) {
                let oldest = keys.iter().find(|key| key.limits.is_none()).map_or("", |key| &key.access_key);
                return Err(Refusal::conflict(match limits {
                    None => message!(
                        "s3.too-many-keys",
                        "{urn} already has two main keys; revoke one first, such as the older one, {oldest}"
                    ),
                    Some(_) => message!(
                        "s3.too-many-limited-keys",
                        "{urn} already has {MAX_LIMITED_KEYS} limited keys; revoke one first"
                    ),
                }));
            }
            keys.push(key);
            Ok(())
        })
    }

    pub(crate) fn revoke_access_key(&mut self, urn: &Urn, id: &str) -> Result<(), Refusal> {
        let mut destinations = Vec::new();
        if self.state.core.version >= ClusterVersion::WITH_GUARDED_BACKUP_BUCKETS {
            destinations.extend(
                self.state.backup_destinations_in(&*self.expect(urn)?).map(|destination| destination.uid),
            );
        }
        self.change_keys(urn, "revoke-key", |AccountDetail { keys, revoked, backup_destinations, .. }| {
            *backup_destinations = destinations;
            // The message does not repeat the text, which may be a secret key that was pasted by mistake.
            let why = message!(
                "s3.unknown-key",
                "is not an access key of this account; list them with rempart s3 keys"
            );
            let position = keys.iter().position(|key| key.access_key == id);
            let key = keys.remove(position.ok_or_else(|| Refusal::invalid_at("/accessKey", why))?);
            // Nobody has seen the secret of a key that was never active, and leaving those out bounds the list.
            revoked.extend(key.active.then_some(key.access_key));
            Ok(())
        })
    }
}
