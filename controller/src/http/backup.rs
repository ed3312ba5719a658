//! Control plane backups over HTTP (`rempart_api::cluster`). Operators only.
//!
//! The response starts only after every check that could refuse it; a later failure aborts the body, which every client detects.

use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, header};
use axum::response::IntoResponse as _;
use rempart_api::cluster::{BACKUP_HEADER, BackupRequest};
use rempart_api::{ProblemSource, ProblemType};

use super::middleware::{HttpRequest, HttpResult, RequestContext};
use super::problem::ApiError;
use super::{operator, read};
use crate::backup::BackupError;
use crate::service::{Fault, ServiceError};

/// Path of the backup endpoint.
pub(super) const BACKUP: &str = "/providers/rempart.cluster/v1/backup";

pub(super) async fn take(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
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
        context.settings.backups.take(&caller, &wanted.recipients).await.map_err(|error| match error {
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
    if let Ok(value) = HeaderValue::from_bytes(summary.as_bytes()) {
        headers.insert(HeaderName::from_static(BACKUP_HEADER), value);
    }
    Ok(response)
}
