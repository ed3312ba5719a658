//! The network policy and network checks over HTTP (`rempart_api::fleet_network`). Operators only.

use axum::response::IntoResponse;
use rempart_model::NetworkCommand;

use super::cluster::change;
use super::middleware::{HttpRequest, HttpResult, RequestContext};
use super::problem::ApiError;
use super::{caller, operator, read};
use crate::service::ClusterCall;

pub(super) async fn show(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = caller(&context, request.headers()).await?;
    let network = Box::pin(context.settings.service.fleet_network(&caller)).await;
    Ok(axum::Json(network?).into_response())
}

pub(super) async fn change_policy(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let caller = operator(&context, &head.headers).await?;
    let sent = serde_json::from_slice(&read(&head.headers, body).await?).map_err(|error| {
        let why = format!("the body must be an object with settings of the network policy: {error}");
        ApiError::BadRequest(why.into())
    })?;
    change(&context, caller, ClusterCall::Network(NetworkCommand::Change(sent))).await
}

pub(super) async fn start_check(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    change(&context, caller, ClusterCall::Network(NetworkCommand::Check)).await
}
