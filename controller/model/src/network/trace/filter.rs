//! Applies a NIC's security groups to a traced connection.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rempart_api::Urn;
use rempart_api::effective_rules::Exposure;
use rempart_api::network::{Direction, Protocol};
use rempart_api::trace::Connection;

use super::ports::{ALL_PORTS, PortRange, format_ranges, intersection, merged};
use super::{TraceResult, Tracer, blocked};
use crate::core::cidr_block::{CidrBlock, number_of};
use crate::core::message::Message;
use crate::network::desired::{DesiredGroup, DesiredRule, Peers, PlacedNic, network_of};
use crate::network::policy::exposure;

const ICMP: u32 = 1;
const TCP: u32 = 6;
const UDP: u32 = 17;

/// The packets that are traced. Without a port the question is whether any port is open, and each filter narrows the ports down.
pub(super) struct Traffic {
    protocol: u32,
    /// Sorted and disjoint.
    ports: Vec<PortRange>,
}

impl Traffic {
    pub(super) fn of(connection: &Connection) -> Traffic {
        let protocol = match connection.protocol {
            None | Some(Protocol::Tcp | Protocol::TcpAndUdp) => TCP,
            Some(Protocol::Udp) => UDP,
            Some(Protocol::Icmp) => ICMP,
        };
        Traffic { protocol, ports: vec![connection.port.map_or(ALL_PORTS, |port| (port, port))] }
    }

    pub(super) fn to_port(protocol: u32, port: u16) -> Traffic {
        Traffic { protocol, ports: vec![(port, port)] }
    }

    pub(super) fn is_vxlan(&self) -> bool {
        self.protocol == UDP && self.ports == [(4789, 4789)]
    }

    pub(super) fn includes_tcp(&self, port: u16) -> bool {
        self.includes(&[TCP], port)
    }

    /// Returns whether the traffic includes `port` in one of `protocols`.
    pub(super) fn includes(&self, protocols: &[u32], port: u16) -> bool {
        protocols.contains(&self.protocol) && !intersection(&self.ports, &[(port, port)]).is_empty()
    }

    /// Continues the trace with the port to which a load balancer has translated the connection.
    pub(super) fn redirect(&mut self, port: u16) {
        self.ports = vec![(port, port)];
    }

    /// Narrows TCP traffic down to the sorted ranges `open`, and lists the remaining ports. Returns `None`, and changes nothing, if
    /// none would remain.
    pub(super) fn narrow_tcp(&mut self, open: &[PortRange]) -> Option<String> {
        self.ports = Some(intersection(&self.ports, open))
            .filter(|ports| self.protocol == TCP && !ports.is_empty())?;
        Some(format_ranges(&self.ports))
    }

    /// Returns the traced ports that a rule matches, if it is for this protocol and the IP version of `peer`. A trace of ICMP is about ping.
    fn ports_matching(&self, rule: &DesiredRule, peer: IpAddr) -> Vec<PortRange> {
        // Ports without a protocol mean TCP and UDP.
        let implied = rule.protocols.is_empty() && (rule.ports.is_empty() || self.protocol != ICMP);
        let matches = (implied || rule.protocols.contains(&self.protocol))
            && rule.icmp.is_none_or(|message| message == (8, 0))
            && rule.version.is_none_or(|version| version == number_of(peer).0);
        if !matches {
            Vec::new()
        } else if rule.ports.is_empty() {
            self.ports.clone()
        } else {
            intersection(&self.ports, &merged(rule.ports.clone()))
        }
    }
}

