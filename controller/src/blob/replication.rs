//! Blob replication: from one replica to a majority, and from a peer to a replica that lacks the blob.

use std::sync::Arc;
use std::time::Duration;

use rempart_api::storage::BlobSpec;
use rempart_proto::blob::v1::blobs_client::BlobsClient;
use rempart_proto::blob::v1::{HasRequest, PullRequest, ReadRequest};
use tokio::task::JoinSet;
use tokio::time::{timeout, timeout_at};
use tonic::Status;

use super::incoming::{ExpectedBlob, IncomingBlob};
use super::{BlobError, BlobName, Blobs, server};

/// Idle timeout for a peer's transfer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// Base timeout for reaching a majority; one second is added per `REPLICATION_BYTES_PER_SECOND`.
const REPLICATION_BASE_TIMEOUT: Duration = Duration::from_secs(20);
const REPLICATION_BYTES_PER_SECOND: u64 = 8 << 20;
/// Timeout for asking a peer whether it has a blob.
const HAS_TIMEOUT: Duration = Duration::from_secs(5);

impl Blobs {
    /// Replicas that make a majority.
    fn majority(&self) -> usize {
        self.inner.peers.other_voters().len().div_ceil(2) + 1
    }

    /// Replicates a local blob and returns once a majority holds it. The remaining replicas continue to fetch it.
    ///
    /// # Errors
    /// [`BlobError::NoMajority`], after a timeout that grows with the blob's size.
    pub async fn replicate(&self, blob: &BlobSpec) -> Result<(), BlobError> {
        let needed = self.majority();
        if let Some(name) = BlobName::of(blob) {
            self.extend_grace(name);
        }
        // It may have just been removed as unreferenced.
        let mut held = usize::from(self.holds(blob));
        let mut requests = JoinSet::new();
        for id in self.inner.peers.other_voters() {
            let Some(connection) = self.inner.peers.connection(id) else { continue };
            let request = PullRequest { blob: Some(server::to_wire(blob)) };
            requests.spawn(async move { (id, BlobsClient::new(connection).pull(request).await) });
        }
        let timeout =
            REPLICATION_BASE_TIMEOUT + Duration::from_secs(blob.size_bytes / REPLICATION_BYTES_PER_SECOND);
        let deadline = tokio::time::Instant::now() + timeout;
        let mut errors = Vec::new();
        while held < needed {
            match timeout_at(deadline, requests.join_next()).await {
                Ok(Some(Ok((_, Ok(_))))) => held += 1,
                Ok(Some(Ok((id, Err(status))))) => {
                    tracing::warn!(peer = id, error = %status_message(&status), sha256 = blob.sha256, "failed to replicate a blob to a peer");
                    errors.push(format!("controller {id}: {}", status_message(&status)));
                }
                Ok(Some(Err(error))) => errors.push(error.to_string()),
                Ok(None) => break,
                Err(_) => {
                    errors.push(format!("no response within {} s", timeout.as_secs()));
                    break;
                }
            }
        }
        requests.detach_all();
        if held < needed {
            return Err(BlobError::NoMajority { held, needed, why: errors.join("; ") });
        }
        Ok(())
    }

    /// Whether a majority of the replicas hold a blob.
    pub async fn is_held_by_majority(&self, blob: &BlobSpec) -> bool {
        let Some(name) = BlobName::of(blob) else { return false };
        self.extend_grace(name);
        let mut held = usize::from(self.holds(blob));
        let mut requests = JoinSet::new();
        for connection in
            self.inner.peers.other_voters().into_iter().filter_map(|id| self.inner.peers.connection(id))
        {
            let request = HasRequest { blob: Some(server::to_wire(blob)) };
            requests.spawn(async move {
                let answer = timeout(HAS_TIMEOUT, BlobsClient::new(connection).has(request)).await;
                answer.is_ok_and(|answer| answer.is_ok_and(|answer| answer.into_inner().held))
            });
        }
        while held < self.majority() {
            match requests.join_next().await {
                Some(answer) => held += usize::from(answer.unwrap_or(false)),
                None => break,
            }
        }
        held >= self.majority()
    }

    /// Fetches a blob from peer `id` unless it is already here. Pulls of the same blob are serialised.
    pub(super) async fn pull(&self, id: u64, blob: &BlobSpec) -> Result<(), BlobError> {
        let operation = || format!("fetching a blob from controller {id}");
        let failed = |error: std::io::Error| BlobError::Io { operation: operation(), error };
        let name = BlobName::of(blob).ok_or_else(|| failed(std::io::Error::other("invalid digest")))?;
        self.extend_grace(name);
        let turn = self.pull_lock(name);
        let _turn = turn.lock().await;
        if self.holds(blob) {
            return Ok(());
        }
        let connection = self
            .inner
            .peers
            .connection(id)
            .ok_or_else(|| failed(std::io::Error::other("unknown replica")))?;
        let broken = |status: Status| failed(std::io::Error::other(status_message(&status)));
        let request = ReadRequest { blob: Some(server::to_wire(blob)), offset: 0 };
        let mut pieces = BlobsClient::new(connection).read(request).await.map_err(broken)?.into_inner();
        let mut incoming =
            IncomingBlob::begin(self.inner.store.clone(), ExpectedBlob::exactly(name, blob), None).await?;
        loop {
            let next = timeout(IDLE_TIMEOUT, pieces.message()).await;
            match next.map_err(|_| failed(std::io::ErrorKind::TimedOut.into()))?.map_err(broken)? {
                Some(piece) => incoming.push(piece.bytes).await?,
                None => break,
            }
        }
        incoming.finish().await?;
        tracing::info!(
            peer = id,
            sha256 = blob.sha256,
            bytes = blob.size_bytes,
            "fetched a blob from a peer"
        );
        Ok(())
    }

    fn pull_lock(&self, name: BlobName) -> Arc<tokio::sync::Mutex<()>> {
        let mut pulling = self.inner.pull_locks.lock();
        // Drop locks that no pull holds any more.
        pulling.retain(|_, turn| Arc::strong_count(turn) > 1);
        pulling.entry(name).or_default().clone()
    }
}

pub(super) fn status_message(status: &Status) -> String {
    match std::error::Error::source(status) {
        Some(source) => format!("{}: {source}", status.message()),
        None => status.message().to_owned(),
    }
}
