//! Routes through instances and NAT gateways, which are both called routers here.
//!
//! ```text
//!   sender's host: subnet's routes ──> router's mark ──> tunnel, to the router's MAC
//!   router's host: that MAC ──> router's mark ──> the instance's tap, or the edge with the gateway's address
//! ```
//!
//! `firewall/routers.rs` expresses the routes as kernel rules. This module evaluates them for tracked connections. The reasons are in
//! `docs/design/networks.md`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use uuid::Uuid;

use crate::kernel::marks::TO_ROUTER;
use crate::network::reserved::{TUNNEL, WAN};
use crate::network::{Network, Router, Subnet, numbering};

/// The addresses that no route applies to, and that no router may send from: link-local and multicast ones, and those of resolvers,
/// hosts, health checks and proxies.
pub(crate) const RESERVED: [IpNet; 5] = [
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(169, 254, 0, 0)), 16),
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(224, 0, 0, 0)), 3),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(0xfd72, 0x656d, 0x7061, 0x7274, 0, 0, 0, 0)), 64),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0)), 10),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(0xff00, 0, 0, 0, 0, 0, 0, 0)), 8),
];

/// The longest chain of instances that is followed. Routes may form a loop.
const MAX_HOPS: usize = 8;

/// The target of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RouteTarget<'a> {
    /// The destination itself, in the network or on its host.
    Direct,
    InternetGateway,
    Router(&'a Router),
    Unreachable,
}

/// The routes of all subnets of a network.
pub(crate) struct RouteTables<'a> {
    network: &'a Network,
    /// Each subnet with its routes, the most specific first.
    pub(crate) subnets: Vec<(&'a Subnet, Vec<(IpNet, RouteTarget<'a>)>)>,
    /// The blocks that any subnet routes to each router.
    destinations: BTreeMap<Uuid, Vec<IpNet>>,
}

/// The instances that a connection passes while it keeps its addresses.
#[derive(Debug, Default)]
pub(crate) struct RouterPath<'a> {
    /// Those that receive its first packet.
    pub(crate) receivers: Vec<&'a Router>,
    /// Those that send that packet on, or bring it into the network.
    pub(crate) senders: Vec<&'a Router>,
    /// Whether the packet gets no further than the last receiver, which has to translate or encapsulate it.
    pub(crate) ends_early: bool,
}

impl<'a> RouteTables<'a> {
    pub(crate) fn of(network: &'a Network) -> RouteTables<'a> {
        let routers: BTreeMap<Uuid, &Router> =
            network.routers.iter().map(|router| (router.uid, router)).collect();
        let table = |subnet: &'a Subnet| {
            let own = network.blocks.iter().map(|block| (*block, RouteTarget::Direct));
            let external = subnet.routes.iter().map(|route| match network.encloses(route.destination) {
                true => (route.destination, RouteTarget::Direct),
                false => (route.destination, RouteTarget::InternetGateway),
            });
            let custom = subnet.custom_routes.iter().map(|route| {
                let router = route.router.and_then(|uid| routers.get(&uid).copied());
                (route.destination, router.map_or(RouteTarget::Unreachable, RouteTarget::Router))
            });
            let mut routes: Vec<_> = own.chain(external).chain(custom).collect();
            routes.sort_by_key(|(destination, _)| Reverse(destination.prefix_len()));
            (subnet, routes)
        };
        let mut destinations: BTreeMap<Uuid, Vec<IpNet>> = BTreeMap::new();
        for (router, destination) in
            network.custom_routes().filter_map(|route| Some((route.router?, route.destination)))
        {
            destinations.entry(router).or_default().push(destination.trunc());
        }
        // Subnets may share a route table.
        for blocks in destinations.values_mut() {
            blocks.sort_unstable();
            blocks.dedup();
        }
        RouteTables { network, subnets: network.subnets.iter().map(table).collect(), destinations }
    }

    pub(crate) fn destinations_of(&self, router: &Router) -> &[IpNet] {
        self.destinations.get(&router.uid).map_or(&[], Vec::as_slice)
    }

