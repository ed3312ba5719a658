//! Placement of all tenants' instances and volumes, for operators: `GET /providers/rempart.fleet/v1/placements`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::Timestamp;

/// Instances and volumes, sorted by host and name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Placements {
    /// At most 10,000 items.
    pub items: Vec<Placement>,
    /// Whether the list is truncated. Filter by host to see the rest.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub more: bool,
}

/// An instance or volume, and its host.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Placement {
    /// URN of the resource.
    #[serde(rename = "ref")]
    pub reference: String,
    /// UID of the resource, which also names the libvirt domain or the volume file.
    #[schemars(with = "String")]
    pub uid: Uuid,
    /// The host; absent until the resource is placed.
    pub host: Option<String>,
    /// State of the resource.
    pub state: String,
    /// Power state of an instance; absent for a volume.
    pub power: Option<String>,
    /// Virtual CPUs.
    pub vcpus: Option<u64>,
    /// Memory in MiB.
    #[serde(rename = "memoryMiB", skip_serializing_if = "Option::is_none", default)]
    pub memory_mib: Option<u64>,
    /// The GPUs that an instance has reserved.
    pub gpu: Option<crate::gpu::InstanceGpus>,
    /// Size of a volume in MiB.
    #[serde(rename = "diskMiB", skip_serializing_if = "Option::is_none", default)]
    pub disk_mib: Option<u64>,
    /// Creation time.
    pub created_at: Timestamp,
    /// The reason why the resource is pending or unhealthy.
    pub message: Option<String>,
}

/// Filters for placements.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlacementQuery {
    /// Only resources on this host.
    pub host: Option<String>,
    /// Only the resource with this UID.
    pub uid: Option<Uuid>,
    /// Only instances that are waiting for a host.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub waiting: bool,
}
