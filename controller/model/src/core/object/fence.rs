//! Internal state of a host's fence.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rempart_api::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The proofs that a host cannot write, and the stale copies that it must remove before it takes instances again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Fence {
    /// Log index of the entry that began it, or last added an address to it.
    pub id: u64,
    /// Time at which it began.
    pub since: Timestamp,
    /// The host's entries in Ceph's blocklist, by the id of the storage pool.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub blocklists: BTreeMap<Uuid, BlocklistEntry>,
    /// An operator has requested a power-off. Cleared when the host connects.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub power_off: bool,
    /// The operator who confirmed that the host is off, or `BMC`. Cleared when it connects.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub confirmed_by: Option<String>,
    /// An operator has requested the recovery of all resources. Cleared when the host connects.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub recovering: bool,
    /// The host may be removing its blocklist entries, so they prove nothing.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub lifting: bool,
    /// The instances that the host must remove, each with an epoch between its last one there and its next one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub evicted: BTreeMap<Uuid, u64>,
}

/// A host's addresses in the blocklist of one storage pool's cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BlocklistEntry {
    /// The addresses from which the host connects.
    pub addresses: Vec<IpAddr>,
    /// Another host has reported that Ceph accepted the entry.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub confirmed: bool,
}

/// The access to Ceph that a revoked or removed host still has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CephRevocation {
    /// Log index of the entry that began it.
    pub id: u64,
    /// Whether the host was revoked, so that its open sessions must end too. One that was only removed may still run Ceph's daemons.
    pub is_distrusted: bool,
    /// The addresses from which the host connects, by the id of the storage pool.
    pub pools: BTreeMap<Uuid, Vec<IpAddr>>,
    /// The reason why the last attempt failed.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub trouble: Option<String>,
}

/// The reason why the leader's last attempt to fence an unreachable host failed. Recorded from cluster version 5 on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum FenceObstacle {
    /// The host still responds to a peer's probe.
    Responds,
    /// No connected peer shares a storage pool with the host, so none can probe it.
    NoPeer,
    /// Fewer than half of the peers have replied to the probe request.
    PeersSilent,
    /// Blocklisting the host in Ceph failed with this error.
    BlocklistFailed(String),
}
