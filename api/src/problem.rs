//! RFC 7807 problem details with SECA's error types.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::{As, DefaultOnError, Same, VecSkipError};

use crate::Urn;
use crate::message::MessageId;

mod code;

pub use code::ErrorCode;

/// The class of an error, independent of the HTTP status that an installation returns for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[allow(missing_docs)]
pub enum ProblemType {
    #[serde(rename = "http://secapi.cloud/errors/invalid-request")]
    InvalidRequest,
    #[serde(rename = "http://secapi.cloud/errors/unauthorized")]
    Unauthorized,
    #[serde(rename = "http://secapi.cloud/errors/forbidden")]
    Forbidden,
    #[serde(rename = "http://secapi.cloud/errors/resource-not-found")]
    ResourceNotFound,
    #[serde(rename = "http://secapi.cloud/errors/resource-conflict")]
    ResourceConflict,
    #[serde(rename = "http://secapi.cloud/errors/precondition-failed")]
    PreconditionFailed,
    #[serde(rename = "http://secapi.cloud/errors/validation-error")]
    ValidationError,
    #[serde(rename = "http://secapi.cloud/errors/internal-server-error")]
    InternalServerError,
}

impl ProblemType {
    /// Returns the fixed title of the class.
    pub fn title(self) -> &'static str {
        match self {
            ProblemType::InvalidRequest => "Bad Request",
            ProblemType::Unauthorized => "Unauthorized",
            ProblemType::Forbidden => "Forbidden",
            ProblemType::ResourceNotFound => "Not Found",
            ProblemType::ResourceConflict => "Conflict",
            ProblemType::PreconditionFailed => "Precondition Failed",
            ProblemType::ValidationError => "Unprocessable Entity",
            ProblemType::InternalServerError => "Internal Server Error",
        }
    }
}

/// The body of an error response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// Error class.
    #[serde(rename = "type")]
    pub class: ProblemType,
    /// The fixed title of the class.
    pub title: String,
    /// HTTP status.
    pub status: u16,
    /// Human-readable description: the object, the cause and the next step. Its wording may change; test `code` instead.
    pub detail: String,
    /// The id of `detail`, for its translation.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub detail_id: Option<MessageId>,
    /// Path of the request.
    pub instance: String,
    /// The invalid fields; may be empty.
    pub sources: Vec<ProblemSource>,
    /// Stable identifier of the cause, such as `quota-exceeded`. Later releases may add codes.
    #[serde(
        skip_serializing_if = "Option::is_none",
        default,
        deserialize_with = "As::<DefaultOnError>::deserialize"
    )]
    #[schemars(with = "Option<String>")]
    pub code: Option<ErrorCode>,
    /// URNs of the resources that the code describes.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        default,
        deserialize_with = "As::<VecSkipError<Same>>::deserialize"
    )]
    #[schemars(with = "Vec<String>")]
    pub resources: Vec<Urn>,
}

impl Problem {
    /// Creates a problem that has no path, sources or code.
    pub fn new(class: ProblemType, status: u16, detail: impl Into<String>) -> Problem {
        Problem {
            class,
            title: class.title().to_owned(),
            status,
            detail: detail.into(),
            detail_id: None,
            instance: String::new(),
            sources: Vec::new(),
            code: None,
            resources: Vec::new(),
        }
    }
}

/// An invalid field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProblemSource {
    /// JSON Pointer (RFC 6901) into the request body; empty if the error is not in the body.
    pub pointer: String,
    /// Query parameter or field name.
    pub parameter: String,
}

#[cfg(test)]
mod tests;
