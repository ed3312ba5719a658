//! Security groups as hosts apply them.

mod effective;
mod open_ports;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use rempart_api::network::{Direction, IpVersion, Ports, Protocol, SecurityGroupRuleSpec};
use rempart_api::{Kind, Reference, Urn};
use uuid::Uuid;

use super::PlacedNic;
use crate::core::cidr_block::{CidrBlock, VERSIONS, number_of};
use crate::core::object::Object;
use crate::core::spec::{ReferenceTarget, Spec};
use crate::core::state::State;
use crate::network::balancers::members::Balancer;
use crate::network::security_groups::PEERS;

/// A security group on one host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredGroup {
    /// Uid of the group.
    pub uid: Uuid,
    /// The allow rules; empty if the host needs only the group's members.
    pub rules: Vec<DesiredRule>,
    /// Addresses of its members in the network.
    pub members: Vec<IpAddr>,
}

/// A rule that allows connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredRule {
    /// The direction in which connections are opened, seen from the guest.
    pub direction: Direction,
    /// Both when absent.
    pub version: Option<IpVersion>,
    /// IANA protocol numbers; empty means any.
    pub protocols: Vec<u32>,
    /// Inclusive port ranges; empty means all.
    pub ports: Vec<(u16, u16)>,
    /// Type and code.
    pub icmp: Option<(u32, u32)>,
    /// The remote ends that the rule matches.
    pub peers: Peers,
}

/// The remote ends of connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Peers {
    /// Any address.
    Any,
    /// Addresses in any of these blocks or groups.
    Listed {
        /// Blocks in CIDR notation.
        blocks: Vec<String>,
        /// Uids of security groups.
        groups: Vec<Uuid>,
    },
}

