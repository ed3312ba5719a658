//! The buckets of S3 accounts. They exist only at the gateway, so each call asks it.
//!
//! Deleting a bucket needs no permission to delete resources, because a caller who may change the account could also use its key.

use std::sync::Arc;
use std::time::Duration;

use rempart_api::object_storage::{Bucket, BucketList, CreateBucket, is_bucket_name};
use rempart_api::{Timestamp, Urn};
use rempart_model::{
    AuditCommand, BucketCall, ClusterVersion, FieldError, Object, Refusal, RefusalClass, VerbSet, message,
};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use super::no_key;
use crate::object_gateway::{GatewayBucket, ObjectGateway};
use crate::service::{Caller, Fault, Service, ServiceError};

/// The time for which one request waits for a purge. It is well below the timeouts of clients and proxies.
const PURGE_WAIT: Duration = Duration::from_secs(10);

/// The gateway, and the account whose buckets a caller may use.
struct AccountAtGateway {
    gateway: Arc<ObjectGateway>,
    account: Arc<Object>,
}

impl AccountAtGateway {
    /// Returns the bucket of this name, if it was created at `created_at` or that is absent.
    async fn find(&self, name: &str, created_at: Option<Timestamp>) -> Result<GatewayBucket, ServiceError> {
        let bucket = Box::pin(self.gateway.bucket(self.account.uid, name)).await?;
        let why = match bucket {
            None => message!("s3.no-such-bucket", "{} has no bucket of that name", self.account.urn),
            Some(bucket) if created_at.is_some() && bucket.summary().created_at != created_at => {
                message!(
                    "s3.bucket-recreated",
                    "bucket {name} was deleted; the one that has its name now was left alone"
                )
            }
            Some(bucket) => return Ok(bucket),
        };
        Err(Refusal::new(RefusalClass::NotFound, why).into())
    }
}

impl Service {
    async fn at_gateway(
        &self,
        caller: &Caller,
        urn: &Urn,
        verbs: VerbSet,
    ) -> Result<AccountAtGateway, ServiceError> {
        let state = self.state_for_account(caller, urn, verbs).await?;
        // Buckets are not in the log, whose rules would refuse a change until a restored cluster is resumed.
        if verbs != VerbSet::GET {
            state.check_batches_are_accepted()?;
        }
        let account = state.get(urn).cloned().ok_or_else(|| ServiceError::not_found(urn))?;
        Ok(AccountAtGateway { gateway: self.inner.gateways.get(&state)?, account })
    }

    /// Deletes a bucket if it is empty, and returns whether it was.
    async fn delete_if_empty(
        &self,
        request_id: Uuid,
        caller: &Caller,
        owner: &AccountAtGateway,
        bucket: &GatewayBucket,
    ) -> Result<bool, ServiceError> {
        let Bucket { name, objects, .. } = bucket.summary();
        // The gateway would also delete a bucket that has only the parts of unfinished uploads.
        let is_deleted = objects == 0 && Box::pin(owner.gateway.delete_if_empty(bucket)).await?;
        if is_deleted {
            self.audit_bucket(request_id, caller, "delete-bucket", &owner.account.urn, &name).await;
        }
        Ok(is_deleted)
    }

    /// Records a change of a bucket. Only the gateway knows whether it accepts one, so this follows its answer.
    async fn audit_bucket(
        &self,
        request_id: Uuid,
        caller: &Caller,
        action: &str,
        account: &Urn,
        bucket: &str,
    ) {
        tracing::info!(target: "audit", %request_id, %account, bucket, subject = caller.subject, action);
        if self.inner.replica.state().core().version < ClusterVersion::WITH_AUDITED_BUCKETS {
            return;
        }
        let call = BucketCall {
            request_id,
            actor: caller.subject.clone(),
            action: action.to_owned(),
            account: account.clone(),
            bucket: bucket.to_owned(),
            address: caller.address,
        };
        if let Err(error) = self.record_audit(AuditCommand::Bucket(call)).await {
            tracing::error!(%request_id, ?error, "failed to add the change of a bucket to the audit trail");
        }
    }

    pub(crate) async fn list_buckets(&self, caller: &Caller, urn: &Urn) -> Result<BucketList, ServiceError> {
        let AccountAtGateway { gateway, account } = self.at_gateway(caller, urn, VerbSet::GET).await?;
        let buckets = Box::pin(gateway.buckets(account.uid)).await?;
        Ok(BucketList { items: buckets.iter().map(GatewayBucket::summary).collect() })
    }

