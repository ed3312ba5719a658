//! The errors of the client's calls.

use crate::{Problem, ProblemType};

/// The reason that a client cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// The server at this URL is on another computer, and would be reached without TLS.
    #[error(
        "{0} is not HTTPS, so anyone on the network could read your token; use https://, or set REMPART_ALLOW_PLAIN_HTTP=true if you \
         trust that network"
    )]
    PlainHttp(String),
    /// The given CA is not a certificate, or there are no CA certificates to verify HTTPS with.
    #[error(transparent)]
    Tls(#[from] reqwest::Error),
}

/// The error of a failed call.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The server returned a problem response.
    #[error("{}: {} (HTTP {})", .0.title, .0.detail, .0.status)]
    Problem(Box<Problem>),
    /// The response does not conform to this API.
    #[error("unexpected HTTP {status} response from {url}: {body}")]
    Unexpected {
        /// HTTP status.
        status: u16,
        /// Request URL.
        url: String,
        /// Beginning of the body.
        body: String,
    },
    /// The response is incomplete.
    #[error("incomplete response from {url}: {why}")]
    Cut {
        /// Request URL.
        url: String,
        /// Cause of the truncation.
        why: String,
    },
    /// No response was received.
    #[error("no response from {url}: {error}; check the address and that the controller is running")]
    Transport {
        /// Request URL.
        url: String,
        /// Underlying transport error.
        error: reqwest::Error,
    },
}

impl ClientError {
    /// Returns the server's error code, if it sent one that this release knows.
    pub fn code(&self) -> Option<crate::ErrorCode> {
        self.problem()?.code
    }

    /// Returns the HTTP status, if there was a response.
    pub fn status(&self) -> Option<u16> {
        match self {
            ClientError::Problem(problem) => Some(problem.status),
            ClientError::Unexpected { status, .. } => Some(*status),
            ClientError::Cut { .. } | ClientError::Transport { .. } => None,
        }
    }

    /// Returns the server's problem response, if there was one.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            ClientError::Problem(problem) => Some(problem),
            _ => None,
        }
    }

    /// Returns whether a rate limit has refused the call. A limit on open streams has the same status, but waiting does not end it.
    pub(super) fn is_rate_limit(&self) -> bool {
        self.status() == Some(429)
            && self.problem().is_none_or(|problem| problem.class != ProblemType::ResourceConflict)
    }

    /// Returns whether the same call may succeed later without intervention, because the server is busy or unreachable.
    pub fn is_transient(&self) -> bool {
        match self {
            ClientError::Problem(problem) => matches!(problem.status, 408 | 429 | 503 | 504),
            ClientError::Unexpected { status, .. } => *status >= 500,
            ClientError::Cut { .. } | ClientError::Transport { .. } => true,
        }
    }
}
