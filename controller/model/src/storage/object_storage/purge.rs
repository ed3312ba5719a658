//! The purge of an object storage account, and the backups that prevent it.

use std::sync::Arc;

use rempart_api::object_storage::{ObjectStorageAccountSpec, PurgeAccount};
use rempart_api::{Kind, Urn};

use crate::core::command::BatchStep;
use crate::core::object::Object;
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::state::permissions::VerbSet;
use crate::core::tx::{Deletion as _, Tx};
use crate::core::version::ClusterVersion;

impl State {
    /// Returns the backup buckets of the account's tenant, and the backup targets, that use a key of the account or did until it was
    /// revoked.
    pub(super) fn backup_destinations_in<'a>(
        &'a self,
        account: &'a Object,
    ) -> impl Iterator<Item = &'a Arc<Object>> {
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

    /// Refuses to purge one bucket of an account while a backup bucket or target is in it.
    ///
    /// # Errors
    /// A conflict that names the destination.
    pub fn check_bucket_holds_no_backups(&self, account: &Object, bucket: &str) -> Result<(), Refusal> {
        for destination in self.backup_destinations_in(account) {
            let place = match &destination.spec {
                Spec::BackupBucket(spec) => &spec.place,
                Spec::BackupTarget(spec) => &spec.place,
                _ => continue,
            };
            if place.strip_prefix("s3://").and_then(|path| path.split('/').next()) == Some(bucket) {
                return Err(Refusal::conflict(message!(
                    "s3.bucket-holds-backups",
                    "bucket {bucket} holds the backups of {}; delete that first if they may be lost",
                    destination.urn
                )));
            }
        }
        Ok(())
    }

    /// Returns whether an account belongs to a tenant that is being deleted. Only an operator can purge it then.
    pub fn is_abandoned_account(&self, account: &Urn) -> bool {
        self.get(&Urn::global(Kind::Tenant, account.tenant())).is_some_and(|tenant| tenant.is_deleting())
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
