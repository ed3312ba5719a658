//! RFC 7807 problem details with SECA's error types.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Urn;
use crate::message::MessageId;

mod code;
mod released;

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
// On the wire, the code and its resources are members of their own. A new field here would break struct literals in released programs,
// so they are kept in the fragment of `instance`, and only for callers that ask: see `Client::with_error_codes`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "WireProblem", into = "WireProblem")]
#[schemars(with = "WireProblem")]
pub struct Problem {
    /// Error class.
    pub class: ProblemType,
    /// [`ProblemType::title`].
    pub title: String,
    /// HTTP status.
    pub status: u16,
    /// Human-readable description: the object, the cause and the next step.
    pub detail: String,
    /// Path of the request.
    pub instance: String,
    /// The invalid fields; may be empty.
    pub sources: Vec<ProblemSource>,
}

impl Problem {
    /// Adds a code, and the resources that the code describes.
    #[must_use]
    pub fn with_code(self, code: ErrorCode, resources: &[Urn]) -> Problem {
        let mut instance = format!("{}#{}", self.path(), code.name());
        instance.extend(resources.iter().map(|urn| format!(" {urn}")));
        Problem { instance, ..self }
    }

    /// Returns the body of a response that also has the id of the detail.
    pub fn with_detail_id(self, detail_id: Option<MessageId>) -> impl Serialize {
        WireProblem { detail_id, ..self.into() }
    }

    /// Adds the code and resources of `sent`, the JSON that this problem was read from.
    #[must_use]
    pub fn with_code_of(self, sent: &serde_json::Value) -> Problem {
        let Some(code) = sent["code"].as_str().and_then(ErrorCode::from_name) else { return self };
        let resources =
            sent["resources"].as_array().into_iter().flatten().filter_map(|urn| urn.as_str()?.parse().ok());
        self.with_code(code, &resources.collect::<Vec<Urn>>())
    }

    /// Returns the stable code, if the error has one. Also recognises the errors of releases that predate codes.
    pub fn code(&self) -> Option<ErrorCode> {
        self.cause().map(|(code, _)| code)
    }

    /// Returns the resources that [`Problem::code`] describes; the first few if there are many.
    pub fn resources(&self) -> Vec<Urn> {
        self.cause().map(|(_, resources)| resources).unwrap_or_default()
    }

    fn cause(&self) -> Option<(ErrorCode, Vec<Urn>)> {
        self.sent_cause().or_else(|| released::cause(self.class, &self.detail))
    }

    fn sent_cause(&self) -> Option<(ErrorCode, Vec<Urn>)> {
        let mut words = self.instance.rsplit_once('#')?.1.split(' ');
        let code = ErrorCode::from_name(words.next()?)?;
        Some((code, words.filter_map(|word| word.parse().ok()).collect()))
    }

    fn path(&self) -> &str {
        self.instance.split_once('#').map_or(&self.instance, |(path, _)| path)
    }
}

/// The body of an error response.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Problem")]
struct WireProblem {
    /// Error class.
    #[serde(rename = "type")]
    class: ProblemType,
    /// The fixed title of the class.
    title: String,
    /// HTTP status.
    status: u16,
    /// Human-readable description: the object, the cause and the next step. Its wording may change; test `code` instead.
    detail: String,
    /// The id of `detail`, for its translation.
    #[serde(rename = "detailId", skip_serializing_if = "Option::is_none", default)]
    detail_id: Option<MessageId>,
    /// Path of the request.
    instance: String,
    /// The invalid fields; may be empty.
    sources: Vec<ProblemSource>,
    /// Stable identifier of the cause, such as `quota-exceeded`. Later releases may add codes.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    code: Option<String>,
    /// URNs of the resources that the code describes.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    resources: Vec<String>,
}

impl From<Problem> for WireProblem {
    fn from(problem: Problem) -> WireProblem {
        let (code, resources) = problem.sent_cause().unzip();
        let instance = problem.path().to_owned();
        let Problem { class, title, status, detail, sources, .. } = problem;
        let code = code.map(|code| code.name().to_owned());
        let resources = resources.iter().flatten().map(Urn::to_string).collect();
        WireProblem { class, title, status, detail, detail_id: None, instance, sources, code, resources }
    }
}

impl From<WireProblem> for Problem {
    fn from(wire: WireProblem) -> Problem {
        let WireProblem { class, title, status, detail, instance, sources, .. } = wire;
        Problem { class, title, status, detail, instance, sources }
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
