//! Conversion between Terraform values and API JSON, and semantic equality of values.
//!
//! Invariant: equivalent values keep their spelling, so plans show no spurious changes. Null, empty and absent are equal; so are the
//! name, path and URN forms of a reference, and all spellings of a CIDR block or address.

use std::net::IpAddr;

use rempart_api::{Provider, Urn};
use serde_json::{Map, Value as Json};

use crate::schema::{Attribute, Type};
use crate::value::{Object, Value};

/// Converts an object to API JSON, omitting null and unknown values.
pub fn to_api(attributes: &[Attribute], object: &Object) -> Map<String, Json> {
    let mapped = attributes.iter().filter(|one| !one.member.is_empty());
    let members =
        mapped.filter_map(|one| Some((one.member.clone(), json(&one.kind, object.get(&one.name)?)?)));
    members.collect()
}

fn json(kind: &Type, value: &Value) -> Option<Json> {
    Some(match (kind, value) {
        (_, Value::Unknown | Value::Null) => return None,
        (Type::Object(attributes), Value::Object(object)) => to_api(attributes, object).into(),
        (Type::List(item), Value::List(items)) => {
            items.iter().filter_map(|value| json(item, value)).collect()
        }
        (_, Value::Object(members)) => {
            let members =
                members.iter().filter_map(|(name, value)| Some((name.clone(), json(&Type::Text, value)?)));
            Json::Object(members.collect())
        }
        (_, Value::List(items)) => items.iter().filter_map(|value| json(&Type::Text, value)).collect(),
        (_, Value::Bool(bool)) => Json::Bool(*bool),
        (_, Value::Number(number)) => Json::Number(number.clone()),
        (_, Value::Text(text)) => Json::String(text.clone()),
    })
}

/// Adds the members of `stored` that this provider does not know to `written`, so that an update keeps what a newer server has added.
/// An item of a list keeps them while its known members are unchanged.
pub fn keep_unknown(kind: &Type, stored: &Json, written: &mut Json, from: &Urn) {
    match (kind, stored, written) {
        (Type::Object(attributes), Json::Object(stored), Json::Object(written)) => {
            for (member, old) in stored {
                match attributes.iter().find(|one| one.member == *member) {
                    Some(known) => {
                        if let Some(new) = written.get_mut(member) {
                            keep_unknown(&known.kind, old, new, from);
                        }
                    }
                    None => {
                        written.entry(member).or_insert_with(|| old.clone());
                    }
                }
            }
        }
        (Type::List(item), Json::Array(stored), Json::Array(written)) if !item.nested().is_empty() => {
            let mut unmatched: Vec<(Value, &Json)> =
                stored.iter().map(|old| (value(item, old), old)).collect();
            for new in written {
                let known = value(item, new);
                if let Some(at) = unmatched.iter().position(|(old, _)| is_same(item, old, &known, from)) {
                    keep_unknown(item, unmatched.remove(at).1, new, from);
                }
            }
        }
        _ => {}
    }
}

/// Converts API JSON to a Terraform object with every attribute that the API knows.
pub fn from_api(attributes: &[Attribute], json: &Json) -> Object {
    let known = attributes.iter().filter(|one| !one.member.is_empty());
    known.map(|one| (one.name.clone(), value(&one.kind, &json[&one.member]))).collect()
}

/// Fits an object from another provider version to `attributes`, at every depth: missing attributes become null, and unknown ones are
/// dropped.
pub fn upgrade(attributes: &[Attribute], mut stored: Object) -> Object {
    fn upgrade_value(kind: &Type, stored: Value) -> Value {
        match (kind, stored) {
            (Type::Object(attributes), Value::Object(object)) => Value::Object(upgrade(attributes, object)),
            (Type::List(kind), Value::List(items)) => {
                Value::List(items.into_iter().map(|item| upgrade_value(kind, item)).collect())
            }
            (_, other) => other,
        }
    }
    let upgraded = |one: &Attribute| {
        (one.name.clone(), upgrade_value(&one.kind, stored.remove(&one.name).unwrap_or_default()))
    };
    attributes.iter().map(upgraded).collect()
}

/// Converts one API value to a Terraform value.
pub fn value(kind: &Type, json: &Json) -> Value {
    match (kind, json) {
        (Type::Reference, Json::Object(reference)) => {
            // Fold the reference's qualifiers into its path.
            let member_text = |member: &str| reference.get(member).and_then(Json::as_str);
            let resource = member_text("resource").unwrap_or_default();
            match (member_text("tenant"), member_text("workspace")) {
                (Some(tenant), None) if !resource.starts_with("tenants/") => {
                    Value::Text(format!("tenants/{tenant}/{resource}"))
                }
                (Some(tenant), Some(workspace)) if !resource.starts_with("tenants/") => {
                    Value::Text(format!("tenants/{tenant}/workspaces/{workspace}/{resource}"))
                }
                _ => Value::from(resource),
            }
        }
        (Type::Object(attributes), Json::Object(_)) => Value::Object(from_api(attributes, json)),
        (Type::List(item), Json::Array(items)) => {
            Value::List(items.iter().map(|one| value(item, one)).collect())
        }
        (_, other) => Value::from(other.clone()),
    }
}

