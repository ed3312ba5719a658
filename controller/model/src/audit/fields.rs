//! Lists the values that a request has changed, for the audit trail.
//!
//! Invariants: no secret is recorded, not even sealed, because the trail outlives it. Every controller writes the same rows, so a
//! change to this output requires a new cluster version.

use std::collections::BTreeSet;

use rempart_api::Kind;
use rempart_api::audit::FieldChange;
use rempart_api::workflow::REPLACES_ANNOTATION;
use serde_json::{Value, json};

use crate::core::object::Object;
use crate::core::state::State;
use crate::core::version::ClusterVersion;

const MAX_FIELDS: usize = 50;
const MAX_CHARACTERS: usize = 300;
/// The limit for one row's fields as JSON. Controllers copy up to 1,500 rows in one message of 16 MiB.
const MAX_BYTES: usize = 4096;

/// The kinds that grant access, whose values are recorded at their creation and deletion too.
const GRANTING: [Kind; 5] =
    [Kind::Tenant, Kind::Role, Kind::RoleAssignment, Kind::SecurityGroup, Kind::SecurityGroupRule];

/// Returns the values that differ between two versions of an object. `state` is the state after the request.
pub fn audit_fields(state: &State, before: Option<&Object>, after: Option<&Object>) -> Vec<FieldChange> {
    let is_alive = |object: &&Object| !object.is_deleting();
    let (before, after) = (before.filter(is_alive), after.filter(is_alive));
    let is_recorded = match (before, after) {
        (Some(old), Some(new)) => old.resource_version != new.resource_version || old.spec != new.spec,
        // The volume that replaces another is the only record of a rebuild's image.
        (None, Some(new)) if new.annotations.contains_key(REPLACES_ANNOTATION) => true,
        (Some(only), None) | (None, Some(only)) => GRANTING.contains(&only.urn.kind()),
        (None, None) => false,
    };
    if !is_recorded || state.core().version < ClusterVersion::WITH_AUDITED_VALUES {
        return Vec::new();
    }
    let secrets = before.into_iter().chain(after).flat_map(|object| object.spec.rules().secrets());
    let mut comparison = Comparison {
        secrets: secrets.map(|(name, _)| format!("spec.{name}")).collect(),
        changes: Vec::new(),
    };
    comparison.compare("", &document(before), &document(after));
    bounded(comparison.changes)
}

/// Replaces the changes that exceed the limits by one marker.
fn bounded(mut changes: Vec<FieldChange>) -> Vec<FieldChange> {
    let totals = changes.iter().take(MAX_FIELDS).scan(0, |total, change| {
        *total += json!(change).to_string().len();
        Some(*total)
    });
    let kept = totals.take_while(|total| *total <= MAX_BYTES).count();
    if kept < changes.len() {
        changes.truncate(kept);
        changes.push(FieldChange { field: "...".to_owned(), ..FieldChange::default() });
    }
    changes
}

fn document(object: Option<&Object>) -> Value {
    let Some(object) = object else { return Value::Null };
    json!({
        "spec": object.spec.to_json(),
        "labels": object.labels,
        "annotations": object.annotations,
        "extensions": object.extensions,
    })
}

struct Comparison {
    /// The paths of the spec's secret fields.
    secrets: Vec<String>,
    changes: Vec<FieldChange>,
}

impl Comparison {
    fn compare(&mut self, path: &str, old: &Value, new: &Value) {
        if old == new || self.changes.len() > MAX_FIELDS {
            return;
        }
        if self.is_hidden(path) {
            self.changes.push(FieldChange { field: shortened(path), hidden: true, ..FieldChange::default() });
        } else if (is_reference(old) || is_reference(new)) && !is_users_map(path) {
            self.record(path, text(old), text(new));
        } else if old.is_object() || new.is_object() {
            let keys: BTreeSet<_> =
                [old, new].into_iter().filter_map(Value::as_object).flat_map(|map| map.keys()).collect();
            for key in keys {
                let inner = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                self.compare(&inner, &old[key], &new[key]);
            }
        } else if old.is_array() || new.is_array() {
            let [old, new] = [old, new].map(|list| list.as_array().map_or(&[][..], Vec::as_slice));
            self.compare_lists(path, old, new);
        } else {
            self.record(path, text(old), text(new));
        }
    }

    /// Records an element that was edited in its place by its fields, and otherwise the elements that were removed and added.
    fn compare_lists(&mut self, path: &str, old: &[Value], new: &[Value]) {
        let differing: Vec<_> =
            old.iter().zip(new).enumerate().filter(|(_, (old, new))| old != new).collect();
        if let (true, [(position, (old, new))]) = (old.len() == new.len(), &differing[..]) {
            let has_fields = old.is_object() && !is_reference(old);
            let inner = if has_fields { format!("{path}[{position}]") } else { path.to_owned() };
            return self.compare(&inner, old, new);
        }
        let [old, new] = [old, new].map(|list| list.iter().filter_map(text).collect::<Vec<_>>());
        let [in_old, in_new] = [&old, &new].map(BTreeSet::from_iter);
        if in_old == in_new {
            return self.record(path, Some(old.join(", ")), Some(new.join(", ")));
        }
        let path = &format!("{path}[]");
        for removed in in_old.difference(&in_new) {
            self.record(path, Some((*removed).clone()), None);
        }
        for added in in_new.difference(&in_old) {
            self.record(path, None, Some((*added).clone()));
        }
    }

    /// Returns whether a path has a secret, the digest of an API key, or free text that Rempart does not interpret.
    fn is_hidden(&self, path: &str) -> bool {
        let key = path.split_once("annotations.").map(|(_, key)| key).or(path.strip_prefix("extensions."));
        self.secrets.iter().any(|secret| secret == path)
            || key.is_some_and(|key| !key.starts_with("rempart."))
            || path.ends_with("].sha256")
    }

    fn record(&mut self, path: &str, from: Option<String>, to: Option<String>) {
        if from != to {
            let [from, to] = [from, to].map(|text| text.as_deref().map(shortened));
            self.changes.push(FieldChange { field: shortened(path), from, to, hidden: false });
        }
    }
}

/// Returns whether users choose the keys at this path, so that one called `resource` makes no reference.
fn is_users_map(path: &str) -> bool {
    !path.starts_with("spec.") || path.ends_with("annotations")
}

fn is_reference(value: &Value) -> bool {
    value.as_object().is_some_and(|fields| fields.len() == 1) && value["resource"].is_string()
}

/// Formats a value on one line, without the members that [`Comparison::is_hidden`] would hide. Returns `None` if it is absent.
fn text(value: &Value) -> Option<String> {
    let nested = |value: &Value| match text(value) {
        Some(text) if value.is_object() && !is_reference(value) => format!("{{{text}}}"),
        text => text.unwrap_or_default(),
    };
    Some(match value {
        Value::Null => return None,
        Value::String(text) => text.clone(),
        Value::Object(_) if is_reference(value) => return text(&value["resource"]),
        Value::Object(fields) => {
            let shown = fields.iter().filter(|(key, _)| !["annotations", "sha256"].contains(&key.as_str()));
            // The order of a JSON object's members depends on a feature of the library.
            let sorted: BTreeSet<_> = shown.map(|(key, value)| format!("{key}: {}", nested(value))).collect();
            Vec::from_iter(sorted).join(", ")
        }
        Value::Array(items) => format!("[{}]", items.iter().map(nested).collect::<Vec<_>>().join(", ")),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    })
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(MAX_CHARACTERS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests;
