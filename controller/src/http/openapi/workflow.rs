//! OpenAPI paths of workflows and batches.

use rempart_api::Scope;
use rempart_api::inference::ApiKey;
use rempart_api::workflow::{
    AttachNic, BATCHES, Batch, ConfigureBalancer, CreateNatGateway, CreateNetwork, Delete, DetachNic,
    EditRoutes, Launch, MoveAddress, PROVIDER, Plan, Rebuild, Resize, Restore, RevokeKey, Serve, Workflow,
};
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::{capitalise, path_parameter, responses};

pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    // Register the schema, which is referenced by name.
    let _ = schemas.subschema_for::<Plan>();
    for (name, kinds) in Workflow::ROUTES {
        let (summary, body) = describe(name, schemas);
        for kind in kinds.iter().map(|kind| kind.info()) {
            let mut parameters = vec![path_parameter("tenant", 64)];
            let mut path = format!("/providers/{PROVIDER}/v1/tenants/{{tenant}}");
            if kind.scope == Scope::Workspace {
                parameters.push(path_parameter("workspace", 64));
                path.push_str("/workspaces/{workspace}");
            }
            parameters.push(path_parameter("name", 128));
            let id = format!("workflow{}{}", capitalise(kind.name), capitalise(name));
            let item = json!({ "parameters": parameters, "post": operation(&id, summary, &body) });
            paths.insert(format!("{path}/{}/{{name}}/{name}", kind.collection), item);
        }
    }
    let batch =
        operation("applyBatch", "Apply several writes, all or none", &schemas.subschema_for::<Batch>());
    paths.insert(BATCHES.to_owned(), json!({ "post": batch }));
}

fn describe(name: &str, schemas: &mut SchemaGenerator) -> (&'static str, Schema) {
    match name {
        "launch" => (
            "Create an instance with its volumes and network, and start it",
            schemas.subschema_for::<Launch>(),
        ),
        "restore" => ("Recreate an instance from a backup", schemas.subschema_for::<Restore>()),
        "resize" => {
            ("Change an instance's SKU, restarting a running guest", schemas.subschema_for::<Resize>())
        }
        "rebuild" => (
            "Replace an instance's boot volume, restarting a running guest",
            schemas.subschema_for::<Rebuild>(),
        ),
        "delete" => ("Delete a resource with its parts", schemas.subschema_for::<Delete>()),
        "create-network" => (
            "Create a network with a subnet and an internet gateway",
            schemas.subschema_for::<CreateNetwork>(),
        ),
        "attach-nic" => ("Attach a new or existing NIC to an instance", schemas.subschema_for::<AttachNic>()),
        "detach-nic" => ("Detach a NIC from a stopped instance", schemas.subschema_for::<DetachNic>()),
        "move" => ("Move a public IP to another NIC, or detach it", schemas.subschema_for::<MoveAddress>()),
        "serve" => {
            ("Create a model endpoint, or change some of its settings", schemas.subschema_for::<Serve>())
        }
        "add-key" => ("Add an API key to a model endpoint", schemas.subschema_for::<ApiKey>()),
        "revoke-key" => ("Revoke an API key of a model endpoint", schemas.subschema_for::<RevokeKey>()),
        "configure" => (
            "Create a load balancer, or change its ports, members or health checks",
            schemas.subschema_for::<ConfigureBalancer>(),
        ),
        "create-nat-gateway" => (
            "Create a NAT gateway, and route subnets through it",
            schemas.subschema_for::<CreateNatGateway>(),
        ),
        "edit-routes" => ("Add or remove routes of a network", schemas.subschema_for::<EditRoutes>()),
        other => unreachable!("the workflow {other} has no description"),
    }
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
