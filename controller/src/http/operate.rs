//! Operator views: installation status and placements.

use axum::extract::Query;
use axum::http::Uri;
use axum::response::IntoResponse as _;
use serde::de::DeserializeOwned;

use super::middleware::{HttpRequest, HttpResult, RequestContext};
use super::problem::ApiError;
use super::{json, operator};

/// Path of the installation status.
pub(super) const STATUS: &str = "/providers/rempart.cluster/v1/status";
/// Path of the placement list.
pub(super) const PLACEMENTS: &str = "/providers/rempart.fleet/v1/placements";

/// Parses the query, ignoring unknown parameters as everywhere.
pub(super) fn parameters<T: DeserializeOwned>(uri: &Uri) -> Result<T, ApiError> {
    let read = Query::try_from_uri(uri).map(|Query(read)| read);
    read.map_err(|error| ApiError::BadRequest(format!("invalid query: {}", error.body_text()).into()))
}

pub(super) async fn show_status(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    let status = Box::pin(context.settings.service.installation(context.id, caller)).await;
    Ok(axum::Json(status?).into_response())
}

pub(super) async fn list_placements(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    let query = parameters(request.uri())?;
    let found = context.settings.service.placements(&caller, &query).await;
    Ok(json(found?).into_response())
}
