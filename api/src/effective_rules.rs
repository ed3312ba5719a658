//! The rules that hosts enforce for a security group, with shared rules and references resolved.
//!
//! Clients display these instead of interpreting the group's spec.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Reference;
use crate::network::{Direction, Icmp, IpVersion, Protocol, SecurityGroupStatus};

/// Status of a security group.
// A separate type, because a new field would break struct literals of the released `SecurityGroupStatus`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "SecurityGroupStatus")]
pub struct EffectiveGroupStatus {
    /// The fields that SECA defines.
    #[serde(flatten)]
    pub group: SecurityGroupStatus,
    /// The enforced rules: one for each of `spec.rules`, in order, then one for each shared rule of `spec.ruleRefs` that exists.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub effective_rules: Option<Vec<EffectiveRule>>,
}

/// One enforced rule.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EffectiveRule {
    /// Direction of the connections, seen from the guest.
    pub direction: Direction,
    /// IP version; both when absent.
    pub version: Option<IpVersion>,
    /// Protocol; any when absent.
    pub protocol: Option<Protocol>,
    /// Destination ports; all when absent.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub ports: Vec<PortRange>,
    /// ICMP type and code; all when absent.
    pub icmp: Option<Icmp>,
    /// The peers that the rule matches.
    pub peers: PeerScope,
    /// CIDR blocks, with `peers: listed`.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub peer_blocks: Vec<String>,
    /// Security groups, instances and internet gateways, with `peers: listed`. A group or an instance matches its addresses in
    /// the guest's network; a gateway matches every address outside that network.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub peer_refs: Vec<Reference>,
    /// The shared rule that this one comes from; absent for the group's own rules.
    pub rule_ref: Option<Reference>,
    /// The public IPv4 addresses among the peers; absent if there are none.
    pub internet_ipv4: Option<Exposure>,
    /// The same for IPv6.
    pub internet_ipv6: Option<Exposure>,
}

/// The part of the internet that a rule matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Exposure {
    /// Every public address.
    All,
    /// Some public addresses.
    Listed,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// The peers that a rule matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PeerScope {
    /// Every address.
    Anybody,
    /// Only `peerBlocks` and `peerRefs`.
    Listed,
    /// No address: the rule allows nothing.
    Nobody,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// An inclusive range of ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PortRange {
    /// First port.
    pub from: u16,
    /// Last port.
    pub to: u16,
}
