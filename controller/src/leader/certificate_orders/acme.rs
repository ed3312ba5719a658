//! One order at an ACME certificate authority (RFC 8555), validated by HTTP; the only user of instant-acme.
//!
//! The controller itself never connects to a tenant's domain.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::http::header::RETRY_AFTER;
use axum::http::{HeaderMap, Request, Response, StatusCode};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Limited};
use instant_acme::{
    Account, AuthorizationStatus, BodyWrapper, BytesResponse, CertificateIdentifier, ChallengeType, Error,
    HttpClient, Identifier, Key, NewOrder, Order, OrderStatus, Problem, RetryPolicy,
};
use parking_lot::Mutex;
use rempart_api::Timestamp;
use reqwest::{Body, Url};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(120));
/// The limit for any response, and therefore for a chain.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// The limit for an explanation. Let's Encrypt's link for a paused account contains up to 15 domains.
const MAX_DETAIL_CHARACTERS: usize = 8000;
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30 * 86_400);
/// The time until an unavailable authority is asked again for renewal information, which may announce a revocation.
const OUTAGE_DELAY: Duration = Duration::from_secs(300);
/// The number of orders within which the shared account must get unused authorisations.
const MAX_FRESH_ATTEMPTS: usize = 3;

/// A failed order. The certificate's owner reads the message.
#[derive(Debug, thiserror::Error)]
pub(super) enum OrderError {
    #[error(
        "The certificate authority could not validate {domain}: {detail}. Check that the name resolves only to the load balancer or model endpoint, and that port 80 admits every client."
    )]
    NotValidated { domain: String, detail: String, all: Vec<String> },
    /// The explanation may end in a link, to which no full stop must be joined.
    #[error("The certificate authority has refused the order: {0}")]
    Refused(String),
    #[error(
        "The load balancer or model endpoint has not loaded the challenges in time. Contact the operator if this persists."
    )]
    NotPublished,
    #[error(
        "The workspace needs its own account at the certificate authority, and the tenant has opened too many recently."
    )]
    TooManyAccounts,
    #[error("The certificate authority did not finish in time.")]
    TooSlow,
    #[error("The certificate authority's answer is unusable. Contact the operator if this persists.")]
    Unusable,
    /// The cause can name the operator's own servers, so only the log has it.
    #[error("The certificate authority cannot be reached. Contact the operator if this persists.")]
    Unreachable(#[source] Box<Error>),
}

impl From<Error> for OrderError {
    fn from(error: Error) -> OrderError {
        match error {
            Error::Api(problem) => OrderError::Refused(detail_of(&problem)),
            Error::Timeout(_) => OrderError::TooSlow,
            other => OrderError::Unreachable(Box::new(other)),
        }
    }
}

