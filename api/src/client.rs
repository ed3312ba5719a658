//! A typed client for the REST API.
//!
//! The client never follows a redirect (the token is only for the configured server) and uses no proxy. It retries a call only if
//! [`Client::with_retries`] has enabled retries, and the call is idempotent or has met the rate limit.
//!
//! Deliberately absent: finding tokens and server addresses. The caller supplies both.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::action::{self, InstanceAction};
use crate::fleet::{Orphans, Repair};
use crate::region::Discovery;
use crate::standing::{self, Standing};
use crate::trace::{Connection, Trace};
use crate::{Problem, ProblemType, Provider, ResourceView, Urn};

mod audit;
mod auth;
mod billing;
mod cluster;
mod download;
mod error;
mod identity;
mod list;
mod object_storage;
mod operate;
mod servers;
mod service_account;
mod tls;
mod unlock;
mod upload;
mod wait;
mod watch;
mod workflow;

pub use download::Download;
pub use error::{ClientError, SetupError};
pub use list::{Deleted, Page};
pub use servers::check_encrypted;
pub use service_account::{SignerError, TokenSigner};
pub use wait::{Goal, Obstacle, Progress, WaitError};
pub use watch::{Event, Watch};

/// Timeout of a call, except for uploads.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum time spent retrying a server that does not respond at all.
const CONNECT_RETRY_PERIOD: Duration = Duration::from_secs(2);

/// Maximum time that one call waits for the rate limit.
const RATE_LIMIT_PERIOD: Duration = Duration::from_secs(120);

/// A client for one installation, authenticated as one subject. Cheap to clone.
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    servers: servers::ServerList,
    token: Arc<dyn Fn() -> String + Send + Sync>,
    patience: Duration,
    for_assistant: bool,
}

impl std::fmt::Debug for Client {
    /// Omits the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("base_url", &self.base_url()).finish_non_exhaustive()
    }
}

/// Idempotency of a call.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Idempotency {
    /// Not idempotent.
    NonIdempotent,
    /// Idempotent.
    Idempotent,
    /// Idempotent, but a retry may find the resource already deleted.
    Gone,
    /// Idempotent, but a retry may find the resource that the first attempt created.
    Created,
}

/// A status and a body, if there is one.
type RawResponse = (u16, Option<Value>);

impl Client {
    /// Creates a client for the installation at `base_url`, with a bearer token. HTTPS is verified against the system's CAs.
    ///
    /// `base_url` may list several controllers, separated by commas: the client fails over to the next when one is unreachable.
    ///
    /// # Errors
    /// See [`SetupError`].
    pub fn new(base_url: &str, token: &str) -> Result<Client, SetupError> {
        Client::with_ca(base_url, token, None)
    }

    /// Creates a client for the installation at `base_url`. If `ca_pem` is given, HTTPS is verified against its CAs only.
    ///
    /// # Errors
    /// See [`SetupError`].
    pub fn with_ca(base_url: &str, token: &str, ca_pem: Option<&[u8]>) -> Result<Client, SetupError> {
        check_encrypted(base_url)?;
        let mut builder = reqwest::Client::builder()
            .timeout(CALL_TIMEOUT)
            .connect_timeout(CONNECT_TIMEOUT)
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .user_agent(concat!("rempart/", env!("CARGO_PKG_VERSION")));
        if let Some(pem) = ca_pem {
            let authorities = reqwest::Certificate::from_pem_bundle(pem)?;
            builder = match tls::config_trusting(pem) {
                Some(config) => builder.tls_backend_preconfigured(config),
                None => builder.tls_certs_only(authorities),
            };
        } else if !base_url.contains("https:") {
            // Skip loading the system's CAs, so that plain HTTP works on a system that has none.
            builder = builder.tls_certs_only([]);
        }
        let token = token.to_owned();
        Ok(Client {
            http: builder.build()?,
            servers: servers::ServerList::parse_list(base_url),
            token: Arc::new(move || token.clone()),
            patience: Duration::ZERO,
            for_assistant: false,
        })
    }

    /// Enables retries of idempotent calls: reads, deletions, creations, and PUTs without a version. A 503 is retried for
    /// `patience`, an unresponsive server for at most two seconds. Any call waits for the rate limit, for up to two minutes.
    #[must_use]
    pub fn with_retries(self, timeout: Duration) -> Client {
        Client { patience: timeout, ..self }
    }

    /// Returns the installation's address without a trailing slash; the first one if there are several.
    pub fn base_url(&self) -> &str {
        self.servers.first()
    }

