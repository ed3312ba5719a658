//! The stored state of a language model in the catalogue, and of an endpoint.

use rempart_api::Reference;
use rempart_api::inference::ModelFile;
use rempart_api::storage::BlobSpec;
use serde::{Deserialize, Serialize};

use super::{Detail, Object};

/// The state of a model's file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum ModelDetail {
    /// The file has yet to be downloaded or uploaded.
    Awaited {
        /// The progress of a download.
        percent: u8,
    },
    /// A majority of the controllers holds the file.
    Stored(Box<StoredModel>),
    /// The download has failed, for this reason.
    Failed(Box<str>),
}

/// A verified model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StoredModel {
    /// The file as a raw disk, which is padded with zeros to whole sectors.
    pub content: BlobSpec,
    /// The file as it was published.
    pub file: ModelFile,
    /// The licence at the time of the download or upload.
    pub license: String,
    /// The memory that the model needs besides its weights. Given from cluster version 6 on.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub footprint: Option<ModelFootprint>,
}

/// The factors of the engine's memory use, which follow from the dimensions in a model's header.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ModelFootprint {
    /// The key-value cache for each token of a context, in the layers that attend to all of it.
    pub token_bytes: u64,
    /// The key-value cache for each token, in the layers that attend only to a sliding window.
    pub window_token_bytes: u64,
    /// The length of the sliding window.
    pub window_tokens: u64,
    /// The state of the recurrent layers, for each request.
    pub state_bytes: u64,
    /// The intermediate results for each token of a batch.
    pub batch_token_bytes: u64,
    /// The working copy that an engine with BLAS makes of the largest matrix.
    pub scratch_bytes: u64,
}

/// The progress of a change to an endpoint that was serving.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum EndpointRollout {
    /// The model has not answered with the new settings yet. These are the last ones with which it did.
    Pending(Box<EngineSettings>),
    /// The change has failed for this reason, and the model has not answered with the previous settings yet.
    RollingBack(String),
    /// The change has failed for this reason, and the model answers again.
    RolledBack(String),
}

impl From<EndpointRollout> for Detail {
    fn from(rollout: EndpointRollout) -> Self {
        Self::Endpoint(Box::new(rollout))
    }
}

impl Object {
    pub(crate) fn rollout(&self) -> Option<&EndpointRollout> {
        if let Detail::Endpoint(rollout) = &self.detail { Some(rollout) } else { None }
    }

    pub(crate) fn has_pending_rollout(&self) -> bool {
        matches!(self.rollout(), Some(EndpointRollout::Pending(_)))
    }

    /// Records that the model of this endpoint answers with the settings in the spec.
    pub(crate) fn complete_rollout(&mut self) {
        self.detail = match self.rollout() {
            Some(EndpointRollout::Pending(_)) => Detail::None,
            Some(EndpointRollout::RollingBack(reason)) => EndpointRollout::RolledBack(reason.clone()).into(),
            Some(EndpointRollout::RolledBack(_)) | None => return,
        };
    }
}

/// The fields of an endpoint's spec that decide whether its model can run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EngineSettings {
    pub(crate) model_ref: Reference,
    pub(crate) sku_ref: Reference,
    pub(crate) image_ref: Reference,
    pub(crate) storage_sku_ref: Reference,
    pub(crate) context_tokens: Option<u32>,
    pub(crate) parallel_requests: Option<u32>,
    /// Whether the endpoint had neither domains nor a certificate. Not every image can serve with domains alone.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub(crate) plain_http: bool,
}
