//! The OpenAPI 3.1 document, generated from the server's own table of kinds and spec types.
//!
//! Invariants: its paths are exactly the routes (`tests`); `docs/openapi.json` is this module's output. Immutability and the targets of
//! references are schema extensions (`rempart_api::fields`); other rules are in the field descriptions and in `docs/reference/seca.md`.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use rempart_api::catalogue::RegionZones;
use rempart_api::console::{ConsoleAccess, MAX_LOG_BYTES};
use rempart_api::message::MessageId;
use rempart_api::sku::SkuStatus;
use rempart_api::standing::{self, Standing};
use rempart_api::storage::BlobSpec;
use rempart_api::tenancy::{Countable, Usage};
use rempart_api::trace::Trace;
use rempart_api::{Kind, KindInfo, ListMetadata, Metadata, Problem, Provider, Scope, Verbs, fields};
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use super::static_routes::{self, Access};
use super::{body, console};
use parameters::{list_parameters, path_parameter, query_parameter};

mod actions;
mod assistant;
mod audit;
mod billing;
mod cluster;
mod download;
mod dry_run;
mod events;
mod metrics;
mod object_storage;
mod operate;
mod orphans;
mod parameters;
mod session;
mod upload;
mod users;
mod workflow;

/// The document as it is served.
pub(super) static TEXT: LazyLock<String> =
    LazyLock::new(|| serde_json::to_string_pretty(&document()).unwrap_or_default() + "\n");

/// OpenAPI ignores a parameter named Accept, so it is described in prose.
const DELETED: &str = "Resources that are being deleted are always listed. `Accept: application/json; deleted=true` includes \
    deleted resources, and `application/json; deleted=only` lists only those. See /manual/reference/lists.html.";

const NAME: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";

/// Builds the whole document.
pub(super) fn document() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
    });
    let mut schemas = settings.into_generator();
    let mut paths = Map::new();
    for row in Kind::table() {
        add_kind(&mut paths, row, &mut schemas);
    }
    add_others(&mut paths, &mut schemas);
    cluster::add(&mut paths, &mut schemas);
    download::add(&mut paths);
    events::add(&mut paths, &mut schemas);
    operate::add(&mut paths, &mut schemas);
    audit::add(&mut paths, &mut schemas);
    billing::add(&mut paths, &mut schemas);
    object_storage::add(&mut paths, &mut schemas);
    assistant::add(&mut paths);
    dry_run::add(&mut paths, &mut schemas);
    workflow::add(&mut paths, &mut schemas);
    session::add(&mut paths, &mut schemas);
    let problem = schemas.subschema_for::<Problem>();
    let tags = Vec::from_iter(Provider::all().map(|provider| json!({ "name": provider.name() })));
    let quota_items = Countable::all()
        .map(|item| json!({ "name": item, "since": item.since(), "extended": item.is_extended() }));
    let definitions: Value = schemas.take_definitions(true).into();
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Rempart",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The Sovereign European Cloud API (providers seca.*), and Rempart's own providers, which follow the \
                same conventions (rempart.*).",
            "license": { "name": "EUPL-1.2", "identifier": "EUPL-1.2" },
        },
        "servers": [{ "url": "/" }],
        "security": [{ "token": [] }],
        "x-quota-items": Vec::from_iter(quota_items),
        "tags": tags,
        "paths": paths,
        "components": {
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer", "bearerFormat": "JWT" } },
            "responses": {
                "Problem": {
                    "description": "The request failed (RFC 7807). `type` identifies the error class, regardless of the status code.",
                    "content": { "application/problem+json": { "schema": problem } },
                },
            },
            "schemas": strip_rustdoc_links(definitions),
        },
    })
}

/// Strips rustdoc links, which mean nothing to readers of this document.
fn strip_rustdoc_links(value: Value) -> Value {
    match value {
        Value::String(text) => Value::String(text.replace("[`", "`").replace("`]", "`")),
        Value::Array(items) => items.into_iter().map(strip_rustdoc_links).collect(),
        Value::Object(members) => {
            members.into_iter().map(|(key, value)| (key, strip_rustdoc_links(value))).collect()
        }
        other => other,
    }
}

