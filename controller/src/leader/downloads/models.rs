//! Downloads the language models of the catalogue, one at a time, for as long as this controller is the leader.
//!
//! ```text
//!   hub: commit, licence, checksum ──> download ──> blob: verify, join parts, replicate ──> Model (log)
//! ```
//!
//! A download keeps no state of its own. A failure, a deletion or the loss of leadership drops the partial file, and a new leader starts again.

mod hub;

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest;
use futures_util::future::join;
use rempart_api::inference::ModelSpec;
use rempart_model::{Command, ModelCommand, ModelDetail, Object, Spec, State, StoredModel};

use super::downloader::{DownloadError, DownloadProgress, Downloader};
use crate::blob::{BlobError, Blobs};
use crate::pki::Sealer;
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};
use hub::{HubError, Repository};

const PAUSE: Duration = Duration::from_millis(200);
const FOOTPRINT_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
enum ModelError {
    #[error(transparent)]
    Hub(#[from] HubError),
    #[error(transparent)]
    Download(#[from] DownloadError),
    #[error("The download is corrupt: it does not match its checksum. Nothing was stored; try again.")]
    Corrupt,
    #[error(
        "The file has {0} bytes, which exceeds the controllers' setting upload-max-bytes. Choose a smaller one, or raise the limit."
    )]
    TooLarge(u64),
    #[error("The model could not be stored: {0}.")]
    NotStored(BlobError),
    #[error("The stored token cannot be decrypted. Delete the model, and pull it again.")]
    UnreadableToken,
}

impl From<BlobError> for ModelError {
    fn from(error: BlobError) -> Self {
        match error {
            BlobError::Refused { parameter: "sha256", .. } | BlobError::TooLarge { .. } => Self::Corrupt,
            other => Self::NotStored(other),
        }
    }
}

pub(crate) struct ModelDownloads {
    pub(crate) node: Node,
    pub(crate) replica: Replica,
    pub(crate) blobs: Blobs,
    pub(crate) sealer: Arc<Sealer>,
    pub(crate) downloader: Downloader,
    pub(crate) max_bytes: u64,
}

impl ModelDownloads {
    /// Runs until this controller stops.
    pub(crate) async fn run(self) {
        self.node.while_leading(|| join(self.download_all(), self.add_footprints())).await;
    }

    /// Completes the models that were stored before cluster version 6. It polls, because a file can arrive without a change of the state.
    async fn add_footprints(&self) {
        loop {
            for (model, stored) in self.replica.state().models_without_footprint() {
                if let Some(completed) = self.blobs.analyse_model(stored).await {
                    self.record(model, ModelDetail::Stored(Box::new(completed))).await;
                }
            }
            tokio::time::sleep(FOOTPRINT_INTERVAL).await;
        }
    }

    async fn download_all(&self) {
        let mut states = self.replica.watch();
        loop {
            let oldest = states
                .borrow_and_update()
                .models_to_download()
                .min_by_key(|model| model.modified_at)
                .cloned();
            if let Some(model) = oldest {
                let is_obsolete = |state: &State| state.models_to_download().all(|due| due.uid != model.uid);
                tokio::select! {
                    _ = states.wait_for(|state| is_obsolete(state)) => {}
                    () = self.download_and_record(&model) => {}
                }
            } else if states.changed().await.is_err() {
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn download_and_record(&self, model: &Object) {
        let outcome = match self.sealer.open(model).as_deref() {
            Ok(Object { spec: Spec::Model(spec), .. }) => self.download(model, spec).await,
            _ => Err(ModelError::UnreadableToken),
        };
        let result = match outcome {
            Ok(stored) => ModelDetail::Stored(Box::new(stored)),
            // The token may have been corrected meanwhile, so the download stays due.
            Err(_) if self.replica.state().by_uid(model.uid).is_some_and(|now| now.spec != model.spec) => {
                return;
            }
            Err(error) => {
                tracing::warn!(urn = %model.urn, %error, "failed to download a model");
                ModelDetail::Failed(error.to_string().into())
            }
        };
        while !self.record(model, result.clone()).await {
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn download(&self, model: &Object, spec: &ModelSpec) -> Result<StoredModel, ModelError> {
        // An earlier leader may have reported some progress.
        self.record(model, ModelDetail::Awaited { percent: 0 }).await;
        let mut repository = Repository::new(&self.downloader, spec)?;
        let published = repository.look_up().await?;
        let size = published.parts.iter().map(|part| part.size_bytes).fold(0, u64::saturating_add);
        if size > self.max_bytes {
            return Err(ModelError::TooLarge(size));
        }
        let mut incoming = self.blobs.begin_model(published.sha256.as_deref(), Some(size), size).await?;
        let (mut received, mut progress) = (0, DownloadProgress::start());
        for part in &published.parts {
            let mut download = repository.download(&published.commit, part).await?;
            let mut hasher = part.sha256.is_some().then(|| digest::Context::new(&digest::SHA256));
            while let Some(bytes) = download.next().await? {
                hasher.iter_mut().for_each(|hasher| hasher.update(&bytes));
                received += bytes.len() as u64;
                incoming.push(bytes).await?;
                if let Some(percent) = progress.next_report(received, size) {
                    self.record(model, ModelDetail::Awaited { percent }).await;
                }
            }
            if hasher.map(|hasher| hex::encode(hasher.finish())) != part.sha256 {
                return Err(ModelError::Corrupt);
            }
        }
        let mut stored = self.blobs.store_model(incoming, published.license).await?;
        stored.file.path = published.parts.into_iter().next().map(|part| part.path);
        stored.file.commit = Some(published.commit);
        Ok(stored)
    }

    /// Proposes the new state of a model's file, and returns whether the log has decided on it.
    async fn record(&self, model: &Object, detail: ModelDetail) -> bool {
        let command = ModelCommand { urn: model.urn.clone(), uid: model.uid, detail };
        propose_as_system(&self.node, Command::Model(Box::new(command))).await.is_ok()
    }
}
