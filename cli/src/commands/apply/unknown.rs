//! Detects unknown fields. The API ignores them, so a misspelt field would be dropped silently, leaving an instance without its user
//! data or a rule open to all sources.

use rempart_api::{Kind, fields};
use serde_json::{Map, Value};

/// Valid top-level fields. The last two are conventions of other clouds, and harmless.
const TOP_LEVEL_FIELDS: [&str; 8] =
    ["labels", "annotations", "extensions", "metadata", "spec", "status", "kind", "apiVersion"];

/// Metadata fields that the API writes and the CLI accepts.
const METADATA: [&str; 14] = [
    "name",
    "kind",
    "tenant",
    "workspace",
    "network",
    "region",
    "ref",
    "resourceVersion",
    "apiVersion",
    "provider",
    "resource",
    "verb",
    "createdAt",
    "lastModifiedAt",
];

/// An unknown field: its message, and its JSON pointer if it is in the spec.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnknownField {
    pub(super) message: String,
    pub(super) pointer: Option<String>,
}

/// Returns all unknown fields of a document that defines a resource of `kind`.
pub(super) fn fields(kind: Kind, document: &Map<String, Value>) -> Vec<UnknownField> {
    let mut found = unknown_members("", document, &TOP_LEVEL_FIELDS);
    if let Some(metadata) = document.get("metadata").and_then(Value::as_object) {
        found.extend(unknown_in_metadata(metadata));
    }
    if let Some(spec) = document.get("spec") {
        found.extend(
            fields::unknown(kind, spec)
                .into_iter()
                .map(|field| UnknownField { message: field.to_string(), pointer: Some(field.pointer) }),
        );
    }
    found
}

pub(super) fn unknown_in_metadata(metadata: &Map<String, Value>) -> Vec<UnknownField> {
    unknown_members("metadata.", metadata, &METADATA)
}

fn unknown_members(prefix: &str, members: &Map<String, Value>, known: &[&str]) -> Vec<UnknownField> {
    let unknown = members.iter().filter(|(name, value)| !known.contains(&name.as_str()) && !value.is_null());
    let to_field = |(name, _): (&String, _)| {
        let advice = match name.as_str() {
            // Kubernetes puts these inside metadata.
            "labels" | "annotations" => format!("; {name} belong next to metadata, not inside it"),
            "deletedAt" => return None,
            _ => fields::nearest(name, known.iter().copied())
                .map(|nearest| format!("; did you mean {nearest:?}?"))
                .unwrap_or_default(),
        };
        Some(UnknownField { message: format!("unknown field {prefix}{name}{advice}"), pointer: None })
    };
    unknown.filter_map(to_field).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn misspelt_fields_are_detected_at_any_level() {
        let found = |document: Value| {
            let found = fields(Kind::Instance, document.as_object().unwrap());
            found.into_iter().map(|unknown| unknown.message).collect::<Vec<_>>().join("\n")
        };
        let valid = json!({
            "apiVersion": "v1", "kind": "instance", "labels": { "any": "thing" }, "annotations": null, "status": { "any": 1 },
            "metadata": { "name": "x", "ref": "r", "deletedAt": "t", "resourceVersion": 3, "verb": "get" },
            "spec": { "zone": "a", "userData": "x" },
        });
        assert_eq!(found(valid), "");
        for (document, expected) in [
            (
                json!({ "spec": { "userdata": "x" } }),
                "unknown field spec.userdata; did you mean \"userData\"?",
            ),
            (json!({ "label": {} }), "unknown field label; did you mean \"labels\"?"),
            (json!({ "specs": {} }), "did you mean \"spec\"?"),
            (
                json!({ "metadata": { "labels": {} } }),
                "metadata.labels; labels belong next to metadata, not inside it",
            ),
            (json!({ "metadata": { "worksapce": "w" } }), "did you mean \"workspace\"?"),
        ] {
            let message = found(document);
            assert!(message.contains(expected), "{message}");
        }
    }
}
