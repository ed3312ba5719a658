//! Deserialises client JSON, with errors that give the field, the expected value and the actual one.
//!
//! Invariants: errors never show a Rust type name, and echo only a few characters of the client's input.

use rempart_api::{Kind, Reference, fields};
use serde_json::Value;

use crate::core::message::Message;
use typed::StrictValue;

mod typed;

#[cfg(test)]
mod tests;

/// JSON that does not have the shape it should have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{pointer}: {message}")]
pub struct SpecError {
    /// JSON Pointer of the field, from the root that was given.
    pub pointer: String,
    /// The error message.
    pub message: Message,
    /// Whether the type or the value is wrong.
    pub kind: SpecErrorKind,
}

/// The class of a shape error. SECA distinguishes a wrong JSON type (400) from a disallowed value (422).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpecErrorKind {
    /// The JSON type is wrong.
    Type,
    /// The type is right, but the value is not allowed: unknown variant, out of range, or missing. Null counts as missing.
    Value,
}

/// Deserialises `json`, the object at the JSON Pointer `root` of a body.
///
/// # Errors
/// When it has another shape.
pub fn read_shape<T: serde::de::DeserializeOwned>(root: &str, json: &Value) -> Result<T, SpecError> {
    read(root, json, None)
}

/// With the `kind` of a spec, an error gives the bounds of a number, which its type does not carry.
fn read<T: serde::de::DeserializeOwned>(
    root: &str,
    json: &Value,
    kind: Option<Kind>,
) -> Result<T, SpecError> {
    serde_path_to_error::deserialize(StrictValue(json)).map_err(|error| {
        let mut below = String::new();
        for segment in error.path().iter() {
            use serde_path_to_error::Segment;
            match segment {
                Segment::Seq { index } => below.push_str(&format!("/{index}")),
                Segment::Map { key } => below.push_str(&format!("/{}", escaped(key))),
                Segment::Enum { .. } | Segment::Unknown => {}
            }
        }
        let text = error.into_inner().to_string();
        let required = |pointer| SpecError {
            pointer,
            message: message!("field.required", "is required"),
            kind: SpecErrorKind::Value,
        };
        if let Some(field) = quoted(&text, "missing field `") {
            return required(format!("{root}{below}/{}", escaped(field)));
        }
        let pointer = format!("{root}{below}");
        match json.pointer(&below) {
            Some(Value::Null) => required(pointer),
            found => SpecError {
                pointer,
                message: client_message(&text, &below, found, kind),
                kind: classify(&text, found),
            },
        }
    })
}

fn classify(text: &str, actual: Option<&Value>) -> SpecErrorKind {
    let out_of_range = |number: &serde_json::Number| {
        // Integers too large for 64 bits are parsed with an exponent.
        let huge = || number.to_string().split_once('e').is_some_and(|(_, power)| !power.starts_with('-'));
        expects_integer(text) && (number.is_i64() || number.is_u64() || huge())
    };
    match actual {
        Some(Value::String(_)) if text.starts_with("unknown variant") => SpecErrorKind::Value,
        Some(Value::Number(number)) if out_of_range(number) => SpecErrorKind::Value,
        _ => SpecErrorKind::Type,
    }
}

fn expects_integer(text: &str) -> bool {
    let expected = text.rsplit_once(", expected ").map(|(_, expected)| expected);
    expected.is_some_and(is_integer_type)
}

fn is_integer_type(expected: &str) -> bool {
    matches!(expected, "u8" | "u16" | "u32" | "u64" | "usize" | "i32" | "i64" | "isize")
}

/// Reads a client's spec. `10.0` is a whole number to JSON Schema, and some clients write it so.
pub(super) fn read_spec<T: serde::de::DeserializeOwned>(kind: Kind, json: &Value) -> Result<T, SpecError> {
    // A workspace's spec is stored as it was sent.
    match kind != Kind::Workspace && has_pointed(json) {
        true => read("/spec", &normalise_integers(json), Some(kind)),
        false => read("/spec", json, Some(kind)),
    }
}

/// Returns the integer value of a number written as `N.0`.
fn as_integer(json: &Value) -> Option<i64> {
    let Value::Number(number) = json else { return None };
    number.to_string().strip_suffix(".0")?.parse().ok()
}

fn has_pointed(json: &Value) -> bool {
    match json {
        Value::Array(items) => items.iter().any(has_pointed),
        Value::Object(members) => members.values().any(has_pointed),
        other => as_integer(other).is_some(),
    }
}

