//! Internal state of instances.

use std::num::NonZeroU16;
use std::sync::Arc;

use rempart_api::compute::PowerState;
use rempart_api::storage::BlobSpec;
use rempart_api::{Timestamp, Urn};
use serde::{Deserialize, Serialize};
use thin_vec::ThinVec;
use uuid::Uuid;

use super::{
    AwaitedChanges, Detail, Hardware, HardwareDisk, HostAssignment, IncomingPlacement, Object, ObservedState,
    Placement, ServiceDetail, SnapshotGuest,
};

/// Internal state of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredInstance", into = "StoredInstance")]
pub struct InstanceDetail {
    /// Host assignment and progress.
    pub work: HostAssignment,
    /// Newest epoch ever given, also while unbound.
    pub epoch: u64,
    /// Desired power.
    pub power: DesiredPower,
    /// Newest power generation the host has executed.
    pub executed_power_generation: u64,
    /// Observed power.
    pub power_state: PowerState,
    /// Last start, stop or restart; none if never started.
    pub power_state_since: Option<Timestamp>,
    /// The reason that the guest is off, if no stop was requested.
    pub off_cause: Option<OffCause>,
    /// Guest hardware, allocated at the first placement and kept.
    pub hardware: Option<Hardware>,
    /// The disks changed while the guest ran; it sees the change at its next start.
    pub changed_while_on: bool,
    /// Disks detached from the running guest whose hot-unplug has not completed.
    pub leaving: ThinVec<DetachingDisk>,
    /// The resource was recreated from an orphan. Unless the spec sets it, only the host knows the guest's first-boot data.
    pub adopted: bool,
    /// Number of times that cloud-init was asked to repeat its first-boot setup.
    pub reinitialized: Option<NonZeroU16>,
    /// The user data or keys differ from those that the guest has read.
    pub seed_unread: bool,
    /// The guest has had time to boot but has not requested an address.
    pub silent: bool,
    /// The identity that it took over from another instance when it was created.
    pub imported: Option<Box<ImportedIdentity>>,
    /// A resize or rebuild that waits for the guest to stop.
    pub pending: Option<Box<PendingChange>>,
    /// Uids of replaced volumes, which are deleted once the host has the instance ready with their successors.
    pub replaced: ThinVec<Uuid>,
    /// Changes that wait for a migration; never empty.
    pub awaited: Option<Box<AwaitedChanges>>,
    /// The managed service that the guest runs, once its host has reported on it.
    pub service: Option<Box<ServiceDetail>>,
    /// The content that the image in the CD drive had when it was attached.
    pub cd: Option<Arc<CdFile>>,
    /// The same for the driver CD.
    pub driver_cd: Option<Arc<CdFile>>,
    /// Set while the instance is in rescue mode.
    pub rescue: Option<Box<RescueMode>>,
}

impl InstanceDetail {
    /// Returns the attached volumes that are still on another host.
    pub fn awaited_volumes(&self) -> &[Uuid] {
        self.awaited.as_ref().map_or(&[], |awaited| &awaited.volumes)
    }

    pub(crate) fn change_awaited(&mut self, change: impl FnOnce(&mut AwaitedChanges)) {
        let mut awaited = self.awaited.take().map(|awaited| *awaited).unwrap_or_default();
        change(&mut awaited);
        self.awaited = (awaited != AwaitedChanges::default()).then(|| Box::new(awaited));
    }

    /// Returns the vCPUs and MiB of memory that the instance needs on another host, and that count towards quotas.
    pub(crate) fn largest_size(&self) -> Option<(u32, u64)> {
        let hardware = self.hardware.as_ref()?;
        let awaited = self.awaited.as_ref().and_then(|awaited| awaited.size);
        let (vcpus, memory_mib) = awaited.map_or((0, 0), |size| (size.vcpus, size.memory_mib));
        Some((vcpus.max(hardware.vcpus), memory_mib.max(hardware.memory_mib)))
    }

    /// Returns whether the guest stays off until a cold migration has ended.
    pub(crate) fn is_stopped_for_migration(&self) -> bool {
        self.pending.as_ref().is_some_and(|change| change.migration)
    }

    /// Returns whether the guest should run, once any pending change is made.
    pub(crate) fn is_meant_to_run(&self) -> bool {
        self.pending.as_ref().map_or(self.power.on, |change| change.start)
    }

    /// Cancels a rebuild's deletion of the old boot volume. In a restored cluster, that request may be stale.
    pub(crate) fn keep_replaced_volumes(&mut self) {
        self.replaced.clear();
        if let Some(new) = self.pending.as_mut().and_then(|change| change.boot_volume.as_mut()) {
            new.delete_old = false;
            new.data_volumes.iter_mut().for_each(|data| data.delete_old = false);
        }
    }

