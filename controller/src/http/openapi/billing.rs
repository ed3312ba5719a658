//! OpenAPI paths of prices and statements.

use rempart_api::billing::{self, CloseMonth, CurrentPrices, ExportFormat, Statement, StatementLine};
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::{path_parameter, responses};

pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    // Register the schemas, which are referenced by name.
    let _ = (schemas.subschema_for::<CurrentPrices>(), schemas.subschema_for::<Statement>());
    let operation = |name: &str, summary: &str, response: (&str, &str, Option<String>)| json!({ "operationId": name, "tags": [billing::PROVIDER], "summary": summary, "responses": responses(&[response]) });
    let prices = ("200", "The prices", Some("CurrentPrices".to_owned()));
    let get = operation("listPrices", "List the prices that are in effect", prices);
    paths.insert(billing::PRICES.to_owned(), json!({ "get": get }));

    let month = json!({
        "name": "month", "in": "path", "required": true, "description": "A month such as `2027-01`, or `current`",
        "schema": { "type": "string", "pattern": "^([0-9]{4}-[0-9]{2}|current)$" },
    });
    let group_by = json!({
        "name": "groupBy", "in": "query", "description": "`workspace` (the default), `tenant`, `item` or `label:KEY`",
        "schema": { "type": "string", "pattern": "^(workspace|tenant|item|label:.+)$" },
    });
    let format =
        json!({ "name": "format", "in": "query", "schema": schemas.subschema_for::<ExportFormat>() });
    let until = json!({
        "name": "until", "in": "query", "description": "The `until` of a statement, so that the lines add up to its totals",
        "schema": { "type": "string", "format": "date-time" },
    });
    let lines = json!({ "type": "array", "items": schemas.subschema_for::<StatementLine>() });
    for (statement, export, name, subject, parameters) in [
        (
            billing::TENANT_STATEMENT,
            billing::TENANT_LINES,
            "TenantStatement",
            "a tenant",
            json!([path_parameter("tenant", 64), month]),
        ),
        (billing::STATEMENT, billing::LINES, "Statement", "all tenants (operators)", json!([month])),
    ] {
        let response = ("200", "The statement", Some("Statement".to_owned()));
        let mut get =
            operation(&format!("get{name}"), &format!("Get the cost of a month for {subject}"), response);
        get["parameters"] = json!([group_by]);
        paths.insert(statement.to_owned(), json!({ "parameters": parameters, "get": get }));
        let response = ("200", "The lines; the stream is aborted if they cannot be completed", None);
        let mut get = operation(
            &format!("export{name}"),
            &format!("Export the lines of a month for {subject}"),
            response,
        );
        get["parameters"] = json!([format, until]);
        get["responses"]["200"]["content"] = json!({
            "application/json": { "schema": { "type": "object", "required": ["items"], "properties": { "items": lines } } },
            "text/csv": { "schema": { "type": "string" } },
        });
        paths.insert(export.to_owned(), json!({ "parameters": parameters, "get": get }));
    }

    let summary = "Close a month that is held, and all months before it (operators)";
    let mut post = operation("closeMonth", summary, ("202", "The month is closed", None));
    let body = schemas.subschema_for::<CloseMonth>();
    post["requestBody"] = json!({ "required": true, "content": { "application/json": { "schema": body } } });
    paths.insert(billing::CLOSE.to_owned(), json!({ "parameters": [month], "post": post }));
}
