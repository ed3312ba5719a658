//! Waiting for a resource to reach a goal, with progress on the screen.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

pub(crate) use rempart_api::client::Goal;
use rempart_api::client::WaitError;
use rempart_api::{ResourceView, Urn};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;

const CONTINUES: &str = "The operation continues in the background";

/// Longest controller outage that [`poll`] tolerates without a timeout.
const MAX_OUTAGE: Duration = Duration::from_secs(60);

/// Longest interval between the checks of [`poll`].
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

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
            let kind = crate::plumbing::kinds::word(urn.kind());
            Failure::new(Exit::Unreachable, message)
                .next(format!("{CONTINUES}; check progress with rempart explain {kind} {}", urn.name()))
        }
    })
}

/// Reads a load balancer or NAT gateway, after up to a second in which the leader normally gives it a host.
pub(crate) async fn for_service_host(session: &Session<'_>, urn: &Urn) -> Result<ResourceView> {
    let start = Instant::now();
    loop {
        let view = session.get(urn).await?;
        let reason = view.status.as_ref().and_then(|status| status["conditions"][0]["reason"].as_str());
        if !matches!(reason, Some("AwaitingHost" | "PublicIpUnreachable"))
            || start.elapsed() >= Duration::from_secs(1)
        {
            return Ok(view);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Repeats `check` until it has a result, and shows its progress under `label`. For conditions that are not a [`Goal`].
///
/// Transient failures are retried until the timeout, which is in seconds, or for a minute if there is none.
pub(crate) async fn poll<T>(
    session: &Session<'_>,
    label: &str,
    timeout: Option<u64>,
    check: impl AsyncFn() -> Result<ControlFlow<T, String>>,
) -> Result<T> {
    let work = session.screen.progress(label);
    let start = Instant::now();
    let (mut answered, mut pause) = (start, Duration::from_millis(100));
    loop {
        let progress = match check().await {
            Ok(ControlFlow::Break(result)) => return Ok(result),
            Ok(ControlFlow::Continue(progress)) => {
                answered = Instant::now();
                progress
            }
            Err(failure)
                if failure.is_transient() && (timeout.is_some() || answered.elapsed() < MAX_OUTAGE) =>
            {
                rempart_api::client::Progress::NoAnswer.to_string()
            }
            Err(failure) => return Err(failure),
        };
        work.set_status(&progress);
        let waited = start.elapsed().as_secs();
        if timeout.is_some_and(|timeout| waited >= timeout) {
            let message = format!("timed out after {waited} s; {label}: {}", sanitise(&progress));
            return Err(Failure::new(Exit::Unreachable, message));
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 3 / 2).min(MAX_POLL_INTERVAL);
    }
}

/// Returns the failure for a status that this version of the program cannot decode.
pub(crate) fn unreadable_status(view: &ResourceView, error: &serde_json::Error) -> Failure {
    let message = format!("cannot read the status of {:?}: {error}", view.metadata.name);
    Failure::failed(sanitise(&message)).next("Use a version of this program that matches the server")
}

/// The options of commands that wait for completion.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct WaitOptions {
    /// Do not wait for completion
    #[arg(long)]
    pub(crate) no_wait: bool,
    /// Maximum time to wait (default: no limit)
    #[arg(long, value_name = "SECONDS", value_parser = super::argument::seconds)]
    pub(crate) timeout: Option<u64>,
}
