//! Formats the columns that the table of kinds declares.
//!
//! Fields are looked up by their JSON names, not through the types, so a field that an older or newer server lacks shows as a dash
//! instead of causing an error.

pub(crate) mod balancers;
mod computed;
mod rules;

use rempart_api::object_storage::ObjectStorageAccountStatus;
use rempart_api::{Column, ColumnFormat, Kind, ResourceView, Timestamp};
use serde_json::Value;

use crate::plumbing::quantity::{age, bytes};
use crate::plumbing::screen::Tone;
use crate::plumbing::table::Cell;
use crate::plumbing::untrusted::sanitise;

/// Returns the headings of a kind's table.
pub(crate) fn headings(kind: Kind) -> Vec<&'static str> {
    kind.columns().iter().map(|column| column.heading).collect()
}

/// Formats a resource as a row of its kind's table.
pub(crate) fn row(kind: Kind, view: &ResourceView, now_ms: i64) -> Vec<Cell> {
    kind.columns()
        .iter()
        .map(|column| Row { view, now_ms }.cell(kind, column).unwrap_or_else(|| "".into()))
        .collect()
}

/// A resource, and the current time for computing ages.
struct Row<'a> {
    view: &'a ResourceView,
    now_ms: i64,
}

impl Row<'_> {
    /// Formats one column; `None` if this program has no format for it.
    fn cell(&self, kind: Kind, column: &Column) -> Option<Cell> {
        let value = match column.pointer.strip_prefix("/spec") {
            Some(pointer) => self.spec(pointer),
            None => self.status(column.pointer.strip_prefix("/status").unwrap_or_default()),
        };
        Some(match column.format {
            ColumnFormat::Name => self.view.metadata.name.as_str().into(),
            ColumnFormat::Age => self.age(self.view.metadata.created_at),
            ColumnFormat::Text | ColumnFormat::Time => format_value(value).into(),
            ColumnFormat::State => state_cell(format_value(value)),
            ColumnFormat::Reference => names(value).into(),
            ColumnFormat::Count => value.as_array().map_or(0, Vec::len).to_string().into(),
            ColumnFormat::Flag => if *value == true { "yes" } else { "no" }.into(),
            ColumnFormat::Bytes => value.as_u64().map(bytes).unwrap_or_default().into(),
            ColumnFormat::Gigabytes => with_unit(value, "GB"),
            _ => return computed::cell(kind, column.heading, self),
        })
    }

    fn spec(&self, pointer: &str) -> &Value {
        self.view.spec.pointer(pointer).unwrap_or(&Value::Null)
    }

    fn status(&self, pointer: &str) -> &Value {
        self.view.status.as_ref().and_then(|status| status.pointer(pointer)).unwrap_or(&Value::Null)
    }

    fn age(&self, at: Option<Timestamp>) -> Cell {
        at.map_or_else(String::new, |at| age(at, self.now_ms)).into()
    }
}

/// Formats a scalar, or a list separated by commas.
fn format_value(value: &Value) -> String {
    match value {
        Value::Null | Value::Object(_) => String::new(),
        Value::String(text) => super::wording::without_milliseconds(text).unwrap_or_else(|| text.clone()),
        Value::Array(items) => items.iter().map(format_value).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// Returns the last segment of a reference, or of each reference in a list.
fn names(reference: &Value) -> String {
    if let Value::Array(references) = reference {
        return references.iter().map(names).collect::<Vec<_>>().join(",");
    }
    let text = format_value(reference.get("resource").unwrap_or(reference));
    text.rsplit('/').next().unwrap_or_default().to_owned()
}

fn with_unit(value: &Value, unit: &str) -> Cell {
    value.as_u64().map_or_else(String::new, |number| format!("{number} {unit}")).into()
}

fn state_cell(state: String) -> Cell {
    let tone = match state.as_str() {
        "active" | "ready" | "on" | "drained" | "succeeded" => Tone::Good,
        "error" | "unreachable" | "no-hypervisor" | "revoked" | "blocked" | "failed" => Tone::Bad,
        "off" | "finished" | "" => Tone::Plain,
        _ => Tone::Busy,
    };
    Cell { tone, ..state.into() }
}

/// Returns the line with the public URL of an S3 account, which is too long for a column; empty for other kinds.
pub(crate) fn public_url(view: &ResourceView) -> String {
    let url = view.status_as::<ObjectStorageAccountStatus>().ok().and_then(|status| status.public_url);
    url.map(|url| format!("\nPublic URL: {}\n", sanitise(&url))).unwrap_or_default()
}

#[cfg(test)]
mod tests;
