//! Console errors, shared by the leader's response and the caller's HTTP status.

use rempart_model::{Message, RefusalClass, message};
use tonic::{Code, Status};

use crate::service::{Fault, ServiceError};

/// The reason a console was not opened. Messages are for the caller, with cause and next step.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConsoleError {
    /// The token is missing, invalid or no longer valid.
    #[error("{0}")]
    Token(Message),
    /// The caller lacks permission, or the token is for another console.
    #[error("{0}")]
    Forbidden(Message),
    /// There is no such instance.
    #[error("{0}")]
    NotFound(Message),
    /// The instance is off, or has too many consoles.
    #[error("{0}")]
    Conflict(Message),
    /// The caller has too many consoles.
    #[error("{0}")]
    TooMany(Message),
    /// The host, or the leader, cannot be reached just now.
    #[error("{0}")]
    Unavailable(Message),
    /// An internal bug; the message is for the log.
    #[error("{0}")]
    Internal(String),
}

impl From<ConsoleError> for Status {
    fn from(refused: ConsoleError) -> Status {
        let (code, why) = match refused {
            ConsoleError::Token(why) => (Code::Unauthenticated, why),
            ConsoleError::Forbidden(why) => (Code::PermissionDenied, why),
            ConsoleError::NotFound(why) => (Code::NotFound, why),
            ConsoleError::Conflict(why) => (Code::FailedPrecondition, why),
            ConsoleError::TooMany(why) => (Code::ResourceExhausted, why),
            ConsoleError::Unavailable(why) => (Code::Unavailable, why),
            ConsoleError::Internal(why) => return Status::internal(why),
        };
        Status::with_details(code, why.as_str(), serde_json::json!(why.id()).to_string().into())
    }
}

impl From<Status> for ConsoleError {
    fn from(status: Status) -> ConsoleError {
        let message =
            Message::with_id(status.message().into(), serde_json::from_slice(status.details()).ok());
        match status.code() {
            Code::Unauthenticated => ConsoleError::Token(message),
            Code::PermissionDenied => ConsoleError::Forbidden(message),
            Code::NotFound => ConsoleError::NotFound(message),
            Code::FailedPrecondition => ConsoleError::Conflict(message),
            Code::ResourceExhausted => ConsoleError::TooMany(message),
            Code::Internal => ConsoleError::Internal(message.into()),
            _ => ConsoleError::unavailable(),
        }
    }
}

impl From<ServiceError> for ConsoleError {
    fn from(error: ServiceError) -> ConsoleError {
        match error {
            ServiceError::Revoked => {
                ConsoleError::Token("the token, or the key of its service account, has been revoked".into())
            }
            ServiceError::Forbidden => ConsoleError::Forbidden(ServiceError::FORBIDDEN),
            ServiceError::Refused(refusal) if refusal.class == RefusalClass::NotFound => {
                ConsoleError::NotFound(refusal.detail)
            }
            ServiceError::Refused(refusal)
                if refusal.code == Some(rempart_api::ErrorCode::SecondFactorRequired) =>
            {
                ConsoleError::Forbidden(refusal.detail)
            }
            ServiceError::Refused(refusal) => ConsoleError::Conflict(refusal.detail),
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
        ConsoleError::Unavailable(message!(
            "console.election-in-progress",
            "the control plane is changing its leader; open a new console in a few seconds"
        ))
    }

    pub(super) fn host_unreachable() -> ConsoleError {
        ConsoleError::Unavailable(message!(
            "console.host-unreachable",
            "the instance's host is currently unreachable, although the instance may still be running; try again later"
        ))
    }

    pub(super) fn off(urn: &rempart_api::Urn) -> ConsoleError {
        ConsoleError::Conflict(message!(
            "console.instance-off",
            "{urn} is off; start it first (its serial log is still available)"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_refusal_survives_relaying() {
        let message = || Message::from("why");
        for refused in [
            ConsoleError::Token(message()),
            ConsoleError::Forbidden(message()),
            ConsoleError::NotFound(message()),
            ConsoleError::Conflict(message()),
            ConsoleError::TooMany(message()),
            ConsoleError::Internal(message().into()),
            ConsoleError::unavailable(),
        ] {
            assert_eq!(ConsoleError::from(Status::from(refused.clone())), refused);
        }
        let relayed = ConsoleError::from(Status::from(ConsoleError::from(ServiceError::Forbidden)));
        assert!(matches!(relayed, ConsoleError::Forbidden(why) if why.id() == ServiceError::FORBIDDEN.id()));
    }
}