fn segments(scope: Scope) -> &'static [(&'static str, &'static str)] {
    const ALL: [(&str, &str); 3] =
        [("tenants", "tenant"), ("workspaces", "workspace"), ("networks", "network")];
    &ALL[..match scope {
        Scope::Global => 0,
        Scope::Tenant => 1,
        Scope::Workspace => 2,
        Scope::Network => 3,
    }]
}

fn add_kind(paths: &mut Map<String, Value>, row: &KindInfo, schemas: &mut SchemaGenerator) {
    let mut path = format!("/providers/{}", row.provider.id());
    let mut parents = Vec::new();
    for (collection, parameter) in segments(row.scope) {
        path.push_str(&format!("/{collection}/{{{parameter}}}"));
        parents.push(path_parameter(parameter, 64));
    }
    path.push_str(&format!("/{}", row.collection));
    let title = title(row.kind);
    let spec = fields::schema(row.kind, schemas).to_value();
    let status = status(row.kind, schemas);
    let mut response_schema = resource(spec.clone(), status);
    if row.catalogue {
        response_schema["properties"]["status"] = schemas.subschema_for::<SkuStatus>().to_value();
    }
    response_schema["x-kind"] = declaration(row.kind);
    let definitions = schemas.definitions_mut();
    definitions.insert(title.clone(), response_schema);
    let reference = json!({ "$ref": format!("#/components/schemas/{title}") });
    let list = json!({
        "type": "object",
        "required": ["items", "metadata"],
        "properties": { "items": { "type": "array", "items": reference }, "metadata": { "$ref": "#/components/schemas/ListMetadata" } },
    });
    definitions.insert(format!("{title}List"), list);
    schemas.subschema_for::<Metadata>();
    schemas.subschema_for::<ListMetadata>();
    let operation = |verb: &str, summary: String| json!({ "operationId": format!("{verb}{title}"), "tags": [row.provider.name()], "summary": summary });
    let name = row.name.replace('-', " ");
    let all = list_operation(row, operation("list", format!("List: {name}")), &parents);
    paths.insert(path.clone(), json!({ "get": all }));

    let own = [parents, vec![path_parameter("name", max_name_length(row.kind))]].concat();
    let mut one = operation("get", format!("Read: {name}"));
    one["responses"] = responses(&[("200", "The resource", Some(title.clone()))]);
    if let Some(provider) = row.kept_under {
        add_operator_paths(paths, row, provider, schemas);
    }
    let mut item = json!({ "parameters": own, "get": one });
    if row.verbs == Verbs::All {
        let mut put = operation("put", format!("Create or replace: {name}"));
        put["parameters"] = json!([version(), create_only_parameter()]);
        let body = request_schema(row, spec);
        put["requestBody"] =
            json!({ "required": true, "content": { "application/json": { "schema": body } } });
        put["responses"] =
            responses(&[("200", "Replaced", Some(title.clone())), ("201", "Created", Some(title.clone()))]);
        item["put"] = put;
        let mut delete = operation("delete", format!("Delete: {name}"));
        delete["parameters"] = json!([version()]);
        delete["responses"] =
            responses(&[("202", "The resource is deleted, or its deletion has started", None)]);
        item["delete"] = delete;
    }
    paths.insert(format!("{path}/{{name}}"), item);
    for action in row.actions {
        let mut post = operation(action, format!("{}: {name}", capitalise(action)));
        post["parameters"] = json!([version()]);
        post["responses"] = responses(&[("202", "Accepted", None)]);
        if *action == "drain" {
            let schema = schemas.subschema_for::<rempart_api::migration::Drain>().to_value();
            post["requestBody"] =
                json!({ "required": false, "content": { "application/json": { "schema": schema } } });
        }
        paths.insert(format!("{path}/{{name}}/{action}"), json!({ "parameters": own, "post": post }));
    }
}

/// Returns the parts of a kind's row that its paths and schemas do not show.
fn declaration(kind: Kind) -> Value {
    json!({
        "name": kind,
        "word": kind.words().0,
        "plural": kind.words().1.first(),
        "since": kind.since(),
        "quota": kind.quota_item(),
        "ownsParts": kind.parts() != rempart_api::Parts::No,
        "menu": kind.menu(),
        "columns": kind.columns(),
    })
}