/// Returns the authority's explanation as part of one line. It can quote a foreign server.
fn detail_of(problem: &Problem) -> String {
    let detail =
        problem.detail.as_deref().or(problem.r#type.as_deref()).unwrap_or_default().trim_end_matches('.');
    detail.chars().map(|c| if c.is_control() { ' ' } else { c }).take(MAX_DETAIL_CHARACTERS).collect()
}

/// A client for one certificate authority.
#[derive(Clone)]
pub(crate) struct AcmeClient {
    directory: Url,
    http: reqwest::Client,
}

impl AcmeClient {
    /// Creates a client that trusts the certificates in `ca_file`, or else those of the system.
    pub(crate) fn new(directory: Url, ca_file: Option<&Path>) -> Result<AcmeClient, String> {
        let mut http = reqwest::Client::builder().https_only(true).timeout(REQUEST_TIMEOUT);
        if let Some(path) = ca_file {
            http = http.tls_certs_only(crate::auth::read_ca_file("acme-ca-file", path)?);
        }
        let http = http.user_agent(concat!("rempart/", env!("CARGO_PKG_VERSION"))).build();
        Ok(AcmeClient {
            directory,
            http: http.map_err(|error| format!("acme-directory: {error}; install ca-certificates"))?,
        })
    }

    /// Starts the requests of one attempt to obtain a certificate.
    pub(super) fn session(&self) -> AcmeSession {
        AcmeSession { client: self.clone(), delay: Arc::default() }
    }

    /// Returns the URL of the authority's renewal information (RFC 9773). The error is the time after which to ask again, unless the
    /// authority simply offers none.
    pub(super) async fn renewal_info_url(&self) -> Result<String, Option<Duration>> {
        let (directory, delay) = self.get(self.directory.as_str()).await;
        directory["renewalInfo"].as_str().map(|url| url.trim_end_matches('/').to_owned()).ok_or(delay)
    }

    /// Returns the period in which the authority wants a certificate renewed, and the time after which to ask again.
    pub(super) async fn renewal_window(
        &self,
        url: &str,
        chain: &str,
    ) -> Option<(Option<[Timestamp; 2]>, Option<Duration>)> {
        let (info, delay) = self.get(&format!("{url}/{}", identifier_of(chain)?)).await;
        let [start, end] = ["start", "end"].map(|bound| {
            let time = OffsetDateTime::parse(info["suggestedWindow"][bound].as_str()?, &Rfc3339).ok()?;
            Some(Timestamp::from_unix_ms(time.unix_timestamp() * 1000))
        });
        Some((start.zip(end).map(Into::into), delay))
    }

    /// Fetches a JSON document, with the time after which to ask again. The document is null if the authority is unavailable.
    async fn get(&self, url: &str) -> (Value, Option<Duration>) {
        let response = match self.http.get(url).send().await {
            Ok(response) => response,
            Err(error) => {
                tracing::warn!(%error, "failed to ask for renewal information");
                return (Value::Null, Some(OUTAGE_DELAY));
            }
        };
        let delay = retry_after(response.headers());
        let is_available = !response.status().is_server_error();
        match Limited::new(Body::from(response), MAX_RESPONSE_BYTES).collect().await {
            Ok(body) if is_available => (serde_json::from_slice(&body.to_bytes()).unwrap_or_default(), delay),
            _ => (Value::Null, delay.or(Some(OUTAGE_DELAY))),
        }
    }
}

fn identifier_of(chain: &str) -> Option<CertificateIdentifier<'static>> {
    CertificateIdentifier::try_from(&CertificateDer::from_pem_slice(chain.as_bytes()).ok()?).ok()
}

/// Reads `Retry-After`, which is a number of seconds or a date.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let until_date = || httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok();
    Some(text.parse().ok().map(Duration::from_secs).or_else(until_date)?.min(MAX_RETRY_AFTER))
}

/// The time for which the authority has asked to be left alone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct RequestedDelay {
    pub(super) duration: Duration,
    /// Whether the authority is unavailable, as opposed to a rate limit that may concern only these domains.
    pub(super) is_for_all: bool,
}

/// The requests of one attempt. It notes `Retry-After`, which the errors of instant-acme do not carry.
#[derive(Clone)]
pub(super) struct AcmeSession {
    client: AcmeClient,
    delay: Arc<Mutex<RequestedDelay>>,
}

/// An order whose challenges have not been attempted yet.
pub(super) struct OpenOrder(Order);

impl AcmeSession {
    pub(super) fn requested_delay(&self) -> RequestedDelay {
        *self.delay.lock()
    }

    /// Places an order for `names`, as the successor of the chain `previous`.
    pub(super) async fn open(
        &self,
        account_key: PrivatePkcs8KeyDer<'static>,
        names: &BTreeSet<String>,
        previous: Option<&str>,
    ) -> Result<OpenOrder, OrderError> {
        // The authority returns the existing account if it knows the key.
        let key = (Key::from_pkcs8_der(account_key.clone_key())?, account_key.into());
        let builder = Account::builder_with_http(Box::new(self.clone()));
        let (account, _) = builder.create_from_key(key, self.client.directory.to_string()).await?;
        let names: Vec<Identifier> = names.iter().cloned().map(Identifier::Dns).collect();
        // An order that names its predecessor is exempt from rate limits. That fails if another account or authority issued it.
        if let Some(previous) = previous.and_then(identifier_of) {
            let replacement = account.new_order(&NewOrder::new(&names).replaces(previous)).await;
            if replacement.is_ok() || !self.requested_delay().duration.is_zero() {
                return Ok(OpenOrder(replacement?));
            }
        }
        Ok(OpenOrder(account.new_order(&NewOrder::new(&names)).await?))
    }

