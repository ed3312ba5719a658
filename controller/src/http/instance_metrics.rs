//! The metrics of instances over HTTP (`rempart_api::metrics`), for callers who may read those instances, and those of hosts for operators.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State as Shared};
use axum::http::{Request as HttpRequest, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, get};
use rempart_api::metrics::{InstanceMetrics, InstanceMetricsList, Period};
use rempart_api::{Kind, Urn};
use serde::Deserialize;

use super::cluster::method_not_allowed;
use super::middleware::with_context;
use super::operate::parameters;
use super::problem::{ApiError, StatusTable};
use super::{HttpSettings, caller};
use crate::instance_metrics::to_prometheus;
use crate::service::ServiceError;

pub(super) fn current() -> MethodRouter<Arc<HttpSettings>> {
    latest_samples(|_, items, _| axum::Json(InstanceMetricsList { items }).into_response())
}

pub(super) fn prometheus() -> MethodRouter<Arc<HttpSettings>> {
    latest_samples(|tenant, items, network_gauges| {
        (
            [(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")],
            to_prometheus(tenant, &items) + &network_gauges(),
        )
            .into_response()
    })
}

/// Renders a tenant's samples. The last argument returns the gauges of its network resources.
type Render = fn(&str, Vec<InstanceMetrics>, &dyn Fn() -> String) -> Response;

fn latest_samples(render: Render) -> MethodRouter<Arc<HttpSettings>> {
    let list = move |Shared(settings): Shared<Arc<HttpSettings>>,
                     Path(tenant): Path<String>,
                     request: HttpRequest<Body>| async move {
        let settings = &*settings;
        with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
            let caller = caller(settings, &context, request.headers()).await?;
            let instances =
                settings.service.readable_instances(&caller, &tenant).await.map_err(ApiError::Service)?;
            Ok(render(
                &tenant,
                instances.iter().filter_map(|instance| settings.metrics.current(instance)).collect(),
                &|| settings.service.network_gauges(&caller, &tenant),
            ))
        })
        .await
    };
    get(list).fallback(|request| method_not_allowed(request, "GET"))
}

pub(super) fn history() -> MethodRouter<Arc<HttpSettings>> {
    get(read_history).fallback(|request| method_not_allowed(request, "GET"))
}

#[derive(Deserialize)]
struct HistoryQuery {
    #[serde(default)]
    period: Period,
}

async fn read_history(
    Shared(settings): Shared<Arc<HttpSettings>>,
    Path((tenant, workspace, name)): Path<(String, String, String)>,
    request: HttpRequest<Body>,
) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        let urn = Urn::in_workspace(Kind::Instance, &tenant, &workspace, &name);
        let instance = settings.service.readable(&caller, &urn).await.map_err(ApiError::Service)?;
        let HistoryQuery { period } = parameters(request.uri())?;
        Ok(axum::Json(settings.metrics.history(instance.uid, period).await).into_response())
    })
    .await
}

pub(super) fn token_usage() -> MethodRouter<Arc<HttpSettings>> {
    get(read_token_usage).fallback(|request| method_not_allowed(request, "GET"))
}

async fn read_token_usage(
    Shared(settings): Shared<Arc<HttpSettings>>,
    Path((tenant, workspace, name)): Path<(String, String, String)>,
    request: HttpRequest<Body>,
) -> Response {
    let (settings, urn) = (&*settings, Urn::in_workspace(Kind::ModelEndpoint, &tenant, &workspace, &name));
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        let endpoint = settings.service.readable(&caller, &urn).await.map_err(ApiError::Service)?;
        Ok(axum::Json(settings.metrics.token_usage(&endpoint).unwrap_or_default()).into_response())
    })
    .await
}

pub(super) fn host_history() -> MethodRouter<Arc<HttpSettings>> {
    get(read_host_history).fallback(|request| method_not_allowed(request, "GET"))
}

async fn read_host_history(
    Shared(settings): Shared<Arc<HttpSettings>>,
    Path(name): Path<String>,
    request: HttpRequest<Body>,
) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        let state = settings.service.sync_as_operator(&caller).await.map_err(ApiError::Service)?;
        let urn = Urn::global(Kind::Host, &name);
        let host = state.get(&urn).ok_or_else(|| ApiError::Service(ServiceError::not_found(&urn)))?;
        let HistoryQuery { period } = parameters(request.uri())?;
        Ok(axum::Json(settings.metrics.history(host.uid, period).await).into_response())
    })
    .await
}
