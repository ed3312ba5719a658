//! Downloads from servers outside the installation.
//!
//! Invariants: a token goes only to its own origin; each hop of a redirect is checked like the first, so a foreign server cannot direct a
//! controller into the operator's network.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use ipnet::IpNet;
use rempart_outbound::Proxy;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue, LINK, LOCATION, RANGE, USER_AGENT};
use reqwest::{Response, StatusCode, Url};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout};

const MAX_REDIRECTS: usize = 10;
const MAX_DOCUMENT_BYTES: usize = 8 << 20;
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);
/// The time that a server has to begin its response. The redirectors of distributions can take most of a minute.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of times that a redirector is asked at once for another mirror.
const OTHER_MIRRORS: usize = 4;
/// The pauses, in seconds, before each further attempt. They start again whenever new data has arrived.
const RETRY_PAUSES: [u64; 4] = [1, 2, 4, 8];
/// Each report of progress is a log entry, so reports are limited both in time and in number.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
const REPORT_STEP_PERCENT: u8 = 5;
const REFUSED: &str = "it must use https:// and resolve to a public address, or be in the controllers' setting download-networks";
const REFUSED_TO_TENANTS: &str = "it must use https:// and resolve to a public address";

/// A failed download. Messages name only the host, because the rest of a redirected URL can hold a credential.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DownloadError {
    #[error(
        "The controller cannot download from {host}: {why}. Check the URL, and the controllers' DNS and internet access."
    )]
    Unreachable { host: String, why: String },
    #[error("{host} answered with status {status}. Try again later.")]
    Status { host: String, status: StatusCode },
    #[error("{0} redirects the request too often. Check its URL.")]
    TooManyRedirects(String),
    #[error("{0} did not answer with the expected document. Check its URL.")]
    UnexpectedDocument(String),
    #[error(
        "The download was interrupted after {0} bytes, and could not be resumed. Nothing was stored; try again."
    )]
    Interrupted(u64),
}

impl DownloadError {
    pub(crate) fn silent(url: &Url) -> DownloadError {
        DownloadError::Unreachable { host: host_of(url), why: "it does not answer in time".to_owned() }
    }

    fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { why, .. } => !why.starts_with(REFUSED_TO_TENANTS),
            Self::Status { status, .. } => {
                status.is_server_error()
                    || matches!(*status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT)
            }
            _ => false,
        }
    }
}

fn host_of(url: &Url) -> String {
    url.host_str().unwrap_or("a URL without a host").to_owned()
}

