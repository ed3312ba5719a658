//! Operator calls that manage the controllers.

use std::time::Duration;

use reqwest::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use reqwest::{Method, Version};
use serde_json::json;
use tokio::time::timeout;

use super::{Client, ClientError, decode};
use crate::cluster::{BACKUP_HEADER, BASE, BackupRequest, BackupSummary, ReplicaList, ResumeRequest};
use crate::recovery::{self, RecoveryKitFile};

/// Overall timeout of a download, even one that makes steady progress.
const TIMEOUT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Idle timeout, needed because a server that loses power never closes the connection. The server waits up to half a minute for
/// Postgres before it starts, and drops an idle client after one minute.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

impl Client {
    /// Returns the status of all controllers.
    pub async fn replicas(&self) -> Result<ReplicaList, ClientError> {
        let url = self.replicas_url();
        let (status, body) = self.send(Method::GET, &url, None, None).await?;
        decode(status, &url, body)
    }

    /// Adds a controller as a voter. `address` is where it listens for its peers.
    pub async fn join_replica(&self, id: u64, address: &str) -> Result<(), ClientError> {
        let body = json!({ "spec": { "address": address } });
        let url = format!("{}/{id}", self.replicas_url());
        self.send(Method::PUT, &url, Some(&body), None).await.map(|_| ())
    }

    /// Removes a controller permanently.
    pub async fn remove_replica(&self, id: u64) -> Result<(), ClientError> {
        let url = format!("{}/{id}", self.replicas_url());
        self.send(Method::DELETE, &url, None, None).await.map(|_| ())
    }

    /// Transfers leadership to a controller.
    pub async fn lead_replica(&self, id: u64) -> Result<(), ClientError> {
        let url = format!("{}/{id}/lead", self.replicas_url());
        self.send(Method::POST, &url, None, None).await.map(|_| ())
    }

    /// Lets a restored cluster accept writes again, regardless of the hosts in `without`.
    pub async fn resume_cluster(&self, without: &[String]) -> Result<(), ClientError> {
        let body = json!(ResumeRequest { without: without.to_vec() });
        let url = format!("{}{BASE}/resume", self.base_url());
        self.send(Method::POST, &url, Some(&body), None).await.map(|_| ())
    }

    /// Returns the recovery kit. The server records it as fetched.
    pub async fn recovery_kit(&self) -> Result<RecoveryKitFile, ClientError> {
        let url = format!("{}{}", self.base_url(), recovery::KIT);
        let (status, body) = self.send(Method::POST, &url, None, None).await?;
        decode(status, &url, body)
    }

    /// Starts a backup of the control plane to every backup target. The installation's status shows the outcomes.
    pub async fn back_up_to_targets(&self) -> Result<(), ClientError> {
        let url = format!("{}{}", self.base_url(), recovery::BACKUPS);
        self.send(Method::POST, &url, None, None).await.map(|_| ())
    }

    /// Starts a backup of the control plane, encrypted to `recipients`, and returns its summary and its byte stream.
    ///
    /// # Errors
    /// As for any call, and [`ClientError::Cut`] if nothing arrives for two minutes or the response has no framing that marks its
    /// end.
    pub async fn backup(&self, recipients: &[String]) -> Result<(BackupSummary, Download), ClientError> {
        let url = format!("{}{BASE}/backup", self.base_url());
        let body = BackupRequest { recipients: recipients.to_vec() };
        let download = self.start_download(self.request(Method::POST, &url).json(&body), url.clone()).await?;
        let response = &download.response;
        let summary = response.headers().get(BACKUP_HEADER).and_then(|value| value.to_str().ok());
        match summary.and_then(|text| serde_json::from_str(text).ok()) {
            Some(summary) => Ok((summary, download)),
            None => Err(ClientError::Unexpected {
                status: response.status().as_u16(),
                url,
                body: format!("missing header {BACKUP_HEADER}"),
            }),
        }
    }

    /// Sends a request whose response is a stream of unknown length.
    pub(super) async fn start_download(
        &self,
        request: reqwest::RequestBuilder,
        url: String,
    ) -> Result<Download, ClientError> {
        let sent =
            timeout(IDLE_TIMEOUT, self.send_checked(self.authenticate(request.timeout(TIMEOUT)), &url)).await;
        let response = sent.map_err(|_| idle_error(&url, IDLE_TIMEOUT))??;
        if !has_framing(&response) {
            let why = "the response has no Content-Length and is not chunked, so truncation could not be detected; a proxy \
                between this client and the controller is modifying it";
            return Err(ClientError::Cut { url, why: why.to_owned() });
        }
        Ok(Download { response, url, silence: IDLE_TIMEOUT })
    }

    fn replicas_url(&self) -> String {
        format!("{}{BASE}/replicas", self.base_url())
    }
}

/// Returns whether the end of the body can be distinguished from a closed connection.
fn has_framing(response: &reqwest::Response) -> bool {
    let headers = response.headers();
    let chunked =
        headers.get_all(TRANSFER_ENCODING).iter().any(|value| value.as_bytes().ends_with(b"chunked"));
    chunked || headers.contains_key(CONTENT_LENGTH) || response.version() > Version::HTTP_11
}

fn idle_error(url: &str, silence: Duration) -> ClientError {
    ClientError::Cut { url: url.to_owned(), why: format!("no data received for {} s", silence.as_secs_f32()) }
}

/// The download of a backup or a statement.
pub struct Download {
    response: reqwest::Response,
    url: String,
    pub(super) silence: Duration,
}

impl Download {
    /// Returns the next chunk, or `None` once the download is complete.
    ///
    /// # Errors
    /// [`ClientError::Cut`]: the connection broke, the server aborted, or nothing arrived for two minutes.
    pub async fn piece(&mut self) -> Result<Option<Vec<u8>>, ClientError> {
        let piece = timeout(self.silence, self.response.chunk()).await;
        match piece.map_err(|_| idle_error(&self.url, self.silence))? {
            Ok(piece) => Ok(piece.map(|bytes| bytes.to_vec())),
            Err(error) => Err(ClientError::Cut { url: self.url.clone(), why: root_cause(&error) }),
        }
    }
}

/// Returns the message of the root cause, without the context around it.
fn root_cause(error: &dyn std::error::Error) -> String {
    std::iter::successors(Some(error), |error| error.source()).last().unwrap_or(error).to_string()
}
