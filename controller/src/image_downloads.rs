//! Downloads and refreshes images, for as long as this controller is the leader.
//!
//! ```text
//!   checksum file ──> unchanged? ──> download ──> blob: validate, replicate ──> Download (log)
//! ```
//!
//! Each tenant has one download at a time, and a slow server fails its download, so no tenant can hold up the others. A download keeps
//! no state of its own: a new leader starts it again.

mod checksum;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rempart_api::image::ImageSource;
use rempart_api::storage::BlobFormat;
use rempart_model::{Command, Detail, DownloadCommand, DownloadEvent, Object, SHARED_TENANT, State};
use reqwest::Url;
use tokio::time::{Instant, timeout_at};

use crate::blob::{BlobError, Blobs};
use crate::download::{DownloadError, Downloader};
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};
use checksum::Verifier;

const MAX_DOWNLOADS: usize = 8;
const PAUSE: Duration = Duration::from_millis(250);
const SCHEDULE_INTERVAL: Duration = Duration::from_secs(30);
/// A download may take this long, plus the time that its data needs at [`MIN_BYTES_PER_SECOND`].
const GRACE: Duration = Duration::from_secs(300);
const MIN_BYTES_PER_SECOND: u64 = 64 << 10;

/// A failed download. The image's owner reads the message.
#[derive(Debug, thiserror::Error)]
enum ImageError {
    #[error("The URL of the file or of its checksum is not valid. Correct the image's source.")]
    InvalidUrl,
    #[error("The server does not offer {0} (status {1}). Check its URL.")]
    NotOffered(String, u16),
    #[error(
        "The checksum file has no SHA-256 or SHA-512 for {0}. Check both URLs, or give the checksum itself."
    )]
    NotListed(String),
    #[error(
        "The file does not match its checksum, so nothing was stored. Check the checksum; if the file has just been replaced, try again."
    )]
    Corrupt,
    #[error("The file is larger than this installation accepts ({0} bytes). Choose a smaller one.")]
    TooLarge(u64),
    #[error(
        "The file does not fit the tenant's storage quota. Free up storage, or ask the operator to raise the quota."
    )]
    OverQuota,
    #[error("The server sends less than 64 KiB per second. Use another server, or upload the file.")]
    TooSlow,
    #[error(
        "The file is not a usable {format} disk: {why}. Correct the format, or use rempart image upload to convert or decompress the file."
    )]
    Unusable { format: &'static str, why: String },
    /// The cause names the controllers' directories and addresses, so only the log has it.
    #[error("The controllers could not store the file. Try again later, or contact the operator.")]
    NotStored(#[source] BlobError),
    #[error(transparent)]
    Download(DownloadError),
}

impl ImageError {
    fn of_request(url: &Url, error: DownloadError) -> ImageError {
        match error {
            DownloadError::Status { status, .. } if matches!(status.as_u16(), 400..=410) => {
                ImageError::NotOffered(checksum::file_name(url), status.as_u16())
            }
            other => ImageError::Download(other),
        }
    }
}

pub(crate) struct ImageDownloads {
    pub(crate) node: Node,
    pub(crate) replica: Replica,
    pub(crate) blobs: Blobs,
    /// Downloads shared images, whose URLs come from operators.
    pub(crate) for_operators: Downloader,
    pub(crate) for_tenants: Downloader,
    pub(crate) max_bytes: u64,
}

impl ImageDownloads {
    /// Runs until this controller stops.
    pub(crate) async fn run(self) {
        let mut leadership = self.node.leadership();
        while leadership.wait_for(|now| now.is_me).await.is_ok() {
            tokio::select! {
                _ = leadership.wait_for(|now| !now.is_me) => {}
                () = self.download_all() => {}
                () = self.schedule_refreshes() => {}
            }
        }
    }

    async fn schedule_refreshes(&self) {
        loop {
            let due: Vec<_> =
                self.replica.state().images_to_refresh(crate::replica::now()).cloned().collect();
            for image in due {
                self.record(&image, DownloadEvent::Due).await;
            }
            tokio::time::sleep(SCHEDULE_INTERVAL).await;
        }
    }

    async fn download_all(&self) {
        let (mut running, mut busy_tenants) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            let mut waiting: Vec<_> = self.replica.state().images_to_download().cloned().collect();
            waiting.sort_by_key(|image| image.image_download().map(|(_, download)| download.since));
            for image in waiting {
                let tenant = image.urn.tenant().to_owned();
                let has_turn = running.len() < MAX_DOWNLOADS || tenant == SHARED_TENANT;
                if has_turn && busy_tenants.insert(tenant.clone()) {
                    running.push(async move {
                        self.download_while_wanted(&image).await;
                        tenant
                    });
                }
            }
            tokio::select! {
                Some(tenant) = running.next() => {
                    busy_tenants.remove(&tenant);
                }
                () = tokio::time::sleep(PAUSE) => {}
            }
        }
    }

    /// Downloads an image until the result is recorded, or the image is deleted or gets another source.
    async fn download_while_wanted(&self, image: &Arc<Object>) {
        let attempt_of = |image: &Object| image.image_download().map(|(_, download)| download.attempt);
        let is_wanted = |state: &State| {
            state
                .by_uid(image.uid)
                .is_some_and(|now| state.is_downloading(now) && attempt_of(now) == attempt_of(image))
        };
        let download_and_record = async {
            let mut result = self.download(image).await.unwrap_or_else(|error| {
                tracing::warn!(urn = %image.urn, ?error, "failed to download an image");
                DownloadEvent::Failed(error.to_string().into())
            });
            loop {
                // The quota may have been used up during the transfer. Any other refusal means that the download is obsolete.
                if self.record(image, result.clone()).await {
                    result = DownloadEvent::Failed(ImageError::OverQuota.to_string().into());
                }
                tokio::time::sleep(PAUSE).await;
            }
        };
        let mut states = self.replica.watch();
        tokio::select! {
            _ = states.wait_for(|state| !is_wanted(state)) => {}
            () = download_and_record => {}
        }
    }

    async fn download(&self, image: &Object) -> Result<DownloadEvent, ImageError> {
        let (Some((source, download)), Detail::Image(detail)) = (image.image_download(), &image.detail)
        else {
            return Err(ImageError::InvalidUrl);
        };
        let downloader =
            if image.urn.tenant() == SHARED_TENANT { &self.for_operators } else { &self.for_tenants };
        let (url, format) = (parse_url(&source.url)?, source.format.unwrap_or(BlobFormat::Qcow2));
        let checksum = timeout_at(Instant::now() + GRACE, published_checksum(downloader, source, &url));
        let checksum = checksum.await.map_err(|_| ImageError::TooSlow)??;
        // A file that the controllers have lost is downloaded again, although its checksum is the same.
        if let (Some(content), Some((stored, _))) = (detail.content.as_deref(), &download.stored)
            && *stored == checksum
            && content.format == format
            && self.blobs.holds(content)
        {
            return Ok(DownloadEvent::Stored { content: content.clone(), checksum });
        }

        let allowance = self.replica.state().download_allowance(image);
        let not_stored = |error| match error {
            BlobError::TooLarge { .. } if allowance < self.max_bytes => ImageError::OverQuota,
            BlobError::TooLarge { limit_bytes } => ImageError::TooLarge(limit_bytes),
            BlobError::Refused { why, .. } => {
                let why = why.trim_start_matches("the image was rejected: ").to_owned();
                ImageError::Unusable { format: if format == BlobFormat::Raw { "raw" } else { "qcow2" }, why }
            }
            other => ImageError::NotStored(other),
        };
        let started = Instant::now();
        let file = timeout_at(started + GRACE, downloader.file(url.clone(), None))
            .await
            .map_err(|_| ImageError::TooSlow)?;
        let mut file = file.map_err(|error| ImageError::of_request(&url, error))?;
        let incoming = self.blobs.begin_download(format, file.size, allowance.min(self.max_bytes));
        let (mut incoming, mut verifier) = (incoming.await.map_err(not_stored)?, Verifier::new(&checksum));
        loop {
            let deadline = started + GRACE + Duration::from_secs(file.received / MIN_BYTES_PER_SECOND);
            let next = timeout_at(deadline, file.next()).await.map_err(|_| ImageError::TooSlow)?;
            let Some(bytes) = next.map_err(ImageError::Download)? else { break };
            verifier.update(&bytes);
            incoming.push(bytes).await.map_err(not_stored)?;
            if let Some(percent) = file.progress_to_report() {
                self.record(image, DownloadEvent::Received(percent)).await;
            }
        }
        if !verifier.matches() {
            return Err(ImageError::Corrupt);
        }
        let content = incoming.finish().await.map_err(not_stored)?;
        self.blobs.replicate(&content).await.map_err(ImageError::NotStored)?;
        Ok(DownloadEvent::Stored { content, checksum })
    }

    /// Proposes an event, and returns whether the log has refused it.
    async fn record(&self, image: &Object, event: DownloadEvent) -> bool {
        let attempt = image.image_download().map_or(0, |(_, download)| download.attempt);
        let command = DownloadCommand { urn: image.urn.clone(), uid: image.uid, attempt, event };
        propose_as_system(&self.node, Command::Download(Box::new(command)))
            .await
            .is_ok_and(|outcome| outcome.is_err())
    }
}

fn parse_url(text: &str) -> Result<Url, ImageError> {
    Url::parse(text).map_err(|_| ImageError::InvalidUrl)
}

/// Returns the digest that the file at `url` must have.
async fn published_checksum(
    downloader: &Downloader,
    source: &ImageSource,
    url: &Url,
) -> Result<String, ImageError> {
    if let Some(digest) = rempart_api::image::parse_digest(&source.checksum) {
        return Ok(digest);
    }
    let (list, name) = (parse_url(&source.checksum)?, checksum::file_name(url));
    let text = downloader.document(&list).await.map_err(|error| ImageError::of_request(&list, error))?;
    checksum::find(&text, &name).ok_or(ImageError::NotListed(name))
}