    /// Makes the guest stay off, also after a pending change.
    pub(crate) fn stay_off(&mut self) {
        self.power.on = false;
        self.pending.iter_mut().for_each(|change| change.start = false);
    }

    /// Returns the instance-id that cloud-init sees in the instance with this uid.
    pub fn instance_id(&self, uid: Uuid) -> String {
        match (self.reinitialized, self.imported.as_ref().and_then(|imported| imported.instance_id.as_ref()))
        {
            (Some(times), _) => format!("{uid}-{times}"),
            (None, Some(imported)) => imported.clone(),
            (None, None) => uid.to_string(),
        }
    }

    /// Changes the instance-id, so that the guest repeats its first-boot setup.
    pub(crate) fn renew_instance_id(&mut self) {
        self.reinitialized =
            Some(self.reinitialized.map_or(NonZeroU16::MIN, |times| times.saturating_add(1)));
    }

    /// Returns the encoded UEFI variable store that the guest starts with.
    pub fn initial_uefi_variables(&self) -> Option<&str> {
        self.imported.as_ref()?.uefi_variables.as_deref()
    }
}

/// The system that an instance boots in rescue mode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RescueSystem {
    /// The ISO image, as `NAME` or `public/NAME`.
    pub image: String,
    /// The login name for SSH.
    pub login_name: String,
    /// The public keys that it accepts.
    pub ssh_keys: Vec<String>,
}

/// The state of an instance in rescue mode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RescueMode {
    /// The requested system.
    pub system: RescueSystem,
    /// The content that its image had at the time of the request.
    pub content: Arc<CdFile>,
    /// Whether the instance's own system was meant to run when the rescue began.
    pub was_on: bool,
}

/// The file in a CD drive.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CdFile {
    /// The ISO image, or the LUKS container that holds it.
    #[serde(flatten)]
    pub blob: BlobSpec,
    /// The id from which the key of that container is derived.
    pub key_id: Option<Uuid>,
    /// Uid of the workspace key from which that key is derived.
    pub workspace_key: Option<Uuid>,
}

impl From<BlobSpec> for CdFile {
    fn from(blob: BlobSpec) -> Self {
        Self { blob, key_id: None, workspace_key: None }
    }
}

/// A change that is made as soon as the guest has stopped.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct PendingChange {
    /// Whether to start the guest afterwards.
    pub start: bool,
    /// The new size.
    pub size: Option<PendingSize>,
    /// The new boot volume.
    pub boot_volume: Option<PendingBootVolume>,
    /// The change also waits for the end of a cold migration.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub migration: bool,
}

/// The size that an instance is to get.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PendingSize {
    /// Virtual CPUs.
    pub vcpus: u32,
    /// Memory in MiB.
    pub memory_mib: u64,
}

/// The boot volume that an instance is to get.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PendingBootVolume {
    /// URN of the volume, which is on the instance's host.
    pub volume: Urn,
    /// Whether to delete the volume that it replaces.
    pub delete_old: bool,
    /// For a restore in place: the data volumes that the instance gets at the same time.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub data_volumes: Vec<PendingDataVolume>,
    /// For a restore in place: the instance-id that the system on the volume knows.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub guest: Option<SnapshotGuest>,
}

impl PendingBootVolume {
    /// Returns the replacement of the boot volume alone.
    pub fn new(volume: Urn, delete_old: bool) -> PendingBootVolume {
        PendingBootVolume { volume, delete_old, data_volumes: Vec::new(), guest: None }
    }

    /// Returns all new volumes, the boot volume first.
    pub fn volumes(&self) -> impl Iterator<Item = &Urn> {
        std::iter::once(&self.volume).chain(self.data_volumes.iter().map(|data| &data.volume))
    }
}

/// A data volume that an instance is to get with its new boot volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PendingDataVolume {
    /// URN of the volume, which is on the instance's host.
    pub volume: Urn,
    /// Uid of the attached volume that it replaces; `None` if it is added.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub replaces: Option<Uuid>,
    /// Whether to delete the volume that it replaces.
    pub delete_old: bool,
}

/// Guest-visible identity that was given to a new instance.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct ImportedIdentity {
    /// The instance-id until the instance is reinitialized.
    pub instance_id: Option<String>,
    /// The initial UEFI variable store, gzip-compressed and base64-encoded.
    pub uefi_variables: Option<String>,
}

/// A disk that awaits hot-unplug from a running guest. Until then its volume cannot be attached elsewhere.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DetachingDisk {
    /// Name of its volume.
    pub volume: Urn,
    /// The disk as attached to the guest.
    pub disk: HardwareDisk,
}

/// Desired power. Each generation is executed at most once per boot of the host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct DesiredPower {
    /// Whether the guest should run.
    pub on: bool,
    /// Raised by start, stop and restart.
    pub generation: u64,
    /// This generation asks a running guest to be restarted.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub restart: bool,
}

