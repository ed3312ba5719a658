//! The closed list of steps that an object can be in, each with an owner, a time limit and a timeout policy.
//!
//! ```text
//!   current_step(State, object) ── a step, since when ──> the leader counts from when it first saw that (its monotonic clock)
//!        limit over ──> Expire (log): "this object, this version, this step" ── still so? ──> Overdue, in its row
//!                                          told:  the state stays; explain, metrics and the condition's reason say so
//!                                          fails: state `error`, until the next request, or until it succeeds after all
//! ```
//!
//! Invariants: a deadline never destroys anything, completes a deletion or releases a placement; every step has an owner and a
//! limit; an object that has progressed is never expired for an earlier step. There are no clocks here: `State` defines the step and
//! its limit, and the leader measures the time.

pub(crate) mod current_step;
#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use rempart_api::{Kind, Timestamp};
use serde::{Deserialize, Serialize};

use super::message::Message;
use StepOwner::{Agent, Controllers, Operator, Placement};
use TimeoutPolicy::{Fail, Report};
pub use current_step::{CurrentStep, current_step, overdue};
pub(crate) use current_step::{is_current, may_be_in_flight};

/// A step. Stored (`Overdue`) and in log entries: names are frozen, and new ones only added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs)] // each is described by its row in STEPS
pub enum Step {
    AwaitingHost,
    PreparingVolumes,
    DefiningGuest,
    ChangingGuest,
    StartingGuest,
    StoppingGuest,
    RestartingGuest,
    ReturningGuest,
    RemovingGuest,
    MaterialisingVolume,
    GrowingVolume,
    RemovingVolume,
    CopyingVolume,
    AwaitingPowerOff,
    Failing,
    Held,
    WindingDownTenant,
    SuspendingTenant,
    JoiningHost,
    IntroducingHost,
    HostUnreachable,
    HypervisorAway,
    HostRevoked,
    Lost,
    DetachingVolume,
    TakingSnapshot,
    RestoringSnapshot,
    RemovingSnapshot,
    MakingBackup,
    VerifyingBackup,
    RemovingBackup,
    AwaitingKey,
    AwaitingMigration,
    PreparingMigration,
    Transferring,
    FinishingMigration,
    DownloadingModel,
    UploadingModel,
    DownloadingImage,
    UploadingVolume,
    UpdatingAccount,
    RemovingAccount,
    DestroyingKey,
}

/// The party that must act for a step to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepOwner {
    /// The leader's placement loop.
    Placement,
    /// The agent of the host the object is bound to.
    Agent,
    /// The leader's other loops, and automatic effects of `apply`.
    Controllers,
    /// Any subject with write permission on the object.
    Tenant,
    /// An operator of the installation.
    Operator,
}

impl StepOwner {
    /// Returns the display name.
    pub const fn name(self) -> &'static str {
        match self {
            StepOwner::Placement => "placement",
            StepOwner::Agent => "agent",
            StepOwner::Controllers => "controllers",
            StepOwner::Tenant => "tenant",
            StepOwner::Operator => "operator",
        }
    }
}

/// The timeout policy of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeoutPolicy {
    /// The step is reported as overdue, and continues.
    Report,
    /// The state becomes `error`, but the step continues, and the object recovers if it succeeds.
    Fail,
}

/// The definition of a step.
#[derive(Debug, Clone)]
pub struct StepInfo {
    /// The step described.
    pub step: Step,
    /// The displayed and stored name.
    pub name: &'static str,
    /// Kinds whose objects can be in it; empty: every kind.
    pub kinds: &'static [Kind],
    /// The party that must act.
    pub owner: StepOwner,
    /// Time limit in seconds.
    pub limit_s: u64,
    /// Additional seconds for each GiB of content to transfer.
    pub per_gib_s: u64,
    /// The timeout policy.
    pub on_timeout: TimeoutPolicy,
    /// Tenant-facing description of the awaited event.
    pub waits_for: Message,
    /// Tenant-facing description of the next event.
    pub next: Message,
    /// Rationale for the time limit.
    pub rationale: &'static str,
}

fn row(
    step: Step,
    name: &'static str,
    kinds: &'static [Kind],
    owner: StepOwner,
    limit_s: u64,
    on_timeout: TimeoutPolicy,
) -> StepInfo {
    StepInfo {
        step,
        name,
        kinds,
        owner,
        limit_s,
        per_gib_s: 0,
        on_timeout,
        waits_for: Message::default(),
        next: Message::default(),
        rationale: "",
    }
}

