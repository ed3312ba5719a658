//! Planning a resource: its new state, and the attributes that force replacement.
//!
//! Invariants: a configured value is planned as written, or in its prior spelling if that is equivalent. `id` is known before
//! creation, so that the plans of dependent resources are complete.

use rempart_api::backup::RESTORED_FROM;
use rempart_api::snapshot::COPIED_FROM;
use rempart_api::{Kind, Urn};

use crate::convert::is_same;
use crate::data::SHARED_TENANT;
use crate::diagnostics::{at, error, path};
use crate::extra_attributes::omitted_value;
use crate::kinds::{ASSIGNED, DERIVED, Resource};
use crate::protocol::{AttributePath, Diagnostic};
use crate::schema::{Attribute, Mutability, Presence, Type};
use crate::session::Session;
use crate::value::{Object, Value};
use crate::{first_boot, restored, ssh_keys};

/// The plan for one resource.
#[derive(Debug, Default, PartialEq)]
pub struct Plan {
    /// The planned state.
    pub state: Object,
    /// Attributes that force replacement.
    pub replacing: Vec<AttributePath>,
    /// Changes that cannot be applied, each at its attribute.
    pub errors: Vec<Diagnostic>,
}

/// Returns the URN that these attributes identify, or `None` while any part is unknown.
pub fn urn_of(resource: &Resource, attributes: &Object) -> Option<Urn> {
    let part = |name: &str| attributes.get(name).map_or(Some(""), Value::text);
    let has_attribute = |name: &str| resource.identity.iter().any(|one| one.name == name);
    let segment = |name: &str| if has_attribute(name) { part(name) } else { Some("") };
    let (tenant, workspace, network) = (segment("tenant")?, segment("workspace")?, segment("network")?);
    Some(Urn::in_network(resource.kind, tenant, workspace, network, "").sibling(resource.kind, part("name")?))
}

/// Plans the change from `prior`, if any, to `config`.
///
/// # Errors
/// When the resource has no tenant or workspace.
pub fn plan(
    resource: &Resource,
    session: &Session,
    prior: Option<&Object>,
    config: &Object,
) -> Result<Plan, Vec<Diagnostic>> {
    let mut state = Object::new();
    for attribute in &resource.identity {
        let configured = config.get(&attribute.name).filter(|value| **value != Value::Null);
        let value = match configured {
            Some(configured) => configured.clone(),
            None => default_scope(resource, session, prior, attribute)?,
        };
        state.insert(attribute.name.clone(), value);
    }
    let urn = urn_of(resource, &state);
    // While the URN is unknown, relative references cannot be resolved and must match as written.
    let from = urn.clone().unwrap_or_else(|| Urn::global(resource.kind, ""));
    let mut replacing = Vec::new();
    let mut faults = Vec::new();
    for attribute in resource.attributes() {
        let name = &attribute.name;
        let before = prior.and_then(|prior| prior.get(name)).unwrap_or(&Value::Null);
        let specified = state.get(name).or_else(|| config.get(name)).cloned().unwrap_or_default();
        let value = match (attribute.presence, specified) {
            (Presence::Computed, Value::Null) => match (name.as_str(), &urn) {
                ("id", Some(urn)) => Value::Text(urn.to_string()),
                ("state", _) if prior.is_some() => Value::from("active"),
                _ if prior.is_some() => before.clone(),
                _ => Value::Unknown,
            },
            (Presence::Defaulted, Value::Null) => omitted_value(&attribute, before, config, prior.is_none()),
            (_, specified)
                if attribute.has_two_nothings() && restored::adds_only_provenance(before, &specified) =>
            {
                before.clone()
            }
            (_, Value::Null)
                if attribute.has_two_nothings() && is_same(&attribute.kind, before, &Value::Null, &from) =>
            {
                before.clone()
            }
            (_, specified)
                if *before != Value::Null
                    && specified != Value::Null
                    && is_same(&attribute.kind, before, &specified, &from) =>
            {
                before.clone()
            }
            _ if attribute.write_only => Value::Null,
            (_, specified) => specified,
        };
        let differs = prior.is_some() && !is_same(&attribute.kind, before, &value, &from);
        let is_harmless = name == "cidr" && is_assigned_cidr(prior, &value, &from)
            || name == restored::SOURCE_IMAGE
                && prior.is_some_and(|prior| restored::relabels_source(prior, &value));
        if differs && attribute.is_immutable() && !is_harmless {
            replacing.push(path(&[name]));
        }
        faults.extend(validate_change(&attribute, before, &value));
        state.insert(name.clone(), value);
    }
    ssh_keys::plan(prior, &mut state);
    if let Some(prior) = prior {
        for (requested, assigned) in ASSIGNED.into_iter().chain(DERIVED) {
            if state.contains_key(assigned) && state.get(requested) != prior.get(requested) {
                state.insert(assigned.to_owned(), Value::Unknown);
            }
        }
        replacing.extend(first_boot::replacing(prior, &state, config).into_iter().map(|name| path(&[name])));
        if resource.kind == Kind::BlockStorage && source_changes(prior, &state) {
            replacing.push(path(&["extensions"]));
        }
    }
    Ok(Plan { state, replacing, errors: faults })
}

