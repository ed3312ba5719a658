//! `rempart.assistant`: the Model Context Protocol over HTTP, for AI assistants.
//!
//! Invariants: each tool is an API call made with the caller's token, so it has only the caller's permissions and is measured,
//! rate-limited and audited like any other call. Writes are possible only if the URL enables them.

mod changes;

use std::sync::Arc;

use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, Uri, header};
use rempart_api::assistant::USER_AGENT;
use rempart_api::trace::{Connection, name_in_path};
use rempart_api::{Kind, Problem, Reference, Scope, Urn, console, fields, standing};
use rempart_mcp::{
    LOG_BYTES, ListArgs, LogsArgs, MAX_LISTED, ResourceArgs, TraceArgs, as_data, parse_arguments,
};
use serde_json::{Map, Value, json};
use tower::ServiceExt as _;

use super::middleware::{HttpRequest, HttpResult, RequestContext};
use super::problem::ApiError;
use super::query::decode;
use super::{HttpSettings, Interface, MAX_BODY_BYTES, caller, routes};
use crate::auth::AuthError;
use crate::service::Caller;

/// Largest answer of this API that is read for an assistant, in bytes.
const MAX_RESPONSE_BYTES: usize = 16 << 20;

pub(super) async fn serve(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = caller(&context, request.headers()).await?;
    let token = request.headers().get(header::AUTHORIZATION).cloned().ok_or_else(|| {
        let why = "an assistant must send its own token (Authorization: Bearer TOKEN), not a browser session";
        ApiError::Unauthenticated(AuthError::missing(why))
    })?;
    let api =
        InProcessClient::of(context.settings.clone(), context.interface, (caller, token), request.uri());
    Ok(rempart_mcp::handle_http(api, request, &context.settings.public_url, MAX_BODY_BYTES)
        .await
        .map(Body::new))
}

/// An in-process API client with the caller's credentials.
#[derive(Clone)]
struct InProcessClient {
    settings: Arc<HttpSettings>,
    interface: Interface,
    caller: Caller,
    token: HeaderValue,
    /// Default scope for unqualified names.
    tenant: String,
    workspace: String,
    network: String,
    may_change: bool,
}

/// A call of this API.
struct ApiCall {
    method: Method,
    path: String,
    body: Option<Value>,
    /// Precondition header.
    condition: Option<(HeaderName, HeaderValue)>,
}

impl ApiCall {
    fn new(method: Method, path: &str) -> ApiCall {
        ApiCall { method, path: path.to_owned(), body: None, condition: None }
    }

    fn get(path: &str) -> ApiCall {
        ApiCall::new(Method::GET, path)
    }
}

type ToolResult<T = String> = Result<T, String>;

impl InProcessClient {
    fn of(
        settings: Arc<HttpSettings>,
        interface: Interface,
        (caller, token): (Caller, HeaderValue),
        address: &Uri,
    ) -> InProcessClient {
        let query = address.query().unwrap_or_default();
        let parameter = |wanted: &str| {
            let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
            let value = pairs.find(|(name, _)| *name == wanted).and_then(|(_, value)| decode(value, true));
            value.map(|value| value.into_owned()).unwrap_or_default()
        };
        InProcessClient {
            settings,
            interface,
            caller,
            token,
            tenant: parameter("tenant"),
            workspace: parameter("workspace"),
            network: parameter("network"),
            may_change: parameter("changes") == "allowed",
        }
    }

    async fn list(&self, listed: ListArgs) -> ToolResult {
        let mut scoped = self.clone();
        for (field, name) in
            [(&mut scoped.workspace, listed.workspace), (&mut scoped.network, listed.network)]
        {
            if let Some(name) = name {
                rempart_api::check_name(&name).map_err(|why| format!("{name:?}: a name {why}"))?;
                *field = name;
            }
        }
        // Only the scope matters; any name will do to resolve it.
        let urn = scoped.urn(&listed.kind, "x")?.with_name("");
        let mut path = format!("{}?limit={MAX_LISTED}", path_of(&urn));
        if let Some(labels) = &listed.labels {
            path.push_str(&format!("&labels={}", encoded(labels)));
        }
        let page: Value =
            serde_json::from_str(&self.read(&path).await?).map_err(|error| error.to_string())?;
        let mut lines: Vec<String> =
            page["items"].as_array().into_iter().flatten().map(summary_line).collect();
        if lines.is_empty() {
            lines.push("No resources found".to_owned());
        }
        if page["metadata"]["skipToken"].is_string() {
            lines.push(format!(
                "Showing the first {MAX_LISTED} results; filter by labels to narrow them down"
            ));
        }
        Ok(lines.join("\n"))
    }

    /// Resolves a kind and name relative to the assistant's default scope.
    fn urn(&self, kind: &str, name: &str) -> ToolResult<Urn> {
        let kind = Kind::from_word(kind).ok_or_else(|| {
            let kind_names = Kind::table().iter().map(|row| row.kind.words().0);
            let near = fields::nearest(kind, kind_names).unwrap_or("instance");
            format!("unknown kind {kind:?}. Did you mean {near}?")
        })?;
        let scope = kind.info().scope;
        let missing = [
            (Scope::Tenant, "tenant", &*self.tenant),
            (Scope::Workspace, "workspace", &*self.workspace),
            (Scope::Network, "network", &*self.network),
        ];
        let missing = missing.into_iter().find(|(level, scope_name, known)| {
            scope >= *level && known.is_empty() && !name.contains(&format!("{scope_name}s/"))
        });
        if let Some((_, scope_name, _)) = missing {
            return Err(format!(
                "no {scope_name} is specified. Include it in the resource's name, such as {scope_name}s/NAME/{}/{name}; list accepts \
                 workspace and network. Or ask the user to add {scope_name}=NAME to this server's URL",
                kind.info().collection
            ));
        }
        let from = Urn::in_network(Kind::Region, &self.tenant, &self.workspace, &self.network, "");
        Reference::new(name).resolve(kind, &from, "").map_err(|error| error.to_string())
    }

