//! The `deletion_protection` attribute, which maps to an extension.
//!
//! Invariants: the extension appears in `extensions` only if the configuration sets it there, so the two attributes never undo each
//! other. A plan that deletes or replaces a protected resource fails, so that no apply stops half-way.

use rempart_api::protection::{DELETION_PROTECTION, KINDS, ON};
use rempart_api::{Kind, StringMap, Urn};
use serde_json::Value as Json;

use crate::diagnostics::{at, error, full_name};
use crate::protocol::Diagnostic;
use crate::schema::{Attribute, Presence, Type};
use crate::value::{Object, Value};

/// Name of the attribute.
pub const ATTRIBUTE: &str = "deletion_protection";

/// Returns the attribute, if resources of this kind can be protected.
pub fn attribute(kind: Kind) -> Option<Attribute> {
    let description = "Makes the server refuse to delete the resource, and fails any plan that would destroy or replace it. \
        If omitted, the present setting stays.";
    KINDS
        .contains(&kind)
        .then(|| Attribute::provider_only(ATTRIBUTE, Type::Bool, Presence::Defaulted, description))
}

/// Returns the extension's value in the `extensions` attribute.
fn extension(attributes: &Object) -> &Value {
    match attributes.get("extensions") {
        Some(Value::Object(extensions)) => extensions.get(DELETION_PROTECTION).unwrap_or(&Value::Null),
        Some(Value::Unknown) => &Value::Unknown,
        _ => &Value::Null,
    }
}

/// Returns an error if the configuration sets both the attribute and the extension.
pub fn validate(config: &Object) -> Option<Diagnostic> {
    let is_set = matches!(config.get(ATTRIBUTE), Some(Value::Bool(_)));
    (is_set && extension(config).text().is_some()).then(|| {
        let summary = format!("{ATTRIBUTE} and the extension {DELETION_PROTECTION} are mutually exclusive");
        at(ATTRIBUTE, error(summary, "Remove the extension."))
    })
}

/// Returns the planned value if the configuration omits the attribute.
pub fn omitted_value(before: &Value, config: &Object, is_new: bool) -> Value {
    match extension(config) {
        Value::Unknown => Value::Unknown,
        Value::Text(text) if text == ON => Value::Bool(true),
        // Only a configuration that says so removes protection, which someone may have set outside it.
        Value::Null if !is_new => before.clone(),
        _ => Value::Bool(false),
    }
}

/// Returns whether the resource with this state is protected.
pub fn is_protected(state: &Object) -> bool {
    state.get(ATTRIBUTE) == Some(&Value::Bool(true))
}

/// Adds the extension to the PUT body of a protected resource.
pub fn add_to(planned: &Object, body: &mut Json) {
    if is_protected(planned) {
        body["extensions"][DELETION_PROTECTION] = ON.into();
    }
}

/// Removes the extension from the server's `extensions`, unless `known` lists it.
pub fn hide(kind: Kind, known: &Object, extensions: &mut Option<StringMap>) {
    if let Some(extensions) = extensions
        && KINDS.contains(&kind)
        && *extension(known) == Value::Null
    {
        extensions.remove(DELETION_PROTECTION);
    }
}

/// Returns the error for deleting a protected resource.
pub fn deletion_error(urn: &Urn) -> Diagnostic {
    let detail = format!(
        "To destroy it, first apply {ATTRIBUTE} = false. To keep it without managing it, use terraform state rm. To rename its \
         resource block, use a moved block."
    );
    error(format!("Cannot destroy {}: it has deletion protection", full_name(urn)), detail)
}

/// Returns the error for replacing a protected resource.
pub fn replacement_error(urn: &Urn) -> Diagnostic {
    let detail = format!(
        "To replace it, first apply {ATTRIBUTE} = false without the change that replaces it. If it is tainted, run terraform \
         untaint before that."
    );
    error(format!("Cannot replace {}: it has deletion protection", full_name(urn)), detail)
}
