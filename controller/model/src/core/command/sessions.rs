//! Commands about the sessions of the entry's actor.

use rempart_api::session::SessionSpec;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::TokenUse;
use crate::core::object::Proof;

/// See [`super::Command::Session`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "camelCase", deny_unknown_fields)]
pub enum SessionCommand {
    /// Starts a session.
    Start(Box<NewSession>),
    /// Ends a session, and those that its links have started.
    End(Uuid),
    /// Ends all sessions except this one.
    EndOthers(Option<Uuid>),
}

/// A session whose credential a controller has verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewSession {
    /// The session ID, which is also the uid of its object.
    pub id: Uuid,
    /// The session's subject, client and expiry time.
    pub spec: SessionSpec,
    /// The credential that starts it, which may be another session.
    pub proof: Proof,
    /// Whether the user has just presented a passkey, or returned from an identity provider.
    pub is_direct: bool,
    /// The link, ceremony or login that it uses up.
    pub token: Option<TokenUse>,
    /// The session whose cookie it overwrites. That one ends, because the browser could no longer sign out of it.
    pub replaces: Option<Uuid>,
}
