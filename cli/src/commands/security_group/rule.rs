//! The shorthand for security group rules, `PROTOCOL[:PORTS][@PEERS]`, and the comparison of rules.
//!
//! The server validates peers and ICMP types.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rempart_api::effective_rules::{EffectiveRule, PeerScope, PortRange};
use rempart_api::network::{Direction, Icmp, IpVersion, Ports, Protocol, SecurityGroupRuleSpec};
use rempart_api::{Kind, Reference, Urn, check_name};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::plumbing::argument::Parsed;
use crate::plumbing::untrusted::sanitise;

const PROTOCOLS: [(&str, Option<Protocol>); 5] = [
    ("tcp", Some(Protocol::Tcp)),
    ("udp", Some(Protocol::Udp)),
    ("tcp+udp", Some(Protocol::TcpAndUdp)),
    ("icmp", Some(Protocol::Icmp)),
    ("any", None),
];

/// The kinds that can be a peer.
const PEER_KINDS: [Kind; 3] = [Kind::SecurityGroup, Kind::Instance, Kind::InternetGateway];

/// A rule from the command line.
#[derive(Debug, Clone)]
pub(super) struct Rule {
    text: String,
    spec: SecurityGroupRuleSpec,
}

/// Parses the shorthand into an item of a group's `rules`.
pub(crate) fn inbound_rule(text: &str) -> Parsed<Value> {
    Rule::parse(text).map(|rule| rule.to_json())
}

impl Rule {
    /// Parses an inbound rule, such as `tcp:80-90@192.0.2.0/24`.
    pub(super) fn parse(text: &str) -> Parsed<Rule> {
        let spec = parse_spec(text).map_err(|why| {
            format!(
                "{why}; a rule is PROTOCOL[:PORTS][@PEERS], such as tcp:443, udp:8000-8100 or tcp:22@192.0.2.0/24"
            )
        })?;
        Ok(Rule { text: sanitise(text), spec })
    }

    pub(super) fn with_direction(&self, direction: Direction) -> Rule {
        Rule { text: self.text.clone(), spec: SecurityGroupRuleSpec { direction, ..self.spec.clone() } }
    }

    pub(super) fn to_json(&self) -> Value {
        json!(self.spec)
    }

    /// Returns whether `other`, a rule of `group`, differs at most in notation and annotations.
    pub(super) fn is_equivalent(&self, other: &Value, group: &Urn) -> bool {
        SecurityGroupRuleSpec::deserialize(other)
            .is_ok_and(|other| CanonicalRule::of(&other, group) == CanonicalRule::of(&self.spec, group))
    }
}

impl std::fmt::Display for Rule {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(to, "{} rule {}", direction_name(self.spec.direction), self.text)
    }
}

fn parse_spec(text: &str) -> Result<SecurityGroupRuleSpec, &'static str> {
    let (traffic, peers) = split(text, '@');
    let (protocol, detail) = split(traffic, ':');
    let known = PROTOCOLS.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(protocol));
    let (_, protocol) = known.ok_or("the protocol must be tcp, udp, tcp+udp, icmp or any")?;
    let (ports, icmp) = match (protocol, detail) {
        (_, None) => (None, None),
        (None, Some(_)) => return Err("ports require the protocol tcp, udp or tcp+udp"),
        (Some(Protocol::Icmp), Some(detail)) => (None, Some(parse_icmp(detail)?)),
        (Some(_), Some(detail)) => (Some(parse_ports(detail)?), None),
    };
    let source_ref = peers.map(|peers| peers.split(',').map(parse_peer).collect()).transpose()?;
    let direction = Direction::Ingress;
    Ok(SecurityGroupRuleSpec {
        direction,
        version: None,
        protocol,
        ports,
        icmp,
        source_ref,
        annotations: None,
    })
}

fn split(text: &str, separator: char) -> (&str, Option<&str>) {
    text.split_once(separator).map_or((text, None), |(first, rest)| (first, Some(rest)))
}

fn parse_ports(text: &str) -> Result<Ports, &'static str> {
    let port = |text: &str| {
        let port = text.parse::<u16>().ok().filter(|port| *port > 0);
        port.map(i64::from).ok_or("a port must be a number from 1 to 65535")
    };
    let mut ports = Ports::default();
    for item in text.split(',') {
        match item.split_once('-') {
            None if item == text => ports.from = Some(port(item)?),
            None => ports.list.get_or_insert_default().push(port(item)?),
            Some(_) if ports.from.is_some() => return Err("each port range needs a rule of its own"),
            Some((from, to)) => {
                (ports.from, ports.to) = (Some(port(from)?), Some(port(to)?));
                if ports.from > ports.to {
                    return Err("the second port must not be lower than the first");
                }
            }
        }
    }
    Ok(ports)
}

