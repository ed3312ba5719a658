//! The buckets of S3 accounts. They exist only at the gateway, so each call asks it.
//!
//! Deleting a bucket needs no permission to delete resources, because a caller who may change the account could also use its key.

use std::time::Duration;

use rempart_api::Urn;
use rempart_api::object_storage::{Bucket, BucketList, CreateBucket, is_bucket_name};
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

async fn find(gateway: &ObjectGateway, account: &Object, name: &str) -> Result<GatewayBucket, ServiceError> {
    Box::pin(gateway.bucket(account.uid, name)).await?.ok_or_else(|| {
        let why = message!("s3.no-such-bucket", "{} has no bucket of that name", account.urn);
        Refusal::new(RefusalClass::NotFound, why).into()
    })
}

impl Service {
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
        };
        if let Err(error) = self.record_audit(AuditCommand::Bucket(call)).await {
            tracing::error!(%request_id, ?error, "failed to add the change of a bucket to the audit trail");
        }
    }

    pub(crate) async fn list_buckets(&self, caller: &Caller, urn: &Urn) -> Result<BucketList, ServiceError> {
        let (state, account) = self.account(caller, urn, VerbSet::GET).await?;
        let buckets = Box::pin(self.inner.gateways.get(&state)?.buckets(account.uid)).await?;
        Ok(BucketList { items: buckets.iter().map(GatewayBucket::summary).collect() })
    }

    pub(crate) async fn show_bucket(
        &self,
        caller: &Caller,
        urn: &Urn,
        name: &str,
    ) -> Result<Bucket, ServiceError> {
        let (state, account) = self.account(caller, urn, VerbSet::GET).await?;
        let gateway = self.inner.gateways.get(&state)?;
        let bucket = find(&gateway, &account, name).await?;
        let has_lock = Box::pin(gateway.has_object_lock(&bucket)).await?;
        Ok(Bucket { object_lock: Some(has_lock), ..bucket.summary() })
    }

    pub(crate) async fn create_bucket(
        &self,
        request_id: Uuid,
        caller: &Caller,
        urn: &Urn,
        bucket: &CreateBucket,
    ) -> Result<(), ServiceError> {
        let (state, account) = self.account(caller, urn, VerbSet::PUT).await?;
        let gateway = self.inner.gateways.get(&state)?;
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
    ) -> Result<(), ServiceError> {
        let (state, account) = self.account(caller, urn, VerbSet::PUT).await?;
        let gateway = self.inner.gateways.get(&state)?;
        let bucket = find(&gateway, &account, name).await?;
        // The gateway would also delete a bucket that has only the parts of unfinished uploads.
        if bucket.summary().objects == 0 && Box::pin(gateway.delete_if_empty(&bucket)).await? {
            self.audit_bucket(request_id, caller, "delete-bucket", urn, name).await;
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
    ) -> Result<bool, ServiceError> {
        let deadline = Instant::now() + PURGE_WAIT;
        let (state, account) = self.account(caller, urn, VerbSet::PUT).await?;
        let gateway = self.inner.gateways.get(&state)?;
        // A repeated request waits here for the purge that the first one has begun.
        let Ok(turn) = timeout_at(deadline, gateway.purges.take_turn(account.uid)).await else {
            return Ok(false);
        };
        let bucket = find(&gateway, &account, name).await?;
        self.inner.replica.state().check_bucket_holds_no_backups(&account, name)?;
        if Box::pin(gateway.has_object_lock(&bucket)).await? {
            if bucket.summary().objects == 0 && Box::pin(gateway.delete_if_empty(&bucket)).await? {
                self.audit_bucket(request_id, caller, "delete-bucket", urn, name).await;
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
            gateway.delete_with_objects(&bucket).await.map_err(ServiceError::from)
        });
        match timeout_at(deadline, purge).await {
            Ok(ended) => ended.unwrap_or(Err(ServiceError::Fault(Fault::ObjectGateway))).map(|()| true),
            Err(_) => Ok(false),
        }
    }
}
