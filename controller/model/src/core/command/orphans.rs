//! Operator commands for orphans: objects on a host that have no resource.

use rempart_api::Urn;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// See [`super::Command::Orphan`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OrphanCommand {
    /// Name of the host.
    pub host: String,
    /// Uid of the orphan; no resource may have it.
    pub uid: Uuid,
    /// The requested action.
    pub action: OrphanAction,
}

/// An action that a host performs on an orphan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum OrphanAction {
    /// Moves its files to quarantine and undefines its domain, which must be off.
    Quarantine,
    /// Deletes the quarantined files.
    Remove,
}

impl OrphanAction {
    /// Returns the action's name.
    pub const fn name(self) -> &'static str {
        match self {
            OrphanAction::Quarantine => "quarantine",
            OrphanAction::Remove => "remove",
        }
    }
}

/// See [`super::Command::Release`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReleaseCommand {
    /// Name of the host it is bound to.
    pub host: String,
    /// Uid of the object.
    pub uid: Uuid,
}

/// See [`super::Command::Adopt`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AdoptCommand {
    /// Name of the host.
    pub host: String,
    /// Uid of the orphan; no resource may have it.
    pub uid: Uuid,
    /// The URN to adopt it under. Defaults to its former URN.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub urn: Option<Urn>,
    /// The uid to use if its workspace must be recreated too.
    pub workspace_uid: Uuid,
}
