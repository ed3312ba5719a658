//! Middleware for every request: a request id, a tracing span, metrics, and an audited problem response on failure.

use std::sync::{Arc, OnceLock};

use axum::RequestExt as _;
use axum::extract::Path;
use axum::http::{HeaderName, HeaderValue, Method, Uri, header};
use axum::response::Response;
use parking_lot::Mutex;
use rempart_api::assistant::USER_AGENT;
use rempart_model::{ClusterVersion, RefusedCall};
use serde::de::DeserializeOwned;
use tracing::Instrument as _;
use uuid::Uuid;

use super::audit::{AssistantCall, RefusedRequest};
use super::measure::RequestTimer;
use super::problem::{ApiError, FailureReason, StatusTable};
use super::proxies::client_address;
use super::route::RouteForm;
use super::shares::{Party, Permit, addressed_tenant, hold_during};
use super::{HttpSettings, Interface};

const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

pub(super) type HttpRequest = axum::extract::Request;
pub(super) type HttpResult = Result<Response, ApiError>;

/// Context of one request. Cheap to clone.
#[derive(Clone)]
pub(super) struct RequestContext {
    pub(super) settings: Arc<HttpSettings>,
    pub(super) id: Uuid,
    /// The listener that received the request.
    pub(super) interface: Interface,
    /// Whether the method is read-only.
    pub(super) reads: bool,
    /// The client's address.
    pub(super) peer: Option<std::net::IpAddr>,
    subject: Arc<OnceLock<Arc<str>>>,
    uri: Uri,
    /// The request's place among those in progress, once its caller is known.
    permit: Arc<Mutex<Option<Permit>>>,
}

impl RequestContext {
    /// Returns the context for a further write that the request needs, with an id of its own.
    pub(super) fn for_further_write(&self) -> RequestContext {
        RequestContext { id: Uuid::now_v7(), ..self.clone() }
    }

    /// Returns the client's address, unless a controller of the last release could not read a log entry that has it.
    pub(super) fn audited_address(&self) -> Option<std::net::IpAddr> {
        let is_recorded = self.settings.service.cluster_version() >= ClusterVersion::WITH_AUDITED_VALUES;
        if is_recorded { self.peer } else { None }
    }

    /// Returns the party whose share of this controller the request uses.
    pub(super) fn party(&self) -> Party {
        let subject = self.subject.get().cloned().unwrap_or_default();
        let service = &self.settings.service;
        if service.is_operator(&subject) && self.interface != Interface::Tenants {
            return Party::Operators;
        }
        let tenant = service.accountable_tenant(&subject, addressed_tenant(&self.uri).as_deref());
        tenant.map_or(Party::Subject(subject), Party::Tenant)
    }

    /// Applies the limits of the authenticated caller, and of the tenant in which they act.
    pub(super) fn admit(&self, subject: &str) -> Result<(), ApiError> {
        let shares = &self.settings.shares;
        let party = self.party();
        shares.check_rate(subject, &party).map_err(ApiError::TooOften)?;
        let mut permit = self.permit.lock();
        if permit.is_none() {
            *permit = Some(shares.request(&party)?);
        }
        Ok(())
    }

    /// Returns the authenticated caller; empty before the authentication.
    pub(super) fn subject(&self) -> &str {
        self.subject.get().map_or("", |subject| subject)
    }

    /// Records the authenticated caller.
    pub(super) fn set_subject(&self, subject: &Arc<str>) {
        tracing::Span::current().record("subject", &**subject);
        // A request has one caller: the first subject set wins.
        let _ = self.subject.set(subject.clone());
    }
}

/// Returns the values of the placeholders in a static route's path.
pub(super) async fn path_parameters<T: DeserializeOwned + Send + 'static>(
    request: &mut HttpRequest,
) -> Result<T, ApiError> {
    let Path(values) = request.extract_parts().await.map_err(|_| ApiError::NoRoute("no such path".into()))?;
    Ok(values)
}

/// Runs `answer` in the request's context. `form` is the route template, if the path is in the table of kinds.
pub(super) async fn with_context<F>(
    settings: &Arc<HttpSettings>,
    statuses: StatusTable,
    form: Option<RouteForm>,
    request: HttpRequest,
    answer: impl FnOnce(RequestContext, HttpRequest) -> F,
) -> Response
where
    F: Future<Output = HttpResult>,
{
    // The router sets this on every request; if it is missing, assume the least privileged interface.
    let interface = request.extensions().get().copied().unwrap_or(Interface::Tenants);
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    let peer = request.extensions().get().map(|rempart_daemon::http::PeerAddress(address)| {
        client_address(*address, request.headers(), &settings.trusted_proxies)
    });
    let (method, uri) = (request.method().clone(), request.uri().clone());
    let context = RequestContext {
        settings: settings.clone(),
        id: Uuid::now_v7(),
        interface,
        reads,
        peer,
        subject: Arc::default(),
        uri: uri.clone(),
        permit: Arc::default(),
    };
    let (path, has_token) = (uri.path(), request.headers().contains_key(header::AUTHORIZATION));
    let for_assistant = is_for_assistant(&request);
    let measure = RequestTimer::begin(&method, form);
    let span = tracing::info_span!(
        "request", request_id = %context.id, %method, path = %path, subject = tracing::field::Empty
    );
    let served = async {
        if needs_served_version(path) {
            Box::pin(settings.service.check_served()).await?;
        }
        answer(context.clone(), request).await
    };
    let mut response = match served.instrument(span.clone()).await {
        Ok(response) => response,
        Err(failure) => span.in_scope(|| {
            failure.log();
            let class = failure.refusal_class();
            let response = failure.into_response(path, statuses);
            if let Some(class) = class {
                let subject = context.subject();
                let status = response.status().as_u16();
                let request_id = context.id;
                let why = response.extensions().get::<FailureReason>().map_or("", |FailureReason(why)| why);
                let refused =
                    RefusedRequest { class, status, request_id, subject, method: method.as_str(), path, why };
                settings.refusals.record(&refused);
                if let Some(call) = refused.for_trail(uri.query().unwrap_or_default(), has_token) {
                    settings
                        .refusal_recorder
                        .record(RefusedCall { address: context.audited_address(), ..call });
                }
            }
            response
        }),
    };
    span.in_scope(|| {
        measure.end(response.status());
        // An unauthenticated assistant call is a refusal, which has its own journal.
        if let Some(subject) = context.subject.get().filter(|_| for_assistant) {
            let status = response.status().as_u16();
            let method = method.as_str();
            settings.assistant_calls.record(&AssistantCall {
                request_id: context.id,
                subject,
                method,
                path,
                status,
            });
        }
    });
    let mut id = Uuid::encode_buffer();
    if let Ok(value) = HeaderValue::from_str(context.id.hyphenated().encode_lower(&mut id)) {
        response.headers_mut().insert(X_REQUEST_ID, value);
    }
    let permit = context.permit.lock().take();
    match permit {
        Some(permit) => hold_during(response, permit),
        None => response,
    }
}

/// Returns whether a path belongs to the API, other than to the management of controllers, which an upgrade may need.
fn needs_served_version(path: &str) -> bool {
    path.starts_with("/providers/") && !path.starts_with(super::cluster::REPLICAS)
}

fn is_for_assistant(request: &HttpRequest) -> bool {
    let agent = request.headers().get(header::USER_AGENT);
    agent.is_some_and(|agent| agent.as_bytes().starts_with(USER_AGENT.as_bytes()))
}
