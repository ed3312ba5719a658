//! Hosts' reports of observed state, as stored in the log.

use rempart_api::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::backups::{FoundBackup, ProbedTarget, StoredGeneration};
use crate::core::object::{Failure, OffCause, ServiceReport};

/// See [`super::Command::Report`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReportCommand {
    /// Name of the host that reports, from its credential.
    pub host: String,
    /// The observed objects.
    pub objects: Vec<ObjectReport>,
}

/// One object as a host sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum ObjectReport {
    /// A volume.
    Volume(VolumeReport),
    /// An instance.
    Instance(InstanceReport),
}

impl ObjectReport {
    /// Returns the uid of the volume or instance.
    pub fn uid(&self) -> Uuid {
        match self {
            Self::Instance(report) => report.uid,
            Self::Volume(report) => report.uid,
        }
    }

    /// Returns whether the report has fields that only hosts with live disk changes send.
    pub(crate) fn has_disk_fields(&self) -> bool {
        match self {
            Self::Instance(report) => report.awaits_restart.is_some() || report.silent.is_some(),
            Self::Volume(report) => report.snapshots.is_some(),
        }
    }

    /// Returns whether this reports a locked volume.
    pub(crate) fn is_locked(&self) -> bool {
        matches!(self, Self::Volume(report) if report.locked)
    }

    /// Returns whether this reports a volume with a TPM.
    pub(crate) fn has_tpm(&self) -> bool {
        matches!(self, Self::Volume(report) if report.has_tpm)
    }

    /// Returns whether this reports on a managed service.
    pub(crate) fn has_service(&self) -> bool {
        matches!(self, Self::Instance(report) if report.service.is_some())
    }
}

/// A volume as its host sees it.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct VolumeReport {
    /// Uid of the volume.
    pub uid: Uuid,
    /// Desired generation this realises.
    pub generation: u64,
    /// Placement epoch.
    pub epoch: u64,
    /// Whether it is on the host.
    pub present: bool,
    /// The reason that the desired state is not reached.
    pub failure: Option<Failure>,
    /// The reason that the copy for an image has failed.
    pub capture_failure: Option<Failure>,
    /// The volume's snapshots, if any are desired. `None` from hosts without snapshot support.
    pub snapshots: Option<SnapshotsReport>,
    /// Whether the tenant holds the key, and the host does not have it.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub locked: bool,
    /// Whether a TPM belongs to the volume.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub has_tpm: bool,
}

/// The snapshots that a volume has.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SnapshotsReport {
    /// The snapshots that exist.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub taken: Vec<TakenSnapshot>,
    /// The last restore that was done.
    pub restored: Option<Uuid>,
    /// The reason that a pending snapshot operation has failed.
    pub failure: Option<Failure>,
}

/// A snapshot in a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TakenSnapshot {
    /// Uid of the snapshot.
    pub uid: Uuid,
    /// The point in time that it captures, on the host's clock.
    pub at: Timestamp,
}

/// An instance as its host sees it.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InstanceReport {
    /// Uid of the instance.
    pub uid: Uuid,
    /// Desired generation this realises.
    pub generation: u64,
    /// Placement epoch.
    pub epoch: u64,
    /// Whether it is known to the host's hypervisor.
    pub present: bool,
    /// The reason that the desired state is not reached.
    pub failure: Option<Failure>,
    /// Whether the guest is running.
    pub running: bool,
    /// Newest power generation executed.
    pub power_generation: u64,
    /// The reason that the guest is off.
    pub off_cause: Option<OffCause>,
    /// Whether a hardware change takes effect only at the next start. `None` from hosts that defer all changes until then, including
    /// disks.
    pub awaits_restart: Option<bool>,
    /// Whether the guest has had time to boot but has not requested an address on its first NIC. `None` if unknown.
    pub silent: Option<bool>,
    /// The managed service in the guest. `None` if there is none, or its state is unknown.
    pub service: Option<ServiceReport>,
}

/// See [`super::Command::Backup`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BackupCommand {
    /// Name of the host, from its credential.
    pub host: String,
    /// Uid of the backup, or of the target that was probed or scanned.
    pub backup: Uuid,
    /// The reported event.
    pub event: BackupEvent,
}

/// The outcome of a host's work on a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum BackupEvent {
    /// The backup is completely stored in format 1, and added this many bytes.
    Stored(u64),
    /// The whole backup was read; true if it is intact.
    Checked(bool),
    /// The backup is completely removed from the target.
    Removed,
    /// The task failed, and the host will retry.
    Failed(Failure),
    /// The backup is completely stored in format 2.
    StoredGeneration(StoredGeneration),
    /// The backup's index and the chunks that it added are intact.
    CheckedIncrement,
    /// A target was probed.
    Probed(ProbedTarget),
    /// A scan of a target found a backup.
    Found(Box<FoundBackup>),
}

impl BackupEvent {
    /// Returns whether the event has read statistics.
    pub(crate) fn has_reads(&self) -> bool {
        matches!(self, Self::StoredGeneration(stored) if !stored.reads.is_empty())
    }

    /// Returns whether clusters from before format 2 know this event.
    pub(crate) fn is_of_format_1(&self) -> bool {
        matches!(self, Self::Stored(_) | Self::Checked(_) | Self::Removed | Self::Failed(_))
    }
}
