//! The network policy and network checks over HTTP (`rempart_api::fleet_network`). Operators only.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State as Shared;
use axum::http::Request as HttpRequest;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use rempart_model::NetworkCommand;

use super::cluster::{change, method_not_allowed};
use super::middleware::with_context;
use super::problem::{ApiError, StatusTable};
use super::{HttpSettings, caller, read};
use crate::service::ClusterCall;

pub(super) fn policy() -> MethodRouter<Arc<HttpSettings>> {
    get(show).post(change_policy).fallback(|request| method_not_allowed(request, "GET, POST"))
}

pub(super) fn check() -> MethodRouter<Arc<HttpSettings>> {
    post(start_check).fallback(|request| method_not_allowed(request, "POST"))
}

async fn show(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        let network = Box::pin(settings.service.fleet_network(&caller)).await;
        Ok(axum::Json(network.map_err(ApiError::Service)?).into_response())
    })
    .await
}

async fn change_policy(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    change(&settings, request, |request| async {
        let (head, body) = request.into_parts();
        let sent = serde_json::from_slice(&read(&head.headers, body).await?).map_err(|error| {
            ApiError::BadRequest(
                format!("the body must be an object with settings of the network policy: {error}").into(),
            )
        })?;
        Ok(ClusterCall::Network(NetworkCommand::Change(sent)))
    })
    .await
}

async fn start_check(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    change(&settings, request, |_| async { Ok(ClusterCall::Network(NetworkCommand::Check)) }).await
}
