//! HTTP: from a request to a call of the service, and back. Generic over the resource kinds: the table in
//! `rempart_api::Kind` decides which paths and methods exist.
//!
//! Order of checks: authenticate, authorise, decode, validate.

mod assistant;
mod audit;
mod audit_trail;
mod backup;
mod billing;
mod body;
mod cluster;
mod console;
mod credential;
mod distributions;
mod docs;
mod download;
mod dry_run;
mod events;
mod fleet_network;
mod headers;
mod instance_metrics;
mod manual;
mod measure;
mod middleware;
mod object_storage;
mod openapi;
mod operate;
mod orphans;
mod problem;
mod proxies;
mod query;
mod recovery;
mod route;
mod self_service;
mod session;
mod shares;
mod sign_in;
mod static_routes;
mod upload;
mod users;
mod web_console;
mod workflow;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::State as Shared;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use rempart_api::Kind;
use rempart_api::action::InstanceAction;
use rempart_model::{HostAction, message};
use uuid::Uuid;

use crate::audit::{AuditTrail, AuditTree, RefusalRecorder};
use crate::auth::{Authenticator, Principal};
use crate::backup::Backups;
use crate::backup::recovery::KitIssuer;
use crate::blob::Blobs;
use crate::console::Consoles;
use crate::service::{Call, Caller, Json, Reply, Request, Service, ServiceError, traceparent};
pub use audit::{AssistantJournal, RefusalJournal};
use credential::Credential;
use middleware::{HttpRequest, HttpResult, RequestContext, with_context};
use problem::ApiError;
pub use problem::StatusTable;
use route::{Route, no_route};
pub use self_service::SelfService;
pub use shares::Shares;
pub use upload::Uploads;

/// Largest body of a request, in bytes.
pub const MAX_BODY_BYTES: usize = 1 << 20;

/// Header with the log index that a stale response reflects.
const APPLIED_INDEX: &str = "rempart-applied-index";

/// Timeout for receiving a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Dependencies and settings of the HTTP layer.
pub struct HttpSettings {
    /// Verifies tokens.
    pub authenticator: Arc<Authenticator>,
    /// The API's logic.
    pub service: Service,
    /// Takes backups of the control plane.
    pub backups: Backups,
    /// The source of recovery kits.
    pub kits: KitIssuer,
    /// Reads the audit trail.
    pub audit_trail: AuditTrail,
    /// Signs the audit trail, and serves its leaves.
    pub audit_tree: AuditTree,
    /// Adds refused requests to the audit trail.
    pub refusal_recorder: RefusalRecorder,
    /// Computes statements.
    pub statements: crate::statements::Statements,
    /// Bytes of images on the controllers' disks.
    pub blobs: Blobs,
    /// Receives volume uploads.
    pub uploads: Uploads,
    /// Consoles of instances.
    pub consoles: Consoles,
    /// Metrics of instances.
    pub metrics: crate::telemetry::instance_metrics::MetricsStore,
    /// The limits of callers and tenants.
    pub shares: Shares,
    /// Journal of refused calls.
    pub refusals: RefusalJournal,
    /// Journal of assistant calls.
    pub assistant_calls: AssistantJournal,
    /// Statuses for refusals.
    pub statuses: StatusTable,
    /// External base URL, without a trailing slash.
    pub public_url: String,
    /// The reverse proxies whose `X-Forwarded-For` is believed.
    pub trusted_proxies: Vec<ipnet::IpNet>,
    /// Directory with the web console's files.
    pub web_dir: PathBuf,
    /// The catalogue of distributions.
    pub distributions: crate::blob::distributions::Catalogue,
    /// Lifetime of a browser session.
    pub session_lifetime: Duration,
    /// Number of accounts that one tenant can create by invitation.
    pub invitations_per_tenant: u32,
    /// The identity of this installation towards passkeys; `None` if its public URL does not allow them.
    pub relying_party: Option<crate::auth::RelyingParty>,
    /// Policy for creating tenants at sign-in.
    pub self_service: SelfService,
    /// Whether this replica can serve; for load balancers.
    pub ready: Arc<dyn Fn() -> Result<(), String> + Send + Sync>,
}