/// Completes the list operation of a collection under `parents`.
fn list_operation(row: &KindInfo, mut operation: Value, parents: &[Value]) -> Value {
    operation["parameters"] = [parents, &list_parameters()].concat().into();
    operation["description"] = json!(DELETED);
    operation["responses"] =
        responses(&[("200", "A page of results", Some(format!("{}List", title(row.kind))))]);
    operation
}

/// Adds the paths under `provider` where operators manage a kind that is read-only under its own provider.
fn add_operator_paths(
    paths: &mut Map<String, Value>,
    row: &KindInfo,
    provider: Provider,
    schemas: &mut SchemaGenerator,
) {
    let (title, path) = (title(row.kind), format!("/providers/{}/v1/{}", provider.name(), row.collection));
    let operation = |verb: &str, summary: &str| json!({ "operationId": format!("{verb}{title}"), "tags": [provider.name()], "summary": format!("{summary}: {} (operators)", row.name) });
    let all = list_operation(row, operation("listKept", "List"), &[]);
    paths.insert(path.clone(), json!({ "get": all }));
    let respond_with = |status, description| responses(&[(status, description, Some(title.clone()))]);
    let mut one = operation("getKept", "Read");
    one["responses"] = respond_with("200", "The resource");
    let mut put = operation("put", "Change");
    put["parameters"] = json!([version()]);
    let spec = schemas.subschema_for::<RegionZones>().to_value();
    let body = json!({ "type": "object", "required": ["spec"], "properties": { "metadata": ignored(), "spec": spec } });
    put["requestBody"] = json!({ "required": true, "content": { "application/json": { "schema": body } } });
    put["responses"] = respond_with("200", "Changed");
    paths.insert(
        format!("{path}/{{name}}"),
        json!({ "parameters": [path_parameter("name", max_name_length(row.kind))], "get": one, "put": put }),
    );
}

fn ignored() -> Value {
    json!({ "type": ["object", "null"], "description": "Ignored, unless it contradicts the path." })
}

/// Makes an optional field nullable: SECA treats null as absent.
fn or_null(schema: Value) -> Value {
    json!({ "anyOf": [schema, { "type": "null" }] })
}

/// Returns the schemas of labels and annotations.
fn maps() -> (Value, Value) {
    let map = |max: u32| {
        let keys = json!({ "minLength": 1, "maxLength": 256 });
        let values = json!({ "type": "string", "maxLength": max });
        json!({ "type": "object", "propertyNames": keys, "additionalProperties": values })
    };
    let (mut labels, annotations) = (map(63), map(1024));
    labels["maxProperties"] = json!(body::MAX_LABELS);
    (labels, annotations)
}

/// Returns the request schema of a resource.
fn request_schema(row: &KindInfo, spec: Value) -> Value {
    let (labels, annotations) = maps();
    let (labels, annotations) = (or_null(labels), or_null(annotations));
    // A spec is optional if it has no required field.
    let optional = matches!(row.kind, Kind::Workspace | Kind::InternetGateway);
    let spec = if optional { or_null(spec) } else { spec };
    let keep = json!({
        "type": ["boolean", "null"],
        "description": "Keeps the Rempart settings that the request omits; null clears a setting",
    });
    json!({
        "type": "object",
        "required": if optional { json!([]) } else { json!(["spec"]) },
        "properties": { "labels": labels, "annotations": annotations, "metadata": ignored(), "spec": spec, "keepOmitted": keep },
    })
}

/// Returns the response schema of a resource.
fn resource(spec: Value, status: Option<Value>) -> Value {
    let (labels, annotations) = maps();
    let extensions = json!({ "type": "object", "additionalProperties": { "type": "string" } });
    let mut properties = json!({
        "labels": labels, "annotations": annotations, "extensions": extensions,
        "metadata": { "$ref": "#/components/schemas/Metadata" },
        "spec": spec,
    });
    let mut required = vec!["metadata", "spec"];
    if let Some(status) = status {
        properties["status"] = status;
        required.push("status");
    }
    json!({ "type": "object", "required": required, "properties": properties })
}