    /// Returns the URL of a resource.
    pub fn url(&self, urn: &Urn) -> String {
        self.provider_url(urn.kind().info().provider, urn)
    }

    /// Returns the URL for writing a resource. Some kinds are read-only under their own provider, and operators write them under
    /// another.
    fn write_url(&self, urn: &Urn) -> String {
        let info = urn.kind().info();
        self.provider_url(info.kept_under.unwrap_or(info.provider), urn)
    }

    /// Returns the path of [`Client::write_url`].
    fn write_path(&self, urn: &Urn) -> String {
        self.write_url(urn).split_off(self.base_url().len())
    }

    fn provider_url(&self, provider: Provider, urn: &Urn) -> String {
        format!("{}/providers/{}/{}", self.base_url(), provider.id(), urn.path())
    }

    /// Reads a resource.
    pub async fn get(&self, urn: &Urn) -> Result<ResourceView, ClientError> {
        let url = self.url(urn);
        let (status, body) = self.send(reqwest::Method::GET, &url, None, None).await?;
        decode(status, &url, body)
    }

    /// Creates (`true`) or replaces a resource.
    pub async fn put(&self, urn: &Urn, body: &Value) -> Result<(bool, ResourceView), ClientError> {
        self.put_if(urn, body, None).await
    }

    /// Creates (`true`) or replaces a resource. With `version`, the write is conditional on that resource version.
    pub async fn put_if(
        &self,
        urn: &Urn,
        body: &Value,
        version: Option<u64>,
    ) -> Result<(bool, ResourceView), ClientError> {
        let url = self.write_url(urn);
        let (status, body) = self.send(reqwest::Method::PUT, &url, Some(body), version).await?;
        Ok((status == 201, decode(status, &url, body)?))
    }

    /// Creates a resource. An existing resource is left unchanged, and the call fails with [`ProblemType::PreconditionFailed`],
    /// whose detail describes the conflict.
    pub async fn create(&self, urn: &Urn, body: &Value) -> Result<ResourceView, ClientError> {
        let url = self.write_url(urn);
        let request = self.http.request(reqwest::Method::PUT, &url).header("if-none-match", "*").json(body);
        let (status, body) = self.send_with_retries(request, &url, Idempotency::Created).await?;
        decode(status, &url, body)
    }

    /// Returns the explanation of a resource's current state.
    pub async fn explain(&self, urn: &Urn) -> Result<Standing, ClientError> {
        let provider = urn.kind().info().provider.name();
        let url =
            format!("{}/providers/{}/v1/{provider}/{}", self.base_url(), standing::PROVIDER, urn.path());
        let (status, body) = self.send(reqwest::Method::GET, &url, None, None).await?;
        decode(status, &url, body)
    }

    /// Returns whether a connection of `instance` is allowed, and the reason.
    pub async fn trace(&self, instance: &Urn, connection: &Connection) -> Result<Trace, ClientError> {
        let provider = instance.kind().info().provider.name();
        let base = format!("{}/providers/{}/v1/{provider}", self.base_url(), standing::PROVIDER);
        let url = format!("{base}/{}", instance.path());
        let request = self.http.request(reqwest::Method::GET, &url).query(connection);
        let (status, body) = self.send_with_retries(request, &url, Idempotency::Idempotent).await?;
        decode(status, &url, body)
    }

    /// Lists orphans: objects on hosts without a record, and records whose object is missing. For operators.
    pub async fn orphans(&self) -> Result<Orphans, ClientError> {
        let url = format!("{}/providers/rempart.fleet/v1/orphans", self.base_url());
        let (status, body) = self.send(reqwest::Method::GET, &url, None, None).await?;
        decode(status, &url, body)
    }

    /// Requests a repair of the orphan `id`.
    pub async fn repair(&self, id: &str, repair: Repair) -> Result<(), ClientError> {
        let url = format!("{}/providers/rempart.fleet/v1/orphans/{id}/{}", self.base_url(), repair.name());
        self.send(reqwest::Method::POST, &url, None, None).await.map(|_| ())
    }

    /// Returns the orphan `id` to its tenant, as `reference` or, by default, as the resource that it used to be.
    pub async fn adopt(&self, id: &str, reference: Option<&Urn>) -> Result<(), ClientError> {
        let mut url = format!("{}/providers/rempart.fleet/v1/orphans/{id}/adopt", self.base_url());
        if let Some(urn) = reference {
            url.push_str(&format!("?ref={urn}"));
        }
        self.send(reqwest::Method::POST, &url, None, None).await.map(|_| ())
    }

