//! Translates Rempart's errors and states into gRPC statuses, whose messages appear in the events of claims and pods.
//!
//! The code matters: after `Aborted` or `Unavailable`, the sidecars assume that the operation may have taken effect, and repeat it
//! even if its claim has been deleted meanwhile. After most other codes they assume that nothing was created.

use rempart_api::client::ClientError;
use rempart_api::{ErrorCode, Phase, ProblemType, ResourceView};
use tonic::{Code, Status};

use crate::workspace::{explain, noun};

/// Converts the error of a call to Rempart.
pub(super) trait IntoStatus<T> {
    fn into_status(self) -> Result<T, Status>;
}

impl<T> IntoStatus<T> for Result<T, ClientError> {
    fn into_status(self) -> Result<T, Status> {
        self.map_err(|error| {
            let code = error.problem().map_or(Code::Unavailable, |problem| code_of(&error, problem.class));
            Status::new(code, explain(&error))
        })
    }
}

fn code_of(error: &ClientError, class: ProblemType) -> Code {
    match (error.code(), class) {
        _ if error.is_transient() => Code::Unavailable,
        (Some(ErrorCode::QuotaExceeded | ErrorCode::BudgetExceeded), _) => Code::ResourceExhausted,
        (
            Some(
                ErrorCode::Migrating
                | ErrorCode::NotReleased
                | ErrorCode::BeingCopied
                | ErrorCode::AlreadyExists,
            ),
            _,
        ) => Code::Aborted,
        (_, ProblemType::PreconditionFailed) => Code::Aborted,
        (_, ProblemType::Unauthorized) => Code::Unauthenticated,
        (_, ProblemType::Forbidden) => Code::PermissionDenied,
        (_, ProblemType::InvalidRequest | ProblemType::ValidationError) => Code::InvalidArgument,
        // Never `NotFound`: Kubernetes can take that for a completed deletion, although only the workspace's name is wrong.
        (_, ProblemType::ResourceNotFound | ProblemType::ResourceConflict) => Code::FailedPrecondition,
        (_, ProblemType::InternalServerError) => Code::Unavailable,
    }
}

/// The current state of a resource.
pub(super) struct Condition {
    pub(super) state: Phase,
    /// The stable name of the reason; empty if there is none.
    pub(super) reason: String,
    /// Sentences with the resource, its state and the reason.
    pub(super) text: String,
}

pub(super) fn condition(resource: &ResourceView) -> Condition {
    let status: rempart_api::Status = resource.status_as().unwrap_or_default();
    let newest = status.conditions.first();
    let (kind, name) = (noun(&resource.metadata.kind), &resource.metadata.name);
    let message = newest.and_then(|condition| condition.message()).unwrap_or_default();
    Condition {
        state: status.state,
        reason: newest.and_then(|condition| condition.reason()).unwrap_or_default().to_owned(),
        text: format!("The {kind} {name} is in the state {}. {message}", status.state.name())
            .trim_end()
            .to_owned(),
    }
}
