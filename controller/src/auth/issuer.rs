//! An OpenID Connect issuer: key refresh and token verification.
//!
//! ```text
//!   keep_keys:  fetch ── good ──> keys, and the cache emptied if they changed ──> wait `refresh-seconds`
//!                 └───── failed ──> the keys of before stay, for `keys-max-age-seconds` ──> wait 1 s, 2 s, .. 60 s
//!   verify:     a key that is not known ──> fetch now, if the last time is [`REFRESH_COOLDOWN`] ago; wait for it; look again
//! ```
//!
//! Invariants: incoming tokens trigger at most one fetch per [`REFRESH_COOLDOWN`]; no request waits for the issuer longer than
//! [`KEY_WAIT_TIMEOUT`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use jsonwebtoken::Validation;
use jsonwebtoken::errors::ErrorKind;
use parking_lot::RwLock;
use serde_json::{Map, Value};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use super::cache::{CachedToken, TokenCache};
use super::fetch::{IssuerClient, SignInEndpoints};
use super::keys::{KeyChoice, KeySet};
use super::settings::IssuerSettings;
use super::{INVALID_JWT_MESSAGE, jwt_error_message};

mod code_flow;
mod factors;

/// Minimum interval between fetches triggered by tokens.
const REFRESH_COOLDOWN: Duration = Duration::from_secs(5);
/// Time a request waits for keys: enough for two responses from a slow issuer.
const KEY_WAIT_TIMEOUT: Duration = Duration::from_secs(11);
/// Tolerated clock skew, in seconds.
const CLOCK_SKEW_S: u64 = 60;
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// An issuer's settings are unusable.
#[derive(Debug, thiserror::Error)]
#[error("issuer {issuer}: {why}")]
pub struct OidcError {
    issuer: String,
    why: String,
}

pub(super) struct OidcIssuer {
    settings: IssuerSettings,
    fetcher: IssuerClient,
    cache: RwLock<Arc<CachedKeys>>,
    refresh_requested: Notify,
    attempts: watch::Sender<FetchAttempts>,
}

/// The cached keys and their fetch time.
#[derive(Default)]
struct CachedKeys {
    keys: KeySet,
    /// Sign-in endpoints, if sign-in is enabled for this issuer.
    endpoints: Option<SignInEndpoints>,
    fetched_at: Option<Instant>,
}

/// Completed fetches, successful or not.
#[derive(Debug, Clone, Copy, Default)]
struct FetchAttempts {
    count: u64,
    last: Option<Instant>,
}

impl FetchAttempts {
    fn is_recent(self) -> bool {
        self.last.is_some_and(|at| at.elapsed() < REFRESH_COOLDOWN)
    }
}

impl OidcIssuer {
    pub(super) fn new(settings: IssuerSettings) -> Result<OidcIssuer, OidcError> {
        let fetcher = IssuerClient::new(settings.clone());
        let fetcher = fetcher.map_err(|why| OidcError { issuer: settings.url.text.clone(), why })?;
        let (attempts, _) = watch::channel(FetchAttempts::default());
        Ok(OidcIssuer {
            settings,
            fetcher,
            cache: RwLock::default(),
            refresh_requested: Notify::new(),
            attempts,
        })
    }

    /// Returns whether `identity` names this issuer.
    pub(super) fn has_identity(&self, identity: &str) -> bool {
        self.settings.url.text == identity
    }

    /// Returns whether a subject has this issuer's prefix.
    pub(super) fn owns_subject(&self, subject: &str) -> bool {
        subject.strip_prefix(&self.settings.prefix).is_some_and(|rest| rest.starts_with(':'))
    }

    fn cached_keys(&self) -> Arc<CachedKeys> {
        self.cache.read().clone()
    }

