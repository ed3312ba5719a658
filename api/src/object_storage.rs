//! Object storage: SECA's accounts, and the Ceph Object Gateway (RGW) that serves them over S3.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Status, Timestamp};

/// The member of an S3 account's status that holds its secret key. Clients keep it out of definitions and from assistants.
pub const SECRET_KEY: &str = "secretKey";

/// Name of the provider of the routes that SECA's extension lacks.
pub const PROVIDER: &str = "rempart.objectstorage";
/// Path of an account's buckets.
pub const BUCKETS: &str =
    "/providers/rempart.objectstorage/v1/tenants/{tenant}/workspaces/{workspace}/accounts/{account}/buckets";
/// Path of one bucket.
pub const BUCKET: &str = "/providers/rempart.objectstorage/v1/tenants/{tenant}/workspaces/{workspace}/accounts/{account}/buckets/{bucket}";
/// Path of an account's [`ClientSettings`].
pub const CLIENT_SETTINGS: &str = "/providers/rempart.objectstorage/v1/tenants/{tenant}/workspaces/{workspace}/accounts/{account}/client-settings";

/// The number of main keys that an account can have. Two allow a rotation without downtime.
pub const MAX_KEYS: usize = 2;
/// The number of limited keys that an account can have.
pub const MAX_LIMITED_KEYS: usize = 100;

/// The installation's connection to a Ceph Object Gateway. There is at most one, which can consist of several daemons.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObjectGatewaySpec {
    /// The URL at which tenants use S3, without a path. Guests can reach it only if it does not serve the admin API.
    #[schemars(length(min = 1, max = 255))]
    pub endpoint: String,
    /// The URL at which the controllers reach the same daemons, if they cannot use `endpoint`, for example because of NAT.
    #[schemars(length(min = 1, max = 255))]
    pub internal_endpoint: Option<String>,
    /// The URLs of the admin API, 1..8, without a path. The controllers use the first one that answers.
    #[schemars(length(min = 1, max = 8))]
    pub admin_endpoints: Vec<String>,
    /// The access key of a user with the capabilities `users=*;buckets=*;metadata=read`.
    #[schemars(length(min = 1, max = 128))]
    pub access_key_id: String,
    /// That user's secret key; stored encrypted and never returned. An update that omits it keeps the current one.
    #[secret(WriteOnly)]
    pub secret_access_key: Option<Box<str>>,
    /// The region that clients name, which the gateway must accept for new buckets. Every gateway accepts the default, `us-east-1`.
    #[schemars(length(min = 1, max = 63))]
    pub region: Option<String>,
    /// The private certificate authority of `endpoint`, in PEM. Tenants get it with their accounts.
    #[schemars(length(min = 1, max = 16384))]
    pub ca_certificate: Option<String>,
    /// The private certificate authority of `adminEndpoints`, in PEM.
    #[schemars(length(min = 1, max = 16384))]
    pub admin_ca_certificate: Option<String>,
    /// Whether the gateway's Ceph cluster holds no volumes. Backups in its buckets then get no warning.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub separate_ceph: bool,
}

impl ObjectGatewaySpec {
    /// Returns the region that clients name.
    pub fn region(&self) -> &str {
        self.region.as_deref().unwrap_or("us-east-1")
    }
}

/// Status of the object gateway.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObjectGatewayStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The result of the leader's last check.
    #[serde(deserialize_with = "serde_with::As::<serde_with::DefaultOnError>::deserialize")]
    pub health: GatewayHealth,
    /// The problems that the check found.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub problems: Vec<String>,
    /// The addresses of `endpoint` that are opened to guests, as `IP:PORT`.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub open_endpoints: Vec<String>,
    /// The end of the validity of the certificate of `endpoint`.
    pub certificate_expires_at: Option<Timestamp>,
    /// The first 100 users of the gateway that are named like accounts, but belong to none. They are never changed or deleted.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub unknown_accounts: Vec<String>,
}

/// The health of the object gateway.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum GatewayHealth {
    /// The current spec has not been checked yet.
    #[default]
    Unknown,
    /// The check found no problem.
    Healthy,
    /// S3 and the admin API answer, but there are problems.
    Degraded,
    /// S3 or the admin API answers at none of its addresses.
    Unavailable,
}

/// An S3 account: a namespace of buckets, with its own keys and quota.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObjectStorageAccountSpec {
    /// The limit on the total size of the objects in GB (GiB), 1..1000000; defaults to 100. Only the used size is charged.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(rename = "quotaGB", default = "default_limit")]
    pub quota_gb: u32,
    /// The limit on the number of buckets, 1..1000; defaults to 100.
    #[schemars(range(min = 1, max = 1000))]
    #[serde(default = "default_limit")]
    pub max_buckets: u32,
}

fn default_limit() -> u32 {
    100
}

impl Default for ObjectStorageAccountSpec {
    fn default() -> Self {
        ObjectStorageAccountSpec { quota_gb: default_limit(), max_buckets: default_limit() }
    }
}

