//! The workflows of object storage accounts, and their steps: adding and revoking a key, and purging.

use std::sync::Arc;

use rempart_api::object_storage::{
    AccessKey, MAX_KEYS, ObjectStorageAccountSpec, PurgeAccount, RevokeAccessKey, RotateAccessKey,
};
use rempart_api::{Kind, Phase, Timestamp, Urn};
use uuid::Uuid;

use crate::core::command::BatchStep;
use crate::core::object::{AccountDetail, Detail, EventType, Object};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::state::permissions::VerbSet;
use crate::core::tx::{Deletion as _, Tx};
use crate::core::version::ClusterVersion;
use crate::notifications::queue::affected;

/// Returns an access key ID of 20 characters, as AWS has them, from the last 90 bits of a uid. Those include all its random bits.
pub(super) fn access_key_id(uid: Uuid) -> String {
    const DIGITS: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    let digit = |position: u32| char::from(DIGITS[(uid.as_u128() >> (5 * position) & 31) as usize]);
    "RK".chars().chain((0..18).rev().map(digit)).collect()
}

pub(super) fn new_key(id: String, now: Timestamp) -> AccessKey {
    AccessKey { access_key: id, created_at: now, ..AccessKey::default() }
}

impl State {
    /// Returns the backup buckets of the account's tenant, and the backup targets, that use a key of the account or did until it was
    /// revoked.
    fn backup_destinations_in<'a>(&'a self, account: &'a Object) -> impl Iterator<Item = &'a Arc<Object>> {
        let buckets = self.of_tenant(Kind::BackupBucket, account.urn.tenant());
        buckets.chain(self.of_kind(Kind::BackupTarget)).filter(|destination| {
            let Some(detail) = account.account_detail() else { return false };
            let id = match &destination.spec {
                Spec::BackupBucket(bucket) => Some(&bucket.access_key_id),
                Spec::BackupTarget(target) => target.access_key_id.as_ref(),
                _ => None,
            };
            let has_key = detail.keys.iter().any(|key| Some(&key.access_key) == id);
            !destination.is_deleting() && (has_key || detail.backup_destinations.contains(&destination.uid))
        })
    }

    fn check_holds_no_backups(&self, account: &Object) -> Result<(), Refusal> {
        let Some(destination) = self.backup_destinations_in(account).next() else { return Ok(()) };
        Err(Refusal::conflict(message!(
            "s3.holds-backups",
            "{} holds the backups of {}; delete that first if they may be lost",
            account.urn,
            destination.urn
        )))
    }

    /// Returns whether an account belongs to a tenant that is being deleted. Only an operator can purge it then.
    pub fn is_abandoned_account(&self, account: &Urn) -> bool {
        self.get(&Urn::global(Kind::Tenant, account.tenant())).is_some_and(|tenant| tenant.is_deleting())
    }
}

impl Plan<RotateAccessKey, ObjectStorageAccountSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, _request: &RotateAccessKey) -> Result<(), Refusal> {
        let key = access_key_id((self.context.mint)());
        self.change(BatchStep::AddAccessKey { urn: urn.clone(), key }, VerbSet::PUT, "change")
    }
}

impl Plan<RevokeAccessKey, ObjectStorageAccountSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &RevokeAccessKey) -> Result<(), Refusal> {
        let key = request.access_key.trim().to_ascii_uppercase();
        self.change(BatchStep::RevokeAccessKey { urn: urn.clone(), key }, VerbSet::PUT, "change")
    }
}

impl Plan<PurgeAccount, ObjectStorageAccountSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, _request: &PurgeAccount) -> Result<(), Refusal> {
        // The service admits an operator only for such an account, and has checked the permission of any other caller.
        if !self.state().is_abandoned_account(urn) {
            self.authorise(urn, VerbSet::DELETE, "delete")?;
        }
        let account = self.state().get(urn).cloned().ok_or_else(|| Refusal::not_found(urn))?;
        self.state().check_holds_no_backups(&account)?;
        self.depend_on(&account);
        self.push(BatchStep::Purge(urn.clone()))
    }
}

impl Tx {
    /// Changes an account for a request. That is also allowed during its deletion, because its keys work until that is complete.
    fn change_account(
        &mut self,
        urn: &Urn,
        change: impl FnOnce(&mut AccountDetail) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let mut object = (*self.expect(urn)?).clone();
        let Detail::Account(detail) = &mut object.detail else { return Err(Refusal::not_found(urn)) };
        change(detail)?;
        object.count_request(self.now);
        if object.status.state == Phase::Active {
            object.status.enter(Phase::Updating, self.now);
        }
        self.write(object);
        Ok(())
    }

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

    pub(crate) fn add_access_key(&mut self, urn: &Urn, id: &str) -> Result<(), Refusal> {
        let key = new_key(id.to_owned(), self.now);
        self.change_keys(urn, "add-key", |AccountDetail { keys, .. }| {
            if keys.len() >= MAX_KEYS {
                return Err(Refusal::conflict(message!(
                    "s3.too-many-keys",
                    "{urn} already has two access keys; revoke one first, such as the older one, {}",
                    keys[0].access_key
                )));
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

    pub(crate) fn purge_account(&mut self, urn: &Urn) -> Result<(), Refusal> {
        // A destination may have been created since the request was planned.
        if self.state.core.version >= ClusterVersion::WITH_GUARDED_BACKUP_BUCKETS {
            self.state.check_holds_no_backups(&*self.expect(urn)?)?;
        }
        self.delete_resource(urn.clone())?;
        self.change_account(urn, |detail| {
            (detail.purges, detail.locked_bucket) = (true, None);
            Ok(())
        })
    }
}
