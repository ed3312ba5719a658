//! Parses resource definitions from YAML or JSON.

use rempart_api::json;
use serde_json::Value;
use serde_saphyr::Error;

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::untrusted::sanitise;

/// Returns all resources in `text`, flattening multiple documents, lists, and API list pages. `name` identifies the text in error
/// messages.
pub(crate) fn documents(name: &str, text: &str) -> Result<Vec<Value>> {
    let mut documents = Vec::new();
    for one in parse(name, text)? {
        match one {
            Value::Null => {}
            Value::Array(items) => documents.extend(items),
            Value::Object(mut page) if page.contains_key("items") && !page.contains_key("spec") => {
                if let Some(Value::Array(items)) = page.remove("items") {
                    documents.extend(items);
                }
            }
            one => documents.push(one),
        }
    }
    Ok(documents)
}

/// Parses JSON or YAML. JSON is valid YAML, but the JSON parser gives better errors and accepts concatenated values.
fn parse(name: &str, text: &str) -> Result<Vec<Value>> {
    // Report only the position and the cause: the surrounding lines may contain secrets.
    let fail = |error: &str| {
        let first = error.lines().find(|line| !line.trim().is_empty()).unwrap_or("invalid syntax");
        Failure::usage(format!("cannot parse {name}: {}", sanitise(first)))
    };
    let trimmed = text.trim_start();
    if !trimmed.starts_with(['{', '[']) {
        return yaml(text).map_err(|error| fail(&error));
    }
    let error = match json::read_all(text) {
        Ok(values) => return Ok(values),
        Err(error) => error,
    };
    // `{metadata: ...}` also starts with a brace, but is YAML. A quoted first key indicates JSON.
    let means_json = trimmed[1..].trim_start().starts_with(['"', '{', '}', ']']);
    match yaml(text) {
        Ok(values) if !error.to_string().contains("duplicate key") => Ok(values),
        Err(error) if !means_json => Err(fail(&error)),
        _ => Err(fail(&error.to_string())),
    }
}

fn yaml(text: &str) -> std::result::Result<Vec<Value>, String> {
    // The default limits refuse a large export. These grow with the text, so aliases still cannot multiply it at will.
    let default = serde_saphyr::Budget::default();
    let budget = serde_saphyr::budget! {
        max_documents: default.max_documents + text.len(),
        max_events: default.max_events + text.len(),
        max_nodes: default.max_nodes + text.len(),
        max_total_scalar_bytes: default.max_total_scalar_bytes + text.len(),
    };
    // Keep "n", "off", "1_000" and "007" as strings: a network may have such a name.
    let options = serde_saphyr::options! {
        strict_booleans: true,
        allow_numeric_underscores: false,
        leading_zero_numbers_as_strings: true,
        budget: budget,
    };
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| match error.without_snippet() {
        Error::DuplicateMappingKey { key, location } => {
            let key = key.as_ref().map(|key| format!(" {key:?}")).unwrap_or_default();
            format!("duplicate key{key} in line {}; remove one of them", location.line())
        }
        other => other.to_string(),
    })
}
