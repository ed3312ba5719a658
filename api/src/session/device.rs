//! The login of a program that has no browser of its own, modelled on the device flow of RFC 8628.
//!
//! The program begins a login and polls for its result. Meanwhile its user opens the login's code in the web console, and decides.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// Path that begins a login. It needs no credential.
pub const LOGINS: &str = "/session/logins";
/// Path of a pending login: GET describes it, and POST decides it. Only for signed-in browsers.
pub const LOGIN_BY_CODE: &str = "/session/logins/{code}";
/// Path that the program polls for its token.
pub const TOKENS: &str = "/session/tokens";

/// Request body of [`LOGINS`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BeginLogin {
    /// A description of the computer, such as its host name. Only the first 64 characters are kept.
    pub device: String,
}

/// A login that has begun.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StartedLogin {
    /// The code that the user compares or enters.
    pub code: String,
    /// The page of the web console for that code: `/login?code=CODE`.
    pub url: String,
    /// The secret with which to poll.
    pub secret: String,
    /// The pause between two polls.
    pub interval_seconds: u64,
}

/// A login that awaits a user's decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PendingLogin {
    /// The code, as the program shows it.
    pub code: String,
    /// The program's description of its computer, which is not verified.
    pub device: String,
    /// The address from which the login was begun.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub address: Option<IpAddr>,
    /// Time at which the login was begun.
    pub requested_at: Timestamp,
    /// Time at which the program's session would expire.
    pub session_expires_at: Timestamp,
}

/// Request body of [`LOGIN_BY_CODE`]. The approval by a built-in account must be [confirmed](crate::user::Confirmed).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoginDecision {
    /// Whether the program gets a session.
    pub approve: bool,
}

/// Request body of [`TOKENS`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PollLogin {
    /// The secret of the login.
    pub secret: String,
}

/// The response of [`TOKENS`]. A login that was denied or has expired gets status 403 instead.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoginResult {
    /// The API token; absent while the user has not decided. It is returned only once, and a further poll ends its session.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub token: Option<String>,
}