    /// Refreshes the keys periodically. Never returns.
    pub(super) async fn refresh_keys_forever(&self, cache: &TokenCache) {
        let mut failures = 0;
        loop {
            match self.fetch().await {
                Ok((keys, endpoints)) => {
                    failures = 0;
                    self.store_keys(keys, endpoints, cache);
                }
                Err(why) => {
                    failures += 1;
                    self.log_fetch_failure(&why);
                }
            }
            let result = if failures == 0 { "good" } else { "failed" };
            metrics::counter!("rempart_oidc_fetches_total", "result" => result).increment(1);
            self.attempts.send_modify(|attempts| {
                *attempts = FetchAttempts { count: attempts.count + 1, last: Some(Instant::now()) };
            });
            let pause = match failures {
                0 => self.settings.refresh(),
                _ => Duration::from_secs(1 << (failures - 1).min(6)).min(MAX_BACKOFF),
            };
            let pause = tokio::time::sleep(pause);
            tokio::pin!(pause);
            loop {
                tokio::select! {
                    () = &mut pause => break,
                    () = self.refresh_requested.notified() => if !self.attempts.borrow().is_recent() { break },
                }
            }
        }
    }

    async fn fetch(&self) -> Result<(KeySet, Option<SignInEndpoints>), String> {
        let (keys, endpoints) = self.fetcher.fetch_jwks().await?;
        Ok((KeySet::read(&keys, &self.settings.algorithms)?, endpoints))
    }

    fn store_keys(&self, keys: KeySet, endpoints: Option<SignInEndpoints>, cache: &TokenCache) {
        let changed = !keys.same_keys_as(&self.cached_keys().keys);
        let (count, issuer) = (keys.count(), &self.settings.url.text);
        let held = Arc::new(CachedKeys { keys, endpoints, fetched_at: Some(Instant::now()) });
        *self.cache.write() = held;
        if !changed {
            return;
        }
        // Clear after the swap, so that all later verifications use the new keys.
        cache.clear();
        if count == 0 {
            tracing::warn!(
                issuer,
                "the issuer publishes no key for an allowed algorithm; its tokens are rejected"
            );
        } else {
            tracing::info!(issuer, keys = count, "the issuer's keys have changed");
        }
    }

    fn log_fetch_failure(&self, why: &str) {
        let issuer = &self.settings.url.text;
        match self.remaining_key_lifetime() {
            Some(left) => tracing::warn!(
                issuer,
                why,
                seconds_left = left.as_secs(),
                "failed to fetch the issuer's keys; cached keys remain in use, and tokens signed with other keys are rejected"
            ),
            None => tracing::warn!(
                issuer,
                why,
                "failed to fetch the issuer's keys, and no cached key is still valid; its tokens are rejected"
            ),
        }
    }

    /// Returns the remaining time for which the keys may be used.
    fn remaining_key_lifetime(&self) -> Option<Duration> {
        let age = self.cached_keys().fetched_at?.elapsed();
        self.settings.keys_max_age().checked_sub(age).filter(|left| !left.is_zero())
    }

    /// Verifies an API token from this issuer.
    pub(super) async fn verify(&self, token: &str) -> Result<CachedToken, String> {
        let (claims, fetched) = self.claims(token, &self.settings.audience).await?;
        self.check_client(&claims)?;
        let subject = self.subject(&claims)?;
        let expires = claims.get("exp").and_then(|exp| exp.as_u64().or_else(|| whole_seconds(exp.as_f64()?)));
        Ok(CachedToken {
            subject: format!("{}:{subject}", self.settings.prefix).into(),
            proof: factors::proof_of(&claims, &self.settings.second_factor_acr),
            expires_unix_s: expires.unwrap_or_default(),
            stale_from: fetched.checked_add(self.settings.keys_max_age()),
        })
    }

