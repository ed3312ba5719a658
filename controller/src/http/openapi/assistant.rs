//! OpenAPI path of the Model Context Protocol endpoint.

use rempart_api::assistant::{PATH, PROVIDER};
use serde_json::{Map, Value, json};

use super::responses;

pub(super) fn add(paths: &mut Map<String, Value>) {
    let message = json!({ "type": "object", "description": "An MCP message (JSON-RPC)" });
    let parameter = |name: &str, description: &str| json!({ "name": name, "in": "query", "description": description, "schema": { "type": "string" } });
    let operation = json!({
        "operationId": "mcp",
        "tags": [PROVIDER],
        "summary": "Model Context Protocol endpoint (Streamable HTTP) for AI assistants; see /manual/using/assistants.html",
        "parameters": [
            parameter("tenant", "Tenant in which the assistant works"),
            parameter("workspace", "Workspace in which the assistant works"),
            parameter("network", "Network in which subnets and route tables are looked up"),
            parameter("changes", "`allowed` lets the assistant plan changes and apply its plans"),
        ],
        "requestBody": { "required": true, "content": { "application/json": { "schema": message } } },
        "responses": responses(&[("200", "The MCP response", None), ("202", "The notification was accepted", None),
            ("4XX", "A problem document, or the refusal of the MCP transport in plain text", None)]),
    });
    paths.insert(PATH.to_owned(), json!({ "post": operation }));
}
