//! Lists, creates, deletes and purges the buckets of an account.
//!
//! Invariant: the objects of a bucket with object lock are never purged. The gateway's own purge would ignore their locks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rempart_api::Timestamp;
use rempart_api::object_storage::{Bucket, CreateBucket};
use rempart_model::{gateway_tenant, gateway_user};
use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::endpoint::{KeyPair, SignedRequest};
use super::{GatewayError, ObjectGateway, REQUEST_TIMEOUT, unless};

pub(super) const BUCKET: &str = "/admin/bucket";
/// The gateway answers a purge only when it has deleted every object. If that takes longer, the next attempt continues.
const PURGE_TIMEOUT: Duration = Duration::from_secs(3600);
/// The unit in which the gateway counts objects against a quota. Rempart also counts it for an empty object, whose name takes space.
pub(super) const MIN_OBJECT_BYTES: u64 = 4096;
/// The bit for object lock in the flags of a bucket.
const OBJECT_LOCK: u64 = 0x20;

/// A bucket, as the admin API shows it.
#[derive(Debug, Deserialize)]
pub(crate) struct GatewayBucket {
    bucket: String,
    tenant: String,
    id: String,
    owner: String,
    /// Not in RFC 3339 in every version.
    #[serde(default)]
    creation_time: serde_json::Value,
    /// The contents by category. `rgw.main` has the objects and the parts of uploads.
    #[serde(default)]
    usage: BTreeMap<String, Contents>,
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
struct Contents {
    /// The sum of the sizes, each rounded up to [`MIN_OBJECT_BYTES`].
    size_actual: u64,
    num_objects: u64,
}

impl GatewayBucket {
    pub(crate) fn summary(&self) -> Bucket {
        let contents = self.usage.get("rgw.main").copied().unwrap_or_default();
        // A damaged index can count below zero, which the gateway shows as a huge number. That must not reach a statement.
        let sane = |count: u64| if i64::try_from(count).is_ok() { count } else { 0 };
        let mut summary = Bucket {
            name: self.bucket.clone(),
            created_at: Timestamp::deserialize(&self.creation_time).ok(),
            objects: sane(contents.num_objects),
            ..Bucket::default()
        };
        summary.bytes = sane(contents.size_actual).max(summary.objects.saturating_mul(MIN_OBJECT_BYTES));
        summary
    }

    fn full_name(&self) -> String {
        if self.tenant.is_empty() { self.bucket.clone() } else { format!("{}/{}", self.tenant, self.bucket) }
    }
}

impl ObjectGateway {
    /// Returns the buckets of an account by name, with their exact contents.
    pub(crate) async fn buckets(&self, account: Uuid) -> Result<Vec<GatewayBucket>, GatewayError> {
        let uid = gateway_user(account);
        let names: Vec<String> = self.list_buckets(&uid, "false").await?;
        let mut buckets: Vec<GatewayBucket> = self.list_buckets(&uid, "true").await?;
        // The gateway silently omits a bucket whose statistics it cannot read. One that has just been deleted is missing too.
        let listed: BTreeSet<&String> = buckets.iter().map(|bucket| &bucket.bucket).collect();
        let missing: BTreeSet<&String> = names.iter().filter(|name| !listed.contains(name)).collect();
        if !missing.is_empty() {
            let names: Vec<String> = self.list_buckets(&uid, "false").await?;
            if let Some(name) = names.into_iter().find(|name| missing.contains(name)) {
                return Err(GatewayError::UnreadableBucket(name));
            }
        }
        buckets.retain(|bucket| bucket.owner == uid);
        buckets.sort_by(|one, other| one.bucket.cmp(&other.bucket));
        Ok(buckets)
    }

    /// Returns one bucket of an account, if that has it.
    pub(crate) async fn bucket(
        &self,
        account: Uuid,
        name: &str,
    ) -> Result<Option<GatewayBucket>, GatewayError> {
        // The gateway would take what follows a separator for the ID of a bucket's instance.
        if name.is_empty() || name.contains(['/', ':']) {
            return Ok(None);
        }
        let full_name = format!("{}/{name}", gateway_tenant(account));
        let found = self.read::<GatewayBucket>(BUCKET, &[("bucket", &full_name)]).await;
        let bucket = unless("NoSuchBucket", found)?;
        Ok(bucket.filter(|bucket| bucket.owner == gateway_user(account) && bucket.bucket == name))
    }

