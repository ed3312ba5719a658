//! Downloads the files of a datastore over HTTPS, which for a flat disk can resume at any offset.

use std::io::{self, Read};
use std::time::{Duration, Instant};

use bytes::{Buf as _, Bytes};
use rempart_foreign_vm::vmdk::{self, Descriptor};
use reqwest::header::{CONTENT_RANGE, RANGE};
use reqwest::{Response, StatusCode, Url};
use tokio::runtime::Handle;

use crate::soap::read_body;
use crate::{Error, Result, Server, ServerDisk};

/// Time for which a request is repeated without any progress.
const RETRY_PERIOD: Duration = Duration::from_secs(120);
const MAX_DESCRIPTOR_BYTES: usize = 1 << 20;

/// A download as a blocking reader. Read it outside the threads of the runtime.
#[derive(Debug)]
pub struct DiskDownload<'a> {
    runtime: Handle,
    response: Option<Response>,
    chunk: Bytes,
    /// The file, if the download can be resumed.
    file: Option<FlatFile<'a>>,
}

#[derive(Debug)]
struct FlatFile<'a> {
    server: &'a Server,
    url: Url,
    /// The offset of the next byte to download.
    offset: u64,
    size_bytes: u64,
}

/// Repeats `attempt` while the server is unreachable, for [`RETRY_PERIOD`] from its first failure.
async fn with_retries<T>(mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let mut first_failure = None;
    loop {
        let result = attempt().await;
        let failing = first_failure.get_or_insert_with(Instant::now).elapsed();
        if !matches!(result, Err(Error::Unreachable(_))) || failing >= RETRY_PERIOD {
            return result;
        }
        tokio::time::sleep(Duration::from_secs(1).max(failing / 4)).await;
    }
}

impl Server {
    /// Returns the URL of a disk's descriptor, or of the file with this name beside it.
    fn file_url(&self, disk: &ServerDisk, sibling: Option<&str>) -> Result<Url> {
        let descriptor = &disk.location.descriptor;
        let parts = descriptor.strip_prefix('[').and_then(|rest| rest.split_once("] "));
        let (datastore, path) =
            parts.ok_or_else(|| Error::Unexpected(format!("{descriptor} is not on a datastore")))?;
        let mut url = self.url("/folder");
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.extend(path.split('/'));
            sibling.into_iter().for_each(|name| _ = segments.pop().push(name));
        }
        // Not as a form, because a server may not take a plus sign for a space.
        let encode = |text| percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC);
        url.set_query(Some(&format!("dcPath={}&dsName={}", encode(&disk.data_centre), encode(datastore))));
        Ok(url)
    }

    async fn get_file(&self, url: &Url, offset: u64) -> Result<Response> {
        let send = || {
            let request = self.authenticate(self.http.get(url.clone()));
            if offset == 0 { request } else { request.header(RANGE, format!("bytes={offset}-")) }.send()
        };
        let mut response = send().await?;
        if response.status() == StatusCode::UNAUTHORIZED {
            self.renew_session().await?;
            response = send().await?;
        }
        match response.status() {
            status if status.is_success() => Ok(response),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(Error::Unexpected(
                "the account lacks the privilege Datastore.Browse or Datastore.FileManagement".to_owned(),
            )),
            status if status.is_server_error() => Err(Error::Unreachable(format!(
                "the server answers with HTTP {status}; it may be overloaded, or the file locked"
            ))),
            status => Err(Error::Unexpected(format!("the server answers with HTTP {status}"))),
        }
    }

    /// Returns a text that changes whenever the data of a disk does. Fails if its guest has been started or changed since it was listed.
    pub async fn disk_version(&self, disk: &ServerDisk) -> Result<String> {
        with_retries(async || self.check_unchanged(disk).await).await?;
        // The first write after a start gives the descriptor a new content id. An export needs no access to that file.
        let descriptor = match with_retries(async || self.descriptor(disk).await).await {
            Err(Error::Unexpected(_)) => None,
            other => other?,
        };
        let version = |own: Descriptor| {
            format!("{} {} {:08x}", disk.location.descriptor, disk.config_version, own.content_id)
        };
        Ok(descriptor.map(version).unwrap_or_default())
    }

    async fn descriptor(&self, disk: &ServerDisk) -> Result<Option<Descriptor>> {
        let bytes =
            read_body(self.get_file(&self.file_url(disk, None)?, 0).await?, MAX_DESCRIPTOR_BYTES).await?;
        Ok(Descriptor::parse(&bytes).ok().filter(|_| vmdk::is_descriptor(&bytes)))
    }

    /// Returns the raw data of a disk; `None` if it is not in one flat file, and so needs [an export](Server::export).
    pub async fn open_flat(&self, disk: &ServerDisk) -> Result<Option<DiskDownload<'_>>> {
        let descriptor = if disk.location.is_flat { self.descriptor(disk).await? } else { None };
        let Some(Descriptor { parent: None, extents, .. }) = descriptor else { return Ok(None) };
        let [extent] = &extents[..] else { return Ok(None) };
        if extent.flat_offset != Some(0) || extent.file.contains('/') {
            return Ok(None);
        }
        let file = FlatFile {
            server: self,
            url: self.file_url(disk, Some(&extent.file))?,
            offset: 0,
            size_bytes: extent.size_bytes,
        };
        Ok(Some(DiskDownload {
            runtime: Handle::current(),
            response: None,
            chunk: Bytes::new(),
            file: Some(file),
        }))
    }
}

