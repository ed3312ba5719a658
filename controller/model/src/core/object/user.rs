//! The stored credentials of a user account. None of them is a secret: they are public keys and digests.

use rempart_api::Timestamp;
use rempart_api::user::AccountReset;
use serde::{Deserialize, Serialize};

/// Internal state of a user account.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UserDetail {
    /// Increases whenever the account's sessions must end.
    pub generation: u32,
    /// The passkeys with their times of registration, oldest first.
    pub passkeys: Vec<(StoredPasskey, Timestamp)>,
    /// The digests of the unused recovery codes.
    pub recovery_codes: Vec<String>,
    /// The digest of the open invitation's secret, and the time of its creation.
    pub invitation: Option<(String, Timestamp)>,
    /// The latest resets, oldest first.
    pub resets: Vec<AccountReset>,
    /// Time at which a recovery code was last used.
    pub recovered_at: Option<Timestamp>,
    /// The uid of the tenant whose invitation created the account.
    pub invited_by: Option<uuid::Uuid>,
}

/// A passkey that a controller has verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StoredPasskey {
    /// The credential ID, in base64url.
    pub id: String,
    /// The name that the user gave it.
    pub name: String,
    /// The public key and its properties, as JSON that only the controller's `auth` module reads.
    pub credential: String,
}
