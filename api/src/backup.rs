//! Volume backups, backup targets and backup schedules.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::snapshot::SnapshotSpec;
use crate::storage::BootMode;
use crate::{Reference, Status, StringMap, Timestamp};

/// Extension of a block storage that is restored from a backup: the `NAME` of a backup in the same workspace, or `NAME/VOLUME` if the
/// backup has several volumes. `WORKSPACE:NAME` names a backup in another workspace of the tenant.
pub const RESTORED_FROM: &str = "rempart.storage/backup";

/// A storage location for volume backups. It must be reachable from every host.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupTargetSpec {
    /// `s3://BUCKET/PREFIX`, or the absolute path of a directory that is mounted on every host; immutable, up to 255 characters.
    #[schemars(length(min = 1, max = 255))]
    #[immutable]
    pub place: String,
    /// URL of the S3 endpoint; defaults to AWS.
    pub endpoint: Option<String>,
    /// Region of the bucket.
    pub region: Option<String>,
    /// Access key ID. A bucket requires both the ID and the secret: hosts use no other source of credentials.
    pub access_key_id: Option<String>,
    /// Secret access key; stored encrypted and never returned. An update that omits it keeps the current one.
    #[secret(WriteOnly)]
    pub secret_access_key: Option<Box<str>>,
    /// Allows the target to be on the same disk or Ceph cluster as the volumes. For testing only: one failure then loses both.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub same_disk: bool,
}

/// A tenant's own S3 bucket for backups.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupBucketSpec {
    /// `s3://BUCKET/PREFIX`; immutable, up to 255 characters.
    #[schemars(length(min = 1, max = 255))]
    #[immutable]
    pub place: String,
    /// URL of the S3 endpoint: `https://`, at a public address. Redirects are not followed.
    #[schemars(length(min = 1, max = 255))]
    pub endpoint: String,
    /// Region of the bucket.
    pub region: Option<String>,
    /// Access key ID.
    pub access_key_id: String,
    /// Secret access key; stored encrypted and never returned. An update that omits it keeps the current one.
    #[secret(WriteOnly)]
    pub secret_access_key: Option<Box<str>>,
    /// Allows the bucket to be in the same Ceph cluster as the volumes. One failure then loses both.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub same_disk: bool,
}

impl BackupBucketSpec {
    /// Converts the bucket to the equivalent backup target.
    pub fn target(&self) -> BackupTargetSpec {
        let Self { place, endpoint, region, access_key_id, secret_access_key, same_disk } = self.clone();
        BackupTargetSpec {
            place,
            endpoint: Some(endpoint),
            region,
            access_key_id: Some(access_key_id),
            secret_access_key,
            same_disk,
        }
    }
}

/// The source of a backup: one volume, or all volumes of an instance at the same point in time.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupSpec {
    /// The volume to back up; immutable. It may be in use, and can be deleted once the backup is active.
    #[reference(BlockStorage, Copied, fixed)]
    pub block_storage_ref: Option<Reference>,
    /// The instance to back up; immutable. It may be running.
    #[reference(Instance, Copied, fixed)]
    pub instance_ref: Option<Reference>,
    /// Flushes and freezes the file systems of a running guest for the snapshot; immutable. Requires qemu-guest-agent.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    #[schemars(extend("x-immutable" = true))]
    pub quiesce: bool,
    /// Name of the operator's backup target; immutable. Defaults to the first by name, preferably one without `sameDisk`.
    #[immutable]
    pub target: Option<String>,
    /// Your own bucket, to use instead of the operator's backup target; immutable.
    #[reference(BackupBucket, AtPut, fixed)]
    pub bucket_ref: Option<Reference>,
    /// Name of the schedule that created the backup and deletes it according to its retention policy; immutable.
    #[immutable]
    pub schedule: Option<String>,
}

impl BackupSpec {
    /// Returns the spec of the snapshot that the backup is taken from.
    pub fn snapshot(&self) -> SnapshotSpec {
        SnapshotSpec {
            block_storage_ref: self.block_storage_ref.clone(),
            instance_ref: self.instance_ref.clone(),
            quiesce: self.quiesce,
        }
    }
}

/// A schedule and retention policy for backups. A backup is kept if any of the `keep` fields selects it.
// Stored in the log. Fields of cluster version 3 keep their order; later ones are omitted unless set.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "BackupScheduleSpec")]
pub struct ScheduleSpec {
    /// Interval between backups of a volume or instance in hours, 1 to 8760; defaults to 24. With `at`, it must be a divisor or a
    /// multiple of 24.
    #[schemars(range(min = 1, max = 8760))]
    #[serde(default = "default_every_hours")]
    pub every_hours: u32,
    /// Number of most recent verified backups to keep per volume or instance, 1 to 1000; defaults to 14.
    #[schemars(range(min = 1, max = 1000))]
    #[serde(default = "default_keep")]
    pub keep: u32,
    /// Volumes to back up, up to 64. A new schedule that selects neither volumes nor instances gets `allInstances` and `allVolumes`.
    #[schemars(length(max = 64), extend("x-reference" = ["block-storage"]))]
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub block_storage_refs: Vec<Reference>,
    /// Instances to back up, up to 64. All volumes of an instance are captured at the same point in time.
    #[schemars(length(max = 64), extend("x-reference" = ["instance"]))]
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub instance_refs: Vec<Reference>,
    /// Flushes and freezes the file systems of running guests. Requires qemu-guest-agent.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub quiesce: bool,
    /// Name of the operator's backup target. Defaults to the first by name, preferably one without `sameDisk`.
    pub target: Option<String>,
    /// Your own bucket, to use instead of the operator's backup target.
    #[reference(BackupBucket, AtPut)]
    pub bucket_ref: Option<Reference>,
    /// Backs up all current and future instances of the workspace, each with all its volumes. Cannot be combined with
    /// `instanceRefs`.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub all_instances: bool,
    /// Local time of day of the backups, as `HH:MM`. If omitted, the first backup starts at once.
    #[schemars(regex(pattern = "^([01][0-9]|2[0-3]):[0-5][0-9]$"))]
    pub at: Option<String>,
    /// IANA time zone for `at` and for the days, weeks and months of retention, such as `Europe/Paris`; defaults to UTC.
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,
    /// Keeps the newest verified backup of each of the last N days that have one, 0 to 1000.
    #[schemars(range(min = 0, max = 1000))]
    pub keep_daily: Option<u32>,
    /// Keeps the newest verified backup of each of the last N weeks (Monday to Sunday) that have one, 0 to 1000.
    #[schemars(range(min = 0, max = 1000))]
    pub keep_weekly: Option<u32>,
    /// Keeps the newest verified backup of each of the last N months that have one, 0 to 1000.
    #[schemars(range(min = 0, max = 1000))]
    pub keep_monthly: Option<u32>,
    /// Backs up each current and future volume of the workspace separately, unless it is attached to an instance that the schedule
    /// backs up. Cannot be combined with `blockStorageRefs`.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub all_volumes: bool,
}

