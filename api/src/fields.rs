//! The schemas of specs and statuses, the rules that they declare, and the detection of unknown fields.
//!
//! The API ignores unknown fields, so that newer clients work with older servers. A misspelt field would be dropped silently by the
//! same rule, so the API warns about it and `rempart apply` fails. Inside a firewall rule, the API refuses it.

mod rules;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Kind;
pub(crate) use rules::References;
// These serve the model, and are not part of the released interface.
#[doc(hidden)]
pub use rules::{FieldRules, Link, LinkStrength, Mutability, Secrecy};

/// Schema extension of a spec field: `true` if an update cannot change it.
pub const IMMUTABLE: &str = "x-immutable";

/// Schema extension of a numeric spec field: `true` if an update cannot decrease it.
pub const ONLY_GROWS: &str = "x-only-grows";

/// Schema extension of a reference or a list of references: the kinds (`metadata.kind`) that it may name.
pub const REFERENCE: &str = "x-reference";

/// Schema extension next to [`REFERENCE`]: `true` if the target can have only one user.
pub const EXCLUSIVE: &str = "x-exclusive";

/// Schema extension of a secret spec field: its [`Secrecy`].
pub const SECRET: &str = "x-secret";

/// Member of a status: the secret fields that are set, but are shown only to those who may change the resource.
pub const WITHHELD_FIELDS: &str = "withheldFields";

/// Returns the secret fields of a kind's spec.
pub fn secrets(kind: Kind) -> impl Iterator<Item = (&'static str, Secrecy)> {
    let fields =
        inlined_schema(kind).and_then(|schema| schema["properties"].as_object()).into_iter().flatten();
    fields.filter_map(|(name, field)| Some((name.as_str(), Secrecy::deserialize(&field[SECRET]).ok()?)))
}

/// Returns the secrecy of the spec fields of this name, in any kind. Workflows name their options after the fields.
pub fn secrecy(name: &str) -> Option<Secrecy> {
    Kind::stored().flat_map(secrets).find_map(|(secret, secrecy)| (secret == name).then_some(secrecy))
}

impl crate::ResourceView {
    /// Returns whether the resource has a value for a spec field that the caller may not see.
    pub fn withholds(&self, field: &str) -> bool {
        let withheld = self.status.as_ref().and_then(|status| status[WITHHELD_FIELDS].as_array());
        withheld.is_some_and(|fields| fields.iter().any(|name| name == field))
    }
}

/// Returns the JSON Schema of a kind's spec.
pub fn schema(kind: Kind, generator: &mut SchemaGenerator) -> Schema {
    kind.spec_schema(generator)
}

/// Returns the JSON Schema of a kind's status; `None` if the kind has no state.
pub fn status_schema(kind: Kind, generator: &mut SchemaGenerator) -> Option<Schema> {
    kind.status_schema(generator)
}

/// A field that the kind's spec does not define.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnknownField {
    /// JSON Pointer to the field, relative to the spec: `/rules/0/sourceRefs`.
    pub pointer: String,
    /// The most similar known field.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub nearest: Option<String>,
}

impl std::fmt::Display for UnknownField {
    /// Formats as `unknown field spec.rules[0].sourceRefs; did you mean "sourceRef"?`
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("unknown field spec")?;
        for segment in self.pointer.split('/').skip(1) {
            match segment.parse::<usize>() {
                Ok(position) => write!(to, "[{position}]")?,
                Err(_) => write!(to, ".{}", segment.replace("~1", "/").replace("~0", "~"))?,
            }
        }
        match &self.nearest {
            Some(nearest) => write!(to, "; did you mean {nearest:?}?"),
            None => Ok(()),
        }
    }
}

/// Returns the schema of a kind's spec with all definitions inlined.
pub fn inlined_schema(kind: Kind) -> Option<&'static Value> {
    static SCHEMAS: OnceLock<BTreeMap<Kind, Value>> = OnceLock::new();
    let schemas = SCHEMAS.get_or_init(|| {
        let settings = SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
        let schema = |row: &crate::KindInfo| {
            (row.kind, schema(row.kind, &mut SchemaGenerator::new(settings.clone())).to_value())
        };
        Kind::stored().map(Kind::info).map(schema).collect()
    });
    schemas.get(&kind)
}