/// Returns the status schema of a kind, if it has a state.
fn status(kind: Kind, schemas: &mut SchemaGenerator) -> Option<Value> {
    let of = fields::status_schema(kind, schemas)?;
    let mut status = json!({ "allOf": [of] });
    if kind == Kind::BackupSchedule {
        // Clients that were generated from a release know this status as the shared type.
        status["allOf"] = json!([schemas.subschema_for::<rempart_api::Status>(), of]);
    }
    if matches!(kind, Kind::Tenant | Kind::WorkspaceQuota) {
        let usage = json!({ "$ref": "#/components/schemas/UsageByCountable" });
        status["properties"] = json!({ "usage": usage, "extendedUsage": usage });
    }
    if kind.info().scope >= Scope::Workspace {
        let description = "URN of the instance, network or workspace that this resource was created for";
        status["properties"] = json!({ "owner": { "type": "string", "description": description } });
    }
    if !rempart_api::safeguards::extensions(kind).is_empty() {
        status["properties"][rempart_api::safeguards::KEPT_EXTENSIONS] = json!({
            "type": "object",
            "additionalProperties": { "type": "string" },
            "description": "The extensions that are in force although the last PUT omitted them, such as deletion protection",
        });
    }
    if fields::secrets(kind).any(|(_, secrecy)| secrecy != fields::Secrecy::WriteOnly) {
        status["properties"][fields::WITHHELD_FIELDS] = json!({
            "type": "array",
            "items": { "type": "string" },
            "description": "The spec fields that are set, but are shown only to those who may change the resource",
        });
    }
    status["properties"]["messageId"] = schemas.subschema_for::<MessageId>().to_value();
    status["properties"]["messageId"]["description"] =
        "The id of the message in the newest condition, for its translation".into();
    Some(status)
}

/// Adds the paths that are not in the table of kinds.
fn add_others(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    let usage = schemas.subschema_for::<Usage>().to_value();
    let usages = Countable::all().map(|countable| (countable.name(), usage.clone()));
    let usage = json!({ "type": "object", "properties": Map::from_iter(usages) });
    let access = schemas.subschema_for::<ConsoleAccess>().to_value();
    let content = schemas.subschema_for::<BlobSpec>().to_value();
    schemas.definitions_mut().insert("UsageByCountable".to_owned(), usage);
    let console = |operation: &str, summary: &str| json!({ "operationId": operation, "tags": ["rempart.console"], "summary": summary });
    let instance = || {
        vec![path_parameter("tenant", 64), path_parameter("workspace", 64), path_parameter("instance", 128)]
    };
    let mut grant = console("openConsole", "Create a console token and URL, valid once and for one minute");
    grant["responses"] = json!({
        "201": { "description": "The console's URL and token", "content": { "application/json": { "schema": access } } },
        "default": { "$ref": "#/components/responses/Problem" },
    });
    let mut connect = console("connectConsole", "Connect to a console over WebSocket, using its token");
    connect["security"] = json!([]);
    connect["responses"] = json!({
        "101": { "description": "The WebSocket is open" },
        "default": { "$ref": "#/components/responses/Problem" },
    });
    let kind = json!({ "name": "kind", "in": "path", "required": true, "schema": { "enum": ["serial", "vnc", "ssh", "http"] } });
    let parameters = [instance(), vec![kind]].concat();
    paths.insert(
        console::CONSOLE.to_owned(),
        json!({ "parameters": parameters, "post": grant, "get": connect }),
    );
    let mut log = console("readSerialLog", "Read the end of the guest's serial log");
    let tail = json!({ "type": "integer", "minimum": 1, "maximum": MAX_LOG_BYTES });
    log["parameters"] = json!([{ "name": "tailBytes", "in": "query", "schema": tail }]);
    let bytes = json!({ "application/octet-stream": {} });
    log["responses"] = json!({
        "200": { "description": "The end of the log", "content": bytes },
        "default": { "$ref": "#/components/responses/Problem" },
    });
    paths.insert(console::LOG.to_owned(), json!({ "parameters": instance(), "get": log }));
    download::add_identity(paths, schemas);
    download::add_tpm(paths, schemas);
    download::add_distributions(paths, schemas);
    metrics::add(paths, schemas);
    users::add(paths, schemas);
    actions::add(paths, schemas);
    let standing = schemas.subschema_for::<Standing>().to_value();
    let trace = schemas.subschema_for::<Trace>().to_value();
    for (scope, segments) in
        [Scope::Global, Scope::Tenant, Scope::Workspace, Scope::Network].map(|scope| (scope, segments(scope)))
    {
        let providers: Vec<_> = Provider::all().map(Provider::name).collect();
        let mut path = format!("/providers/{}/v1/{{provider}}", standing::PROVIDER);
        let mut parameters = vec![
            json!({ "name": "provider", "in": "path", "required": true, "schema": { "enum": providers } }),
        ];
        for (collection, parameter) in segments {
            path.push_str(&format!("/{collection}/{{{parameter}}}"));
            parameters.push(path_parameter(parameter, 64));
        }
        path.push_str("/{collection}/{name}");
        let rows = Kind::table().iter().filter(|row| row.scope == scope);
        let collections: BTreeSet<_> = rows.map(|row| row.collection).collect();
        parameters.push(
            json!({ "name": "collection", "in": "path", "required": true, "schema": { "enum": collections } }),
        );
        parameters.push(path_parameter("name", 128));
        let operation = json!({
            "description": "For an instance, the parameter `to` checks whether a connection to that instance or address is \
                allowed, and shows the deciding rule",
            "parameters": [
                { "name": "to", "in": "query", "schema": { "type": "string", "maxLength": 128 } },
                { "name": "port", "in": "query", "schema": { "type": "integer", "minimum": 1, "maximum": 65535 } },
                { "name": "protocol", "in": "query", "schema": { "enum": ["tcp", "udp", "icmp"] } },
                { "name": "inbound", "in": "query", "schema": { "type": "boolean" }, "description": "Check an inbound connection from the \
                    external address `to` to the instance" },
            ],
            "operationId": format!("explain{scope:?}"),
            "tags": [standing::PROVIDER],
            "summary": "Explain a resource's status: what it is waiting for, its deadline and the next step",
            "responses": {
                "200": { "description": "The resource", "content": { "application/json": { "schema": { "anyOf": [standing, trace] } } } },
                "default": { "$ref": "#/components/responses/Problem" },
            },
        });
        paths.insert(path, json!({ "parameters": parameters, "get": operation }));
    }
    orphans::add(paths, schemas);
    upload::add(paths, &json!(content));
    for row in static_routes::TABLE.iter() {
        for (_, access) in &row.methods {
            if let Access::Public { summary, content_type: content } = access {
                paths.insert(row.path.to_owned(), public(summary, content));
            }
        }
    }
}

