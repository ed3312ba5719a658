//! The complete, validated desired state of a tenant's network on one host.
//!
//! It mirrors the controllers' `Network` message and is stored in the agent's ledger. A [`Network`] has passed `NetworkSpec::check`,
//! even when read from a ledger, so kernel configuration can be generated from it without further validation.

mod balancer;
mod bridging;
mod check;
pub(crate) mod connection;
pub(crate) mod health;
pub(crate) mod mac;
pub(crate) mod numbering;
pub(crate) mod reserved;
mod router;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod text;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Deref;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::network::reserved::TAP_PREFIX;
pub use balancer::{
    AcmeChallenges, Backend, Balancer, Front, FrontRole, Frontend, HealthCheck, HttpCheck, HttpRoute,
    HttpSettings, MemberTls, PemBundle,
};
pub use bridging::{Bridging, ProviderLink};
pub use check::InvalidNetwork;
use mac::Mac;
pub use router::{CustomRoute, NatGateway, Router};

/// A validated network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "NetworkSpec", into = "NetworkSpec")]
pub struct Network(NetworkSpec);

impl TryFrom<NetworkSpec> for Network {
    type Error = InvalidNetwork;

    fn try_from(spec: NetworkSpec) -> Result<Network, InvalidNetwork> {
        spec.check().map(|()| Network(spec))
    }
}

impl From<Network> for NetworkSpec {
    fn from(network: Network) -> NetworkSpec {
        network.0
    }
}

impl Network {
    /// Sets whether a migrating NIC's guest runs on the other host. Does nothing for any other NIC.
    pub fn set_standby(&mut self, nic: Uuid, standby: bool) {
        let migrating =
            self.0.nics.iter_mut().filter(|local| local.uid == nic && local.migration_peer.is_some());
        migrating.for_each(|local| local.standby = standby);
    }

    /// Stops answering for the public addresses of a NIC whose guest may run on an unknown host.
    pub fn withhold(&mut self, nic: Uuid) {
        self.0.nics.iter_mut().filter(|local| local.uid == nic).for_each(|local| local.standby = true);
    }

    /// Returns the network with only those public addresses that `is_served` accepts.
    pub(crate) fn with_public_addresses(&self, is_served: impl Fn(IpAddr) -> bool) -> Network {
        let mut network = self.clone();
        network.0.nics.iter_mut().for_each(|nic| nic.public_addresses.retain(|pair| is_served(pair.public)));
        let fronts = network.0.balancers.iter_mut().flat_map(|balancer| &mut balancer.front);
        fronts.for_each(|front| front.public_addresses.retain(|pair| is_served(pair.public)));
        let gateways = network.0.routers.iter_mut().flat_map(|router| &mut router.nat);
        gateways.for_each(|nat| nat.is_local &= is_served(nat.public_address));
        network
    }

    /// Returns the network with further addresses for its NICs, which their guests use without having declared them.
    pub(crate) fn with_used_addresses(&self, used: impl Fn(&LocalNic) -> Vec<IpAddr>) -> Network {
        let mut network = self.clone();
        network.0.nics.iter_mut().for_each(|nic| nic.addresses.extend(used(nic)));
        network
    }

    /// Returns the public addresses that this host translates: those of its NICs and of its fronts.
    pub(crate) fn public_addresses(&self) -> impl Iterator<Item = &PublicAddress> {
        let fronts = self.local_fronts().flat_map(|(_, front)| &front.public_addresses);
        self.nics.iter().flat_map(|nic| &nic.public_addresses).chain(fronts)
    }

    /// Returns the tunnel addresses of the hosts that carry the network, including `own`, which is this host's.
    pub(crate) fn hosts(&self, own: IpAddr) -> BTreeSet<IpAddr> {
        let peers = self.nics.iter().filter_map(|nic| nic.migration_peer);
        self.remote_nics
            .iter()
            .map(|nic| nic.host)
            .chain(peers)
            .chain(self.front_hosts())
            .chain(self.routers.iter().map(|router| router.host))
            .chain([own])
            .collect()
    }

    /// Returns the load balancer that has a virtual address.
    pub(crate) fn balancer_at(&self, address: IpAddr) -> Option<&Balancer> {
        self.balancers.iter().find(|balancer| balancer.addresses.contains(&address))
    }

    pub(crate) fn frontends(&self) -> impl Iterator<Item = &Frontend> {
        self.balancers.iter().flat_map(|balancer| &balancer.frontends)
    }

    pub(crate) fn has_health_checks(&self) -> bool {
        self.frontends().any(|frontend| frontend.backend.check.is_some() || frontend.is_proxied())
    }

    /// Returns the public addresses that this host answers for.
    pub fn announced_addresses(&self) -> impl Iterator<Item = IpAddr> + Clone + '_ {
        self.nics
            .iter()
            .filter(|nic| !nic.standby)
            .flat_map(|nic| &nic.public_addresses)
            .map(|pair| pair.public)
            .chain(self.front_addresses(FrontRole::Holder))
            .chain(self.routers.iter().filter_map(Router::local_nat).map(|nat| nat.public_address))
    }
}

impl Deref for Network {
    type Target = NetworkSpec;

    fn deref(&self) -> &NetworkSpec {
        &self.0
    }
}

