//! Rules of a security group that allow more than may be meant.
//!
//! Terraform drops misspelt keys of nested objects before the provider sees them, and what a rule leaves out means "all".

use crate::diagnostics::{path, warning};
use crate::protocol::Diagnostic;
use crate::protocol::attribute_path::{Step, step::Selector};
use crate::value::{Object, Value};

/// A warning for each new or changed rule that lets anybody in on every port.
pub fn open_to_all(prior: Option<&Object>, planned: &Object) -> Vec<Diagnostic> {
    let before = prior.map(rules).unwrap_or_default();
    let group = planned.get("name").and_then(Value::text).unwrap_or_default();
    let open = (0..).zip(rules(planned)).filter(|(_, rule)| is_open(rule) && !before.contains(rule));
    let warned = |(index, _)| {
        let summary = format!("rules[{index}] of security group {group:?} lets anybody in on every port");
        let detail = "It has neither ports nor source_ref. Check its keys: Terraform drops those that it does not know. If you mean \
                      it, write source_ref = [\"0.0.0.0/0\", \"::/0\"].";
        let mut rule = path(&["rules"]);
        rule.steps.push(Step { selector: Some(Selector::ElementKeyInt(index)) });
        Diagnostic { attribute: Some(rule), ..warning(summary, detail) }
    };
    open.map(warned).collect()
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
