//! Removes references to deleted resources from the definitions of an export.
//!
//! A cloud keeps such a reference, without effect, but accepts no new one. Removing it never opens a port: a rule without peers allows
//! all of them, so a rule that loses its last peer is removed as a whole.

use std::collections::BTreeSet;

use rempart_api::workflow::OWNER_ANNOTATION;
use rempart_api::{Kind, Urn};
use serde_json::Value;

use crate::commands::export::named_instance;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::{Session, referred};

/// Removes the references whose targets are neither defined nor present. Returns a note for each target.
pub(super) async fn remove(
    session: &Session<'_>,
    definitions: &mut Vec<(Urn, Value)>,
) -> Result<Vec<String>> {
    let defined: BTreeSet<&Urn> = definitions.iter().map(|(urn, _)| urn).collect();
    let mut undefined = BTreeSet::new();
    for (urn, body) in definitions.iter() {
        prune(urn, &mut body["spec"].clone(), &mut |target| {
            undefined.extend((!defined.contains(&target)).then_some(target));
            false
        });
    }
    let mut missing = BTreeSet::new();
    for target in undefined {
        if !exists(session, &target).await? {
            missing.insert(target);
        }
    }
    let mut notes: Vec<_> = missing
        .iter()
        .map(|target| {
            format!("{} does not exist; skipping the rules and routes that need it", full_name(target))
        })
        .collect();
    // Shared rules come first: a group must not refer to one that is removed.
    for is_rule in [true, false] {
        definitions.retain_mut(|(urn, body)| {
            let is_kept = is_rule != (urn.kind() == Kind::SecurityGroupRule)
                || prune(urn, &mut body["spec"], &mut |target| missing.contains(&target));
            if !is_kept {
                notes.push(format!("{} is skipped: none of its peers exists", full_name(urn)));
                missing.insert(urn.clone());
            }
            is_kept
        });
    }
    Ok(notes)
}

/// Returns whether a resource exists. One that the caller may not read is assumed to.
pub(super) async fn exists(session: &Session<'_>, urn: &Urn) -> Result<bool> {
    match session.find(urn).await {
        Err(failure) if failure.forbidden => Ok(true),
        found => Ok(found?.is_some()),
    }
}

/// Disowns the parts whose instance is not defined. An instance of that name in this cloud would otherwise get them, and take them
/// along when it is deleted.
pub(super) fn disown(definitions: &mut [(Urn, Value)]) {
    let defined: BTreeSet<Urn> = definitions.iter().map(|(urn, _)| urn.clone()).collect();
    for (urn, body) in definitions {
        if named_instance(urn, body).is_some_and(|owner| !defined.contains(&owner)) {
            body["annotations"][OWNER_ANNOTATION] = "".into();
        }
    }
}

/// Removes the references in `spec` whose target `is_gone`. Returns false if nothing is left of the resource.
fn prune(urn: &Urn, spec: &mut Value, is_missing: &mut dyn FnMut(Urn) -> bool) -> bool {
    let mut exists = |reference: &Value, kinds: &[Kind]| {
        // Where several kinds are possible, a bare name is an address.
        let is_path =
            reference.as_str().or(reference["resource"].as_str()).is_some_and(|path| path.contains('/'));
        let target = kinds.iter().find_map(|kind| referred(reference, *kind, urn));
        !target.filter(|_| is_path || kinds.len() == 1).is_some_and(&mut *is_missing)
    };
    let peers = [Kind::SecurityGroup, Kind::InternetGateway];
    match urn.kind() {
        Kind::SecurityGroupRule => retain(spec, "sourceRef", |peer| exists(peer, &peers)),
        Kind::SecurityGroup => {
            retain(spec, "rules", |rule| retain(rule, "sourceRef", |peer| exists(peer, &peers)));
            retain(spec, "ruleRefs", |rule| exists(rule, &[Kind::SecurityGroupRule]));
            true
        }
        Kind::RouteTable => {
            retain(spec, "routes", |route| exists(&route["targetRef"], &peers));
            true
        }
        Kind::LoadBalancer => {
            for frontend in spec["frontends"].as_array_mut().into_iter().flatten() {
                retain(&mut frontend["target"], "members", |member| exists(member, &[Kind::Nic]));
                for route in
                    frontend.pointer_mut("/http/routes").and_then(Value::as_array_mut).into_iter().flatten()
                {
                    retain(&mut route["target"], "members", |member| exists(member, &[Kind::Nic]));
                }
            }
            true
        }
        _ => true,
    }
}

/// Filters a list in `parent`. Returns false if that emptied it.
fn retain(parent: &mut Value, field: &str, keep: impl FnMut(&mut Value) -> bool) -> bool {
    let Some(list) = parent.get_mut(field).and_then(Value::as_array_mut) else { return true };
    let was_empty = list.is_empty();
    list.retain_mut(keep);
    was_empty || !list.is_empty()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_part_keeps_only_an_owner_that_is_imported_with_it() {
        let urn = |kind, name| Urn::in_workspace(kind, "acme", "w", name);
        let part = |owner| {
            let annotations = json!({ rempart_api::workflow::NETWORK_OWNER_ANNOTATION: owner });
            (urn(Kind::PublicIp, owner), json!({ "annotations": annotations }))
        };
        let mut all = [part("web"), part("gone"), (urn(Kind::Instance, "web"), json!({}))];
        disown(&mut all);
        let owners = all.map(|(urn, body)| named_instance(&urn, &body));
        assert_eq!(owners, [Some(urn(Kind::Instance, "web")), None, None]);
    }

    #[test]
    fn a_rule_that_loses_its_last_peer_is_removed_rather_than_opened() {
        let group = Urn::in_workspace(Kind::SecurityGroup, "acme", "w", "db");
        let rule = |peers: &[&str]| json!({ "sourceRef": peers.iter().map(|peer| json!({ "resource": peer })).collect::<Vec<_>>() });
        let (gone, block) = ("security-groups/gone", "10.0.0.0/8");
        let mut spec = json!({
            "rules": [rule(&[gone]), rule(&[gone, block]), rule(&[]), rule(&["security-groups/web"])],
            "ruleRefs": [{ "resource": "gone" }],
        });
        assert!(prune(&group, &mut spec, &mut |target| target.name() == "gone"));
        let rules = [rule(&[block]), rule(&[]), rule(&["security-groups/web"])];
        assert_eq!(spec, json!({ "rules": rules, "ruleRefs": [] }));
    }
}
