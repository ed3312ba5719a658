//! Provider `rempart.identity`: service accounts and token revocations.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A service account: a subject (`sa:TENANT/NAME`) that authenticates with self-signed tokens.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceAccountSpec {
    /// Public keys that verify the account's tokens; up to 8. Removing a key invalidates its tokens.
    #[serde(default)]
    #[schemars(length(max = 8))]
    pub keys: Vec<AccountKey>,
}

/// An Ed25519 public key, as a JWK (RFC 8037).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccountKey {
    /// Key ID that tokens refer to; 1..64 characters, unique within the account.
    #[schemars(length(min = 1, max = 64))]
    pub kid: String,
    /// Key type: `OKP`.
    #[schemars(regex(pattern = r"^OKP$"))]
    pub kty: String,
    /// Curve: `Ed25519`.
    #[schemars(regex(pattern = r"^Ed25519$"))]
    pub crv: String,
    /// The key: 32 bytes, base64url without padding.
    #[schemars(regex(pattern = r"^[A-Za-z0-9_-]{43}$"))]
    pub x: String,
}

/// Revokes all tokens that the built-in issuer issued to a subject before this resource was last written.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TokenRevocationSpec {
    /// The subject whose tokens are revoked; 1..288 characters.
    #[schemars(length(min = 1, max = 288))]
    pub subject: String,
}