fn parse_icmp(text: &str) -> Result<Icmp, &'static str> {
    let number = |text: &str| {
        text.parse::<u8>().map(i64::from).map_err(|_| "icmp takes TYPE or TYPE/CODE, such as icmp:8 for ping")
    };
    let (kind, code) = split(text, '/');
    Ok(Icmp { kind: number(kind)?, code: number(code.unwrap_or("0"))? })
}

/// Parses a peer. A bare name is a security group, unless it looks like an IPv4 address.
fn parse_peer(text: &str) -> Result<Reference, &'static str> {
    if text.is_empty() {
        return Err("a peer is missing after @ or a comma");
    }
    let is_numeric = text.contains('.') && text.chars().all(|one| one.is_ascii_digit() || one == '.');
    Ok(match check_name(text) {
        Ok(()) if !is_numeric => Reference::new(format!("security-groups/{text}")),
        _ => Reference::new(text),
    })
}

/// The traffic that a rule allows, independent of its notation.
#[derive(PartialEq)]
struct CanonicalRule {
    direction: Direction,
    version: Option<IpVersion>,
    protocol: Option<Protocol>,
    ports: BTreeSet<(i64, i64)>,
    icmp: Option<Icmp>,
    /// `None` matches every peer, whereas an empty set matches none.
    peers: Option<BTreeSet<String>>,
}

impl CanonicalRule {
    fn of(rule: &SecurityGroupRuleSpec, group: &Urn) -> CanonicalRule {
        let Ports { from, to, list } = rule.ports.clone().unwrap_or_default();
        let range = from.or(to).zip(to.or(from));
        let implied = rule.ports.as_ref().map(|_| Protocol::TcpAndUdp);
        let peers = rule.source_ref.as_ref();
        CanonicalRule {
            direction: rule.direction,
            version: rule.version,
            protocol: rule.icmp.as_ref().map(|_| Protocol::Icmp).or(rule.protocol).or(implied),
            ports: list.into_iter().flatten().map(|port| (port, port)).chain(range).collect(),
            icmp: rule.icmp.clone(),
            peers: peers.map(|peers| peers.iter().map(|peer| peer_name(peer, group)).collect()),
        }
    }
}

/// Returns the canonical shorthand of a peer in a rule of `group`.
fn peer_name(peer: &Reference, group: &Urn) -> String {
    let (address, prefix) = split(&peer.resource, '/');
    if let Ok(address) = address.parse::<IpAddr>() {
        let single = if address.is_ipv4() { "32" } else { "128" };
        return format!("{address}/{}", prefix.unwrap_or(single));
    }
    match PEER_KINDS.into_iter().find_map(|kind| resolve(peer, kind, group)) {
        None => peer.resource.to_string(),
        Some(urn) if urn != group.sibling(urn.kind(), urn.name()) => urn.to_string(),
        Some(urn) if urn.kind() == Kind::SecurityGroup => urn.name().to_owned(),
        Some(urn) => format!("{}/{}", urn.kind().info().collection, urn.name()),
    }
}

/// Resolves a reference in `group`. The server has accepted it, so any region that it names is the right one.
pub(super) fn resolve(reference: &Reference, kind: Kind, group: &Urn) -> Option<Urn> {
    reference.resolve(kind, group, reference.beside().region.as_deref().unwrap_or_default()).ok()
}

/// Formats an enforced rule of `group` in the shorthand, which has no direction or IP version.
pub(super) fn shorthand(rule: &EffectiveRule, group: &Urn) -> String {
    let protocol = PROTOCOLS.into_iter().find(|(_, protocol)| *protocol == rule.protocol);
    let mut text = protocol.map(|(name, _)| name.to_owned()).unwrap_or_default();
    let range = |PortRange { from, to }: &PortRange| {
        if from == to { from.to_string() } else { format!("{from}-{to}") }
    };
    if let Some(icmp) = &rule.icmp {
        text += &format!(":{}/{}", icmp.kind, icmp.code);
    } else if !rule.ports.is_empty() {
        text += &format!(":{}", rule.ports.iter().map(range).collect::<Vec<_>>().join(","));
    }
    let named = rule.peer_refs.iter().map(|peer| peer_name(peer, group));
    let peers: Vec<_> = rule.peer_blocks.iter().cloned().chain(named).collect();
    match rule.peers {
        PeerScope::Anybody => text,
        PeerScope::Listed => format!("{text}@{}", peers.join(",")),
        PeerScope::Nobody => format!("{text} (matches no peer)"),
        PeerScope::Unknown => format!("{text} (has peers that this version of rempart does not know)"),
    }
}

pub(super) fn direction_name(direction: Direction) -> &'static str {
    match direction {
        Direction::Ingress => "inbound",
        Direction::Egress => "outbound",
    }
}

#[cfg(test)]
mod tests;
