//! Failed requests, in the form that OpenAI's clients understand. A message can quote its request, so it is never logged.

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub(crate) enum ApiError {
    #[error("The API key is missing, wrong or revoked. Send a valid key as `Authorization: Bearer KEY`.")]
    InvalidKey,
    #[error(
        "This endpoint serves only HTTPS. Use an https:// URL, and replace any key that you have sent unencrypted."
    )]
    HttpsRequired,
    #[error("This endpoint does not serve that method and path. Use GET /v1/models, or POST {served}.")]
    UnknownRoute { served: &'static str },
    #[error("This endpoint serves only the model `{served}`. Set `model` to that name.")]
    UnknownModel { served: String },
    #[error("The request body is not a JSON object: {0}.")]
    Malformed(String),
    #[error("The field `{field}` {problem}.")]
    InvalidField { field: String, problem: String },
    #[error("The request body exceeds {limit} bytes. Shorten or split the input.")]
    TooLarge { limit: usize },
    #[error("The request body did not arrive completely. Send the request again.")]
    Incomplete,
    // LiteLLM and LangChain recognise this error only by the words "prompt is too long".
    #[error("The prompt is too long for the context of {limit} tokens. Shorten or split it.")]
    ContextExceeded { limit: u64 },
    #[error("This key has reached its limit of {limit} {unit}. Try again in {seconds} s.")]
    RateLimited { limit: u32, unit: &'static str, seconds: u64 },
    #[error("The model is loading. Try again shortly.")]
    Loading,
    #[error("The model could not be started. The engine reported: {0}")]
    LoadFailed(String),
    #[error("The engine refused the request: {0}")]
    EngineRefused(String),
    #[error("The model's answer does not have the requested format. Simplify `response_format` or `tools`.")]
    UnusableAnswer,
    #[error("The engine could not answer the request: {0}")]
    EngineFailed(String),
    #[error("The engine stopped answering. Send the request again.")]
    EngineLost,
}

impl ApiError {
    pub(crate) fn invalid(field: &str, problem: impl Into<String>) -> Self {
        Self::InvalidField { field: field.to_owned(), problem: problem.into() }
    }

    fn status_and_code(&self) -> (StatusCode, &'static str) {
        match self {
            Self::InvalidKey => (StatusCode::UNAUTHORIZED, "invalid_api_key"),
            Self::HttpsRequired => (StatusCode::FORBIDDEN, "https_required"),
            Self::UnknownRoute { .. } => (StatusCode::NOT_FOUND, "unknown_url"),
            Self::UnknownModel { .. } => (StatusCode::NOT_FOUND, "model_not_found"),
            Self::Malformed(_) => (StatusCode::BAD_REQUEST, "invalid_json"),
            Self::InvalidField { .. } | Self::EngineRefused(_) | Self::UnusableAnswer => {
                (StatusCode::BAD_REQUEST, "invalid_value")
            }
            Self::TooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "request_too_large"),
            Self::Incomplete => (StatusCode::REQUEST_TIMEOUT, "request_timeout"),
            Self::ContextExceeded { .. } => (StatusCode::BAD_REQUEST, "context_length_exceeded"),
            Self::RateLimited { .. } => (StatusCode::TOO_MANY_REQUESTS, "rate_limit_exceeded"),
            Self::Loading => (StatusCode::SERVICE_UNAVAILABLE, "model_loading"),
            Self::LoadFailed(_) => (StatusCode::SERVICE_UNAVAILABLE, "model_failed"),
            Self::EngineFailed(_) | Self::EngineLost => (StatusCode::BAD_GATEWAY, "engine_error"),
        }
    }

    /// Returns the body of the response, which is also the last event of a failed stream.
    pub(crate) fn to_json(&self) -> Value {
        let (status, code) = self.status_and_code();
        let kind = if status.is_server_error() { "server_error" } else { "invalid_request_error" };
        let field = if let Self::InvalidField { field, .. } = self { Some(field) } else { None };
        json!({"error": {"message": self.to_string(), "type": kind, "param": field, "code": code}})
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut response = (self.status_and_code().0, Json(self.to_json())).into_response();
        response.headers_mut().extend(match self {
            Self::InvalidKey => Some((header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))),
            Self::RateLimited { seconds, .. } => Some((header::RETRY_AFTER, seconds.into())),
            Self::Loading => Some((header::RETRY_AFTER, 5.into())),
            _ => None,
        });
        response
    }
}
