//! Operator views: installation status, placements and the audit trail. A tenant's administrators can read the audit entries about
//! its resources.

use std::collections::HashMap;

use axum::extract::Query;
use axum::http::Uri;
use axum::response::IntoResponse as _;
use rempart_model::canonical_tenant;
use serde::de::DeserializeOwned;

use super::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use super::problem::ApiError;
use super::{caller, json, operator};

/// Path of the installation status.
pub(super) const STATUS: &str = "/providers/rempart.cluster/v1/status";
/// Path of the placement list.
pub(super) const PLACEMENTS: &str = "/providers/rempart.fleet/v1/placements";
/// Path of the audit trail.
pub(super) const AUDIT: &str = "/providers/rempart.audit/v1/entries";
/// Path of a tenant's audit trail.
pub(super) const TENANT_AUDIT: &str = "/providers/rempart.audit/v1/tenants/{tenant}/entries";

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

pub(super) async fn read_audit(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let settings = &context.settings;
    let path: HashMap<String, String> = path_parameters(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    let tenant = path.get("tenant").map(|tenant| canonical_tenant(tenant));
    let synced = match tenant {
        Some(tenant) => settings.service.sync_as_administrator(&caller, tenant).await,
        None => settings.service.sync_as_operator(&caller).await,
    };
    let index = synced?.applied_index();
    let query = parameters(request.uri())?;
    let page = settings.audit_trail.read(index, tenant, &query).await;
    Ok(axum::Json(page?).into_response())
}
