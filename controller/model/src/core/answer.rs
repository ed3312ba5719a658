//! The result of a log entry, and the compact form that the request window stores for retries.

use std::sync::Arc;

use rempart_api::Urn;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::object::Object;
use super::refusal::Refusal;
use super::state::State;

/// The replicated answer to a command.
pub type Outcome = Result<Answer, Refusal>;

/// The result of an accepted command.
#[derive(Debug, Clone, PartialEq)]
pub enum Answer {
    /// A PUT was accepted.
    Put {
        /// The resource did not exist before.
        created: bool,
        /// The resource as this very PUT left it.
        object: Arc<Object>,
    },
    /// A delete or an action was accepted.
    Accepted,
    /// A command of the control plane itself was applied.
    Done,
}

/// An answer as the request window keeps it, so that a retry across a change of leader gets it again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RecordedAnswer {
    /// See [`Answer::Put`]. The object itself is read from the State when asked again.
    Put {
        /// See [`Answer::Put`].
        created: bool,
        /// The resource's URN.
        urn: Urn,
        /// The resource's uid.
        uid: Uuid,
    },
    /// See [`Answer::Accepted`].
    Accepted,
    /// The command was refused.
    Refused(#[serde(serialize_with = "write_without_id")] Refusal),
}

/// Only the text of a message is kept and stored, so ids need no cluster version.
fn without_id(refusal: &Refusal) -> Refusal {
    Refusal { detail: refusal.detail.as_str().into(), ..refusal.clone() }
}

fn write_without_id<S: serde::Serializer>(refusal: &Refusal, serializer: S) -> Result<S::Ok, S::Error> {
    without_id(refusal).serialize(serializer)
}

impl RecordedAnswer {
    pub(crate) fn of(outcome: &Outcome) -> Option<RecordedAnswer> {
        match outcome {
            Ok(Answer::Put { created, object }) => {
                Some(RecordedAnswer::Put { created: *created, urn: object.urn.clone(), uid: object.uid })
            }
            Ok(Answer::Accepted) => Some(RecordedAnswer::Accepted),
            Ok(Answer::Done) => None,
            Err(refusal) => Some(RecordedAnswer::Refused(without_id(refusal))),
        }
    }
}

impl State {
    /// Rebuilds the outcome from a recorded answer.
    pub(crate) fn replay_answer(&self, recorded: &RecordedAnswer) -> Outcome {
        match recorded {
            RecordedAnswer::Accepted => Ok(Answer::Accepted),
            RecordedAnswer::Refused(refusal) => Err(refusal.clone()),
            RecordedAnswer::Put { created, urn, uid } => match self.get(urn) {
                Some(object) if object.uid == *uid => {
                    Ok(Answer::Put { created: *created, object: object.clone() })
                }
                _ => Err(Refusal::conflict(message!(
                    "resource.deleted-since-write",
                    "{urn} was written by this request and has been deleted since"
                ))),
            },
        }
    }
}
