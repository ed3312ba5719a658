//! The catalogue of distributions over HTTP, for any authenticated caller.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State as Shared;
use axum::http::Request as HttpRequest;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};

use super::cluster::method_not_allowed;
use super::middleware::with_context;
use super::problem::{ApiError, StatusTable};
use super::{HttpSettings, caller};

pub(super) fn route() -> MethodRouter<Arc<HttpSettings>> {
    get(list).fallback(|request| method_not_allowed(request, "GET"))
}

async fn list(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        let state = settings.service.state_for(&caller).await.map_err(ApiError::Service)?;
        Ok(axum::Json(settings.distributions.offered(&state)).into_response())
    })
    .await
}