impl StepInfo {
    fn per_gib(mut self, seconds: u64) -> StepInfo {
        self.per_gib_s = seconds;
        self
    }

    fn described(mut self, waits_for: Message, next: Message, why: &'static str) -> StepInfo {
        self.waits_for = waits_for;
        self.next = next;
        self.rationale = why;
        self
    }
}

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

const INSTANCE: &[Kind] = &[Kind::Instance];
const VOLUME: &[Kind] = &[Kind::BlockStorage];
const IMAGE: &[Kind] = &[Kind::Image];
const SNAPSHOT: &[Kind] = &[Kind::Snapshot];
const BACKUP: &[Kind] = &[Kind::Backup];
const TENANT: &[Kind] = &[Kind::Tenant];
const MIGRATION: &[Kind] = &[Kind::Migration];
const HOST: &[Kind] = &[Kind::Host];

/// One row per step, in the order of [`Step`]. `docs/operating/deadlines.md` shows it.
pub static STEPS: LazyLock<[StepInfo; 43]> = LazyLock::new(|| {
    [
    row(Step::AwaitingHost, "awaiting-host", INSTANCE, Placement, 10 * MINUTE, Report).described(
        message!("wait.placement", "A host that can run the instance."),
        message!("wait.placement-next", "The instance is placed automatically as soon as a host can run it, even after the deadline."),
        "Failing would not help: the instance needs free capacity",
    ),
    row(Step::PreparingVolumes, "preparing-volumes", INSTANCE, Agent, 15 * MINUTE, Fail).per_gib(60).described(
        message!("wait.volumes", "Provisioning of the instance's volumes."),
        message!("wait.volumes-next", "Once the volumes are ready, the instance is defined on its host."),
        "Same as materialising-volume, which it waits for",
    ),
    row(Step::DefiningGuest, "defining-guest", INSTANCE, Agent, 5 * MINUTE, Fail).per_gib(120).described(
        message!("wait.define", "Definition of the instance on its host."),
        message!("wait.active-next", "The instance then becomes active."),
        "Takes a second; five minutes cover a restart of libvirtd and the agent",
    ),
    row(Step::ChangingGuest, "changing-guest", INSTANCE, Agent, 5 * MINUTE, Fail).per_gib(120).described(
        message!("wait.update", "Application of the change on the host."),
        message!("wait.update-next", "The instance then becomes active again."),
        "Same as defining-guest",
    ),
    row(Step::StartingGuest, "starting-guest", INSTANCE, Agent, 5 * MINUTE, Fail).per_gib(120).described(
        message!("wait.start", "Startup of the instance."),
        message!("wait.start-next", "The instance is then active and running."),
        "Takes seconds; five minutes cover a restart of libvirtd and the agent",
    ),
    row(Step::StoppingGuest, "stopping-guest", INSTANCE, Agent, 3 * MINUTE, Fail).described(
        message!("wait.stop", "Shutdown of the guest, requested through the ACPI power button."),
        message!("wait.stop-next", "If the guest has not shut down after 30 seconds (five minutes for Windows), it is powered off."),
        "30 s for the guest, two minutes for QEMU, the rest for a busy host. Windows gets 270 s more",
    ),
    row(Step::RestartingGuest, "restarting-guest", INSTANCE, Agent, 5 * MINUTE, Fail).per_gib(120).described(
        message!("wait.restart", "Shutdown and restart of the guest."),
        message!("wait.restart-next", "If the guest has not shut down after 30 seconds (five minutes for Windows), it is powered off. It is then started again."),
        "Covers stopping-guest followed by starting-guest",
    ),
    row(Step::ReturningGuest, "returning-guest", INSTANCE, Agent, 10 * MINUTE, Fail).per_gib(120).described(
        message!("wait.recover", "Restart of the instance after a reboot of its host."),
        message!("wait.recover-next", "The instance is then running again."),
        "After a reboot, all guests of a host start at once",
    ),
    row(Step::RemovingGuest, "removing-guest", INSTANCE, Agent, 10 * MINUTE, Report).described(
        message!("wait.remove", "Power-off and removal of the instance."),
        message!("wait.snapshot-remove-next", "The resource is deleted only after its host confirms the removal."),
        "Only the host can confirm the removal; otherwise a guest could keep running unnoticed",
    ),
    row(Step::MaterialisingVolume, "materialising-volume", VOLUME, Agent, 15 * MINUTE, Report)
        .per_gib(60)
        .described(
            message!(
                "wait.volume-create",
                "Provisioning of the volume: its image is downloaded to the host, and the disk is created from it."
            ),
            message!("wait.volume-create-next", "Resources that use the volume then proceed."),
            "17 MiB/s per image, plus 15 minutes for concurrent downloads of other images",
        ),
    row(Step::GrowingVolume, "growing-volume", VOLUME, Agent, 5 * MINUTE, Fail).described(
        message!("wait.volume-grow", "Resizing of the volume."),
        message!("wait.volume-grow-next", "The volume then becomes active; a running guest sees the new size immediately."),
        "Takes a second; five minutes cover a restart of libvirtd and the agent",
    ),
    row(Step::RemovingVolume, "removing-volume", VOLUME, Agent, 10 * MINUTE, Report).described(
        message!("wait.volume-remove", "Deletion of the volume's data."),
        message!("wait.snapshot-remove-next", "The resource is deleted only after its host confirms the removal."),
        "Only the host can confirm that the data is deleted",
    ),
    row(Step::CopyingVolume, "copying-volume", IMAGE, Agent, 15 * MINUTE, Fail).per_gib(120).described(
        message!("wait.capture", "Copying of the source volume and its upload to the controllers."),
        message!("wait.capture-next", "The image becomes active once a majority of controllers have stored it."),
        "The data is read, compressed, sent and stored by a majority: 8 MiB/s of the volume's full size",
    ),
    row(Step::AwaitingPowerOff, "awaiting-power-off", IMAGE, StepOwner::Tenant, DAY, Report).described(
        message!("wait.capture-power-off", "Shutdown of the instance that uses the source volume."),
        message!("wait.capture-power-off-next", "The volume is copied as soon as that instance is stopped."),
        "Only the tenant can resolve this; a day is enough to notice",
    ),
    row(Step::Failing, "failing", &[Kind::Instance, Kind::BlockStorage, Kind::Image], Agent, HOUR, Fail)
        .described(
            message!("wait.retry", "An automatic retry of an operation that failed on the host."),
            message!("wait.retry-next", "The operation is retried after one second, then with increasing delays of up to one minute."),
            "About 60 attempts; then an operator has to read the host's error",
        ),
    row(Step::Held, "held", &[], Controllers, HOUR, Report).described(
        message!("wait.dependents", "Deletion of the resources that it contains or that use it."),
        message!("wait.dependents-next", "The resource is deleted after the last of them."),
        "Each dependent resource has its own deadline; this one covers all of them",
    ),
    row(Step::WindingDownTenant, "winding-down-tenant", TENANT, Controllers, HOUR, Report).described(
        message!("wait.children", "Deletion of the tenant's resources."),
        message!("wait.children-next", "The tenant is deleted after its last resource."),
        "256 objects per log entry, thousands per minute; their hosts then have to remove them",
    ),
    row(Step::SuspendingTenant, "suspending-tenant", TENANT, Controllers, 10 * MINUTE, Report).described(
        message!("wait.suspension", "Power-off of the tenant's instances."),
        message!("wait.suspension-next", "The suspension is complete once a stop has been requested for every instance."),
        "256 instances per log entry, thousands per minute",
    ),
    row(Step::JoiningHost, "joining-host", HOST, Operator, DAY, Report).described(
        message!("wait.enrolment", "Enrolment of the host's agent with a join token."),
        message!("wait.connection-next", "The host accepts instances once its agent has connected."),
        "Hosts are often created before the server is installed; after a day it may have been forgotten",
    ),
    row(Step::IntroducingHost, "introducing-host", HOST, Agent, 10 * MINUTE, Report).described(
        message!("wait.first-connection", "The first connection of the enrolled agent."),
        message!("wait.connection-next", "The host accepts instances once its agent has connected."),
        "The agent connects immediately, unless it has stopped or cannot reach the leader",
    ),
    row(Step::HostUnreachable, "host-unreachable", HOST, Operator, 15 * MINUTE, Report).described(
        message!("wait.agent", "Reconnection of the host's agent."),
        message!("wait.agent-next", "Pending changes are applied when the host is back. Until then, the state of its guests is unknown."),
        "Longer than a host takes to reboot",
    ),
    row(Step::HypervisorAway, "hypervisor-away", HOST, Operator, 15 * MINUTE, Report).described(
        message!("wait.hypervisor", "Recovery of the host's hypervisor."),
        message!("wait.hypervisor-next", "Pending changes are applied when the hypervisor responds again. Running guests keep running."),
        "Longer than libvirtd takes to restart",
    ),
    row(Step::HostRevoked, "host-revoked", HOST, Operator, DAY, Report).described(
        message!("wait.revoked-host", "Action by an operator: the host was taken out of service, but resources are still bound to it."),
        message!(
            "wait.revoked-host-next",
            "Nothing happens automatically: either the host enrols again, or its resources are deleted and an operator releases \
             them."
        ),
        "A host is usually repaired and enrolled again within a day, or not at all",
    ),
    row(Step::Lost, "lost", IMAGE, StepOwner::Tenant, DAY, Report).described(
        message!("wait.source-lost", "Deletion of the image: the data of its source volume was lost."),
        message!("wait.nothing-next", "The image cannot be completed."),
        "Only the tenant can resolve this; a day is enough to notice",
    ),
    row(Step::DetachingVolume, "detaching-volume", INSTANCE, StepOwner::Tenant, 10 * MINUTE, Report).described(
        message!("wait.detach", "Release of a detached volume by the guest."),
        message!(
            "wait.detach-next",
            "The hot-unplug request is repeated until the guest complies. To force it, unmount the volume in the guest, or stop the \
             instance."
        ),
        "A guest releases a volume within a second, unless it is still booting or ignores the request. Two minutes during a drain or migration",
    ),
    row(Step::TakingSnapshot, "taking-snapshot", SNAPSHOT, Agent, 5 * MINUTE, Fail).described(
        message!("wait.snapshot", "Creation of the snapshot on the host of its volumes."),
        message!("wait.snapshot-next", "It then becomes active; the guest keeps running."),
        "Takes less than a second for 100 GB; five minutes cover a restart of libvirtd and the agent",
    ),
    row(Step::RestoringSnapshot, "restoring-snapshot", SNAPSHOT, Agent, 10 * MINUTE, Fail).described(
        message!("wait.restore", "Restore of the volumes from the snapshot."),
        message!("wait.restore-next", "The snapshot then becomes active, and the instance can be started."),
        "Same as taking-snapshot, plus time for an instance on the host that is starting or stopping",
    ),
    row(Step::RemovingSnapshot, "removing-snapshot", SNAPSHOT, Agent, 10 * MINUTE, Report).described(
        message!("wait.snapshot-remove", "Removal of the snapshot by the host of its volumes."),
        message!("wait.snapshot-remove-next", "The resource is deleted only after its host confirms the removal."),
        "Only the host can confirm the removal",
    ),
    row(Step::MakingBackup, "making-backup", BACKUP, Agent, 6 * HOUR, Fail).per_gib(60).described(
        message!("wait.backup", "Copying of the volume's data to the backup repository."),
        message!("wait.snapshot-next", "It then becomes active; the guest keeps running."),
        "A host runs backups one at a time: six hours for those queued ahead, plus 17 MiB/s for this one",
    ),
    row(Step::VerifyingBackup, "verifying-backup", BACKUP, Agent, DAY, Report).per_gib(60).described(
        message!("wait.backup-verify", "An integrity check, in which a host reads back the whole backup."),
        message!("wait.backup-verify-next", "The backup can already be restored."),
        "Queued behind pending backups, which can take a whole night",
    ),
    row(Step::RemovingBackup, "removing-backup", BACKUP, Agent, DAY, Report).described(
        message!("wait.backup-remove", "Removal of the backup from the backup repository."),
        message!("wait.backup-remove-next", "The backup is then deleted."),
        "Queued behind pending backups, which can take a whole night",
    ),
    row(Step::AwaitingKey, "awaiting-key", &[Kind::Instance, Kind::BlockStorage], StepOwner::Tenant, DAY, Report)
        .described(
            message!("volume.waiting-for-key", "The encryption key of a volume, which only the tenant has."),
            message!("volume.after-key", "The operation continues as soon as the volume is unlocked."),
            "Only the tenant can resolve this; a day is enough to notice",
        ),
    row(Step::AwaitingMigration, "awaiting-migration", &[], Controllers, 6 * HOUR, Report).described(
        message!("wait.migration", "The move of an instance or volume to another host."),
        message!("wait.migration-next", "The request is carried out when the move has ended."),
        "The migration has its own deadlines; this one covers a few attempts",
    ),
    row(Step::PreparingMigration, "preparing-migration", MIGRATION, Agent, 6 * HOUR, Report).described(
        message!("wait.migration-prepare", "Readiness of both hosts, and the end of other work on the resource."),
        message!("wait.migration-prepare-next", "The transfer then begins."),
        "A migration may be queued behind others, or behind a backup. Its other waits make it fail within minutes",
    ),
    row(Step::Transferring, "transferring", MIGRATION, Agent, 15 * MINUTE, Report).per_gib(120).described(
        message!("wait.migration-transfer", "Transfer of volumes and memory to the target host."),
        message!(
            "wait.migration-transfer-next",
            "The source host then hands the resource over. Until then, the migration can be cancelled."
        ),
        "8 MiB/s of the volumes' full size and the guest's memory",
    ),
    row(Step::FinishingMigration, "finishing-migration", MIGRATION, Agent, 15 * MINUTE, Report).described(
        message!("wait.migration-finish", "Confirmation by the host that has the resource, and deletion of the other host's copy."),
        message!("wait.migration-finish-next", "The migration is then finished."),
        "Longer than a host takes to reboot",
    ),
    row(Step::DownloadingModel, "downloading-model", &[Kind::Model], Controllers, 6 * HOUR, Report).described(
        message!("wait.model-download", "Download of the model from its hub, after any earlier downloads."),
        message!("next.model-stored", "The model becomes active once a majority of controllers have stored it."),
        "100 GB at 5 MB/s; a download that stops fails by itself",
    ),
    row(Step::UploadingModel, "uploading-model", &[Kind::Model], Operator, 6 * HOUR, Report).described(
        message!("wait.model-upload", "Upload of the model's file by an operator."),
        message!("next.model-stored", "The model becomes active once a majority of controllers have stored it."),
        "Same as downloading-model",
    ),
    row(Step::DownloadingImage, "downloading-image", IMAGE, Controllers, 6 * HOUR, Report).described(
        message!("wait.image-download", "Download of the image's file, after any earlier downloads of its tenant."),
        message!("next.image-download", "The image gets that content once a majority of controllers have stored it."),
        "Same as downloading-model",
    ),
    row(Step::UploadingVolume, "uploading-volume", VOLUME, StepOwner::Tenant, DAY, Report).described(
        message!("wait.volume-upload", "The rest of the upload into the volume, and its verification."),
        message!("next.volume-upload", "The volume can then be used."),
        "Counts from the latest checkpoint, so that only an abandoned upload is overdue",
    ),
    row(Step::UpdatingAccount, "updating-account", &[Kind::ObjectStorageAccount], Controllers, 10 * MINUTE, Report).described(
        message!("wait.gateway", "The change at the object storage service."),
        message!("wait.gateway-next", "The account is then active."),
        "A few calls to the object gateway, which are repeated every five seconds",
    ),
    row(Step::RemovingAccount, "removing-account", &[Kind::ObjectStorageAccount], StepOwner::Tenant, DAY, Report).described(
        message!("wait.gateway-buckets", "Deletion of the account's buckets."),
        message!("wait.gateway-buckets-next", "The account is deleted after its last bucket."),
        "A purge of millions of objects takes hours",
    ),
    row(Step::DestroyingKey, "destroying-key", &[Kind::WorkspaceKey, Kind::Tenant], Controllers, 30 * DAY, Report).described(
        message!("wait.key-destruction", "The end of the delay before a workspace key is destroyed."),
        message!("wait.key-destruction-next", "The key is then destroyed, and its data is deleted."),
        "The default delay is 21 days, and a key service that fails gets 7 more",
    ),
]
});

