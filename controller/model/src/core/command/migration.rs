//! Commands that create and advance migrations. An operator's request is an ordinary PUT.

use rempart_api::Urn;
use rempart_api::migration::MigrationCause;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::PutCommand;
use crate::core::version::ClusterVersion;

/// See [`super::Command::Migration`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum MigrationCommand {
    /// The leader creates a migration for a drain, an attachment or a resize.
    Create(Box<PutCommand>, MigrationCause),
    /// The leader found that the migration with this uid can enter its next phase, or that the instance with it no longer needs
    /// a migration for its new size. Verified when applied.
    Advance(Uuid),
    /// An operator cancels a migration.
    Cancel(Urn),
    /// A host reports its part in migrations.
    Report {
        /// Name of the host, from its credential.
        host: String,
        /// One report for each migration.
        migrations: Vec<MigrationReport>,
    },
    /// The leader shuts down the instance with this uid, which a drain cannot move.
    ShutDown(Uuid),
    /// Like `ShutDown`, with the reason why the instance cannot move.
    ShutDownBecause(Uuid, String),
}

impl MigrationCommand {
    /// Returns the first cluster version at which this command may be written.
    pub(crate) fn since(&self) -> ClusterVersion {
        let is_of_preflight = |report: &MigrationReport| report.event == MigrationEvent::PreflightPassed;
        match self {
            Self::ShutDownBecause(..) => ClusterVersion::WITH_SAFE_DRAINS,
            Self::Report { migrations, .. } if migrations.iter().any(is_of_preflight) => {
                ClusterVersion::WITH_SAFE_DRAINS
            }
            _ => ClusterVersion::WITH_MIGRATIONS,
        }
    }
}

/// A host's part in one migration. The host has written it to its ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MigrationReport {
    /// Uid of the migration.
    pub uid: Uuid,
    /// The host's progress.
    pub event: MigrationEvent,
}

/// A host's progress in a migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum MigrationEvent {
    /// The target accepts the transfer at this address.
    Ready(String),
    /// The target cannot prepare, or the source's preflight check has failed, for this reason.
    Refused(String),
    /// The source has sent this many bytes, of an estimated total.
    Sending(u64, u64),
    /// The source keeps the resource and will never hand it over, for this reason.
    Aborted(String),
    /// The source will never run the resource again, and the target has all of it.
    HandedOver,
    /// The target has heard of the handover.
    TakenOver,
    /// The target has proven its copy: the volumes are complete, and a guest that should run does.
    Arrived,
    /// The host has deleted its copy.
    Discarded,
    /// The source has reached the target, which has the keys and the space that the guest needs.
    PreflightPassed,
}