    /// Verifies a token for `audience`. Returns its claims and the fetch time of the verifying keys.
    async fn claims(&self, token: &str, audience: &str) -> Result<(Map<String, Value>, Instant), String> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| INVALID_JWT_MESSAGE.to_owned())?;
        if !self.settings.algorithms.contains(&header.alg) {
            return Err("the token's signature algorithm is not allowed for its issuer".to_owned());
        }
        if header.crit.is_some() {
            return Err("the token has unsupported critical headers (crit)".to_owned());
        }
        let kid = header.kid.as_deref();
        let mut held = self.cached_keys();
        let is_known = |held: &CachedKeys| !matches!(held.keys.choose(kid, header.alg), KeyChoice::Unknown);
        if (self.remaining_key_lifetime().is_none() || !is_known(&held)) && self.refresh_now().await {
            held = self.cached_keys();
        }
        let (Some(fetched), Some(_)) = (held.fetched_at, self.remaining_key_lifetime()) else {
            return Err(
                "the keys of the token's issuer are currently unavailable; try again later".to_owned()
            );
        };
        let key = match held.keys.choose(kid, header.alg) {
            KeyChoice::Key(key) => key,
            KeyChoice::Ambiguous => {
                return Err(
                    "the token does not identify which of its issuer's keys signed it (kid)".to_owned()
                );
            }
            KeyChoice::Unknown => {
                return Err("the token is signed with a key that its issuer does not publish".to_owned());
            }
        };
        let mut validation = Validation::new(header.alg);
        validation.set_audience(&[audience]);
        validation.set_issuer(&[&self.settings.url.text]);
        validation.set_required_spec_claims(&["exp", "sub", "aud", "iss"]);
        validation.validate_nbf = true;
        validation.leeway = CLOCK_SKEW_S;
        let claims = jsonwebtoken::decode::<Map<String, Value>>(token, &key.decoding_key, &validation);
        let claims = claims.map_err(|error| self.rejection_message(token, audience, &error))?.claims;
        Ok((claims, fetched))
    }

    /// Explains a refusal, naming the setting that may be wrong.
    fn rejection_message(&self, token: &str, wanted: &str, error: &jsonwebtoken::errors::Error) -> String {
        if !matches!(error.kind(), ErrorKind::InvalidAudience) {
            return jwt_error_message(error);
        }
        // Safe: the signature was verified before the audience was checked.
        let claims = jsonwebtoken::dangerous::insecure_decode_claims::<Map<String, Value>>(token);
        let audience = claims.ok().and_then(|mut claims| claims.remove("aud")).unwrap_or_default();
        let actual: String = audience.to_string().chars().take(200).collect();
        let setting = if wanted == self.settings.audience { "audience" } else { "web-client-id" };
        format!(
            "the token is for another audience: its aud is {actual}, but the issuer's {setting} setting is {wanted:?}"
        )
    }

    /// Checks that the token was issued to the configured client. Issuers use different claims for that.
    fn check_client(&self, claims: &Map<String, Value>) -> Result<(), String> {
        let Some(wanted) = &self.settings.client_id else { return Ok(()) };
        let client = ["azp", "client_id", "appid"].iter().find_map(|claim| claims.get(*claim)?.as_str());
        if client == Some(wanted) {
            return Ok(());
        }
        Err("the token was issued to a client other than the one in the issuer's client-id setting"
            .to_owned())
    }

    fn subject<'a>(&self, claims: &'a Map<String, Value>) -> Result<&'a str, String> {
        let claim = &self.settings.subject_claim;
        if claim == "email" && claims.get("email_verified") != Some(&Value::Bool(true)) {
            return Err("the issuer has not verified the token's email address (email_verified), so it cannot identify a user; \
                set subject-claim to a claim that never changes, such as sub, or oid for Entra ID"
                .to_owned());
        }
        let subject = claims.get(claim).and_then(Value::as_str).filter(|subject| !subject.is_empty());
        subject.ok_or_else(|| {
            format!("the token's claim {claim:?} (subject-claim) is missing or is not a string")
        })
    }

    /// Requests a key refresh and returns whether an attempt completed, successfully or not.
    async fn refresh_now(&self) -> bool {
        let mut attempts = self.attempts.subscribe();
        let before = *attempts.borrow_and_update();
        if before.is_recent() {
            return false;
        }
        self.refresh_requested.notify_one();
        timeout(KEY_WAIT_TIMEOUT, attempts.wait_for(|now| now.count > before.count)).await.is_ok()
    }
}

/// Truncates fractional seconds, which some issuers write.
fn whole_seconds(seconds: f64) -> Option<u64> {
    Duration::try_from_secs_f64(seconds).ok().map(|time| time.as_secs())
}
