//! Two-step changes: a plan describes the modifications and deletions, and is executed only when its id is submitted.
//!
//! A plan is bound to the resource version that it was made from. The server therefore rejects it if the resource has changed since,
//! which also prevents executing it twice. The plan of a workflow is also bound to its dry run, so the server makes exactly the listed
//! changes or none.

use std::time::Duration;

use rempart_api::difference::{changes, contents};
use rempart_api::workflow::{UserData, Workflow};
use rempart_api::{Kind, ResourceView, Timestamp, Urn, protection};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::workflow::{self, DELETE_WITH_PARTS};

/// Time after which an unexecuted plan expires.
pub const PLAN_TTL: Duration = Duration::from_secs(15 * 60);

/// Arguments of the `plan` tool.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlanArgs {
    /// The requested action.
    pub action: Action,
    /// The resource's kind.
    pub kind: String,
    /// The resource's name.
    pub name: String,
    /// For a write: the complete new spec.
    #[serde(default)]
    pub spec: Option<Value>,
    /// For a workflow: its request body.
    #[serde(default)]
    pub options: Option<Value>,
}

impl PlanArgs {
    /// Returns the workflow to run on `urn`, or `None` for an action on that resource alone, which [`Plan::new`] plans.
    ///
    /// # Errors
    /// When the action is unknown, or does not match the kind or the other arguments.
    pub fn workflow(&self, urn: &Urn) -> Result<Option<Workflow>, String> {
        let Action::Workflow(action) = &self.action else {
            let has_options = self.options.as_ref().is_some_and(|options| *options != json!({}));
            return match self.action {
                _ if !has_options => Ok(None),
                Action::Delete => {
                    Err(format!("delete takes no options; to delete parts too, use {DELETE_WITH_PARTS}"))
                }
                _ => Err("this action takes no options".to_owned()),
            };
        };
        let parsed = workflow::parse(action, urn.kind(), self.options.as_ref())
            .ok_or_else(|| format!("unknown action {action:?}. Use one of: {}", actions().join(", ")))?;
        if self.spec.is_some() {
            return Err(format!("{action} takes options, not a spec. See tools/list for the input schema"));
        }
        parsed.map(Some)
    }
}

/// An action that an assistant can request.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum Action {
    Start,
    Stop,
    Restart,
    Write,
    Delete,
    /// Any other name, which [`PlanArgs::workflow`] looks up.
    #[serde(untagged)]
    Workflow(String),
}

/// Returns the names of all actions.
pub(crate) fn actions() -> Vec<&'static str> {
    ["start", "stop", "restart", "write", "delete"].into_iter().chain(workflow::actions()).collect()
}

/// Arguments of the `carry_out` tool.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CarryOutArgs {
    /// The plan's id.
    pub id: String,
    /// The planned user data, for a server that does not store plans.
    #[serde(default)]
    pub user_data: Option<UserData>,
}

/// A planned change that has not been executed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    /// The affected resource.
    pub urn: Urn,
    /// The resource's version at planning time, or `None` if it did not exist.
    pub version: Option<u64>,
    /// The resource's creation time, which distinguishes it from a recreated one with the same name and version.
    pub created_at: Option<Timestamp>,
    /// The operation to perform.
    pub step: Step,
}

/// The operation of a [`Plan`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// `start`, `stop` or `restart`.
    Act(String),
    /// The body of a PUT.
    Write(Value),
    /// Deletion of the resource.
    Delete,
    /// A server-side workflow.
    Workflow {
        /// The request.
        workflow: Workflow,
        /// The id of the dry run that the user was shown, for `Mode::Confirmed`.
        dry_run_id: String,
    },
}

/// Returns `body` with the secret fields of `existing` that it omits.
fn with_secrets(kind: Kind, existing: &ResourceView, body: &Value) -> Value {
    let mut body = body.clone();
    for (name, _) in rempart_api::fields::secrets(kind) {
        if let (Some(spec), Some(value)) = (body["spec"].as_object_mut(), existing.spec.get(name)) {
            spec.entry(name).or_insert_with(|| value.clone());
        }
    }
    body
}

