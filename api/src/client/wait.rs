//! Waiting for a resource to reach a goal, with progress reports.
//!
//! The client watches the resource, and falls back to polling if the server is too old to support watches.
//!
//! The operation continues independently of the wait: nothing is undone when the wait ends early. A controller outage of up to a
//! minute does not end the wait.

use std::time::{Duration, Instant};

use super::{Client, ClientError, Event, Watch};
use crate::compute::PowerState;
use crate::image::{DownloadState, DownloadStatus};
use crate::{Phase, ResourceView, Status, Urn};

/// The state to wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The resource is fully provisioned.
    Active,
    /// Active, and the instance is on or off.
    Power(PowerState),
    /// The resource no longer exists.
    Gone,
}

/// The reason why the goal is not reached yet. Displays as a user-facing message: `pending. No host has room for it.`
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// The resource is in transition.
    State {
        /// Current state.
        state: Phase,
        /// Stable, machine-readable reason.
        reason: Option<String>,
        /// Human-readable reason.
        message: Option<String>,
    },
    /// Deletion is pending, and the resource's kind has no status.
    Going,
    /// No controller answers at the moment.
    NoAnswer,
}

/// The reason why the goal is unreachable without intervention. Displays as the rest of a sentence whose subject is the resource:
/// `has failed: its image is broken`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// The resource has failed, with a human-readable cause.
    Failed(String),
    /// The resource waits for the key of a volume. The text says how to supply it.
    VolumeLocked(String),
    /// The resource cannot be removed, with a human-readable cause.
    NotRemoved(String),
    /// The guest shut down or crashed, with a human-readable cause.
    NotOn(String),
    /// The resource is being deleted.
    BeingDeleted,
    /// The resource has been deleted.
    Deleted,
}

/// The error of a wait that did not reach its goal.
#[derive(Debug, thiserror::Error)]
pub enum WaitError {
    /// The goal is unreachable without intervention.
    #[error("{urn} {by}")]
    Blocked {
        /// The awaited resource.
        urn: Urn,
        /// The cause.
        by: Obstacle,
    },
    /// The timeout expired. The operation continues.
    #[error("timed out waiting for {urn} after {} s: {progress}", .waited.as_secs())]
    TimedOut {
        /// The awaited resource.
        urn: Urn,
        /// Time spent waiting.
        waited: Duration,
        /// Last observed progress.
        progress: Progress,
    },
    /// The resource could not be read.
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// Longest controller outage that a wait tolerates.
const MAX_OUTAGE: Duration = Duration::from_secs(60);

/// Maximum polling interval.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Client {
    /// Waits up to `timeout` for a resource to reach `goal`, and returns the resource, or `None` if it is gone. Calls `progress`
    /// after each check that finds the goal not reached yet.
    ///
    /// The first check always runs to completion, however short `timeout` is.
    ///
    /// # Errors
    /// When the goal is unreachable, the timeout expires, or the resource cannot be read.
    pub async fn wait_until(
        &self,
        urn: &Urn,
        goal: Goal,
        timeout: Option<Duration>,
        mut progress: impl FnMut(&Progress),
    ) -> Result<Option<ResourceView>, WaitError> {
        let start = Instant::now();
        let mut answered = start;
        let mut observer = Observer {
            client: self,
            urn,
            by: ObserveMode::Watching(Box::new(self.watch(std::slice::from_ref(urn), None))),
        };
        let mut found = observer.fetch().await;
        loop {
            let now = match found {
                Ok(view) => {
                    answered = Instant::now();
                    match evaluate(view.as_ref(), goal) {
                        Ok(None) => return Ok(view),
                        Ok(Some(now)) => now,
                        Err(blocker) => return Err(WaitError::Blocked { urn: urn.clone(), by: blocker }),
                    }
                }
                Err(error) if error.is_transient() && answered.elapsed() < MAX_OUTAGE => Progress::NoAnswer,
                Err(error) => return Err(error.into()),
            };
            progress(&now);
            let waited = start.elapsed();
            let left = timeout.map_or(Duration::MAX, |timeout| timeout.saturating_sub(waited));
            if left.is_zero() {
                return Err(WaitError::TimedOut { urn: urn.clone(), waited, progress: now });
            }
            // The cap is effectively infinite.
            let left = left.min(Duration::from_secs(u64::from(u32::MAX)));
            found = match tokio::time::timeout(left, observer.next()).await {
                Ok(found) => found,
                Err(_) => {
                    return Err(WaitError::TimedOut {
                        urn: urn.clone(),
                        waited: start.elapsed(),
                        progress: now,
                    });
                }
            };
        }
    }
}

/// A source of successive states of a resource, by watch or by polling.
struct Observer<'a> {
    client: &'a Client,
    urn: &'a Urn,
    by: ObserveMode,
}

enum ObserveMode {
    Watching(Box<Watch>),
    /// Polling, with the delay before the next request.
    Asking(Duration),
}

type Observation = Result<Option<ResourceView>, ClientError>;

