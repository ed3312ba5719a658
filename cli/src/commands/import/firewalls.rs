//! Refuses an import that would put a guest behind a wider firewall than its original had.
//!
//! An import reuses the rules, security groups and NICs whose names are taken. Their contents may be anything.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::{Kind, ResourceView, Urn};
use serde_json::Value;

use crate::commands::export::document;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::referred;

/// The kinds that decide which traffic passes, each with the spec fields that refer to it.
const FILTERS: [(Kind, &[&str]); 3] = [
    (Kind::SecurityGroupRule, &["ruleRefs"]),
    (Kind::SecurityGroup, &["securityGroupRef", "securityGroupRefs"]),
    (Kind::Nic, &["primaryNicRef", "additionalNicRefs", "nicRef"]),
];

/// Checks the definitions in `wanted` against the `existing` resources of their names.
///
/// `exported` has the definitions as they were written, with the dangling references that `wanted` has lost.
pub(super) fn check(
    exported: &BTreeMap<Urn, Value>,
    wanted: &[(Urn, Value)],
    existing: &BTreeMap<Urn, ResourceView>,
) -> Result<()> {
    let mut wider: BTreeSet<&Urn> = BTreeSet::new();
    for (kind, _) in FILTERS {
        for (urn, body) in wanted.iter().filter(|(urn, _)| urn.kind() == kind) {
            let Some(view) = existing.get(urn) else { continue };
            let present = &document(urn, view)["spec"];
            let has_more =
                [body, &exported[urn]].iter().all(|body| allows_more(kind, present, &body["spec"]));
            if has_more || filters_of(urn, present).any(|filter| wider.contains(&filter)) {
                wider.insert(urn);
            }
        }
    }
    for (urn, body) in wanted.iter().filter(|(urn, _)| !existing.contains_key(urn)) {
        if let Some(filter) = filters_of(urn, &body["spec"]).find(|filter| wider.contains(filter)) {
            let message = format!(
                "{} would use the existing {}, which may allow more than the exported one",
                full_name(urn),
                full_name(&filter)
            );
            return Err(Failure::new(Exit::Refused, message).next(
                "Import into another workspace with -w. To use the existing one, remove it from definitions.yaml",
            ));
        }
    }
    Ok(())
}

/// Returns whether the spec `present` has a rule or a group that `exported` lacks.
fn allows_more(kind: Kind, present: &Value, exported: &Value) -> bool {
    if kind == Kind::SecurityGroupRule {
        return present != exported;
    }
    let has_more =
        |field: &str| items(&present[field]).iter().any(|item| !items(&exported[field]).contains(item));
    ["rules", "ruleRefs", "securityGroupRefs"].into_iter().any(has_more)
}

/// Returns the rules, security groups and NICs that the resource `urn` uses.
fn filters_of<'a>(urn: &'a Urn, spec: &'a Value) -> impl Iterator<Item = Urn> + 'a {
    FILTERS.into_iter().flat_map(move |(kind, fields)| {
        let references = fields.iter().flat_map(move |field| items(&spec[*field]));
        references.filter_map(move |reference| referred(reference, kind, urn))
    })
}

/// Returns the items of a list, or else the value itself if there is one.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        single => std::slice::from_ref(single),
    }
}