/// The reason that a guest is off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum OffCause {
    /// The guest shut itself down.
    Guest,
    /// A stop that was asked for.
    Requested,
    /// The guest or the hypervisor failed.
    Crashed,
}

/// The stored form of [`InstanceDetail`]. Replicas of different releases compare the text, so keep the field order and append new
/// fields.
#[serde_with::skip_serializing_none]
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredInstance {
    placement: Option<Placement>,
    epoch: u64,
    host_generation: u64,
    #[serde(default)]
    realised: ObservedState,
    power: DesiredPower,
    #[serde(default)]
    executed_power_generation: u64,
    power_state: PowerState,
    power_state_since: Option<Timestamp>,
    off_cause: Option<OffCause>,
    hardware: Option<Hardware>,
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    changed_while_on: bool,
    #[serde(skip_serializing_if = "ThinVec::is_empty", default)]
    leaving: ThinVec<DetachingDisk>,
    request_id: Option<Uuid>,
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    adopted: bool,
    reinitialized: Option<NonZeroU16>,
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    seed_unread: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    silent: bool,
    imported: Option<Box<ImportedIdentity>>,
    pending: Option<Box<PendingChange>>,
    #[serde(skip_serializing_if = "ThinVec::is_empty", default)]
    replaced: ThinVec<Uuid>,
    incoming: Option<Box<IncomingPlacement>>,
    awaited: Option<Box<AwaitedChanges>>,
    service: Option<Box<ServiceDetail>>,
    cd: Option<Arc<CdFile>>,
    rescue: Option<Box<RescueMode>>,
    driver_cd: Option<Arc<CdFile>>,
}

impl From<StoredInstance> for InstanceDetail {
    fn from(stored: StoredInstance) -> InstanceDetail {
        let StoredInstance { placement, host_generation: generation, realised, request_id, incoming, .. } =
            stored;
        InstanceDetail {
            work: HostAssignment { placement, generation, realised, request_id, incoming },
            epoch: stored.epoch,
            power: stored.power,
            executed_power_generation: stored.executed_power_generation,
            power_state: stored.power_state,
            power_state_since: stored.power_state_since,
            off_cause: stored.off_cause,
            hardware: stored.hardware,
            changed_while_on: stored.changed_while_on,
            leaving: stored.leaving,
            adopted: stored.adopted,
            reinitialized: stored.reinitialized,
            seed_unread: stored.seed_unread,
            silent: stored.silent,
            imported: stored.imported,
            pending: stored.pending,
            replaced: stored.replaced,
            awaited: stored.awaited,
            service: stored.service,
            cd: stored.cd,
            driver_cd: stored.driver_cd,
            rescue: stored.rescue,
        }
    }
}

impl From<InstanceDetail> for StoredInstance {
    fn from(detail: InstanceDetail) -> StoredInstance {
        let HostAssignment { placement, generation, realised, request_id, incoming } = detail.work;
        StoredInstance {
            placement,
            epoch: detail.epoch,
            host_generation: generation,
            realised,
            power: detail.power,
            executed_power_generation: detail.executed_power_generation,
            power_state: detail.power_state,
            power_state_since: detail.power_state_since,
            off_cause: detail.off_cause,
            hardware: detail.hardware,
            changed_while_on: detail.changed_while_on,
            leaving: detail.leaving,
            request_id,
            adopted: detail.adopted,
            reinitialized: detail.reinitialized,
            seed_unread: detail.seed_unread,
            silent: detail.silent,
            imported: detail.imported,
            pending: detail.pending,
            replaced: detail.replaced,
            incoming,
            awaited: detail.awaited,
            service: detail.service,
            cd: detail.cd,
            driver_cd: detail.driver_cd,
            rescue: detail.rescue,
        }
    }
}

/// Returns whether an instance is settled and waits for no migration.
pub(crate) fn is_converged(instance: &InstanceDetail) -> bool {
    is_settled(instance) && instance.awaited.is_none() && instance.pending.is_none()
}

/// Returns whether the host has realised the newest host generation and power generation. A guest that was turned on out of band
/// still counts as settled: the stop was executed, and only another stop can turn it off.
pub(crate) fn is_settled(instance: &InstanceDetail) -> bool {
    instance.work.is_done()
        && instance.executed_power_generation >= instance.power.generation
        && (instance.power_state == PowerState::On || !instance.power.on)
}

/// Returns whether the object is an instance that is running or should be.
pub(crate) fn is_on(object: &Object) -> bool {
    match &object.detail {
        Detail::Instance(instance) => {
            instance.power.on || instance.power_state == PowerState::On || instance.pending.is_some()
        }
        _ => false,
    }
}