impl Step {
    /// Returns the step's row in [`STEPS`].
    pub fn info(self) -> &'static StepInfo {
        &STEPS[self as usize]
    }

    /// Returns whether a timeout puts the object in state `error`.
    pub(crate) fn fails(self) -> bool {
        self.info().on_timeout == TimeoutPolicy::Fail
    }

    /// Returns whether the timeout itself is the failure. In [`Step::Failing`] it is not: the host reports when that failure ends.
    pub(crate) fn has_failed(self) -> bool {
        self.fails() && self != Step::Failing
    }
}

/// Record of a missed step deadline, stored with the object. Use [`overdue`] to check whether it still applies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Overdue {
    /// The step that timed out.
    pub step: Step,
    /// Start of the step, according to `State`.
    pub since: Timestamp,
    /// Time at which the timeout was recorded.
    pub at: Timestamp,
    /// Time that the step was allowed, in seconds on the leader's clock.
    pub after_s: u64,
    /// Version of the object then.
    pub resource_version: u64,
    /// The host generation at the time; 0 for objects that involve no host.
    #[serde(skip_serializing_if = "is_zero", default)]
    pub host_generation: u64,
}

#[allow(clippy::trivially_copy_pass_by_ref)] // serde asks for it
pub(crate) fn is_zero(number: &u64) -> bool {
    *number == 0
}
