//! The audit trail over HTTP: its entries, its Merkle tree, and SECA's activity log.

use std::collections::HashMap;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use rempart_api::audit::AuditQuery;
use rempart_api::audit::tree::TreeQuery;
use rempart_api::{Kind, StringMap, Urn};
use rempart_model::{Object, State, canonical_tenant, message};

use super::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use super::operate::parameters;
use super::problem::ApiError;
use super::{query, state_for};
use crate::audit::{ActivityCursor, AuditReader};
use crate::service::ServiceError;

/// Path of the audit trail.
pub(super) const AUDIT: &str = "/providers/rempart.audit/v1/entries";
/// Path of a tenant's audit trail.
pub(super) const TENANT_AUDIT: &str = "/providers/rempart.audit/v1/tenants/{tenant}/entries";

/// Authorises the caller for the tenant in the path, or as an operator if there is none. Returns the state, and that tenant.
async fn authorise(
    context: &RequestContext,
    request: &mut HttpRequest,
) -> Result<(Arc<State>, Option<Arc<Object>>), ApiError> {
    let path: HashMap<String, String> = path_parameters(request).await?;
    let name = path.get("tenant").map(|tenant| canonical_tenant(tenant));
    let state = state_for(context, request.headers(), name).await?;
    let Some(name) = name else { return Ok((state, None)) };
    let tenant = state.get(&Urn::global(Kind::Tenant, name)).ok_or(ServiceError::Forbidden)?.clone();
    Ok((state, Some(tenant)))
}

pub(super) async fn list_entries(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (state, tenant) = authorise(&context, &mut request).await?;
    let mut query: AuditQuery = parameters(request.uri())?;
    // Earlier entries are about a deleted tenant of the same name.
    query.since = query.since.max(tenant.as_ref().map(|tenant| tenant.created_at));
    let tenant = tenant.as_ref().map(|tenant| tenant.urn.name());
    let reader = AuditReader { state: &state, subject: context.subject(), tenant };
    Ok(axum::Json(context.settings.audit_trail.read(&reader, &query).await?).into_response())
}

pub(super) async fn show_tree(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (state, tenant) = authorise(&context, &mut request).await?;
    let TreeQuery { from } = parameters(request.uri())?;
    Ok(axum::Json(context.settings.audit_tree.status(&state, from, tenant.is_none()).await?).into_response())
}

pub(super) async fn list_leaves(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (state, tenant) = authorise(&context, &mut request).await?;
    let TreeQuery { from } = parameters(request.uri())?;
    Ok(axum::Json(context.settings.audit_tree.leaves(&state, from, tenant.as_deref()).await?).into_response())
}

pub(super) async fn sign(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (state, _) = authorise(&context, &mut request).await?;
    // The first checkpoint of a long trail can outlast the client's patience, so it is completed regardless.
    let signing = tokio::spawn(async move { context.settings.audit_tree.sign(state).await });
    signing.await.map_err(|_| ApiError::internal())??;
    Ok(StatusCode::ACCEPTED.into_response())
}

pub(super) async fn list_activity(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (state, _) = authorise(&context, &mut request).await?;
    let (tenant, name): (String, String) = path_parameters(&mut request).await?;
    let urn = Urn::in_tenant(Kind::Workspace, canonical_tenant(&tenant), &name);
    let workspace = state.get(&urn).ok_or_else(|| ServiceError::not_found(&urn))?;
    let page = query::page(request.uri().query().unwrap_or_default(), request.headers())?;
    let invalid = || {
        let why = message!(
            "activity.invalid-token",
            "is not a token from an earlier page of this list; start again without it"
        );
        ApiError::InvalidParameter("skipToken".to_owned(), why)
    };
    let cursor =
        page.skip_token.map(|token| ActivityCursor::parse(&token).ok_or_else(invalid)).transpose()?;
    let mut list = context.settings.audit_trail.activity(&state, workspace, cursor, page.limit).await?;
    // Entries have no labels, so a selector matches all of them or none.
    if page.selector.is_some_and(|selector| !selector.matches(&StringMap::new())) {
        (list.items, list.metadata.skip_token) = (Vec::new(), None);
    }
    Ok(axum::Json(list).into_response())
}
