//! Tags of a row: a JSON object, with or without its braces.

use serde_json::{Map, Value};

use crate::ledger::text;

/// Returns the value of a tag, or `None` if the row lacks it.
pub(super) fn value(tags: &[u8], name: &str) -> Option<String> {
    let tags = text(tags);
    let object: Map<String, Value> =
        serde_json::from_str(&tags).or_else(|_| serde_json::from_str(&format!("{{{tags}}}"))).ok()?;
    let (_, value) = object.into_iter().find(|(own, _)| own.eq_ignore_ascii_case(name))?;
    match value {
        Value::String(text) => Some(text.trim().to_owned()),
        Value::Null => None,
        // FOCUS uses `true` for a tag without a value.
        other => Some(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::value;

    #[test]
    fn tags_are_found_in_either_form_and_any_letter_case() {
        let check = |tags: &str, expected: Option<&str>| {
            assert_eq!(value(tags.as_bytes(), "Application").as_deref(), expected, "{tags}");
        };
        check(r#"{"application": "web, mail", "environment": "dev"}"#, Some("web, mail"));
        check(r#""Application": "web","env": "dev""#, Some("web"));
        check(r#"{"application": true}"#, Some("true"));
        check(r#"{"environment": "dev"}"#, None);
        check("", None);
        check("application=web", None);
    }
}