impl Plan {
    /// Plans `desired` against `existing`, the current state of the resource called `name`. Returns a description, and a plan unless there
    /// is nothing to do.
    ///
    /// # Errors
    /// When the change is not possible.
    pub fn new(
        desired: PlanArgs,
        urn: Urn,
        name: &str,
        existing: Option<&ResourceView>,
    ) -> Result<(String, Option<Plan>), String> {
        let version = existing.and_then(|view| view.metadata.resource_version);
        let created_at = existing.and_then(|view| view.metadata.created_at);
        if desired.action == Action::Write {
            let spec = desired.spec.ok_or("write requires a spec; get shows the current one")?;
            // The server ignores unknown fields, and a rule whose misspelt peer is ignored allows every source.
            if let Some(field) = rempart_api::fields::unknown(urn.kind(), &spec).first() {
                return Err(field.to_string());
            }
            let Some(view) = existing else {
                let summary = format!(
                    "{name} would be created{}.",
                    contents(&spec).iter().map(|one| format!("; {one}")).collect::<String>()
                );
                let step = Step::Write(json!({ "spec": spec }));
                return Ok((summary, Some(Plan { urn, version, created_at, step })));
            };
            // Preserve the metadata, which the assistant does not supply.
            let body = json!({
                "labels": view.labels, "annotations": view.annotations, "extensions": view.extensions, "spec": spec,
            });
            // The assistant cannot see the secrets, and its plan must not contain them.
            let shown = crate::for_language_model(json!(view));
            // The plan is bound to this version, and has to show the result.
            let mut body = rempart_api::settings::merge(urn.kind(), &shown, &body);
            let changes = changes(view, &with_secrets(urn.kind(), view, &body));
            if changes.is_empty() {
                return Ok((format!("{name} is already up to date: nothing to do."), None));
            }
            rempart_api::safeguards::clear_removed(urn.kind(), &shown, &mut body);
            let summary = format!("{name} would change: {}.", changes.join("; "));
            return Ok((summary, Some(Plan { urn, version, created_at, step: Step::Write(body) })));
        }
        let existing = existing.ok_or_else(|| format!("{name} not found"))?;
        let (summary, step) = match desired.action {
            Action::Workflow(action) => return Err(format!("{action} cannot be planned without a dry run")),
            Action::Delete if protection::is_protected(&existing.all_extensions()) => {
                return Err(format!("{name} has deletion protection, which only the user can turn off"));
            }
            Action::Delete => (deletion_effects(name, urn.kind()), Step::Delete),
            _ if urn.kind() != Kind::Instance => {
                return Err(format!(
                    "{name} is not an instance, so it cannot be started, stopped or restarted"
                ));
            }
            Action::Start => (format!("{name} would be started."), Step::Act("start".to_owned())),
            Action::Stop => (
                format!("{name} would be shut down; its services would be unavailable."),
                Step::Act("stop".to_owned()),
            ),
            _ => (
                format!("{name} would be restarted; its services would be unavailable during the restart."),
                Step::Act("restart".to_owned()),
            ),
        };
        Ok((summary, Some(Plan { urn, version, created_at, step })))
    }

    /// Plans a workflow from the server's dry run. `existing` must have been read before the dry run. Returns a description, and a
    /// plan unless there is nothing to do.
    pub fn of_workflow(
        urn: Urn,
        workflow: Workflow,
        dry_run: &rempart_api::workflow::Plan,
        existing: Option<&ResourceView>,
    ) -> (String, Option<Plan>) {
        let summary = workflow::describe(&urn, &workflow, dry_run);
        let plan = Plan {
            urn,
            version: existing.and_then(|view| view.metadata.resource_version),
            created_at: existing.and_then(|view| view.metadata.created_at),
            step: Step::Workflow { workflow, dry_run_id: dry_run.id.clone() },
        };
        (summary, workflow::has_effect(dry_run).then_some(plan))
    }

