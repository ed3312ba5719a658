//! The desired state of tenant networks on each host.
//!
//! A host receives the whole of each network in which it has a guest or a network service, and nothing of other networks. There is no index for this:
//! membership follows from references (subnet <- NIC <- instance) and placements.

mod affected_hosts;
pub(crate) mod groups;
mod guest_routes;
mod routers;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use rempart_api::fleet::HostNetwork;
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use super::balancers::desired::DesiredBalancer;
use super::provider_networks::desired::DesiredBridging;
use super::routes::routers::Routers;
use super::routes::target_of;
use crate::core::cidr_block::CidrBlock;
use crate::core::object::{Detail, Mac, NicDetail, Object};
use crate::core::spec::{ReferenceTarget, Spec};
use crate::core::state::State;
use crate::core::state::claims::effective_cidrs;
pub use groups::{DesiredGroup, DesiredRule, Peers};
pub(crate) use guest_routes::{GuestNic, GuestRoutes};
pub use routers::{DesiredNat, DesiredRouter};

/// The desired state of a network on one host. Blocks are in CIDR notation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredNetwork {
    /// Uid of the network.
    pub uid: Uuid,
    /// VXLAN identifier.
    pub vni: u32,
    /// MTU of its guests.
    pub mtu: u32,
    /// All its blocks.
    pub blocks: Vec<String>,
    /// The network's subnets.
    pub subnets: Vec<DesiredSubnet>,
    /// NICs on other hosts.
    pub remote_nics: Vec<RemoteNic>,
    /// Security groups that are relevant on this host.
    pub groups: Vec<DesiredGroup>,
    /// NICs of guests on this host.
    pub nics: Vec<LocalNic>,
    /// Whether connections to TCP port 25 outside the network are refused.
    pub blocks_smtp: bool,
    /// The network's load balancers.
    pub balancers: Vec<DesiredBalancer>,
    /// The network's NAT gateways, and the NICs that its routes lead to.
    pub routers: Vec<DesiredRouter>,
    /// The connection to the provider network, if the network is bridged.
    pub bridging: Option<DesiredBridging>,
}

/// The desired state of a subnet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredSubnet {
    /// CIDR blocks.
    pub blocks: Vec<String>,
    /// Destinations routed to an internet gateway, each with the gateway's egress-only flag.
    pub routes: Vec<(String, bool)>,
    /// All other destinations, each with the uid of its router, unless it is unreachable.
    pub custom_routes: Vec<(String, Option<Uuid>)>,
}

/// A NIC on another host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteNic {
    /// Private addresses.
    pub addresses: Vec<IpAddr>,
    /// Tunnel address of its host.
    pub host: IpAddr,
    /// Name of its guest.
    pub hostname: String,
}

/// A NIC of a guest on the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalNic {
    /// Uid of the NIC.
    pub uid: Uuid,
    /// MAC address.
    pub mac: Mac,
    /// Private addresses.
    pub addresses: Vec<IpAddr>,
    /// Name of its guest.
    pub hostname: String,
    /// Uids of its security groups.
    pub groups: Vec<Uuid>,
    /// Public addresses, each with the private address that it maps to.
    pub public_addresses: Vec<(IpAddr, IpAddr)>,
    /// Bandwidth limit from its SKU; 0 for none.
    pub mbit_per_second: u64,
    /// Packet rate limit from its SKU; 0 for none.
    pub packets_per_second: u64,
    /// While its guest is being migrated: the tunnel address of the other host.
    pub migration_peer: Option<IpAddr>,
    /// Whether its guest still runs on that other host.
    pub standby: bool,
}

/// A NIC whose instance is placed.
pub(super) struct PlacedNic<'a> {
    pub(super) nic: &'a Arc<Object>,
    pub(super) detail: &'a NicDetail,
    pub(super) instance: &'a Arc<Object>,
    pub(super) host: &'a str,
    /// The target of the instance's migration.
    pub(super) incoming: Option<&'a str>,
    pub(super) groups: BTreeSet<Urn>,
}

