//! Cluster management over HTTP: `rempart.cluster` (`rempart_api::cluster`). Operators only.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use rempart_api::ProblemSource;
use rempart_api::cluster::{ReplicaSpec, ResumeRequest};
use rempart_model::message;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use super::problem::ApiError;
use super::{operator, read};
use crate::service::{Caller, ClusterCall, ClusterReply, ClusterRequest};

/// Path of the controller list.
pub(super) const REPLICAS: &str = "/providers/rempart.cluster/v1/replicas";
/// Path of one controller.
pub(super) const REPLICA: &str = "/providers/rempart.cluster/v1/replicas/{id}";
/// Path for transferring leadership.
pub(super) const LEAD: &str = "/providers/rempart.cluster/v1/replicas/{id}/lead";

/// Path for resuming writes on a restored cluster.
pub(super) const RESUME: &str = "/providers/rempart.cluster/v1/resume";

#[derive(Deserialize)]
struct JoinRequest {
    spec: ReplicaSpec,
}

async fn run_call(
    context: &RequestContext,
    caller: Caller,
    call: ClusterCall,
) -> Result<ClusterReply, ApiError> {
    // Boxed because the future is deeply nested.
    Ok(Box::pin(context.settings.service.cluster(ClusterRequest { id: context.id, caller, call })).await?)
}

/// Submits a cluster change to the log.
pub(super) async fn change(context: &RequestContext, caller: Caller, call: ClusterCall) -> HttpResult {
    run_call(context, caller, call).await?;
    Ok(StatusCode::ACCEPTED.into_response())
}

async fn parse_id(request: &mut HttpRequest) -> Result<u64, ApiError> {
    path_parameters(request).await.map_err(|_| ApiError::NoRoute("a controller ID must be a number".into()))
}

/// Reads a body whose only field is at `pointer`. The error shows `shape`.
async fn read_body<T: DeserializeOwned>(
    request: HttpRequest,
    pointer: &str,
    shape: &str,
) -> Result<T, ApiError> {
    let (head, body) = request.into_parts();
    serde_json::from_slice(&read(&head.headers, body).await?).map_err(|error| {
        let at = ProblemSource { pointer: pointer.to_owned(), parameter: String::new() };
        ApiError::Malformed(vec![at], format!("the body must be {shape}: {error}").into())
    })
}

pub(super) async fn list(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    match run_call(&context, caller, ClusterCall::List).await? {
        ClusterReply::Replicas(list) => Ok(axum::Json(list).into_response()),
        ClusterReply::Accepted => Err(ApiError::internal()),
    }
}

pub(super) async fn show(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    let reply = run_call(&context, caller, ClusterCall::List).await?;
    let (id, ClusterReply::Replicas(list)) = (parse_id(&mut request).await?, reply) else {
        return Err(ApiError::internal());
    };
    let unknown = || message!("cluster.unknown-controller", "controller {id} does not exist");
    let found = list.items.into_iter().find(|replica| replica.id == id);
    Ok(axum::Json(found.ok_or_else(|| ApiError::NoRoute(unknown()))?).into_response())
}

pub(super) async fn join(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    let replica_id = parse_id(&mut request).await?;
    let shape = r#"{"spec": {"address": "HOST:PORT"}}"#;
    let JoinRequest { spec } = read_body(request, "/spec/address", shape).await?;
    change(&context, caller, ClusterCall::Join { replica_id, address: spec.address }).await
}

pub(super) async fn leave(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    change(&context, caller, ClusterCall::Leave { replica_id: parse_id(&mut request).await? }).await
}

pub(super) async fn transfer_leadership(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    change(&context, caller, ClusterCall::Lead { replica_id: parse_id(&mut request).await? }).await
}

pub(super) async fn resume_writes(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    let sent: ResumeRequest = read_body(request, "/without", r#"{"without": ["HOST"]}"#).await?;
    change(&context, caller, ClusterCall::Resume { without: sent.without }).await
}
