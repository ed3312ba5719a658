//! Warnings about security group rules that may allow more than intended.
//!
//! An omitted field of a rule means "all".

use std::net::IpAddr;

use crate::diagnostics::{path, warning};
use crate::protocol::Diagnostic;
use crate::protocol::attribute_path::{Step, step::Selector};
use crate::value::{Object, Value};

/// Returns a warning for each new or changed rule that allows inbound traffic from any source on every port.
pub fn open_to_all(prior: Option<&Object>, planned: &Object) -> Vec<Diagnostic> {
    let before = prior.map(rules).unwrap_or_default();
    let group = planned.get("name").and_then(Value::text).unwrap_or_default();
    let open = (0..).zip(rules(planned)).filter(|(_, rule)| is_open(rule) && !before.contains(rule));
    let warned = |(index, _)| {
        let summary = format!(
            "rules[{index}] of security group {group:?} allows inbound traffic from any address on every port"
        );
        let detail = "The rule has neither ports nor source_ref. If this is intended, set source_ref = [\"0.0.0.0/0\", \"::/0\"].";
        let mut rule = path(&["rules"]);
        rule.steps.push(Step { selector: Some(Selector::ElementKeyInt(index)) });
        Diagnostic { attribute: Some(rule), ..warning(summary, detail) }
    };
    open.map(warned).collect()
}

/// Warns of new rules whose peer is a placeholder such as `0.0.0.0/20`, copied from the `cidr` of a network or subnet.
pub fn placeholder_peers(prior: Option<&Object>, planned: &Object) -> Vec<Diagnostic> {
    let is_placeholder = |peer: &&str| {
        peer.split_once('/').is_some_and(|(address, length)| {
            address.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
                // Shorter prefixes divide the address space on purpose, as 0.0.0.0/1 does.
                && length.parse::<u8>().is_ok_and(|length| length >= 8)
        })
    };
    let before = prior.map(peers).unwrap_or_default();
    let warned = |peer| {
        let detail = "In the cidr of a network or subnet, an all-zero address lets the server choose the block. Use assigned_cidr instead.";
        warning(format!("source_ref {peer} matches no instance"), detail)
    };
    peers(planned)
        .into_iter()
        .filter(is_placeholder)
        .filter(|peer| !before.contains(peer))
        .map(warned)
        .collect()
}

/// Returns the peers of a standalone rule, or of all rules of a group.
fn peers(resource: &Object) -> Vec<&str> {
    let inline = rules(resource).iter().filter_map(|rule| match rule {
        Value::Object(rule) => Some(rule),
        _ => None,
    });
    let lists = inline.chain([resource]).filter_map(|rule| match rule.get("source_ref") {
        Some(Value::List(peers)) => Some(peers),
        _ => None,
    });
    lists.flatten().filter_map(Value::text).collect()
}

fn rules(group: &Object) -> &[Value] {
    match group.get("rules") {
        Some(Value::List(rules)) => rules,
        _ => &[],
    }
}

fn is_open(rule: &Value) -> bool {
    let Value::Object(rule) = rule else { return false };
    let text = |name: &str| rule.get(name).and_then(Value::text);
    text("direction") == Some("ingress")
        && text("protocol") != Some("icmp")
        && ["ports", "source_ref", "icmp"].iter().all(|name| rule.get(*name).is_none_or(Value::is_empty))
}
