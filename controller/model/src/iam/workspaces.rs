//! Workspaces: a place for other resources, with no settings of its own.

use std::sync::Arc;

use rempart_api::workflow::Delete;
use rempart_api::workspace::WorkspaceSpec;
use rempart_api::{Kind, Provider, Scope, Urn};
use serde_json::Value;

use crate::core::object::Object;
use crate::core::planner::lookup::inside;
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, SpecRules, StatusFields, without};
use crate::core::state::State;
use crate::core::tx::{ObjectChange, Tx};

/// Maximum nesting depth of a spec. JSON parsers stop at 128 levels, and log entries and rows add a few. Without this limit, a spec
/// that the API accepts could be unreadable in the log, and every replica would halt at that entry.
const MAX_DEPTH: usize = 16;

/// Maximum number of leftover parts that are deleted with a workspace.
const MAX_LEFTOVERS: usize = 1000;

impl SpecRules for WorkspaceSpec {
    without!(zone, usage, meters, explain);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        if self.0.values().any(|value| deeper_than(value, MAX_DEPTH - 1)) {
            faults.add(
                "/spec",
                message!("field.nested-too-deep", "must not be nested more than {MAX_DEPTH} levels deep"),
            );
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

impl Plan<Delete, WorkspaceSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, _request: &Delete) -> Result<(), Refusal> {
        let workspace = self.state().get(urn).cloned().ok_or_else(|| Refusal::not_found(urn))?;
        let state = self.state().clone();
        let first = |kind| Urn::in_workspace(kind, urn.tenant(), urn.name(), "");
        let kinds = |scope| Kind::table().iter().filter(move |row| row.scope == scope).map(|row| row.kind);
        let direct = kinds(Scope::Workspace).flat_map(|kind| state.collection(&first(kind)));
        let nested = state.collection(&first(Kind::Network)).flat_map(|network| {
            kinds(Scope::Network).flat_map(|kind| state.collection(&inside(&network.urn, kind, "")))
        });
        let mut contents: Vec<_> =
            direct.chain(nested).filter(|object| !object.is_deleting()).take(MAX_LEFTOVERS).collect();
        // Volumes hold data, so they are never deleted along with their workspace.
        let is_leftover = |object: &&Arc<Object>| {
            let is_owned = object.owner().is_some_and(|owner| owner.kind() != Kind::Network)
                && object.manager().is_none();
            is_owned && object.urn.kind().info().provider == Provider::Network && !object.is_protected()
        };
        if contents.iter().all(is_leftover) {
            contents.sort_by_key(|part| part.urn.kind().deletion_order());
            contents.into_iter().try_for_each(|part| self.delete(&part.urn))?;
        }
        self.delete_unless_deleting(&workspace)
    }
}
