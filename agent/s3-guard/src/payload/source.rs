//! The bytes of a request's body as they arrive.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Body as _;

use crate::error::{Result, S3Error};
use crate::gateway::Body;

/// The longest pause within a body. The gateway waits a little longer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_LINE_BYTES: usize = 1024;

pub(super) fn incomplete() -> S3Error {
    S3Error::invalid(
        "IncompleteBody",
        "The body does not have the length or the chunks that its headers announce.",
    )
}

/// A reader of a body.
pub(crate) struct Source {
    body: Body,
    /// Bytes that have arrived, but were not taken yet.
    pending: Bytes,
    /// Whether the client still waits for `100 Continue`, which the first read sends.
    awaits_continue: bool,
}

impl Source {
    pub(crate) fn new(body: Body, awaits_continue: bool) -> Source {
        Source { body, pending: Bytes::new(), awaits_continue }
    }

    pub(crate) fn awaits_continue(&self) -> bool {
        self.awaits_continue && !self.body.is_end_stream()
    }

    /// Returns the length, unless the body is in HTTP's chunks.
    pub(super) fn length(&self) -> Option<u64> {
        self.body.size_hint().exact()
    }

    /// Returns between one and `limit` bytes, or none at the end.
    pub(super) async fn take(&mut self, limit: usize) -> Result<Option<Bytes>> {
        self.fill().await?;
        Ok((!self.pending.is_empty()).then(|| self.pending.split_to(limit.min(self.pending.len()))))
    }

    /// Returns a line without its end, or none at the end of the body.
    pub(super) async fn line(&mut self) -> Result<Option<String>> {
        let mut line = Vec::new();
        while !line.ends_with(b"\n") {
            self.fill().await?;
            let end = self.pending.iter().position(|byte| *byte == b'\n');
            let Some(piece) = self.take(end.map_or(usize::MAX, |end| end + 1)).await? else { break };
            if line.len() + piece.len() > MAX_LINE_BYTES {
                return Err(incomplete());
            }
            line.extend(piece);
        }
        let text = String::from_utf8(line).map_err(|_| incomplete())?;
        Ok((!text.is_empty()).then(|| text.trim_end().to_owned()))
    }

    async fn fill(&mut self) -> Result<()> {
        self.awaits_continue = false;
        while self.pending.is_empty() {
            let timed_out =
                |_| S3Error::invalid("RequestTimeout", "The client has sent nothing for a minute.");
            let frame = tokio::time::timeout(IDLE_TIMEOUT, self.body.frame()).await.map_err(timed_out)?;
            let Some(frame) = frame else { break };
            self.pending = frame.map_err(|_| incomplete())?.into_data().unwrap_or_default();
        }
        Ok(())
    }

    /// Reads and drops the rest of a refused request for a while. Most clients look at a response only when they have sent everything.
    pub(crate) fn discard(mut self) {
        if !self.body.is_end_stream() {
            let discard = async move { while let Ok(Some(_)) = self.take(usize::MAX).await {} };
            tokio::spawn(tokio::time::timeout(IDLE_TIMEOUT, discard));
        }
    }
}
