use rempart_api::Urn;

use super::*;
use crate::core::command::Command;
use crate::fixture::*;

fn described(changes: Vec<FieldChange>) -> Vec<String> {
    let line = |FieldChange { field, from, to, hidden }| match hidden {
        true => format!("{field} hidden"),
        false => format!("{field} {} > {}", Option::unwrap_or_default(from), Option::unwrap_or_default(to)),
    };
    changes.into_iter().map(line).collect()
}

fn put(world: &mut World, urn: &Urn, spec: Value) -> Vec<String> {
    let before = world.state.get(urn).cloned();
    world.put(urn, spec).unwrap();
    described(audit_fields(&world.state, before.as_deref(), Some(world.get(urn))))
}

#[test]
fn changes_of_a_tenant_are_named_with_their_values_from_version_7() {
    let (mut world, tenant) = (World::at(6).hostless(), Urn::global(Kind::Tenant, "acme"));
    assert!(put(&mut world, &tenant, json!({"owners": ["ada"]})).is_empty());
    world.upgrade(7);
    let spec = json!({"owners": ["bob", "eve"], "suspended": true});
    assert_eq!(
        put(&mut world, &tenant, spec.clone())[..3],
        ["spec.owners[] ada > ", "spec.owners[]  > bob", "spec.owners[]  > eve"]
    );
    assert!(put(&mut world, &tenant, spec).is_empty());
    let spec = json!({"owners": ["bob", "zoé"], "suspended": true});
    assert_eq!(put(&mut world, &tenant, spec), ["spec.owners eve > zoé"]);
}

#[test]
fn rules_are_recorded_from_creation_to_deletion_within_bounds() {
    let (mut world, group) = (World::hostless(), in_workspace(Kind::SecurityGroup, "g"));
    let rule =
        |port: u16| json!({"direction": "ingress", "ports": {"from": port}, "annotations": {"a": "canary"}});
    let added = "spec.rules[]  > direction: ingress, ports: {from: 80}";
    assert_eq!(put(&mut world, &group, json!({"rules": [rule(80)]})), [added]);
    assert_eq!(put(&mut world, &group, json!({"rules": [rule(81)]})), ["spec.rules[0].ports.from 80 > 81"]);
    let removed = described(audit_fields(&world.state, Some(world.get(&group)), None));
    assert_eq!(removed, ["spec.rules[] direction: ingress, ports: {from: 81} > "]);
    let many = put(&mut world, &group, json!({"rules": Vec::from_iter((1..100).map(rule))}));
    assert_eq!((many.len(), many[MAX_FIELDS].as_str()), (MAX_FIELDS + 1, "...  > "));
}

#[test]
fn long_values_are_bounded_by_their_escaped_size() {
    let value = Some("\u{1}".repeat(MAX_CHARACTERS));
    let change = FieldChange { field: "labels.a".into(), from: None, to: value, hidden: false };
    let kept = bounded(vec![change; MAX_FIELDS]);
    assert_eq!(Vec::from_iter(kept.iter().map(|change| &change.field)), ["labels.a", "labels.a", "..."]);
}

#[test]
fn secrets_and_free_text_are_named_without_their_values() {
    let mut world = World::at(7).with_active_instance();
    let vm = world.state.of_kind(Kind::Instance).next().unwrap().urn.clone();
    for (spec, annotation) in [(json!({"userData": "canary"}), "canary"), (json!({}), "other canary")] {
        let before = world.get(&vm).clone();
        let mut command = world.put_command(&vm, instance_with("boot", spec));
        command.annotations.insert("note".into(), annotation.into());
        world.apply(Command::Put(Box::new(command))).unwrap();
        let changes = described(audit_fields(&world.state, Some(&before), Some(world.get(&vm))));
        assert_eq!(changes, ["annotations.note hidden", "spec.userData hidden"]);
    }
}

#[test]
fn digests_of_api_keys_are_left_out() {
    let mut comparison = Comparison { secrets: Vec::new(), changes: Vec::new() };
    let key = |digest| json!([{"name": "app", "sha256": digest}]);
    comparison.compare("spec.apiKeys", &Value::Null, &key("canary"));
    comparison.compare("spec.apiKeys", &key("canary"), &key("other canary"));
    assert_eq!(
        described(comparison.changes),
        ["spec.apiKeys[]  > name: app", "spec.apiKeys[0].sha256 hidden"]
    );
}

#[test]
fn annotation_that_looks_like_a_reference_stays_hidden() {
    let mut comparison = Comparison { secrets: Vec::new(), changes: Vec::new() };
    let [old, new] = [json!({"resource": "canary"}), json!({"resource": "canary", "password": "canary"})];
    comparison.compare("", &json!({"annotations": old}), &json!({"annotations": new}));
    assert_eq!(described(comparison.changes), ["annotations.password hidden"]);
}
