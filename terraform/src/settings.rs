//! Leaves the Rempart settings alone that a configuration does not change (`rempart_api::settings`).
//!
//! Invariant: an apply changes a setting only if its plan showed that change, even if the plan was saved long before.

use rempart_api::cd::{CD, DRIVER_CD};
use rempart_api::client::Client;
use rempart_api::failover::FAILOVER;
use rempart_api::hardware::{PROFILE, SMBIOS_UUID, WATCHDOG};
use rempart_api::workflow::ChangeAction;
use rempart_api::{Kind, ResourceView, safeguards, settings};
use serde_json::Value as Json;

use crate::diagnostics::{full_name, warning};
use crate::extra_attributes::IMPORTED;
use crate::kinds::Resource;
use crate::lifecycle::{CREATED_BY, body};
use crate::plan::{Plan, urn_of};
use crate::protocol::Diagnostic;
use crate::restored::is_provenance;
use crate::value::{Object, Value};

/// Reduces the settings in the PUT body `planned` to those that differ from `prior`. Removed ones become null.
pub fn changes(resource: &Resource, prior: &Object, mut planned: Json) -> Json {
    let mut before = body(resource, prior);
    for section in ["annotations", "extensions"] {
        before[section].as_object_mut().into_iter().for_each(|all| all.retain(|key, _| !is_provenance(key)));
    }
    settings::clear_removed(resource.kind, &before, &mut planned);
    settings::omit_unchanged(resource.kind, &before, &mut planned);
    // The mark has served its purpose once a state records the resource.
    planned["annotations"][CREATED_BY] = Json::Null;
    planned
}

/// The extensions that a configuration manages only if it names them.
const OPTIONAL_EXTENSIONS: [&str; 6] = [FAILOVER, CD, DRIVER_CD, PROFILE, WATCHDOG, SMBIOS_UUID];

/// Hides an optional extension that was set outside the state `known`, so that no plan removes it.
pub fn hide_unmanaged(known: &Object, view: &mut ResourceView) {
    let is_managed =
        |key: &str| matches!(known.get("extensions"), Some(Value::Object(all)) if all.contains_key(key));
    if let Some(extensions) = view.extensions.as_mut().filter(|_| !is_import(known)) {
        extensions.retain(|key, _| !OPTIONAL_EXTENSIONS.contains(&key.as_str()) || is_managed(key));
    }
}

/// Private state that marks an instance whose optional extensions come from its import.
pub const IMPORTED_EXTENSIONS: &[u8] = b"imported-priority";

/// Keeps the optional extensions that an import found, while the configuration has no extensions. Returns whether it does.
pub fn keep_imported_extensions(prior: Option<&Object>, private: &[u8], config: &mut Object) -> bool {
    let Some(Value::Object(found)) = prior.and_then(|prior| prior.get("extensions")) else { return false };
    let is_imported = private == IMPORTED || private.ends_with(IMPORTED_EXTENSIONS);
    let keeps = is_imported
        && OPTIONAL_EXTENSIONS.iter().any(|key| found.contains_key(*key))
        && config.get("extensions").is_none_or(|configured| *configured == Value::Null);
    if keeps {
        config.insert("extensions".to_owned(), Value::Object(found.clone()));
    }
    keeps
}

/// Returns whether `known` is the state of an import, which has only the identity of its resource.
pub fn is_import(known: &Object) -> bool {
    known.get("state").and_then(Value::text).is_none()
}

/// Returns the spec of a schedule without the sources that the server has chosen because the state `known` selects none.
pub fn without_default_sources(known: &Object, spec: &Json) -> Json {
    let selects = |name: &str| match known.get(name) {
        Some(Value::Bool(all)) => *all,
        Some(Value::List(listed)) => !listed.is_empty(),
        _ => false,
    };
    let is_chosen =
        ["all_instances", "all_volumes", "instance_refs", "block_storage_refs"].into_iter().any(selects);
    let mut spec = spec.clone();
    if !is_chosen && spec["allInstances"] == true && spec["allVolumes"] == true {
        spec["allInstances"] = Json::Null;
        spec["allVolumes"] = Json::Null;
    }
    spec
}

/// Returns a warning with the backups that the planned change of a schedule releases.
pub async fn warn_of_released_backups(
    resource: &Resource,
    client: &Client,
    prior: &Object,
    plan: &Plan,
) -> Option<Diagnostic> {
    let is_update =
        *prior != plan.state && plan.replacing.is_empty() && plan.state.values().all(Value::is_known);
    let urn = urn_of(resource, prior).filter(|urn| urn.kind() == Kind::BackupSchedule && is_update)?;
    let mut planned = body(resource, &plan.state);
    safeguards::clear_removed(urn.kind(), &body(resource, prior), &mut planned);
    let preview = client.plan_put(&urn, &planned).await.ok()?;
    let names: Vec<&str> = preview.resources(ChangeAction::Delete).map(|backup| backup.name()).collect();
    let detail = format!("Its new retention does not keep: {}.", names.join(", "));
    (!names.is_empty()).then(|| warning(format!("{} will delete backups", full_name(&urn)), detail))
}
