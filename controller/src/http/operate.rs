//! Operator views: installation status, placements and the audit trail. A tenant's administrators can read the audit entries about
//! its resources.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, Query, State as Shared};
use axum::http::{Request as HttpRequest, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, get};
use rempart_model::canonical_tenant;
use serde::de::DeserializeOwned;

use super::cluster::method_not_allowed;
use super::middleware::with_context;
use super::problem::{ApiError, StatusTable};
use super::{HttpSettings, caller, json};
use crate::service::ServiceError;

/// Path of the installation status.
pub(super) const STATUS: &str = "/providers/rempart.cluster/v1/status";
/// Path of the placement list.
pub(super) const PLACEMENTS: &str = "/providers/rempart.fleet/v1/placements";
/// Path of the audit trail.
pub(super) const AUDIT: &str = "/providers/rempart.audit/v1/entries";
/// Path of a tenant's audit trail.
pub(super) const TENANT_AUDIT: &str = "/providers/rempart.audit/v1/tenants/{tenant}/entries";

pub(super) fn status() -> MethodRouter<Arc<HttpSettings>> {
    get(show_status).fallback(|request| method_not_allowed(request, "GET"))
}

pub(super) fn placements() -> MethodRouter<Arc<HttpSettings>> {
    get(list_placements).fallback(|request| method_not_allowed(request, "GET"))
}

pub(super) fn audit() -> MethodRouter<Arc<HttpSettings>> {
    get(read_all).fallback(|request| method_not_allowed(request, "GET"))
}

pub(super) fn tenant_audit() -> MethodRouter<Arc<HttpSettings>> {
    get(read_tenants).fallback(|request| method_not_allowed(request, "GET"))
}

/// Parses the query, ignoring unknown parameters as everywhere.
pub(super) fn parameters<T: DeserializeOwned>(uri: &Uri) -> Result<T, ApiError> {
    let read = Query::try_from_uri(uri).map(|Query(read)| read);
    read.map_err(|error| ApiError::BadRequest(format!("invalid query: {}", error.body_text()).into()))
}

async fn show_status(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        if !caller.operates {
            return Err(ApiError::Service(ServiceError::Forbidden));
        }
        let status = Box::pin(settings.service.installation(context.id, caller)).await;
        Ok(axum::Json(status.map_err(ApiError::Service)?).into_response())
    })
    .await
}

async fn list_placements(
    Shared(settings): Shared<Arc<HttpSettings>>,
    request: HttpRequest<Body>,
) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        if !caller.operates {
            return Err(ApiError::Service(ServiceError::Forbidden));
        }
        let query = parameters(request.uri())?;
        let found = settings.service.placements(&caller, &query).await;
        Ok(json(found.map_err(ApiError::Service)?).into_response())
    })
    .await
}

async fn read_all(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    read_audit(&settings, None, request).await
}

async fn read_tenants(
    Shared(settings): Shared<Arc<HttpSettings>>,
    Path(tenant): Path<String>,
    request: HttpRequest<Body>,
) -> Response {
    read_audit(&settings, Some(tenant), request).await
}

async fn read_audit(settings: &HttpSettings, tenant: Option<String>, request: HttpRequest<Body>) -> Response {
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        let tenant = tenant.as_deref().map(canonical_tenant);
        let synced = match tenant {
            Some(tenant) => settings.service.sync_as_administrator(&caller, tenant).await,
            None => settings.service.sync_as_operator(&caller).await,
        };
        let index = synced.map_err(ApiError::Service)?.applied_index();
        let query = parameters(request.uri())?;
        let page = settings.audit_trail.read(index, tenant, &query).await;
        Ok(axum::Json(page.map_err(ApiError::Service)?).into_response())
    })
    .await
}