/// Returns whether two values are equivalent. References are resolved relative to `from`.
pub fn is_same(kind: &Type, one: &Value, other: &Value, from: &Urn) -> bool {
    // In a map, a key has a meaning even if its text is empty.
    let is_empty = |value: &Value| match (kind, value) {
        (Type::Map, Value::Object(entries)) => entries.values().all(|entry| *entry == Value::Null),
        _ => value.is_empty(),
    };
    if one == other || (is_empty(one) && is_empty(other)) {
        return true;
    }
    match (kind, one, other) {
        (Type::Reference, Value::Text(one), Value::Text(other)) => same_target(one, other, from),
        (Type::Text, Value::Text(one), Value::Text(other)) => {
            address(one).is_some_and(|address_of_one| Some(address_of_one) == address(other))
        }
        (Type::List(item), Value::List(one), Value::List(other)) => {
            one.len() == other.len()
                && one.iter().zip(other).all(|(one, other)| is_same(item, one, other, from))
        }
        (Type::Object(attributes), Value::Object(one), Value::Object(other)) => {
            attributes.iter().all(|attribute| {
                let [one, other] =
                    [one, other].map(|object| object.get(&attribute.name).unwrap_or(&Value::Null));
                is_same(&attribute.kind, one, other, from)
            })
        }
        (_, Value::Number(one), Value::Number(other)) => one.as_f64() == other.as_f64(),
        _ => false,
    }
}

/// Returns `found`, keeping the spelling of `known` wherever the two are equivalent.
pub fn keep_spelling(kind: &Type, known: &Value, found: Value, from: &Urn) -> Value {
    if known.is_known() && is_same(kind, known, &found, from) {
        return known.clone();
    }
    match (kind, known, found) {
        (Type::Object(attributes), Value::Object(known), Value::Object(mut found)) => {
            for attribute in attributes {
                if let (Some(known), Some(slot)) =
                    (known.get(&attribute.name), found.get_mut(&attribute.name))
                {
                    *slot = keep_spelling(&attribute.kind, known, std::mem::take(slot), from);
                }
            }
            Value::Object(found)
        }
        (Type::List(item), Value::List(known), Value::List(found)) if known.len() == found.len() => {
            let pairs = known.iter().zip(found);
            Value::List(pairs.map(|(known, found)| keep_spelling(item, known, found, from)).collect())
        }
        (_, _, found) => found,
    }
}

/// Returns whether `chain` consists of certificates from `file`. The server stores only the chain of an upload, in order.
pub fn is_chain_from(file: &Value, chain: &Value) -> bool {
    let [file, chain] =
        [file, chain].map(|value| value.text().unwrap_or_default().replace(char::is_whitespace, ""));
    chain.starts_with("-----BEGINCERTIFICATE-----")
        && chain.split_inclusive("-----ENDCERTIFICATE-----").all(|block| file.contains(block))
}

/// Splits a reference into its explicit tenant, workspace, network and collection, and its name.
fn parts(reference: &str) -> ([Option<&str>; 4], &str) {
    let mut segments: Vec<&str> = reference.split('/').collect();
    if let [provider, version, _, ..] = segments[..]
        && Provider::from_name(provider).is_some_and(|provider| provider.version() == version)
    {
        segments.drain(..2);
    }
    let name = segments.pop().unwrap_or_default();
    let collection = segments.pop();
    let mut explicit = [None, None, None, collection];
    for pair in segments.chunks(2) {
        let index = ["tenants", "workspaces", "networks"].iter().position(|scope| *scope == pair[0]);
        if let (Some(index), Some(value)) = (index, pair.get(1)) {
            explicit[index] = Some(*value);
        }
    }
    (explicit, name)
}

fn same_target(one: &str, other: &str, from: &Urn) -> bool {
    let ((one, name), (other, other_name)) = (parts(one), parts(other));
    // An omitted segment defaults to that of the referring resource.
    let own = [Some(from.tenant()), Some(from.workspace()), Some(from.network()), None];
    let mut levels = one.into_iter().zip(other).zip(own);
    name == other_name
        && levels.all(|level| match level {
            ((Some(one), Some(other)), _) => one == other,
            ((Some(explicit), None) | (None, Some(explicit)), own) => own.is_none_or(|own| own == explicit),
            ((None, None), _) => true,
        })
}

/// Parses an address, or a CIDR block with its host bits cleared.
fn address(text: &str) -> Option<(IpAddr, Option<u8>)> {
    let Some((address, prefix)) = text.split_once('/') else { return Some((text.parse().ok()?, None)) };
    let prefix: u8 = prefix.parse().ok()?;
    let address = match address.parse().ok()? {
        IpAddr::V4(v4) => {
            let mask = u32::MAX.checked_shl(32_u32.checked_sub(prefix.into())?).unwrap_or(0);
            IpAddr::V4((v4.to_bits() & mask).into())
        }
        IpAddr::V6(v6) => {
            let mask = u128::MAX.checked_shl(128_u32.checked_sub(prefix.into())?).unwrap_or(0);
            IpAddr::V6((v6.to_bits() & mask).into())
        }
    };
    Some((address, Some(prefix)))
}

