//! Backups of volumes, and where they are kept.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::snapshot::SnapshotSpec;
use crate::storage::BootMode;
use crate::{Reference, Status, StringMap, Timestamp};

/// Extension of a block storage that starts as the disk of a backup: its `NAME`, in the same workspace, or `NAME/VOLUME` where it has
/// several volumes.
pub const RESTORED_FROM: &str = "rempart.storage/backup";

/// Where backups of volumes are kept. Every host reaches it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupTargetSpec {
    /// `s3://BUCKET/PREFIX`, or the absolute path of a directory that every host has mounted; immutable, up to 255 characters.
    #[schemars(length(min = 1, max = 255))]
    pub place: String,
    /// URL of the bucket's server; AWS's when not given.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub endpoint: Option<String>,
    /// Region of the bucket.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub region: Option<String>,
    /// Access key of the bucket. A bucket needs both parts: hosts ask nobody for others.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub access_key_id: Option<String>,
    /// Secret of the access key; stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub secret_access_key: Option<Box<str>>,
    /// A directory may lie on the disk that has the volumes. Only for trials: such a backup goes with that disk.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub same_disk: bool,
}

/// A tenant's own S3 bucket for backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupBucketSpec {
    /// `s3://BUCKET/PREFIX`; immutable, up to 255 characters.
    #[schemars(length(min = 1, max = 255))]
    pub place: String,
    /// URL of its server: `https://`, at a public address. Redirects are not followed.
    #[schemars(length(min = 1, max = 255))]
    pub endpoint: String,
    /// Its region.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub region: Option<String>,
    /// Access key.
    pub access_key_id: String,
    /// Secret of the access key; stored encrypted, and never shown. A change without it keeps the one there is.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub secret_access_key: Option<Box<str>>,
}

impl BackupBucketSpec {
    /// The same place, as an operator would name it.
    pub fn target(&self) -> BackupTargetSpec {
        let Self { place, endpoint, region, access_key_id, secret_access_key } = self.clone();
        BackupTargetSpec {
            place,
            endpoint: Some(endpoint),
            region,
            access_key_id: Some(access_key_id),
            secret_access_key,
            same_disk: false,
        }
    }
}

/// What a backup is of: one volume, or an instance with all its volumes at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupSpec {
    /// The volume; immutable. Its guest may run. It is free to go once the backup is active.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub block_storage_ref: Option<Reference>,
    /// The instance; immutable. It may run.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub instance_ref: Option<Reference>,
    /// A running guest is asked to write out and freeze its file systems for that moment; immutable. It needs qemu-guest-agent.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub quiesce: bool,
    /// Name of the operator's backup target; immutable. The first by name when not given.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub target: Option<String>,
    /// Your own bucket, instead of the operator's target; immutable.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub bucket_ref: Option<Reference>,
    /// Name of the schedule that made it, and that deletes it when newer ones are enough; immutable.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub schedule: Option<String>,
}

impl BackupSpec {
    /// The snapshot that it is made from.
    pub fn snapshot(&self) -> SnapshotSpec {
        SnapshotSpec {
            block_storage_ref: self.block_storage_ref.clone(),
            instance_ref: self.instance_ref.clone(),
            quiesce: self.quiesce,
        }
    }
}

/// When volumes are backed up, and how many backups stay.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupScheduleSpec {
    /// Hours between two backups of a volume, 1 to 8760.
    #[schemars(range(min = 1, max = 8760))]
    pub every_hours: u32,
    /// How many verified backups of each volume stay, 1 to 1000. Older ones are deleted.
    #[schemars(range(min = 1, max = 1000))]
    pub keep: u32,
    /// Of which volumes, up to 64. Where neither volumes nor instances are named: of all volumes of the workspace, later ones too.
    #[schemars(length(max = 64))]
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub block_storage_refs: Vec<Reference>,
    /// Of which instances, each with all its volumes at one moment. Up to 64.
    #[schemars(length(max = 64))]
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub instance_refs: Vec<Reference>,
    /// Running guests are asked to write out and freeze their file systems. They need qemu-guest-agent.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub quiesce: bool,
    /// Name of the operator's backup target. The first by name when not given.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub target: Option<String>,
    /// Your own bucket, instead of the operator's target.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub bucket_ref: Option<Reference>,
}

/// A backup as it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The moment that it shows.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub taken_at: Option<Timestamp>,
    /// When all of it was found whole the last time.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub verified_at: Option<Timestamp>,
    /// GB (GiB) of its disks together.
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
    /// MB (MiB) that it added to what was stored before.
    #[serde(rename = "storedMB", skip_serializing_if = "Option::is_none", default)]
    pub stored_mb: Option<u64>,
    /// Storage SKU that its first volume had.
    pub sku_ref: Reference,
    /// Name of the backup target or bucket that it is in.
    pub target: String,
    /// Identity of that volume, by which `rempart-restore` finds it.
    pub volume_uid: String,
    /// Its volumes, the boot volume first.
    #[serde(default)]
    pub volumes: Vec<BackedUpVolume>,
    /// The instance, if it is of one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub instance: Option<BackedUpInstance>,
}

/// A volume as it was.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackedUpVolume {
    /// Its name.
    pub name: String,
    /// GB (GiB) that it had.
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
    /// Its storage SKU.
    pub sku_ref: Reference,
}

/// An instance as it was. Its user data is a secret, and not kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackedUpInstance {
    /// Its name.
    pub name: String,
    /// Its size.
    pub sku_ref: Reference,
    /// Virtual CPUs.
    pub vcpus: u32,
    /// Memory in MiB.
    #[serde(rename = "memoryMiB")]
    pub memory_mib: u64,
    /// How it boots.
    pub boot: BootMode,
    /// It had a network interface.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub connected: bool,
    /// Its public keys.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub ssh_keys: Vec<String>,
    /// Its annotations.
    #[serde(skip_serializing_if = "StringMap::is_empty", default)]
    pub annotations: StringMap,
}
