//! Control plane backups over HTTP (`rempart_api::cluster`). Operators only.
//!
//! The response starts only after every check that could refuse it; a later failure aborts the body, which every client detects.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State as Shared;
use axum::http::{HeaderName, HeaderValue, Request as HttpRequest, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, post};
use rempart_api::cluster::{BACKUP_HEADER, BackupRequest};
use rempart_api::{ProblemSource, ProblemType};

use super::cluster::method_not_allowed;
use super::middleware::{RequestContext, with_context};
use super::problem::{ApiError, StatusTable};
use super::{HttpSettings, caller, read};
use crate::backup::BackupError;
use crate::service::{Fault, ServiceError};

/// Path of the backup endpoint.
pub(super) const BACKUP: &str = "/providers/rempart.cluster/v1/backup";

pub(super) fn backup() -> MethodRouter<Arc<HttpSettings>> {
    post(take).fallback(|request| method_not_allowed(request, "POST"))
}

async fn take(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| {
        begin(settings, context, request)
    })
    .await
}

async fn begin(
    settings: &HttpSettings,
    context: RequestContext,
    request: HttpRequest<Body>,
) -> Result<Response, ApiError> {
    let caller = caller(settings, &context, request.headers()).await?;
    if !caller.operates {
        return Err(ApiError::Service(ServiceError::Forbidden));
    }
    let (head, body) = request.into_parts();
    let bytes = read(&head.headers, body).await?;
    let at = || vec![ProblemSource { pointer: "/recipients".to_owned(), parameter: String::new() }];
    let wanted: BackupRequest = serde_json::from_slice(&bytes).map_err(|error| {
        ApiError::Malformed(
            at(),
            format!("the body must be {{\"recipients\": [\"age1...\"]}}: {error}").into(),
        )
    })?;
    let (summary, pieces) =
        settings.backups.take(&caller, &wanted.recipients).await.map_err(|error| match error {
            BackupError::InvalidRecipients(why) => ApiError::Invalid(at(), why.into()),
            BackupError::NotNow(why) => {
                ApiError::Custom(axum::http::StatusCode::CONFLICT, ProblemType::ResourceConflict, why.into())
            }
            BackupError::Service(error) => ApiError::Service(error),
            BackupError::Keys(_) | BackupError::Store(_) => {
                ApiError::Service(ServiceError::Fault(Fault::Internal(error.to_string())))
            }
        })?;
    let mut response = Body::from_stream(pieces).into_response();
    let summary = serde_json::to_string(&summary).unwrap_or_default();
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    if let Ok(value) = HeaderValue::from_str(&summary) {
        headers.insert(HeaderName::from_static(BACKUP_HEADER), value);
    }
    Ok(response)
}
