//! Provider `rempart.storage`: volume snapshots, which SECA does not define.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Reference, Status, Timestamp};

/// Extension of a block storage that is created from a snapshot: the `NAME` of a snapshot in the same workspace, or `NAME/VOLUME` if
/// the snapshot has several volumes.
pub const COPIED_FROM: &str = "rempart.storage/snapshot";
/// Annotation on the temporary snapshots that an export takes, with the name of their source. No budget refuses them.
pub const EXPORT_OF: &str = "rempart.export.of";

/// The source of a snapshot: either one volume, or all volumes of an instance at the same point in time.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotSpec {
    /// The volume to snapshot; immutable.
    #[reference(BlockStorage, Copied, fixed)]
    pub block_storage_ref: Option<Reference>,
    /// The instance whose volumes to snapshot; immutable. It may be running, and can be deleted afterwards.
    #[reference(Instance, Copied, fixed)]
    pub instance_ref: Option<Reference>,
    /// Flushes and freezes the file systems of a running guest for the snapshot; immutable. Requires qemu-guest-agent.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    #[immutable]
    pub quiesce: bool,
}

/// Status of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The point in time that the snapshot captures.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub taken_at: Option<Timestamp>,
    /// The volumes in the snapshot.
    pub volumes: Vec<Reference>,
    /// Total size of the disks in GB (GiB), which counts towards quotas.
    #[serde(rename = "sizeGB")]
    pub size_gb: u64,
}