/// Status of an object storage account.
#[serde_with::skip_serializing_none]
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObjectStorageAccountStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The newest main key that works.
    pub access_key: Option<String>,
    /// The secret of `accessKey`. Only callers who may change the account get it, and never in lists or watches.
    pub secret_key: Option<String>,
    /// The account's ID in S3's access control lists.
    pub canonical_user_id: String,
    /// The URL of S3.
    pub endpoint: Option<String>,
    /// The URL below which anonymous clients and other accounts find the buckets. It grants no access.
    pub public_url: Option<String>,
    /// The region that clients name.
    pub region: Option<String>,
    /// The certificate authority of the endpoint in PEM, if it is a private one.
    pub ca_certificate: Option<String>,
    /// The access keys, oldest first.
    #[serde(default)]
    pub keys: Vec<AccessKey>,
    /// The last measured usage.
    pub usage: Option<AccountUsage>,
}

impl std::fmt::Debug for ObjectStorageAccountStatus {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.debug_struct("ObjectStorageAccountStatus").field("status", &self.status).finish_non_exhaustive()
    }
}

/// An access key of an account, without its secret.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessKey {
    /// The access key ID.
    pub access_key: String,
    /// The time of its creation.
    pub created_at: Timestamp,
    /// Whether the gateway has it.
    pub active: bool,
    /// The name and limits of a limited key. A main key has none, and gives full access to the account.
    pub limits: Option<KeyLimits>,
}

impl AccessKey {
    /// Returns whether `text` is the key's ID in any case, or its name.
    pub fn is_named(&self, text: &str) -> bool {
        self.access_key.eq_ignore_ascii_case(text) || self.limits.as_ref().is_some_and(|own| own.name == text)
    }
}

/// The name and limits of a key for an application. Such a key reaches objects, but cannot create, change or delete buckets.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyLimits {
    /// The name, which is unique within the account.
    pub name: String,
    /// Whether the key can only read and list.
    pub read_only: bool,
    /// The only bucket that the key reaches; absent for all.
    pub bucket: Option<String>,
}

/// The contents of an account.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccountUsage {
    /// The total size of the objects, with their old versions and the parts of unfinished uploads. Each counts as at least 4 KiB.
    pub bytes: u64,
    /// The number of objects, counted in the same way.
    pub objects: u64,
    /// The number of buckets.
    pub buckets: u64,
}

/// Request to add a main key to an account. The earlier key works until it is revoked.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RotateAccessKey {}

/// Request to add a limited key to an account. Its limits cannot be changed.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CreateAccessKey {
    /// The name, which is unique within the account: up to 64 lower-case letters, digits, hyphens and dots.
    #[schemars(length(min = 1, max = 64))]
    pub name: String,
    /// Lets the key only read and list.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub read_only: bool,
    /// Limits the key to this existing bucket.
    #[schemars(length(min = 3, max = 63))]
    pub bucket: Option<String>,
}

/// Request to revoke an access key of an account.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RevokeAccessKey {
    /// The access key ID, or the name of a limited key.
    #[schemars(length(min = 1, max = 128))]
    pub access_key: String,
}

/// Request to delete an account with all its buckets and objects. Nothing is deleted while a bucket with object lock has objects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PurgeAccount {}

/// The buckets of an account, as the gateway has them now.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BucketList {
    /// The buckets, by name.
    pub items: Vec<Bucket>,
}

/// A bucket.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Bucket {
    /// The name, which is unique only within the account.
    pub name: String,
    /// The time of its creation.
    pub created_at: Option<Timestamp>,
    /// The total size of its objects.
    pub bytes: u64,
    /// The number of its objects.
    pub objects: u64,
    /// Whether it has object lock. Lists omit this.
    pub object_lock: Option<bool>,
}

/// Request to create a private bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CreateBucket {
    /// The name: 3 to 63 lower-case letters, digits, hyphens and dots.
    #[schemars(length(min = 3, max = 63))]
    pub name: String,
    /// Enables versioning and object lock, which cannot be turned off again.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub object_lock: bool,
}

/// Returns whether S3 allows `name` for a bucket.
pub fn is_bucket_name(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && !label.starts_with('-') && !label.ends_with('-');
    name.split('.').all(is_label)
        && (3..=63).contains(&name.len())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'))
}

/// Ready-made settings of S3 clients, with one of the account's keys.
#[serde_with::skip_serializing_none]
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientSettings {
    /// The access key ID.
    pub access_key: String,
    /// The secret of that key.
    pub secret_key: String,
    /// Environment variables for a POSIX shell, which the AWS CLI, the AWS SDKs and Terraform read.
    pub env: String,
    /// A profile for `~/.aws/config`.
    pub aws: String,
    /// A remote for `rclone.conf`.
    pub rclone: String,
    /// A block for Terraform's or OpenTofu's S3 backend. It takes the key from the environment.
    pub terraform: String,
    /// The private certificate authority of the endpoint, if any. The settings expect it in the file that the request named.
    pub ca_certificate: Option<String>,
}

impl std::fmt::Debug for ClientSettings {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.debug_struct("ClientSettings").finish_non_exhaustive()
    }
}
