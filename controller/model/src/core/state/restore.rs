//! The record of a control plane that was restored from a backup, and the placement epochs that follow from it.

use std::collections::BTreeMap;

use rempart_api::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::State;

/// Number of epochs reserved for each cluster incarnation. Every placement takes a log entry, so exhausting them would take a
/// million placements of one object per second for twelve days. Leaves space for 2^24 incarnations.
pub(crate) const EPOCHS_PER_INCARNATION: u64 = 1 << 40;

/// The origin and progress of a restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreState {
    /// Id of the backup.
    pub backup_id: Uuid,
    /// Time at which the backup was taken.
    pub taken_at: Timestamp,
    /// Index of the last log entry in the backup.
    pub taken_index: u64,
    /// Time of the restore. Earlier tokens are invalid, because revocations and redemptions since the backup are unknown.
    pub restored_at: Timestamp,
    /// Id of the first controller of this incarnation. Lower ids belong to the old cluster and are no longer valid.
    pub first_replica_id: u64,
    /// Time at which writes were enabled again; `None` while the cluster is read-only.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub opened_at: Option<Timestamp>,
    /// The hosts that State has been compared with, while it is read-only.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub hosts: BTreeMap<String, InventoryComparison>,
}

/// The result of comparing `State` with a host's inventory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InventoryComparison {
    /// Time of the last comparison.
    pub at: Timestamp,
    /// Number of objects that should be on this host but are missing. They are not recreated.
    #[serde(skip_serializing_if = "is_zero", default)]
    pub gone: u64,
    /// The first hundred conflicts with `State`. They block resuming writes.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub conflicts: Vec<LocationConflict>,
    /// The first hundred objects on the host that have no resource.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub strangers: Vec<UnknownObject>,
}

/// An object whose location contradicts `State`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LocationConflict {
    /// Uid of the object.
    pub uid: Uuid,
    /// Explanation for operators.
    pub why: String,
}

/// An object on a host that has no resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UnknownObject {
    /// Uid of the object.
    pub uid: Uuid,
    /// The guest is running.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub running: bool,
}

impl State {
    /// Returns the restore record while the cluster is still read-only.
    pub fn read_only(&self) -> Option<&RestoreState> {
        self.core.restored.as_deref().filter(|restored| restored.opened_at.is_none())
    }

    /// Returns the epoch of an object's first placement, which is above any that the old cluster can have issued.
    pub(crate) fn first_epoch(&self) -> u64 {
        match &self.core.restored {
            Some(_) => base(self.core.incarnation) + 1,
            None => 1,
        }
    }
}

#[allow(clippy::trivially_copy_pass_by_ref)] // as serde asks
fn is_zero(number: &u64) -> bool {
    *number == 0
}

pub(crate) fn base(incarnation: u64) -> u64 {
    incarnation.saturating_mul(EPOCHS_PER_INCARNATION)
}
