//! Commands that use up a one-time token.

use rempart_api::{Timestamp, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// See [`super::Command::Enrol`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EnrolCommand {
    /// Name of the host, from the token.
    pub host: String,
    /// The uid to use if the host is new.
    pub uid: Uuid,
    /// The host's zone, if the token names one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub zone: Option<String>,
    /// SHA-256 of its certificate's public key (SPKI, DER), 64 lower-case hexadecimal digits.
    pub key_sha256: String,
    /// The token that this command consumes.
    pub token: TokenUse,
}

/// See [`super::Command::Redeem`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RedeemCommand {
    /// The token that this command consumes.
    pub token: TokenUse,
    /// The purpose, for the audit trail: "console serial".
    pub purpose: String,
    /// The resource that the token is for; must still exist.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub urn: Option<Urn>,
}

/// A use of a one-time token. Its authenticity was checked earlier; `State` enforces single use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TokenUse {
    /// Id of the token.
    pub id: Uuid,
    /// Expiry time, on the clock of `State`.
    pub expires_at: Timestamp,
}
