//! Failover: fencing a failed host, and restarting or recovering its instances on other hosts.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::message::MessageId;
use crate::{StringMap, Timestamp};

/// Extension of instances: a [`FailoverPriority`]. Defaults to `normal` if all volumes are in Ceph, and to `off` otherwise.
pub const FAILOVER: &str = "rempart.compute/failover";

/// The order in which the instances of a failed host get the remaining capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FailoverPriority {
    /// Restarted first.
    High,
    /// Restarted next.
    Normal,
    /// Restarted last.
    Low,
    /// Never restarted on another host. An operator's recovery moves the instance, and leaves it stopped.
    Off,
}

impl FailoverPriority {
    /// Returns the priority that these extensions set; `None` if they set no valid one.
    pub fn of(extensions: &StringMap) -> Option<FailoverPriority> {
        match extensions.get(FAILOVER)?.as_str() {
            "high" => Some(Self::High),
            "normal" => Some(Self::Normal),
            "low" => Some(Self::Low),
            "off" => Some(Self::Off),
            _ => None,
        }
    }
}

/// The progress of a host's fence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FenceState {
    /// The host is unreachable, and its guests may still be writing.
    Unfenced,
    /// The host is being added to Ceph's blocklist, or powered off.
    Fencing,
    /// The host is on Ceph's blocklist, or confirmed to be off.
    Fenced,
    /// The host is back. It takes instances again once it has stopped its stale guests and left the blocklist.
    Lifting,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// The failover of a host that is unreachable or fenced.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailoverStatus {
    /// The progress of the fence.
    pub state: FenceState,
    /// Time at which fencing began.
    pub since: Option<Timestamp>,
    /// The reason why the host is not fenced automatically, apart from its peers still reaching it.
    pub hold: Option<FenceHold>,
    /// The host's addresses on Ceph's blocklist.
    #[schemars(with = "Vec<String>")]
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub blocklisted: Vec<IpAddr>,
    /// Whether the controllers are to power the host off through its BMC.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub powering_off: bool,
    /// The operator who confirmed that the host is off, or `BMC`.
    pub confirmed_by: Option<String>,
    /// Whether an operator has requested the recovery of all its resources.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub recovering: bool,
    /// Number of instances that have left the host, and whose stale copies it has not yet removed.
    pub evicted: u64,
    /// The instances and unattached volumes that are still bound to the host, in the order of their restart.
    pub remaining: Vec<FailoverItem>,
}

impl FailoverStatus {
    /// Returns whether a resource should be moving, and cannot. The obstacle of any other resource is only a forecast.
    pub fn is_blocked(&self, item: &FailoverItem) -> bool {
        item.blocked.is_some() && self.state == FenceState::Fenced && (item.automatic || self.recovering)
    }
}

/// The result of the checks of a host's BMC. Empty until the first check of its current settings.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BmcStatus {
    /// Time of the first check that passed while the host was running. Until then, it is not powered off automatically.
    pub verified_at: Option<Timestamp>,
    /// The reason why the last check or power-off failed.
    pub trouble: Option<String>,
}

/// A reason why an unreachable host is not fenced automatically.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FenceHold {
    /// None of its running instances would be restarted.
    NothingToRestart,
    /// The host's Ceph client addresses are unknown or shared, and the host has no verified BMC.
    NoOwnAddress,
    /// Many hosts fell silent together, which suggests a network failure.
    ManyHostsSilent,
    /// The host has not connected since the control plane was restored, so its instances may run elsewhere.
    UnseenSinceRestore,
    /// The host failed again while lifting its fence, so a new blocklist entry would be no proof.
    LiftInterrupted,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// An instance or unattached volume on a failed host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailoverItem {
    /// URN of the resource.
    pub resource: String,
    /// Whether it moves as soon as the fence covers its volumes. Otherwise it waits for the host, or for a recovery.
    pub automatic: bool,
    /// The reason why no host can take it now. During a large outage, it is given only for fenced hosts.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub blocked: Option<String>,
    /// The id of `blocked`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub blocked_id: Option<MessageId>,
    /// The resource's local volumes, which a recovery restores from backups.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub local_volumes: Vec<LocalVolume>,
}

/// A volume whose data is on a failed host only.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalVolume {
    /// Name of the volume.
    pub name: String,
    /// The point in time of its newest verified backup; absent if it has none, so that a recovery loses all its data.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub backed_up_at: Option<Timestamp>,
}

/// The ability of a region to absorb the loss of any one host.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailoverCapacity {
    /// Number of running instances that would be restarted automatically.
    pub instances: u64,
    /// The hosts whose instances would not all fit on the others.
    pub uncovered_hosts: Vec<String>,
    /// The hosts with instances in Ceph that could not be fenced, because they have no address of their own there.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub unfenceable_hosts: Vec<String>,
}