/// The callers that a listener serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interface {
    /// Tenants and operators.
    All,
    /// Tenants: no caller has operator permissions here.
    Tenants,
    /// Operators only.
    Operators,
}

/// Builds the router for one listener.
pub fn router(settings: Arc<HttpSettings>, interface: Interface) -> Router {
    routes(interface).with_state(settings)
}

/// Builds the routes of [`static_routes::TABLE`]; any other path is a resource path or unknown.
fn routes(interface: Interface) -> Router<Arc<HttpSettings>> {
    let fixed =
        static_routes::TABLE.iter().fold(Router::new(), |router, row| router.route(row.path, row.router()));
    fixed
        .fallback(resource)
        .layer(axum::Extension(interface))
        .layer(tower_http::catch_panic::CatchPanicLayer::custom(panicked))
}

fn panicked(_: Box<dyn std::any::Any + Send>) -> Response {
    ApiError::internal().into_response("/", StatusTable::default())
}

async fn resource(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest) -> Response {
    let route = Route::parse(request.uri().path());
    if route.is_none() && web_console::is_visit(&request) {
        return web_console::serve_index(&settings, request.headers()).await;
    }
    let form = route.as_ref().map(|route| route.target.form());
    let may_have_secret_key = request.uri().path().contains(rempart_api::Provider::ObjectStorage.name());
    let mut response = with_context(&settings, settings.statuses, form, request, |context, request| {
        answer(context, route, request)
    })
    .await;
    if may_have_secret_key {
        response.headers_mut().insert(header::CACHE_CONTROL, header::HeaderValue::from_static("no-store"));
    }
    if response.status() != StatusCode::UNAUTHORIZED {
        let version = settings.service.cluster_version().0;
        response.headers_mut().insert(rempart_api::settings::CLUSTER_VERSION_HEADER, version.into());
    }
    response
}

