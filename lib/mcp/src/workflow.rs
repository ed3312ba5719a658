//! The server's workflows as actions of the `plan` tool: their names, the schemas of their options, and the text of their dry runs.
//!
//! Deliberately missing: any logic of the workflows. The server decides on the changes, and this module only describes them.

use rempart_api::difference::contents;
use rempart_api::workflow::{self as api, Change, ChangeAction, Workflow};
use rempart_api::{Kind, Urn};
use rmcp::schemars::JsonSchema;
use rmcp::schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use crate::plan::full_name;

/// Action name of the `delete` workflow. The action `delete` is the plain deletion, which keeps all parts.
pub(crate) const DELETE_WITH_PARTS: &str = "delete-with-parts";

/// An action's name, its purpose and the schema of its options.
type WorkflowAction = (&'static str, &'static str, fn() -> Value);

/// The workflows of model endpoints are left out, because they need a client that generates keys and reads certificate files.
/// So are those that configure load balancers, NAT gateways and routes, whose schemas would lengthen every prompt. An assistant can
/// write these resources like any other. Rescue mode and uploads are left out too, because they are of no use without a shell.
const ACTIONS: [WorkflowAction; 11] = [
    (
        "launch",
        "Create and start an instance with its volumes and NIC, from one of image, bootVolume, snapshot and backup",
        schema::<api::Launch>,
    ),
    ("restore", "Recreate an instance from a backup; name is the new instance", schema::<api::Restore>),
    ("resize", "Change an instance's SKU", schema::<api::Resize>),
    ("rebuild", "Replace an instance's boot volume with a new one", schema::<api::Rebuild>),
    (
        DELETE_WITH_PARTS,
        "Delete an instance, load balancer, NAT gateway, network or workspace with its parts",
        schema::<api::Delete>,
    ),
    ("create-network", "Create a network with a subnet and a gateway", schema::<api::CreateNetwork>),
    ("attach-nic", "Attach a new or existing NIC to an instance", schema::<api::AttachNic>),
    ("detach-nic", "Detach a NIC from a stopped instance", schema::<api::DetachNic>),
    ("attach-cd", "Attach an ISO image to an instance", schema::<rempart_api::cd::AttachCd>),
    ("eject-cd", "Eject the CD of an instance", schema::<rempart_api::cd::EjectCd>),
    ("move", "Move a public IP; without a destination, detach it", schema::<api::MoveAddress>),
];

/// Options that are accepted, but that few assistants need. Their schemas would lengthen every prompt.
const RARE_OPTIONS: [&str; 2] = ["addresses", "providerNetwork"];

/// Returns the names of the actions that are workflows.
pub(crate) fn actions() -> impl Iterator<Item = &'static str> {
    ACTIONS.iter().map(|(action, ..)| *action)
}

/// Returns the schema of the argument `options`, with one alternative per action.
pub(crate) fn options_schema() -> Value {
    let alternative = |(action, purpose, schema): WorkflowAction| {
        let mut schema = schema();
        (schema["title"], schema["description"]) = (json!(action), json!(purpose));
        schema
    };
    let description = "the options of the action with the same title";
    json!({ "type": "object", "description": description, "anyOf": ACTIONS.map(alternative) })
}

fn schema<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
    let mut schema = settings.into_generator().into_root_schema_for::<T>().to_value();
    shorten(&mut schema);
    schema
}

/// Removes the keywords that an assistant does not need, to save space in its context window.
fn shorten(schema: &mut Value) {
    let Some(keywords) = schema.as_object_mut() else { return };
    keywords.retain(|keyword, _| !["$schema", "default", "format"].contains(&keyword.as_str()));
    for (keyword, value) in keywords {
        match (keyword.as_str(), value) {
            ("description", Value::String(text)) => text.truncate(text.find("\n\n").unwrap_or(text.len())),
            // An optional field is omitted rather than null.
            ("type", types) if types[1] == "null" => *types = types[0].take(),
            ("properties", Value::Object(properties)) => {
                properties.retain(|name, _| !RARE_OPTIONS.contains(&name.as_str()));
                properties.values_mut().for_each(shorten);
            }
            ("anyOf" | "oneOf", Value::Array(alternatives)) => alternatives.iter_mut().for_each(shorten),
            ("items", items) => shorten(items),
            _ => {}
        }
    }
}