impl State {
    /// Returns the groups `own` with their rules, and the groups that those rules reference with only their
    /// members.
    pub(in crate::network) fn groups(
        &self,
        own: BTreeSet<&Urn>,
        members: &[PlacedNic<'_>],
        balancers: &[Balancer<'_>],
        blocks: &[CidrBlock],
    ) -> Vec<DesiredGroup> {
        let mut referenced = BTreeSet::new();
        let mut rules = BTreeMap::new();
        for urn in &own {
            let Some(group) = self.get(urn) else { continue };
            let of_group = self.rules_of(group).map(|(from, rule)| {
                self.desired_rule(&from, rule, members, blocks, |group| _ = referenced.insert(group))
            });
            rules.insert(*urn, of_group.collect::<Vec<_>>());
        }
        let all: BTreeSet<&Urn> = own.into_iter().chain(&referenced).collect();
        let group = |urn: &Urn| {
            let of_group = members.iter().filter(|member| member.groups.contains(urn));
            let balancers = balancers.iter().filter(|balancer| balancer.groups.contains(urn));
            let addresses = of_group.flat_map(|member| &member.detail.addresses);
            Some(DesiredGroup {
                uid: self.get(urn)?.uid,
                rules: rules.get(urn).cloned().unwrap_or_default(),
                members: addresses
                    .chain(balancers.flat_map(|balancer| balancer.addresses))
                    .copied()
                    .collect(),
            })
        };
        all.into_iter().filter_map(group).collect()
    }

    /// Returns a group's inline and referenced rules, each with the URN against which its references resolve.
    pub(crate) fn rules_of<'a>(
        &'a self,
        group: &'a Object,
    ) -> impl Iterator<Item = (Urn, &'a SecurityGroupRuleSpec)> + 'a {
        let spec = match &group.spec {
            Spec::SecurityGroup(spec) => Some(spec),
            _ => None,
        };
        let own = spec.into_iter().flat_map(|spec| spec.rules.iter().flatten());
        let own = own.map(|rule| (group.urn.clone(), rule));
        let referenced = spec.into_iter().flat_map(|spec| spec.rule_refs.iter().flatten());
        let referenced = referenced.filter_map(|rule| {
            let rule = self.get(&self.resolve(rule, Kind::SecurityGroupRule, &group.urn).ok()?)?;
            match &rule.spec {
                Spec::SecurityGroupRule(spec) => Some((rule.urn.clone(), &**spec)),
                _ => None,
            }
        });
        own.chain(referenced)
    }

    fn desired_rule(
        &self,
        from: &Urn,
        rule: &SecurityGroupRuleSpec,
        members: &[PlacedNic<'_>],
        network: &[CidrBlock],
        mut name: impl FnMut(Urn),
    ) -> DesiredRule {
        let peers = self.peers_of(from, rule).map_or(Peers::Any, |peers| {
            let (mut blocks, mut groups) = (Vec::new(), Vec::new());
            for peer in peers {
                match peer {
                    Peer::Block(block) => blocks.push(block),
                    Peer::Group(group) => {
                        groups.push(group.uid);
                        name(group.urn.clone());
                    }
                    Peer::Gateway(_) => blocks.extend(complement(network)),
                    Peer::Instance(urn) => {
                        let own = members.iter().filter(|member| member.instance.urn == urn);
                        let addresses = own.flat_map(|member| &member.detail.addresses);
                        blocks.extend(addresses.map(|address| single_address(*address)));
                    }
                }
            }
            Peers::Listed { blocks: super::to_strings(&blocks), groups }
        });
        let protocols: &[u32] = match protocol_of(rule) {
            None => &[],
            Some(Protocol::Tcp) => &[6],
            Some(Protocol::Udp) => &[17],
            Some(Protocol::TcpAndUdp) => &[6, 17],
            Some(Protocol::Icmp) => &[1],
        };
        let small = |number: i64| u32::try_from(number).unwrap_or_default();
        DesiredRule {
            direction: rule.direction,
            version: rule.version,
            protocols: protocols.to_vec(),
            ports: rule.ports.as_ref().map(ranges).unwrap_or_default(),
            icmp: rule.icmp.as_ref().map(|icmp| (small(icmp.kind), small(icmp.code))),
            peers,
        }
    }

    /// Resolves the peers of a rule that is stored in `from`; `None` if it matches every address. Deleted groups and gateways
    /// are omitted.
    fn peers_of(&self, from: &Urn, rule: &SecurityGroupRuleSpec) -> Option<Vec<Peer<'_>>> {
        let peer = |reference: &Reference| {
            let kind = match ReferenceTarget::classify(reference, &PEERS).ok()? {
                ReferenceTarget::Address(address) => return Some(Peer::Block(single_address(address))),
                ReferenceTarget::Block(block) => return Some(Peer::Block(block)),
                ReferenceTarget::Resource(kind) => kind,
            };
            let urn = self.resolve(reference, kind, from).ok()?;
            Some(match kind {
                Kind::SecurityGroup => Peer::Group(self.get(&urn)?),
                Kind::InternetGateway => Peer::Gateway(self.get(&urn)?),
                _ => Peer::Instance(urn),
            })
        };
        Some(rule.source_ref.as_ref()?.iter().filter_map(peer).collect())
    }
}

/// A resolved peer of a rule.
enum Peer<'a> {
    Block(CidrBlock),
    /// The members of a security group.
    Group(&'a Object),
    /// Every address outside the guest's network.
    Gateway(&'a Object),
    /// The instance of this name, whenever it exists.
    Instance(Urn),
}

/// Returns the protocol that a rule matches: an ICMP type implies ICMP, and ports imply TCP and UDP.
fn protocol_of(rule: &SecurityGroupRuleSpec) -> Option<Protocol> {
    let icmp = rule.icmp.as_ref().map(|_| Protocol::Icmp);
    icmp.or(rule.protocol).or(rule.ports.as_ref().map(|_| Protocol::TcpAndUdp))
}

/// Returns the port ranges. A range with only one end is a single port.
fn ranges(ports: &Ports) -> Vec<(u16, u16)> {
    let port = |number: i64| u16::try_from(number).unwrap_or_default();
    let range = match (ports.from, ports.to) {
        (Some(from), Some(to)) => Some((port(from), port(to))),
        (Some(one), None) | (None, Some(one)) => Some((port(one), port(one))),
        (None, None) => None,
    };
    let single = ports.list.iter().flatten().map(|one| (port(*one), port(*one)));
    range.into_iter().chain(single).collect()
}

pub(crate) fn single_address(address: IpAddr) -> CidrBlock {
    let (version, number) = number_of(address);
    CidrBlock::new(version, number, if version == IpVersion::V4 { 32 } else { 128 })
}

/// All addresses but those of a network, in as few blocks as possible.
fn complement(network: &[CidrBlock]) -> Vec<CidrBlock> {
    let mut left: Vec<CidrBlock> =
        VERSIONS.into_iter().map(|version| CidrBlock::new(version, 0, 0)).collect();
    let mut free = Vec::new();
    while let Some(block) = left.pop() {
        if network.iter().any(|own| own.contains(&block)) {
            continue;
        }
        if network.iter().any(|own| own.overlaps(&block)) {
            left.extend(block.halves());
        } else {
            free.push(block);
        }
    }
    free.sort_unstable();
    free
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn complement_covers_all_other_addresses() {
        let network =
            [CidrBlock::parse_any("10.0.0.0/8").unwrap(), CidrBlock::parse_any("fd00::/8").unwrap()];
        let external = complement(&network);
        let holds = |text: &str| {
            external.iter().filter(|block| block.contains_address(text.parse().unwrap())).count()
        };
        for inside in ["10.0.0.0", "10.255.255.255", "fd00::1"] {
            assert_eq!(holds(inside), 0, "{inside}");
        }
        for external_address in ["9.255.255.255", "11.0.0.0", "0.0.0.0", "255.255.255.255", "::", "fe00::"] {
            assert_eq!(holds(external_address), 1, "{external_address}");
        }
        assert_eq!(external.len(), 16);
    }
}
