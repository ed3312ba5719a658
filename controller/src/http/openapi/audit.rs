//! OpenAPI paths of the audit trail's Merkle tree, and of SECA's activity log.

use rempart_api::audit::PROVIDER;
use rempart_api::audit::activity::{self, ActivityLogList};
use rempart_api::audit::tree::{self, LeafPage, TreeStatus};
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::{path_parameter, query_parameter, responses};

pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    // Register the schemas, which are referenced by name.
    let _ = (
        schemas.subschema_for::<TreeStatus>(),
        schemas.subschema_for::<LeafPage>(),
        schemas.subschema_for::<ActivityLogList>(),
    );
    let get = |name: &str, tag: &str, summary: &str, schema: &str, parameters: Value| {
        let answers = responses(&[("200", "The current state", Some(schema.to_owned()))]);
        json!({ "operationId": name, "tags": [tag], "summary": summary, "parameters": parameters, "responses": answers })
    };
    let index = json!({ "type": "integer", "minimum": 0, "maximum": u64::MAX });
    let from = json!([query_parameter("from", index, "The log index before which entries are left out")]);
    for (path, tenant_path, verb, noun, schema, summary) in [
        (
            tree::TREE,
            tree::TENANT_TREE,
            "get",
            "AuditTree",
            "TreeStatus",
            "Get the newest checkpoint of the audit trail",
        ),
        (
            tree::LEAVES,
            tree::TENANT_LEAVES,
            "list",
            "AuditLeaves",
            "LeafPage",
            "List the leaves of the audit trail, oldest first",
        ),
    ] {
        let of_all =
            get(&format!("{verb}{noun}"), PROVIDER, &format!("{summary} (operators)"), schema, from.clone());
        paths.insert(path.to_owned(), json!({ "get": of_all }));
        let of_tenant = get(&format!("{verb}Tenant{noun}"), PROVIDER, summary, schema, from.clone());
        paths.insert(
            tenant_path.to_owned(),
            json!({ "parameters": [path_parameter("tenant", 64)], "get": of_tenant }),
        );
    }
    let post = json!({
        "operationId": "signAuditTrail", "tags": [PROVIDER], "summary": "Sign the entries since the last checkpoint (operators)",
        "responses": responses(&[("202", "The newest checkpoint covers all earlier entries", None)]),
    });
    paths.insert(tree::CHECKPOINTS.to_owned(), json!({ "post": post }));

    let paging = json!([
        query_parameter(
            "limit",
            json!({ "type": "integer", "minimum": 1, "maximum": 10_000 }),
            "Maximum number of entries"
        ),
        query_parameter("skipToken", json!({ "type": "string" }), "The token of the previous page"),
    ]);
    let summary = "List the requests for a workspace's resources, newest first";
    let list = get("listActivityLogs", activity::PROVIDER, summary, "ActivityLogList", paging);
    let parameters = [path_parameter("tenant", 64), path_parameter("workspace", 64)];
    paths.insert(activity::PATH.to_owned(), json!({ "parameters": parameters, "get": list }));
}