impl Observer<'_> {
    async fn fetch(&self) -> Observation {
        match self.client.get(self.urn).await {
            Ok(view) => Ok(Some(view)),
            Err(error) if error.status() == Some(404) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the resource's state after the next event or poll.
    async fn next(&mut self) -> Observation {
        loop {
            match &mut self.by {
                ObserveMode::Watching(watch) => match latest(watch).await {
                    Err(error) if !can_be_watched(&error) => {
                        self.by = ObserveMode::Asking(Duration::from_millis(100))
                    }
                    found => return found,
                },
                ObserveMode::Asking(pause) => {
                    tokio::time::sleep(*pause).await;
                    *pause = (*pause * 3 / 2).min(MAX_POLL_INTERVAL);
                    return self.fetch().await;
                }
            }
        }
    }
}

/// Returns the next state reported by a watch of a single resource.
async fn latest(watch: &mut Watch) -> Observation {
    let mut was_reset = false;
    loop {
        match watch.next().await? {
            Event::Reset => was_reset = true,
            Event::Changed(view) => return Ok(Some(*view)),
            Event::Gone(_) => return Ok(None),
            Event::Current(_) if was_reset => return Ok(None),
            Event::Current(_) => {}
        }
    }
}

/// Returns false if `error` calls for polling instead: a proxy blocks the route, or the caller has too
/// many watches.
fn can_be_watched(error: &ClientError) -> bool {
    match error {
        ClientError::Unexpected { status, .. } => *status >= 500,
        other => !matches!(other.status(), Some(404 | 405 | 406 | 429)),
    }
}

/// Returns the progress towards `goal`, or `None` if it is reached.
fn evaluate(view: Option<&ResourceView>, goal: Goal) -> Result<Option<Progress>, Obstacle> {
    let Some(view) = view else {
        return if goal == Goal::Gone { Ok(None) } else { Err(Obstacle::Deleted) };
    };
    let Ok(status) = view.status_as::<Status>() else {
        // A resource of a kind without a status is ready as soon as it exists.
        return Ok((goal == Goal::Gone).then_some(Progress::Going));
    };
    let newest = status.conditions.first();
    let reason = newest.and_then(|condition| condition.reason()).map(str::to_owned);
    let message = newest.and_then(|condition| condition.message()).map(str::to_owned);
    let why = || message.clone().unwrap_or_default();
    let power = view.status.as_ref().and_then(|status| status.get("powerState"));
    let is_in_state = |wanted: PowerState| power == serde_json::to_value(wanted).ok().as_ref();
    let download = view
        .status
        .as_ref()
        .and_then(|status| serde_json::from_value::<DownloadStatus>(status.get("download")?.clone()).ok());
    let download = download.map(|download| (download.state, download.since));
    match (goal, status.state) {
        // A guest can power off without the keys of its volumes.
        (Goal::Power(PowerState::Off), Phase::Error) if reason.as_deref() == Some("VolumeLocked") => {
            return Ok((!is_in_state(PowerState::Off)).then_some(Progress::State {
                state: status.state,
                reason,
                message,
            }));
        }
        (Goal::Gone, Phase::Error) => return Err(Obstacle::NotRemoved(why())),
        // A workspace key stays for weeks, so that its destruction can be cancelled.
        (Goal::Gone, _) if reason.as_deref() == Some("AwaitingDestruction") => return Ok(None),
        (Goal::Gone, _) => {}
        (_, Phase::Error) if reason.as_deref() == Some("VolumeLocked") => {
            return Err(Obstacle::VolumeLocked(why()));
        }
        (_, Phase::Error) => return Err(Obstacle::Failed(why())),
        (_, Phase::Deleting) => return Err(Obstacle::BeingDeleted),
        // An image stays active while it gets new content. A failure counts only if it follows the latest change.
        (Goal::Active, Phase::Active)
            if download.is_some_and(|(state, _)| state == DownloadState::Running) => {}
        (Goal::Active, Phase::Active)
            if download.is_some_and(|(state, since)| {
                state == DownloadState::Failed && Some(since) >= view.metadata.last_modified_at
            }) =>
        {
            return Err(Obstacle::Failed(why()));
        }
        // A model endpoint is active again after the rollback of a failed change.
        (Goal::Active, Phase::Active) => {
            let rollback = view.status.as_ref().and_then(|status| status["rollbackReason"].as_str());
            return rollback.map_or(Ok(None), |reason| Err(Obstacle::Failed(reason.to_owned())));
        }
        (Goal::Power(wanted), Phase::Active) => {
            if is_in_state(wanted) {
                return Ok(None);
            }
            if matches!(reason.as_deref(), Some("GuestCrashed" | "GuestShutdown")) {
                return Err(Obstacle::NotOn(why()));
            }
        }
        _ => {}
    }
    Ok(Some(Progress::State { state: status.state, reason, message }))
}

impl std::fmt::Display for Progress {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Progress::State { state, message: Some(message), .. } if !message.is_empty() => {
                write!(to, "{}. {message}", state.name())
            }
            Progress::State { state, .. } => to.write_str(state.name()),
            Progress::Going => to.write_str("deleting"),
            Progress::NoAnswer => to.write_str("no controller is reachable; retrying"),
        }
    }
}

impl std::fmt::Display for Obstacle {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Obstacle::Failed(why) => write!(to, "has failed: {why}"),
            Obstacle::VolumeLocked(why) => write!(to, "continues once a volume is unlocked. {why}"),
            Obstacle::NotRemoved(why) => write!(to, "cannot be removed: {why}"),
            Obstacle::NotOn(why) => write!(to, "did not stay powered on: {why}"),
            Obstacle::BeingDeleted => to.write_str("is being deleted"),
            Obstacle::Deleted => to.write_str("was deleted in the meantime"),
        }
    }
}

#[cfg(test)]
mod tests;
