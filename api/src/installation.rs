//! Health of the installation, for operators: `GET /providers/rempart.cluster/v1/status`.
//!
//! The response lists next steps, most urgent first, and fits on one screen. `replicas`, `hosts` and `explain` have the details.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;
use crate::cluster::Replica;
use crate::failover::FailoverCapacity;
use crate::fleet::{HostResources, PoolStatus};
use crate::message::MessageId;
use crate::recovery::RecoveryStatus;

/// A health summary of the installation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Installation {
    /// Name of the region.
    pub region: String,
    /// Whether no finding needs action now or soon.
    pub well: bool,
    /// Findings, most urgent first.
    pub findings: Vec<Finding>,
    /// The cluster version.
    pub cluster_version: u32,
    /// All controllers.
    pub controllers: Vec<Replica>,
    /// Host totals per zone.
    pub zones: Vec<ZoneStatus>,
    /// Agent versions, with the number of hosts that run each.
    pub agent_versions: Vec<VersionCount>,
    /// Number of instances that have a host.
    pub instances: u64,
    /// Number of instances that are waiting for a host.
    pub waiting: u64,
    /// The first 100 resources that are past their deadline.
    pub overdue: Vec<OverdueResource>,
    /// Storage pools.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub pools: Vec<PoolStatus>,
    /// The ability to absorb the loss of any one host; absent if no instance would be restarted automatically.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub failover: Option<FailoverCapacity>,
    /// The readiness for the loss of all controllers; absent before cluster version 7.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub recovery: Option<RecoveryStatus>,
    /// The numbers of workspace keys.
    #[serde(default)]
    pub workspace_keys: WorkspaceKeyCounts,
}

/// The numbers of workspace keys, by the key service that wraps them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkspaceKeyCounts {
    /// Keys in the operator's key service.
    pub at_operator: u64,
    /// Keys in the tenants' own key services.
    pub at_tenants: u64,
}

/// The urgency of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Urgency {
    /// Something is failing, or the next failure causes an outage.
    Now,
    /// Working, but will fail without action.
    Soon,
    /// Informational.
    Note,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// A condition that needs an operator's attention.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// Urgency.
    pub urgency: Urgency,
    /// Stable identifier: the anchor of a section in docs/operating/symptoms.md.
    pub symptom: String,
    /// The problem and its impact.
    pub message: String,
    /// The id of `message`, for its translation.
    pub message_id: Option<MessageId>,
    /// The next step.
    pub next: String,
    /// The id of `next`, for its translation.
    pub next_id: Option<MessageId>,
}

impl Finding {
    /// The symptom of a zone in which no host accepts instances, or that has almost no free memory.
    pub const NO_CAPACITY: &str = "no-room";
    /// The symptom of a Ceph cluster that is not healthy.
    pub const CEPH: &str = "ceph";
}

/// Host totals of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneStatus {
    /// Name of the zone.
    pub zone: String,
    /// Number of hosts.
    pub hosts: u64,
    /// Number of hosts that accept instances.
    pub ready: u64,
    /// Allocatable capacity of the ready hosts.
    pub allocatable: HostResources,
    /// Allocated capacity of the ready hosts.
    pub allocated: HostResources,
}

/// The number of hosts that run a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VersionCount {
    /// The version.
    pub version: String,
    /// Number of hosts.
    pub count: u64,
}

/// A resource that is past its deadline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverdueResource {
    /// URN of the resource.
    #[serde(rename = "ref")]
    pub reference: String,
    /// The current step, as listed in docs/operating/deadlines.md.
    pub step: String,
    /// The party that must act.
    pub owner: String,
    /// Start time of the step.
    pub since: Timestamp,
}