    /// Requests the deletion of a resource.
    pub async fn delete(&self, urn: &Urn) -> Result<(), ClientError> {
        self.delete_if(urn, None).await
    }

    /// Requests the deletion of a resource. With `version`, the request is conditional on that resource version.
    pub async fn delete_if(&self, urn: &Urn, version: Option<u64>) -> Result<(), ClientError> {
        self.send(reqwest::Method::DELETE, &self.url(urn), None, version).await.map(|_| ())
    }

    /// Invokes an action of the resource's kind ([`crate::KindInfo::actions`]), such as `start`, `stop` or `restart` of an instance.
    pub async fn act(&self, urn: &Urn, action: &str) -> Result<(), ClientError> {
        self.act_if(urn, action, None).await
    }

    /// Invokes an action of the resource's kind. With `version`, the request is conditional on that resource version.
    pub async fn act_if(&self, urn: &Urn, action: &str, version: Option<u64>) -> Result<(), ClientError> {
        let url = format!("{}/{action}", self.url(urn));
        self.send(reqwest::Method::POST, &url, None, version).await.map(|_| ())
    }

    /// Requests an action on an instance in any state; the action runs as soon as possible. Idempotent, except for a restart.
    pub async fn request_action(&self, instance: &Urn, action: &InstanceAction) -> Result<(), ClientError> {
        let url = self.action_url(instance, action);
        let body = match action {
            InstanceAction::Resize(resize) => serde_json::to_value(resize).ok(),
            _ => None,
        };
        let mut request = self.http.request(reqwest::Method::POST, &url);
        if let Some(body) = &body {
            request = request.json(body);
        }
        let idempotency = if *action == InstanceAction::Restart {
            Idempotency::NonIdempotent
        } else {
            Idempotency::Idempotent
        };
        self.send_with_retries(request, &url, idempotency).await.map(|_| ())
    }

    fn action_url(&self, instance: &Urn, action: &InstanceAction) -> String {
        format!("{}/providers/{}/v1/{}/{}", self.base_url(), action::PROVIDER, instance.path(), action.name())
    }

    /// Fetches the endpoints of the installation's global providers. The token is not sent.
    pub async fn discover(&self) -> Result<Discovery, ClientError> {
        let url = format!("{}/.wellknown/secapi", self.base_url());
        let response = self.send_checked(self.request(reqwest::Method::GET, &url), &url).await?;
        let status = response.status().as_u16();
        let bytes =
            response.bytes().await.map_err(|error| ClientError::Transport { url: url.clone(), error })?;
        decode(status, &url, serde_json::from_slice(&bytes).ok())
    }

    /// Sends an arbitrary request, and returns the status and JSON body of a successful response.
    pub async fn send(
        &self,
        method: reqwest::Method,
        url: &str,
        body: Option<&Value>,
        if_unmodified_since: Option<u64>,
    ) -> Result<RawResponse, ClientError> {
        let idempotency = match method {
            reqwest::Method::POST => Idempotency::NonIdempotent,
            _ if if_unmodified_since.is_some() => Idempotency::NonIdempotent,
            reqwest::Method::DELETE => Idempotency::Gone,
            _ => Idempotency::Idempotent,
        };
        let mut request = self.http.request(method, url);
        if let Some(body) = body {
            request = request.json(body);
        }
        if let Some(version) = if_unmodified_since {
            request = request.header("if-unmodified-since", version);
        }
        self.send_with_retries(request, url, idempotency).await
    }

    /// Sends `request`, and retries it if that is safe and retries are enabled.
    async fn send_with_retries(
        &self,
        request: reqwest::RequestBuilder,
        url: &str,
        idempotency: Idempotency,
    ) -> Result<RawResponse, ClientError> {
        let start = Instant::now();
        let mut pause = Duration::from_millis(100);
        let mut request = self.authenticate(request);
        let mut repeated = false;
        let mut others = self.servers.others();
        let is_idempotent = idempotency != Idempotency::NonIdempotent;
        loop {
            let retry = request.try_clone();
            let error = match self.send_once(request, url).await {
                // An earlier attempt deleted the resource, and its response was lost.
                Err(error) if repeated && idempotency == Idempotency::Gone && error.status() == Some(404) => {
                    return Ok((202, None));
                }
                Err(ClientError::Problem(mut problem))
                    if repeated
                        && idempotency == Idempotency::Created
                        && problem.class == ProblemType::PreconditionFailed =>
                {
                    problem.detail.push_str(
                        ". An earlier attempt of this request, whose response was lost, may have created it",
                    );
                    return Err(ClientError::Problem(problem));
                }
                Err(error) => error,
                answer => return answer,
            };
            let is_of_server = matches!(error, ClientError::Transport { .. }) || error.status() == Some(503);
            if is_idempotent
                && is_of_server
                && others > 0
                && let Some(retry) = retry.as_ref().and_then(reqwest::RequestBuilder::try_clone)
            {
                // Fail over to another controller.
                (request, repeated, others) = (retry, true, others - 1);
                continue;
            }
            let timeout = match &error {
                ClientError::Transport { error, .. } if error.is_timeout() => Duration::ZERO,
                ClientError::Transport { error, .. } if error.is_connect() || is_idempotent => {
                    self.patience.min(CONNECT_RETRY_PERIOD)
                }
                other if is_idempotent && other.status() == Some(503) => self.patience,
                _ => Duration::ZERO,
            };
            request = match retry {
                Some(retry) if start.elapsed() + pause < timeout => retry,
                _ => return Err(error),
            };
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(Duration::from_secs(2));
            repeated = true;
        }
    }

