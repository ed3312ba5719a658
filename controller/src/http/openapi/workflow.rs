//! OpenAPI paths of workflows and batches.

use rempart_api::Scope;
use rempart_api::workflow::{BATCHES, Batch, PROVIDER, Plan, Workflow, WorkflowInfo};
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::{capitalise, path_parameter, responses};

pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    // Register the schema, which is referenced by name.
    let _ = schemas.subschema_for::<Plan>();
    for WorkflowInfo { name, kinds, summary, schema, verb, since, .. } in Workflow::table() {
        let body = schema(schemas);
        for kind in kinds.iter().map(|kind| kind.info()) {
            let mut parameters = vec![path_parameter("tenant", 64)];
            let mut path = format!("/providers/{PROVIDER}/v1/tenants/{{tenant}}");
            if kind.scope == Scope::Workspace {
                parameters.push(path_parameter("workspace", 64));
                path.push_str("/workspaces/{workspace}");
            }
            parameters.push(path_parameter("name", 128));
            let id = format!("workflow{}{}", capitalise(kind.name), capitalise(name));
            let mut item = json!({ "parameters": parameters, "post": operation(&id, summary, &body) });
            item["post"]["x-workflow"] =
                json!({ "name": name, "kind": kind.name, "verb": verb, "since": since });
            paths.insert(format!("{path}/{}/{{name}}/{name}", kind.collection), item);
        }
    }
    let batch =
        operation("applyBatch", "Apply several writes, all or none", &schemas.subschema_for::<Batch>());
    paths.insert(BATCHES.to_owned(), json!({ "post": batch }));
}

fn operation(id: &str, summary: &str, body: &Schema) -> Value {
    let query = |name, kind, description| json!({ "name": name, "in": "query", "description": description, "schema": { "type": kind } });
    let plan = || Some("Plan".to_owned());
    json!({
        "operationId": id,
        "tags": [PROVIDER],
        "summary": summary,
        "parameters": [
            query("dryRun", "boolean", "Return the plan and change nothing"),
            query("plan", "string", "Carry the request out only if its plan still has this id"),
        ],
        "requestBody": { "required": true, "content": { "application/json": { "schema": body } } },
        "responses": responses(&[
            ("200", "The plan of a dry run", plan()),
            ("202", "All changes were accepted; the server completes them", plan()),
        ]),
    })
}