/// Returns the fields of `spec` that `kind` does not define. Null counts as absent.
pub fn unknown(kind: Kind, spec: &Value) -> Vec<UnknownField> {
    let mut found = Vec::new();
    if let Some(schema) = inlined_schema(kind) {
        collect_unknown(schema, spec, "", &mut found);
    }
    found
}

impl UnknownField {
    /// Returns whether the field is inside a rule of `kind`: a firewall rule, or the scope of a role assignment. Such a field is
    /// refused, because an omitted part of a rule allows everything.
    pub fn is_in_rule(&self, kind: Kind) -> bool {
        match kind {
            Kind::SecurityGroupRule => true,
            Kind::SecurityGroup => self.pointer.starts_with("/rules/"),
            Kind::RoleAssignment => self.pointer.starts_with("/scopes/"),
            _ => false,
        }
    }
}

/// Returns the minimum and maximum of the number at `pointer` in a spec.
pub fn bounds(kind: Kind, pointer: &str) -> Option<(u64, u64)> {
    let mut schema = inlined_schema(kind)?;
    for segment in pointer.split('/').skip(1) {
        let child_schema =
            |choice: &&'static Value| choice["properties"].get(segment).or_else(|| choice.get("items"));
        schema = alternatives(schema).iter().find_map(child_schema)?;
    }
    let numbers = alternatives(schema);
    let bound = |name: &str| numbers.iter().find_map(|choice| choice[name].as_u64());
    Some((bound("minimum")?, bound("maximum")?))
}

fn collect_unknown(schema: &Value, input: &Value, at: &str, found: &mut Vec<UnknownField>) {
    let choices = alternatives(schema);
    match input {
        Value::Array(items) => {
            let Some(item_schema) = choices.iter().find_map(|choice| choice.get("items")) else { return };
            for (position, item) in items.iter().enumerate() {
                collect_unknown(item_schema, item, &format!("{at}/{position}"), found);
            }
        }
        Value::Object(members) => {
            let known: Vec<_> =
                choices.iter().filter_map(|choice| choice["properties"].as_object()).collect();
            let is_map = |choice: &&Value| {
                choice.get("additionalProperties").is_some_and(|more| more != &Value::Bool(false))
            };
            // A map accepts any key, as does a schema without properties.
            if known.is_empty() || choices.iter().any(is_map) {
                return;
            }
            for (name, value) in members.iter().filter(|(_, value)| !value.is_null()) {
                let at =
                    format!("{at}/{}", crate::abridge::value(name).replace('~', "~0").replace('/', "~1"));
                match known.iter().find_map(|known| known.get(name)) {
                    Some(schema) => collect_unknown(schema, value, &at, found),
                    None => {
                        let names = known.iter().flat_map(|known| known.keys()).map(String::as_str);
                        let suggests = found.len() < MAX_SUGGESTIONS;
                        let nearest = suggests.then(|| nearest(name, names)).flatten().map(str::to_owned);
                        found.push(UnknownField { pointer: at, nearest });
                    }
                }
            }
        }
        _ => {}
    }
}

/// Returns a schema and its alternatives.
pub(crate) fn alternatives(schema: &Value) -> Vec<&Value> {
    let offered = ["anyOf", "oneOf", "allOf"].into_iter().filter_map(|word| schema[word].as_array());
    [schema].into_iter().chain(offered.flatten().flat_map(alternatives)).collect()
}

/// Minimum similarity for a suggestion.
const MIN_SIMILARITY: f64 = 0.8;

/// Length in bytes beyond which a word is not a misspelling of any kind, field or column.
const MAX_MISSPELLING_BYTES: usize = 64;

/// Number of unknown fields in a spec that get a suggestion. Each one costs a comparison with every known field.
const MAX_SUGGESTIONS: usize = 32;

