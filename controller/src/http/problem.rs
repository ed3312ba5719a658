//! Request failures and their problem responses (RFC 7807, with SECA's types).
//!
//! Internal details are never exposed: a fault's message goes to the log, and the caller gets the class, the next step and the
//! request id to quote.

use std::time::Duration;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use rempart_api::{ErrorCode, Problem, ProblemSource, ProblemType};
use rempart_model::{Message, RefusalClass, message};

use crate::auth::AuthError;
use crate::blob::BlobError;
use crate::service::{Fault, ServiceError};

/// Mapping of admission failures and state conflicts to HTTP status codes, on which the SECA specification and its released client
/// disagree. The problem's `type` is the true class with either mapping.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum StatusTable {
    /// Status codes that the released official client understands: 412 for all of these errors.
    #[default]
    Client,
    /// Status codes of the specification: 422, 404, 409.
    Spec,
}

/// Response extension that carries the error message sent to the caller, for the log.
#[derive(Clone)]
pub(super) struct FailureReason(pub(super) String);

const NO_TOKEN: &str = "Bearer realm=\"rempart\"";
const INVALID_TOKEN: &str = "Bearer realm=\"rempart\", error=\"invalid_token\"";

/// Reason why a request failed.
pub(super) enum ApiError {
    Unauthenticated(AuthError),
    NoRoute(Message),
    MethodNotAllowed(&'static str),
    BadRequest(Message),
    /// A bad request, with the invalid fields.
    Malformed(Vec<ProblemSource>, Message),
    InvalidParameter(String, Message),
    NotAcceptable,
    MediaType(&'static str),
    TooLarge,
    TooSlow,
    /// Rate limit exceeded, with the time to wait.
    TooOften(Duration),
    Invalid(Vec<ProblemSource>, Message),
    Blob(BlobError),
    /// A range starts beyond the end of a file of this size.
    RangeBeyondEnd(u64, Message),
    /// A response decided elsewhere, with its message for the caller.
    Custom(StatusCode, ProblemType, Message),
    /// Another failure, with a code.
    Coded(ErrorCode, Box<ApiError>),
    Service(ServiceError),
}

impl From<ServiceError> for ApiError {
    fn from(error: ServiceError) -> ApiError {
        ApiError::Service(error)
    }
}

impl ApiError {
    pub(super) fn internal() -> ApiError {
        ApiError::Service(ServiceError::Fault(Fault::Internal("panic".to_owned())))
    }

    /// Logs server-side failures, once, where the response is built. Client errors are only returned to the caller.
    pub(super) fn log(&self) {
        if let ApiError::Service(ServiceError::Fault(fault)) = self {
            tracing::warn!(%fault, "request failed");
        }
        if let ApiError::Blob(
            error @ (BlobError::Full { .. } | BlobError::NoMajority { .. } | BlobError::Io { .. }),
        ) = self
        {
            tracing::warn!(%error, "upload failed");
        }
    }

    /// Converts the failure into a problem that is part of another response.
    pub(super) fn into_problem(self, path: &str, table: StatusTable) -> Problem {
        self.problem_response(path, table).problem
    }

    pub(super) fn into_response(self, path: &str, table: StatusTable) -> Response {
        let content_range = match self {
            ApiError::RangeBeyondEnd(size, _) => HeaderValue::try_from(format!("bytes */{size}")).ok(),
            _ => None,
        };
        let ProblemResponse { problem, allow, challenge, wait_seconds } = self.problem_response(path, table);
        let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let reason = FailureReason(truncate(&problem.detail, 256));
        let mut response = (status, axum::Json(problem)).into_response();
        response.extensions_mut().insert(reason);
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if let Some(allowed) = allow {
            headers.insert(header::ALLOW, HeaderValue::from_static(allowed));
        }
        if let Some(range) = content_range {
            headers.insert(header::CONTENT_RANGE, range);
        }
        match status {
            StatusCode::UNAUTHORIZED => {
                headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
            }
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => {
                headers.insert(header::RETRY_AFTER, HeaderValue::from(wait_seconds));
            }
            _ => {}
        }
        response
    }

    fn problem_response(self, path: &str, table: StatusTable) -> ProblemResponse {
        use ProblemType as P;
        use StatusCode as S;
        let mut allow = None;
        let mut challenge = NO_TOKEN;
        let mut sources = Vec::new();
        let mut wait_seconds = 2;
        let cause = match &self {
            ApiError::Service(ServiceError::Forbidden) => Some((ErrorCode::PermissionDenied, Vec::new())),
            ApiError::Service(ServiceError::Refused(refusal)) => {
                refusal.code.map(|code| (code, refusal.resources.clone()))
            }
            _ => None,
        };
        let (status, class, detail) = match self {
            ApiError::Coded(code, error) => {
                let response = error.problem_response(path, table);
                return ProblemResponse {
                    problem: Problem { code: Some(code), ..response.problem },
                    ..response
                };
            }
            ApiError::TooOften(wait) => {
                wait_seconds = wait.as_secs() + 1;
                let detail = message!(
                    "request.rate-limited",
                    "rate limit exceeded; wait {wait_seconds} s (see retry-after) and reduce the request rate"
                );
                (S::TOO_MANY_REQUESTS, P::InvalidRequest, detail)
            }
            ApiError::Unauthenticated(AuthError { why, had_token }) => {
                // RFC 6750: a request without a token gets no error code.
                challenge = if had_token { INVALID_TOKEN } else { NO_TOKEN };
                (S::UNAUTHORIZED, P::Unauthorized, why)
            }
            ApiError::NoRoute(why) => (S::NOT_FOUND, P::ResourceNotFound, why),
            ApiError::MethodNotAllowed(allowed) => {
                allow = Some(allowed);
                (
                    S::METHOD_NOT_ALLOWED,
                    P::InvalidRequest,
                    message!("request.method-not-allowed", "this path supports only {allowed}"),
                )
            }
            ApiError::BadRequest(why) => (S::BAD_REQUEST, P::InvalidRequest, why),
            ApiError::Malformed(at, why) => {
                sources = at;
                (S::BAD_REQUEST, P::InvalidRequest, why)
            }
            ApiError::InvalidParameter(parameter, why) => {
                let detail = message!("request.query-parameter", "query parameter {parameter}: {why}");
                sources.push(ProblemSource { pointer: String::new(), parameter });
                (S::BAD_REQUEST, P::InvalidRequest, detail)
            }
            ApiError::NotAcceptable => (
                S::NOT_ACCEPTABLE,
                P::InvalidRequest,
                message!("request.not-acceptable", "only application/json responses are supported"),
            ),
            ApiError::MediaType(media_type) => (
                S::UNSUPPORTED_MEDIA_TYPE,
                P::InvalidRequest,
                message!("request.content-type", "the body must have content-type {media_type}"),
            ),
            ApiError::TooLarge => (
                S::PAYLOAD_TOO_LARGE,
                P::InvalidRequest,
                message!("request.body-too-large", "the body is larger than {} bytes", super::MAX_BODY_BYTES),
            ),
            ApiError::TooSlow => (
                S::REQUEST_TIMEOUT,
                P::InvalidRequest,
                message!("request.body-timeout", "timed out reading the body"),
            ),
            ApiError::Invalid(at, why) => {
                sources = at;
                (refusal_status(table, S::UNPROCESSABLE_ENTITY), P::ValidationError, why)
            }
            ApiError::Blob(error) => {
                let (status, class, why, parameter) = super::upload::problem(&error);
                let source = |parameter: &str| ProblemSource {
                    pointer: String::new(),
                    parameter: parameter.to_owned(),
                };
                sources.extend(parameter.map(source));
                (status, class, why)
            }
            ApiError::RangeBeyondEnd(_, why) => (S::RANGE_NOT_SATISFIABLE, P::InvalidRequest, why),
            ApiError::Custom(status, class, why) => (status, class, why),
            ApiError::Service(ServiceError::Revoked) => {
                challenge = INVALID_TOKEN;
                let why = message!(
                    "auth.token-revoked",
                    "the token, or the key of its service account, has been revoked; get a new one"
                );
                (S::UNAUTHORIZED, P::Unauthorized, why)
            }
            ApiError::Service(ServiceError::Forbidden) => {
                (S::FORBIDDEN, P::Forbidden, ServiceError::FORBIDDEN)
            }
            ApiError::Service(ServiceError::Parameter { parameter, why }) => {
                let detail = message!("request.query-parameter", "query parameter {parameter}: {why}");
                sources.push(ProblemSource { pointer: String::new(), parameter });
                (S::BAD_REQUEST, P::InvalidRequest, detail)
            }
            ApiError::Service(ServiceError::Refused(refusal)) => {
                sources = refusal.sources;
                let (status, class) = match refusal.class {
                    RefusalClass::NotFound => (S::NOT_FOUND, P::ResourceNotFound),
                    RefusalClass::ParentNotFound => {
                        (refusal_status(table, S::NOT_FOUND), P::ResourceNotFound)
                    }
                    RefusalClass::Forbidden => (S::FORBIDDEN, P::Forbidden),
                    RefusalClass::Conflict => (refusal_status(table, S::CONFLICT), P::ResourceConflict),
                    RefusalClass::PreconditionFailed => (S::PRECONDITION_FAILED, P::PreconditionFailed),
                    RefusalClass::Invalid => {
                        (refusal_status(table, S::UNPROCESSABLE_ENTITY), P::ValidationError)
                    }
                };
                (status, class, refusal.detail)
            }
            ApiError::Service(ServiceError::Fault(fault)) => fault_problem(&fault),
        };
        let mut problem = Problem::new(class, status.as_u16(), rempart_api::abridge::message(&detail));
        truncate_path(path).clone_into(&mut problem.instance);
        problem.sources = sources.iter().map(truncate_source).collect();
        // The arguments of an abridged text would repeat the input in full.
        if detail == problem.detail {
            problem.detail_id = detail.id();
        }
        if let Some((code, resources)) = cause {
            problem.code = Some(code);
            problem.resources = resources;
        }
        ProblemResponse { problem, allow, challenge, wait_seconds }
    }
}

/// A problem and the values of its response headers.
struct ProblemResponse {
    problem: Problem,
    /// Methods that the path supports.
    allow: Option<&'static str>,
    challenge: &'static str,
    wait_seconds: u64,
}

/// Truncates the client input that a problem echoes (keys, path segments), which may be long.
fn truncate_source(source: &ProblemSource) -> ProblemSource {
    ProblemSource { pointer: truncate(&source.pointer, 256), parameter: truncate(&source.parameter, 64) }
}

/// Truncates a path to the maximum length of a URI reference, without splitting a percent-encoded byte.
fn truncate_path(path: &str) -> &str {
    let Some(mut end) = path.char_indices().nth(256).map(|(end, _)| end) else { return path };
    if let Some(percent) = path[..end].rfind('%').filter(|percent| percent + 3 > end) {
        end = percent;
    }
    &path[..end]
}

fn truncate(text: &str, characters: usize) -> String {
    text.chars().take(characters).collect()
}

fn refusal_status(table: StatusTable, by_spec: StatusCode) -> StatusCode {
    match table {
        StatusTable::Spec => by_spec,
        StatusTable::Client => StatusCode::PRECONDITION_FAILED,
    }
}

fn fault_problem(fault: &Fault) -> (StatusCode, ProblemType, Message) {
    let unavailable =
        |detail: Message| (StatusCode::SERVICE_UNAVAILABLE, ProblemType::InternalServerError, detail);
    let busy = |message: Message| {
        unavailable(message!("request.retry-soon", "{message}; try again in a few seconds"))
    };
    match fault {
        Fault::NoLeader
        | Fault::LeadershipLost
        | Fault::LeaderUnreachable
        | Fault::Behind
        | Fault::Stopping => busy(message!(
            "request.election-in-progress",
            "the control plane is changing its leader, or a majority of its controllers is unreachable"
        )),
        Fault::NotServed => unavailable(message!(
            "request.not-served",
            "the control plane is being upgraded, and resumes once all its controllers run the new release; try again later"
        )),
        Fault::ObjectGateway => unavailable(message!(
            "s3.request-failed",
            "the object storage service is not responding; try again later, and contact your operator if this lasts"
        )),
        Fault::NoMajority { in_doubt: false } => busy(message!(
            "request.no-quorum",
            "the control plane is unavailable: a majority of its controllers is unreachable"
        )),
        Fault::NoMajority { in_doubt: true } => unavailable(message!(
            "request.no-quorum-outcome-unknown",
            "the control plane is unavailable: a majority of its controllers is unreachable. The request may or may not take \
             effect once it recovers: read the resource then, or repeat the request"
        )),
        Fault::Excluded(_) => unavailable(message!(
            "request.controller-removed",
            "this controller is no longer part of the control plane; use another one"
        )),
        Fault::NotFounded => {
            busy(message!("request.cluster-incomplete", "the control plane is not bootstrapped yet"))
        }
        Fault::Overloaded => {
            busy(message!("request.too-many-writes", "the control plane has too many writes in progress"))
        }
        Fault::StoreBehind => busy(message!(
            "request.database-slow",
            "the control plane's database cannot keep up with the write rate"
        )),
        Fault::StoreUnavailable(_) => unavailable(message!(
            "request.database-unavailable",
            "this controller's database is unavailable; try another controller, or ask the operator to run rempart status"
        )),
        Fault::HistoryMissing => unavailable(message!(
            "request.history-missing",
            "this controller is still fetching the audit trail and usage records from the others; try another one, or try again later"
        )),
        Fault::ManySearches => busy(message!(
            "request.too-many-searches",
            "too many searches of large collections are in progress; search by name, or by more common labels"
        )),
        Fault::OutcomeUnknown => unavailable(message!(
            "request.timeout",
            "the request timed out and may or may not take effect; read the resource to check, or repeat the request"
        )),
        Fault::TooLarge { .. } => (
            StatusCode::PAYLOAD_TOO_LARGE,
            ProblemType::InvalidRequest,
            message!("request.resource-too-large", "the resource is too large to store; reduce its size"),
        ),
        Fault::Internal(_) => (
            StatusCode::INTERNAL_SERVER_ERROR,
            ProblemType::InternalServerError,
            message!(
                "request.internal-error",
                "internal error; report the x-request-id of this response to the operator"
            ),
        ),
    }
}

#[test]
fn truncated_path_stays_a_valid_uri_reference() {
    assert_eq!(truncate_path("/a%C3"), "/a%C3");
    for (letters, length) in [(252, 255), (253, 256), (254, 254), (255, 255), (256, 256)] {
        let path = format!("{}%C3%A9", "a".repeat(letters));
        assert_eq!(truncate_path(&path).len(), length, "{letters}");
    }
}

#[test]
fn an_abridged_detail_has_no_id() {
    for (length, has_id) in [(10, true), (100_000, false)] {
        let urn = rempart_api::Urn::global(rempart_api::Kind::Host, &"a".repeat(length));
        let error = ApiError::Service(rempart_model::Refusal::not_found(&urn).into());
        assert_eq!(error.problem_response("/", StatusTable::Spec).problem.detail_id.is_some(), has_id);
    }
}
