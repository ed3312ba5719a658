//! The reports on access, and the rules on second factors, over HTTP (`rempart_api::access`).

use axum::http::StatusCode;
use axum::response::IntoResponse;
use rempart_api::access::AccessPolicy;
use rempart_api::{Kind, Urn};

use super::invitations::parse;
use super::members::owner;
use crate::http::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use crate::http::session::region;
use crate::http::{call_as, caller, operator, read, uncached};
use crate::service::{Call, Caller};

pub(in crate::http) async fn report_on_installation(
    context: RequestContext,
    request: HttpRequest,
) -> HttpResult {
    let caller = caller(&context, request.headers()).await?;
    Ok(uncached(context.settings.service.access_report(&caller, None).await?))
}

pub(in crate::http) async fn report_on_tenant(
    context: RequestContext,
    mut request: HttpRequest,
) -> HttpResult {
    let tenant: String = path_parameters(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    Ok(uncached(context.settings.service.access_report(&caller, Some(&tenant)).await?))
}

pub(in crate::http) async fn set_installation_policy(
    context: RequestContext,
    request: HttpRequest,
) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    set_policy(&context, caller, region(&context.settings), request).await
}

pub(in crate::http) async fn set_tenant_policy(
    context: RequestContext,
    mut request: HttpRequest,
) -> HttpResult {
    let tenant: String = path_parameters(&mut request).await?;
    let caller = owner(&context, request.headers(), &tenant).await?;
    set_policy(&context, caller, Urn::global(Kind::Tenant, &tenant), request).await
}

async fn set_policy(context: &RequestContext, caller: Caller, urn: Urn, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let AccessPolicy { second_factor } = parse(&read(&head.headers, body).await?)?;
    call_as(context, caller, Call::RequireSecondFactor { urn, rule: second_factor }).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
