//! The buckets and client settings of S3 accounts over HTTP (`rempart_api::object_storage`).

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use rempart_api::object_storage::CreateBucket;
use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::VerbSet;
use serde::Deserialize;

use super::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use super::operate::parameters;
use super::problem::ApiError;
use super::route::no_route;
use super::users::read_json;
use super::{caller, uncached};
use crate::service::{Caller, Fault, ServiceError};

#[derive(Deserialize)]
struct AccountPath {
    tenant: String,
    workspace: String,
    account: String,
    #[serde(default)]
    bucket: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SettingsQuery {
    key: Option<String>,
    ca_file: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeletionQuery {
    #[serde(default)]
    purge: bool,
    created_at: Option<Timestamp>,
}

/// Returns the caller, and the account and the bucket in the path.
async fn target(
    context: &RequestContext,
    request: &mut HttpRequest,
) -> Result<(Caller, Urn, String), ApiError> {
    let AccountPath { tenant, workspace, account, bucket } = path_parameters(request).await?;
    let caller = caller(context, request.headers()).await?;
    if [&tenant, &workspace, &account].iter().any(|name| rempart_api::check_name(name).is_err()) {
        return Err(no_route());
    }
    Ok((caller, Urn::in_workspace(Kind::ObjectStorageAccount, &tenant, &workspace, &account), bucket))
}

/// Runs a change even if its client disconnects, which could otherwise keep it out of the audit trail.
async fn to_the_end(
    change: impl Future<Output = Result<StatusCode, ServiceError>> + Send + 'static,
) -> HttpResult {
    let ended = tokio::spawn(change).await.unwrap_or(Err(ServiceError::Fault(Fault::ObjectGateway)));
    Ok(ended?.into_response())
}

pub(super) async fn list_buckets(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (caller, urn, _) = target(&context, &mut request).await?;
    Ok(uncached(context.settings.service.list_buckets(&caller, &urn).await?))
}

pub(super) async fn show_bucket(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (caller, urn, bucket) = target(&context, &mut request).await?;
    Ok(uncached(context.settings.service.show_bucket(&caller, &urn, &bucket).await?))
}

pub(super) async fn create_bucket(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (caller, urn, _) = target(&context, &mut request).await?;
    let service = &context.settings.service;
    // A caller without the permission learns nothing else, not even that the body is malformed.
    service
        .sync_as(&caller, Some(urn.tenant()), |state| state.is_allowed(&caller.subject, &urn, VerbSet::PUT))
        .await?;
    let (head, body) = request.into_parts();
    let bucket: CreateBucket = read_json(&head.headers, body).await?;
    to_the_end(async move {
        context.settings.service.create_bucket(context.id, &caller, &urn, &bucket).await?;
        Ok(StatusCode::NO_CONTENT)
    })
    .await
}

pub(super) async fn delete_bucket(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (caller, urn, bucket) = target(&context, &mut request).await?;
    let DeletionQuery { purge, created_at } = parameters(request.uri())?;
    to_the_end(async move {
        let service = &context.settings.service;
        if !purge {
            service.delete_bucket(context.id, &caller, &urn, &bucket, created_at).await?;
        } else if !service.purge_bucket(context.id, &caller, &urn, &bucket, created_at).await? {
            return Ok(StatusCode::ACCEPTED);
        }
        Ok(StatusCode::NO_CONTENT)
    })
    .await
}

pub(super) async fn show_client_settings(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (caller, urn, _) = target(&context, &mut request).await?;
    let SettingsQuery { key, ca_file } = parameters(request.uri())?;
    Ok(uncached(
        context.settings.service.client_settings(&caller, &urn, key.as_deref(), ca_file.as_deref()).await?,
    ))
}
