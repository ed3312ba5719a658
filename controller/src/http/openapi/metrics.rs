//! OpenAPI paths of the metrics of instances.

use rempart_api::metrics::{
    CURRENT, HISTORY, HOST_HISTORY, InstanceMetricsList, MetricsHistory, PROMETHEUS, Period, TOKEN_USAGE,
    TokenUsage,
};
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::{path_parameter, responses};

pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    // Register the schemas, which are referenced by name.
    let _ = (
        schemas.subschema_for::<InstanceMetricsList>(),
        schemas.subschema_for::<MetricsHistory>(),
        schemas.subschema_for::<TokenUsage>(),
    );
    let operation = |name: &str, summary: &str, schema: Option<&str>| {
        let responses = responses(&[("200", "The metrics", schema.map(str::to_owned))]);
        json!({ "operationId": name, "tags": ["rempart.metrics"], "summary": summary, "responses": responses })
    };
    let of_tenant = [path_parameter("tenant", 64)];
    let get = operation(
        "listInstanceMetrics",
        "List the latest metrics of the running instances",
        Some("InstanceMetricsList"),
    );
    paths.insert(CURRENT.to_owned(), json!({ "parameters": of_tenant, "get": get }));
    let mut get =
        operation("scrapeInstanceMetrics", "Get the latest metrics in the text format of Prometheus", None);
    get["responses"]["200"]["content"] = json!({ "text/plain": { "schema": { "type": "string" } } });
    paths.insert(PROMETHEUS.to_owned(), json!({ "parameters": of_tenant, "get": get }));
    let mut get = operation(
        "getMetricsHistory",
        "Get the metrics of an instance over a period",
        Some("MetricsHistory"),
    );
    let period = schemas.subschema_for::<Period>().to_value();
    get["parameters"] = json!([{ "name": "period", "in": "query", "description": "Defaults to the last hour", "schema": period }]);
    let mut of_host = operation(
        "getHostMetricsHistory",
        "Get the load of a host over a period (operators)",
        Some("MetricsHistory"),
    );
    of_host["parameters"] = get["parameters"].clone();
    paths.insert(
        HOST_HISTORY.to_owned(),
        json!({ "parameters": [path_parameter("name", 64)], "get": of_host }),
    );
    let parameters =
        [path_parameter("tenant", 64), path_parameter("workspace", 64), path_parameter("name", 128)];
    paths.insert(HISTORY.to_owned(), json!({ "parameters": parameters, "get": get }));
    let get = operation(
        "getTokenUsage",
        "Get the tokens that each API key of a model endpoint has used",
        Some("TokenUsage"),
    );
    paths.insert(TOKEN_USAGE.to_owned(), json!({ "parameters": parameters, "get": get }));
}
