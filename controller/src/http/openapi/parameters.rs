//! The path and query parameters that several operations share.

use serde_json::{Value, json};

use super::NAME;

pub(super) fn path_parameter(name: &str, max: u32) -> Value {
    let schema = json!({ "type": "string", "minLength": 1, "maxLength": max, "pattern": NAME });
    json!({ "name": name, "in": "path", "required": true, "schema": schema })
}

pub(super) fn query_parameter(name: &str, schema: Value, description: &str) -> Value {
    json!({ "name": name, "in": "query", "schema": schema, "description": description })
}

pub(super) fn list_parameters() -> Vec<Value> {
    vec![
        query_parameter(
            "labels",
            json!({ "type": "string" }),
            "Label selector; see /manual/reference/lists.html",
        ),
        query_parameter(
            "limit",
            json!({ "type": "integer", "minimum": 1, "maximum": 10_000 }),
            "Maximum number of items",
        ),
        query_parameter(
            "name",
            json!({ "type": "string", "maxLength": 128 }),
            "Only items whose name contains this text",
        ),
        query_parameter("skipToken", json!({ "type": "string" }), "Pagination token from the previous page"),
    ]
}
