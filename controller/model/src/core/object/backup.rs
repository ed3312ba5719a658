//! Internal state of backups.

use std::sync::Arc;

use rempart_api::backup::BackedUpInstance;
use rempart_api::storage::{BlockStorageSpec, BootMode};
use rempart_api::{Kind, Reference, Timestamp, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{CustomerKey, Failure, InstanceSettings, Object, SnapshotVolume, VolumeDetail};
use crate::core::state::Name;
use crate::core::version::ClusterVersion;

/// Internal state of a backup.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupDetail {
    /// The source volumes, while their host keeps a snapshot of them for this backup.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub kept: Vec<SnapshotVolume>,
    /// The only volume, or the boot volume.
    #[serde(flatten)]
    pub first: BackupDisk,
    /// The data volumes of an instance.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub others: Vec<BackupDisk>,
    /// The source instance, for an instance backup.
    pub instance: Option<BackedUpInstance>,
    /// Name of the target.
    pub target: Name,
    /// The tenant's own bucket, if that is the target.
    pub bucket: Option<Urn>,
    /// The point in time that the backup captures; `None` until the snapshot exists.
    pub taken_at: Option<Timestamp>,
    /// Bytes that the backup added to the target, plus those of removed predecessors. `None` until it is completely stored.
    pub stored_bytes: Option<u64>,
    /// Time of the last successful verification.
    pub verified_at: Option<Timestamp>,
    /// The last verification found parts missing or damaged.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub broken: bool,
    /// The backup is completely removed from the target.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub removed: bool,
    /// The reason that the host's current task failed.
    pub failure: Option<Failure>,
    /// The generation that is being written, or that is stored. None before the snapshot exists, and in format 1.
    pub generation: Option<BackupGeneration>,
    /// Earlier generations, whose files are garbage.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub abandoned: Vec<BackupGeneration>,
    /// The oldest time at which an inherited chunk was last read, if the last verification read only the backup's own chunks.
    pub oldest_read_at: Option<Timestamp>,
    /// The next verification must read every chunk.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub needs_scrub: bool,
    /// The further settings of `instance`. None before cluster version 4.
    pub settings: Option<Arc<InstanceSettings>>,
    /// Uid of the schedule that created it. None before cluster version 5.
    pub schedule_uid: Option<Uuid>,
    /// Uid of `instance`. None before cluster version 5.
    pub instance_uid: Option<Uuid>,
    /// The host tracks the changes after its snapshot. This is decided at the request, so that other hosts cannot change it.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub tracks_changes: bool,
}

/// One attempt to store a backup in format 2. It names the attempt's files, and is never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupGeneration {
    /// The cluster's clock at its start.
    pub started_at: Timestamp,
    /// Uid of the backup that it was started for.
    pub backup: Uuid,
}

impl BackupGeneration {
    /// Returns the generation that replaces this one.
    pub(crate) fn next(self, now: Timestamp) -> BackupGeneration {
        BackupGeneration {
            started_at: now.max(Timestamp::from_unix_ms(self.started_at.unix_ms() + 1)),
            ..self
        }
    }
}

/// Internal state of a backup schedule.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleDetail {
    /// Time of the last PUT that may have released backups. The grace period of all earlier backups counts from here.
    pub shortened_at: Option<Timestamp>,
    /// The due backups that could not be created at the last attempt. Recorded from cluster version 7 on.
    pub refused: Option<RefusedBackups>,
}

/// The due backups of a schedule that could not be created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RefusedBackups {
    /// The names of the first few instances and volumes.
    pub sources: Vec<String>,
    /// The refusal of the first one.
    pub reason: String,
    /// The time at which the tenant is notified.
    pub alert_at: Timestamp,
}

impl super::Detail {
    /// Returns the state of a backup schedule, if it has any.
    pub(crate) fn schedule(&self) -> Option<&ScheduleDetail> {
        if let super::Detail::BackupSchedule(schedule) = self { Some(schedule) } else { None }
    }
}

/// The health of a backup target or bucket since it was last saved.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TargetDetail {
    /// A host has probed it.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub probed: bool,
    /// The cause of the last probe's failure.
    pub failure: Option<Failure>,
    /// Number of backups in it that belong to no known workspace or volume; none until it is scanned after a restore.
    pub unlisted: Option<u32>,
}

