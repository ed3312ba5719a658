//! The commands of the replicated state machine. Before changing them, read "Changing a log entry" in CONTRIBUTING.md.

mod access;
mod addresses;
mod audit;
pub(crate) mod backups;
mod batch;
mod billing;
mod failover;
pub(crate) mod images;
pub(crate) mod inference;
pub(crate) mod members;
mod migration;
pub(crate) mod network;
mod notifications;
mod object_storage;
mod orphans;
mod recovery;
mod replicas;
mod reports;
pub(crate) mod sessions;
mod tokens;
pub(crate) mod tunnels;
pub(crate) mod users;
mod workspace_keys;

use rempart_api::action::InstanceAction;
use rempart_api::fleet::{HostReport, VolumePool};
use rempart_api::migration::DrainFallback;
use rempart_api::storage::BlobSpec;
use rempart_api::{StringMap, Timestamp, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::object::{MigrationTraits, OffCause};
use super::spec::Spec;
use super::transition::Step;
use super::version::ClusterVersion;
pub use access::{AccessCommand, AccessUse};
pub use addresses::HostAddressesCommand;
pub use audit::{AuditCommand, AuditState, BucketCall, RefusedCall};
pub use backups::ScheduleCommand;
pub use batch::{BatchCommand, BatchOrigin, BatchStep, ExpectedVersion};
pub use billing::BillingCommand;
pub use failover::{FailoverCommand, FailoverStep};
pub use migration::{MigrationCommand, MigrationEvent, MigrationReport};
pub use notifications::{NotificationCommand, NotificationStep};
pub use object_storage::{ObjectStorageCommand, ObjectStorageEvent};
pub use orphans::{AdoptCommand, OrphanAction, OrphanCommand, ReleaseCommand};
pub use recovery::{BackupAttempt, FetchedKit, RecoveryCommand, RecoveryState, StoredControlPlane};
pub use replicas::{AgreedDigest, DigestCommand, ReplicaCommand, ReplicaIntent, UpgradeCommand};
pub use reports::{
    BackupCommand, BackupEvent, InstanceReport, ObjectReport, ReportCommand, SnapshotsReport, TakenSnapshot,
    VolumeReport,
};
pub use tokens::{EnrolCommand, RedeemCommand, TokenUse};
pub use workspace_keys::{KeyCommand, KeyEvent};

/// A change of desired or observed state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Command {
    /// First entry of a cluster: its identity, region and zones.
    Found(FoundCommand),
    /// Create or replace a resource.
    Put(Box<PutCommand>),
    /// Request the deletion of a resource.
    Delete(DeleteCommand),
    /// Start, stop or restart an instance.
    Power(PowerCommand),
    /// Set the content of a blank volume.
    Fill(FillCommand),
    /// Bind an instance that waits for a host.
    Place(PlaceCommand),
    /// A host connected, or its self-report changed.
    HostSeen(Box<HostSeen>),
    /// The leader has not heard from a host for too long.
    HostUnreachable(HostName),
    /// A host reports the addresses that it uses on the external network.
    HostAddresses(Box<HostAddressesCommand>),
    /// A host's observed state of the objects bound to it.
    Report(ReportCommand),
    /// A host enrolled with a join token, which establishes its identity.
    Enrol(EnrolCommand),
    /// A one-time token was used for anything else.
    Redeem(RedeemCommand),
    /// Cordon, uncordon or revoke a host.
    Host(HostCommand),
    /// A majority of controllers stores a host's copy of a volume, which becomes the image's content.
    Capture(CaptureCommand),
    /// Continue a tenant's suspension or deletion.
    WindDown(WindDownCommand),
    /// Change the membership of the Raft cluster.
    Replica(ReplicaCommand),
    /// Objects exceeded the deadline of their current step.
    Expire(ExpireCommand),
    /// An operator orders a host to quarantine an orphan, or to delete a quarantined one.
    #[serde(rename = "leftover")]
    Orphan(OrphanCommand),
    /// An operator completes a deletion that the object's revoked host has not confirmed.
    Release(ReleaseCommand),
    /// Raise the cluster version, once every controller supports the next one.
    Upgrade(UpgradeCommand),
    /// Every replica records a digest of its state at this entry.
    Digest(DigestCommand),
    /// A host's full inventory, for a cluster that was restored from a backup.
    Compare(Box<CompareCommand>),
    /// A restored cluster accepts writes again.
    Resume(ResumeCommand),
    /// Create a resource, or refuse if it exists.
    Create(Box<PutCommand>),
    /// An operator returns an orphan on a host to its tenant by recreating its resource.
    Adopt(Box<AdoptCommand>),
    /// Record an instance action, to be carried out as soon as possible.
    Instance(Box<InstanceCommand>),
    /// Revert volumes to a snapshot.
    Revert(RevertCommand),
    /// A tenant supplies the key of a volume. The key itself is not in the log.
    Unlock(Box<UnlockCommand>),
    /// A host's report on a backup in its target.
    Backup(BackupCommand),
    /// Several writes, all or none.
    Batch(Box<BatchCommand>),
    /// Create, advance or cancel a migration.
    Migration(Box<MigrationCommand>),
    /// Fence a failed host, or move one of its resources.
    Failover(Box<FailoverCommand>),
    /// Change the network policy, or record the network facts of servers.
    Network(Box<network::NetworkCommand>),
    /// Record the progress or the result of a language model's download or upload.
    Model(Box<inference::ModelCommand>),
    /// Record the start, the progress or the result of an image's download.
    Download(Box<images::DownloadCommand>),
    /// Change the credentials of a user account.
    User(Box<users::UserCommand>),
    /// Start or end sessions.
    Session(sessions::SessionCommand),
    /// Change the members of a tenant.
    Member(Box<members::MemberCommand>),
    /// Close a month, or advance the clock.
    Billing(BillingCommand),
    /// Raise the alerts of a notification channel, or record a delivery.
    Notification(Box<NotificationCommand>),
    /// Record a result of the leader's work at the object gateway.
    ObjectStorage(Box<ObjectStorageCommand>),
    /// Record refused requests, a checkpoint of the audit trail, or the progress of its stream.
    Audit(Box<AuditCommand>),
    /// Request or record a backup of the control plane in the backup targets, or hand out the recovery kit.
    Recovery(Box<RecoveryCommand>),
    /// Record which due backups of a schedule were refused.
    Schedule(Box<ScheduleCommand>),
    /// Record a result of the leader's work at a key service.
    WorkspaceKey(Box<KeyCommand>),
    /// Require a second factor, or record the use of credentials.
    Access(Box<AccessCommand>),
}

