//! Workspaces: a place for other resources, with no settings of its own.

use rempart_api::workspace::WorkspaceSpec;
use rempart_api::{Kind, Urn};
use serde_json::Value;

use crate::core::object::Object;
use crate::core::refusal::FieldError;
use crate::core::spec::{Admission, Admitted, SpecRules, StatusFields, without};
use crate::core::state::State;
use crate::core::tx::{ObjectChange, Tx};

/// Maximum nesting depth of a spec. JSON parsers stop at 128 levels, and log entries and rows add a few. Without this limit, a spec
/// that the API accepts could be unreadable in the log, and every replica would halt at that entry.
const MAX_DEPTH: usize = 16;

impl SpecRules for WorkspaceSpec {
    without!(links, secrets, zone, usage, explain);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        if self.0.values().any(|value| deeper_than(value, MAX_DEPTH - 1)) {
            faults.push(FieldError::new(
                "/spec",
                format!("must not be nested more than {MAX_DEPTH} levels deep"),
            ));
        }
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        if put.old.is_none() {
            tx.assign_creator(&object);
        }
        Ok(put.activate(tx, object))
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        fields.set("resourceCount", resource_count(state, &object.urn));
    }

    fn dependents(_state: &State, change: &ObjectChange) -> Vec<Urn> {
        let is_counted = change.versions().count() == 1 && !change.urn.workspace().is_empty();
        Vec::from_iter(
            is_counted.then(|| Urn::in_tenant(Kind::Workspace, change.urn.tenant(), change.urn.workspace())),
        )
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

/// Counts the resources in a workspace, including those in its networks.
fn resource_count(state: &State, workspace: &Urn) -> u64 {
    let direct = state.child_count(workspace);
    if direct == 0 {
        return 0;
    }
    let networks = Urn::in_workspace(Kind::Network, workspace.tenant(), workspace.name(), "");
    direct + state.collection(&networks).map(|network| state.child_count(&network.urn)).sum::<u64>()
}