/// Returns whether `cidr` only spells out blocks that the server chose for `prior`.
fn is_assigned_cidr(prior: Option<&Object>, cidr: &Value, from: &Urn) -> bool {
    let block = |cidr: Option<&Value>, family: &str| match cidr {
        Some(Value::Object(cidr)) => cidr.get(family).cloned().unwrap_or_default(),
        Some(Value::Unknown) => Value::Unknown,
        _ => Value::Null,
    };
    ["ipv4", "ipv6"].into_iter().all(|family| {
        let known =
            ["cidr", "assigned_cidr"].map(|name| block(prior.and_then(|prior| prior.get(name)), family));
        let planned = block(Some(cidr), family);
        is_same(&Type::Text, &known[0], &planned, from)
            || known[1] != Value::Null && is_same(&Type::Text, &known[1], &planned, from)
    })
}

/// Returns whether a volume's source snapshot or backup changes. Removing the source from the configuration is not a change.
fn source_changes(prior: &Object, planned: &Object) -> bool {
    [COPIED_FROM, RESTORED_FROM].into_iter().any(|key| {
        let [before, after] = [prior, planned].map(|volume| match volume.get("extensions") {
            Some(Value::Object(extensions)) => extensions.get(key).unwrap_or(&Value::Null),
            other => other.unwrap_or(&Value::Null),
        });
        *after != Value::Null && after != before
    })
}

/// Returns the default for an omitted tenant or workspace: the prior value, or else the provider's.
fn default_scope(
    resource: &Resource,
    session: &Session,
    prior: Option<&Object>,
    attribute: &Attribute,
) -> Result<Value, Vec<Diagnostic>> {
    let name = attribute.name.as_str();
    let own = session.default_scope(resource.kind);
    let default = match name {
        "tenant" if resource.is_sku() => SHARED_TENANT,
        "tenant" => own.tenant(),
        "workspace" => own.workspace(),
        _ => "",
    };
    if let Some(before) = prior.and_then(|prior| prior.get(name)) {
        return Ok(before.clone());
    }
    if default.is_empty() && session.client.is_none() {
        return Ok(Value::Unknown);
    }
    if default.is_empty() {
        let detail = format!(
            "Set it on the resource, in the provider's {name} argument, or in REMPART_{}.",
            name.to_uppercase()
        );
        return Err(vec![at(name, error(format!("Missing {name}"), detail))]);
    }
    Ok(Value::from(default))
}

