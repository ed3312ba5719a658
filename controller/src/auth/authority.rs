//! The built-in issuer: Ed25519-signed tokens (RFC 8037, RFC 7519) for users and services that call the API, and single-use tokens
//! for joining servers. Each kind has its own audience, so that one cannot be used as another. Servers that have joined authenticate
//! with certificates (`rempart_mutual_tls`).
//!
//! Reuse of a single-use token is not detected here: only the log records redemptions.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::digest;
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::{Builder, Uuid};

use super::Proof;
use super::cache::CachedToken;

/// A token's audience.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenAudience {
    /// The REST API.
    Api,
    /// A joining server; the subject is its identity. Single-use.
    Join,
    /// Opening an instance's console; `console` defines the extra claims. One-time.
    Console,
    /// A web console session.
    Session,
    /// A sign-in link that starts such a session. One-time.
    Link,
    /// A browser that was redirected to an identity provider.
    SignIn,
    /// An assistant's plan, presented to execute it.
    Plan,
    /// A WebAuthn ceremony that has begun.
    Ceremony,
    /// A login of the CLI that awaits its user's decision.
    Login,
}

impl TokenAudience {
    pub(super) fn name(self) -> &'static str {
        match self {
            TokenAudience::Api => "rempart-api",
            TokenAudience::Join => "rempart-join",
            TokenAudience::Console => "rempart-console",
            TokenAudience::Session => "rempart-session",
            TokenAudience::Link => "rempart-link",
            TokenAudience::SignIn => "rempart-sign-in",
            TokenAudience::Plan => "rempart-plan",
            TokenAudience::Ceremony => "rempart-ceremony",
            TokenAudience::Login => "rempart-login",
        }
    }
}

pub(super) const ISSUER: &str = "rempart";

#[derive(Serialize, Deserialize)]
struct TokenClaims {
    iss: String,
    sub: String,
    aud: String,
    iat: u64,
    exp: u64,
    /// The id of a one-time token: a UUIDv7.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    jti: Option<Uuid>,
    /// The zone of a joining host.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    zone: Option<String>,
    /// The session of an API token from `rempart login`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    sid: Option<Uuid>,
    /// Whether an operator needs no second factor with this API token.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    emergency: bool,
}

/// A verified, unexpired one-time token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OneTimeToken {
    /// The id under which its redemption is recorded.
    pub id: Uuid,
    /// The token's subject.
    pub subject: String,
    /// Issue time, in Unix milliseconds.
    pub issued_at_ms: i64,
    /// Expiry, in Unix milliseconds.
    pub expires_at_ms: i64,
    /// The zone of a joining host, if assigned.
    pub zone: Option<String>,
}

impl OneTimeToken {
    /// Derives one use, identified by `which`, of a token that admits several servers. Each use has its own id, with the token's
    /// timestamp.
    pub fn derive_use(&self, discriminator: &str) -> OneTimeToken {
        let digest =
            digest::digest(&digest::SHA256, &[self.id.as_bytes(), discriminator.as_bytes()].concat());
        let mut bits = [0; 10];
        bits.copy_from_slice(&digest.as_ref()[..10]);
        let issued_at_ms = u64::try_from(self.issued_at_ms).unwrap_or_default();
        OneTimeToken {
            id: Builder::from_unix_timestamp_millis(issued_at_ms, &bits).into_uuid(),
            ..self.clone()
        }
    }
}

/// A token with extra claims; see [`TokenAuthority::issue_for`].
#[derive(Debug, Serialize, Deserialize)]
pub struct ExtendedToken<T> {
    iss: String,
    /// The token's subject.
    #[serde(rename = "sub")]
    pub subject: String,
    aud: String,
    iat: u64,
    /// Expiry, in Unix seconds.
    #[serde(rename = "exp")]
    pub expires_unix_s: u64,
    /// The extra claims.
    #[serde(flatten)]
    pub extra: T,
}

/// The issuer's key cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("issuer key: {0}")]
pub struct AuthorityError(String);

/// Signs and verifies tokens.
pub struct TokenAuthority {
    encoding_key: EncodingKey,
    decoding_key: DecodingKey,
}

impl TokenAuthority {
    /// Generates a signing key (PKCS#8), to be sealed and stored.
    ///
    /// # Errors
    /// When key generation fails.
    pub fn generate() -> Result<Vec<u8>, AuthorityError> {
        let key = Ed25519KeyPair::generate().and_then(|pair| pair.to_pkcs8v1());
        key.map(|key| key.as_ref().to_vec()).map_err(|error| AuthorityError(error.to_string()))
    }

    /// Creates an issuer from a signing key (PKCS#8).
    ///
    /// # Errors
    /// When it is not an Ed25519 key.
    pub fn from_pkcs8(key: &[u8]) -> Result<TokenAuthority, AuthorityError> {
        let pair = Ed25519KeyPair::from_pkcs8(key);
        let pair = pair.map_err(|error| AuthorityError(format!("not an Ed25519 key: {error}")))?;
        Ok(TokenAuthority {
            encoding_key: EncodingKey::from_ed_der(key),
            decoding_key: DecodingKey::from_ed_der(pair.public_key().as_ref()),
        })
    }