/// Parses the options of `action` for a resource of `kind`. Returns `None` if no workflow has that action name.
pub(crate) fn parse(action: &str, kind: Kind, options: Option<&Value>) -> Option<Result<Workflow, String>> {
    actions().find(|offered| *offered == action)?;
    let api::WorkflowInfo { name, kinds, .. } =
        Workflow::table().iter().find(|row| action_name(row.name) == action)?;
    if !kinds.contains(&kind) {
        let words: Vec<&str> = kinds.iter().map(|kind| kind.words().0).collect();
        return Some(Err(format!(
            "{action} requires the kind {}, not {}",
            words.join(" or "),
            kind.words().0
        )));
    }
    let body = options.cloned().unwrap_or_else(|| json!({}));
    // Serde's message would quote JSON that was sent as a string, including its user data.
    if !body.is_object() {
        return Some(Err("options must be a JSON object. See tools/list for the input schema".to_owned()));
    }
    let workflow = serde_json::from_value(json!({ "workflow": name, "body": body }));
    let invalid =
        |error| format!("invalid options for {action}: {error}. See tools/list for the input schema");
    Some(workflow.map_err(invalid))
}

/// Returns the action name of the workflow with this name.
pub(crate) fn action_name(workflow: &'static str) -> &'static str {
    if workflow == "delete" { DELETE_WITH_PARTS } else { workflow }
}

/// Returns whether a dry run found anything to do.
pub(crate) fn has_effect(dry_run: &api::Plan) -> bool {
    dry_run.changes.iter().any(|change| !matches!(change.action, ChangeAction::Reuse | ChangeAction::Keep))
}

/// Describes a dry run: the request without its user data, and then one line for each change and warning.
pub(crate) fn describe(urn: &Urn, workflow: &Workflow, dry_run: &api::Plan) -> String {
    let mut text = format!("Plan for {}: {}", full_name(urn), action_name(workflow.name()));
    // The options of a deletion are evident from its changes.
    if let Value::Object(mut options) = workflow.body()
        && !matches!(workflow, Workflow::Delete(_))
    {
        options.retain(|_, value| *value != json!({}));
        text.extend(contents(&Value::Object(options)).iter().map(|option| format!("; {option}")));
    }
    if matches!(workflow, Workflow::Move(to) if to.instance.is_none() && to.nic.is_none()) {
        text.push_str("; detaches the address, so that it reaches no instance");
    }
    text.push('.');
    text.extend(dry_run.changes.iter().map(|change| format!("\n- {}", describe_change(change))));
    if !has_effect(dry_run) {
        text.push_str("\nThere is nothing to do.");
    } else if dry_run.resources(ChangeAction::Delete).next().is_some() {
        text.push_str("\nDeletions cannot be undone.");
    }
    text.extend(dry_run.monthly_cost.iter().map(|change| format!("\n{change}")));
    text + &warnings(&dry_run.warnings)
}

fn describe_change(change: &Change) -> String {
    let name = full_name(&change.urn);
    match (change.action, change.urn.kind()) {
        (ChangeAction::Create, _) => format!("create {name}"),
        (ChangeAction::Update, _) => format!("change {name}"),
        (ChangeAction::Delete, Kind::BlockStorage | Kind::Snapshot | Kind::Backup | Kind::Image) => {
            format!("delete {name}; its data is permanently lost")
        }
        (ChangeAction::Delete, Kind::PublicIp) => format!("delete {name}; its address is released"),
        (ChangeAction::Delete, _) => format!("delete {name}"),
        (ChangeAction::Reuse, _) => format!("use the existing {name}"),
        (ChangeAction::Keep, _) => match change.reason {
            Some(reason) => format!("keep {name}, because {}", reason.describe()),
            None => format!("keep {name}"),
        },
        (ChangeAction::Start, _) => format!("start {name}"),
        (ChangeAction::Restart, _) => {
            format!("shut down {name} and start it again; its services are unavailable in between")
        }
    }
}

/// Formats the server's warnings, each after a line break.
pub fn warnings(all: &[String]) -> String {
    all.iter().map(|warning| format!("\nWarning: {warning}")).collect()
}

#[cfg(test)]
mod tests;