async fn answer(context: RequestContext, route: Option<Route>, request: HttpRequest) -> HttpResult {
    let settings = &context.settings;
    let id = context.id;
    let (head, body) = request.into_parts();
    let caller = caller(&context, &head.headers).await?;
    let route = route.ok_or_else(no_route)?;
    let is_operators = route.is_operators();
    let Route { target, alias, is_shared_tenant_by_alias } = route;
    let mut call = target.call(&head.method)?;
    if is_operators && !caller.operates {
        return Err(ApiError::Service(ServiceError::Forbidden));
    }
    let service = &settings.service;
    let mut warnings = HeaderMap::new();
    let preconditions = headers::check_accept(&head.headers).and_then(|()| {
        if is_shared_tenant_by_alias && call.is_write() {
            headers::check_shared_tenant_confirmed(&head.headers)?;
        }
        let only_creates =
            call.is_write() && headers::is_create_only(&head.headers, matches!(call, Call::Put { .. }))?;
        // SECA has no version precondition on reads, so the header, a date in HTTP, is ignored.
        let version = if call.is_write() { headers::version(&head.headers)? } else { None };
        Ok((version, only_creates, headers::may_be_stale(&head.headers)?))
    });
    let (version, only_creates, may_be_stale) =
        permissions_first(service, id, &caller, &call, preconditions).await?;
    if let Call::Fill { urn, .. } = call {
        return upload::answer(settings, id, caller, urn, &head, body).await;
    }
    if let Call::List { .. } = call {
        let parsed = query::page(head.uri.query().unwrap_or_default(), &head.headers);
        let parsed = permissions_first(service, id, &caller, &call, parsed).await?;
        call.set_page(parsed);
    } else if let Call::Explain { urn } = &call
        && urn.kind() == Kind::Instance
    {
        let urn = urn.clone();
        let parsed = query::connection(head.uri.query().unwrap_or_default());
        if let Some(connection) = permissions_first(service, id, &caller, &call, parsed).await? {
            call = Call::Trace { urn, connection };
        }
    } else if let Call::Put { urn, .. } = &call {
        let region = service.region();
        let parse = |bytes: bytes::Bytes| body::parse_put(urn, &region, &bytes);
        let parsed = read(&head.headers, body).await.and_then(parse);
        let (parsed, unknown) = permissions_first(service, id, &caller, &call, parsed).await?;
        call.set_body(parsed);
        warnings = headers::warnings(&unknown);
    } else if let Call::Instance { action: InstanceAction::Resize(_), .. } = call {
        let parsed = read(&head.headers, body).await.and_then(|bytes| body::parse_size(&bytes));
        let parsed = permissions_first(service, id, &caller, &call, parsed).await?;
        call.set_size(parsed);
    } else if let Call::Host { action: HostAction::Drain(_), .. } = call {
        // A request without a body has no content type.
        let is_empty = axum::body::HttpBody::is_end_stream(&body);
        let bytes = if is_empty { Ok(bytes::Bytes::new()) } else { read(&head.headers, body).await };
        let parsed = bytes.and_then(|bytes| body::parse_drain(&bytes));
        let drain = permissions_first(service, id, &caller, &call, parsed).await?;
        call.set_fallback(drain.fallback);
    } else if let Call::Unlock { urn, .. } = &call {
        let parsed = read(&head.headers, body).await.and_then(|bytes| body::parse_key(&bytes));
        call = Call::Unlock {
            urn: urn.clone(),
            key: permissions_first(service, id, &caller, &call, parsed).await?,
        };
    } else if let Call::Workflow { urn, workflow, .. } = &call {
        let parsed = workflow::read_request(workflow.name(), &head, body).await;
        let (workflow, mode) = permissions_first(service, id, &caller, &call, parsed).await?;
        call = Call::Workflow { urn: urn.clone(), workflow, mode };
    } else if let Call::Adopt { .. } = call {
        let parsed = query::reference(head.uri.query().unwrap_or_default());
        let parsed = permissions_first(service, id, &caller, &call, parsed).await?;
        call.set_reference(parsed);
    }
    call.set_version(version);
    if only_creates {
        call = call.create_only();
    }
    let offered = head.headers.get("traceparent").and_then(|value| value.to_str().ok());
    tracing::debug!(trace = traceparent(offered, id), "trace");
    // Reads carry no trace context.
    let trace = call.is_write().then(|| traceparent(offered, id));
    let request = Request { trace, alias, ..Request::new(id, caller, call) };
    let put = head.method == Method::PUT;
    if may_be_stale && !request.call.is_write() {
        let (index, reply) = settings.service.read_stale(&request).await?;
        let answer = match reply {
            Reply::Resource { view: text, .. } | Reply::List(text) | Reply::Document(text) => {
                json(text).into_response()
            }
            Reply::Orphans(of_hosts) => orphans::with_blobs(settings, *of_hosts, true).await,
            Reply::Plan(plan) => workflow::respond(*plan, false),
            Reply::Accepted => return Err(ApiError::internal()),
        };
        return Ok(([(APPLIED_INDEX, index.to_string())], answer).into_response());
    }
    let is_write = request.call.is_write();
    let reply = settings.service.call(request).await?;
    let answer = match reply {
        Reply::Resource { created, view } if put && created => {
            let location = format!("{}{}", settings.public_url, head.uri.path().trim_end_matches('/'));
            (StatusCode::CREATED, [(header::LOCATION, location)], json(view)).into_response()
        }
        Reply::Resource { view: text, .. } | Reply::List(text) | Reply::Document(text) => {
            json(text).into_response()
        }
        Reply::Orphans(of_hosts) => orphans::with_blobs(settings, *of_hosts, false).await,
        Reply::Plan(plan) => workflow::respond(*plan, is_write),
        Reply::Accepted => StatusCode::ACCEPTED.into_response(),
    };
    Ok((warnings, answer).into_response())
}

fn json(text: Json) -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "application/json")], text.bytes())
}

/// Authenticates the request and returns its caller.
async fn caller(context: &RequestContext, headers: &HeaderMap) -> Result<Caller, ApiError> {
    let caller = caller_of(context, &authenticate(context, headers).await?);
    check_served(context, &caller)?;
    Ok(caller)
}

