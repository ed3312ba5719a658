//! Provider `rempart.cluster`: management of the controllers, for operators.
//!
//! ```text
//!   GET    .../v1/replicas            list the controllers
//!   PUT    .../v1/replicas/ID         add a voter: {"spec": {"address": "HOST:PORT"}}
//!   DELETE .../v1/replicas/ID         remove a controller permanently
//!   POST   .../v1/replicas/ID/lead    transfer leadership
//!   POST   .../v1/backup              take an encrypted backup: {"recipients": ["age1..."]}
//!   POST   .../v1/target-backups      back up to every backup target now (see `recovery`)
//!   POST   .../v1/recovery-kit        fetch the recovery kit (see `recovery`)
//!   POST   .../v1/resume              make a restored cluster writable again: {"without": ["HOST"]}
//!   GET    .../v1/status              health of the installation (see `installation`)
//! ```
//!
//! A change is accepted (202) once it is recorded. The leader then carries it out, and the list shows its progress.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::Timestamp;

/// Name of the provider.
pub const PROVIDER: &str = "rempart.cluster";

/// Base path of the provider.
pub const BASE: &str = "/providers/rempart.cluster/v1";

/// Desired state of a controller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaSpec {
    /// Address on which the controller listens for its peers: `host:port`.
    #[schemars(length(min = 3, max = 260))]
    pub address: String,
}

/// The role of a controller in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ReplicaRole {
    /// The leader.
    Leader,
    /// A voting member.
    Voter,
    /// Catching up with the log; becomes a voter afterwards.
    Joining,
    /// Being removed from the cluster.
    Leaving,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// Status of a controller, as seen by the leader.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaStatus {
    /// Role in the cluster.
    pub role: ReplicaRole,
    /// Description of what a pending change is waiting for; absent if there is none.
    pub waiting_for: Option<String>,
    /// Time of the last contact with the leader; absent if there was none.
    pub heard_at: Option<Timestamp>,
    /// Highest log index known to be replicated to this controller.
    pub matched_index: Option<u64>,
    /// The controller's own report; absent if it is unreachable.
    pub own: Option<ReplicaReport>,
}

/// A controller's report about itself. Sizes are bytes on disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaReport {
    /// Software version.
    pub version: String,
    /// Index of the last log entry.
    pub last_log_index: Option<u64>,
    /// Index of the last applied entry.
    pub applied_index: Option<u64>,
    /// Index of the last entry flushed to Postgres.
    pub flushed_index: Option<u64>,
    /// Index of the last entry in the newest snapshot.
    pub snapshot_index: Option<u64>,
    /// Index up to which the log has been purged.
    pub purged_index: Option<u64>,
    /// Size of the log.
    pub log_bytes: u64,
    /// Size of the newest snapshot.
    pub snapshot_bytes: u64,
    /// Number of log entries whose audit records must still be fetched from other controllers.
    pub missing_history: u64,
    /// Highest supported cluster version; 1 for releases that predate cluster versions.
    #[serde(default = "first_version")]
    pub newest_cluster_version: u32,
    /// State digest at the last cluster-wide checkpoint; absent if that was before this controller started.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub state_digest: Option<StateDigest>,
    /// Hosts whose agents this controller refuses as leader, with the reasons.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub refused_hosts: BTreeMap<String, String>,
    /// Disk usage and certificates; absent in releases that do not report them.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub machine: Option<MachineReport>,
    /// Access settings and outbound connections; absent in releases that do not report them.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub exposure: Option<ExposureReport>,
}

/// A controller's access settings and outbound connections.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExposureReport {
    /// Subjects with operator access.
    pub operators: Vec<String>,
    /// External issuers whose tokens are accepted.
    pub identity_providers: Vec<String>,
    /// Retention of the audit trail in days; unlimited when absent.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub audit_days: Option<u64>,
    /// Time at which connection monitoring started.
    pub watched_since: Timestamp,
    /// The first 100 destinations that the controller has connected to since then.
    pub connections: Vec<ConnectionReport>,
    /// Whether the list of connections is truncated.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub incomplete: bool,
}

/// A destination that a controller connected to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionReport {
    /// `ADDRESS:PORT`.
    pub to: String,
    /// Purpose of the connection.
    pub purpose: ConnectionPurpose,
    /// Time first seen.
    pub first_seen: Timestamp,
    /// Time last seen.
    pub last_seen: Timestamp,
}

/// The purpose of an outbound connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ConnectionPurpose {
    /// Another controller.
    Controller,
    /// An identity provider, for its keys and for sign-ins.
    IdentityProvider,
    /// The controller's Postgres.
    Database,
    /// The key service that wraps the root key.
    KeyService,
    /// A destination that matches no name in the controller's settings.
    #[serde(other)]
    Unknown,
}

/// Disk space and certificate expiry on a controller's server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineReport {
    /// Size of the data file system in bytes.
    pub disk_size_bytes: u64,
    /// Free space on the data file system in bytes.
    pub disk_free_bytes: u64,
    /// Certificates that the controller presents.
    pub certificates: Vec<CertificateReport>,
    /// Protection of the root key on this server.
    #[serde(default)]
    pub root_key: RootKeyReport,
}

/// The protection of the root key on a controller's server. Without a TPM or a key service, the key is stored in clear text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RootKeyReport {
    /// Whether the server's TPM seals the key, or the credentials for the key service.
    pub uses_tpm: bool,
    /// Name of the key service that wraps the key.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub key_service: Option<String>,
    /// Cause of the failure of the last hourly test. The controller could not start again now, or cannot wrap its key.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub failure: Option<String>,
}