    /// Sends a `GET` as the caller and returns the body.
    async fn read(&self, path: &str) -> ToolResult {
        self.send(ApiCall::get(path)).await.map_err(|(_, why)| why)
    }

    /// Sends a request as the caller. Returns the body, or the error's status and message.
    async fn send(&self, call: ApiCall) -> Result<String, (StatusCode, String)> {
        let failed = |why: String| (StatusCode::INTERNAL_SERVER_ERROR, why);
        let body = call.body.as_ref().map_or_else(Body::empty, |body| Body::from(body.to_string()));
        let request = axum::http::Request::builder().method(call.method).uri(call.path).body(body);
        let mut request = request.map_err(|error| failed(error.to_string()))?;
        let headers = [
            (header::AUTHORIZATION, Some(self.token.clone())),
            (header::USER_AGENT, Some(HeaderValue::from_static(USER_AGENT))),
            (header::CONTENT_TYPE, call.body.map(|_| HeaderValue::from_static("application/json"))),
        ];
        let headers = headers.into_iter().filter_map(|(name, value)| Some((name, value?)));
        request.headers_mut().extend(headers.chain(call.condition));
        let api = routes(self.interface).with_state(self.settings.clone());
        let Ok(response) = api.oneshot(request).await;
        let status = response.status();
        let bytes = axum::body::to_bytes(response.into_body(), MAX_RESPONSE_BYTES).await;
        let bytes = bytes.map_err(|error| failed(format!("cannot read the response: {error}")))?;
        if status.is_success() {
            return Ok(String::from_utf8_lossy(&bytes).into_owned());
        }
        let problem = serde_json::from_slice::<Problem>(&bytes).map(|problem| problem.detail);
        Err((status, problem.unwrap_or_else(|_| status.to_string())))
    }
}

impl rempart_mcp::Assistant for InProcessClient {
    fn may_change(&self) -> bool {
        self.may_change
    }

    async fn call(&self, tool: &str, arguments: Map<String, Value>) -> ToolResult {
        match tool {
            "list" => self.list(parse_arguments(arguments)?).await,
            "get" => {
                let args: ResourceArgs = parse_arguments(arguments)?;
                let urn = self.urn(&args.kind, &args.name)?;
                self.read(&path_of(&urn)).await.map(for_assistant)
            }
            "explain" => {
                let args: ResourceArgs = parse_arguments(arguments)?;
                let urn = self.urn(&args.kind, &args.name)?;
                self.read(&explanation_of(&urn)).await.map(for_assistant)
            }
            "trace" => {
                let traced: TraceArgs = parse_arguments(arguments)?;
                let (from, Connection { to, protocol, port, inbound }) = traced.connection();
                let connection = [
                    Some(("to", to)),
                    Some(("inbound", inbound.to_string())),
                    port.map(|port| ("port", port.to_string())),
                    protocol.map(|protocol| {
                        ("protocol", json!(protocol).as_str().unwrap_or_default().to_owned())
                    }),
                ];
                let query = connection
                    .into_iter()
                    .flatten()
                    .map(|(name, value)| format!("{name}={}", encoded(&value)));
                let query = query.collect::<Vec<_>>().join("&");
                self.read(&format!("{}?{query}", explanation_of(&self.urn("instance", &name_in_path(from))?)))
                    .await
                    .map(for_assistant)
            }
            "logs" => {
                let LogsArgs { name } = parse_arguments(arguments)?;
                let urn = self.urn("instance", &name)?;
                let base = format!("/providers/{}/v1/{}", console::PROVIDER, urn.path());
                let log = self.read(&format!("{base}/serial/log?tailBytes={LOG_BYTES}")).await?;
                Ok(as_data(urn.name(), &log))
            }
            "plan" | "carry_out" if !self.may_change => {
                Err("this assistant is read-only. The user can add changes=allowed to this server's URL"
                    .to_owned())
            }
            "plan" => self.plan(parse_arguments(arguments)?).await,
            "carry_out" => self.execute_plan(&parse_arguments(arguments)?).await,
            _ => Err(format!("unknown tool {tool:?}")),
        }
    }
}

fn for_assistant(response: String) -> String {
    serde_json::from_str(&response).map_or(response, |json| rempart_mcp::for_language_model(json).to_string())
}

fn path_of(urn: &Urn) -> String {
    format!("/providers/{}/{}", urn.kind().info().provider.id(), urn.path())
}

fn explanation_of(urn: &Urn) -> String {
    format!("/providers/{}/v1/{}/{}", standing::PROVIDER, urn.kind().info().provider.name(), urn.path())
}

/// Percent-encodes everything but letters and digits, for use in a query.
fn encoded(text: &str) -> String {
    percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
}

/// Formats a resource on one line, without its history or fields that may be long or secret.
fn summary_line(view: &Value) -> String {
    let mut short = json!({ "name": view["metadata"]["name"] });
    for part in ["labels", "spec", "status"] {
        match &view[part] {
            Value::Object(object) if object.is_empty() => {}
            Value::Null => {}
            value => short[part] = value.clone(),
        }
    }
    if let Some(status) = short["status"].as_object_mut() {
        status.remove("conditions");
    }
    rempart_mcp::for_language_model(short).to_string()
}
