//! Failover between the controllers of one installation.
//!
//! The client stays with one controller as long as it responds. If connecting fails, nothing was sent, so any call, idempotent or
//! not, goes to the next controller immediately. All clones of a client share the current controller.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use reqwest::{Request, RequestBuilder, Response, StatusCode, Url};

use super::SetupError;

/// Refuses a list of servers if one would get the token over a network in plain text, unless `REMPART_ALLOW_PLAIN_HTTP` is `true`.
///
/// # Errors
/// [`SetupError::PlainHttp`].
pub fn check_encrypted(servers: &str) -> Result<(), SetupError> {
    if std::env::var("REMPART_ALLOW_PLAIN_HTTP").is_ok_and(|value| value == "true") {
        return Ok(());
    }
    match servers.split(',').map(str::trim).find(|server| is_exposed(server)) {
        Some(server) => Err(SetupError::PlainHttp(server.to_owned())),
        None => Ok(()),
    }
}

fn is_exposed(server: &str) -> bool {
    let Ok(url) = Url::parse(server) else { return false };
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    url.scheme() == "http" && !is_local
}

/// Base URLs of the controllers, without trailing slashes. Requests are built against the first.
#[derive(Clone)]
pub(super) struct ServerList {
    urls: Arc<[String]>,
    current: Arc<AtomicUsize>,
}

impl ServerList {
    /// Parses a comma-separated list of addresses.
    pub(super) fn parse_list(text: &str) -> ServerList {
        let urls = text.split(',').map(|url| url.trim().trim_end_matches('/').to_owned());
        let urls: Vec<String> = urls.filter(|url| !url.is_empty()).collect();
        let urls = if urls.is_empty() { vec![String::new()] } else { urls };
        ServerList { urls: urls.into(), current: Arc::default() }
    }

    pub(super) fn first(&self) -> &str {
        &self.urls[0]
    }

    /// Returns the number of controllers other than the current one.
    pub(super) fn others(&self) -> usize {
        self.urls.len() - 1
    }

    /// Returns the target to name in an error message: `url`, or all controllers if there are several.
    pub(super) fn error_target(&self, url: &str) -> String {
        if self.others() == 0 { url.to_owned() } else { self.urls.join(", ") }
    }

    /// Sends the request to the controller that responded last.
    pub(super) async fn send(&self, request: RequestBuilder) -> Result<Response, reqwest::Error> {
        let (http, request) = request.build_split();
        let mut request = request?;
        let mut others = self.others();
        loop {
            let retry = if others > 0 { request.try_clone() } else { None };
            let current = self.current.load(Relaxed);
            self.retarget(&mut request, current);
            let error = match http.execute(request).await {
                Ok(response) => {
                    // This controller may be partitioned from its peers.
                    if response.status() == StatusCode::SERVICE_UNAVAILABLE {
                        self.fail_over(current);
                    }
                    return Ok(response);
                }
                Err(error) => error,
            };
            self.fail_over(current);
            request = match retry {
                Some(retry) if error.is_connect() => retry,
                _ => return Err(error),
            };
            others -= 1;
        }
    }

    /// Fails over after a connection to `url` has gone silent.
    pub(super) fn report_silent(&self, url: &Url) {
        let current = self.current.load(Relaxed);
        if strip_base(url, &self.urls[current]).is_some() {
            self.fail_over(current);
        }
    }

    /// Switches to the next controller, unless a concurrent call has already done so.
    fn fail_over(&self, left: usize) {
        let next = (left + 1) % self.urls.len();
        let _ = self.current.compare_exchange(left, next, Relaxed, Relaxed);
    }

    fn retarget(&self, request: &mut Request, server: usize) {
        // A URL outside the first base URL has its own address and is not rewritten.
        if server > 0
            && let Some(rest) = strip_base(request.url(), self.first())
            && let Ok(url) = Url::parse(&format!("{}{rest}", self.urls[server]))
        {
            *request.url_mut() = url;
        }
    }
}

/// Returns the part of `url` after `base`.
fn strip_base(url: &Url, base: &str) -> Option<String> {
    // Parsing normalises `base` in the same way as `url`.
    let base = Url::parse(base).ok()?;
    let rest = url.as_str().strip_prefix(base.as_str().trim_end_matches('/'))?;
    rest.starts_with('/').then(|| rest.to_owned())
}
