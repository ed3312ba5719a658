//! The leader's reports on workspace keys.

use rempart_api::{Timestamp, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::core::object::{KeyProblem, WrappedKey};

/// See [`super::Command::WorkspaceKey`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KeyCommand {
    /// The key, for the audit trail.
    pub urn: Urn,
    /// Uid of the key.
    pub uid: Uuid,
    /// The resource version on which the leader has acted.
    pub resource_version: u64,
    /// The result.
    pub event: KeyEvent,
}

/// A result of the leader's work on a workspace key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum KeyEvent {
    /// The key was created.
    Created(WrappedKey),
    /// A new version of its wrapping key has wrapped it.
    Rotated(WrappedKey),
    /// The work at the key service has failed, or has succeeded again.
    Checked(Option<KeyProblem>),
    /// The delay before the destruction ends at this time.
    Scheduled(Timestamp),
    /// The delay has ended. The leader destroys the wrapping key only once this is committed, so no cancellation can overtake it.
    Due,
    /// The wrapping key no longer exists.
    Destroyed,
    /// The key service has failed for so long that the key is forgotten, although its wrapping key may exist.
    Abandoned,
}

impl KeyEvent {
    /// Returns the action in the audit trail; `None` for an observation.
    pub const fn action(&self) -> Option<&'static str> {
        match self {
            KeyEvent::Created(_) => Some("key-created"),
            KeyEvent::Rotated(_) => Some("key-rotated"),
            KeyEvent::Destroyed => Some("key-destroyed"),
            KeyEvent::Abandoned => Some("key-abandoned"),
            KeyEvent::Checked(_) | KeyEvent::Scheduled(_) | KeyEvent::Due => None,
        }
    }
}