    /// Like [`AcmeSession::open`], but every name still has to be validated, and the token for each is returned too.
    ///
    /// An authority remembers an account's validations for weeks. In the shared account they may be another tenant's, so they are
    /// deactivated. Returns `None` if the authority does not give them up.
    pub(super) async fn open_unvalidated(
        &self,
        account_key: PrivatePkcs8KeyDer<'static>,
        names: &BTreeSet<String>,
        previous: Option<&str>,
    ) -> Result<Option<(OpenOrder, BTreeMap<String, String>)>, OrderError> {
        for _ in 0..MAX_FRESH_ATTEMPTS {
            let (mut order, mut tokens) =
                (self.open(account_key.clone_key(), names, previous).await?, BTreeMap::new());
            let mut authorisations = order.0.authorizations();
            while let Some(mut authorisation) = authorisations.next().await.transpose()? {
                if authorisation.status == AuthorizationStatus::Pending {
                    let http =
                        authorisation.challenges.iter().find(|one| one.r#type == ChallengeType::Http01);
                    let token =
                        http.map(|one| one.token.clone()).filter(|token| (1..=128).contains(&token.len()));
                    tokens.insert(authorisation.identifier().to_string(), token.ok_or(OrderError::Unusable)?);
                } else if let Err(error) = authorisation.deactivate().await {
                    return if self.requested_delay().duration.is_zero() {
                        Ok(None)
                    } else {
                        Err(error.into())
                    };
                }
            }
            if tokens.keys().eq(names) {
                return Ok(Some((order, tokens)));
            }
        }
        Ok(None)
    }
}

impl OpenOrder {
    /// Has the names validated, and returns the chain and its new key in PEM format.
    pub(super) async fn complete(self) -> Result<(String, String), OrderError> {
        let OpenOrder(mut order) = self;
        let mut authorisations = order.authorizations();
        while let Some(mut authorisation) = authorisations.next().await.transpose()? {
            // A name that a workspace's own account has validated recently needs no new challenge.
            if authorisation.status == AuthorizationStatus::Pending {
                authorisation
                    .challenge(ChallengeType::Http01)
                    .ok_or(OrderError::Unusable)?
                    .set_ready()
                    .await?;
            }
        }
        match order.poll_ready(&POLLING).await {
            Ok(OrderStatus::Ready) => {}
            // The order only says that it is invalid. Its challenges say for which name, and why.
            other => {
                return Err(failed_challenges(&mut order)
                    .await
                    .or(other.err().map(OrderError::from))
                    .unwrap_or(OrderError::Unusable));
            }
        }
        let key = order.finalize().await?;
        Ok((order.poll_certificate(&POLLING).await?, key))
    }
}

async fn failed_challenges(order: &mut Order) -> Option<OrderError> {
    let (mut authorisations, mut all, mut detail) = (order.authorizations(), Vec::new(), None);
    while let Some(Ok(mut authorisation)) = authorisations.next().await {
        let Ok(state) = authorisation.refresh().await else { break };
        if let Some(problem) = state.challenges.iter().find_map(|challenge| challenge.error.as_ref()) {
            all.push(state.identifier().to_string());
            detail.get_or_insert_with(|| detail_of(problem));
        }
    }
    Some(OrderError::NotValidated { domain: all.first()?.clone(), detail: detail?, all })
}

impl HttpClient for AcmeSession {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let (http, delay, (head, body)) =
            (self.client.http.clone(), self.delay.clone(), request.into_parts());
        Box::pin(async move {
            let Ok(body) = body.collect().await;
            let request =
                http.request(head.method, head.uri.to_string()).headers(head.headers).body(body.to_bytes());
            let response: Response<Body> =
                request.send().await.map_err(|error| Error::Other(error.into()))?.into();
            let status = response.status();
            // A rate limit without a time must not be tried again at once either.
            let default = (status == StatusCode::TOO_MANY_REQUESTS).then_some(Duration::from_secs(60));
            if let Some(duration) =
                retry_after(response.headers()).or(default).filter(|_| !status.is_success())
            {
                *delay.lock() = RequestedDelay { duration, is_for_all: status.is_server_error() };
            }
            Ok(response.map(|body| Limited::new(body, MAX_RESPONSE_BYTES)).into())
        })
    }
}

#[cfg(test)]
mod tests;
