//! Bytes of any number, taken as they come.

use std::time::Duration;

use super::{Client, ClientError};
use crate::{Kind, Urn};

/// How long a server may take to begin. A host may have much to look at before.
const BEGINS_WITHIN: Duration = Duration::from_secs(150);
/// How long nothing may come.
const SILENCE: Duration = Duration::from_secs(60);

/// Part of a file on its way.
#[derive(Debug)]
pub struct Download {
    /// Of the whole file, in bytes.
    pub size_bytes: u64,
    /// The same as long as the file is the same.
    pub tag: String,
    /// `content-digest` of this part, as the server wrote it (RFC 9530); empty: it says none.
    pub digest: String,
    /// What guests see as the serial of the disk; empty if the server does not say.
    pub serial: String,
    response: reqwest::Response,
    url: String,
    left: u64,
}

impl Client {
    /// GETs `length` bytes from `offset` on, or fewer where the file ends, of the file at `path` below a resource. Never repeated by
    /// itself.
    ///
    /// # Errors
    /// As any call.
    pub async fn download(
        &self,
        urn: &Urn,
        path: &str,
        query: &[(&str, &str)],
        (offset, length): (u64, u64),
    ) -> Result<Download, ClientError> {
        // SECA has no downloads: those of its images, too, are below our own provider.
        let url = format!("{}/{path}", self.url_under(Kind::Snapshot.info().provider, urn));
        let range = format!("bytes={offset}-{}", offset.saturating_add(length.max(1)) - 1);
        let request = self.request(reqwest::Method::GET, &url).query(query).header("range", range);
        // For all of it; silence ends it earlier.
        let request = self.signed(request).timeout(Duration::from_secs(24 * 3600));
        let answered = tokio::time::timeout(BEGINS_WITHIN, self.answered(request, &url)).await;
        let response = answered.map_err(|_| cut(&url, "it did not begin in time"))??;
        let header = |name: &str| {
            let value = response.headers().get(name).and_then(|value| value.to_str().ok());
            value.unwrap_or_default().to_owned()
        };
        let size_bytes = header("content-range").rsplit('/').next().and_then(|size| size.parse().ok());
        let size_bytes = size_bytes.ok_or_else(|| cut(&url, "it does not say which part it is"))?;
        let (tag, digest) = (header("etag"), header("content-digest"));
        let serial = header("rempart-disk-serial");
        let left = length.min(u64::saturating_sub(size_bytes, offset));
        Ok(Download { size_bytes, tag, digest, serial, response, url, left })
    }
}

impl Download {
    /// The next bytes; none once all have come.
    ///
    /// # Errors
    /// They end too early, or stay away.
    pub async fn next(&mut self) -> Result<Option<impl AsRef<[u8]> + use<>>, ClientError> {
        let next = tokio::time::timeout(SILENCE, self.response.chunk()).await;
        let next = next.map_err(|_| cut(&self.url, "nothing came for a minute"))?;
        let next = next.map_err(|error| ClientError::Transport { url: self.url.clone(), error })?;
        self.left = self.left.saturating_sub(next.as_ref().map_or(0, |bytes| bytes.len() as u64));
        match next {
            None if self.left > 0 => Err(cut(&self.url, "there should be more")),
            next => Ok(next),
        }
    }
}

fn cut(url: &str, why: &str) -> ClientError {
    ClientError::Cut { url: url.to_owned(), why: why.to_owned() }
}
