//! Authentication: maps a request's token to a subject.
//!
//! ```text
//!   authorization header -> digest -> cache ──────────────────────────────> subject
//!                                       └─ iss ─┬─ rempart: our own issuer ──> subject
//!                                               ├─ sa:TENANT/NAME: a service account's key in State ──> the same
//!                                               └─ an OpenID Connect issuer of the settings: its keys ──> prefix:subject
//! ```
//!
//! Invariants: a token chooses neither its issuer's keys nor its algorithm; subjects of different issuers never collide (each issuer
//! has a prefix, and the built-in issuer's subjects do not start with one); verified tokens are cached by digest until they expire
//! or keys change. Tokens never appear in logs or errors.
//!
//! Deliberately absent: authorisation. A token's roles and scopes are ignored.

mod account;
mod authority;
mod cache;
mod fetch;
mod issuer;
mod keys;
mod passkey;
mod plan;
mod session;
mod settings;
mod sign_in;

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::future::join_all;
use jsonwebtoken::errors::ErrorKind;
use rempart_model::Message;
use serde::Deserialize;

pub use account::AccountKeys;
pub use authority::{AuthorityError, ExtendedToken, OneTimeToken, TokenAudience, TokenAuthority};
pub(crate) use fetch::read_ca_file;
pub use issuer::OidcError;
pub use passkey::{Assertion, CEREMONY_LIFETIME, Finished, PasskeyError, RelyingParty};
pub use plan::VerifiedPlan;
pub use rempart_model::Proof;
pub use session::{LoginRequest, VerifiedLink};
pub use settings::{IssuerSettings, Issuers};
pub use sign_in::{ATTEMPT_LIFETIME, CallbackParams, SignInRedirect, SignedInUser};

use authority::ISSUER;
use cache::{CachedToken, TokenCache, TokenDigest};
use issuer::OidcIssuer;

/// Longest token, in bytes.
const MAX_TOKEN_BYTES: usize = 16 * 1024;
/// Maximum length of a subject, in characters; role assignments have the same limit.
const MAX_SUBJECT_CHARS: usize = 288;

/// An authenticated subject and its credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// The caller's subject.
    pub subject: Arc<str>,
    /// The part of the credential that is checked against State.
    pub proof: Proof,
    /// The credential's expiry, in Unix seconds.
    pub expires_unix_s: u64,
}

/// An authentication failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthError {
    /// The reason, for the caller.
    pub why: Message,
    /// Whether the request had a token, as opposed to no credential or another kind.
    pub had_token: bool,
}

impl AuthError {
    /// Creates the error for a missing token.
    pub fn missing(why: &str) -> AuthError {
        AuthError { why: why.into(), had_token: false }
    }

    /// Creates the error for an invalid token.
    pub fn invalid(why: impl Into<Message>) -> AuthError {
        AuthError { why: why.into(), had_token: true }
    }
}

/// Authenticates tokens.
pub struct Authenticator {
    authority: Arc<TokenAuthority>,
    issuers: Vec<OidcIssuer>,
    accounts: Option<Arc<dyn AccountKeys>>,
    cache: TokenCache,
}

#[derive(Deserialize)]
struct IssuerClaim {
    iss: String,
}

impl Authenticator {
    /// Creates an authenticator for the built-in issuer and the configured ones.
    ///
    /// # Errors
    /// When an issuer's settings are unusable.
    pub fn new(own: Arc<TokenAuthority>, issuers: Issuers) -> Result<Authenticator, OidcError> {
        let issuers = issuers.into_iter().map(OidcIssuer::new).collect::<Result<_, _>>()?;
        Ok(Authenticator { authority: own, issuers, accounts: None, cache: TokenCache::default() })
    }

    /// Enables service account tokens.
    #[must_use]
    pub fn with_accounts(self, accounts: Arc<dyn AccountKeys>) -> Authenticator {
        Authenticator { accounts: Some(accounts), ..self }
    }

    /// Fetches the issuers' keys, immediately and then periodically. Never returns.
    pub async fn refresh_keys_forever(&self) {
        join_all(self.issuers.iter().map(|issuer| issuer.refresh_keys_forever(&self.cache))).await;
        // Reached only if no issuer is configured.
        std::future::pending().await
    }

