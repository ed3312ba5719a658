//! Migrations of instances and volumes between hosts, and host drains. For operators.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::message::MessageId;
use crate::{Status, Timestamp};

/// The value of [`MigrationSpec::pool`] that selects the target host's own disk.
pub const LOCAL_DISK: &str = "local";

/// The annotation of a drain's cold migration that says why the guest could not be migrated live.
pub const FALLBACK_REASON: &str = "rempart.fleet/fallback-reason";

/// Returns a name for the migration `uid` of the instance or volume named `subject`.
pub fn name_for(subject: &str, uid: uuid::Uuid) -> String {
    let stem: String =
        subject.chars().take(40).map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
    // The end of a UUIDv7 is random.
    format!("{}-{}", stem.trim_matches('-'), &uid.simple().to_string()[24..])
}

/// A request to move an instance with its volumes, or a volume, to another host. Immutable.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationSpec {
    /// Full name or UID of the instance or volume. An attached volume moves with its instance.
    #[schemars(length(min = 1, max = 512))]
    #[immutable]
    pub resource: String,
    /// The target host. Defaults to the suitable host with the most free memory.
    #[schemars(length(min = 1, max = 64))]
    #[immutable]
    pub host: Option<String>,
    /// The storage pool to move the volume, or all volumes of the instance, into; `local` for the target host's own disk.
    #[schemars(length(min = 1, max = 64))]
    #[immutable]
    pub pool: Option<String>,
    /// Shuts a running guest down for the move, and starts it again afterwards.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    #[immutable]
    pub cold: bool,
    /// Bandwidth limit in MiB per second, 1..1000000. The source host's own limit also applies.
    #[serde(rename = "bandwidthMiB", skip_serializing_if = "Option::is_none", default)]
    #[schemars(range(min = 1, max = 1_000_000))]
    #[immutable]
    pub bandwidth_mib: Option<u32>,
}

/// The phase of a migration, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MigrationPhase {
    /// Capacity is reserved, and the target host is getting ready.
    #[default]
    Preparing,
    /// Waiting for other migrations of either host, or for other work on the resource.
    Queued,
    /// The guest is shutting down for a cold migration.
    Stopping,
    /// The source host is sending volumes and memory.
    Transferring,
    /// The target host has taken over. The source keeps its copy until the target has proven its own.
    Confirming,
    /// The host that is left without the resource is deleting its copy.
    CleaningUp,
    /// Nothing is left to do.
    Finished,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

impl MigrationPhase {
    /// Returns the name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Preparing => "preparing",
            Self::Queued => "queued",
            Self::Stopping => "stopping",
            Self::Transferring => "transferring",
            Self::Confirming => "confirming",
            Self::CleaningUp => "cleaning-up",
            Self::Finished => "finished",
            Self::Unknown => "unknown",
        }
    }
}

/// The result of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MigrationOutcome {
    /// The resource is on the target host.
    Succeeded,
    /// The resource stays on the source host, because of an error.
    Failed,
    /// The resource stays on the source host, at an operator's request.
    Cancelled,
    /// The resource stays on the source host, because it was started, stopped or deleted meanwhile.
    Superseded,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

impl MigrationOutcome {
    /// Returns the name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
            Self::Superseded => "superseded",
            Self::Unknown => "unknown",
        }
    }
}

/// The reason for a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MigrationCause {
    /// An operator requested it.
    #[default]
    Operator,
    /// The source host is being drained.
    Drain,
    /// The volume was attached to an instance on the target host.
    Attachment,
    /// The instance's new size does not fit on the source host.
    Resize,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// Status of a migration. The state is `creating` until it has finished, then `error` if it has a `failure`, and else `active`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationStatus {
    /// State and history.
    #[serde(flatten)]
    pub shared: Status,
    /// Progress.
    #[serde(flatten)]
    pub progress: MigrationProgress,
}

/// The progress of a migration.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationProgress {
    /// Full name of the instance or volume that moves.
    pub subject: String,
    /// The reason for the migration.
    pub cause: MigrationCause,
    /// The host that it leaves.
    pub source: String,
    /// The host that it moves to.
    pub target: String,
    /// Whether the guest keeps running.
    pub live: bool,
    /// The current phase.
    pub phase: MigrationPhase,
    /// Start of the current phase.
    pub since: Timestamp,
    /// The result, once it is decided.
    pub outcome: Option<MigrationOutcome>,
    /// The reason why the resource stays on the source host, or why its guest does not run after the move.
    pub failure: Option<String>,
    /// Bytes of volumes and memory sent so far. Updated every few seconds.
    pub sent_bytes: u64,
    /// Estimated total. It grows while the guest writes.
    pub total_bytes: u64,
}