/// See [`Command::Found`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FoundCommand {
    /// Identity of the cluster.
    pub cluster_id: Uuid,
    /// Name of its region.
    pub region: String,
    /// Zones of the region.
    pub zones: Vec<String>,
    /// The shared tenant and its first SKUs.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub catalogue: Vec<PutCommand>,
    /// The cluster version to begin with; absent for the first.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub version: Option<ClusterVersion>,
}

/// See [`Command::Put`] and [`Command::Create`].
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PutCommand {
    /// The resource to write.
    pub urn: Urn,
    /// `if-unmodified-since`.
    pub if_unmodified_since: Option<u64>,
    /// Replaces all labels.
    #[serde(skip_serializing_if = "StringMap::is_empty", default)]
    pub labels: StringMap,
    /// Replaces all annotations.
    #[serde(skip_serializing_if = "StringMap::is_empty", default)]
    pub annotations: StringMap,
    /// Replaces all extensions.
    #[serde(skip_serializing_if = "StringMap::is_empty", default)]
    pub extensions: StringMap,
    /// Desired state.
    pub spec: Spec,
    /// The uid to use if this creates the resource; generated by the leader (UUIDv7).
    pub uid: Uuid,
    /// Host proposed for an instance, or as the target of a migration; verified when applied.
    pub host: Option<String>,
}

impl PutCommand {
    /// Returns an unconditional write of `spec`, without metadata or a proposed host.
    pub(crate) fn new(urn: Urn, uid: Uuid, spec: impl Into<Spec>) -> PutCommand {
        PutCommand {
            urn,
            if_unmodified_since: None,
            labels: StringMap::new(),
            annotations: StringMap::new(),
            extensions: StringMap::new(),
            spec: spec.into(),
            uid,
            host: None,
        }
    }
}

/// See [`Command::Delete`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DeleteCommand {
    /// The resource to delete.
    pub urn: Urn,
    /// `if-unmodified-since`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub if_unmodified_since: Option<u64>,
}

/// See [`Command::Power`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PowerCommand {
    /// The target instance.
    pub urn: Urn,
    /// `if-unmodified-since`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub if_unmodified_since: Option<u64>,
    /// The requested action.
    pub action: PowerAction,
}

/// SECA's instance actions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)]
pub enum PowerAction {
    Start,
    Stop,
    Restart,
}

/// See [`Command::Instance`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InstanceCommand {
    /// The target instance.
    pub urn: Urn,
    /// `if-unmodified-since`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub if_unmodified_since: Option<u64>,
    /// The requested action.
    pub action: InstanceAction,
}

/// See [`Command::Revert`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RevertCommand {
    /// The snapshot to revert to.
    pub urn: Urn,
    /// `if-unmodified-since`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub if_unmodified_since: Option<u64>,
    /// Idempotency key, by which the host recognises a revert that it has already done.
    pub id: Uuid,
}

/// See [`Command::Unlock`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UnlockCommand {
    /// The volume to unlock.
    pub urn: Urn,
    /// The volume uid that `key` was derived for.
    pub uid: Uuid,
    /// The stored values derived from the key.
    pub key: super::object::CustomerKey,
}