/// A volume in a backup. Each has a repository of its own.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupDisk {
    /// The source volume, which may have been deleted since.
    pub volume: Urn,
    /// Uid of the source volume.
    pub volume_uid: Uuid,
    /// Size of the volume at the time, in GB (GiB).
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
    /// The volume's storage SKU, for volumes restored from this backup.
    pub sku: Reference,
    /// The boot mode, if an image specified one.
    pub boot: Option<BootMode>,
    /// Whether the volume was encrypted; unknown for backups from before cluster version 7.
    pub encrypted: Option<bool>,
    /// Set if the tenant holds the key, which also applies to this backup.
    pub customer_key: Option<Box<CustomerKey>>,
    /// Uid of the workspace key that decrypts this backup.
    pub workspace_key: Option<Uuid>,
    /// Uid of the backup whose chunks it reuses.
    pub base: Option<Uuid>,
    /// Bytes that were read from the volume, if its host has reported them.
    pub read_bytes: Option<u64>,
    /// Uid of the newest backup among itself and its ancestors that read the whole volume, if that is known.
    pub last_full_read: Option<Uuid>,
    /// The backup relied on change tracking that a later one found to be wrong.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub may_lack_changes: bool,
    /// Whether the volume had a TPM at the time.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub has_tpm: bool,
    /// Whether the host had no state of that TPM to store.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub lacks_tpm_state: bool,
}

impl BackupDisk {
    pub(crate) fn of(
        volume: &Object,
        spec: &BlockStorageSpec,
        detail: &VolumeDetail,
        version: ClusterVersion,
    ) -> BackupDisk {
        BackupDisk {
            volume: volume.urn.clone(),
            volume_uid: volume.uid,
            size_gb: spec.size_gb,
            sku: spec.sku_ref.clone(),
            boot: detail.boot,
            encrypted: (version >= ClusterVersion::WITH_INHERITED_ENCRYPTION).then_some(detail.encrypted),
            customer_key: detail.customer_key.clone(),
            workspace_key: detail.workspace_key,
            base: None,
            read_bytes: None,
            last_full_read: None,
            may_lack_changes: false,
            has_tpm: detail.has_tpm,
            lacks_tpm_state: false,
        }
    }
}

impl BackupDetail {
    /// Creates the detail of a backup of one volume on which no work has been done.
    pub(crate) fn new(first: BackupDisk, target: Name, bucket: Option<Urn>) -> BackupDetail {
        BackupDetail {
            kept: Vec::new(),
            first,
            others: Vec::new(),
            instance: None,
            target,
            bucket,
            taken_at: None,
            stored_bytes: None,
            verified_at: None,
            broken: false,
            removed: false,
            failure: None,
            generation: None,
            abandoned: Vec::new(),
            oldest_read_at: None,
            needs_scrub: false,
            settings: None,
            schedule_uid: None,
            instance_uid: None,
            tracks_changes: false,
        }
    }

    /// Returns its generation if it is stored in format 2.
    pub fn stored_generation(&self) -> Option<BackupGeneration> {
        self.generation.filter(|_| self.is_stored())
    }

    /// Returns the time since which every chunk has been read.
    pub(crate) fn oldest_read(&self) -> Option<Timestamp> {
        self.oldest_read_at.or(self.verified_at)
    }

    pub(crate) fn disks_mut(&mut self) -> impl Iterator<Item = &mut BackupDisk> {
        std::iter::once(&mut self.first).chain(&mut self.others)
    }

    /// Returns all volumes, in their instance's order.
    pub fn disks(&self) -> impl Iterator<Item = &BackupDisk> + Clone {
        std::iter::once(&self.first).chain(&self.others)
    }

    /// Returns the disk that [`RestoredFrom::volume`] names.
    pub fn disk(&self, volume: Option<Uuid>) -> &BackupDisk {
        self.others.iter().find(|disk| Some(disk.volume_uid) == volume).unwrap_or(&self.first)
    }

    /// Returns the uids of its volumes.
    pub fn volume_uids(&self) -> Vec<Uuid> {
        self.disks().map(|disk| disk.volume_uid).collect()
    }

    /// Returns whether the backup contains `volume`.
    pub fn contains_volume(&self, volume: Uuid) -> bool {
        self.disks().any(|disk| disk.volume_uid == volume)
    }

    /// Returns the URN of the backup's bucket or target.
    pub fn target_urn(&self) -> Urn {
        self.bucket.clone().unwrap_or_else(|| Urn::global(Kind::BackupTarget, &self.target))
    }

    /// Returns the total size of the volumes in GB (GiB).
    pub(crate) fn size_gb(&self) -> u64 {
        self.disks().map(|disk| u64::from(disk.size_gb)).sum()
    }

    /// Whether it was whole when it was last read.
    pub(crate) fn is_verified(&self) -> bool {
        self.verified_at.is_some() && !self.broken
    }

    /// Whether all of it is in the target.
    pub(crate) fn is_stored(&self) -> bool {
        self.stored_bytes.is_some()
    }
}

/// The backup that a volume starts from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoredFrom {
    /// Uid of the backup.
    pub backup: Uuid,
    /// The volume within the backup; the first if `None`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub volume: Option<Uuid>,
    /// GB (GiB) that are to be read.
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
}