/// The complete description of a tenant's network on this host. A NIC that is not listed has no access.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkSpec {
    /// The network's identifier on all hosts.
    pub uid: Uuid,
    /// VXLAN identifier, unique in the cluster.
    pub vni: u32,
    /// MTU of its guests.
    pub mtu: u32,
    /// The network's CIDR blocks. Packets for an address in them never leave the network.
    #[serde(with = "text::list")]
    pub blocks: Vec<IpNet>,
    /// The subnets that contain the NICs.
    pub subnets: Vec<Subnet>,
    /// NICs on other hosts.
    pub remote_nics: Vec<RemoteNic>,
    /// The security groups of local NICs, balancers and NAT gateways, and the groups that their rules refer to.
    pub groups: Vec<SecurityGroup>,
    /// NICs of guests on this host.
    pub nics: Vec<LocalNic>,
    /// Whether connections to TCP port 25 outside the network are refused.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub blocks_smtp: bool,
    /// The network's load balancers.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub balancers: Vec<Balancer>,
    /// The network's NAT gateways, and the NICs that its routes lead to.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub routers: Vec<Router>,
    /// Present if the network is bridged to a provider network. It then has no tunnel, routes, remote NICs, balancers or routers.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub bridging: Option<Bridging>,
}

/// A subnet and its routes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subnet {
    /// CIDR blocks, at most one per IP version.
    #[serde(with = "text::list")]
    pub blocks: Vec<IpNet>,
    /// Routes for packets that leave the network. Without a matching route they are not forwarded.
    pub routes: Vec<Route>,
    /// Routes through instances and NAT gateways. The longest prefix among both lists and the network's blocks applies.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub custom_routes: Vec<CustomRoute>,
}

/// An egress route.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The destination block.
    #[serde(with = "text")]
    pub destination: IpNet,
    /// The gateway that the packets leave through.
    pub gateway: Gateway,
}

/// An internet gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gateway {
    /// True if only outbound connections are allowed.
    pub egress_only: bool,
}

/// A NIC of a guest on another host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteNic {
    /// The NIC's addresses in this network.
    pub addresses: Vec<IpAddr>,
    /// Tunnel address of its host.
    pub host: IpAddr,
    /// Host name of the guest. Empty if an older controller did not send it.
    #[serde(default)]
    pub hostname: String,
}

/// A security group's rules and members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecurityGroup {
    /// The identifier by which rules and NICs refer to the group.
    pub uid: Uuid,
    /// Allow rules. Traffic that matches no rule is dropped.
    pub rules: Vec<Rule>,
    /// Addresses of its members in this network.
    pub members: Vec<IpAddr>,
}

/// A rule that allows connections.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// The direction in which the connections are opened.
    pub direction: Direction,
    /// The IP version, or `None` for both.
    pub version: Option<IpVersion>,
    /// IANA protocol numbers (6, 17; 1 means ICMP of both IP versions). Empty means any protocol, or TCP and UDP if there are ports.
    pub protocols: Vec<u8>,
    /// Destination ports. Empty means all.
    pub ports: Vec<PortRange>,
    /// A restriction to one ICMP type and code.
    pub icmp: Option<IcmpType>,
    /// The allowed remote ends.
    pub peers: Peers,
}

/// The direction in which a connection is opened, from the guest's point of view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Direction {
    Ingress,
    Egress,
}

/// An IP version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum IpVersion {
    V4,
    V6,
}

impl IpVersion {
    /// Returns the IP version of an address.
    pub fn of(address: IpAddr) -> IpVersion {
        if address.is_ipv4() { IpVersion::V4 } else { IpVersion::V6 }
    }
}

/// Ports from the first to the last, inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct PortRange {
    pub first: u16,
    pub last: u16,
}

/// An ICMPv4 type and code. Echo request (8), echo reply (0) and destination unreachable (3) also match their ICMPv6 equivalents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct IcmpType {
    #[serde(rename = "type")]
    pub kind: u8,
    pub code: u8,
}

/// The remote ends that a rule matches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Peers {
    /// Any address.
    Any,
    /// Addresses in any of these blocks or groups. Matches nothing if both lists are empty.
    Listed {
        /// CIDR blocks.
        #[serde(with = "text::list")]
        blocks: Vec<IpNet>,
        /// Security groups whose members match.
        groups: Vec<Uuid>,
    },
}

/// A NIC of a guest on this host. It may send only from its own addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalNic {
    /// The NIC's identifier, from which its tap is named.
    pub uid: Uuid,
    /// The guest's source MAC address.
    pub mac: Mac,
    /// The NIC's addresses, each within a subnet.
    pub addresses: Vec<IpAddr>,
    /// Host name of the guest, sent by DHCP.
    pub hostname: String,
    /// The NIC's security groups. Without any, all egress is allowed and all ingress is denied.
    pub groups: Vec<Uuid>,
    /// The NIC's public addresses.
    pub public_addresses: Vec<PublicAddress>,
    /// Bandwidth limit for each direction. 0 means unlimited.
    pub mbit_per_second: u64,
    /// Packet rate limit for each direction. 0 means unlimited.
    pub packets_per_second: u64,
    /// While its guest is being migrated: the tunnel address of the other host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration_peer: Option<IpAddr>,
    /// Whether the guest runs on that other host. The NIC's rules are in force here, but its addresses are routed there, and its
    /// public addresses are not announced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
}

impl LocalNic {
    /// Returns the name of the NIC's tap. Interface names are limited to 15 characters, so it uses the end of the uid, which is
    /// random in every UUID version.
    pub fn tap(&self) -> String {
        tap(self.uid)
    }
}

/// Returns the name of a NIC's tap.
pub fn tap(nic: Uuid) -> String {
    format!("{TAP_PREFIX}{}", &nic.simple().to_string()[20..])
}

/// A one-to-one NAT mapping between a public address and a NIC's private address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct PublicAddress {
    pub public: IpAddr,
    pub private: IpAddr,
}
