//! Workspaces: a place for other resources, with no settings of its own.

use rempart_api::workspace::WorkspaceSpec;
use serde_json::Value;

use crate::core::refusal::FieldError;
use crate::core::spec::SpecRules;
use crate::core::state::State;

/// Maximum nesting depth of a spec. JSON parsers stop at 128 levels, and log entries and rows add a few. Without this limit, a spec
/// that the API accepts could be unreadable in the log, and every replica would halt at that entry.
const MAX_DEPTH: usize = 16;

impl SpecRules for WorkspaceSpec {
    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        if self.0.values().any(|value| deeper_than(value, MAX_DEPTH - 1)) {
            faults.push(FieldError::new(
                "/spec",
                format!("must not be nested more than {MAX_DEPTH} levels deep"),
            ));
        }
    }
}

fn deeper_than(value: &Value, levels: usize) -> bool {
    let inner = |value: &Value| deeper_than(value, levels - 1);
    match value {
        Value::Array(_) | Value::Object(_) if levels == 0 => true,
        Value::Array(items) => items.iter().any(inner),
        Value::Object(members) => members.values().any(inner),
        _ => false,
    }
}
