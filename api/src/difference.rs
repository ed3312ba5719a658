//! Human-readable diffs between a resource and a pending write.

use serde_json::{Value, json};

use crate::ResourceView;
use crate::fields::{Secrecy, secrecy};

/// Maximum length of a value that is shown in full.
const MAX_SHOWN_LEN: usize = 40;

/// Describes the changes that writing `body` would make to a resource.
pub fn changes(there: &ResourceView, body: &Value) -> Vec<String> {
    let mut changes = Vec::new();
    for part in ["labels", "annotations", "extensions", "spec"] {
        let now = match part {
            "labels" => json!(there.labels),
            "annotations" => json!(there.annotations),
            "extensions" => json!(there.extensions),
            _ => there.spec.clone(),
        };
        compare(part, &now, &body[part], &mut changes);
    }
    changes
}

/// Describes the fields of a new resource's spec, hiding the values of secrets.
pub fn contents(spec: &Value) -> Vec<String> {
    let field = |(name, value): (&String, &Value)| match secrecy(name) {
        // The author of the request knows its URLs, and whoever approves it must see where they lead.
        None | Some(Secrecy::CapabilityUrl) => format!("{name}: {value}"),
        Some(_) => format!("{name} is set"),
    };
    spec.as_object().into_iter().flatten().map(field).collect()
}

/// Appends a line for each differing field, with both values if they are short and not secret.
fn compare(at: &str, now: &Value, wanted: &Value, changes: &mut Vec<String>) {
    // The server fills in the volume of a downloaded image.
    if is_same(now, wanted) || wanted.is_null() && *now == json!(crate::image::no_volume()) {
        return;
    }
    if let (Value::Object(now), Value::Object(wanted)) = (now, wanted) {
        let removed = now.iter().filter(|(name, _)| !wanted.contains_key(*name));
        for (name, value) in removed {
            compare(&format!("{at}.{name}"), value, &Value::Null, changes);
        }
        for (name, value) in wanted {
            compare(&format!("{at}.{name}"), now.get(name).unwrap_or(&Value::Null), value, changes);
        }
        return;
    }
    if at.rsplit('.').next().and_then(secrecy).is_some() {
        changes.push(format!("{at} differs"));
        return;
    }
    if now.is_array() || wanted.is_array() {
        let items = |value: &Value| value.as_array().cloned().unwrap_or_default();
        let (now, wanted) = (items(now), items(wanted));
        let missing = |from: &[Value], item: &Value| !from.iter().any(|other| is_same(other, item));
        let count = changes.len();
        changes.extend(
            now.iter()
                .filter(|item| missing(&wanted, item))
                .map(|item| format!("{at} loses {}", abbreviate(item))),
        );
        changes.extend(
            wanted
                .iter()
                .filter(|item| missing(&now, item))
                .map(|item| format!("{at} gains {}", abbreviate(item))),
        );
        if changes.len() == count {
            changes.push(format!("{at} is reordered"));
        }
        return;
    }
    changes.push(match (display_value(now), display_value(wanted)) {
        (Some(now), Some(wanted)) => format!("{at} from {now} to {wanted}"),
        _ => format!("{at} differs"),
    });
}

/// Formats a list item, truncating it if it is long.
fn abbreviate(item: &Value) -> String {
    const MAX_LEN: usize = 200;
    let text = display_value(item).unwrap_or_else(|| item.to_string());
    if text.chars().count() <= MAX_LEN {
        text
    } else {
        text.chars().take(MAX_LEN).collect::<String>() + "..."
    }
}

/// Compares semantically: an empty map equals null, and a reference may be a string or an object.
fn is_same(now: &Value, wanted: &Value) -> bool {
    let is_empty =
        |value: &Value| value.is_null() || value.as_object().is_some_and(serde_json::Map::is_empty);
    match (now, wanted) {
        (Value::Object(object), Value::String(text)) | (Value::String(text), Value::Object(object)) => {
            object.len() == 1 && object.get("resource").and_then(Value::as_str) == Some(text)
        }
        (Value::Object(now), Value::Object(wanted)) if now.len() == wanted.len() => {
            now.iter().all(|(name, value)| wanted.get(name).is_some_and(|wanted| is_same(value, wanted)))
        }
        (Value::Array(now), Value::Array(wanted)) => {
            now.len() == wanted.len() && now.iter().zip(wanted).all(|(now, wanted)| is_same(now, wanted))
        }
        _ => now == wanted || is_empty(now) && is_empty(wanted),
    }
}

fn display_value(value: &Value) -> Option<String> {
    match value {
        Value::Null => Some("nothing".to_owned()),
        Value::Object(object) => Some(object.get("resource")?.as_str()?.to_owned()),
        Value::Array(_) => None,
        other => Some(other.to_string()).filter(|text| text.len() <= MAX_SHOWN_LEN),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_fields_are_reported() {
        let now = json!({ "sizeGB": 10, "skuRef": { "resource": "skus/a" }, "userData": "secret", "old": "x", "list": [1] });
        let check = |wanted: Value, expected: &[&str]| {
            let mut changes = Vec::new();
            compare("spec", &now, &wanted, &mut changes);
            assert_eq!(changes, expected, "{wanted}");
        };
        check(now.clone(), &[]);
        let same = json!({ "sizeGB": 10, "skuRef": "skus/a", "userData": "secret", "old": "x", "list": [1] });
        check(same, &[]);
        check(
            json!({ "sizeGB": 20, "skuRef": "skus/b", "userData": "other", "list": [2] }),
            &[
                "spec.old from \"x\" to nothing",
                "spec.list loses 1",
                "spec.list gains 2",
                "spec.sizeGB from 10 to 20",
                "spec.skuRef from skus/a to \"skus/b\"",
                "spec.userData differs",
            ],
        );
        let mut changes = Vec::new();
        compare("labels", &Value::Null, &json!({}), &mut changes);
        assert_eq!(changes, Vec::<String>::new());
    }
}
