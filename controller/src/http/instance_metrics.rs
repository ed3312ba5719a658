//! The metrics of instances over HTTP (`rempart_api::metrics`), for callers who may read those instances, and those of hosts for operators.

use axum::http::header;
use axum::response::IntoResponse as _;
use rempart_api::metrics::{InstanceMetrics, InstanceMetricsList, Period};
use rempart_api::{Kind, Urn};
use serde::Deserialize;

use super::caller;
use super::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use super::operate::parameters;
use super::problem::ApiError;
use crate::service::{Caller, ServiceError};
use crate::telemetry::instance_metrics::to_prometheus;

pub(super) async fn current(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (_, _, items) = latest_samples(&context, request).await?;
    Ok(axum::Json(InstanceMetricsList { items }).into_response())
}

pub(super) async fn prometheus(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (caller, tenant, items) = latest_samples(&context, request).await?;
    let text = to_prometheus(&tenant, &items) + &context.settings.service.network_gauges(&caller, &tenant);
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response())
}

/// Returns the caller, the tenant in the path, and the samples of the instances that the caller may read there.
async fn latest_samples(
    context: &RequestContext,
    mut request: HttpRequest,
) -> Result<(Caller, String, Vec<InstanceMetrics>), ApiError> {
    let tenant: String = path_parameters(&mut request).await?;
    let caller = caller(context, request.headers()).await?;
    let instances = context.settings.service.readable_instances(&caller, &tenant).await?;
    let samples =
        instances.iter().filter_map(|instance| context.settings.metrics.current(instance)).collect();
    Ok((caller, tenant, samples))
}

#[derive(Deserialize)]
struct HistoryQuery {
    #[serde(default)]
    period: Period,
}

pub(super) async fn read_history(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (tenant, workspace, name): (String, String, String) = path_parameters(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    let urn = Urn::in_workspace(Kind::Instance, &tenant, &workspace, &name);
    let instance = context.settings.service.readable(&caller, &urn).await?;
    let HistoryQuery { period } = parameters(request.uri())?;
    Ok(axum::Json(context.settings.metrics.history(instance.uid, period).await).into_response())
}

pub(super) async fn read_token_usage(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (tenant, workspace, name): (String, String, String) = path_parameters(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    let urn = Urn::in_workspace(Kind::ModelEndpoint, &tenant, &workspace, &name);
    let endpoint = context.settings.service.readable(&caller, &urn).await?;
    Ok(axum::Json(context.settings.metrics.token_usage(&endpoint).unwrap_or_default()).into_response())
}

pub(super) async fn read_host_history(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let name: String = path_parameters(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    let state = context.settings.service.sync_as_operator(&caller).await?;
    let urn = Urn::global(Kind::Host, &name);
    let host = state.get(&urn).ok_or_else(|| ApiError::Service(ServiceError::not_found(&urn)))?;
    let HistoryQuery { period } = parameters(request.uri())?;
    Ok(axum::Json(context.settings.metrics.history(host.uid, period).await).into_response())
}
