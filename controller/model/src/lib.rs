//! The replicated state machine, which defines the meaning of the log.
//!
//! [`State`] holds all decisions of the control plane and all reports to it. It changes only through [`State::apply`], a pure
//! function of the state and one log entry that returns the caller's result ([`Outcome`]) and a list of changes ([`ObjectChange`]).
//! Postgres, reconcilers, watches and history all consume those changes.
//!
//! Deliberately absent: clocks, randomness, I/O, async, floats, hash maps (their order differs between replicas). Time, identifiers
//! and proposed placements come in with the entry. A panic here means a broken invariant and stops the replica.

mod answer;
mod apply;
mod backups;
mod cidr_block;
mod claims;
mod command;
mod composite;
pub mod conflicts;
mod default_skus;
mod desired;
mod encryption;
mod envelope;
mod explain;
mod failover;
#[cfg(test)]
mod fixture;
mod fleet_network;
mod guest_hardware;
mod invariants;
mod kinds;
mod limits;
mod migration;
mod object;
mod occupancy;
mod orphans;
mod ownership;
mod permissions;
pub mod placement;
mod planted;
mod pools;
mod refusal;
mod restored;
mod standing;
mod state;
mod transition;
mod usage;
mod version;
mod view;
pub mod workflow;

pub use answer::{Answer, Outcome, RecordedAnswer};
pub use apply::{ApplyResult, ObjectChange};
pub use backups::lineage::{GenerationRetention, base_of, inherited_verification, retention};
pub use backups::targets::{is_forgotten, needs_scan, targets_to_probe};
pub use backups::{
    BackupTask, ScheduledAction, VOLUME_GROWN, backup_task, backups_to_reverify, check_time_zone, scheduled,
    volumes_without_backup, workspace_backups,
};
pub use command::backups::{BackupRecord, FoundBackup, ProbedTarget, StoredGeneration};
pub use command::{
    AdoptCommand, AgreedDigest, BackupCommand, BackupEvent, BatchCommand, BatchOrigin, BatchStep,
    CaptureCommand, Command, CompareCommand, DeleteCommand, DigestCommand, EnrolCommand, ExpectedVersion,
    ExpireCommand, ExpiredObject, FillCommand, FoundCommand, HostAction, HostAddressesCommand, HostCommand,
    HostName, HostSeen, InstanceCommand, InstanceReport, InventoryItem, InventoryKind, ObjectReport,
    OrphanAction, OrphanCommand, PlaceCommand, PowerAction, PowerCommand, PutCommand, RedeemCommand,
    ReleaseCommand, ReplicaCommand, ReplicaIntent, ReportCommand, ResumeCommand, RevertCommand,
    SnapshotsReport, TakenSnapshot, TokenUse, UnlockCommand, UpgradeCommand, VolumeReport, WindDownCommand,
};
pub use command::{FailoverCommand, FailoverStep};
pub use command::{MigrationCommand, MigrationEvent, MigrationReport, MovedVolume};
pub use composite::reconcile;
pub use desired::{
    DesiredGroup, DesiredInstance, DesiredNetwork, DesiredNic, DesiredObject, DesiredRule, DesiredSnapshot,
    DesiredSubnet, DesiredVolume, LocalNic, Peers, RemoteNic, ResourceOrigin, trace, trace_to_public_address,
};
pub use envelope::{DecodeError, ENVELOPE_FORMAT, Envelope};
pub use explain::{Explanation, explain};
pub use failover::{PowerOffCause, evacuation_order, failover_capacity};
pub use fleet_network::{
    CheckPeer, CheckResult, CheckRound, FleetNetworkState, HostUplink, NetworkCommand, ServerAddresses,
    is_public,
};
pub use kinds::{
    Link, LinkStrength, Mutability, SEALED_PREFIX, Spec, SpecError, SpecErrorKind, check_references,
    check_ssh_keys, read_shape,
};
pub use migration::{
    DesiredMigration, DueMigration, MigrationOrder, choose_target, drain_status, due_migrations,
    preview_drain, preview_migration,
};
pub use object::{
    AbortRequest, AwaitedChanges, DrainDetail, GuestImpact, IncomingPlacement, MigrationDetail,
    MigrationMember, MigrationTraits, Preflight,
};
pub use object::{
    BackupDetail, BackupDisk, BlocksDetail, CopiedFrom, CpuFeatures, CpuModel, CustomerKey, DesiredPower,
    DetachingDisk, Detail, EncryptedUpload, Failure, Hardware, HardwareDisk, HardwareNic, HostAddresses,
    HostAssignment, HostCredential, HostDetail, ImageCapture, ImageDetail, ImportedIdentity, InstanceDetail,
    Layout, Mac, MachineType, NicDetail, Object, ObservedState, OffCause, Placement, PublicIpDetail,
    ReadError, RestoredFrom, SnapshotDetail, SnapshotGuest, SnapshotState, SnapshotVolume, SparseMap,
    VolumeBackups, VolumeDetail,
};
pub use object::{
    BackupGeneration, InstanceSettings, InternetAccess, Owner, PendingBootVolume, PendingChange,
    PendingDataVolume, PendingSize, SavedGroup, SavedMetadata, SavedNic, SavedPublicIp, ScheduleDetail,
    TargetDetail,
};
pub use object::{BlocklistEntry, Fence, FenceObstacle};
pub use occupancy::Allocation;
pub use orphans::orphans;
pub use permissions::{VerbSet, Visibility, system_roles};
pub use placement::PlacementRule;
#[cfg(feature = "planted")]
pub use planted::plant;
pub use planted::planted;
pub use refusal::{FieldError, Refusal, RefusalClass};
pub use restored::{
    InventoryComparison, LocationConflict, RestoreState, ResumeBlockers, UnknownObject, is_epoch_of_a_move,
};
pub use standing::{Audience, scaled, standing};
pub use state::{CoreState, RedeemedTokens, Replicas, SHARED_TENANT, State, canonical_tenant, is_shared};
pub use transition::{
    CurrentStep, Overdue, STEPS, Step, StepInfo, StepOwner, TimeoutPolicy, current_step, limit_seconds,
    overdue,
};
pub use version::ClusterVersion;
pub use view::{
    SpecView, StatusView, View, ViewContext, ViewOptions, host_status, view, view_context, view_in,
};
