//! Cluster management over HTTP: `rempart.cluster` (`rempart_api::cluster`). Operators only.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State as Shared};
use axum::http::{Request as HttpRequest, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use rempart_api::ProblemSource;
use rempart_api::cluster::{Replica, ReplicaSpec, ResumeRequest};
use rempart_model::message;
use serde::Deserialize;

use super::middleware::{RequestContext, with_context};
use super::problem::{ApiError, StatusTable};
use super::{HttpSettings, caller, read};
use crate::service::{ClusterCall, ClusterReply, ClusterRequest};

/// Path of the controller list.
pub(super) const REPLICAS: &str = "/providers/rempart.cluster/v1/replicas";
/// Path of one controller.
pub(super) const REPLICA: &str = "/providers/rempart.cluster/v1/replicas/{id}";
/// Path for transferring leadership.
pub(super) const LEAD: &str = "/providers/rempart.cluster/v1/replicas/{id}/lead";

/// Path for resuming writes on a restored cluster.
pub(super) const RESUME: &str = "/providers/rempart.cluster/v1/resume";

type ReplicaIdPath = Result<Path<u64>, axum::extract::rejection::PathRejection>;

#[derive(Deserialize)]
struct JoinRequest {
    spec: ReplicaSpec,
}

pub(super) fn replicas() -> MethodRouter<Arc<HttpSettings>> {
    get(list).fallback(|request| method_not_allowed(request, "GET"))
}

pub(super) fn replica() -> MethodRouter<Arc<HttpSettings>> {
    get(show).put(join).delete(leave).fallback(|request| method_not_allowed(request, "GET, PUT, DELETE"))
}

pub(super) fn lead() -> MethodRouter<Arc<HttpSettings>> {
    post(transfer_leadership).fallback(|request| method_not_allowed(request, "POST"))
}

pub(super) fn resume() -> MethodRouter<Arc<HttpSettings>> {
    post(resume_writes).fallback(|request| method_not_allowed(request, "POST"))
}

pub(super) async fn method_not_allowed(request: HttpRequest<Body>, allowed: &'static str) -> Response {
    ApiError::MethodNotAllowed(allowed).into_response(request.uri().path(), StatusTable::default())
}

/// Runs a cluster call. As everywhere, authentication and authorisation precede parsing.
async fn run_call<F>(
    settings: &HttpSettings,
    context: &RequestContext,
    request: HttpRequest<Body>,
    call: impl FnOnce(HttpRequest<Body>) -> F,
) -> Result<ClusterReply, ApiError>
where
    F: Future<Output = Result<ClusterCall, ApiError>>,
{
    let caller = caller(settings, context, request.headers()).await?;
    if !caller.operates {
        return Err(ApiError::Service(crate::service::ServiceError::Forbidden));
    }
    let request = ClusterRequest { id: context.id, caller, call: call(request).await? };
    // Boxed because the future is deeply nested.
    Box::pin(settings.service.cluster(request)).await.map_err(ApiError::Service)
}

/// Submits a cluster change to the log.
pub(super) async fn change<F>(
    settings: &HttpSettings,
    request: HttpRequest<Body>,
    call: impl FnOnce(HttpRequest<Body>) -> F,
) -> Response
where
    F: Future<Output = Result<ClusterCall, ApiError>>,
{
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        run_call(settings, &context, request, call).await?;
        Ok(StatusCode::ACCEPTED.into_response())
    })
    .await
}

fn parse_id(id: ReplicaIdPath) -> Result<u64, ApiError> {
    id.map(|Path(id)| id).map_err(|_| ApiError::NoRoute("a controller ID must be a number".into()))
}

async fn list(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        match run_call(settings, &context, request, |_| async { Ok(ClusterCall::List) }).await? {
            ClusterReply::Replicas(list) => Ok(axum::Json(list).into_response()),
            ClusterReply::Accepted => Err(ApiError::internal()),
        }
    })
    .await
}

async fn show(
    Shared(settings): Shared<Arc<HttpSettings>>,
    id: ReplicaIdPath,
    request: HttpRequest<Body>,
) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let reply = run_call(settings, &context, request, |_| async { Ok(ClusterCall::List) }).await?;
        let (id, ClusterReply::Replicas(list)) = (parse_id(id)?, reply) else {
            return Err(ApiError::internal());
        };
        let found: Option<Replica> = list.items.into_iter().find(|replica| replica.id == id);
        match found {
            Some(replica) => Ok(axum::Json(replica).into_response()),
            None => Err(ApiError::NoRoute(message!(
                "cluster.unknown-controller",
                "controller {id} does not exist"
            ))),
        }
    })
    .await
}

async fn join(
    Shared(settings): Shared<Arc<HttpSettings>>,
    id: ReplicaIdPath,
    request: HttpRequest<Body>,
) -> Response {
    change(&settings, request, |request| async {
        let (head, body) = request.into_parts();
        let replica_id = parse_id(id)?;
        let bytes = read(&head.headers, body).await?;
        let sent: JoinRequest = serde_json::from_slice(&bytes).map_err(|error| {
            let at = ProblemSource { pointer: "/spec/address".to_owned(), parameter: String::new() };
            ApiError::Malformed(
                vec![at],
                format!("the body must be {{\"spec\": {{\"address\": \"HOST:PORT\"}}}}: {error}").into(),
            )
        })?;
        Ok(ClusterCall::Join { replica_id, address: sent.spec.address })
    })
    .await
}

async fn leave(
    Shared(settings): Shared<Arc<HttpSettings>>,
    id: ReplicaIdPath,
    request: HttpRequest<Body>,
) -> Response {
    change(&settings, request, |_| async { Ok(ClusterCall::Leave { replica_id: parse_id(id)? }) }).await
}

async fn transfer_leadership(
    Shared(settings): Shared<Arc<HttpSettings>>,
    id: ReplicaIdPath,
    request: HttpRequest<Body>,
) -> Response {
    change(&settings, request, |_| async { Ok(ClusterCall::Lead { replica_id: parse_id(id)? }) }).await
}

async fn resume_writes(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    change(&settings, request, |request| async {
        let (head, body) = request.into_parts();
        let bytes = read(&head.headers, body).await?;
        let sent: ResumeRequest = serde_json::from_slice(&bytes).map_err(|error| {
            let at = ProblemSource { pointer: "/without".to_owned(), parameter: String::new() };
            ApiError::Malformed(
                vec![at],
                format!("the body must be {{\"without\": [\"HOST\"]}}: {error}").into(),
            )
        })?;
        Ok(ClusterCall::Resume { without: sent.without })
    })
    .await
}