fn default_every_hours() -> u32 {
    24
}

fn default_keep() -> u32 {
    14
}

impl ScheduleSpec {
    /// Returns whether any volumes or instances are selected. A stored schedule without any backs up every volume separately.
    pub fn has_sources(&self) -> bool {
        self.all_instances
            || self.all_volumes
            || !self.instance_refs.is_empty()
            || !self.block_storage_refs.is_empty()
    }

    /// Returns whether any field is set that requires cluster version 4.
    pub fn uses_calendar(&self) -> bool {
        self.all_instances
            || self.at.is_some()
            || self.time_zone.is_some()
            || self.keep_daily.is_some()
            || self.keep_weekly.is_some()
            || self.keep_monthly.is_some()
    }

    /// Returns `at` in minutes after midnight, if it is set and valid.
    pub fn minute_of_day(&self) -> Option<u32> {
        let two_digits = |text: &str| match text.as_bytes() {
            [b'0'..=b'9', b'0'..=b'9'] => text.parse::<u32>().ok(),
            _ => None,
        };
        let (hour, minute) = self.at.as_deref()?.split_once(':')?;
        let (hour, minute) = (two_digits(hour)?, two_digits(minute)?);
        (hour < 24 && minute < 60).then_some(hour * 60 + minute)
    }
}

impl Default for ScheduleSpec {
    fn default() -> ScheduleSpec {
        ScheduleSpec {
            every_hours: default_every_hours(),
            keep: default_keep(),
            block_storage_refs: Vec::new(),
            instance_refs: Vec::new(),
            quiesce: false,
            target: None,
            bucket_ref: None,
            all_instances: false,
            at: None,
            time_zone: None,
            keep_daily: None,
            keep_weekly: None,
            keep_monthly: None,
            all_volumes: false,
        }
    }
}

/// Status of a backup schedule.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Time at which the next backup is due, which is in the past until it has started. Absent if there is nothing to back up.
    pub next_run_at: Option<Timestamp>,
    /// Time until which `releasedBackups` are kept.
    pub grace_period_ends_at: Option<Timestamp>,
    /// Names of the backups that a shortened retention no longer keeps.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub released_backups: Vec<String>,
}

/// Status of a backup.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The point in time that the backup captures.
    pub taken_at: Option<Timestamp>,
    /// Time of the last successful verification of the whole backup.
    pub verified_at: Option<Timestamp>,
    /// Total size of the disks in GB (GiB).
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
    /// New data that this backup added to the repository, in MB (MiB).
    #[serde(rename = "storedMB", skip_serializing_if = "Option::is_none", default)]
    pub stored_mb: Option<u64>,
    /// Data that this backup read from its volumes, in MB (MiB): the changed chunks, or the whole size after a full read. Absent if unknown.
    #[serde(rename = "readMB")]
    pub read_mb: Option<u64>,
    /// Storage SKU of the first volume.
    pub sku_ref: Reference,
    /// Name of the backup target or bucket that holds the backup.
    pub target: String,
    /// UID of the first volume, by which `rempart-restore` finds it.
    pub volume_uid: String,
    /// The volumes in the backup, boot volume first.
    #[serde(default)]
    pub volumes: Vec<BackedUpVolume>,
    /// The instance, for an instance backup.
    pub instance: Option<BackedUpInstance>,
}

/// A volume at the time of the backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackedUpVolume {
    /// Name.
    pub name: String,
    /// Size in GB (GiB).
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
    /// Storage SKU.
    pub sku_ref: Reference,
}

/// An instance at the time of the backup. User data is secret and is not included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackedUpInstance {
    /// Name.
    pub name: String,
    /// Instance SKU.
    pub sku_ref: Reference,
    /// Virtual CPUs.
    pub vcpus: u32,
    /// Memory in MiB.
    #[serde(rename = "memoryMiB")]
    pub memory_mib: u64,
    /// Boot firmware.
    pub boot: BootMode,
    /// Whether the instance had a network interface.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub connected: bool,
    /// SSH public keys.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub ssh_keys: Vec<String>,
    /// Annotations.
    #[serde(skip_serializing_if = "StringMap::is_empty", default)]
    pub annotations: StringMap,
}
