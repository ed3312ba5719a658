//! Sessions of the web console and the CLI, and single-use sign-in links.
//!
//! A browser holds its session as a cookie, and the CLI as a token. Both have all permissions of their subject, until the session
//! expires or is ended.

pub mod device;

use std::fmt;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// Maximum number of tenants that a session lists.
pub const MAX_LISTED_TENANTS: usize = 100;

/// Path of the current session: GET, POST and DELETE.
pub const PATH: &str = "/session";

/// Path for creating sign-in links.
pub const LINKS: &str = "/session/links";

/// Path of the caller's sessions: GET lists them, and DELETE ends all but the current one.
pub const SESSIONS: &str = "/session/sessions";

/// Path of one of the caller's sessions, which DELETE ends.
pub const SESSION_BY_ID: &str = "/session/sessions/{id}";

/// CSRF header, required on every cookie-authenticated request except reads. Cross-site pages cannot send it.
pub const HEADER: &str = "x-rempart-web";

/// The response to `GET /session`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Session {
    /// A user is signed in.
    #[serde(rename_all = "camelCase")]
    SignedIn {
        /// The user's subject.
        subject: String,
        /// Whether the user is an operator and is using the operator endpoint.
        operator: bool,
        /// Expiry time of the session.
        expires_at: Timestamp,
        /// Tenants that the user owns or has a role in: the first 100 by name.
        tenants: Vec<String>,
    },
    /// No user is signed in.
    SignedOut {
        /// Identity providers available for sign-in: `GET /session/sign-in/PREFIX`.
        issuers: Vec<SignInIssuer>,
    },
}

/// An identity provider that users can sign in with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SignInIssuer {
    /// Prefix of its users' subjects.
    pub prefix: String,
    /// Display name.
    pub title: String,
}

/// A single-use sign-in link.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SignInLink {
    /// URL to open in a browser. The secret is in the fragment, which browsers do not send.
    pub url: String,
    /// Expiry time of the link.
    pub expires_at: Timestamp,
}

impl fmt::Debug for SignInLink {
    /// Omits the secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignInLink").field("expires_at", &self.expires_at).finish_non_exhaustive()
    }
}

/// Request body of `POST /session`.
#[derive(Clone, Deserialize, Serialize, JsonSchema)]
pub struct SignIn {
    /// The value after `#link=` in the sign-in URL.
    pub link: String,
}

/// The kind of program that holds a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SessionClient {
    /// The web console.
    Browser,
    /// The CLI, and the programs that use its context.
    Cli,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// The subject, client and expiry time of a session.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SessionSpec {
    /// The subject that is signed in.
    pub subject: String,
    /// The kind of program.
    pub client: SessionClient,
    /// The client's own description, which is not verified: `Firefox (Linux)`, or a host name. It may be empty.
    pub device: String,
    /// The address from which the session was requested. Behind a proxy, it is that of the proxy.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub address: Option<IpAddr>,
    /// Expiry time of the session.
    pub expires_at: Timestamp,
}

/// One of the caller's sessions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SessionInfo {
    /// The id by which it can be ended.
    pub id: String,
    /// The session's subject, client and expiry time.
    #[serde(flatten)]
    pub spec: SessionSpec,
    /// Time of the sign-in.
    pub created_at: Timestamp,
    /// Whether this request was made with it.
    pub current: bool,
}

/// The response to a GET of [`SESSIONS`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SessionList {
    /// The sessions, newest first.
    pub items: Vec<SessionInfo>,
}