/// Describes an unauthenticated GET.
fn public(summary: &str, content: &str) -> Value {
    let content = json!({ content: {} });
    json!({ "get": { "summary": summary, "security": [], "responses": {
        "200": { "description": "Success", "content": content },
        "default": { "description": "Currently unavailable" },
    } } })
}

fn version() -> Value {
    json!({
        "name": "if-unmodified-since", "in": "header",
        "schema": { "type": "integer", "minimum": 0, "maximum": (1_u64 << 53) - 1 },
        "description": "Expected metadata.resourceVersion of the resource",
    })
}

fn create_only_parameter() -> Value {
    json!({
        "name": "if-none-match", "in": "header",
        "schema": { "const": "*" },
        "description": "Create only: 412 if the resource exists",
    })
}

/// Returns these success responses plus the error response.
fn responses(successes: &[(&str, &str, Option<String>)]) -> Value {
    let mut responses = Map::new();
    for (status, description, schema) in successes {
        let mut response = json!({ "description": description });
        if let Some(schema) = schema {
            let schema = json!({ "$ref": format!("#/components/schemas/{schema}") });
            response["content"] = json!({ "application/json": { "schema": schema } });
        }
        responses.insert((*status).to_owned(), response);
    }
    responses.insert("default".to_owned(), json!({ "$ref": "#/components/responses/Problem" }));
    responses.into()
}

fn max_name_length(kind: Kind) -> u32 {
    if kind.has_short_name() { 64 } else { 128 }
}

/// Converts `security-group-rule` to the type name `SecurityGroupRule`.
fn title(kind: Kind) -> String {
    kind.info().name.split('-').map(capitalise).collect()
}

fn capitalise(word: &str) -> String {
    let mut characters = word.chars();
    characters.next().map_or_else(String::new, |first| first.to_uppercase().chain(characters).collect())
}

#[cfg(test)]
mod tests;