impl Tracer<'_> {
    /// Passes the connection through the security groups of `member`. `peer` is the address of the other end.
    pub(super) fn filter(
        &mut self,
        member: &PlacedNic<'_>,
        members: &[PlacedNic<'_>],
        direction: Direction,
        peer: IpAddr,
    ) -> TraceResult {
        let name = member.instance.urn.name();
        if member.groups.is_empty() {
            if direction == Direction::Ingress {
                return Err(blocked(
                    None,
                    message!(
                        "trace.no-group-inbound",
                        "{name} has no security group, so all inbound traffic is denied"
                    ),
                ));
            }
            self.pass(
                None,
                message!(
                    "trace.no-group-outbound",
                    "{name} has no security group, so all outbound traffic is allowed"
                ),
            );
            return Ok(());
        }
        let network = network_of(member.nic)
            .ok_or_else(|| blocked(None, message!("balancer.trace-no-network", "{name} has no network")))?;
        self.filter_by_groups(&name.into(), &member.groups, &network, members, direction, peer)
    }

    /// Passes the connection through the groups `own`, which protect the instance or load balancer called `name`.
    pub(super) fn filter_by_groups(
        &mut self,
        name: &Message,
        own: &BTreeSet<Urn>,
        network: &Urn,
        members: &[PlacedNic<'_>],
        direction: Direction,
        peer: IpAddr,
    ) -> TraceResult {
        let way = if direction == Direction::Egress { "from" } else { "to" };
        let balancers = self.state.balancers_in(network);
        let groups = self.state.groups(own.iter().collect(), members, &balancers, &self.blocks(network));
        if let Some(peers) = &mut self.peers {
            let size = |rule: &DesiredRule| match &rule.peers {
                Peers::Any => 1,
                Peers::Listed { blocks, .. } => 1 + blocks.len(),
            };
            peers.work +=
                members.len() + groups.iter().flat_map(|group| &group.rules).map(size).sum::<usize>();
        }
        let (mut allowing, mut open) = (Vec::new(), Vec::new());
        // An unspecified peer is the unknown address of a host that translates the connection.
        let mut may_admit_host = false;
        for urn in own {
            let uid = self.state.get(urn).map(|group| group.uid);
            let rules = groups.iter().filter(|group| Some(group.uid) == uid).flat_map(|group| &group.rules);
            let mut ports = Vec::new();
            for rule in rules.filter(|rule| rule.direction == direction) {
                let matched = self.traffic.ports_matching(rule, peer);
                if matched.is_empty() {
                    continue;
                }
                let blocks = blocks_of(rule);
                if let Some(peers) = &mut self.peers {
                    peers.add_rule(&blocks, peer);
                }
                if admits_peer(rule, &blocks, &groups, peer) {
                    ports.extend(matched);
                } else if peer.is_unspecified() && exposure(&blocks, number_of(peer).0).is_some() {
                    may_admit_host = true;
                }
            }
            if !ports.is_empty() {
                allowing.push(urn);
                open.extend(ports);
            }
        }
        let Some(first) = allowing.first().copied() else {
            let names = own.iter().map(Urn::name).collect::<Vec<_>>().join(", ");
            let why = if may_admit_host {
                message!(
                    "trace.host-address-unlisted",
                    "unknown: security group {names} allows this traffic {way} {name} only for listed addresses, and the sender has \
                     no public IP of its own; attach one, and list it"
                )
            } else {
                message!(
                    "trace.denied-by-group",
                    "no rule in security group {names} allows this traffic {way} {name}"
                )
            };
            return Err(blocked(own.first(), why));
        };
        let names = allowing.into_iter().map(Urn::name).collect::<Vec<_>>().join(", ");
        let open = merged(open);
        let message = if open == self.traffic.ports {
            message!("trace.allowed-by-group", "security group {names} allows this traffic {way} {name}")
        } else {
            message!(
                "trace.allowed-on-some-ports",
                "security group {names} allows this traffic {way} {name} only on these ports: {}",
                format_ranges(&open)
            )
        };
        self.traffic.ports = open;
        self.pass(Some(first), message);
        Ok(())
    }
}

fn blocks_of(rule: &DesiredRule) -> Vec<CidrBlock> {
    let Peers::Listed { blocks, .. } = &rule.peers else { return Vec::new() };
    blocks.iter().filter_map(|block| CidrBlock::parse_any(block).ok()).collect()
}

fn admits_peer(rule: &DesiredRule, blocks: &[CidrBlock], groups: &[DesiredGroup], peer: IpAddr) -> bool {
    let Peers::Listed { groups: referenced, .. } = &rule.peers else { return true };
    if peer.is_unspecified() {
        return exposure(blocks, number_of(peer).0) == Some(Exposure::All);
    }
    blocks.iter().any(|block| block.contains_address(peer))
        || groups.iter().any(|group| referenced.contains(&group.uid) && group.members.contains(&peer))
}