    /// Authenticates an `authorization` header.
    ///
    /// # Errors
    /// [`AuthError`].
    pub async fn authenticate(&self, header: Option<&str>) -> Result<Principal, AuthError> {
        let header = header.ok_or_else(|| {
            AuthError::missing(
                "exactly one authorization header is required; send 'authorization: Bearer TOKEN'",
            )
        })?;
        let (scheme, token) = header.split_once(' ').unwrap_or((header, ""));
        let token = token.trim();
        if !scheme.eq_ignore_ascii_case("bearer") || token.is_empty() {
            return Err(AuthError::missing("the authorization header is not of the form 'Bearer TOKEN'"));
        }
        if token.len() > MAX_TOKEN_BYTES {
            return Err(AuthError::invalid(format!("the token is longer than {MAX_TOKEN_BYTES} bytes")));
        }
        let digest = cache::digest(token);
        if let Some(proven) = self.cache.get(&digest, unix_s()) {
            return Ok(proven);
        }
        self.verify(token, digest).await.map_err(AuthError::invalid)
    }

    async fn verify(&self, token: &str, digest: TokenDigest) -> Result<Principal, String> {
        if !token.contains('.') {
            return Err(OPAQUE_TOKEN_MESSAGE.to_owned());
        }
        check_readable(token)?;
        // Read before the keys, so that a result is not cached if the keys change meanwhile.
        let generation = self.cache.generation();
        let issued = jsonwebtoken::dangerous::insecure_decode_claims::<IssuerClaim>(token);
        let issued = issued.map_err(|_| INVALID_JWT_MESSAGE.to_owned())?.iss;
        let known = if issued == ISSUER {
            self.verify_built_in(token)?
        } else if let Some(accounts) = self.accounts.as_deref().filter(|_| account::is_account(&issued)) {
            account::verify(accounts, &issued, token).await?
        } else {
            let issuer = self.issuers.iter().find(|issuer| issuer.has_identity(&issued));
            issuer.ok_or("the token's issuer is not known here")?.verify(token).await?
        };
        check_subject(&known.subject)?;
        let proven = known.principal();
        self.cache.insert(generation, digest, known);
        Ok(proven)
    }

    /// Returns whether a subject has the prefix of an OpenID Connect issuer.
    pub fn is_foreign(&self, subject: &str) -> bool {
        self.issuers.iter().any(|issuer| issuer.owns_subject(subject))
    }

    fn verify_built_in(&self, token: &str) -> Result<CachedToken, String> {
        let known = self.authority.verify_api(token)?;
        let subject = &known.subject;
        // The state checks that a session belongs to its subject, which may come from any issuer.
        if known.proof.session_id().is_none() && (account::is_account(subject) || self.is_foreign(subject)) {
            return Err("the token's subject starts with the prefix of another issuer".to_owned());
        }
        Ok(known)
    }
}

/// Checks that a subject can be named in a role assignment.
fn check_subject(subject: &str) -> Result<(), String> {
    if subject.chars().count() > MAX_SUBJECT_CHARS || subject.contains(char::is_control) {
        return Err(format!(
            "the token's subject is longer than {MAX_SUBJECT_CHARS} characters or contains control characters"
        ));
    }
    Ok(())
}

/// Validates header and claims before they reach parsers that are unaware of [reserved keys](rempart_api::json).
fn check_readable(token: &str) -> Result<(), String> {
    let is_readable =
        |part: &str| URL_SAFE_NO_PAD.decode(part).is_ok_and(|bytes| rempart_api::json::read(&bytes).is_ok());
    if token.split('.').take(2).all(is_readable) { Ok(()) } else { Err(INVALID_JWT_MESSAGE.to_owned()) }
}

/// Some issuers hand out opaque tokens by default.
const OPAQUE_TOKEN_MESSAGE: &str = "the token is not a valid JWT but an opaque token, which only its issuer can read. Configure the issuer to \
    issue JWTs; for Zitadel, set the application's auth token type to JWT";

const INVALID_JWT_MESSAGE: &str = "the token is not a valid JWT for this installation";

/// Explains why a token was refused, without including any of it.
fn jwt_error_message(error: &jsonwebtoken::errors::Error) -> String {
    let message = match error.kind() {
        ErrorKind::ExpiredSignature => "the token has expired; get a new one",
        ErrorKind::ImmatureSignature => "the token is not valid yet; check the clock of its issuer",
        ErrorKind::InvalidAudience => "the token is for another audience",
        ErrorKind::InvalidIssuer => "the token is from another issuer",
        ErrorKind::InvalidSignature => "the token's signature is invalid",
        ErrorKind::InvalidAlgorithm => "the token's signature algorithm is not allowed for its issuer",
        ErrorKind::MissingRequiredClaim(claim) => {
            return format!("the token's claim {claim:?} is missing or invalid");
        }
        _ => INVALID_JWT_MESSAGE,
    };
    message.to_owned()
}

/// Seconds of Unix time.
pub(crate) fn unix_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests;