/// Returns the entry of `words` that `word` is most likely a misspelling of.
pub fn nearest<'a>(word: &str, words: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    if word.len() > MAX_MISSPELLING_BYTES {
        return None;
    }
    let word = word.to_lowercase();
    let likeness = |other: &str| strsim::jaro_winkler(&word, &other.to_lowercase());
    let rated =
        words.map(|other| (likeness(other), other)).filter(|(likeness, _)| *likeness >= MIN_SIMILARITY);
    rated.max_by(|one, other| one.0.total_cmp(&other.0)).map(|(_, other)| other)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(kind: Kind, spec: &Value, expected: &[(&str, Option<&str>)]) {
        let found = unknown(kind, spec);
        let found: Vec<_> = found.iter().map(|one| (one.pointer.as_str(), one.nearest.as_deref())).collect();
        assert_eq!(found, expected, "{kind}: {spec}");
    }

    #[test]
    fn misspelt_fields_get_suggestions_at_any_depth() {
        let instance = json!({
            "skuRef": { "resource": "skus/a", "tenant": "t" }, "zone": "a", "userdata": "x", "sshKey": ["k"],
            "bootVolume": { "deviceRef": "b", "typ": "virtio" }, "dataVolumes": [{ "device": "c" }], "primaryNicRef": null,
        });
        let found = [
            ("/bootVolume/typ", Some("type")),
            ("/dataVolumes/0/device", Some("deviceRef")),
            ("/sshKey", Some("sshKeys")),
            ("/userdata", Some("userData")),
        ];
        let mut sorted = unknown(Kind::Instance, &instance);
        sorted.sort_by(|one, other| one.pointer.cmp(&other.pointer));
        let sorted: Vec<_> =
            sorted.iter().map(|one| (one.pointer.as_str(), one.nearest.as_deref())).collect();
        assert_eq!(sorted, found);
        check(Kind::Tenant, &json!({ "owners": ["a"], "suspend": true }), &[("/suspend", Some("suspended"))]);
        check(
            Kind::Tenant,
            &json!({ "owners": [], "quota": { "vcpu": 1 } }),
            &[("/quota/vcpu", Some("vCPU"))],
        );
        check(
            Kind::BlockStorage,
            &json!({ "size": 1, "qqq": 1 }),
            &[("/qqq", None), ("/size", Some("sizeGB"))],
        );
        let rule = json!({ "direction": "ingress", "ports": { "from": 1, "until": 2 }, "sourceRefs": ["x"] });
        check(
            Kind::SecurityGroup,
            &json!({ "rules": [{ "direction": "egress" }, rule] }),
            &[("/rules/1/ports/until", None), ("/rules/1/sourceRefs", Some("sourceRef"))],
        );
    }

    #[test]
    fn free_form_maps_and_nulls_are_ignored() {
        check(Kind::Workspace, &json!({ "any": { "thing": 1 } }), &[]);
        let rule = json!({ "direction": "egress", "annotations": { "any": "thing" }, "unknown": null });
        check(Kind::SecurityGroupRule, &rule, &[]);
        check(Kind::Instance, &json!("no object"), &[]);
    }

    #[test]
    fn numbers_have_the_bounds_of_their_field() {
        assert_eq!(bounds(Kind::BlockStorage, "/sizeGB"), Some((1, 1_000_000)));
        assert_eq!(bounds(Kind::SecurityGroup, "/rules/0/ports/from"), Some((1, 65_535)));
        assert_eq!(bounds(Kind::BlockStorage, "/skuRef"), None);
        assert_eq!(bounds(Kind::BlockStorage, "/none"), None);
    }

    #[test]
    fn unknown_field_displays_as_a_dotted_path() {
        let display = |pointer: &str, nearest: Option<&str>| {
            UnknownField { pointer: pointer.to_owned(), nearest: nearest.map(str::to_owned) }.to_string()
        };
        assert_eq!(display("/rules/0/a~1b", None), "unknown field spec.rules[0].a/b");
        assert_eq!(display("/x", Some("y")), "unknown field spec.x; did you mean \"y\"?");
    }
}
