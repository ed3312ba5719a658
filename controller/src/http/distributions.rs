//! The catalogue of distributions over HTTP, for any authenticated caller.

use axum::response::IntoResponse;

use super::caller;
use super::middleware::{HttpRequest, HttpResult, RequestContext};

pub(super) async fn list(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = caller(&context, request.headers()).await?;
    let state = context.settings.service.state_for(&caller).await?;
    Ok(axum::Json(context.settings.distributions.offered(&state)).into_response())
}
