//! Waiting until a resource is as it should be, and telling meanwhile why it is not yet.
//!
//! It watches the resource. A server that cannot do that (an older one) is asked again and again.
//!
//! What is waited for goes on without the one who waits: nothing is undone when the wait ends early. Controllers that are away for
//! up to a minute do not end it.

use std::time::{Duration, Instant};

use super::{Client, ClientError, Event, Watch};
use crate::compute::PowerState;
use crate::{Phase, ResourceView, Status, Urn};

/// What is waited for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// Everything asked for is there.
    Active,
    /// Active, and the instance is on or off.
    Power(PowerState),
    /// It does not exist any more.
    Gone,
}

/// Why the goal is not reached yet. As text it is for people: `pending. No host has room for it.`
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// It is on its way.
    State {
        /// Its state.
        state: Phase,
        /// Why, as a stable word.
        reason: Option<String>,
        /// Why, for people.
        message: Option<String>,
    },
    /// It is to go, and of a kind that has no states.
    Going,
    /// No controller answers at the moment.
    NoAnswer,
}

/// Why the goal will not be reached, unless somebody does something. As text it continues a sentence that begins with the
/// resource: `has failed: its image is broken`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Obstacle {
    /// It has failed; why, for people.
    Failed(String),
    /// It cannot be removed; why, for people.
    NotRemoved(String),
    /// Its guest ended by itself; how, for people.
    NotOn(String),
    /// Somebody has asked it to go.
    BeingDeleted,
    /// It has gone.
    Deleted,
}

/// Why a wait ended without its goal.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WaitError {
    /// It will not get there by itself.
    #[error("{urn} {by}")]
    Blocked {
        /// Which resource.
        urn: Urn,
        /// Why not.
        by: Obstacle,
    },
    /// It took longer than the caller wanted to wait. It goes on.
    #[error("{urn} is not there yet after {} s: {progress}", .waited.as_secs())]
    TimedOut {
        /// Which resource.
        urn: Urn,
        /// How long was waited.
        waited: Duration,
        /// How it stood at last.
        progress: Progress,
    },
    /// It could not be read.
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// How long no controller may answer.
const AWAY: Duration = Duration::from_secs(60);

/// The longest pause between two looks.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

