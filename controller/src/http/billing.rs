//! Prices and statements over HTTP (`rempart_api::billing`).

use std::collections::HashMap;

use axum::body::Body;
use axum::http::header;
use axum::response::IntoResponse as _;
use rempart_api::billing::Grouping;
use rempart_api::billing::{CloseMonth, ExportFormat};
use rempart_model::{canonical_tenant, message};
use serde::Deserialize;

use super::cluster::change;
use super::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use super::operate::parameters;
use super::problem::ApiError;
use super::{caller, operator, read, state_for};
use crate::service::ClusterCall;
use crate::statements::{self, StatementScope};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StatementQuery {
    group_by: Option<String>,
    #[serde(default)]
    format: ExportFormat,
    until: Option<rempart_api::Timestamp>,
}

pub(super) async fn list_prices(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = caller(&context, request.headers()).await?;
    let state = context.settings.service.state_for(&caller).await?;
    Ok(axum::Json(statements::current_prices(&state)).into_response())
}

pub(super) async fn show_statement(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let scope = scope(&context, &mut request).await?;
    let StatementQuery { group_by, .. } = parameters(request.uri())?;
    let grouping = Grouping::parse(group_by.as_deref().unwrap_or("workspace")).ok_or_else(|| {
        let why = message!("statement.grouping", "must be workspace, tenant, item or label:KEY");
        ApiError::InvalidParameter("groupBy".to_owned(), why)
    })?;
    let statement = Box::pin(context.settings.statements.summarise(&scope, grouping)).await;
    Ok(axum::Json(statement?).into_response())
}

/// Streams the lines. A failure after the first bytes aborts the body, which every client detects.
pub(super) async fn export_lines(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let scope = scope(&context, &mut request).await?;
    let StatementQuery { format, until, .. } = parameters(request.uri())?;
    let permit = context.settings.shares.export(&context.party())?;
    let pieces = Box::pin(context.settings.statements.export(&scope, format, until)).await?;
    let (content_type, extension) = match format {
        ExportFormat::Json => ("application/json", "json"),
        ExportFormat::Csv => ("text/csv; charset=utf-8", "csv"),
        ExportFormat::Focus => ("text/csv; charset=utf-8", "focus.csv"),
    };
    let disposition = format!("attachment; filename=\"statement-{}.{extension}\"", scope.month);
    let headers =
        [(header::CONTENT_TYPE, content_type.to_owned()), (header::CONTENT_DISPOSITION, disposition)];
    Ok(super::shares::hold_during((headers, Body::from_stream(pieces)).into_response(), permit))
}

pub(super) async fn close_month(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    let month = scope(&context, &mut request).await?.month;
    let (head, body) = request.into_parts();
    let CloseMonth { unobserved } =
        serde_json::from_slice(&read(&head.headers, body).await?).map_err(|error| {
            let why = format!(
                "the body must be {{\"unobserved\": \"charge\"}} or {{\"unobserved\": \"waive\"}}: {error}"
            );
            ApiError::BadRequest(why.into())
        })?;
    change(&context, caller, ClusterCall::CloseMonth(month, unobserved)).await
}

/// Authorises the caller for the statement that the path names.
async fn scope(context: &RequestContext, request: &mut HttpRequest) -> Result<StatementScope, ApiError> {
    let path: HashMap<String, String> = path_parameters(request).await?;
    let tenant = path.get("tenant").map(|tenant| canonical_tenant(tenant).to_owned());
    let state = state_for(context, request.headers(), tenant.as_deref()).await?;
    let current = statements::current_month(&state);
    let month = match path.get("month").map_or("current", String::as_str) {
        "current" => Some(current),
        text => text.parse().ok().filter(|month| *month <= current),
    };
    let month = month.ok_or_else(|| {
        let why = message!("statement.month", "must be `current`, or a month up to {current} in that form");
        ApiError::InvalidParameter("month".to_owned(), why)
    })?;
    Ok(StatementScope { state, tenant, month })
}
