//! Internal state of snapshots.

use std::num::NonZeroU16;

use rempart_api::hardware::HardwareProfile;
use rempart_api::{Timestamp, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Failure;

/// Internal state of a snapshot.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotDetail {
    /// The source volumes. All are on one host when the snapshot is taken.
    pub volumes: Vec<SnapshotVolume>,
    /// The point in time that it captures; `None` until it is taken.
    pub taken_at: Option<Timestamp>,
    /// Id of the restore in progress; each restore is executed once.
    pub restore: Option<Uuid>,
    /// The reason that the host's current operation failed.
    pub failure: Option<Failure>,
    /// The instance that booted from one of its volumes when it was taken.
    pub guest: Option<SnapshotGuest>,
}

/// The instance-id and the hardware that belong to the boot volume in a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotGuest {
    /// The uid of the instance.
    pub instance: Uuid,
    /// The number of times that it had been reinitialized.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub reinitialized: Option<NonZeroU16>,
    /// Its hardware profile, unless that was the default.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub profile: Option<HardwareProfile>,
}

impl SnapshotDetail {
    /// Returns whether the snapshot exists on all its volumes.
    pub(crate) fn is_taken(&self) -> bool {
        self.taken_at.is_some()
    }
}

/// A volume in a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotVolume {
    /// URN of the volume.
    pub volume: Urn,
    /// Uid of the volume.
    pub uid: Uuid,
    /// Size of the volume at the time, in GB (GiB).
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
    /// The host's progress for this volume.
    pub state: SnapshotState,
    /// Whether the volume had a TPM at the time.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub has_tpm: bool,
}

/// The state of a snapshot on one volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SnapshotState {
    /// Requested, but not taken yet.
    Asked,
    /// Taken.
    There,
    /// The volume is being reverted to the snapshot.
    Restoring,
    /// Deleted from the volume.
    Gone,
}

/// The snapshot that a volume was cloned from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CopiedFrom {
    /// Uid of the volume in the snapshot.
    pub volume: Uuid,
    /// Uid of the snapshot.
    pub snapshot: Uuid,
}
