//! The tokens of sessions, sign-in links and logins.
//!
//! ```text
//!   token ──> link (five minutes, once) ──┬──> session: a token of its own audience, in a cookie
//!   a passkey, or an identity provider ───┘       └── approves a login ──> session: an API token
//! ```
//!
//! Deliberately absent: the records of sessions and the single use of links, which are in the log.

use std::time::Duration;

use rempart_model::message;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::authority::{ExtendedToken, TokenAudience};
use super::{AuthError, Authenticator, Principal, Proof, unix_s};

/// Lifetime of a sign-in link.
const LINK_LIFETIME_S: u64 = 5 * 60;

/// The time that a user has to decide a login.
const LOGIN_LIFETIME_S: u64 = 10 * 60;

/// A login of the CLI that has begun.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginRequest {
    /// The one-time id of the decision, and the uid of the session that an approval starts.
    pub id: Uuid,
    /// The one-time id with which the CLI collects its token.
    pub collection_id: Uuid,
    /// The code that the user sees.
    pub code: String,
    /// The CLI's description of its computer.
    pub device: String,
    /// The address of that computer.
    pub address: Option<std::net::IpAddr>,
    /// Time of the request, in Unix seconds.
    pub requested_unix_s: u64,
}

impl LoginRequest {
    /// Returns the end of the time for a decision, in Unix seconds.
    pub fn expires_unix_s(&self) -> u64 {
        self.requested_unix_s + LOGIN_LIFETIME_S
    }
}

#[derive(Serialize, Deserialize)]
struct LoginClaims {
    login: LoginRequest,
}

#[derive(Serialize, Deserialize)]
struct SessionClaims {
    proof: Proof,
}

#[derive(Serialize, Deserialize)]
struct LinkClaims {
    /// A UUIDv7, which encodes the link's creation time.
    jti: Uuid,
    proof: Proof,
    /// Expiry of the token that requested the link.
    until: u64,
}

/// A verified, unexpired link. Whether it was already used has not been checked yet.
pub struct VerifiedLink {
    /// The link's unique id.
    pub id: Uuid,
    /// Expiry, in Unix seconds.
    pub expires_unix_s: u64,
    /// The subject to sign in, and the session's latest expiry.
    pub principal: Principal,
}

impl Principal {
    /// Returns the proof and the expiry of a session that this credential starts, and that lasts for at most `lifetime`.
    #[must_use]
    pub fn for_session(&self, lifetime: Duration) -> Principal {
        let now = unix_s();
        // An external issuer does not revoke tokens, so revoking the subject's built-in tokens must end these sessions too.
        let proof = match &self.proof {
            Proof::Foreign => Proof::Own { issued_unix_s: now },
            &Proof::Provider { has_second_factor, .. } => {
                Proof::Provider { has_second_factor, signed_in_unix_s: Some(now) }
            }
            known => known.clone(),
        };
        Principal {
            subject: self.subject.clone(),
            proof,
            expires_unix_s: self.expires_unix_s.min(now + lifetime.as_secs()),
        }
    }
}

fn time_until(expires_unix_s: u64) -> Duration {
    Duration::from_secs(expires_unix_s.saturating_sub(unix_s()))
}

impl Authenticator {
    /// Issues a sign-in link for `who`, and returns it with its expiry in Unix seconds.
    ///
    /// # Errors
    /// When it cannot be signed.
    pub fn issue_link(&self, principal: &Principal) -> Result<(String, u64), jsonwebtoken::errors::Error> {
        let left = principal.expires_unix_s.saturating_sub(unix_s());
        let linked = LinkClaims {
            jti: Uuid::now_v7(),
            proof: principal.proof.clone(),
            until: principal.expires_unix_s,
        };
        let lifetime = Duration::from_secs(left.min(LINK_LIFETIME_S));
        self.authority.issue_for(TokenAudience::Link, &principal.subject, lifetime, &linked)
    }

    /// Verifies a sign-in link issued by this cluster.
    ///
    /// # Errors
    /// A message with the problem and the next step.
    pub fn verify_link(&self, link: &str) -> Result<VerifiedLink, AuthError> {
        let verified: Result<ExtendedToken<LinkClaims>, _> =
            self.authority.verify_for(TokenAudience::Link, link);
        let ExtendedToken { subject, expires_unix_s, extra: LinkClaims { jti, proof, until }, .. } = verified
            .map_err(|why| {
                AuthError::invalid(message!(
                    "auth.link-invalid",
                    "this sign-in link is not valid ({why}); run `rempart web` to get a new one"
                ))
            })?;
        let proven = Principal { subject: subject.into(), proof, expires_unix_s: until };
        Ok(VerifiedLink { id: jti, expires_unix_s, principal: proven })
    }

    /// Issues the cookie of a session, and returns it with its expiry in Unix seconds.
    ///
    /// # Errors
    /// When it cannot be signed.
    pub fn issue_session(&self, session: &Principal) -> Result<(String, u64), jsonwebtoken::errors::Error> {
        let claims = SessionClaims { proof: session.proof.clone() };
        self.authority.issue_for(
            TokenAudience::Session,
            &session.subject,
            time_until(session.expires_unix_s),
            &claims,
        )
    }

    /// Issues the API token of the recorded session `id`.
    ///
    /// # Errors
    /// When it cannot be signed.
    pub fn issue_session_token(
        &self,
        subject: &str,
        id: Uuid,
        expires_unix_s: u64,
    ) -> Result<String, jsonwebtoken::errors::Error> {
        let claims = serde_json::json!({ "sid": id });
        Ok(self.authority.issue_for(TokenAudience::Api, subject, time_until(expires_unix_s), &claims)?.0)
    }

    /// Issues the secret with which the CLI polls for the result of its login.
    ///
    /// # Errors
    /// When it cannot be signed.
    pub fn issue_login(&self, login: LoginRequest) -> Result<String, jsonwebtoken::errors::Error> {
        let lifetime = time_until(login.expires_unix_s());
        Ok(self.authority.issue_for(TokenAudience::Login, "cli", lifetime, &LoginClaims { login })?.0)
    }

    /// Returns the login that a secret stands for, unless it is invalid or has expired.
    pub fn verify_login(&self, secret: &str) -> Option<LoginRequest> {
        Some(self.authority.verify_for::<LoginClaims>(TokenAudience::Login, secret).ok()?.extra.login)
    }

    /// Authenticates a session token.
    ///
    /// # Errors
    /// [`AuthError`].
    pub fn authenticate_session(&self, session: &str) -> Result<Principal, AuthError> {
        let verified: Result<ExtendedToken<SessionClaims>, _> =
            self.authority.verify_for(TokenAudience::Session, session);
        let verified = verified.map_err(|_| {
            AuthError::invalid(message!("auth.session-ended", "the session has ended; sign in again"))
        })?;
        let ExtendedToken { subject, expires_unix_s, extra: SessionClaims { proof }, .. } = verified;
        Ok(Principal { subject: subject.into(), proof, expires_unix_s })
    }
}

#[cfg(test)]
mod tests;
