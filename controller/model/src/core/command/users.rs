//! Commands about the credentials of user accounts. They hold digests, never secrets.

use rempart_api::Urn;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::core::object::StoredPasskey;

/// See [`super::Command::User`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UserCommand {
    /// The account.
    pub urn: Urn,
    /// The user's uid, as the caller has read it.
    pub uid: Uuid,
    /// The user's generation, as the caller has read it.
    pub generation: u32,
    /// The change.
    pub event: UserEvent,
}

/// A change to the credentials of an account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "camelCase", deny_unknown_fields)]
#[allow(missing_docs)] // The variants describe their fields.
pub enum UserEvent {
    /// An operator creates an invitation with this digest. With `reset`, all credentials are removed first.
    Invite { digest: String, reset: bool },
    /// The holder of the invitation with this digest registers the first passkey, and gets recovery codes with these digests.
    Accept { digest: String, passkey: StoredPasskey, recovery_codes: Vec<String> },
    /// The holder of the recovery code with this digest replaces all passkeys and recovery codes.
    Recover { digest: String, passkey: StoredPasskey, recovery_codes: Vec<String> },
    /// The signed-in user registers a passkey.
    AddPasskey(StoredPasskey),
    /// The signed-in user removes the passkey with this credential ID.
    RemovePasskey(String),
    /// The signed-in user gets recovery codes with these digests.
    ReplaceRecoveryCodes(Vec<String>),
}

impl UserEvent {
    /// Returns whether the event ends the account's sessions, by increasing its generation.
    pub fn ends_sessions(&self) -> bool {
        matches!(self, Self::Invite { reset: true, .. } | Self::Recover { .. } | Self::RemovePasskey(_))
    }

    /// Returns the event's name in the audit trail.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Invite { reset: false, .. } => "invite",
            Self::Invite { reset: true, .. } => "reset",
            Self::Accept { .. } => "accept-invitation",
            Self::Recover { .. } => "use-recovery-code",
            Self::AddPasskey(_) => "add-passkey",
            Self::RemovePasskey(_) => "remove-passkey",
            Self::ReplaceRecoveryCodes(_) => "replace-recovery-codes",
        }
    }
}
