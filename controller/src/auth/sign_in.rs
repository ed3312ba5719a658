//! User sign-in through an identity provider: OpenID Connect's authorization code flow, with PKCE (RFC 7636).
//!
//! ```text
//!   begin:   browser ──> the provider's own page; what has to come back is in a signed cookie (Attempt)
//!   finish:  browser ── code, state ──> here ── code, verifier ──> provider ── ID token ──> whose it is
//! ```
//!
//! Invariants: a callback is accepted only from the browser that started the sign-in a few minutes earlier; the ID token is for our
//! client and this attempt, and is verified like any other token of the issuer. Any controller can finish a sign-in that another
//! started.

use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

use super::authority::{ExtendedToken, TokenAudience};
use super::issuer::OidcIssuer;
use super::{Authenticator, Principal};

/// Time a user has to sign in at the provider.
pub const ATTEMPT_LIFETIME: Duration = Duration::from_secs(15 * 60);

/// The state of a sign-in attempt, and the destination after it.
#[derive(Serialize, Deserialize)]
struct SignInAttempt {
    state: String,
    nonce: String,
    verifier: String,
    next: String,
}

/// The redirect that starts a sign-in.
pub struct SignInRedirect {
    /// The provider's page.
    pub url: String,
    /// The signed attempt, kept in a cookie until the callback.
    pub attempt: String,
}

/// The query parameters of the callback.
#[derive(Debug, Default, Deserialize)]
pub struct CallbackParams {
    code: Option<String>,
    state: Option<String>,
    iss: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

/// A user authenticated by a provider.
pub struct SignedInUser {
    /// The session's subject.
    pub principal: Principal,
    /// The user's names at the provider, the best tenant name first.
    pub names: Vec<String>,
    /// The destination after sign-in.
    pub next: String,
}

impl Authenticator {
    /// Returns prefix and title of each provider that is enabled for sign-in.
    pub fn sign_in_issuers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.issuers.iter().filter_map(OidcIssuer::title)
    }

    /// Starts a sign-in at the provider with this prefix. The user returns to `redirect` and continues to `next`.
    ///
    /// # Errors
    /// A message for the user.
    pub fn begin_sign_in(&self, prefix: &str, redirect: &str, next: &str) -> Result<SignInRedirect, String> {
        let issuer = self.sign_in_issuer(prefix)?;
        let (state, nonce, verifier) = (random()?, random()?, random()?);
        let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, verifier.as_bytes()));
        let url = issuer.sign_in_url(&[
            ("response_type", "code"),
            ("redirect_uri", redirect),
            ("scope", "openid profile email"),
            ("state", &state),
            ("nonce", &nonce),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ])?;
        let attempt = SignInAttempt { state, nonce, verifier, next: next.to_owned() };
        let signed = self.authority.issue_for(TokenAudience::SignIn, prefix, ATTEMPT_LIFETIME, &attempt);
        let (attempt, _) = signed.map_err(|error| format!("cannot sign the sign-in state: {error}"))?;
        Ok(SignInRedirect { url: url.into(), attempt })
    }

    /// Completes a sign-in, given the cookie from [`begin_sign_in`](Self::begin_sign_in).
    ///
    /// # Errors
    /// A message for the user.
    pub async fn finish_sign_in(
        &self,
        attempt: Option<&str>,
        returned: CallbackParams,
        redirect: &str,
    ) -> Result<SignedInUser, String> {
        const RETRY_MESSAGE: &str = "Sign-in took longer than 15 minutes, another tab signed in first, or the browser blocks cookies. \
            Sign in again.";
        let attempt =
            attempt.and_then(|attempt| self.authority.verify_for(TokenAudience::SignIn, attempt).ok());
        let ExtendedToken { subject: prefix, extra: attempt, .. }: ExtendedToken<SignInAttempt> =
            attempt.ok_or(RETRY_MESSAGE)?;
        if returned.state.as_deref() != Some(attempt.state.as_str()) {
            return Err(RETRY_MESSAGE.to_owned());
        }
        let issuer = self.sign_in_issuer(&prefix)?;
        if returned.iss.is_some_and(|iss| !issuer.has_identity(&iss)) {
            return Err(
                "The response came from a different identity provider than the one you chose. Sign in again."
                    .to_owned(),
            );
        }
        if let Some(error) = returned.error {
            return Err(issuer.sign_in_error_message(&error, returned.error_description.as_deref()));
        }
        let code = returned.code.ok_or(RETRY_MESSAGE)?;
        let form: [(&str, &str); 4] = [
            ("grant_type", "authorization_code"),
            ("code", &code),
            ("redirect_uri", redirect),
            ("code_verifier", &attempt.verifier),
        ];
        let (subject, proof, names) = issuer.identify(&form, &attempt.nonce).await?;
        super::check_subject(&subject)?;
        // Only the session lifetime limits this: the provider is not consulted again.
        let proven = Principal { subject: subject.into(), proof, expires_unix_s: u64::MAX };
        Ok(SignedInUser { principal: proven, names, next: attempt.next })
    }

    fn sign_in_issuer(&self, prefix: &str) -> Result<&OidcIssuer, String> {
        let mut known = self.issuers.iter();
        known.find(|issuer| issuer.title().is_some_and(|(issuer_prefix, _)| issuer_prefix == prefix)).ok_or_else(|| {
            format!(
                "Sign-in with the identity provider {prefix:?} is not enabled. The operator can enable it by setting \
                 web-client-id in the issuers file."
            )
        })
    }
}

/// Returns 32 random bytes as text.
fn random() -> Result<String, String> {
    let mut bytes = [0; 32];
    aws_lc_rs::rand::fill(&mut bytes)
        .map_err(|_| "the controller's random number generator failed".to_owned())?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}