fn normalise_integers(json: &Value) -> Value {
    match json {
        Value::Array(items) => items.iter().map(normalise_integers).collect(),
        Value::Object(members) => {
            members.iter().map(|(key, value)| (key.clone(), normalise_integers(value))).collect()
        }
        other => as_integer(other).map_or_else(|| other.clone(), Value::from),
    }
}

fn escaped(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}

fn quoted<'a>(text: &'a str, before: &str) -> Option<&'a str> {
    text.strip_prefix(before)?.split('`').next()
}

/// Rewrites a serde error for clients. Uses only its `expected` suffix, since the text before it may be client input.
fn client_message(text: &str, field: &str, actual: Option<&Value>, kind: Option<Kind>) -> Message {
    // The value may be a secret under a misspelt name.
    if text.starts_with("unknown field") {
        let known =
            text.rsplit_once(", expected ").map_or("", |(_, known)| known.trim_start_matches("one of "));
        return message!(
            "workflow.unknown-field",
            "is an unknown field; the fields are {}",
            known.replace('`', "")
        );
    }
    let Some((_, expected)) = text.rsplit_once(", expected ") else {
        return text.chars().take(200).collect::<String>().into();
    };
    let wanted = expectation(expected, kind.and_then(|kind| fields::bounds(kind, field)));
    let choice = expected.contains('`');
    if let Some(Value::String(text)) = actual.filter(|_| expects_number(expected)) {
        return message!("field.got-string", "must be {}; got a string{}", wanted, as_number(text, field));
    }
    message!("field.wrong-type", "must be {}; got {}", wanted, describe_value(actual, choice))
}

fn expects_number(expected: &str) -> bool {
    is_integer_type(expected) || matches!(expected, "f32" | "f64")
}

/// Field name suffixes, with common spellings of that unit.
const UNITS: [(&str, &[&str]); 3] = [
    ("GB", &["GB", "GiB", "Gi", "G"]),
    ("MB", &["MB", "MiB", "Mi", "M"]),
    ("Hours", &["hours", "hour", "h"]),
];

/// Returns a hint for a number sent as a string: write `"10"` without quotes, or `10GB` without its unit if that is the field's.
fn as_number(text: &str, field: &str) -> Message {
    let text = text.trim();
    let digits: String = text.chars().take_while(char::is_ascii_digit).take(20).collect();
    let mut own = UNITS.iter().filter(|(end, _)| field.ends_with(end)).flat_map(|(_, units)| *units);
    match text[digits.len()..].trim_start() {
        _ if digits.is_empty() => Message::default(),
        "" => message!("field.omit-quotes", "; write {digits} without quotes"),
        unit if own.any(|own| own.eq_ignore_ascii_case(unit)) => {
            message!("field.omit-unit", "; write {digits} without the unit, which is part of the field name")
        }
        _ => Message::default(),
    }
}

fn expectation(expected: &str, bounds: Option<(u64, u64)>) -> Message {
    match expected {
        "u8" | "u16" | "u32" | "u64" | "usize" => match bounds {
            Some((least, most)) => message!("type.integer-range", "an integer between {least} and {most}"),
            None => message!("type.unsigned", "a non-negative integer"),
        },
        "i32" | "i64" | "isize" => message!("type.integer", "an integer"),
        "f32" | "f64" => message!("type.number", "a number"),
        "a boolean" => message!("type.boolean", "true or false"),
        "a sequence" => message!("type.list", "a list"),
        "a string" => message!("type.string", "a string"),
        Reference::EXPECTED => Reference::EXPECTED.into(),
        other if other.contains('`') => other.replace('`', "\"").into(),
        other if other.starts_with("struct ") || other.ends_with("map") => {
            message!("type.object", "an object")
        }
        _ => message!("type.other", "of another type"),
    }
}

/// Briefly describes a client's value. Shows strings only for enum fields, since others may be secrets.
fn describe_value(value: Option<&Value>, choice: bool) -> Message {
    match value {
        None | Some(Value::Null) => "null".into(),
        Some(Value::Bool(value)) => value.to_string().into(),
        Some(Value::Number(number)) => number.to_string().chars().take(32).collect::<String>().into(),
        Some(Value::String(text)) if choice => message!(_, "{:?}", text.chars().take(32).collect::<String>()),
        Some(Value::String(_)) => message!("type.string", "a string"),
        Some(Value::Array(_)) => message!("type.list", "a list"),
        Some(Value::Object(_)) => message!("type.object", "an object"),
    }
}
