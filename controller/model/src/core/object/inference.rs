//! The stored state of a language model in the catalogue.

use rempart_api::inference::ModelFile;
use rempart_api::storage::BlobSpec;
use serde::{Deserialize, Serialize};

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
}