    /// Issues a token for `subject`, valid from now for `lifetime`.
    pub fn issue(
        &self,
        audience: TokenAudience,
        subject: &str,
        lifetime: Duration,
    ) -> Result<String, jsonwebtoken::errors::Error> {
        self.sign(audience, subject, None, None, lifetime)
    }

    /// Issues an API token with which an operator needs no second factor. Only root on a controller gets one.
    pub fn issue_emergency(
        &self,
        subject: &str,
        lifetime: Duration,
    ) -> Result<String, jsonwebtoken::errors::Error> {
        Ok(self
            .issue_for(TokenAudience::Api, subject, lifetime, &serde_json::json!({ "emergency": true }))?
            .0)
    }

    /// Issues a one-time token; see [`OneTimeToken`].
    pub fn issue_once(
        &self,
        audience: TokenAudience,
        subject: &str,
        zone: Option<&str>,
        lifetime: Duration,
    ) -> Result<String, jsonwebtoken::errors::Error> {
        self.sign(audience, subject, Some(Uuid::now_v7()), zone, lifetime)
    }

    fn sign(
        &self,
        audience: TokenAudience,
        subject: &str,
        jti: Option<Uuid>,
        zone: Option<&str>,
        lifetime: Duration,
    ) -> Result<String, jsonwebtoken::errors::Error> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let claims = TokenClaims {
            iss: ISSUER.to_owned(),
            sub: subject.to_owned(),
            aud: audience.name().to_owned(),
            iat: now,
            exp: now + lifetime.as_secs(),
            jti,
            zone: zone.map(str::to_owned),
            sid: None,
            emergency: false,
        };
        jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &self.encoding_key)
    }

    /// Issues a token with `extra` claims, and returns it with its expiry in Unix seconds.
    ///
    /// # Errors
    /// When it cannot be signed.
    pub fn issue_for<T: Serialize>(
        &self,
        audience: TokenAudience,
        subject: &str,
        lifetime: Duration,
        extra: &T,
    ) -> Result<(String, u64), jsonwebtoken::errors::Error> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let claims = ExtendedToken {
            iss: ISSUER.to_owned(),
            subject: subject.to_owned(),
            aud: audience.name().to_owned(),
            iat: now,
            expires_unix_s: now + lifetime.as_secs(),
            extra,
        };
        let token = jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &self.encoding_key)?;
        Ok((token, claims.expires_unix_s))
    }

    /// Verifies a token from [`issue_for`](Self::issue_for) like [`verify`](Self::verify), but with no leeway after expiry.
    pub fn verify_for<T: DeserializeOwned>(
        &self,
        audience: TokenAudience,
        token: &str,
    ) -> Result<ExtendedToken<T>, String> {
        self.decode(audience, token, 0)
    }

    /// Verifies an API token like [`verify`](Self::verify).
    pub(super) fn verify_api(&self, token: &str) -> Result<CachedToken, String> {
        let TokenClaims { sub, iat, exp, sid, emergency, .. } = self.claims(TokenAudience::Api, token)?;
        let proof = match sid {
            Some(id) => Proof::Session { id },
            None if emergency => Proof::Emergency { issued_unix_s: iat },
            None => Proof::Own { issued_unix_s: iat },
        };
        Ok(CachedToken { subject: sub.into(), proof, expires_unix_s: exp, stale_from: None })
    }

    /// Verifies a token's issuer, audience and validity, and returns its subject. The error gives the reason and contains nothing of
    /// the token.
    pub fn verify(&self, audience: TokenAudience, token: &str) -> Result<String, String> {
        self.claims(audience, token).map(|claims| claims.sub)
    }

    /// Verifies a one-time token like [`verify`](Self::verify).
    pub fn verify_once(&self, audience: TokenAudience, token: &str) -> Result<OneTimeToken, String> {
        let claims = self.claims(audience, token)?;
        let id = claims.jti.ok_or("the token is not a single-use token")?;
        let (seconds, nanos) = id.get_timestamp().map(|at| at.to_unix()).unwrap_or_default();
        let issued_at_ms = seconds.saturating_mul(1000) + u64::from(nanos / 1_000_000);
        let signed = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
        Ok(OneTimeToken {
            id,
            subject: claims.sub,
            issued_at_ms: signed(issued_at_ms),
            expires_at_ms: signed(claims.exp.saturating_mul(1000)),
            zone: claims.zone,
        })
    }

    fn claims(&self, audience: TokenAudience, token: &str) -> Result<TokenClaims, String> {
        self.decode(audience, token, 5)
    }

    fn decode<C: DeserializeOwned>(
        &self,
        audience: TokenAudience,
        token: &str,
        leeway_s: u64,
    ) -> Result<C, String> {
        super::check_readable(token)?;
        // The algorithm is pinned: a token cannot choose how it is checked.
        let mut validation = Validation::new(Algorithm::EdDSA);
        validation.set_audience(&[audience.name()]);
        validation.set_issuer(&[ISSUER]);
        validation.set_required_spec_claims(&["exp", "sub", "aud", "iss"]);
        validation.leeway = leeway_s;
        let data = jsonwebtoken::decode::<C>(token, &self.decoding_key, &validation);
        data.map(|data| data.claims).map_err(|error| super::jwt_error_message(&error))
    }
}

#[cfg(test)]
mod tests;
