//! Provider `rempart.storage`: snapshots of volumes, which SECA has no kind for.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Reference, Status, Timestamp};

/// Extension of a block storage that starts as a copy of a volume in a snapshot: `NAME` of the snapshot in the same workspace, or
/// `NAME/VOLUME` where that has several volumes.
pub const COPIED_FROM: &str = "rempart.storage/snapshot";

/// What a snapshot is of: one volume, or all volumes of an instance at one moment. One of both.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotSpec {
    /// The volume; immutable.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub block_storage_ref: Option<Reference>,
    /// The instance whose volumes; immutable. It may run, and is free to go afterwards.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub instance_ref: Option<Reference>,
    /// A running guest is asked to write out and freeze its file systems for that moment; immutable. It needs qemu-guest-agent.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub quiesce: bool,
}

/// A snapshot as it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The moment that it shows.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub taken_at: Option<Timestamp>,
    /// Its volumes.
    pub volumes: Vec<Reference>,
    /// GB (GiB) of their disks together, which count for quotas.
    #[serde(rename = "sizeGB")]
    pub size_gb: u64,
}
