//! The calls on S3 accounts that involve a secret key, or that ask the object gateway. Any controller answers them.

mod client_settings;

use std::sync::Arc;
use std::time::Duration;

use rempart_api::object_storage::{BucketList, ClientSettings, CreateBucket, is_bucket_name};
use rempart_api::workflow::Workflow;
use rempart_api::{Kind, Urn};
use rempart_model::{
    AuditCommand, BucketCall, ClusterVersion, FieldError, Object, Refusal, RefusalClass, State, VerbSet,
    message,
};
use tokio::time::timeout;
use uuid::Uuid;

use super::authorise::check_not_suspended;
use super::{Call, Caller, Fault, Request, Service, ServiceError};
use crate::object_gateway::{GatewayBucket, GatewayError, ObjectGateway};
use client_settings::S3Connection;

/// The time for which a deletion waits for the gateway, before it relies on the last report.
const CHECK_TIMEOUT: Duration = Duration::from_secs(8);

impl From<GatewayError> for ServiceError {
    fn from(error: GatewayError) -> ServiceError {
        tracing::warn!(%error, "a call to the object gateway failed");
        ServiceError::Fault(Fault::ObjectGateway)
    }
}

fn no_key(account: &Urn) -> Refusal {
    Refusal::conflict(message!(
        "s3.no-active-key",
        "{account} has no access key that works; wait until it is active, or rotate its key to get one"
    ))
}

impl Service {
    /// Returns the secret of an account's newest key, if the caller may change the account; `None` for other resources.
    pub(super) fn secret_key_for(&self, state: &State, caller: &Caller, object: &Object) -> Option<String> {
        let key = object.account_detail()?.current_key()?;
        let may_change = state.is_allowed(&caller.subject, &object.urn, VerbSet::PUT);
        may_change.then(|| self.inner.sealer.s3_secret_key(object.uid, key))
    }

    /// Refuses to delete an account that has buckets, or to purge one with locked objects.
    ///
    /// The leader checks both again before it deletes anything. This check is for the caller: a deletion cannot be taken back, and
    /// the last report may be a minute old.
    pub(super) async fn check_account_deletion(&self, request: &Request) -> Result<(), ServiceError> {
        let (urn, purges) = match &request.call {
            Call::Delete { urn, .. } if urn.kind() == Kind::ObjectStorageAccount => (urn, false),
            Call::Workflow { urn, workflow: Workflow::PurgeAccount(_), .. } => (urn, true),
            _ => return Ok(()),
        };
        let state = self.state_for(&request.caller).await?;
        self.authorise(&state, request)?;
        let Some(account) = state.get(urn).filter(|account| purges || !account.is_deleting()) else {
            return Ok(());
        };
        let ask = async {
            let gateway = self.inner.gateways.get(&state)?;
            let buckets = gateway.buckets(account.uid).await?;
            let locked = if purges { gateway.find_locked(&buckets).await? } else { None };
            Ok::<_, GatewayError>((!buckets.is_empty(), locked))
        };
        let reported =
            account.account_detail().and_then(|detail| detail.usage).is_some_and(|usage| usage.buckets > 0);
        let answer = timeout(CHECK_TIMEOUT, Box::pin(ask)).await.ok().and_then(Result::ok);
        let why = match answer.unwrap_or((reported, None)) {
            (_, Some(bucket)) => message!(
                "s3.locked",
                "{urn} cannot be purged, because bucket {bucket} has object lock; delete its objects once their locks have ended"
            ),
            (true, None) if !purges => message!(
                "s3.has-buckets",
                "{urn} still has buckets; delete them first, or purge the account to delete all its objects (rempart s3 purge)"
            ),
            _ => return Ok(()),
        };
        Err(Refusal::conflict(why).into())
    }

    /// Returns an account to a caller who has `verbs` on it.
    async fn account(
        &self,
        caller: &Caller,
        urn: &Urn,
        verbs: VerbSet,
    ) -> Result<(Arc<State>, Arc<Object>), ServiceError> {
        let state = self.sync_as(caller, |state| state.is_allowed(&caller.subject, urn, verbs)).await?;
        if verbs != VerbSet::GET {
            check_not_suspended(&state, urn.tenant())?;
        }
        let account = state.get(urn).cloned().ok_or_else(|| ServiceError::not_found(urn))?;
        Ok((state, account))
    }

    /// Like [`Service::account`], with the gateway and the account's buckets.
    async fn account_buckets(
        &self,
        caller: &Caller,
        urn: &Urn,
        verbs: VerbSet,
    ) -> Result<(Arc<Object>, Arc<ObjectGateway>, Vec<GatewayBucket>), ServiceError> {
        let (state, account) = self.account(caller, urn, verbs).await?;
        let gateway = self.inner.gateways.get(&state)?;
        let buckets = Box::pin(gateway.buckets(account.uid)).await?;
        Ok((account, gateway, buckets))
    }

