use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;

use super::*;

/// A PUT of every kind, with every field it can have: those of the golden log.
fn samples() -> Vec<(Urn, Value)> {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("model/testdata/golden");
    let mut samples = Vec::new();
    for file in std::fs::read_dir(golden).unwrap().map(|file| file.unwrap().path()) {
        if file.file_name().is_some_and(|name| name.to_string_lossy().contains("-put-")) {
            let entry: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
            let put = &entry["command"]["put"];
            let urn: Urn = put["urn"].as_str().unwrap().parse().unwrap();
            let mut body = json!({ "spec": put["spec"]["spec"] });
            for map in ["labels", "annotations", "extensions"] {
                body[map] = put[map].clone();
            }
            samples.push((urn, body));
        }
    }
    let kinds: BTreeSet<Kind> = samples.iter().map(|(urn, _)| urn.kind()).collect();
    assert_eq!(kinds.len(), Kind::table().len(), "a kind without a sample");
    samples
}

fn parsed(urn: &Urn, body: &Value) -> Result<Value, Vec<ProblemSource>> {
    match parse_put(urn, "eu-1", body.to_string().as_bytes()) {
        Ok((body, _)) => Ok(serde_json::to_value(body).unwrap()),
        Err(ApiError::Malformed(sources, _) | ApiError::Invalid(sources, _)) => Err(sources),
        Err(_) => Err(Vec::new()),
    }
}

/// Names of internal and host-facing fields, plus variants that a client might try.
const INTERNAL: [&str; 24] = [
    "uid",
    "host",
    "hostName",
    "node",
    "placement",
    "detail",
    "hardware",
    "power",
    "powerState",
    "epoch",
    "generation",
    "hostGeneration",
    "realised",
    "changedIndex",
    "changed_index",
    "requestId",
    "resourceVersion",
    "deletedAt",
    "status",
    "schema",
    "actor",
    "xml",
    "schedulerHints",
    "qemu:commandline",
];

/// Adds the internal fields to every object except free-form maps.
fn add_internal(value: &mut Value, added: &mut usize) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| add_internal(item, added)),
        Value::Object(members) => {
            for (key, member) in members.iter_mut() {
                if !["annotations", "extendedQuota", "hostInterfaces", "memberLabels", "quota"]
                    .contains(&key.as_str())
                {
                    add_internal(member, added);
                }
            }
            // In a health check, `host` is the header of its request.
            let is_check = members.contains_key("interval");
            for name in INTERNAL.into_iter().filter(|name| !(is_check && *name == "host")) {
                *added += usize::from(!members.contains_key(name));
                members.entry(name).or_insert_with(|| json!({ "host": "h1", "running": true }));
            }
        }
        _ => {}
    }
}

#[test]
fn unknown_fields_have_no_effect_but_are_refused_in_rules() {
    for (urn, body) in samples() {
        let expected = parsed(&urn, &body).unwrap_or_else(|at| panic!("{urn}: {at:?}"));
        let mut more = body.clone();
        let mut added = 0;
        // A workspace's spec is free-form data.
        if urn.kind() != Kind::Workspace {
            add_internal(&mut more["spec"], &mut added);
            // The spec of a migration has a field `host`.
            assert!(added + usize::from(urn.kind() == Kind::Migration) >= INTERNAL.len(), "{urn}");
        }
        more["metadata"] = json!({ "name": urn.name() });
        for parent in ["/metadata", ""] {
            let members = more.pointer_mut(parent).and_then(Value::as_object_mut).unwrap();
            for name in INTERNAL {
                members.insert(name.to_owned(), json!("h1"));
            }
        }
        match urn.kind() {
            Kind::SecurityGroup | Kind::SecurityGroupRule | Kind::RoleAssignment => {
                assert!(parsed(&urn, &more).is_err(), "{urn}")
            }
            _ => assert_eq!(parsed(&urn, &more), Ok(expected), "{urn}"),
        }
    }
}

/// Pointers to all numbers.
fn numbers(value: &Value, at: &str, found: &mut Vec<String>) {
    match value {
        Value::Number(_) => found.push(at.to_owned()),
        Value::Array(items) => {
            items.iter().enumerate().for_each(|(index, item)| numbers(item, &format!("{at}/{index}"), found));
        }
        Value::Object(members) => {
            members.iter().for_each(|(key, member)| numbers(member, &format!("{at}/{key}"), found));
        }
        _ => {}
    }
}

#[test]
fn invalid_number_is_refused_with_its_field() {
    // These types allow negative values; the model checks their bounds.
    let signed = ["from", "to", "type", "code", "0", "1"];
    let mut tried = 0;
    for (urn, body) in samples().into_iter().filter(|(urn, _)| urn.kind() != Kind::Workspace) {
        let mut found = Vec::new();
        numbers(&body["spec"], "/spec", &mut found);
        for pointer in found {
            let invalid_values = [json!(-1), json!(1.5), json!(1e300), json!("1"), json!(true), json!([])];
            for invalid_value in invalid_values {
                if invalid_value == -1 && signed.contains(&pointer.rsplit('/').next().unwrap()) {
                    continue;
                }
                let mut invalid = body.clone();
                *invalid.pointer_mut(&pointer).unwrap() = invalid_value.clone();
                let at = parsed(&urn, &invalid).expect_err(&pointer);
                assert_eq!(
                    at.first().map(|at| at.pointer.as_str()),
                    Some(&*pointer),
                    "{urn}: {invalid_value}"
                );
                tried += 1;
            }
        }
    }
    assert!(tried > 80, "{tried}");
    let urn = Urn::in_workspace(Kind::BlockStorage, "t1", "w1", "x");
    for text in ["NaN", "Infinity", "-Infinity", "0x10", "1e999", "+1", "01"] {
        let body = format!(r#"{{ "spec": {{ "skuRef": "skus/x", "sizeGB": {text} }} }}"#);
        let refused = parse_put(&urn, "eu-1", body.as_bytes());
        assert!(matches!(refused, Err(ApiError::BadRequest(_))), "{text}");
    }
}

/// The API contract's order: decoding errors before validation errors.
#[test]
fn decoding_errors_precede_validation_errors() {
    let gateway = Urn::in_workspace(Kind::InternetGateway, "acme", "w", "g");
    let rule = Urn::in_workspace(Kind::SecurityGroupRule, "acme", "w", "r");
    let other_name = json!({ "name": "zz" });
    for (urn, body, pointer) in [
        (&rule, json!({ "labels": [] }), "/labels"),
        (&rule, json!({ "annotations": { "a": 1 } }), "/annotations"),
        (&gateway, json!({ "metadata": other_name, "spec": { "egressOnly": "x" } }), "/spec/egressOnly"),
        (&gateway, json!({ "metadata": other_name, "extensions": 5 }), "/extensions"),
    ] {
        match parse_put(urn, "eu-1", body.to_string().as_bytes()) {
            Err(ApiError::Malformed(sources, _)) => assert_eq!(sources[0].pointer, pointer, "{body}"),
            _ => panic!("{body}: it is not refused as malformed"),
        }
    }
}