fn failed(url: &Url, error: reqwest::Error) -> DownloadError {
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &(dyn Error + 'static)), |error| (*error).source());
    DownloadError::Unreachable {
        host: host_of(url),
        why: causes.last().map(ToString::to_string).unwrap_or_default(),
    }
}

#[derive(Clone)]
pub(crate) struct Downloader {
    /// The networks that may be reached in addition to public addresses.
    allowed: Vec<IpNet>,
    refusal: &'static str,
    proxy: Option<Proxy>,
    /// A server, and the header `Authorization` for its origin.
    authorization: Option<(Url, HeaderValue)>,
}

impl Downloader {
    pub(crate) fn for_operators(allowed: &[IpNet], proxy: Option<Proxy>) -> Downloader {
        Downloader { allowed: allowed.into(), refusal: REFUSED, proxy, authorization: None }
    }

    pub(crate) fn for_tenants(allowed: &[IpNet], proxy: Option<Proxy>) -> Downloader {
        Downloader { allowed: allowed.into(), refusal: REFUSED_TO_TENANTS, proxy, authorization: None }
    }

    /// Returns a downloader that sends a bearer token to `server`; `None` if the token is not one word of ASCII.
    pub(crate) fn with_token(&self, server: Url, token: &str) -> Option<Downloader> {
        let mut value = HeaderValue::try_from(format!("Bearer {token}")).ok()?;
        value.set_sensitive(true);
        (!token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic()))
            .then(|| Downloader { authorization: Some((server, value)), ..self.clone() })
    }

    /// Starts a download, and returns the host to which it was redirected, if any. It repeats the request after a transient failure, and
    /// after any failure of a mirror, because the redirector may choose another one.
    async fn get_with_retries(&self, url: &Url) -> Result<(Response, Option<String>), DownloadError> {
        let (mut pauses, mut other_mirrors) = (RETRY_PAUSES.into_iter(), 0..OTHER_MIRRORS);
        loop {
            let mut last_hop = url.clone();
            match self.get(&mut last_hop, 0).await {
                Ok(response) => return Ok((response, (last_hop != *url).then(|| host_of(&last_hop)))),
                // A mirror that lacks the file may also catch up.
                Err(error)
                    if error.is_transient()
                        || (last_hop != *url && matches!(error, DownloadError::Status { .. })) =>
                {
                    tokio::time::sleep(Duration::from_secs(pauses.next().ok_or(error)?)).await
                }
                Err(_) if last_hop != *url && other_mirrors.next().is_some() => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Follows redirects, and leaves the last hop in `url`.
    async fn get(&self, url: &mut Url, offset: u64) -> Result<Response, DownloadError> {
        for _ in 0..=MAX_REDIRECTS {
            let response = timeout(RESPONSE_TIMEOUT, self.send(url, offset))
                .await
                .map_err(|_| DownloadError::silent(url))??;
            let location =
                response.headers().get(LOCATION).and_then(|target| url.join(target.to_str().ok()?).ok());
            match (response.status(), location) {
                (status, _) if status.is_success() => return Ok(response),
                (status, Some(target)) if status.is_redirection() => *url = target,
                (status, _) => return Err(DownloadError::Status { host: host_of(url), status }),
            }
        }
        Err(DownloadError::TooManyRedirects(host_of(url)))
    }

    async fn send(&self, url: &Url, offset: u64) -> Result<Response, DownloadError> {
        let unreachable = |why: String| DownloadError::Unreachable { host: host_of(url), why };
        let mut headers = HeaderMap::from_iter([(USER_AGENT, HeaderValue::from_static("rempart"))]);
        headers.extend(
            HeaderValue::try_from(format!("bytes={offset}-"))
                .ok()
                .filter(|_| offset > 0)
                .map(|range| (RANGE, range)),
        );
        let authorization = self.authorization.iter().filter(|(server, _)| server.origin() == url.origin());
        headers.extend(authorization.map(|(_, value)| (AUTHORIZATION, value.clone())));
        if let Some(proxy) = &self.proxy
            && let Some(outcome) = Box::pin(proxy.send(url, &self.allowed, headers.clone(), None)).await
        {
            return outcome.map_err(|error| unreachable(error.to_string()));
        }
        let client = rempart_outbound::client_for(url, &self.allowed, self.refusal)
            .map_err(|why| unreachable(why.to_owned()))?;
        let client = client.connect_timeout(SILENCE_TIMEOUT).build().map_err(|error| failed(url, error))?;
        client.get(url.clone()).headers(headers).send().await.map_err(|error| failed(url, error))
    }

    /// Downloads a small file into memory.
    pub(crate) async fn document(&self, url: &Url) -> Result<Vec<u8>, DownloadError> {
        self.file(url.clone(), None).await?.read_to_end().await
    }

    /// Downloads a JSON document. If it is a page of a list, this also returns the link to the next page.
    pub(crate) async fn json<T: DeserializeOwned>(
        &self,
        url: &Url,
    ) -> Result<(T, Option<Url>), DownloadError> {
        let file = self.file(url.clone(), None).await?;
        let next = file.response.as_ref().and_then(|response| url.join(next_page(response.headers())?).ok());
        let document = serde_json::from_slice(&file.read_to_end().await?);
        Ok((document.map_err(|_| DownloadError::UnexpectedDocument(host_of(url)))?, next))
    }

    /// Starts to download a file, whose size defaults to the one that the server states. The caller must verify the content, which may
    /// come from several responses.
    pub(crate) async fn file(&self, url: Url, size: Option<u64>) -> Result<FileDownload<'_>, DownloadError> {
        let (response, mirror) = self.get_with_retries(&url).await?;
        Ok(FileDownload {
            downloader: self,
            url,
            size: size.or(response.content_length()),
            response: Some(response),
            mirror,
            received: 0,
            repeated: 0,
            progress: DownloadProgress::start(),
        })
    }
}

/// Returns the target of the link with the relation `next` (RFC 8288).
fn next_page(headers: &HeaderMap) -> Option<&str> {
    let values = headers.get_all(LINK).into_iter().filter_map(|value| value.to_str().ok());
    let mut links = values.flat_map(|value| value.split('<')).filter_map(|link| link.split_once('>'));
    links.find_map(|(target, parameters)| {
        parameters.replace(['"', ' '], "").contains(";rel=next").then_some(target)
    })
}

/// The last report on the progress of a download.
pub(crate) struct DownloadProgress {
    percent: u8,
    at: Instant,
}

impl DownloadProgress {
    pub(crate) fn start() -> Self {
        Self { percent: 0, at: Instant::now() }
    }

    /// Returns the percentage that has been received, if it is time to report it.
    pub(crate) fn next_report(&mut self, received: u64, size: u64) -> Option<u8> {
        let percent = u8::try_from(received * 100 / size.max(1)).unwrap_or(100);
        if percent.saturating_sub(self.percent) < REPORT_STEP_PERCENT || self.at.elapsed() < REPORT_INTERVAL {
            return None;
        }
        *self = Self { percent, at: Instant::now() };
        Some(percent)
    }
}

/// A download that resumes after an interruption.
pub(crate) struct FileDownload<'a> {
    downloader: &'a Downloader,
    url: Url,
    response: Option<Response>,
    /// The host to which the request was redirected. A second download might come from another one.
    pub(crate) mirror: Option<String>,
    /// `None` until the end of a response that does not state its length.
    pub(crate) size: Option<u64>,
    pub(crate) received: u64,
    /// The bytes to skip, because a server without ranges has started again from the beginning.
    repeated: u64,
    progress: DownloadProgress,
}

impl FileDownload<'_> {
    pub(crate) fn progress_to_report(&mut self) -> Option<u8> {
        self.progress.next_report(self.received, self.size?)
    }

    async fn read_to_end(mut self) -> Result<Vec<u8>, DownloadError> {
        let mut body = Vec::new();
        while let Some(chunk) = self.next().await? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_DOCUMENT_BYTES {
                return Err(DownloadError::UnexpectedDocument(host_of(&self.url)));
            }
        }
        Ok(body)
    }

    fn is_complete(&self) -> bool {
        self.size.is_some_and(|size| self.received >= size)
    }

    /// Returns the next bytes; `None` once the file is complete.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, DownloadError> {
        let mut pauses = RETRY_PAUSES.into_iter();
        while !self.is_complete() {
            if let Some(bytes) = self.read().await {
                self.received += bytes.len() as u64;
                return Ok(Some(bytes));
            }
            if self.is_complete() {
                break;
            }
            let pause = pauses.next().ok_or(DownloadError::Interrupted(self.received))?;
            tokio::time::sleep(Duration::from_secs(pause)).await;
            // The original URL is used, because the target of its redirect may have expired.
            self.response = self.downloader.get(&mut self.url.clone(), self.received).await.ok();
            let is_range = self
                .response
                .as_ref()
                .is_some_and(|response| response.status() == StatusCode::PARTIAL_CONTENT);
            self.repeated = if is_range { 0 } else { self.received };
        }
        Ok(None)
    }

    /// Returns new bytes of the current response; `None` if it has ended or failed.
    async fn read(&mut self) -> Option<Bytes> {
        loop {
            let Some(bytes) = timeout(SILENCE_TIMEOUT, self.response.as_mut()?.chunk()).await.ok()?.ok()?
            else {
                self.size.get_or_insert(self.received);
                return None;
            };
            let skipped = bytes.len().min(usize::try_from(self.repeated).unwrap_or(usize::MAX));
            self.repeated -= skipped as u64;
            if skipped < bytes.len() {
                return Some(bytes.slice(skipped..));
            }
        }
    }
}
