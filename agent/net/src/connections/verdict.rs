//! Decides whether a network allows a connection, from its security groups, routes and public addresses.
//!
//! `firewall.rs` expresses the same policy as kernel rules. This module re-evaluates established connections when the rules change.

use std::net::IpAddr;

use uuid::Uuid;

use crate::balancing::check_sources;
use crate::balancing::in_service::MembersInService;
use crate::network::connection::{Connection, ICMP, ICMP_V6, SMTP_PORT, TCP, UDP, Verdict};
use crate::network::reserved::{HOST, HOST_V6, RESOLVERS, transit};
use crate::network::{
    Balancer, Direction, IcmpType, IpVersion, LocalNic, Network, Peers, Route, Router, Rule,
};
use crate::routers::{RouteTables, RouteTarget, RouterPath};

impl Connection {
    /// Returns whether a host opened the connection, for a health check or for an authorised user. No security group applies then.
    fn is_from_host(&self) -> bool {
        self.from == HOST
            || self.from == HOST_V6
            || check_sources::BLOCKS.iter().any(|block| block.contains(&self.from))
    }
}

impl Network {
    /// Judges a connection that the network's namespace tracks.
    pub(crate) fn judge(
        &self,
        members: &MembersInService,
        routes: &RouteTables<'_>,
        connection: &Connection,
    ) -> Verdict {
        if connection.is_from_host() {
            return Verdict::Allow;
        }
        let is_obsolete = match self.balancer_of(routes, connection) {
            Some(balancer) => !members.keep(balancer, connection),
            None => self.has_stale_translation(routes, connection),
        };
        if is_obsolete {
            Verdict::Forget
        } else if self.allows(routes, connection) {
            Verdict::Allow
        } else {
            Verdict::Revoke
        }
    }

    /// Returns whether the routes, and the security groups of the local NICs at either end, allow a connection.
    fn allows(&self, routes: &RouteTables<'_>, connection: &Connection) -> bool {
        if RESOLVERS.contains(&connection.original_destination.unwrap_or(connection.to))
            && connection.port == Some(53)
        {
            return true;
        }
        if let Some(balancer) = self.balancer_of(routes, connection) {
            return self.allows_balanced(routes, balancer, connection);
        }
        if self.blocks_smtp
            && connection.leaves_as.is_some()
            && (connection.protocol, connection.port) == (TCP, Some(SMTP_PORT))
        {
            return false;
        }
        if let Some(nat) = routes.router_for(connection.from, connection.to).and_then(Router::local_nat) {
            let admits = |direction: Direction| {
                nat.groups.is_empty() || self.groups_allow(&nat.groups, direction, connection)
            };
            return self.nic_allows(connection.from, Direction::Egress, connection)
                && admits(Direction::Ingress)
                && admits(Direction::Egress);
        }
        let matches_destination = |route: &Route| route.destination.contains(&connection.to);
        if connection.leaves_as.is_some() && !self.routes_of(connection.from).any(matches_destination) {
            return false;
        }
        if connection.original_destination.is_some() && !self.is_open(connection.to) {
            return false;
        }
        if let Some(balancer) = self.balancer_at(connection.to) {
            return self.balancer_admits(balancer, connection);
        }
        let is_external = connection.has_return_path || connection.original_destination.is_some();
        let path =
            if is_external { RouterPath::default() } else { routes.path(connection.from, connection.to) };
        self.nic_allows(connection.from, Direction::Egress, connection)
            && self.routers_allow(&path.senders, Direction::Egress, connection)
            && self.receivers_allow(&path, connection)
    }

    /// Applies the ingress rules of the routers on a path, and those of the destination if the packet gets there.
    fn receivers_allow(&self, path: &RouterPath<'_>, connection: &Connection) -> bool {
        self.routers_allow(&path.receivers, Direction::Ingress, connection)
            && (path.ends_early || self.nic_allows(connection.to, Direction::Ingress, connection))
    }

    fn routers_allow(&self, routers: &[&Router], direction: Direction, connection: &Connection) -> bool {
        routers
            .iter()
            .filter_map(|router| router.addresses.first())
            .all(|address| self.nic_allows(*address, direction, connection))
    }

    /// Judges a balanced connection: by its virtual address for the client and the balancer, and by its target for the member.
    fn allows_balanced(
        &self,
        routes: &RouteTables<'_>,
        balancer: &Balancer,
        connection: &Connection,
    ) -> bool {
        let to_balancer =
            Connection { to: connection.original_destination.unwrap_or(connection.to), ..*connection };
        let to_member = Connection { port: connection.target_port, ..*connection };
        let path = routes.path(connection.from, connection.to);
        // A client outside the network is subject to the egress rules of the router that it is behind.
        let router = path.senders.first().filter(|_| self.nic_at(connection.from).is_none());
        self.nic_allows(connection.from, Direction::Egress, &to_balancer)
            && self.routers_allow(router.copied().as_slice(), Direction::Egress, &to_balancer)
            && self.balancer_admits(balancer, &to_balancer)
            && self.receivers_allow(&path, &to_member)
    }

    fn balancer_admits(&self, balancer: &Balancer, connection: &Connection) -> bool {
        balancer.groups.is_empty() || self.groups_allow(&balancer.groups, Direction::Ingress, connection)
    }

