//! Security groups and their rules.

use rempart_api::fields::FieldRules as _;
use rempart_api::network::{Ports, Protocol, SecurityGroupRuleSpec, SecurityGroupSpec};
use rempart_api::{Kind, Reference, Urn};

use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::refusal::{Faults as _, FieldError};
use crate::core::spec::references::literals_among;
use crate::core::spec::{Link, LinkStrength, ReferenceTarget, SpecRules, StatusFields, without};
use crate::core::state::State;
use crate::core::tx::ObjectChange;

/// Maximum number of a group's inline rules, and of its referenced rules.
pub(crate) const MAX_RULES: usize = 500;
/// Maximum number of peers per rule.
const MAX_PEERS: usize = 32;
/// Maximum number of single ports per rule.
const MAX_PORTS: usize = 100;
/// The kinds that may be a peer, besides addresses and blocks.
pub(crate) const PEERS: [Kind; 3] = [Kind::InternetGateway, Kind::Instance, Kind::SecurityGroup];

impl SpecRules for SecurityGroupSpec {
    without!(zone, admit, usage, meters, explain);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        let rules = self.rules.as_deref().unwrap_or_default();
        let counts = [("rules", rules.len()), ("ruleRefs", self.rule_refs.as_ref().map_or(0, Vec::len))];
        for (field, count) in counts {
            if count > MAX_RULES {
                let why = message!("rule.too-many", "must have at most {MAX_RULES} rules; got {count}");
                faults.add(format!("/spec/{field}"), why);
            }
        }
        for (position, rule) in rules.iter().enumerate().take(MAX_RULES) {
            check_rule(faults, &format!("/spec/rules/{position}"), rule);
        }
    }

    fn links(&self) -> Vec<Link<'_>> {
        let mut links = Vec::new();
        for (position, rule) in self.rules.iter().flatten().enumerate() {
            links.extend(peers(&format!("/spec/rules/{position}"), rule));
        }
        links.extend(self.declared_links());
        links
    }

    fn literals(&self) -> Vec<(String, &Reference)> {
        let rules = self.rules.iter().flatten().enumerate();
        rules.flat_map(|(position, rule)| addresses(&format!("/spec/rules/{position}"), rule)).collect()
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        fields.set("rules", super::status::rules(state, object, self));
        fields.set("effectiveRules", state.effective_rules(object));
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        state.groups_affected_by(change).collect()
    }
}

impl SpecRules for SecurityGroupRuleSpec {
    without!(zone, admit, usage, meters, status, explain, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_rule(faults, "/spec", self);
    }

    fn links(&self) -> Vec<Link<'_>> {
        peers("/spec", self)
    }

    fn literals(&self) -> Vec<(String, &Reference)> {
        addresses("/spec", self)
    }
}

/// Groups and gateways must exist when they are named; instances come and go.
fn peers<'a>(at: &str, rule: &'a SecurityGroupRuleSpec) -> Vec<Link<'a>> {
    let link = |(position, peer)| {
        let kind = ReferenceTarget::classify(peer, &PEERS).ok()?.kind()?;
        let strength = if kind == Kind::Instance { LinkStrength::Weak } else { LinkStrength::AtPut };
        Some(Link::new(format!("{at}/sourceRef/{position}"), peer, kind, strength))
    };
    rule.source_ref.iter().flatten().enumerate().filter_map(link).collect()
}

/// Peers that are addresses or blocks.
fn addresses<'a>(at: &str, rule: &'a SecurityGroupRuleSpec) -> Vec<(String, &'a Reference)> {
    let peers = rule.source_ref.iter().flatten().enumerate();
    literals_among(peers.map(|(position, peer)| (format!("{at}/sourceRef/{position}"), peer)), &PEERS)
}

fn check_rule(faults: &mut Vec<FieldError>, at: &str, rule: &SecurityGroupRuleSpec) {
    let mut add = |field: &str, why: Message| faults.add(format!("{at}{field}"), why);
    if let Some(ports) = &rule.ports {
        if rule.protocol == Some(Protocol::Icmp) {
            add(
                "/ports",
                message!("rule.icmp-with-ports", "icmp has no ports; omit them, or use tcp, udp or tcp+udp"),
            );
        }
        check_ports(ports, &mut add);
    }
    if let Some(icmp) = &rule.icmp {
        if rule.protocol.is_some_and(|protocol| protocol != Protocol::Icmp) {
            add("/icmp", message!("rule.icmp-only", "applies only to protocol icmp"));
        }
        if rule.protocol.is_none() && rule.ports.is_some() {
            add(
                "/icmp",
                message!(
                    "rule.icmp-conflicts-with-ports",
                    "cannot be combined with ports; create two separate rules"
                ),
            );
        }
        for (field, value, high) in [("/icmp/type", icmp.kind, 8), ("/icmp/code", icmp.code, 5)] {
            if !(0..=high).contains(&value) {
                add(field, message!("rule.value-out-of-range", "must be between 0 and {high}; got {value}"));
            }
        }
    }
    let peers = rule.source_ref.as_deref().unwrap_or_default();
    if peers.len() > MAX_PEERS {
        add(
            "/sourceRef",
            message!("rule.too-many-peers", "must have at most {MAX_PEERS} peers; got {}", peers.len()),
        );
    }
    for (position, peer) in peers.iter().enumerate().take(MAX_PEERS) {
        if let Err(why) = ReferenceTarget::classify(peer, &PEERS) {
            add(&format!("/sourceRef/{position}"), why);
        }
    }
    for (key, value) in rule.annotations.iter().flatten() {
        let length = value.chars().count();
        if length > 1024 {
            let truncated: String = key.chars().take(63).collect();
            add(
                "/annotations",
                message!(
                    "field.annotation-too-long",
                    "the value of {truncated:?} has {length} characters; the maximum is 1024"
                ),
            );
        }
        if key.is_empty() || key.chars().count() > 256 {
            add("/annotations", message!("field.key-length", "keys must have 1 to 256 characters"));
        }
    }
}

fn check_ports(ports: &Ports, add: &mut impl FnMut(&str, Message)) {
    let list = ports.list.as_deref().unwrap_or_default();
    if ports.from.is_none() && ports.to.is_none() && list.is_empty() {
        add(
            "/ports",
            message!(
                "rule.ports-empty",
                "must specify at least one port (1 to 65535); omit it to match all ports"
            ),
        );
    }
    let bounds = [("/ports/from", ports.from), ("/ports/to", ports.to)];
    let single = list.iter().enumerate().map(|(at, port)| (format!("/ports/list/{at}"), *port));
    let bounds = bounds.into_iter().filter_map(|(field, port)| Some((field.to_owned(), port?)));
    for (field, port) in bounds.chain(single.take(MAX_PORTS)) {
        if !(1..=65_535).contains(&port) {
            add(&field, message!("rule.port-out-of-range", "must be between 1 and 65535; got {port}"));
        }
    }
    if list.len() > MAX_PORTS {
        add(
            "/ports/list",
            message!("rule.too-many-ports", "must have at most {MAX_PORTS} ports; got {}", list.len()),
        );
    }
    if let (Some(from), Some(to)) = (ports.from, ports.to)
        && from > to
    {
        add(
            "/ports/from",
            message!("rule.range-reversed", "{from} is greater than the end of the range, {to}"),
        );
    }
}

#[cfg(test)]
mod tests;