/// See [`Command::Fill`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FillCommand {
    /// The volume to fill.
    pub urn: Urn,
    /// The volume's content.
    pub content: BlobSpec,
    /// Set if `content` is a LUKS container around the uploaded file.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub encrypted: Option<Box<super::object::EncryptedUpload>>,
}

/// See [`Command::Place`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PlaceCommand {
    /// Uid of the instance.
    pub uid: Uuid,
    /// The proposed host; verified when applied.
    pub host: String,
}

/// See [`Command::WindDown`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WindDownCommand {
    /// Name of the tenant.
    pub tenant: String,
}

/// See [`Command::Compare`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CompareCommand {
    /// Name of the host, from its credential.
    pub host: String,
    /// Every object that exists on the host or is in its desired state.
    pub things: Vec<InventoryItem>,
}

/// An item of a host's inventory, regardless of its desired state.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InventoryItem {
    /// Uid of the object.
    pub uid: Uuid,
    /// Volume or instance.
    pub sort: InventoryKind,
    /// The volume's file or the instance's domain exists.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub here: bool,
    /// The host was instructed to remove it.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub going: bool,
    /// The guest is running.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub running: bool,
    /// The reason that the guest is off, if the host is certain of it.
    pub off_cause: Option<OffCause>,
    /// Set if the volume came to this host from another.
    pub moved: Option<MovedVolume>,
    /// Set if the host knows that the upload into the volume is complete: its checksum.
    pub uploaded: Option<String>,
}

/// The location of a volume that came to its host from another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MovedVolume {
    /// The volume's storage pool; `None` for the host's local disk.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub pool: Option<VolumePool>,
}

/// See [`InventoryItem`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum InventoryKind {
    /// A volume.
    Volume,
    /// An instance.
    Instance,
}

/// See [`Command::Resume`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ResumeCommand {
    /// Hosts that are not waited for, and whose conflicts are ignored.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub without: Vec<String>,
}

/// See [`Command::Expire`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExpireCommand {
    /// The overdue objects. Any that has progressed since the leader checked it is skipped.
    pub objects: Vec<ExpiredObject>,
}

/// An object as the leader saw it when its deadline passed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExpiredObject {
    /// Uid of the object.
    pub uid: Uuid,
    /// The object's resource version.
    pub resource_version: u64,
    /// The object's host generation; 0 for objects that involve no host.
    #[serde(skip_serializing_if = "super::transition::is_zero", default)]
    pub host_generation: u64,
    /// The step that it was in.
    pub step: Step,
    /// Start of the step, according to `State`.
    pub since: Timestamp,
    /// Time that the step was allowed, in seconds on the leader's clock.
    pub after_s: u64,
}

/// See [`Command::HostUnreachable`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostName {
    /// Name of the host.
    pub host: String,
    /// The host's `changed_index` when the leader decided. The command is a no-op if the host has changed since, e.g. by
    /// reconnecting.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub changed_index: Option<u64>,
}

/// See [`Command::HostSeen`].
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostSeen {
    /// Name of the host.
    pub host: String,
    /// The uid to use if the host is new.
    pub uid: Uuid,
    /// The host's zone.
    pub zone: String,
    /// The host's self-report.
    pub report: HostReport,
    /// Time of the report, on the leader's clock.
    pub at: Option<Timestamp>,
    /// SHA-256 of the session's public key (see [`EnrolCommand`]). Must match the enrolled key, which must not be revoked. `None` if
    /// no key is enrolled yet.
    pub key_sha256: Option<String>,
    /// The facts for migrations that the API does not show.
    #[serde(skip_serializing_if = "MigrationTraits::is_unknown", default)]
    pub traits: MigrationTraits,
}

/// See [`Command::Host`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostCommand {
    /// The target host.
    pub urn: Urn,
    /// `if-unmodified-since`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub if_unmodified_since: Option<u64>,
    /// The requested action.
    pub action: HostAction,
}

/// An operator's action on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HostAction {
    /// Stop placing new objects on the host.
    Cordon,
    /// Allow placement on the host again.
    Uncordon,
    /// Invalidate the host's identity, so that it must enrol again.
    Revoke,
    /// Cordon the host, and move its resources to other hosts until it is uncordoned.
    Drain(DrainFallback),
    /// Confirm that an unreachable host is off.
    Fence,
    /// Power an unreachable host off through its BMC, which then confirms that.
    PowerOff,
    /// Move all resources off a host that is confirmed off, restoring its local volumes from backups.
    Recover,
}

/// See [`Command::Capture`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CaptureCommand {
    /// Name of the host that made the copy, from its credential.
    pub host: String,
    /// Uid of the volume.
    pub volume: Uuid,
    /// Placement epoch of the volume.
    pub epoch: u64,
    /// Uid of the image.
    pub image: Uuid,
    /// The content, as measured, hashed and validated by a controller.
    pub content: BlobSpec,
    /// Set if `content` is a LUKS container.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub encrypted: Option<Box<super::object::EncryptedUpload>>,
}