    /// Returns the balancer that has translated a connection of a guest on this host, or of a client behind that guest.
    fn balancer_of(&self, routes: &RouteTables<'_>, connection: &Connection) -> Option<&Balancer> {
        let forwards =
            |router: &Router| routes.may_send_from(router, connection.from) && self.nic_of(router).is_some();
        self.balancer_at(connection.original_destination?)
            .filter(|_| self.nic_at(connection.from).is_some() || self.routers.iter().any(forwards))
    }

    fn nic_at(&self, address: IpAddr) -> Option<&LocalNic> {
        self.nics.iter().find(|nic| nic.addresses.contains(&address))
    }

    /// Returns whether a connection's NAT mapping is not the one that its route and the public addresses now call for.
    fn has_stale_translation(&self, routes: &RouteTables<'_>, connection: &Connection) -> bool {
        match routes
            .target(connection.from, connection.to)
            .filter(|_| connection.original_destination.is_none())
        {
            Some(RouteTarget::Router(router)) => {
                connection.leaves_as != router.local_nat().map(|nat| nat.public_address)
            }
            Some(RouteTarget::InternetGateway) if connection.leaves_as.is_none() => true,
            _ => self.has_lost_address(connection),
        }
    }

    /// Returns whether a connection's NAT mapping uses a public address that its guest no longer has, or the address of a deleted
    /// balancer.
    fn has_lost_address(&self, connection: &Connection) -> bool {
        let lost = |public, private| {
            !self.public_addresses().any(|pair| (pair.public, pair.private) == (public, private))
        };
        let source = connection.leaves_as.filter(|address| !transit(self.vni).contains(address));
        let destination = connection.original_destination.filter(|address| !RESOLVERS.contains(address));
        source.is_some_and(|public| lost(public, connection.from))
            || destination.is_some_and(|public| lost(public, connection.to))
    }

    /// Returns whether external connections can reach an address, which needs a gateway that is not egress-only.
    pub(crate) fn is_open(&self, private: IpAddr) -> bool {
        self.routes_of(private).any(|route| !route.gateway.egress_only)
    }

    fn routes_of(&self, private: IpAddr) -> impl Iterator<Item = &Route> {
        let subnets = self.subnets.iter();
        let own = subnets.filter(move |subnet| subnet.blocks.iter().any(|block| block.contains(&private)));
        own.flat_map(|subnet| &subnet.routes)
    }

    /// Applies the groups of the NIC that has `address`. Those of a NIC on another host are applied there.
    fn nic_allows(&self, address: IpAddr, direction: Direction, connection: &Connection) -> bool {
        let Some(nic) = self.nic_at(address) else { return true };
        if nic.groups.is_empty() {
            return direction == Direction::Egress;
        }
        self.groups_allow(&nic.groups, direction, connection)
    }

    fn groups_allow(&self, groups: &[Uuid], direction: Direction, connection: &Connection) -> bool {
        let mut rules = groups.iter().filter_map(|uid| self.group(*uid)).flat_map(|group| &group.rules);
        rules.any(|rule| rule.direction == direction && self.rule_allows(rule, connection))
    }

    fn rule_allows(&self, rule: &Rule, connection: &Connection) -> bool {
        let peer = match rule.direction {
            Direction::Ingress => connection.from,
            Direction::Egress => connection.to,
        };
        let version = IpVersion::of(peer);
        let known = match &rule.peers {
            Peers::Any => true,
            Peers::Listed { blocks, groups } => {
                blocks.iter().any(|block| block.contains(&peer))
                    || groups
                        .iter()
                        .filter_map(|uid| self.group(*uid))
                        .any(|group| group.members.contains(&peer))
            }
        };
        let protocols = rule.protocols_of(version);
        let in_range = |port: u16| rule.ports.iter().any(|range| (range.first..=range.last).contains(&port));
        known
            && rule.version.is_none_or(|wanted| wanted == version)
            && (protocols.is_empty() || protocols.contains(&connection.protocol))
            && (rule.ports.is_empty() || connection.port.is_some_and(in_range))
            && (rule.icmp.is_none()
                || rule.icmp_of(version).is_some_and(|icmp| connection.icmp == Some(icmp)))
    }
}

impl Rule {
    /// Returns the rule's protocol numbers for an IP version. Empty means any.
    pub(crate) fn protocols_of(&self, version: IpVersion) -> Vec<u8> {
        let icmp = if version == IpVersion::V4 { ICMP } else { ICMP_V6 };
        match self.protocols.as_slice() {
            [] if self.icmp.is_some() => vec![icmp],
            [] if !self.ports.is_empty() => vec![TCP, UDP],
            numbers => numbers.iter().map(|number| if *number == ICMP { icmp } else { *number }).collect(),
        }
    }

    /// Returns the rule's ICMP type for an IP version, if it has an equivalent there.
    pub(crate) fn icmp_of(&self, version: IpVersion) -> Option<IcmpType> {
        let IcmpType { kind, code } = self.icmp?;
        match (version, kind) {
            (IpVersion::V4, _) => self.icmp,
            (IpVersion::V6, 8) => Some(IcmpType { kind: 128, code }),
            (IpVersion::V6, 0) => Some(IcmpType { kind: 129, code }),
            (IpVersion::V6, 3) => Some(IcmpType { kind: 1, code }),
            (IpVersion::V6, _) => None,
        }
    }
}
