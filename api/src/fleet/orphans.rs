//! Orphans: the differences between the database and the hosts' and controllers' disks, and their repairs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::LastDesired;
use crate::Timestamp;

/// The remains of an object that is not in a host's desired state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Leftover {
    /// UID of the object.
    #[schemars(with = "String")]
    pub uid: Uuid,
    /// The remaining parts.
    pub parts: Vec<LeftoverPart>,
    /// Disk space used by the files, in bytes.
    pub bytes: u64,
    /// Whether a running domain, its own or another, has it open.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub running: bool,
    /// The reason why a requested repair failed, or another obstacle.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub trouble: String,
    /// The last desired state that the host received, which is enough to recreate the resource.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub last_desired: Option<Box<LastDesired>>,
}

/// A part of a leftover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LeftoverPart {
    /// A domain defined by a Rempart agent.
    Domain,
    /// A volume file.
    Volume,
    /// A cloud-init seed.
    Seed,
    /// A guest's directory, with its serial log and firmware variables.
    GuestDirectory,
    /// A copy of a volume that is being captured as an image.
    Capture,
    /// Files that an operator quarantined.
    Quarantined,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// Objects without a resource, and resources without their object, as reported by hosts and reachable controllers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Orphans {
    /// Orphans on hosts; at most 1000.
    pub items: Vec<Orphan>,
    /// Whether the list is truncated. The rest appear as these are resolved.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub more: bool,
    /// Orphans on controllers.
    #[serde(default)]
    pub blobs: BlobOrphans,
}

/// An orphan on a host.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Orphan {
    /// Identifier for repairs: `HOST:UID`.
    pub id: String,
    /// Type of problem.
    pub class: OrphanClass,
    /// Name of the host.
    pub host: String,
    /// The resource, if it exists.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none", default)]
    pub reference: Option<String>,
    /// The parts that exist on the host.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub parts: Vec<LeftoverPart>,
    /// Disk space used by those parts, in bytes.
    pub bytes: Option<u64>,
    /// Whether a running domain, its own or another, has it open. If so, nothing is moved or removed.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub running: bool,
    /// Description and next step.
    pub message: String,
    /// The former resource, as last known to the host.
    #[serde(rename = "lastRef", skip_serializing_if = "Option::is_none", default)]
    pub last_reference: Option<String>,
    /// Whether the orphan can be adopted: returned to its tenant by recreating the resource.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub adoptable: bool,
    /// The repair that is currently available.
    #[serde(default, deserialize_with = "serde_with::As::<serde_with::DefaultOnError>::deserialize")]
    pub repair: Option<Repair>,
    /// The repair that was requested and that the host has not confirmed yet.
    #[serde(default, deserialize_with = "serde_with::As::<serde_with::DefaultOnError>::deserialize")]
    pub ordered: Option<Repair>,
}

/// The type of an orphan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OrphanClass {
    /// Files or a domain created by a Rempart agent, with no resource bound to that host.
    Leftover,
    /// Leftover files that were quarantined.
    Quarantined,
    /// A domain that no Rempart agent created.
    ForeignDomain,
    /// A resource whose host reports that its data is lost.
    Lost,
    /// A resource that is bound to a revoked host.
    HostRevoked,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// Image data (blobs) on controllers without a resource, and resources whose blob is missing. There are no manual repairs: each
/// controller reconciles its own blobs.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlobOrphans {
    /// At most 1000 items.
    pub items: Vec<BlobOrphan>,
    /// Whether the list is truncated. The rest appear as these are resolved.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub more: bool,
    /// Controllers that are not covered by this report.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub not_asked: Vec<NotAsked>,
}

/// A controller that did not report its blobs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NotAsked {
    /// Controller ID.
    pub controller: u64,
    /// The reason.
    pub why: String,
}

/// A blob that is unreferenced or missing.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlobOrphan {
    /// File name in the controller's blob store: `SHA256.FORMAT`.
    pub name: String,
    /// Type of problem.
    pub class: BlobOrphanClass,
    /// The controller that has or lacks the blob; absent if no controller has it.
    pub controller: Option<u64>,
    /// Actual or expected size in bytes.
    pub bytes: u64,
    /// Time at which the controller detected the problem; reset by a restart. Absent just after detection.
    pub since: Option<Timestamp>,
    /// Earliest time at which the blob is removed automatically.
    pub goes_at: Option<Timestamp>,
    /// The first 20 volumes and images that refer to the blob.
    #[serde(rename = "refs", skip_serializing_if = "Vec::is_empty", default)]
    pub references: Vec<String>,
    /// Description of the automatic handling and of the next step.
    pub message: String,
}

/// The type of an orphaned blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum BlobOrphanClass {
    /// Referenced, but missing from every controller that was queried.
    Lost,
    /// Missing from one controller, but present on another.
    Missing,
    /// Present on a controller, but unreferenced.
    Unneeded,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// A repair that an operator can request for an orphan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Repair {
    /// The host moves the files aside and undefines the domain, which must be off. No data is deleted.
    Quarantine,
    /// The host deletes the quarantined files.
    Remove,
    /// Completes the deletion of a resource on a revoked host without that host's confirmation.
    Release,
}

impl Repair {
    /// Returns the name used in paths.
    pub const fn name(self) -> &'static str {
        match self {
            Repair::Quarantine => "quarantine",
            Repair::Remove => "remove",
            Repair::Release => "release",
        }
    }

    /// Returns the repair with the given name.
    pub fn from_name(name: &str) -> Option<Repair> {
        [Repair::Quarantine, Repair::Remove, Repair::Release].into_iter().find(|repair| repair.name() == name)
    }
}