    async fn list_buckets<T: DeserializeOwned>(
        &self,
        uid: &str,
        stats: &str,
    ) -> Result<Vec<T>, GatewayError> {
        match self.read(BUCKET, &[("uid", uid), ("stats", stats)]).await {
            // Ceph 16 lists no buckets for an unknown user, and later versions fail.
            Err(error) if matches!(error.code(), "NoSuchUser" | "NoSuchKey") => Ok(Vec::new()),
            listed => listed,
        }
    }

    /// Creates a bucket with a key of its account, because the admin API cannot.
    pub(crate) async fn create_bucket(
        &self,
        account: Uuid,
        access_key: &str,
        bucket: &CreateBucket,
    ) -> Result<(), GatewayError> {
        let request = SignedRequest {
            method: Method::PUT,
            path: &format!("/{}", bucket.name),
            query: &[],
            headers: if bucket.object_lock { &[("x-amz-bucket-object-lock-enabled", "true")] } else { &[] },
            key: &KeyPair::new(access_key, &self.sealer.s3_secret_key(account, access_key)),
            timeout: REQUEST_TIMEOUT,
        };
        self.s3.send(&request).await.map(drop)
    }

    /// Deletes a bucket unless it has objects, and returns whether it is gone.
    pub(crate) async fn delete_if_empty(&self, bucket: &GatewayBucket) -> Result<bool, GatewayError> {
        let deleted = self.change(Method::DELETE, BUCKET, &[("bucket", &bucket.full_name())]).await;
        Ok(unless("BucketNotEmpty", unless("NoSuchBucket", deleted))?.is_some())
    }

    pub(crate) async fn has_object_lock(&self, bucket: &GatewayBucket) -> Result<bool, GatewayError> {
        const PATH: &str = "/admin/metadata/bucket.instance";
        let key = format!("{}:{}", bucket.full_name(), bucket.id);
        let instance: serde_json::Value = self.read(PATH, &[("key", &key)]).await?;
        let flags = instance["data"]["bucket_info"]["flags"].as_u64();
        let flags = flags.ok_or_else(|| GatewayError::Unreadable(format!("GET {PATH}")))?;
        Ok(flags & OBJECT_LOCK != 0)
    }

    /// Returns the name of a bucket that has object lock and objects.
    pub(crate) async fn find_locked(
        &self,
        buckets: &[GatewayBucket],
    ) -> Result<Option<String>, GatewayError> {
        for bucket in buckets.iter().filter(|bucket| bucket.summary().objects > 0) {
            if self.has_object_lock(bucket).await? {
                return Ok(Some(bucket.bucket.clone()));
            }
        }
        Ok(None)
    }

    /// Deletes the buckets of a suspended user with their objects. Stops at a bucket whose objects may be locked, and returns its name.
    pub(super) async fn purge(&self, buckets: &[GatewayBucket]) -> Result<Option<String>, GatewayError> {
        // Look at all buckets first, so that a refused purge leaves the account whole.
        if let Some(locked) = self.find_locked(buckets).await? {
            return Ok(Some(locked));
        }
        let mut unlocked = Vec::new();
        for bucket in buckets {
            // The counters can be wrong, so only the gateway decides whether a bucket with object lock is empty.
            if !self.has_object_lock(bucket).await? {
                unlocked.push(bucket);
            } else if !self.delete_if_empty(bucket).await? {
                return Ok(Some(bucket.bucket.clone()));
            }
        }
        for bucket in unlocked {
            self.delete_with_objects(bucket).await?;
        }
        Ok(None)
    }

    /// Deletes a bucket with its objects, their versions and unfinished uploads. The caller must have checked that it has no object lock.
    pub(crate) async fn delete_with_objects(&self, bucket: &GatewayBucket) -> Result<(), GatewayError> {
        let name = bucket.full_name();
        let query = [("bucket", name.as_str()), ("purge-objects", "true")];
        let request =
            SignedRequest { timeout: PURGE_TIMEOUT, ..self.admin_request(Method::DELETE, BUCKET, &query) };
        unless("NoSuchBucket", self.send_to_admin(&request).await).map(drop)
    }
}
