//! Provider `rempart.metrics`: the CPU, memory, disk and network use of instances and hosts, and the tokens of model endpoints.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// Path of the current metrics of a tenant's running instances.
pub const CURRENT: &str = "/providers/rempart.metrics/v1/tenants/{tenant}/instances";
/// Path of the same metrics in the text format of Prometheus.
pub const PROMETHEUS: &str = "/providers/rempart.metrics/v1/tenants/{tenant}/prometheus";
/// Path of an instance's history. The query parameter `period` selects a [`Period`].
pub const HISTORY: &str =
    "/providers/rempart.metrics/v1/tenants/{tenant}/workspaces/{workspace}/instances/{name}/history";
/// Path of a host's history, with the same parameter. Operators only.
pub const HOST_HISTORY: &str = "/providers/rempart.metrics/v1/hosts/{name}/history";
/// Path of the token counts of a model endpoint.
pub const TOKEN_USAGE: &str =
    "/providers/rempart.metrics/v1/tenants/{tenant}/workspaces/{workspace}/model-endpoints/{name}/tokens";

/// The time that a history covers, up to now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum Period {
    #[default]
    Hour,
    Day,
    Week,
    Month,
}

/// What a guest has used on average during an interval. Directions are from the guest's point of view.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetricsPoint {
    /// Start of the interval.
    pub at: Timestamp,
    /// CPU use; 100 if all vCPUs are busy.
    pub cpu_percent: f64,
    /// Memory in use, without the guest's caches. For a guest without a balloon driver, all memory that it has touched.
    pub memory_bytes: u64,
    /// Reads from all volumes.
    pub disk_read_bytes_per_second: u64,
    /// Writes to all volumes.
    pub disk_write_bytes_per_second: u64,
    /// Traffic received by all NICs.
    pub network_receive_bytes_per_second: u64,
    /// Traffic sent by all NICs.
    pub network_send_bytes_per_second: u64,
}

/// The history of an instance or a host.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetricsHistory {
    /// Start of the period.
    pub from: Timestamp,
    /// End of the period.
    pub to: Timestamp,
    /// The length of each point's interval.
    pub step_seconds: u32,
    /// The points, oldest first. Intervals in which the guest did not run have none.
    pub points: Vec<MetricsPoint>,
}

/// The latest sample of a running instance.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InstanceMetrics {
    /// Workspace of the instance.
    pub workspace: String,
    /// Name of the instance.
    pub name: String,
    /// Number of the guest's vCPUs.
    pub vcpus: u32,
    /// Size of the guest's memory.
    pub memory_limit_bytes: u64,
    /// The sample.
    pub latest: MetricsPoint,
}

/// The running instances of a tenant that the caller may read.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct InstanceMetricsList {
    /// The instances, by workspace and name.
    pub items: Vec<InstanceMetrics>,
}

/// The tokens that a model endpoint has processed since its instance was created.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TokenUsage {
    /// The time of the counts. Absent if the endpoint reports none: it has no keys, is starting, or has an image of release 0.4.0.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub at: Option<Timestamp>,
    /// The counts of each API key, ordered by name.
    pub items: Vec<KeyUsage>,
}

/// The tokens of one API key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyUsage {
    /// Name of the key.
    pub name: String,
    /// Tokens of prompts and other input.
    pub prompt_tokens: u64,
    /// Generated tokens.
    pub completion_tokens: u64,
}