impl FlatFile<'_> {
    /// Returns the next bytes, and reconnects as often as necessary.
    async fn next(&mut self, response: &mut Option<Response>) -> Result<Bytes> {
        if self.offset >= self.size_bytes {
            return Ok(Bytes::new());
        }
        with_retries(async || self.try_next(response).await.inspect_err(|_| *response = None)).await
    }

    async fn try_next(&mut self, response: &mut Option<Response>) -> Result<Bytes> {
        let open = match response {
            Some(open) => open,
            None => {
                let new = self.server.get_file(&self.url, self.offset).await?;
                let range = new
                    .headers()
                    .get(CONTENT_RANGE)
                    .and_then(|range| range.to_str().ok())
                    .unwrap_or_default();
                if self.offset > 0 && !range.starts_with(&format!("bytes {}-", self.offset)) {
                    return Err(Error::Unexpected("the server does not resume the download".to_owned()));
                }
                if new.content_length().is_some_and(|length| length < self.size_bytes - self.offset) {
                    return Err(Error::Unexpected("its file is shorter than its descriptor says".to_owned()));
                }
                response.insert(new)
            }
        };
        let chunk = open.chunk().await?.filter(|chunk| !chunk.is_empty());
        let mut chunk = chunk.ok_or_else(|| Error::Unreachable("the download ends too early".to_owned()))?;
        chunk.truncate(usize::try_from(self.size_bytes - self.offset).unwrap_or(usize::MAX));
        self.offset += chunk.len() as u64;
        Ok(chunk)
    }
}

impl DiskDownload<'_> {
    /// Wraps a response that cannot be resumed.
    pub(crate) fn of(response: Response) -> DiskDownload<'static> {
        DiskDownload { runtime: Handle::current(), response: Some(response), chunk: Bytes::new(), file: None }
    }

    /// Makes the download of a flat file begin at an offset. Call it before the first read.
    pub fn start_at(&mut self, offset: u64) {
        self.file.iter_mut().for_each(|file| file.offset = offset);
    }
}

impl Read for DiskDownload<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.chunk.is_empty() {
            let next = async {
                match (&mut self.file, &mut self.response) {
                    (Some(file), response) => file.next(response).await,
                    (None, Some(response)) => Ok(response.chunk().await?.unwrap_or_default()),
                    (None, None) => Ok(Bytes::new()),
                }
            };
            self.chunk = self.runtime.block_on(next).map_err(io::Error::other)?;
        }
        let length = into.len().min(self.chunk.len());
        self.chunk.copy_to_slice(&mut into[..length]);
        Ok(length)
    }
}
