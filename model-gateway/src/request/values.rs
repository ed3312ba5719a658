//! Checks of single values. Each error continues the sentence "The field ...".

use std::ops::RangeInclusive;

use serde_json::Value;

/// Returns the items of a list, or else the value as the only item.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

pub(crate) fn require(holds: bool, expected: &str) -> Result<(), String> {
    holds.then_some(()).ok_or_else(|| format!("must be {expected}"))
}

pub(crate) fn boolean(value: &Value) -> Result<bool, String> {
    value.as_bool().ok_or_else(|| "must be true or false".into())
}

pub(crate) fn number(value: &Value, range: RangeInclusive<f64>) -> Result<(), String> {
    let holds = value.as_f64().is_some_and(|number| range.contains(&number));
    require(holds, &format!("a number from {} to {}", range.start(), range.end()))
}

pub(crate) fn one_of(value: &Value, choices: &[&str]) -> Result<(), String> {
    require(choices.iter().any(|choice| value == choice), &format!("one of {}", choices.join(", ")))
}

/// Accepts a string or a list of them. Token ids are refused, because clients compute them with another model's vocabulary.
pub(crate) fn strings(value: &Value, count: RangeInclusive<usize>) -> Result<(), String> {
    let items = items(value);
    require(items.iter().all(Value::is_string), "text, not token ids or objects")?;
    if items.len() < *count.start() || items.iter().any(|item| item == "") {
        return Err("must not be empty or contain an empty string".into());
    }
    require(items.len() <= *count.end(), &format!("a string, or a list of at most {}", count.end()))
}
