//! The payloads of reports on backups of format 2, on backup targets and on schedules, as they are in the log.

use std::collections::BTreeMap;

use rempart_api::backup::BackupSpec;
use rempart_api::{Timestamp, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::core::object::{BackupDetail, BackupGeneration, Failure, RefusedBackups};

/// A generation that is completely in the target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StoredGeneration {
    /// The generation that the host wrote.
    pub generation: BackupGeneration,
    /// Bytes that it added.
    pub bytes: u64,
    /// GB (GiB) of each snapshot, in the order of the backup's disks.
    #[serde(rename = "sizesGB")]
    pub sizes_gb: Vec<u32>,
    /// The host found data of earlier backups missing or damaged.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub found_damage: bool,
    /// The read statistics of each disk. Empty from older agents, and before cluster version 6.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub reads: Vec<DiskRead>,
}

/// The read statistics of one disk in a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DiskRead {
    /// Bytes that were not taken from the base; `None` if unknown.
    pub bytes: Option<u64>,
    /// A full read found changes that the tracking had not recorded.
    pub found_untracked_changes: bool,
    /// The backup has the state of the disk's TPM.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub has_tpm: bool,
}

/// The result of a probe of a target or bucket.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProbedTarget {
    /// The resource version whose settings were probed.
    pub version: u64,
    /// The cause, if it failed.
    pub failure: Option<Failure>,
    /// Number of backups that could not be listed again, if a scan was completed.
    pub unlisted: Option<u32>,
}

/// A backup that a scan found in a target.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FoundBackup {
    /// Uid for its new resource.
    pub uid: Uuid,
    /// Uid of its workspace.
    pub workspace: Uuid,
    /// Time of its snapshot.
    pub taken_at: Timestamp,
    /// GB (GiB) of each volume that has an index, by uid.
    #[serde(rename = "sizesGB")]
    pub sizes_gb: BTreeMap<Uuid, u32>,
    /// None in format 1.
    pub generation: Option<BackupGeneration>,
    /// The record in its index, authenticated by the leader. None in format 1.
    pub record: Option<BackupRecord>,
}

/// The part of a backup's resource that is stored, encrypted, in its indexes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupRecord {
    /// The backup's URN.
    pub urn: Urn,
    /// The backup's spec.
    pub spec: BackupSpec,
    /// The backup's detail at the time when it was being stored.
    pub detail: BackupDetail,
}

/// See [`super::Command::Schedule`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ScheduleCommand {
    /// The uid of the schedule.
    pub schedule: Uuid,
    /// The schedule's refused backups; `None` once there are none.
    pub refused: Option<RefusedBackups>,
}