#[cfg(test)]
mod tests {
    use rempart_api::Kind;
    use serde_json::json;

    use super::*;
    use crate::kinds::Resource;

    fn instance_urn() -> Urn {
        Urn::in_workspace(Kind::Instance, "acme", "demo", "web")
    }

    #[test]
    fn update_keeps_unknown_members_but_not_removed_ones() {
        let spec = Type::Object(Resource::by_type_name("rempart_security_group").unwrap().spec.clone());
        let stored = json!({ "logging": true, "rules": [
            { "direction": "egress", "action": "deny" },
            { "direction": "ingress", "protocol": "tcp", "ports": { "from": 22, "step": 2 }, "action": "deny" },
        ], "ruleRefs": ["old"] });
        let mut written = json!({ "rules": [
            { "direction": "ingress", "protocol": "udp" },
            { "direction": "ingress", "protocol": "tcp", "ports": { "from": 22 } },
        ] });
        keep_unknown(&spec, &stored, &mut written, &instance_urn());
        let rules = json!([{ "direction": "ingress", "protocol": "udp" }, stored["rules"][1]]);
        assert_eq!(written, json!({ "logging": true, "rules": rules }));
    }

    #[test]
    fn name_path_and_urn_references_are_equivalent() {
        let same = |one: &str, other: &str| {
            let both = [same_target(one, other, &instance_urn()), same_target(other, one, &instance_urn())];
            assert_eq!(both[0], both[1], "{one} {other}");
            both[0]
        };
        let urn = "seca.storage/v1/tenants/acme/workspaces/demo/block-storages/disk";
        for name in ["disk", "block-storages/disk", "workspaces/demo/block-storages/disk", urn] {
            assert!(same(name, urn), "{name}");
        }
        assert!(same("images/debian", "seca.storage/v1/tenants/acme/images/debian"), "not in the workspace");
        for other in [
            "disk-2",
            "nics/disk",
            "workspaces/prod/block-storages/disk",
            "tenants/public/workspaces/demo/block-storages/disk",
        ] {
            assert!(!same(other, urn), "{other}");
        }
    }

    #[test]
    fn map_with_an_empty_text_differs_from_no_map() {
        let is_absent = |map| is_same(&Type::Map, &Value::from(map), &Value::Null, &instance_urn());
        assert_eq!([json!({}), json!({ "flag": "" })].map(is_absent), [true, false]);
    }

    #[test]
    fn equivalent_values_keep_their_spelling() {
        let resource = Resource::by_type_name("rempart_instance").unwrap();
        let known = json!({
            "sku_ref": "DXS", "zone": "a", "boot_volume": { "device_ref": "disk", "type": null }, "data_volumes": [],
            "ssh_keys": ["k"], "security_group_ref": "old",
        });
        let found = json!({
            "skuRef": { "resource": "skus/DXS" }, "zone": "a", "sshKeys": ["k", "l"],
            "bootVolume": { "deviceRef": { "resource": "disk", "tenant": "acme", "workspace": "demo" } },
            "securityGroupRef": { "resource": "new" },
        });
        let Value::Object(known) = Value::from(known) else { panic!("an object") };
        let found = from_api(&resource.spec, &found);
        let kept = |name: &str| {
            let attribute = resource.spec.iter().find(|one| one.name == name).unwrap();
            keep_spelling(
                &attribute.kind,
                known.get(name).unwrap_or(&Value::Null),
                found[name].clone(),
                &instance_urn(),
            )
        };
        for name in ["sku_ref", "zone", "boot_volume", "data_volumes"] {
            assert_eq!(kept(name), known[name], "{name}");
        }
        assert_eq!(kept("ssh_keys"), Value::from(json!(["k", "l"])));
        assert_eq!(kept("security_group_ref"), Value::from("new"));
        assert_eq!(kept("user_data"), Value::Null);
        let sent = Json::Object(to_api(&resource.spec, &known));
        assert_eq!(sent["bootVolume"], json!({ "deviceRef": "disk" }), "null fields are omitted");
    }

    #[test]
    fn cidr_and_address_spellings_are_equivalent() {
        let same = |one: &str, other: &str| is_same(&Type::Text, &one.into(), &other.into(), &instance_urn());
        assert!(
            same("10.0.0.7/16", "10.0.0.0/16") && same("FD00::/64", "fd00:0::1/64") && same("::1", "0::1")
        );
        assert!(same("0.0.0.0/0", "1.2.3.4/0"));
        for (one, other) in [("10.0.0.0/16", "10.0.0.0/17"), ("a", "A"), ("10.0.0.0/99", "10.0.0.1/99")] {
            assert!(!same(one, other), "{one} {other}");
        }
    }
}