    /// Adds the secrets that a write omits, and thereby keeps. Call it just before the plan is carried out.
    pub fn keep_secrets(&mut self, existing: Option<&ResourceView>) {
        if let (Step::Write(body), Some(existing)) = (&mut self.step, existing) {
            *body = with_secrets(self.urn.kind(), existing, body);
        }
    }

    /// Returns the user data of a launch or rebuild, if it has any.
    pub fn user_data_mut(&mut self) -> Option<&mut String> {
        let user_data = match &mut self.step {
            Step::Workflow { workflow: Workflow::Launch(launch), .. } => &mut launch.user_data,
            Step::Workflow { workflow: Workflow::Rebuild(rebuild), .. } => &mut rebuild.user_data,
            _ => return None,
        };
        user_data.as_mut().map(|UserData(text)| text)
    }

    /// Returns the body of the plan's PUT, for a dry run. The user should not be asked to approve a change that the server would
    /// reject.
    pub fn put_body(&self) -> Option<&Value> {
        match &self.step {
            Step::Write(body) => Some(body),
            _ => None,
        }
    }

    /// Checks that `existing` is still the resource that the plan was made for.
    ///
    /// # Errors
    /// When it has been created or replaced since, or changed since a workflow was planned. The message asks for a new plan.
    pub fn check(&self, existing: Option<&ResourceView>) -> Result<(), String> {
        let metadata = existing.map(|view| &view.metadata);
        let is_changed = metadata.and_then(|metadata| metadata.resource_version) != self.version;
        let event = if metadata.and_then(|metadata| metadata.created_at) != self.created_at {
            "created or replaced"
        } else if is_changed && matches!(self.step, Step::Workflow { .. }) {
            // The other steps send the version as a precondition, which workflows do not have.
            "changed"
        } else {
            return Ok(());
        };
        Err(format!("the resource was {event} after the plan was made. Plan the change again"))
    }

    /// Formats the tool result that presents the plan `id` to the assistant.
    pub fn proposal_text(summary: &str, id: &str) -> String {
        format!(
            "{summary}\nNothing has been changed yet. Show this to the user. With their consent: carry_out, id {id}"
        )
    }

    /// Formats the tool result for a plan that the server has accepted.
    pub fn accepted_text(&self, name: &str) -> String {
        match &self.step {
            Step::Act(action) => format!("{name}: {action} requested. Use explain to follow progress."),
            Step::Write(_) => format!("{name} was written. Use explain to follow progress."),
            Step::Delete | Step::Workflow { workflow: Workflow::Delete(_), .. } => {
                format!("{name}: deletion requested.")
            }
            Step::Workflow { workflow, .. } => {
                format!("{name}: {} requested. Use explain to follow progress.", workflow.name())
            }
        }
    }
}

/// Returns the name with its scope: an assistant may name a resource in a different scope than the user expects.
pub fn full_name(urn: &Urn) -> String {
    let name = format!("{} {:?}", urn.kind().words().0, urn.name());
    match [urn.tenant(), urn.workspace(), urn.network()].join("/").trim_end_matches('/') {
        "" => name,
        location => format!("{name} in {location}"),
    }
}

/// Describes the effects of a deletion, including the resources that remain.
fn deletion_effects(name: &str, kind: Kind) -> String {
    let more = match kind {
        Kind::Instance => " Its volumes, NICs and addresses are kept.",
        Kind::BlockStorage | Kind::Snapshot | Kind::Backup | Kind::Image => {
            " Its data is permanently deleted."
        }
        Kind::Tenant => {
            " All its instances, volumes and data are deleted with it, even those with deletion protection."
        }
        _ => "",
    };
    format!("{name} would be deleted, unless another resource still uses it. This cannot be undone.{more}")
}

#[cfg(test)]
mod tests;
