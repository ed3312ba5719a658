//! Error codes in the client's errors.

use serde_json::Value;

use super::{Client, ClientError};
use crate::{ErrorCode, Problem};

impl Client {
    /// Keeps the server's error codes in problems, for [`Problem::code`] and [`Problem::resources`]. A problem's `instance` then ends
    /// in a fragment.
    #[must_use]
    pub fn with_error_codes(self) -> Client {
        Client { error_codes: true, ..self }
    }

    pub(super) fn coded(&self, problem: Problem, sent: &Value) -> Problem {
        if self.error_codes { problem.with_code_of(sent) } else { problem }
    }
}

impl ClientError {
    /// Returns the server's error code, if it sent one. See [`Client::with_error_codes`].
    pub fn code(&self) -> Option<ErrorCode> {
        self.problem().and_then(Problem::code)
    }

    /// Returns whether the call was refused because some controllers are too old to support it.
    pub fn is_unsupported(&self) -> bool {
        matches!(self.code(), Some(ErrorCode::UnknownRoute | ErrorCode::ClusterVersion))
    }
}