impl RootKeyReport {
    /// Returns whether the key is absent from the disk in clear text.
    pub fn is_wrapped(&self) -> bool {
        self.uses_tpm || self.key_service.is_some()
    }

    /// Returns sentences on the protection, and on what a thief gets.
    pub fn describe(&self) -> String {
        match (&self.key_service, self.uses_tpm) {
            (None, false) => "The root key is in clear text in root.key. A stolen disk reveals it, and with it the encrypted volumes, \
                the backups, the keys of S3 accounts and of Ceph's disks, and tenants' user data; it also lets the thief sign in as \
                an operator. Only volumes with customer keys and their backups stay safe."
                .to_owned(),
            (None, true) => "The root key is sealed by the server's TPM. A stolen disk does not reveal it, but the whole server does.".to_owned(),
            (Some(service), false) => format!(
                "The root key is wrapped by {service}. A stolen disk has the credentials for that service, so it reveals the key to a \
                 thief who reaches the service before you revoke them."
            ),
            (Some(service), true) => format!(
                "The root key is wrapped by {service}, whose credentials the server's TPM seals. A stolen disk does not reveal it, \
                 and the whole server does only while that service answers it."
            ),
        }
    }
}

/// A certificate that a controller presents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificateReport {
    /// The peers to which it is presented.
    pub shown_to: CertificateUse,
    /// Start of the validity period.
    pub not_before: Timestamp,
    /// End of the validity period.
    pub not_after: Timestamp,
}

/// The audience of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CertificateUse {
    /// Controllers and agents. Renewed automatically.
    Machines,
    /// Clients of the REST API. Supplied by the operator.
    Api,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

fn first_version() -> u32 {
    1
}

/// A digest of a controller's state. Different digests at the same index mean that a controller's state is corrupt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StateDigest {
    /// Log index at which the digest was computed.
    pub index: u64,
    /// The digest's method, followed by 32 hexadecimal digits.
    pub digest: String,
}

/// A controller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Replica {
    /// Controller ID; never reused.
    pub id: u64,
    /// Desired state.
    pub spec: ReplicaSpec,
    /// Observed state.
    pub status: ReplicaStatus,
}

/// All controllers, sorted by ID.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaList {
    /// The controllers.
    pub items: Vec<Replica>,
    /// The cluster version, which determines the enabled features. It rises automatically once every controller supports the next
    /// one.
    #[serde(default = "first_version")]
    pub cluster_version: u32,
    /// Set if the list may be stale: there is no leader, and the responding controller reports its local view.
    pub warning: Option<String>,
    /// The restore that this cluster originates from; absent if it was never restored.
    pub restored: Option<Restoration>,
}

/// Origin and progress of a cluster restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Restoration {
    /// ID of the backup.
    #[schemars(with = "String")]
    pub backup_id: Uuid,
    /// Time at which the backup was taken.
    pub taken_at: Timestamp,
    /// Index of the last log entry in the backup.
    pub taken_index: u64,
    /// Time of the restore.
    pub restored_at: Timestamp,
    /// The cluster's incarnation: starts at 1 and increases with every restore.
    pub incarnation: u64,
    /// Time at which the cluster became writable again; absent while it is read-only.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub opened_at: Option<Timestamp>,
    /// Hosts that have not reported their inventory yet.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub waits_for: Vec<String>,
    /// The hosts in `waitsFor` that belong to another restored cluster.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub lost: Vec<LostHost>,
    /// Conflicts between host inventories and the restored state. They keep the cluster read-only.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub conflicts: Vec<RestoreConflict>,
    /// Hosts that have reported their inventory.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub compared: Vec<ComparedHost>,
}

/// A host that belongs to another restored cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LostHost {
    /// Name of the host.
    pub host: String,
    /// Cause and next step.
    pub message: String,
}

/// An object on a host that contradicts the restored state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreConflict {
    /// The host that has the object.
    pub host: String,
    /// UID of the object.
    #[schemars(with = "String")]
    pub uid: Uuid,
    /// Description of the conflict.
    pub message: String,
}

/// A host that has reported its inventory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComparedHost {
    /// Name of the host.
    pub host: String,
    /// Time of the report.
    pub at: Timestamp,
    /// Number of objects on the host that have no resource; `rempart fleet orphans` lists them.
    pub orphans: u64,
    /// Number of expected objects that are missing from the host. They are not recreated.
    pub gone: u64,
}

/// Request body for a cluster backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupRequest {
    /// Public keys to encrypt the backup to, in age format: `age1...`.
    #[schemars(length(min = 1, max = 16))]
    pub recipients: Vec<String>,
}

/// Summary of a cluster backup, sent in the `rempart-backup` response header.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupSummary {
    /// ID of the backup.
    #[schemars(with = "String")]
    pub backup_id: Uuid,
    /// ID of the cluster.
    #[schemars(with = "String")]
    pub cluster_id: Uuid,
    /// Name of the region.
    pub region: String,
    /// Time at which the backup was taken.
    pub taken_at: Timestamp,
    /// Index of the last log entry in the backup.
    pub applied_index: u64,
    /// The cluster's incarnation.
    pub incarnation: u64,
    /// Software version that took the backup.
    pub version: String,
    /// Number of resources in the backup.
    pub resources: u64,
    /// Number of image and volume blobs that the state refers to. Their data is not in the backup.
    pub blobs: u64,
}

/// The header that carries a [`BackupSummary`] as JSON.
pub const BACKUP_HEADER: &str = "rempart-backup";

/// Request body for making a restored cluster writable again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResumeRequest {
    /// Hosts not to wait for, because they will not return or their conflicts are accepted.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    #[schemars(length(max = 1000))]
    pub without: Vec<String>,
}