impl State {
    /// Returns the desired state of a network on `host`; `None` if the host has no guest or service in it, or carries no networks.
    pub fn desired_network(&self, host: &str, network: &Urn) -> Option<DesiredNetwork> {
        let mtu = self.guest_mtu(host)?;
        let object = self.get(network)?;
        let vni = effective_cidrs(&object.spec, &object.detail).vni?;
        let members = self.members(network);
        let (local_members, remote_members): (Vec<_>, Vec<_>) = members
            .iter()
            .partition(|member: &&PlacedNic<'_>| member.host == host || member.incoming == Some(host));
        let balancers = self.balancers_in(network);
        let has_front = balancers.iter().any(|balancer| balancer.object.is_served_by(host));
        let routers = Routers::of(self, network, &members);
        let local_gateways = || routers.gateways.iter().filter(|gateway| gateway.host == Some(host));
        if local_members.is_empty() && !has_front && local_gateways().next().is_none() {
            return None;
        }
        let remote = |member: &&PlacedNic<'_>| {
            let host = self.network_settings(member.host)?.tunnel_address;
            let hostname = member.instance.urn.name().to_owned();
            Some(RemoteNic { addresses: member.detail.addresses.clone(), host, hostname })
        };
        // An entry without addresses admits the target's tunnel packets before the guest runs there.
        let target = |member: &&PlacedNic<'_>| {
            let host = self.network_settings(member.incoming?)?.tunnel_address;
            Some(RemoteNic { addresses: Vec::new(), host, hostname: String::new() })
        };
        let (subnets, desired_routers) = self.desired_routing(network, &routers, host);
        let local_groups = local_members
            .iter()
            .flat_map(|member| &member.groups)
            .chain(local_gateways().flat_map(|gateway| &gateway.groups));
        let enforced = local_groups.chain(balancers.iter().flat_map(|balancer| &balancer.groups)).collect();
        let mut desired = DesiredNetwork {
            bridging: None,
            uid: object.uid,
            vni,
            mtu,
            blocks_smtp: self.blocks_smtp(network.tenant()),
            blocks: to_strings(&object.blocks()),
            subnets,
            routers: desired_routers,
            remote_nics: remote_members
                .iter()
                .filter_map(remote)
                .chain(remote_members.iter().filter_map(target))
                .collect(),
            groups: self.groups(enforced, &members, &balancers, &object.blocks()),
            balancers: balancers
                .iter()
                .map(|balancer| self.desired_balancer(balancer, &members, host))
                .collect(),
            nics: local_members.iter().map(|member| self.local_nic(member, object, host)).collect(),
        };
        if let Some(provider) = self.bridged_to(network) {
            // The site carries and routes the traffic.
            desired.remote_nics.clear();
            desired.subnets.iter_mut().for_each(|subnet| subnet.routes.clear());
            (desired.mtu, desired.blocks_smtp) = (provider.mtu(), false);
            desired.bridging = Some(self.desired_bridging(provider, host));
        }
        Some(desired)
    }

    /// Returns the networks in which `host` has guests or services, with their uids.
    pub fn networks_on(&self, host: &str) -> BTreeMap<Urn, Uuid> {
        if self.network_settings(host).is_none() {
            return BTreeMap::new();
        }
        let networks = self
            .on_host(host)
            .chain(self.incoming_to(host))
            .flat_map(|object| self.networks_of_instance(object))
            .chain(self.networks_of_services(host));
        networks.filter_map(|urn| Some((urn.clone(), self.get(&urn)?.uid))).collect()
    }

    /// Returns the MTU of guests on a host that carries networks. With it, a tunnel packet fits the underlay.
    pub(crate) fn guest_mtu(&self, host: &str) -> Option<u32> {
        // The headers are Ethernet, VXLAN, UDP, and IPv4 or IPv6.
        let overhead = if self.network_settings(host)?.tunnel_address.is_ipv4() { 50 } else { 70 };
        Some(self.network_policy().underlay_mtu.saturating_sub(overhead))
    }

    /// Whether a host carries networks.
    pub fn has_networking(&self, host: &str) -> bool {
        self.network_settings(host).is_some()
    }

    /// Returns a host's network settings, if it carries networks.
    pub(crate) fn network_settings(&self, host: &str) -> Option<&HostNetwork> {
        match &self.get(&Urn::global(Kind::Host, host))?.detail {
            Detail::Host(host) => host.report.network.as_ref(),
            _ => None,
        }
    }

    /// Networks of the NICs that an instance names; none for anything else.
    fn networks_of_instance(&self, instance: &Object) -> BTreeSet<Urn> {
        let Spec::Instance(spec) = &instance.spec else { return BTreeSet::new() };
        if spec.primary_nic_ref.is_none() && spec.additional_nic_refs.is_none() {
            return BTreeSet::new();
        }
        self.targets(instance, Kind::Nic).filter_map(|nic| network_of(self.get(&nic)?)).collect()
    }

    pub(super) fn members(&self, network: &Urn) -> Vec<PlacedNic<'_>> {
        let subnets = self.collection(&collection_in(network, Kind::Subnet));
        let nics = subnets.flat_map(|subnet| self.referrers(&subnet.urn));
        let member = |nic| {
            let nic: &Arc<Object> = nic;
            let Detail::Nic(detail) = &nic.detail else { return None };
            let instance = self.referrers(&nic.urn).find(|user| user.urn.kind() == Kind::Instance)?;
            let host = &*instance.placement()?.host;
            let groups = [nic, instance].into_iter().flat_map(|user| self.targets(user, Kind::SecurityGroup));
            let groups = groups.collect();
            let incoming = instance.incoming().map(|incoming| &*incoming.placement.host);
            Some(PlacedNic { nic, detail, instance, host, incoming, groups })
        };
        nics.filter_map(member).collect()
    }

    fn route_table(&self, subnet: &Object) -> Option<&Arc<Object>> {
        let Spec::Subnet(spec) = &subnet.spec else { return None };
        self.get(&self.resolve(&spec.route_table_ref, Kind::RouteTable, &subnet.urn).ok()?)
    }

    /// Returns the destinations that a subnet routes to an internet gateway, each with the gateway's egress-only flag.
    pub(crate) fn internet_routes(&self, subnet: &Object) -> Vec<(String, bool)> {
        match self.route_table(subnet).map(|table| (&table.urn, &table.spec)) {
            Some((urn, Spec::RouteTable(table))) => {
                let route = |route: &rempart_api::network::Route| {
                    let Ok(ReferenceTarget::Resource(Kind::InternetGateway)) = target_of(route) else {
                        return None;
                    };
                    let gateway = self.resolve(&route.target_ref, Kind::InternetGateway, urn).ok()?;
                    let Spec::InternetGateway(gateway) = &self.get(&gateway)?.spec else { return None };
                    let destination = CidrBlock::parse_any(&route.destination_cidr_block).ok()?;
                    Some((destination.to_string(), gateway.egress_only.unwrap_or_default()))
                };
                table.routes.iter().filter_map(route).collect()
            }
            _ => Vec::new(),
        }
    }

    fn local_nic(&self, member: &PlacedNic<'_>, network: &Object, host: &str) -> LocalNic {
        let standby = member.host != host;
        let peer = if standby { Some(member.host) } else { member.incoming };
        let (mbit_per_second, packets_per_second) = self.rates(member, network);
        LocalNic {
            uid: member.nic.uid,
            mac: member.detail.mac,
            addresses: member.detail.addresses.clone(),
            hostname: member.instance.urn.name().to_owned(),
            groups: member.groups.iter().filter_map(|group| Some(self.get(group)?.uid)).collect(),
            public_addresses: self.address_pairs(member.nic, member.detail),
            mbit_per_second,
            packets_per_second,
            migration_peer: peer.and_then(|peer| Some(self.network_settings(peer)?.tunnel_address)),
            standby,
        }
    }

    /// Returns a NIC's public addresses, each with its first private address of the same IP version.
    pub(crate) fn address_pairs(&self, nic: &Object, detail: &NicDetail) -> Vec<(IpAddr, IpAddr)> {
        let pair = |public: IpAddr| {
            Some((public, *detail.addresses.iter().find(|own| own.is_ipv4() == public.is_ipv4())?))
        };
        self.public_addresses(nic).filter_map(pair).collect()
    }

    pub(crate) fn public_addresses<'a>(&'a self, nic: &'a Object) -> impl Iterator<Item = IpAddr> + 'a {
        self.targets(nic, Kind::PublicIp).filter_map(|public| match &self.get(&public)?.detail {
            Detail::PublicIp(public) => Some(public.address),
            _ => None,
        })
    }

    /// Returns the bandwidth and packet rate limits from the SKU of the NIC, else of its subnet, else of its network.
    fn rates(&self, member: &PlacedNic<'_>, network: &Object) -> (u64, u64) {
        let subnet = self.get(&member.detail.subnet);
        let sources = [Some(&**member.nic), subnet.map(|subnet| &**subnet), Some(network)];
        let found = sources.into_iter().flatten().find_map(|object| {
            match &self.get(&self.network_sku(object)?)?.spec {
                Spec::NetworkSku(sku) => Some((sku.bandwidth.into(), sku.packets)),
                _ => None,
            }
        });
        found.unwrap_or_default()
    }

    /// The SKU that a network, a subnet or a NIC names.
    fn network_sku(&self, object: &Object) -> Option<Urn> {
        let sku = match &object.spec {
            Spec::Nic(nic) => nic.sku_ref.as_ref()?,
            Spec::Subnet(subnet) => subnet.sku_ref.as_ref()?,
            Spec::Network(network) => &network.sku_ref,
            _ => return None,
        };
        self.resolve(sku, Kind::NetworkSku, &object.urn).ok()
    }

    /// NICs with a public address whose subnets have a route to a gateway.
    pub(crate) fn public_nics_behind<'a>(
        &'a self,
        gateway: &'a Urn,
    ) -> impl Iterator<Item = &'a Arc<Object>> {
        let nics = self.of_tenant(Kind::Nic, gateway.tenant()).filter(|nic| !nic.is_deleting());
        nics.filter(move |nic| {
            let Detail::Nic(detail) = &nic.detail else { return false };
            let table = self.get(&detail.subnet).and_then(|subnet| self.route_table(subnet));
            let Some((table, Spec::RouteTable(spec))) = table.map(|table| (&table.urn, &table.spec)) else {
                return false;
            };
            let mut targets = spec.routes.iter().map(|route| &route.target_ref);
            self.public_addresses(nic).next().is_some()
                && targets
                    .any(|target| self.resolve(target, Kind::InternetGateway, table).as_ref() == Ok(gateway))
        })
    }

    /// Whether a NIC has a public address, or its subnet a route to an internet gateway or a NAT gateway. Even behind a NAT gateway,
    /// the guest's own host forwards its DNS queries.
    pub(crate) fn has_external_route(&self, nic: &Object) -> bool {
        let subnet = match &nic.detail {
            Detail::Nic(detail) if detail.provider_network.is_none() => self.get(&detail.subnet),
            _ => None,
        };
        self.public_addresses(nic).next().is_some()
            || subnet.is_some_and(|subnet| !self.internet_routes(subnet).is_empty())
            || subnet
                .and_then(|subnet| self.route_table(subnet))
                .is_some_and(|table| self.targets(table, Kind::NatGateway).next().is_some())
    }
}

/// Returns the URN at which a network's collection of `kind` starts.
pub(super) fn collection_in(network: &Urn, kind: Kind) -> Urn {
    Urn::in_network(kind, network.tenant(), network.workspace(), network.name(), "")
}

/// The network of a NIC.
pub(crate) fn network_of(nic: &Object) -> Option<Urn> {
    match &nic.detail {
        Detail::Nic(nic) => nic.subnet.parent(),
        _ => None,
    }
}

fn to_strings(blocks: &[CidrBlock]) -> Vec<String> {
    blocks.iter().map(CidrBlock::to_string).collect()
}

#[cfg(test)]
mod tests;
