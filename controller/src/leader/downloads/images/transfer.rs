//! The transfer of one image into the blob store.
//!
//! Invariant: nothing is stored unless the downloaded bytes match the published checksum, and their content passes the validation of an
//! upload.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use rempart_api::image::{ImageSource, parse_digest};
use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_decompress::{CompressionFormat, SIGNATURE_BYTES};
use rempart_model::{Detail, DownloadEvent, Object, SHARED_TENANT};
use reqwest::Url;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout};

use super::checksum::{self, Verifier};
use super::{ImageDownloads, ImageError};
use crate::blob::{BlobError, IncomingBlob};
use crate::leader::downloads::decompressor;
use crate::leader::downloads::downloader::{DownloadError, Downloader, FileDownload};

/// A server may take this long, plus the time that its data needs at [`MIN_BYTES_PER_SECOND`].
const GRACE: Duration = Duration::from_secs(300);
const MIN_BYTES_PER_SECOND: u64 = 64 << 10;
/// The number of further downloads after one that a lagging mirror may have spoilt.
const REPETITIONS: usize = 2;
/// The time that such a mirror gets to catch up, in case the redirector chooses it again.
const MIRROR_PAUSE: Duration = Duration::from_secs(5);

/// A download that fails at its end unless it matches its checksum.
struct VerifiedDownload<'a> {
    downloads: &'a ImageDownloads,
    image: &'a Object,
    file: FileDownload<'a>,
    verifier: Verifier<'a>,
    max_bytes: u64,
    /// The time spent waiting for the server, without that of decompression and storage.
    waited: Duration,
}

impl VerifiedDownload<'_> {
    async fn next(&mut self) -> Result<Option<Bytes>, ImageError> {
        let (allowed, began) =
            (GRACE + Duration::from_secs(self.file.received / MIN_BYTES_PER_SECOND), Instant::now());
        let next = timeout(allowed.saturating_sub(self.waited), self.file.next())
            .await
            .map_err(|_| ImageError::TooSlow)?;
        self.waited += began.elapsed();
        let Some(bytes) = next.map_err(ImageError::Download)? else {
            return if self.verifier.matches() { Ok(None) } else { Err(ImageError::Corrupt) };
        };
        // A compressed stream can go on for ever without yielding any content.
        if self.file.received.max(self.file.size.unwrap_or(0)) > self.max_bytes {
            return Err(ImageError::NotStored(BlobError::TooLarge { limit_bytes: self.max_bytes }));
        }
        self.verifier.update(&bytes);
        if let Some(percent) = self.file.progress_to_report() {
            self.downloads.record(self.image, DownloadEvent::Received(percent)).await;
        }
        Ok(Some(bytes))
    }

    async fn store(mut self, format: BlobFormat) -> Result<BlobSpec, ImageError> {
        let mut beginning = BytesMut::new();
        while beginning.len() < SIGNATURE_BYTES
            && let Some(bytes) = self.next().await?
        {
            beginning.extend_from_slice(&bytes);
        }
        let is_compressed = CompressionFormat::detect(&beginning).is_some();
        if is_compressed {
            self.max_bytes = self.max_bytes.min(self.downloads.max_decompressed_bytes);
        }
        let incoming = self.downloads.blobs.begin_download(
            format,
            self.file.size.filter(|_| !is_compressed),
            self.max_bytes,
        );
        let mut incoming = incoming.await.map_err(ImageError::NotStored)?;
        if is_compressed {
            self.decompress_into(&mut incoming, beginning.freeze()).await?;
        } else {
            incoming.push(beginning.freeze()).await.map_err(ImageError::NotStored)?;
            while let Some(bytes) = self.next().await? {
                incoming.push(bytes).await.map_err(ImageError::NotStored)?;
            }
        }
        incoming.finish().await.map_err(ImageError::NotStored)
    }

    async fn decompress_into(
        &mut self,
        incoming: &mut IncomingBlob,
        beginning: Bytes,
    ) -> Result<(), ImageError> {
        let mut child = decompressor::spawn().map_err(ImageError::NoDecompressor)?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (mut input, mut output) =
            pipes.ok_or_else(|| ImageError::NoDecompressor(io::ErrorKind::BrokenPipe.into()))?;
        let feed = async move {
            let mut next = Some(beginning);
            while let Some(bytes) = next {
                // The download continues if the process has given up, because only the checksum tells whose fault that is.
                let _ = input.write_all(&bytes).await;
                next = self.next().await?;
            }
            Ok(())
        };
        let drain = async {
            loop {
                let mut content = BytesMut::with_capacity(64 << 10);
                if output.read_buf(&mut content).await.map_err(ImageError::NoDecompressor)? == 0 {
                    return Ok::<(), ImageError>(());
                }
                incoming.push(content.freeze()).await.map_err(ImageError::NotStored)?;
            }
        };
        tokio::try_join!(feed, drain)?;
        match child.wait().await.map_err(ImageError::NoDecompressor)?.code() {
            Some(0) => Ok(()),
            Some(code) if code == i32::from(decompressor::NOT_CONFINED) => Err(ImageError::NoDecompressor(
                io::Error::other("the process could not set its limits, its user or its seccomp filter"),
            )),
            _ => Err(ImageError::Damaged),
        }
    }
}

