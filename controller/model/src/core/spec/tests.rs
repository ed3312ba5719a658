//! Compares the schema extensions of every spec field (`rempart_api::fields`) with the rules that the model enforces.
//!
//! The sample specs are generated from the schemas, so new kinds and fields are covered without changes here.

use std::collections::BTreeSet;

use rempart_api::fields::{self, EXCLUSIVE, IMMUTABLE, ONLY_GROWS, REFERENCE};
use rempart_api::{Kind, Urn};
use serde_json::{Map, Value, json};

use super::{Mutability, Spec};
use crate::core::object::Detail;
use crate::fixture::World;

/// The rules of a field, either declared or enforced.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct FieldRules {
    is_immutable: bool,
    only_grows: bool,
    targets: BTreeSet<String>,
    is_exclusive: bool,
}

/// A scalar or a reference in a sample spec.
struct Leaf {
    pointer: String,
    /// The extensions of the field, and of the fields that contain it.
    declared: FieldRules,
    /// A different value; a greater one for a number.
    other: Value,
}

fn alternatives(schema: &Value) -> Vec<&Value> {
    let nested = ["anyOf", "oneOf", "allOf"].into_iter().filter_map(|keyword| schema[keyword].as_array());
    [schema].into_iter().chain(nested.flatten().flat_map(alternatives)).collect()
}

/// Returns a value with every field of `schema` set, and records its leaves.
fn sample(schema: &Value, pointer: &str, mut declared: FieldRules, leaves: &mut Vec<Leaf>) -> Value {
    declared.is_immutable |= schema[IMMUTABLE] == true;
    declared.only_grows |= schema[ONLY_GROWS] == true;
    declared.is_exclusive |= schema[EXCLUSIVE] == true;
    let targets = schema[REFERENCE].as_array().into_iter().flatten();
    declared.targets.extend(targets.map(|name| name.as_str().unwrap().to_owned()));

    let choices = alternatives(schema);
    let keyword = |name: &str| choices.iter().find_map(|choice| choice.get(name));
    let has_type = |name: &str| choices.iter().any(|choice| choice["type"].to_string().contains(name));
    let constants: Vec<&Value> = choices
        .iter()
        .flat_map(|choice| choice["enum"].as_array().into_iter().flatten().chain(choice.get("const")))
        .filter(|constant| !constant.is_null())
        .collect();
    let properties = keyword("properties").and_then(Value::as_object);
    let is_reference = !pointer.is_empty() && properties.is_some_and(|all| all.contains_key("resource"));
    let (value, other) = if is_reference {
        (json!("a"), json!("b"))
    } else if let Some(items) = keyword("items") {
        return json!([sample(items, &format!("{pointer}/0"), declared, leaves)]);
    } else if has_type("object") {
        let field = |(name, schema): (&String, &Value)| {
            (name.clone(), sample(schema, &format!("{pointer}/{name}"), declared.clone(), leaves))
        };
        return properties.into_iter().flatten().map(field).collect::<Map<_, _>>().into();
    } else if let (Some(first), Some(last)) = (constants.first(), constants.last()) {
        ((*first).clone(), (*last).clone())
    } else if has_type("integer") {
        let least = keyword("minimum").and_then(Value::as_u64).unwrap_or(0);
        (json!(least), json!(least + 1))
    } else if has_type("boolean") {
        (json!(false), json!(true))
    } else if pointer.ends_with("/ipv6") {
        (json!("fd00::/56"), json!("fd01::/56"))
    } else {
        // CIDR blocks are compared after parsing; for other strings any text will do.
        (json!("10.0.0.0/16"), json!("10.1.0.0/16"))
    };
    leaves.push(Leaf { pointer: pointer.to_owned(), declared, other });
    value
}

/// Returns the rules that the model applies to one leaf of `json`.
fn enforced(kind: Kind, json: &Value, leaf: &Leaf, detail: &Detail) -> FieldRules {
    let with = |value: Value| {
        let mut json = json.clone();
        *json.pointer_mut(&leaf.pointer).unwrap() = value;
        Spec::parse(kind, &json).unwrap_or_else(|error| panic!("{kind}: {error}"))
    };
    let is_refused = |old: &Spec, new: &Spec| {
        let mut faults = Vec::new();
        new.check_change(old, detail, &mut faults);
        !faults.is_empty()
    };
    let (first, second) = (with(json.pointer(&leaf.pointer).unwrap().clone()), with(leaf.other.clone()));
    let mut rules = FieldRules { is_immutable: is_refused(&first, &second), ..FieldRules::default() };
    rules.only_grows = !rules.is_immutable && is_refused(&second, &first);
    let pointer = format!("/spec{}", leaf.pointer);
    // A field that allows several kinds tells them apart by the collection.
    for row in Kind::table().iter().filter(|_| leaf.other == "b") {
        let spec = with(json!(format!("{}/a", row.collection)));
        for link in spec.links().into_iter().filter(|link| link.pointer == pointer) {
            rules.targets.insert(link.kind.info().name.to_owned());
            rules.is_immutable |= link.mutability == Mutability::Immutable;
            rules.is_exclusive |= link.exclusive;
        }
    }
    rules
}

#[test]
fn schema_extensions_match_the_enforced_rules() {
    // A host's zone is immutable once the host has connected.
    let connected = World::new().get(&Urn::global(Kind::Host, "h1")).detail.clone();
    let mut references = 0;
    for kind in Kind::table().iter().map(|row| row.kind) {
        let mut leaves = Vec::new();
        let json = sample(fields::inlined_schema(kind).unwrap(), "", FieldRules::default(), &mut leaves);
        let detail = if kind == Kind::Host { &connected } else { &Detail::None };
        for leaf in &leaves {
            let rules = enforced(kind, &json, leaf, detail);
            assert_eq!(leaf.declared, rules, "{kind} {}: declared (left) and enforced (right)", leaf.pointer);
            let orders = rules.targets.iter().filter_map(|name| Kind::from_word(name)?.export().order());
            // The import handles the cycles between security groups and rules, and instances need not exist when they are named.
            if let Some(own) = kind.export().order().filter(|_| rules.targets.len() == 1) {
                assert!(
                    orders.max() < Some(own),
                    "{kind} {} refers to a kind that is imported later",
                    leaf.pointer
                );
            }
            references += usize::from(!rules.targets.is_empty());
        }
    }
    assert!(references >= 25, "only {references} references were found");
}
