//! Built-in user accounts, which sign in to the web console with passkeys.
//!
//! An operator creates an account and sends its invitation link. From then on only the user can add credentials, unless an operator resets
//! the account, which removes all of them and stays on its record.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::tenancy::Quota;
use crate::{Status, Timestamp};

/// The start of every account's subject: the account `alice` is `user:alice` in role assignments.
pub const SUBJECT_PREFIX: &str = "user:";

/// Path for creating an account's invitation link. Operators only.
pub const INVITATION: &str = "/providers/rempart.identity/v1/users/{name}/invitation";
/// Path of the ceremonies: GET tells whether passkeys work here, and POST begins one.
pub const CEREMONIES: &str = "/session/ceremonies";
/// Path that finishes a ceremony, and starts a session.
pub const PASSKEYS: &str = "/session/passkeys";
/// Path for changes to the signed-in user's credentials.
pub const CREDENTIALS: &str = "/session/credentials";
/// Path that begins the ceremony with which a signed-in user [confirms](Confirmed) a request.
pub const CONFIRMATIONS: &str = "/session/confirmations";
/// Path that creates an account, its tenant and its invitation link, all or none. Operators only.
pub const ONBOARDING: &str = "/providers/rempart.identity/v1/onboarding";

/// A built-in user account. It has no permissions until a tenant names its subject, `user:NAME`.
#[field_rules]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UserSpec {
    /// The person's name; 1..128 characters.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(length(min = 1, max = 128))]
    pub display_name: Option<String>,
}

/// Status of an account, which operators and the user can read.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UserStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The subject of the account.
    pub subject: String,
    /// The passkeys, oldest first. There are none until the invitation is accepted.
    pub passkeys: Vec<PasskeyInfo>,
    /// Number of unused recovery codes.
    pub recovery_codes: u32,
    /// Expiry of the open invitation.
    pub invitation_expires_at: Option<Timestamp>,
    /// The latest ten resets by operators, oldest first.
    pub resets: Vec<AccountReset>,
    /// Time at which a recovery code was last used.
    pub recovered_at: Option<Timestamp>,
    /// Time at which the account was restored from a backup of the control plane, which undid any later change to its credentials.
    pub restored_at: Option<Timestamp>,
    /// The tenant whose invitation created the account.
    pub invited_by: Option<String>,
}

/// A passkey of an account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PasskeyInfo {
    /// The credential ID, in base64url.
    pub id: String,
    /// The name that the user gave it.
    pub name: String,
    /// Time of its registration.
    pub created_at: Timestamp,
}

/// The removal of all credentials of an account by an operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccountReset {
    /// Time of the reset.
    pub at: Timestamp,
    /// Subject of the operator.
    pub by: String,
}

/// Request body of [`INVITATION`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Invite {
    /// Required if the account has passkeys. Removes them and the recovery codes, and ends all sessions.
    pub reset: bool,
}

/// The response to a GET of [`CEREMONIES`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PasskeySupport {
    /// The origin at which passkeys work; absent if the installation has no host name with HTTPS.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub origin: Option<String>,
}

/// The request that begins a WebAuthn ceremony.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "purpose", rename_all = "kebab-case")]
pub enum BeginCeremony {
    /// Signs in with a passkey.
    SignIn,
    /// Registers a passkey with the secret of an invitation, or with a recovery code. It replaces all earlier credentials.
    Register {
        /// Name of the account.
        user: String,
        /// The secret or the code.
        secret: String,
    },
    /// Registers another passkey for the signed-in user. It needs a confirmation.
    AddPasskey,
}

/// A ceremony that has begun. It is valid for five minutes.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Ceremony {
    /// The `publicKey` options for the browser's `navigator.credentials`, with binary values in base64url.
    pub options: Value,
    /// The token that finishes the ceremony.
    pub token: String,
}

/// The request that finishes a ceremony.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct FinishCeremony {
    /// The ceremony's token.
    pub token: String,
    /// The browser's credential, with binary values in base64url.
    pub credential: Value,
    /// A name for a new passkey; 1..64 characters.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub name: Option<String>,
}

/// A change to the credentials of the signed-in user. It needs a confirmation.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum ChangeCredentials {
    /// Removes a passkey other than the last one, and ends the user's other sessions.
    RemovePasskey {
        /// Its credential ID.
        id: String,
    },
    /// Replaces all recovery codes.
    ReplaceRecoveryCodes,
}

/// The result of a ceremony or of a change to credentials. The session is set as a cookie.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CredentialsResult {
    /// New recovery codes, which are shown only this once.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub recovery_codes: Vec<String>,
}

/// A request with the user's confirmation by passkey.
#[derive(Clone, Serialize, Deserialize)]
pub struct Confirmed<T> {
    /// The members of the request.
    #[serde(flatten)]
    pub request: T,
    /// The response to a ceremony that this session began at [`CONFIRMATIONS`]. It is valid for one request.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub confirmation: Option<FinishCeremony>,
}

/// Request body of [`ONBOARDING`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Onboarding {
    /// Name of the new account.
    pub user: String,
    /// The person's name; 1..128 characters.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub display_name: Option<String>,
    /// Name of the new tenant, which the account owns.
    pub tenant: String,
    /// The tenant's quota. Unlisted items are unlimited.
    #[serde(default)]
    #[schemars(schema_with = "crate::tenancy::wire::whole_quota_schema")]
    pub quota: Quota,
}
