//! Pools: directories for volumes besides a host's own disk. Several hosts may mount the same one.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::DiskUsage;

/// A pool as one host sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostPool {
    /// What storage SKUs call it.
    pub name: String,
    /// Written in the pool: hosts that read the same one share it. Absent while it cannot be used.
    #[schemars(with = "Option<String>")]
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub id: Option<Uuid>,
    /// Why it cannot be used.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub trouble: String,
    /// Size, free space and limits of its file system.
    pub disk: DiskUsage,
}

/// A pool as the hosts see it that are in touch and say the same of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolStatus {
    /// What they say.
    #[serde(flatten)]
    pub pool: HostPool,
    /// Which hosts.
    pub hosts: Vec<String>,
    /// What its volumes and their snapshots may come to take, in MiB.
    #[serde(rename = "allocatedMiB")]
    pub allocated_mib: u64,
}

/// The pool that a volume lies in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumePool {
    /// What its SKU called it.
    pub name: String,
    /// Which one of that name; absent before the volume has a host.
    #[schemars(with = "Option<String>")]
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub id: Option<Uuid>,
    /// Its file was there once: no host makes it anew.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub made: bool,
}
