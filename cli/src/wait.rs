//! Waiting for a resource to reach a goal, with progress on the screen.

use std::time::Duration;

pub(crate) use rempart_api::client::Goal;
use rempart_api::client::WaitError;
use rempart_api::{ResourceView, Urn};

use crate::args::WaitOptions;
use crate::failure::{Exit, Failure, Result};
use crate::session::{Session, full_name};

const CONTINUES: &str = "The operation continues in the background";

/// Removes the advice to follow an operation, for a caller that cancels it after a timeout.
pub(crate) fn cancelled(mut failure: Failure) -> Failure {
    failure.text.truncate(failure.text.rfind(&format!(". {CONTINUES}")).unwrap_or(failure.text.len()));
    failure
}

/// Waits for `goal`, and returns the resource unless it is gone.
pub(crate) async fn until(
    session: &Session<'_>,
    urn: &Urn,
    goal: Goal,
    wait_options: WaitOptions,
) -> Result<Option<ResourceView>> {
    let work = session.screen.progress(&full_name(urn));
    let timeout = wait_options.timeout.map(Duration::from_secs);
    let waited = session.client.wait_until(urn, goal, timeout, |now| work.set_status(&now.to_string())).await;
    waited.map_err(|error| match error {
        WaitError::Client(error) => session.failure("get", urn, &error),
        WaitError::Blocked { by, .. } => Failure::failed(format!("{} {by}", full_name(urn))),
        WaitError::TimedOut { waited, progress, .. } => {
            let wanted = if matches!(goal, Goal::Gone) { "deleted" } else { "ready" };
            let message =
                format!("{} is not {wanted} yet after {} s: {progress}", full_name(urn), waited.as_secs());
            let kind = crate::kinds::word(urn.kind());
            Failure::new(Exit::Unreachable, message)
                .next(format!("{CONTINUES}; check progress with rempart explain {kind} {}", urn.name()))
        }
        other => Failure::failed(other.to_string()),
    })
}
