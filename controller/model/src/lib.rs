//! The replicated state machine, which defines the meaning of the log.
//!
//! [`State`] holds all decisions of the control plane and all reports to it. It changes only through [`State::apply`], a pure
//! function of the state and one log entry that returns the caller's result ([`Outcome`]) and a list of changes ([`ObjectChange`]).
//! Postgres, reconcilers, watches and history all consume those changes.
//!
//! The folders are layers, and each uses only those before it: `core`, then the features `notifications`, `billing`, `iam`, `network`, `storage`, `compute`,
//! `fleet`, `cluster` and `inference`. The other modules combine the features. ARCHITECTURE.md describes them.
//!
//! Deliberately absent: clocks, randomness, I/O, async, floats, hash maps (their order differs between replicas). Time, identifiers
//! and proposed placements come in with the entry. A panic here means a broken invariant and stops the replica.

#[macro_use]
mod core;

mod alerts;
mod apply;
mod audit;
mod billing;
mod cluster;
mod composite;
mod compute;
mod desired;
mod explain;
#[cfg(test)]
mod fixture;
mod fleet;
mod iam;
mod inference;
mod invariants;
mod network;
mod notifications;
mod preview;
mod standing;
mod storage;
mod view;
pub mod workflow;

pub use self::audit::audit_changes;
pub use self::audit::fields::audit_fields;
pub use self::core::agents::AgentFeature;
pub use self::core::answer::{Answer, Outcome, RecordedAnswer};
pub use self::core::capacity::Allocation;
pub use self::core::capacity::requirements::PlacementRule;
pub use self::core::command::backups::{BackupRecord, DiskRead, FoundBackup, ProbedTarget, StoredGeneration};
pub use self::core::command::images::{DownloadCommand, DownloadEvent};
pub use self::core::command::inference::ModelCommand;
pub use self::core::command::members::{ImageAccess, InvitedAccount, MemberCommand, MemberEvent};
pub use self::core::command::network::{
    CheckKey, CheckResult, CheckRound, FleetNetworkState, HealthResult, HealthResults, HostUplink,
    NetworkCommand, ProviderLink, ProviderLinkReport, ServerAddresses,
};
pub use self::core::command::sessions::{NewSession, SessionCommand};
pub use self::core::command::tunnels::{TunnelReport, TunnelStage};
pub use self::core::command::users::{UserCommand, UserEvent};
pub use self::core::command::{
    AccessCommand, AccessUse, AdoptCommand, AgreedDigest, AuditCommand, AuditState, BackupAttempt,
    BackupCommand, BackupEvent, BatchCommand, BatchOrigin, BatchStep, BillingCommand, BucketCall,
    CaptureCommand, Command, CompareCommand, DeleteCommand, DigestCommand, EnrolCommand, ExpectedVersion,
    ExpireCommand, ExpiredObject, FailoverCommand, FailoverStep, FetchedKit, FillCommand, FoundCommand,
    HostAction, HostAddressesCommand, HostCommand, HostName, HostSeen, InstanceCommand, InstanceReport,
    InventoryItem, InventoryKind, KeyCommand, KeyEvent, MigrationCommand, MigrationEvent, MigrationReport,
    MovedVolume, NotificationCommand, NotificationStep, ObjectReport, ObjectStorageCommand,
    ObjectStorageEvent, OrphanAction, OrphanCommand, PlaceCommand, PowerAction, PowerCommand, PutCommand,
    RecoveryCommand, RecoveryState, RedeemCommand, RefusedCall, ReleaseCommand, ReplicaCommand,
    ReplicaIntent, ReportCommand, ResumeCommand, RevertCommand, ScheduleCommand, SnapshotsReport,
    StoredControlPlane, TakenSnapshot, TokenUse, UnlockCommand, UpgradeCommand, VolumeReport,
    WindDownCommand,
};
pub use self::core::conflicts;
pub use self::core::envelope::{DecodeError, ENVELOPE_FORMAT, Envelope};
pub use self::core::explanation::Explanation;
pub use self::core::message::{self as messages, Message};
pub use self::core::object::{
    AbortRequest, AccessState, AccountDetail, AlertKey, AwaitedChanges, BackupDetail, BackupDisk,
    BackupGeneration, BalancerDetail, BlocklistEntry, BlocksDetail, CdFile, CephRevocation,
    CertificateDetail, ChannelDetail, CopiedFrom, CpuFeatures, CpuModel, CustomerKey, DesiredPower,
    DetachingDisk, Detail, DownloadProgress, DrainDetail, EncryptedUpload, EndpointRollout, EngineSettings,
    EventType, Failure, Fence, FenceObstacle, GatewayReport, GuestImpact, Hardware, HardwareDisk,
    HardwareNic, HostAddresses, HostAssignment, HostCredential, HostDetail, ImageCapture, ImageDetail,
    ImageDownload, ImportedIdentity, ImportedTpm, IncomingPlacement, InstanceDetail, InstanceSettings,
    InternetAccess, IssuedCertificate, KeyCondition, KeyDetail, KeyProblem, Layout, Mac, MachineType,
    MeteredPeriod, Meters, MigrationDetail, MigrationMember, MigrationTraits, ModelDetail, ModelFootprint,
    NatGatewayDetail, NicDetail, Object, ObservedState, OffCause, OpenInterval, OrderChallenges,
    OrderFailure, Owner, PendingBootVolume, PendingChange, PendingDataVolume, PendingSize, Placement,
    Preflight, Proof, ProxyState, PublicIpDetail, ReadError, RefusedBackups, RescueMode, RescueSystem,
    RestoredFrom, RetainedCertificate, SavedGroup, SavedMetadata, SavedNic, SavedPublicIp, ScheduleDetail,
    ServedCertificate, ServiceDetail, ServiceReport, ServiceState, SessionDetail, SnapshotDetail,
    SnapshotGuest, SnapshotState, SnapshotVolume, SparseMap, StoredModel, StoredPasskey, TargetDetail,
    TenantDetail, UserDetail, VolumeBackups, VolumeDetail, WrappedKey,
};
#[cfg(feature = "planted")]
pub use self::core::planted::plant;
pub use self::core::planted::planted;
pub use self::core::refusal::{FieldError, Refusal, RefusalClass};
pub use self::core::spec::{
    Link, LinkStrength, Mutability, SEALED_PREFIX, Spec, SpecError, SpecErrorKind, check_references,
    read_shape,
};
pub use self::core::state::permissions::VerbSet;
pub use self::core::state::restore::{InventoryComparison, LocationConflict, RestoreState, UnknownObject};
pub use self::core::state::{
    CoreState, RedeemedTokens, Replicas, SHARED_TENANT, State, canonical_tenant, is_shared,
};
pub use self::core::transition::{
    CurrentStep, Overdue, STEPS, Step, StepInfo, StepOwner, TimeoutPolicy, current_step, overdue,
};
pub use self::core::tx::ObjectChange;
pub use self::core::tx::metering::UsageRecord;
pub use self::core::version::ClusterVersion;
pub use self::iam::grants::account_of;
pub use self::iam::users::{INVITATION_LIFETIME_MS, SecretKind};
pub use self::storage::object_storage::{
    DesiredAccount, Removal, gateway_tenant, gateway_user, is_gateway_user,
};
pub use apply::ApplyResult;
pub use billing::rating::Rater;
pub use billing::sku_prices::check_sku_price;
pub use billing::spending::Spending;
pub use billing::summary::Summary;
pub use billing::tariff::Tariff;
pub use cluster::restore::{ResumeBlockers, is_epoch_of_a_move};
pub use composite::reconcile;
pub use compute::desired::{DesiredInstance, DesiredNic};
pub use compute::ssh_keys::check_ssh_keys;
pub use desired::DesiredObject;
pub use explain::explain;
pub use fleet::agents::FeatureGap;
pub use fleet::failover::{PowerOffCause, evacuation_order, failover_capacity};
pub use fleet::hosts::status::host_status;
pub use fleet::migration::{
    DesiredMigration, DueMigration, MigrationOrder, choose_target, drain_status, due_migrations,
};
pub use fleet::orphans::orphans;
pub use fleet::placement;
pub use iam::permissions::{Visibility, system_roles};
pub use inference::endpoint::gateway::DesiredModelGateway;
pub use network::balancers::backends::{DesiredCheck, MemberTls};
pub use network::balancers::desired::{
    DesiredBackend, DesiredBalancer, DesiredFront, DesiredFrontend, DesiredHttp, DesiredRoute,
};
pub use network::certificates::chain::{WRONG_INTERMEDIATE, check_certificate, is_root};
pub use network::certificates::facts::{normalise_pem, renewal_time};
pub use network::certificates::orders::NO_AUTHORITY;
pub use network::desired::{
    DesiredGroup, DesiredNat, DesiredNetwork, DesiredRouter, DesiredRule, DesiredSubnet, LocalNic, Peers,
    RemoteNic,
};
pub use network::policy::{CheckPeer, TunnelOrder, TunnelPeer, is_public};
pub use network::provider_networks::desired::{DesiredBridging, Servers, StaticAddresses};
pub use network::trace::{trace, trace_from_neighbour, trace_to_balancer, trace_to_public_address};
pub use preview::{preview_drain, preview_migration};
pub use standing::{Audience, limit_seconds, scaled, standing};
pub use storage::backups::lineage::{GenerationRetention, base_of, inherited_verification, retention};
pub use storage::backups::targets::{is_forgotten, needs_probe, needs_scan};
pub use storage::backups::{
    BackupTask, ScheduledAction, backup_task, backups_of, backups_to_reverify, check_time_zone,
    schedule_reports, scheduled, select_default_sources, volumes_without_backup,
};
pub use storage::object_storage::check_separate_ceph;
pub use storage::snapshots::desired::DesiredSnapshot;
pub use storage::volumes::desired::{DesiredUpload, DesiredVolume, ResourceOrigin};
pub use storage::volumes::tpm::invalid_tpm_state;
pub use view::{SpecView, StatusView, View, ViewContext, ViewOptions, view, view_context, view_in};