    /// Records a change of a bucket before it is made, so that no failure can keep it out of the audit trail.
    async fn audit_bucket(
        &self,
        request_id: Uuid,
        caller: &Caller,
        action: &str,
        account: &Urn,
        bucket: &str,
    ) -> Result<(), ServiceError> {
        tracing::info!(target: "audit", %request_id, %account, bucket, subject = caller.subject, action);
        if self.inner.replica.state().core().version < ClusterVersion::WITH_AUDITED_BUCKETS {
            return Ok(());
        }
        let (actor, action, bucket) = (caller.subject.clone(), action.to_owned(), bucket.to_owned());
        self.record_audit(AuditCommand::Bucket(BucketCall {
            request_id,
            actor,
            action,
            account: account.clone(),
            bucket,
        }))
        .await
    }

    pub(crate) async fn list_buckets(&self, caller: &Caller, urn: &Urn) -> Result<BucketList, ServiceError> {
        let (_, _, buckets) = self.account_buckets(caller, urn, VerbSet::GET).await?;
        let list = BucketList { items: buckets.iter().map(GatewayBucket::summary).collect() };
        Ok(list)
    }

    pub(crate) async fn create_bucket(
        &self,
        request_id: Uuid,
        caller: &Caller,
        urn: &Urn,
        bucket: &CreateBucket,
    ) -> Result<(), ServiceError> {
        let (account, gateway, buckets) = self.account_buckets(caller, urn, VerbSet::PUT).await?;
        let name = &bucket.name;
        let invalid = || {
            let why = message!(
                "s3.invalid-bucket-name",
                "must have 3 to 63 lower-case letters, digits, hyphens and dots, begin and end with a letter or digit, and not be an \
                 IP address or a reserved name"
            );
            Refusal::invalid(vec![FieldError::new("/name", why)])
        };
        if !is_bucket_name(name) {
            return Err(invalid().into());
        }
        // The gateway would report success, and leave the bucket without the requested object lock.
        if buckets.iter().any(|existing| existing.summary().name == *name) {
            let why =
                message!("s3.bucket-exists", "the account already has a bucket {name}; choose another name");
            return Err(Refusal::conflict(why).into());
        }
        let key =
            account.account_detail().and_then(|detail| detail.current_key()).ok_or_else(|| no_key(urn))?;
        self.audit_bucket(request_id, caller, "create-bucket", urn, name).await?;
        Box::pin(gateway.create_bucket(account.uid, key, bucket)).await.map_err(|error| match error.code() {
            "InvalidBucketName" | "MethodNotAllowed" => invalid().into(),
            "TooManyBuckets" => Refusal::conflict(message!(
                "s3.too-many-buckets",
                "the account has reached its limit of buckets; delete one, or raise the limit (rempart s3 set --max-buckets)"
            ))
            .into(),
            _ => error.into(),
        })
    }

    /// Deletes an empty bucket. That needs no permission to delete resources, because the caller could also use the account's key.
    pub(crate) async fn delete_bucket(
        &self,
        request_id: Uuid,
        caller: &Caller,
        urn: &Urn,
        name: &str,
    ) -> Result<(), ServiceError> {
        let (_, gateway, buckets) = self.account_buckets(caller, urn, VerbSet::PUT).await?;
        let Some(bucket) = buckets.iter().find(|bucket| bucket.summary().name == name) else {
            let why = message!("s3.no-such-bucket", "{urn} has no bucket of that name");
            return Err(Refusal::new(RefusalClass::NotFound, why).into());
        };
        // The gateway would also delete a bucket that has only the parts of unfinished uploads.
        if bucket.summary().objects == 0 {
            self.audit_bucket(request_id, caller, "delete-bucket", urn, name).await?;
            if Box::pin(gateway.delete_if_empty(bucket)).await? {
                return Ok(());
            }
        }
        let why = message!(
            "s3.bucket-not-empty",
            "bucket {name} is not empty; delete its objects, their old versions and any unfinished uploads with an S3 client first"
        );
        Err(Refusal::conflict(why).into())
    }

    /// Returns the settings of S3 clients. They expect the gateway's private authority, if it has one, in `ca_file`.
    pub(crate) async fn client_settings(
        &self,
        caller: &Caller,
        urn: &Urn,
        ca_file: Option<&str>,
    ) -> Result<ClientSettings, ServiceError> {
        let (state, account) = self.account(caller, urn, VerbSet::PUT).await?;
        let (_, gateway) = state.object_gateway().ok_or(GatewayError::NotConnected)?;
        let access_key =
            account.account_detail().and_then(|detail| detail.current_key()).ok_or_else(|| no_key(urn))?;
        let secret_key = &self.inner.sealer.s3_secret_key(account.uid, access_key);
        S3Connection { gateway, name: urn.name(), access_key, secret_key }.settings(ca_file)
    }
}