    async fn send_once(
        &self,
        request: reqwest::RequestBuilder,
        url: &str,
    ) -> Result<RawResponse, ClientError> {
        let response = Box::pin(self.send_checked(request, url)).await?;
        let status = response.status().as_u16();
        let bytes =
            response.bytes().await.map_err(|error| ClientError::Transport { url: url.to_owned(), error })?;
        Ok((status, serde_json::from_slice(&bytes).ok()))
    }

    /// Builds an unauthenticated request.
    pub(crate) fn request(&self, method: reqwest::Method, url: &str) -> reqwest::RequestBuilder {
        self.http.request(method, url)
    }

    /// Sends `request`, and repeats it only after the rate limit, which refuses a request before it has any effect. A successful
    /// response (including 101 Switching Protocols) is returned with its body unread.
    pub(crate) async fn send_checked(
        &self,
        mut request: reqwest::RequestBuilder,
        url: &str,
    ) -> Result<reqwest::Response, ClientError> {
        let start = Instant::now();
        loop {
            let retry = if self.patience.is_zero() { None } else { request.try_clone() };
            let response = self.servers.send(request).await;
            let response = response
                .map_err(|error| ClientError::Transport { url: self.servers.error_target(url), error })?;
            let pause = retry_after(&response);
            let error = match self.check_response(response, url).await {
                Err(error) if error.is_rate_limit() => error,
                outcome => return outcome,
            };
            request = match retry {
                Some(retry) if pause < RATE_LIMIT_PERIOD.saturating_sub(start.elapsed()) => retry,
                _ => return Err(error),
            };
            tokio::time::sleep(pause).await;
        }
    }

    async fn check_response(
        &self,
        response: reqwest::Response,
        url: &str,
    ) -> Result<reqwest::Response, ClientError> {
        let transport = |error: reqwest::Error| ClientError::Transport { url: url.to_owned(), error };
        let status = response.status();
        if status.is_success() || status == reqwest::StatusCode::SWITCHING_PROTOCOLS {
            return Ok(response);
        }
        let id = response.headers().get("x-request-id").and_then(|id| id.to_str().ok()).map(str::to_owned);
        let bytes = response.bytes().await.map_err(transport)?;
        Err(match serde_json::from_slice::<Problem>(&bytes) {
            Ok(mut problem) => {
                // Operators need the request id to trace a server-side error.
                if let Some(id) = id.filter(|_| status.is_server_error()) {
                    problem.detail.push_str(&format!(" (x-request-id {id})"));
                }
                ClientError::Problem(Box::new(problem))
            }
            Err(_) => unexpected(status.as_u16(), url, &String::from_utf8_lossy(&bytes)),
        })
    }
}

/// Returns the pause that a response asks for, and at least a second.
fn retry_after(response: &reqwest::Response) -> Duration {
    let header = response.headers().get(reqwest::header::RETRY_AFTER);
    let seconds = header.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    Duration::from_secs(seconds.unwrap_or_default().max(1))
}

fn unexpected(status: u16, url: &str, body: &str) -> ClientError {
    ClientError::Unexpected { status, url: url.to_owned(), body: body.chars().take(200).collect() }
}

fn decode<T: serde::de::DeserializeOwned>(
    status: u16,
    url: &str,
    body: Option<Value>,
) -> Result<T, ClientError> {
    let body = body.unwrap_or_default();
    T::deserialize(&body).map_err(|_| unexpected(status, url, &body.to_string()))
}

#[cfg(test)]
mod tests;
