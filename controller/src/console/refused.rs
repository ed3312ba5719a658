//! Console errors, shared by the leader's response and the caller's HTTP status.

use rempart_model::RefusalClass;
use tonic::{Code, Status};

use crate::service::{Fault, ServiceError};

/// The reason a console was not opened. Messages are for the caller, with cause and next step.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConsoleError {
    /// The token is missing, invalid or no longer valid.
    #[error("{0}")]
    Token(String),
    /// The caller lacks permission, or the token is for another console.
    #[error("{0}")]
    Forbidden(String),
    /// There is no such instance.
    #[error("{0}")]
    NotFound(String),
    /// The instance is off, or has too many consoles.
    #[error("{0}")]
    Conflict(String),
    /// The caller has too many consoles.
    #[error("{0}")]
    TooMany(String),
    /// The host, or the leader, cannot be reached just now.
    #[error("{0}")]
    Unavailable(String),
    /// An internal bug; the message is for the log.
    #[error("{0}")]
    Internal(String),
}

impl From<ConsoleError> for Status {
    fn from(refused: ConsoleError) -> Status {
        let message = refused.to_string();
        match refused {
            ConsoleError::Token(_) => Status::unauthenticated(message),
            ConsoleError::Forbidden(_) => Status::permission_denied(message),
            ConsoleError::NotFound(_) => Status::not_found(message),
            ConsoleError::Conflict(_) => Status::failed_precondition(message),
            ConsoleError::TooMany(_) => Status::resource_exhausted(message),
            ConsoleError::Unavailable(_) => Status::unavailable(message),
            ConsoleError::Internal(_) => Status::internal(message),
        }
    }
}

impl From<Status> for ConsoleError {
    fn from(status: Status) -> ConsoleError {
        let message = status.message().to_owned();
        match status.code() {
            Code::Unauthenticated => ConsoleError::Token(message),
            Code::PermissionDenied => ConsoleError::Forbidden(message),
            Code::NotFound => ConsoleError::NotFound(message),
            Code::FailedPrecondition => ConsoleError::Conflict(message),
            Code::ResourceExhausted => ConsoleError::TooMany(message),
            Code::Internal => ConsoleError::Internal(message),
            _ => ConsoleError::unavailable(),
        }
    }
}

impl From<ServiceError> for ConsoleError {
    fn from(error: ServiceError) -> ConsoleError {
        match error {
            ServiceError::Revoked => ConsoleError::Token(
                "the token, or the key of its service account, has been revoked".to_owned(),
            ),
            ServiceError::Forbidden => ConsoleError::Forbidden(ServiceError::FORBIDDEN.into()),
            ServiceError::Refused(refusal) if refusal.class == RefusalClass::NotFound => {
                ConsoleError::NotFound(refusal.detail.into())
            }
            ServiceError::Refused(refusal) => ConsoleError::Conflict(refusal.detail.into()),
            ServiceError::Fault(Fault::Internal(message)) => ConsoleError::Internal(message),
            other => {
                tracing::debug!(error = %other, "console temporarily unavailable");
                ConsoleError::unavailable()
            }
        }
    }
}

impl ConsoleError {
    pub(super) fn unavailable() -> ConsoleError {
        ConsoleError::Unavailable(
            "the control plane is changing its leader; open a new console in a few seconds".to_owned(),
        )
    }

    pub(super) fn host_unreachable() -> ConsoleError {
        ConsoleError::Unavailable(
            "the instance's host is currently unreachable, although the instance may still be running; try again later"
                .to_owned(),
        )
    }

    pub(super) fn off(urn: &rempart_api::Urn) -> ConsoleError {
        ConsoleError::Conflict(format!("{urn} is off; start it first (its serial log is still available)"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_refusal_survives_relaying() {
        let message = || "why".to_owned();
        for refused in [
            ConsoleError::Token(message()),
            ConsoleError::Forbidden(message()),
            ConsoleError::NotFound(message()),
            ConsoleError::Conflict(message()),
            ConsoleError::TooMany(message()),
            ConsoleError::Internal(message()),
            ConsoleError::unavailable(),
        ] {
            assert_eq!(ConsoleError::from(Status::from(refused.clone())), refused);
        }
    }
}
