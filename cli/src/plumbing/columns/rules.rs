//! The effective rules of a security group as one table cell: `in tcp:22, in icmp from 192.0.2.0/24, out any`.

use rempart_api::effective_rules::{EffectiveRule, PeerScope, PortRange};
use rempart_api::network::{Direction, Protocol};
use rempart_api::{Kind, Reference, Urn};
use serde::Deserialize as _;
use serde_json::Value;

/// Maximum number of rules in a cell, not counting open ones; `-o yaml` lists all.
const RULES_SHOWN: usize = 6;

/// Formats `status.effectiveRules`.
pub(super) fn summary(rules: &Value) -> String {
    // An empty cell would read as a closed group.
    let Ok(rules) = Vec::<EffectiveRule>::deserialize(rules) else {
        let why = if rules.is_array() { "too new for this rempart" } else { "not reported by this server" };
        return format!("{why}; see -o yaml");
    };
    // A rule that opens a port to all sources is never omitted.
    let shown = rules.iter().enumerate().filter(|(index, rule)| *index < RULES_SHOWN || is_open(rule));
    let mut texts: Vec<String> = shown.map(|(_, rule)| describe(rule)).collect();
    if rules.len() > texts.len() {
        texts.push(format!("and {} more", rules.len() - texts.len()));
    }
    texts.join(", ")
}

fn is_open(rule: &EffectiveRule) -> bool {
    rule.direction == Direction::Ingress
        && (rule.peers == PeerScope::Anybody
            || rule.peer_blocks.iter().any(|block| block.ends_with("/0"))
            || rule.peer_refs.iter().any(|reference| kind(reference) == Some(Kind::InternetGateway)))
}

fn describe(rule: &EffectiveRule) -> String {
    let (direction, preposition) = match rule.direction {
        Direction::Ingress => ("in", "from"),
        Direction::Egress => ("out", "to"),
    };
    let protocol = match rule.protocol {
        None => "any",
        Some(Protocol::Tcp) => "tcp",
        Some(Protocol::Udp) => "udp",
        Some(Protocol::TcpAndUdp) => "tcp+udp",
        Some(Protocol::Icmp) => "icmp",
    };
    let range = |PortRange { from, to }: &PortRange| {
        if from == to { from.to_string() } else { format!("{from}-{to}") }
    };
    let ports: Vec<String> = rule.ports.iter().map(range).collect();
    let traffic =
        if ports.is_empty() { protocol.to_owned() } else { format!("{protocol}:{}", ports.join("+")) };
    let listed: Vec<String> =
        rule.peer_blocks.iter().cloned().chain(rule.peer_refs.iter().map(peer)).collect();
    let parts = [
        Some(format!("{direction} {traffic}")),
        rule.icmp.as_ref().map(|icmp| format!("type {} code {}", icmp.kind, icmp.code)),
        rule.version.map(|version| version.to_string()),
        match rule.peers {
            PeerScope::Anybody => None,
            PeerScope::Listed => Some(format!("{preposition} {}", listed.join("+"))),
            PeerScope::Nobody => Some(format!("{preposition} nobody")),
            PeerScope::Unknown => Some(format!("{preposition} unknown peers")),
        },
        rule.rule_ref.as_ref().map(|shared| format!("({})", name(shared))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Names a peer with its kind: a workspace's gateway and its security group are both called `default`.
fn peer(reference: &Reference) -> String {
    match kind(reference) {
        Some(Kind::InternetGateway) => "internet".to_owned(),
        Some(Kind::Instance) => format!("instance {}", name(reference)),
        _ => format!("group {}", name(reference)),
    }
}

fn kind(reference: &Reference) -> Option<Kind> {
    reference.resource.parse::<Urn>().ok().map(|urn| urn.kind())
}

fn name(reference: &Reference) -> &str {
    reference.resource.rsplit('/').next().unwrap_or_default()
}
