//! The commands and stored types of the network policy, of network checks, of NAT gateways, and of load balancers and their certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::net::SocketAddr;

use rempart_api::Timestamp;
use rempart_api::fleet_network::{CheckFailure, NetworkPolicy, NetworkPolicyChange};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::tunnels::{TunnelReport, TunnelStage, TunnelState};
use crate::core::object::{IssuedCertificate, Mac, OrderChallenges, ProxyState};
use crate::core::version::ClusterVersion;

/// See [`super::Command::Network`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum NetworkCommand {
    /// Set the policy of a new installation, unless it has one.
    Initialise(NetworkPolicy),
    /// An operator changes the policy.
    Change(NetworkPolicyChange),
    /// Replace the addresses of the controllers, by id.
    Controllers(BTreeMap<u64, ServerAddresses>),
    /// The host with this name reports its own network.
    Host(String, HostUplink),
    /// An operator starts a network check, which replaces the previous one.
    Check,
    /// The host with this name reports its result.
    Checked(String, CheckResult),
    /// The host with this name replaces the health check results of some of its NICs, which are given by uid.
    Health(String, BTreeMap<Uuid, HealthResults>),
    /// The leader replaces the hosts of the load balancer with this uid. The first is the holder.
    Fronts(Uuid, Vec<String>),
    /// The host with this name reports its proxy of the load balancer with this uid.
    Proxy(String, Uuid, ProxyState),
    /// The leader has obtained the automatic certificate with this uid.
    Issued(Uuid, IssuedCertificate),
    /// The leader has failed to obtain it, for this reason.
    OrderFailed(Uuid, String),
    /// The leader replaces the host of the NAT gateway with this uid.
    NatHost(Uuid, Option<String>),
    /// The leader publishes the challenges of its order for the certificate with this uid.
    Challenges(Uuid, OrderChallenges),
    /// Like [`NetworkCommand::OrderFailed`], with a time before which not even a PUT repeats the order.
    OrderDeferred(Uuid, String, Timestamp),
    /// The leader moves the renewal of the certificate with this uid from the first time to the second.
    RenewAt(Uuid, Timestamp, Timestamp),
    /// The leader takes a step in the encryption of the tunnels.
    Tunnels(TunnelStage),
}

impl NetworkCommand {
    pub(crate) fn since(&self) -> ClusterVersion {
        match self {
            Self::Tunnels(_)
            | Self::Host(_, HostUplink { tunnels: Some(_), .. })
            | Self::Initialise(NetworkPolicy { unencrypted_tunnels: true, .. })
            | Self::Change(
                NetworkPolicyChange { unencrypted_tunnels: Some(_), .. }
                | NetworkPolicyChange { replace_tunnel_keys: Some(_), .. },
            ) => ClusterVersion::WITH_ENCRYPTED_TUNNELS,
            Self::Challenges(..) | Self::OrderDeferred(..) | Self::RenewAt(..) => {
                ClusterVersion::WITH_SHARED_ACME_ACCOUNT
            }
            Self::Health(_, nics) if nics.values().flatten().any(|(key, _)| key.id != 0) => {
                ClusterVersion::WITH_BALANCER_ROUTES
            }
            Self::Host(_, uplink) if !uplink.provider_links.is_empty() => {
                ClusterVersion::WITH_PROVIDER_NETWORKS
            }
            _ => ClusterVersion::WITH_NETWORK_POLICY,
        }
    }
}

/// The results of the load balancers' health checks of one NIC.
pub type HealthResults = BTreeMap<CheckKey, HealthResult>;

/// The identity of one member's health check. It is stored as `ADDRESS:PORT`, followed by `#ID` unless that is 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct CheckKey {
    /// The address and port that are checked.
    pub target: SocketAddr,
    /// A digest of the check's settings. With 0, as in cluster version 5, the result stands for all checks of the target.
    pub id: u64,
}

impl From<CheckKey> for String {
    fn from(CheckKey { target, id }: CheckKey) -> String {
        if id == 0 { target.to_string() } else { format!("{target}#{id}") }
    }
}

impl TryFrom<String> for CheckKey {
    type Error = Box<dyn std::error::Error>;

    fn try_from(text: String) -> Result<CheckKey, Self::Error> {
        let (target, id) = text.split_once('#').unwrap_or((&text, "0"));
        Ok(CheckKey { target: target.parse()?, id: id.parse()? })
    }
}

/// The result of a health check, after its retries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HealthResult {
    /// The guest accepted the connection.
    Healthy,
    /// Nothing listens on the port.
    Refused,
    /// The guest did not answer in time.
    Unresponsive,
    /// The answer to the HTTP request is an error.
    Failing,
}

/// The part of the core state that concerns the network.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FleetNetworkState {
    /// The policy, once it has been set.
    pub policy: Option<NetworkPolicy>,
    /// The addresses of the controllers, by id.
    pub controllers: BTreeMap<u64, ServerAddresses>,
    /// The latest network check.
    pub check: Option<CheckRound>,
    /// The encryption of the tunnels.
    #[serde(skip_serializing_if = "TunnelState::is_initial")]
    pub tunnels: TunnelState,
}

impl FleetNetworkState {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The addresses of one or more servers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerAddresses {
    /// The public addresses.
    pub public: BTreeSet<IpAddr>,
    /// The endpoints of the API, whether their addresses are public or private.
    pub api: BTreeSet<SocketAddr>,
}

/// A host's own network, as its agent reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct HostUplink {
    /// The public addresses of its interfaces.
    pub addresses: BTreeSet<IpAddr>,
    /// Whether guests use its uplink for IPv4.
    pub forwards_ipv4: bool,
    /// Whether guests use its uplink for IPv6.
    pub forwards_ipv6: bool,
    /// The obstacles for those guests.
    pub problems: Vec<String>,
    /// The public CIDR blocks that the provider routes to it.
    pub routed_blocks: Vec<String>,
    /// The address at which it accepts migrations. Only agents that take part in network checks report it.
    pub migration_address: Option<SocketAddr>,
    /// The state of its links to provider networks, by the names of those.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub provider_links: BTreeMap<String, ProviderLinkReport>,
    /// The host's part in the encryption of the tunnels.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tunnels: Option<Box<TunnelReport>>,
}

/// The way from a host to a provider network.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderLink {
    /// The name of a bridge, a NIC or a bond.
    pub interface: String,
    /// The 802.1Q tag.
    pub vlan: Option<u32>,
}

/// The state of a host's link to a provider network, as its agent reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderLinkReport {
    /// The link that the agent has examined. The report says nothing about any other.
    pub link: ProviderLink,
    /// The reason why guests cannot use the link.
    pub problem: Option<String>,
    /// The host's own IP addresses on that network.
    pub addresses: BTreeSet<IpAddr>,
    /// The host's own MAC addresses on that network.
    pub macs: BTreeSet<Mac>,
}

impl HostUplink {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn forwards(&self) -> bool {
        self.forwards_ipv4 || self.forwards_ipv6
    }
}

/// One network check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckRound {
    /// The start of the check, which identifies it.
    pub started_at: Timestamp,
    /// The participants that have not reported.
    pub pending: BTreeSet<String>,
}

/// The result of one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckResult {
    /// The start of the check.
    pub round: Timestamp,
    /// The tests that failed.
    pub failures: Vec<CheckFailure>,
}