impl ImageDownloads {
    /// Downloads an image. While a distribution publishes a new version, its mirrors disagree, so it starts again after a mismatch.
    pub(super) async fn download(&self, image: &Object) -> Result<DownloadEvent, ImageError> {
        let (source, _) = image.image_download().ok_or(ImageError::InvalidUrl)?;
        let mut repetitions = 0..REPETITIONS;
        loop {
            let mut mirror = None;
            let outcome = self.attempt(image, source, &mut mirror).await;
            let is_redirected = mirror.is_some();
            let may_differ = match &outcome {
                Err(ImageError::Corrupt | ImageError::NotListed(_)) => {
                    is_redirected || source.has_checksum_file()
                }
                Err(
                    ImageError::Unusable { .. }
                    | ImageError::TooSlow
                    | ImageError::Download(DownloadError::Interrupted(_)),
                ) => is_redirected,
                _ => false,
            };
            if !may_differ || repetitions.next().is_none() {
                return match (outcome, mirror) {
                    (Err(ImageError::Corrupt), Some(mirror)) => Err(ImageError::CorruptOnMirror(mirror)),
                    (outcome, _) => outcome,
                };
            }
            if is_redirected {
                tokio::time::sleep(MIRROR_PAUSE).await;
            }
        }
    }

    async fn attempt(
        &self,
        image: &Object,
        source: &ImageSource,
        mirror: &mut Option<String>,
    ) -> Result<DownloadEvent, ImageError> {
        let (url, format) = (parse_url(&source.url)?, source.format.unwrap_or(BlobFormat::Qcow2));
        let checksum = self.published_checksum(image, source, &url).await?;
        // A file that the controllers have lost is downloaded again, although its checksum is the same.
        if let (Detail::Image(detail), Some((_, download))) = (&image.detail, image.image_download())
            && let (Some(content), Some((stored, _))) = (detail.content.as_deref(), &download.stored)
            && *stored == checksum
            && content.format == format
            && self.blobs.holds(content)
        {
            return Ok(DownloadEvent::Stored { content: content.clone(), checksum });
        }
        let file = in_time(&url, self.downloader(image, &source.url).file(url.clone(), None)).await?;
        mirror.clone_from(&file.mirror);
        let allowance = self.replica.state().download_allowance(image);
        let (verifier, max_bytes) = (Verifier::new(&checksum), allowance.min(self.max_bytes));
        let download =
            VerifiedDownload { downloads: self, image, file, verifier, max_bytes, waited: Duration::ZERO };
        let content = download.store(format).await.map_err(|error| match error {
            ImageError::NotStored(BlobError::TooLarge { limit_bytes }) if limit_bytes == allowance => {
                ImageError::OverQuota
            }
            ImageError::NotStored(BlobError::TooLarge { limit_bytes }) if limit_bytes < self.max_bytes => {
                ImageError::ExpandsTooFar(limit_bytes)
            }
            ImageError::NotStored(BlobError::TooLarge { limit_bytes }) => ImageError::TooLarge(limit_bytes),
            ImageError::NotStored(BlobError::Refused { why, .. }) => {
                let why = why.trim_start_matches("the image was rejected: ").to_owned();
                let (format, other) =
                    if format == BlobFormat::Raw { ("raw", "qcow2") } else { ("qcow2", "raw") };
                ImageError::Unusable { format, other, why }
            }
            other => other,
        })?;
        self.blobs.replicate(&content).await.map_err(ImageError::NotStored)?;
        Ok(DownloadEvent::Stored { content, checksum })
    }

    /// Returns the downloader of whoever has chosen a URL. One of the catalogue is the operator's choice, also in a tenant's image.
    fn downloader(&self, image: &Object, url: &str) -> &Downloader {
        match image.urn.tenant() {
            _ if self.catalogue.lists(url) => &self.for_catalogue,
            SHARED_TENANT => &self.for_operators,
            _ => &self.for_tenants,
        }
    }

    /// Returns the digest that the file at `url` must have.
    async fn published_checksum(
        &self,
        image: &Object,
        source: &ImageSource,
        url: &Url,
    ) -> Result<String, ImageError> {
        if let Some(digest) = parse_digest(&source.checksum) {
            return Ok(digest);
        }
        let list = parse_url(&source.checksum)?;
        let text = in_time(&list, self.downloader(image, &source.checksum).document(&list)).await?;
        checksum::find(&text, url).ok_or_else(|| ImageError::NotListed(checksum::file_name(url)))
    }
}

async fn in_time<T>(
    url: &Url,
    request: impl Future<Output = Result<T, DownloadError>>,
) -> Result<T, ImageError> {
    let outcome = timeout(GRACE, request).await.unwrap_or_else(|_| Err(DownloadError::silent(url)));
    outcome.map_err(|error| ImageError::of_request(url, error))
}

fn parse_url(text: &str) -> Result<Url, ImageError> {
    Url::parse(text).map_err(|_| ImageError::InvalidUrl)
}
