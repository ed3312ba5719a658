//! How the whole installation is, for operators: `GET /providers/rempart.cluster/v1/status`.
//!
//! Whoever asks gets what to do next, most urgent first, and no more detail than fits on a screen: `replicas`, `hosts` and
//! `explain` have the rest.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;
use crate::cluster::Replica;
use crate::fleet::{HostResources, PoolStatus};

/// The answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Installation {
    /// Name of the region.
    pub region: String,
    /// Nothing is urgent, and nothing becomes so.
    pub well: bool,
    /// What needs an operator, the most urgent first.
    pub findings: Vec<Finding>,
    /// The cluster version.
    pub cluster_version: u32,
    /// Every controller.
    pub controllers: Vec<Replica>,
    /// The hosts of each zone together.
    pub zones: Vec<ZoneStatus>,
    /// Versions that agents run, with the number of hosts.
    pub agent_versions: Vec<VersionCount>,
    /// Instances that have a host.
    pub instances: u64,
    /// Instances that wait for one.
    pub waiting: u64,
    /// Resources that are past their deadline: the first hundred.
    pub overdue: Vec<OverdueResource>,
    /// Pools of volumes.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub pools: Vec<PoolStatus>,
}

/// How soon somebody has to act.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Urgency {
    /// Something does not work, or the next failure stops it.
    Now,
    /// It works, and will not for ever.
    Soon,
    /// Worth knowing.
    Note,
}

/// Something that needs an operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// How soon.
    pub urgency: Urgency,
    /// Its heading in docs/operating/symptoms.md, as a stable word.
    pub symptom: String,
    /// What is wrong, and what follows from it.
    pub message: String,
    /// What to do next.
    pub next: String,
}

/// The hosts of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneStatus {
    /// Its name.
    pub zone: String,
    /// How many there are.
    pub hosts: u64,
    /// How many of them take instances.
    pub ready: u64,
    /// What may be given out, of those that are ready.
    pub allocatable: HostResources,
    /// What is given out, of those that are ready.
    pub allocated: HostResources,
}

/// How many run a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VersionCount {
    /// Which.
    pub version: String,
    /// How many.
    pub count: u64,
}

/// A resource that is past its deadline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverdueResource {
    /// Which.
    #[serde(rename = "ref")]
    pub reference: String,
    /// The step that it is in, as in docs/operating/deadlines.md.
    pub step: String,
    /// Who has to act.
    pub owner: String,
    /// Since when it is in it.
    pub since: Timestamp,
}
