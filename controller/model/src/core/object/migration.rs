//! Internal state of migrations and drains.

use std::collections::BTreeMap;

use rempart_api::Timestamp;
use rempart_api::fleet::VolumePool;
use rempart_api::migration::{DrainFallback, MigrationOutcome, MigrationPhase, MigrationProgress};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Detail, Object, PendingSize, Placement};
use crate::core::command::InventoryKind;

/// Internal state of a migration.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct MigrationDetail {
    /// The part that the API shows.
    pub progress: MigrationProgress,
    /// The objects that move together. An instance comes first.
    pub members: Vec<MigrationMember>,
    /// The address at which the target accepts the transfer, once it is ready.
    pub address: Option<String>,
    /// The power generation under which the guest ran when the transfer began.
    #[serde(skip_serializing_if = "crate::core::transition::is_zero", default)]
    pub power_generation: u64,
    /// Set once the source has been asked to abort the transfer. It may have handed over already.
    pub abort: Option<AbortRequest>,
    /// The source was fenced during the transfer, so the target decides: it has taken over, or it discards its copy.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub source_fenced: bool,
    /// The check that must pass before a guest is shut down; `None` until it is requested.
    pub preflight: Option<Preflight>,
    /// The worst effect on the guest so far; `None` if no guest ran at the request, and before cluster version 5.
    pub guest: Option<GuestImpact>,
    /// The stale copy is deleted, so the migration waits only for its guest to run again.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub cleaned_up: bool,
}

/// The progress of the source's check of the connection, the keys and the target. A failed check ends the migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Preflight {
    /// The source has yet to report.
    Requested,
    /// The guest may be shut down.
    Passed,
}

/// The effect of a migration on a running guest, from least to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum GuestImpact {
    /// The guest was not shut down.
    KeptRunning,
    /// The guest was shut down for a cold migration.
    ShutDown,
    /// The guest was off, against its tenant's will, when the migration finished.
    LeftOff,
}

/// The facts about a host that only migrations need. Recorded from cluster version 5 on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MigrationTraits {
    /// Whether its agent runs preflight checks and reports locked volumes, as agents do from release 0.4.0 on.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub preflight: bool,
    /// The CPU vendor that its guests see, such as "GenuineIntel". `None` if they are emulated.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub cpu_vendor: Option<String>,
}

impl MigrationTraits {
    pub(crate) fn is_unknown(&self) -> bool {
        *self == Self::default()
    }
}

impl MigrationDetail {
    /// Returns the uid of the instance, or of the volume that moves alone.
    pub fn subject(&self) -> Uuid {
        self.members.first().map(|member| member.uid).unwrap_or_default()
    }

    /// Returns the host that is left without the resource; `None` until that is decided.
    pub(crate) fn host_to_clean_up(&self) -> Option<&str> {
        let has_moved = self.progress.outcome? == rempart_api::migration::MigrationOutcome::Succeeded;
        Some(if has_moved { &self.progress.source } else { &self.progress.target })
    }

    pub(crate) fn holds_transfer_slot(&self) -> bool {
        // A preflight check takes a slot, so that its result is fresh when the guest is shut down.
        matches!(self.progress.phase, MigrationPhase::Stopping | MigrationPhase::Transferring)
            || self.progress.phase == MigrationPhase::Queued && self.preflight.is_some()
    }
}

/// An instance or volume in a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MigrationMember {
    /// Uid of the object.
    pub uid: Uuid,
    /// Volume or instance.
    pub kind: InventoryKind,
    /// Epoch of its placement on the source.
    pub source_epoch: u64,
    /// Epoch of its placement on the target.
    pub target_epoch: u64,
    /// Whether both hosts use the same file, in a shared storage pool.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub shared: bool,
}

/// The outcome of a migration if its source aborts in time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AbortRequest {
    /// The outcome to record.
    pub outcome: MigrationOutcome,
    /// The reason, for operators.
    pub reason: String,
}

/// The placement that an object gets if its migration succeeds. It counts towards the target's allocation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IncomingPlacement {
    /// Uid of the migration.
    pub migration: Uuid,
    /// The target host and the next epoch.
    pub placement: Placement,
    /// For a volume: its storage pool on the target; `None` for the local disk.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub pool: Option<VolumePool>,
}

/// The changes to an instance that wait for a migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct AwaitedChanges {
    /// Attached volumes that are still on another host. The guest gets them when they arrive.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub volumes: Vec<Uuid>,
    /// A size that does not fit on the current host. It counts towards quotas already.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub size: Option<PendingSize>,
}

/// An operator's request to empty a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DrainDetail {
    /// Time of the last request. Only later migrations count as attempts.
    pub since: Timestamp,
    /// The treatment of guests that cannot be migrated live.
    pub fallback: DrainFallback,
    /// The instances that the drain shut down, each with the power generation of that stop.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub stopped: BTreeMap<Uuid, u64>,
    /// The reason why each of those instances could not move. Recorded from cluster version 5 on.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub reasons: BTreeMap<Uuid, String>,
}

impl Object {
    /// Returns whether this instance or volume is placed on `host`.
    pub fn is_on_host(&self, host: &str) -> bool {
        self.placement().is_some_and(|placement| *placement.host == *host)
    }

    /// Returns the placement that the object's migration would give it; `None` unless one is undecided.
    pub fn incoming(&self) -> Option<&IncomingPlacement> {
        self.work()?.incoming()
    }

    /// Returns the detail of a migration.
    pub fn migration(&self) -> Option<&MigrationDetail> {
        if let Detail::Migration(detail) = &self.detail { Some(detail) } else { None }
    }
}
