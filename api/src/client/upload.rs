//! Streaming uploads of any size.

use std::time::{Duration, Instant};

use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::{Client, ClientError, Idempotency};
use crate::{Provider, Urn};

/// Size of each read, in bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// Overall timeout of an upload. There is no idle timeout: only a broken connection ends it earlier.
const TIMEOUT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Timeout of one request that writes blocks.
const BLOCKS_TIMEOUT: Duration = Duration::from_secs(3600);
/// Time for which such a request is repeated, which covers a new leader or the restart of an agent.
const BLOCKS_RETRY_PERIOD: Duration = Duration::from_secs(300);

impl Client {
    /// Writes records of blocks into an [incomplete volume](crate::upload), and returns once they are durable. Retries for five minutes
    /// while the volume's host is busy or unreachable.
    ///
    /// # Errors
    /// As for any call.
    pub async fn write_blocks(&self, volume: &Urn, records: Vec<u8>) -> Result<(), ClientError> {
        let url =
            format!("{}/providers/{}/{}/blocks", self.base_url(), Provider::Snapshots.id(), volume.path());
        let request =
            self.http.post(&url).timeout(BLOCKS_TIMEOUT).header("content-type", "application/octet-stream");
        let (mut request, mut failing_since) = (request.body(records), None);
        loop {
            let retry = request.try_clone();
            let Err(error) = self.send_with_retries(request, &url, Idempotency::Idempotent).await else {
                return Ok(());
            };
            let is_transient = matches!(error, ClientError::Transport { .. })
                || matches!(error.status(), Some(408 | 429 | 502..=504));
            let is_patient = failing_since.get_or_insert_with(Instant::now).elapsed() < BLOCKS_RETRY_PERIOD;
            request = retry.filter(|_| is_transient && is_patient).ok_or(error)?;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// PUTs `length` bytes from `reader` to `path` below a resource, and calls `sent` with the size of each chunk read. Never
    /// retried automatically, because the reader is consumed.
    ///
    /// # Errors
    /// As for any call, and when the reader fails or does not yield exactly `length` bytes.
    pub async fn upload(
        &self,
        urn: &Urn,
        path: &str,
        query: &[(&str, &str)],
        (reader, length): (impl AsyncRead + Send + Unpin + 'static, u64),
        sent: impl Fn(usize) + Send + 'static,
    ) -> Result<(u16, Option<Value>), ClientError> {
        let url = format!("{}/{path}", self.url(urn));
        let pieces = futures_util::stream::try_unfold((reader, sent), |(mut reader, sent)| async move {
            let mut piece = vec![0; CHUNK_BYTES];
            let count = reader.read(&mut piece).await?;
            if count == 0 {
                return Ok::<_, std::io::Error>(None);
            }
            piece.truncate(count);
            sent(count);
            Ok(Some((piece, (reader, sent))))
        });
        let request = self
            .request(reqwest::Method::PUT, &url)
            .query(query)
            .timeout(TIMEOUT)
            .header("content-type", "application/octet-stream")
            .header("content-length", length)
            .body(reqwest::Body::wrap_stream(pieces));
        self.send_with_retries(request, &url, Idempotency::NonIdempotent).await
    }
}
