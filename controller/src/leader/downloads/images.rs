//! Downloads and refreshes images, for as long as this controller is the leader.
//!
//! ```text
//!   checksum file ──> unchanged? ──> download ──> decompress ──> blob: validate, replicate ──> Download (log)
//! ```
//!
//! Each tenant has one download at a time, and a slow server fails its download, so no tenant can hold up the others. A download keeps
//! no state of its own: a new leader starts it again.

mod checksum;
mod error;
mod transfer;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use rempart_model::{Command, DownloadCommand, DownloadEvent, Object, SHARED_TENANT, State};

use super::downloader::Downloader;
use crate::blob::Blobs;
use crate::blob::distributions::Catalogue;
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};
use error::ImageError;

const MAX_DOWNLOADS: usize = 8;
const PAUSE: Duration = Duration::from_millis(250);
const SCHEDULE_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) struct ImageDownloads {
    pub(crate) node: Node,
    pub(crate) replica: Replica,
    pub(crate) blobs: Blobs,
    /// Downloads shared images, whose URLs come from operators.
    pub(crate) for_operators: Downloader,
    pub(crate) for_tenants: Downloader,
    pub(crate) for_catalogue: Downloader,
    pub(crate) catalogue: Catalogue,
    pub(crate) max_bytes: u64,
    pub(crate) max_decompressed_bytes: u64,
}

impl ImageDownloads {
    /// Runs until this controller stops.
    pub(crate) async fn run(self) {
        self.node.while_leading(|| join(self.download_all(), self.schedule_refreshes())).await;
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
            let mut result = Box::pin(self.download(image)).await.unwrap_or_else(|error| {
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

    /// Proposes an event, and returns whether the log has refused it.
    async fn record(&self, image: &Object, event: DownloadEvent) -> bool {
        let attempt = image.image_download().map_or(0, |(_, download)| download.attempt);
        let command = DownloadCommand { urn: image.urn.clone(), uid: image.uid, attempt, event };
        propose_as_system(&self.node, Command::Download(Box::new(command)))
            .await
            .is_ok_and(|outcome| outcome.is_err())
    }
}