/// Like [`caller`], and refuses everyone but operators.
async fn operator(context: &RequestContext, headers: &HeaderMap) -> Result<Caller, ApiError> {
    let caller = caller(context, headers).await?;
    context.settings.service.check_operator(&caller).await?;
    Ok(caller)
}

/// Returns the current state to an administrator of `tenant`, or without one to an operator.
async fn state_for(
    context: &RequestContext,
    headers: &HeaderMap,
    tenant: Option<&str>,
) -> Result<Arc<rempart_model::State>, ApiError> {
    let (service, caller) = (&context.settings.service, caller(context, headers).await?);
    Ok(match tenant {
        Some(tenant) => service.sync_as_administrator(&caller, tenant).await?,
        None => service.sync_as_operator(&caller).await?,
    })
}

/// Refuses non-operators on the operator listener.
fn check_served(context: &RequestContext, caller: &Caller) -> Result<(), ApiError> {
    match context.interface {
        Interface::Operators if !caller.operates => Err(ApiError::Service(ServiceError::Forbidden)),
        _ => Ok(()),
    }
}

/// Authenticates a request by token or session cookie, and applies the limits of its caller and tenant.
async fn authenticate(context: &RequestContext, headers: &HeaderMap) -> Result<Principal, ApiError> {
    let settings = &context.settings;
    let credential = Credential::from_headers(headers, context.reads, session::SESSION.name(settings))?;
    let mut proven =
        credential.authenticate(&settings.authenticator).await.map_err(ApiError::Unauthenticated)?;
    proven.proof = proven.proof.as_of(settings.service.cluster_version());
    context.set_subject(&proven.subject);
    context.admit(&proven.subject)?;
    session::check_not_ended(settings, &credential, &proven).await?;
    Ok(proven)
}

/// Builds the caller; operator status depends on the listener.
fn caller_of(context: &RequestContext, proven: &Principal) -> Caller {
    let operates =
        context.settings.service.is_operator(&proven.subject) && context.interface != Interface::Tenants;
    Caller {
        subject: proven.subject.to_string(),
        proof: proven.proof.clone(),
        operates,
        address: context.audited_address(),
    }
}

/// Makes the call that the current request stands for. A request has only one, because the log answers a repeated id from its record.
async fn call_as(context: &RequestContext, caller: Caller, call: Call) -> Result<Reply, ApiError> {
    Box::pin(context.settings.service.call(Request::new(context.id, caller, call)))
        .await
        .map_err(ApiError::Service)
}

/// Responds with a body that holds a secret, or that is valid only for this caller.
fn uncached(body: impl serde::Serialize) -> Response {
    ([(header::CACHE_CONTROL, "no-store")], axum::Json(body)).into_response()
}

/// Returns `parsed`, except that a permission error takes precedence over a parse error: an unauthorised caller learns nothing else.
async fn permissions_first<T>(
    service: &Service,
    id: Uuid,
    caller: &Caller,
    call: &Call,
    parsed: Result<T, ApiError>,
) -> Result<T, ApiError> {
    if parsed.is_err() {
        service.check_right(id, caller.clone(), call.clone()).await?;
    }
    parsed
}

/// Reads a JSON body within the size and time limits.
async fn read(headers: &HeaderMap, body: Body) -> Result<bytes::Bytes, ApiError> {
    headers::check_json(headers)?;
    let reading = axum::body::to_bytes(body, MAX_BODY_BYTES);
    match tokio::time::timeout(BODY_TIMEOUT, reading).await {
        Ok(Ok(bytes)) => Ok(bytes),
        Ok(Err(error)) => {
            use std::error::Error as _;
            let mut source = error.source();
            while let Some(inner) = source {
                if inner.is::<http_body_util::LengthLimitError>() {
                    return Err(ApiError::TooLarge);
                }
                source = inner.source();
            }
            Err(ApiError::BadRequest(message!("request.body-unreadable", "cannot read the body: {error}")))
        }
        Err(_) => Err(ApiError::TooSlow),
    }
}