impl Client {
    /// Waits until a resource has reached `goal`, for `timeout` at most: the resource as it is then, or `None` if it is gone.
    /// `progress` hears after each look why it is not there yet.
    ///
    /// It looks once at least, and that look is waited for, however short `timeout` is.
    ///
    /// # Errors
    /// When it is clear that the goal will not be reached, when the time is up, or when the resource cannot be read.
    pub async fn wait_until(
        &self,
        urn: &Urn,
        goal: Goal,
        timeout: Option<Duration>,
        mut progress: impl FnMut(&Progress),
    ) -> Result<Option<ResourceView>, WaitError> {
        let start = Instant::now();
        let mut answered = start;
        let mut looks = Looks {
            client: self,
            urn,
            by: By::Watching(Box::new(self.watch(std::slice::from_ref(urn), None))),
        };
        let mut found = looks.ask().await;
        loop {
            let now = match found {
                Ok(view) => {
                    answered = Instant::now();
                    match judge(view.as_ref(), goal) {
                        Ok(None) => return Ok(view),
                        Ok(Some(now)) => now,
                        Err(by) => return Err(WaitError::Blocked { urn: urn.clone(), by }),
                    }
                }
                Err(error) if error.is_transient() && answered.elapsed() < AWAY => Progress::NoAnswer,
                Err(error) => return Err(error.into()),
            };
            progress(&now);
            let waited = start.elapsed();
            let left = timeout.map_or(Duration::MAX, |timeout| timeout.saturating_sub(waited));
            if left.is_zero() {
                return Err(WaitError::TimedOut { urn: urn.clone(), waited, progress: now });
            }
            // Longer than anybody waits.
            let left = left.min(Duration::from_secs(u64::from(u32::MAX)));
            found = match tokio::time::timeout(left, looks.next()).await {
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

/// How a resource is, again and again.
struct Looks<'a> {
    client: &'a Client,
    urn: &'a Urn,
    by: By,
}

enum By {
    Watching(Box<Watch>),
    /// With this pause before the next question.
    Asking(Duration),
}

type Found = Result<Option<ResourceView>, ClientError>;

impl Looks<'_> {
    async fn ask(&self) -> Found {
        match self.client.get(self.urn).await {
            Ok(view) => Ok(Some(view)),
            Err(error) if error.status() == Some(404) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// How it is once there is something to hear of it.
    async fn next(&mut self) -> Found {
        loop {
            match &mut self.by {
                By::Watching(watch) => match latest(watch).await {
                    Err(error) if !can_be_watched(&error) => self.by = By::Asking(Duration::from_millis(100)),
                    found => return found,
                },
                By::Asking(pause) => {
                    tokio::time::sleep(*pause).await;
                    *pause = (*pause * 3 / 2).min(LONGEST_PAUSE);
                    return self.ask().await;
                }
            }
        }
    }
}

/// What a watch of one resource tells next.
async fn latest(watch: &mut Watch) -> Found {
    let mut everything = false;
    loop {
        match watch.next().await? {
            Event::Reset => everything = true,
            Event::Changed(view) => return Ok(Some(*view)),
            Event::Gone(_) => return Ok(None),
            Event::Current(_) if everything => return Ok(None),
            Event::Current(_) => {}
        }
    }
}

/// An older server has no such path, something between may not let it through, and a caller may have too many watches.
fn can_be_watched(error: &ClientError) -> bool {
    match error {
        ClientError::Unexpected { status, .. } => *status >= 500,
        other => !matches!(other.status(), Some(404 | 405 | 406 | 429)),
    }
}

/// What is missing to `goal`; nothing if it is reached.
fn judge(view: Option<&ResourceView>, goal: Goal) -> Result<Option<Progress>, Obstacle> {
    let Some(view) = view else {
        return if goal == Goal::Gone { Ok(None) } else { Err(Obstacle::Deleted) };
    };
    let Ok(status) = view.status_as::<Status>() else {
        // Kinds without a status are there once they are there.
        return Ok((goal == Goal::Gone).then_some(Progress::Going));
    };
    let newest = status.conditions.first();
    let reason = newest.and_then(|condition| condition.reason()).map(str::to_owned);
    let message = newest.and_then(|condition| condition.message()).map(str::to_owned);
    let why = || message.clone().unwrap_or_default();
    let power = view.status.as_ref().and_then(|status| status.get("powerState"));
    let has = |wanted: PowerState| power == serde_json::to_value(wanted).ok().as_ref();
    match (goal, status.state) {
        // A guest goes off without the keys of its volumes.
        (Goal::Power(PowerState::Off), Phase::Error) if reason.as_deref() == Some("VolumeLocked") => {
            return Ok((!has(PowerState::Off)).then_some(Progress::State {
                state: status.state,
                reason,
                message,
            }));
        }
        (Goal::Gone, Phase::Error) => return Err(Obstacle::NotRemoved(why())),
        (Goal::Gone, _) => {}
        (_, Phase::Error) => return Err(Obstacle::Failed(why())),
        (_, Phase::Deleting) => return Err(Obstacle::BeingDeleted),
        (Goal::Active, Phase::Active) => return Ok(None),
        (Goal::Power(wanted), Phase::Active) => {
            if has(wanted) {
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
            Progress::Going => to.write_str("going"),
            Progress::NoAnswer => to.write_str("no controller answers; still trying"),
        }
    }
}

impl std::fmt::Display for Obstacle {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Obstacle::Failed(why) => write!(to, "has failed: {why}"),
            Obstacle::NotRemoved(why) => write!(to, "cannot be removed: {why}"),
            Obstacle::NotOn(why) => write!(to, "did not stay on: {why}"),
            Obstacle::BeingDeleted => to.write_str("is being deleted"),
            Obstacle::Deleted => to.write_str("was deleted meanwhile"),
        }
    }
}

#[cfg(test)]
mod tests;