    /// Returns the target of a packet from the NIC with the address `from`; `None` if that is in no subnet. A router ignores the routes
    /// to itself.
    pub(crate) fn target(&self, from: IpAddr, to: IpAddr) -> Option<RouteTarget<'a>> {
        let (_, routes) = self
            .subnets
            .iter()
            .find(|(subnet, _)| subnet.blocks.iter().any(|block| block.contains(&from)))?;
        if RESERVED.iter().any(|block| block.contains(&to)) {
            return Some(RouteTarget::Direct);
        }
        let mut matching =
            routes.iter().filter(|(destination, _)| destination.contains(&to)).map(|(_, target)| *target);
        let target = matching.find(
            |target| !matches!(target, RouteTarget::Router(router) if router.addresses.contains(&from)),
        );
        Some(target.unwrap_or(RouteTarget::Unreachable))
    }

    /// Returns whether an instance may send from `source`, because that address is routed to it. A default route does not include the
    /// network's own addresses.
    pub(crate) fn may_send_from(&self, router: &Router, source: IpAddr) -> bool {
        let is_internal = self.network.encloses(source);
        let covers = |block: &IpNet| block.contains(&source) && self.network.encloses(*block) == is_internal;
        router.nat.is_none() && self.destinations_of(router).iter().any(covers)
    }

    /// Returns the path of a connection that has come neither from the external network nor from a load balancer's front.
    pub(crate) fn path(&self, from: IpAddr, to: IpAddr) -> RouterPath<'a> {
        let mut path = RouterPath::default();
        if self.network.routers.is_empty() || from == to {
            return path;
        }
        if self.network.subnet_block(from).is_none() {
            // The connection has entered the network where its replies leave it.
            let any = || self.network.routers.iter().find(|router| self.may_send_from(router, from));
            path.senders.extend(self.instances_between(to, from).last().or_else(any));
        }
        let start =
            path.senders.first().and_then(|router| router.addresses.first()).map_or(from, |address| *address);
        for router in self.instances_between(start, to).take_while(|router| !router.addresses.contains(&to)) {
            path.receivers.push(router);
            let stays_inside = self.network.encloses(to) || self.next_instance(router, to).is_some();
            path.ends_early = !(stays_inside && self.may_send_from(router, from));
            if path.ends_early {
                break;
            }
            path.senders.push(router);
        }
        path
    }

    fn instances_between(&self, from: IpAddr, to: IpAddr) -> impl Iterator<Item = &'a Router> {
        std::iter::successors(self.instance_for(from, to), move |router| self.next_instance(router, to))
            .take(MAX_HOPS)
    }

    fn next_instance(&self, router: &Router, to: IpAddr) -> Option<&'a Router> {
        self.instance_for(*router.addresses.first()?, to)
    }

    fn instance_for(&self, from: IpAddr, to: IpAddr) -> Option<&'a Router> {
        self.router_for(from, to).filter(|router| router.nat.is_none())
    }

    /// Returns the router that gets the packets from `from` to `to`, if any.
    pub(crate) fn router_for(&self, from: IpAddr, to: IpAddr) -> Option<&'a Router> {
        if let RouteTarget::Router(router) = self.target(from, to)? { Some(router) } else { None }
    }
}

impl Network {
    /// Returns the routers with their marks.
    pub(crate) fn marked_routers(&self) -> Vec<(&Router, u32)> {
        let wishes = self.routers.iter().map(|router| {
            let [.., a, b, c] = router.uid.into_bytes();
            (router.uid, [a, b, c])
        });
        let numbers = numbering::unique(wishes.collect());
        self.routers
            .iter()
            .filter_map(|router| Some((router, numbers.get(&router.uid)? << 8 | TO_ROUTER)))
            .collect()
    }

    /// Returns the device by which this host reaches a router.
    pub(crate) fn device_to(&self, router: &Router) -> String {
        match self.nic_of(router) {
            Some(nic) if !nic.standby || nic.migration_peer.is_none() => nic.tap(),
            _ if router.local_nat().is_some() => WAN.to_owned(),
            _ => TUNNEL.to_owned(),
        }
    }
}