/// Returns an error for a change that the server would certainly refuse.
fn validate_change(attribute: &Attribute, before: &Value, after: &Value) -> Option<Diagnostic> {
    let name = attribute.name.as_str();
    if let (Value::Number(before), Value::Number(after)) = (before, after)
        && attribute.mutability == Mutability::OnlyGrows
        && after.as_f64() < before.as_f64()
    {
        let detail = format!(
            "The current value is {before}, but the configuration specifies {after}. Shrinking would lose data. If the volume \
             was grown outside Terraform, set {name} = {before}. Otherwise copy the data to a new, smaller volume."
        );
        return Some(at(name, error(format!("{name} cannot be decreased"), detail)));
    }
    if name == "power_state" && after.text().is_some_and(|power| !["on", "off"].contains(&power)) {
        return Some(at(name, error("power_state must be \"on\" or \"off\"", "The default is \"on\".")));
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn session() -> Session {
        Session { client: None, tenant: Some("acme".to_owned()), workspace: Some("demo".to_owned()) }
    }

    fn planned(
        type_name: &str,
        prior: Option<&Object>,
        config: serde_json::Value,
    ) -> Result<(Object, Vec<String>), String> {
        let resource = Resource::by_type_name(type_name).unwrap();
        let config = Value::from(config).object().unwrap();
        let plan = plan(resource, &session(), prior, &config).map_err(|faults| faults[0].summary.clone())?;
        if let Some(fault) = plan.errors.first() {
            return Err(fault.summary.clone());
        }
        Ok((plan.state, plan.replacing.iter().map(|path| format!("{:?}", path.steps[0].selector)).collect()))
    }

    #[test]
    fn second_plan_is_empty_for_equivalent_values() {
        let config = json!({ "name": "disk", "size_gb": 5, "sku_ref": "skus/LE500", "labels": { "a": "b" } });
        let (mut state, _) = planned("rempart_block_storage", None, config.clone()).unwrap();
        let urn = "seca.storage/v1/tenants/acme/workspaces/demo/block-storages/disk";
        assert_eq!((state["id"].text(), &state["state"]), (Some(urn), &Value::Unknown));
        state.insert("state".to_owned(), "active".into());
        assert_eq!(
            planned("rempart_block_storage", Some(&state), config.clone()),
            Ok((state.clone(), vec![]))
        );
        let mut other = config;
        other["sku_ref"] = json!("seca.storage/v1/tenants/acme/skus/LE500");
        assert_eq!(
            planned("rempart_block_storage", Some(&state), other.clone()),
            Ok((state.clone(), vec![]))
        );
        other["labels"] = json!({ "a": "c" });
        let (changed, replacing) = planned("rempart_block_storage", Some(&state), other.clone()).unwrap();
        assert!(changed != state && replacing.is_empty(), "labels replace nothing");
        other["sku_ref"] = json!("LE5K");
        let (_, replacing) = planned("rempart_block_storage", Some(&state), other.clone()).unwrap();
        assert!(replacing.len() == 1 && replacing[0].contains("sku_ref"), "{replacing:?}");
        other["size_gb"] = json!(4);
        let less = planned("rempart_block_storage", Some(&state), other).unwrap_err();
        assert_eq!(less, "size_gb cannot be decreased");
    }

    #[test]
    fn changing_a_volume_source_forces_replacement() {
        let config = |extensions: serde_json::Value| json!({ "name": "disk", "size_gb": 5, "sku_ref": "skus/LE500", "extensions": extensions });
        let (state, _) = planned("rempart_block_storage", None, config(json!({ COPIED_FROM: "a" }))).unwrap();
        let replacing =
            |extensions| planned("rempart_block_storage", Some(&state), config(extensions)).unwrap().1.len();
        assert_eq!([json!({ COPIED_FROM: "b" }), json!({ RESTORED_FROM: "a" })].map(replacing), [1, 1]);
        assert_eq!([json!({ COPIED_FROM: "a" }), json!({}), json!(null)].map(replacing), [0, 0, 0]);
    }

    #[test]
    fn spelling_out_an_assigned_cidr_replaces_nothing() {
        let config =
            |ipv4: &str| json!({ "network": "n", "name": "s", "cidr": { "ipv4": ipv4, "ipv6": "::/64" } });
        let (mut state, _) = planned("rempart_subnet", None, config("0.0.0.0/20")).unwrap();
        state
            .insert("assigned_cidr".to_owned(), json!({ "ipv4": "10.0.0.0/20", "ipv6": "fd00::/64" }).into());
        let replacing = |ipv4| planned("rempart_subnet", Some(&state), config(ipv4)).unwrap().1.len();
        assert_eq!(["0.0.0.0/20", "10.0.0.0/20", "10.0.16.0/20", "0.0.0.0/24"].map(replacing), [0, 0, 1, 1]);
    }

    #[test]
    fn assigned_addresses_are_unknown_when_other_addresses_are_requested() {
        let config = |address: &str| json!({ "name": "n", "subnet_ref": "s", "addresses": [address] });
        let (mut state, _) = planned("rempart_nic", None, config("10.0.0.5")).unwrap();
        state.insert("assigned_addresses".to_owned(), json!(["10.0.0.5"]).into());
        let is_known = |address| {
            planned("rempart_nic", Some(&state), config(address)).unwrap().0["assigned_addresses"].is_known()
        };
        assert_eq!(["10.0.0.5", "10.0.0.6"].map(is_known), [true, false]);
    }

    #[test]
    fn instance_defaults_to_on_and_pending_state_is_awaited() {
        let config =
            json!({ "name": "web", "sku_ref": "DXS", "zone": "a", "boot_volume": { "device_ref": "disk" } });
        let (mut state, _) = planned("rempart_instance", None, config.clone()).unwrap();
        assert_eq!(state["power_state"], "on".into());
        state.insert("state".to_owned(), "pending".into());
        let (replanned, _) = planned("rempart_instance", Some(&state), config.clone()).unwrap();
        assert_eq!(replanned["state"], "active".into());
        let mut invalid = config;
        invalid["power_state"] = json!("running");
        assert!(planned("rempart_instance", None, invalid).unwrap_err().contains("\"on\" or \"off\""));
    }
}