/// A host's support for migrations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationSupport {
    /// Maximum number of concurrent transfers from and to the host.
    pub max_parallel: u32,
    /// Whether the host has an address at which it accepts migrations.
    pub receives: bool,
}

/// The body of `POST .../hosts/NAME/drain`; optional.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Drain {
    /// The treatment of running guests that cannot be migrated live.
    #[serde(default)]
    pub fallback: DrainFallback,
}

/// The treatment of running guests that a drain cannot migrate live.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DrainFallback {
    /// Leave them running, and list them.
    #[default]
    None,
    /// Shut them down, move them and start them again.
    Cold,
    /// Shut them down, and start them again when the host is uncordoned.
    Shutdown,
}

/// The progress of a drain, which lasts until the host is uncordoned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrainStatus {
    /// Time of the last drain request.
    pub since: Timestamp,
    /// The treatment of running guests that cannot be migrated live.
    pub fallback: DrainFallback,
    /// Whether nothing more will happen without an operator.
    pub settled: bool,
    /// Number of guests that run on the host. It is safe to reboot once the drain has settled and this is 0.
    pub running: u64,
    /// The instances and unattached volumes that are left.
    pub remaining: Vec<DrainItem>,
}

/// An instance or unattached volume on a host that is being drained.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrainItem {
    /// Full name of the resource.
    pub resource: String,
    /// The drain's progress with it.
    pub state: DrainItemState,
    /// The details, such as the reason why it cannot move.
    pub message: String,
    /// The id of `message`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub message_id: Option<MessageId>,
}

/// A drain's progress with one resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DrainItemState {
    /// The drain will deal with it.
    Waiting,
    /// It is being migrated.
    Migrating,
    /// It cannot move, or its migration is overdue.
    Blocked,
    /// Its guest was shut down for the drain.
    Stopped,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// A setback since the last request to drain a host. The host's `status.drainEvents` lists them, oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrainEvent {
    /// Full name of the instance or volume.
    pub resource: String,
    /// Name of the migration.
    pub migration: String,
    /// The kind of setback.
    pub kind: DrainEventKind,
    /// The error message, or the reason for the fallback.
    pub message: String,
}

/// The kind of a [`DrainEvent`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DrainEventKind {
    /// The guest was shut down for a cold migration, because it could not be migrated live.
    ColdFallback,
    /// A migration failed.
    MigrationFailed,
    /// The guest ran before a migration, and is still off. The drain has failed, even if the host is empty.
    GuestLeftOff,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// A request whose effects are to be previewed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum MoveRequest {
    /// One migration.
    Migration(MigrationSpec),
    /// The drain of a host.
    Drain {
        /// Name of the host.
        host: String,
        /// The treatment of running guests that cannot be migrated live.
        #[serde(default)]
        fallback: DrainFallback,
    },
}

/// The predicted effects of a [`MoveRequest`]. No host is contacted, so a predicted migration can still fail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MovePreview {
    /// One item for each instance and unattached volume.
    pub moves: Vec<PlannedMove>,
    /// Risks that the operator can remove first.
    pub warnings: Vec<String>,
    /// The ids of the `warnings`, by position.
    #[serde(default)]
    pub warning_ids: Vec<Option<MessageId>>,
}

/// The predicted treatment of an instance or unattached volume.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlannedMove {
    /// Full name of the resource.
    pub resource: String,
    /// Whether the resource is a running instance.
    pub running: bool,
    /// The treatment.
    pub action: MoveAction,
    /// The target host.
    pub target: Option<String>,
    /// The reason why the migration would be delayed, cold or impossible.
    pub reason: Option<String>,
    /// The id of `reason`.
    pub reason_id: Option<MessageId>,
}

/// The treatment of a resource in a [`MovePreview`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MoveAction {
    /// Live migration: the guest keeps running.
    Live,
    /// Cold migration: a running guest is shut down, and starts again on the target host.
    Cold,
    /// Shutdown: the guest stays off until the host is uncordoned.
    Shutdown,
    /// No decision yet: another operation on the resource must finish first.
    Wait,
    /// No action: the resource stays on its host.
    Stay,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}
