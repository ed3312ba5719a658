//! The routes that upload a file.

use serde_json::{Map, Value, json};

use super::{path_parameter, responses};

/// Adds the uploads of volumes and models. `content` is the schema of a reference to a stored file.
pub(super) fn add(paths: &mut Map<String, Value>, content: &Value) {
    let mut fill = json!({
        "operationId": "putBlockStorageContent",
        "tags": ["seca.storage"],
        "summary": "Upload the content of a new, blank volume (see /manual/using/images.html), or declare content that the \
            controllers already hold (operators)",
    });
    let query = |name: &str, required: bool, schema: Value| json!({ "name": name, "in": "query", "required": required, "schema": schema });
    fill["parameters"] = json!([
        query("sha256", true, json!({ "type": "string", "pattern": "^[0-9a-f]{64}$" })),
        query("format", true, json!({ "enum": ["raw", "qcow2"] })),
        query("encrypt", false, json!({ "type": "boolean" })),
        query(
            "virtualSizeBytes",
            false,
            json!({ "type": "integer", "minimum": 0, "maximum": (1_u64 << 53) - 1 })
        ),
    ]);
    let octets = json!({ "application/octet-stream": {}, "application/json": { "schema": content } });
    fill["requestBody"] = json!({ "required": true, "content": octets });
    fill["responses"] = responses(&[("202", "The data is now the volume's content", None)]);
    let volume = [path_parameter("tenant", 64), path_parameter("workspace", 64), path_parameter("name", 128)];
    let path =
        "/providers/seca.storage/v1/tenants/{tenant}/workspaces/{workspace}/block-storages/{name}/content";
    paths.insert(path.to_owned(), json!({ "parameters": volume, "put": fill }));

    let post = json!({
        "operationId": "writeBlockStorageBlocks",
        "tags": ["rempart.storage"],
        "summary": "Write blocks into a volume that awaits an upload (see /manual/reference/volume-uploads.html)",
        "requestBody": { "required": true, "content": { "application/octet-stream": {} } },
        "responses": responses(&[("204", "The blocks are durable on the volume's host", None)]),
    });
    paths.insert(rempart_api::upload::BLOCKS.to_owned(), json!({ "parameters": volume, "post": post }));

    let put = json!({
        "operationId": "putModelContent",
        "tags": ["rempart.catalogue"],
        "summary": "Upload the GGUF file of a model (see /manual/operating/models.html)",
        "requestBody": { "required": true, "content": { "application/octet-stream": {} } },
        "responses": responses(&[("200", "The model is active", None)]),
    });
    let path = "/providers/rempart.catalogue/v1/models/{name}/content";
    paths.insert(path.to_owned(), json!({ "parameters": [path_parameter("name", 128)], "put": put }));
}
