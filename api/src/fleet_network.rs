//! The installation's network policy, and its effect on the hosts. For operators.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// The path of [`FleetNetwork`].
pub const PATH: &str = "/providers/rempart.cluster/v1/network";
/// A POST to this path starts a check of the network between all hosts. [`HostAccess::check`] has the results.
pub const CHECK_PATH: &str = "/providers/rempart.cluster/v1/network/check";

/// The extension of a tenant that exempts it from [`NetworkPolicy::block_smtp`], if it is [`SMTP_ALLOWED`].
pub const SMTP: &str = "rempart.network/smtp";
/// The value of [`SMTP`] for an exempt tenant.
pub const SMTP_ALLOWED: &str = "allowed";

/// The annotation of a new public IP that names the zone of its future instance. Among blocks that are routed to single hosts, those of
/// that zone are preferred.
pub const ZONE_HINT: &str = "rempart.network/zone";
/// Likewise names the anti-affinity group of the future instance, so that hosts without a member are preferred.
pub const GROUP_HINT: &str = "rempart.network/anti-affinity-group";

/// The rules for the traffic of all guests. Every switch is off on an installation that was created before release 0.4.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NetworkPolicy {
    /// Whether guests reach the internet from their host's own address, on hosts without a provider interface.
    pub host_uplink: bool,
    /// Whether the addresses of all hosts and controllers are closed to guests, except for the API.
    pub close_servers: bool,
    /// Whether guests are kept from connecting to TCP port 25 outside their networks, unless their tenant is exempt.
    pub block_smtp: bool,
    /// The MTU of the network between the hosts. Guests get 50 bytes less, or 70 if the tunnels use IPv6.
    pub underlay_mtu: u32,
    /// Whether guests' packets cross the network between the hosts in clear text.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unencrypted_tunnels: bool,
}

impl Default for NetworkPolicy {
    fn default() -> Self {
        NetworkPolicy {
            host_uplink: false,
            close_servers: false,
            block_smtp: false,
            underlay_mtu: 1500,
            unencrypted_tunnels: false,
        }
    }
}

impl NetworkPolicy {
    /// Returns the policy of a new installation.
    pub fn initial(host_uplink: bool) -> NetworkPolicy {
        NetworkPolicy { host_uplink, close_servers: true, block_smtp: true, ..NetworkPolicy::default() }
    }
}

/// A change to the network policy. Omitted settings keep their values.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NetworkPolicyChange {
    /// Lets guests use their host's own uplink. This also sets `closeServers`.
    pub host_uplink: Option<bool>,
    /// Closes the addresses of hosts and controllers to guests.
    pub close_servers: Option<bool>,
    /// Blocks outbound connections to TCP port 25.
    pub block_smtp: Option<bool>,
    /// The MTU of the network between the hosts, from 1350 to 9000.
    pub underlay_mtu: Option<u32>,
    /// Ends the encryption of the tunnels, for a network that only the hosts can reach.
    pub unencrypted_tunnels: Option<bool>,
    /// Makes all hosts replace the keys of their tunnels now, instead of after 30 days.
    pub replace_tunnel_keys: Option<bool>,
}

/// The network policy, and its effect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FleetNetwork {
    /// The policy in force.
    pub policy: NetworkPolicy,
    /// The public addresses of servers that are closed to guests. Private addresses always are.
    pub closed_addresses: BTreeSet<IpAddr>,
    /// The endpoints of the API that guests can reach nevertheless.
    pub api_endpoints: BTreeSet<SocketAddr>,
    /// The tenants that are exempt from `blockSmtp`.
    pub smtp_tenants: Vec<String>,
    /// The hosts that carry networks.
    pub hosts: Vec<HostAccess>,
    /// The encryption of the tunnels between those hosts.
    #[serde(default)]
    pub tunnels: TunnelStatus,
}

/// The encryption of the tunnels.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TunnelStatus {
    /// Whether all hosts encrypt the packets that they send.
    pub is_encrypted: bool,
    /// The change that is in progress.
    pub change: Option<TunnelChange>,
    /// The start of the current step of that change, or else the end of the last change.
    pub since: Option<Timestamp>,
    /// The hosts that have not finished that step.
    pub waits_for: Vec<String>,
    /// The faults that hosts have found, by host.
    pub failures: BTreeMap<String, Vec<CheckFailure>>,
}

/// A change of the tunnels' encryption.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum TunnelChange {
    /// From clear text to the first keys.
    Encrypting,
    /// From one set of keys to the next.
    ReplacingKeys,
    /// To clear text.
    EndingEncryption,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// The external access of one host's guests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostAccess {
    /// Name of the host.
    pub name: String,
    /// The way out: `provider-interface`, `host-uplink` or `none`.
    pub access: String,
    /// The obstacles that its agent has found on the host itself, each with the next step.
    pub problems: Vec<String>,
    /// The public CIDR blocks that the provider routes to this host.
    pub routed_blocks: Vec<String>,
    /// The number of instances that would be restarted after its failure, if their public addresses were routed to another host.
    pub pinned_instances: u64,
    /// The host's part in the latest network check.
    pub check: CheckState,
    /// The failures that this check has found.
    pub failures: Vec<CheckFailure>,
}

/// A host's part in a network check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CheckState {
    /// The host has not taken part: it was unreachable, has joined since, or has an agent before release 0.4.0.
    #[default]
    NotChecked,
    /// The host has not reported yet.
    Running,
    /// All tests have passed.
    Passed,
    /// The host has `failures` or `problems`.
    Failed,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// A test that has failed on a host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckFailure {
    /// The test: `tunnel`, `mtu`, `migration`, `gateway`, `dns` or `provider-network`.
    pub test: String,
    /// The hosts at the other end, for a test between hosts.
    pub peers: Vec<String>,
    /// The fault, and the next step.
    pub message: String,
}
