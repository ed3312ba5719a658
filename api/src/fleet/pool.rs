//! Storage pools: directories and Ceph pools that hold volumes, in addition to a host's own disk. Several hosts can share one.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::DiskUsage;

/// A storage pool as seen by one host.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostPool {
    /// The name by which storage SKUs refer to the storage pool.
    pub name: String,
    /// ID stored in the storage pool. Hosts that read the same ID share the storage. Absent while it is unusable.
    #[schemars(with = "Option<String>")]
    pub id: Option<Uuid>,
    /// The reason why the storage pool is unusable.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub trouble: String,
    /// Size, free space and thresholds of the file system.
    pub disk: DiskUsage,
    /// Health of the Ceph cluster; absent for a directory.
    pub ceph: Option<CephHealth>,
    /// The addresses from which the host connects to Ceph, by which it is fenced.
    #[schemars(with = "Vec<String>")]
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub client_addresses: Vec<std::net::IpAddr>,
}

/// The health of a Ceph cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CephHealth {
    /// The overall state.
    #[serde(deserialize_with = "serde_with::As::<serde_with::DefaultOnError>::deserialize")]
    pub state: CephState,
    /// Codes of the failing health checks, such as `OSD_DOWN`.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub checks: Vec<String>,
    /// Whether the cluster is known to encrypt all traffic of its OSDs.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub is_encrypted: bool,
}

/// The overall state of a Ceph cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CephState {
    /// The host cannot reach the cluster, or has not queried it since its boot.
    #[default]
    Unknown,
    /// `HEALTH_OK`.
    Ok,
    /// `HEALTH_WARN`.
    Warning,
    /// `HEALTH_ERR`.
    Error,
}

impl std::fmt::Display for CephHealth {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let checks = self.checks.join(", ");
        match self.state {
            CephState::Unknown => f.write_str("no health status yet"),
            CephState::Ok => f.write_str("HEALTH_OK"),
            CephState::Warning => write!(f, "HEALTH_WARN ({checks})"),
            CephState::Error => write!(f, "HEALTH_ERR ({checks})"),
        }
    }
}

/// A storage pool as seen by the reachable hosts whose reports agree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolStatus {
    /// The reported status.
    #[serde(flatten)]
    pub pool: HostPool,
    /// The reporting hosts.
    pub hosts: Vec<String>,
    /// Maximum space that the volumes and their snapshots can use, in MiB.
    #[serde(rename = "allocatedMiB")]
    pub allocated_mib: u64,
}

/// The storage pool that holds a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumePool {
    /// Name of the storage pool in the volume's SKU.
    pub name: String,
    /// ID of the storage pool; absent until the volume has a host.
    #[schemars(with = "Option<String>")]
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub id: Option<Uuid>,
    /// Whether the volume file has been created. If so, no host recreates it.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub made: bool,
}