    pub(crate) async fn show_bucket(
        &self,
        caller: &Caller,
        urn: &Urn,
        name: &str,
    ) -> Result<Bucket, ServiceError> {
        let owner = self.at_gateway(caller, urn, VerbSet::GET).await?;
        let bucket = owner.find(name, None).await?;
        let has_lock = Box::pin(owner.gateway.has_object_lock(&bucket)).await?;
        Ok(Bucket { object_lock: Some(has_lock), ..bucket.summary() })
    }

    pub(crate) async fn create_bucket(
        &self,
        request_id: Uuid,
        caller: &Caller,
        urn: &Urn,
        bucket: &CreateBucket,
    ) -> Result<(), ServiceError> {
        let AccountAtGateway { gateway, account } = self.at_gateway(caller, urn, VerbSet::PUT).await?;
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
        if Box::pin(gateway.bucket(account.uid, name)).await?.is_some() {
            let why =
                message!("s3.bucket-exists", "the account already has a bucket {name}; choose another name");
            return Err(Refusal::conflict(why).into());
        }
        let key =
            account.account_detail().and_then(|detail| detail.current_key()).ok_or_else(|| no_key(urn))?;
        Box::pin(gateway.create_bucket(account.uid, key, bucket)).await.map_err(|error| match error.code() {
            "InvalidBucketName" | "MethodNotAllowed" => invalid().into(),
            "TooManyBuckets" => Refusal::conflict(message!(
                "s3.too-many-buckets",
                "the account has reached its limit of buckets; delete one, or raise the limit (rempart s3 set --max-buckets)"
            ))
            .into(),
            _ => ServiceError::from(error),
        })?;
        self.audit_bucket(request_id, caller, "create-bucket", urn, name).await;
        Ok(())
    }

    /// Deletes an empty bucket.
    pub(crate) async fn delete_bucket(
        &self,
        request_id: Uuid,
        caller: &Caller,
        urn: &Urn,
        name: &str,
        created_at: Option<Timestamp>,
    ) -> Result<(), ServiceError> {
        let owner = self.at_gateway(caller, urn, VerbSet::PUT).await?;
        let bucket = owner.find(name, created_at).await?;
        if self.delete_if_empty(request_id, caller, &owner, &bucket).await? {
            return Ok(());
        }
        let why = message!(
            "s3.bucket-not-empty",
            "bucket {name} is not empty; delete its objects, old versions, delete markers and unfinished uploads first, or purge it (rempart s3 purge-bucket)"
        );
        Err(Refusal::conflict(why).into())
    }

    /// Deletes a bucket with its objects. Returns false if that has not finished, or not begun, so that the caller must ask again.
    pub(crate) async fn purge_bucket(
        &self,
        request_id: Uuid,
        caller: &Caller,
        urn: &Urn,
        name: &str,
        created_at: Option<Timestamp>,
    ) -> Result<bool, ServiceError> {
        let deadline = Instant::now() + PURGE_WAIT;
        let owner = self.at_gateway(caller, urn, VerbSet::PUT).await?;
        // A repeated request waits here for the purge that the first one has begun.
        let Ok(turn) = timeout_at(deadline, owner.gateway.purges.take_turn(owner.account.uid)).await else {
            return Ok(false);
        };
        let bucket = owner.find(name, created_at).await?;
        self.inner.replica.state().check_bucket_holds_no_backups(&owner.account, name)?;
        if Box::pin(owner.gateway.has_object_lock(&bucket)).await? {
            if self.delete_if_empty(request_id, caller, &owner, &bucket).await? {
                return Ok(true);
            }
            let why = message!(
                "s3.bucket-locked",
                "bucket {name} has object lock, so it cannot be purged; delete its objects, versions and delete markers with an S3 client once their locks have ended"
            );
            return Err(Refusal::conflict(why).into());
        }
        // A purge deletes objects from its start, even if it fails later.
        self.audit_bucket(request_id, caller, "purge-bucket", urn, name).await;
        // The gateway continues without its client, so the turn must outlast the request.
        let purge = tokio::spawn(async move {
            let _turn = turn;
            owner.gateway.delete_with_objects(&bucket).await.map_err(ServiceError::from)
        });
        match timeout_at(deadline, purge).await {
            Ok(ended) => ended.unwrap_or(Err(ServiceError::Fault(Fault::ObjectGateway))).map(|()| true),
            Err(_) => Ok(false),
        }
    }
}
