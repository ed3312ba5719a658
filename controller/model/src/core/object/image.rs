//! The stored state of images.

use std::sync::Arc;

use rempart_api::Timestamp;
use rempart_api::storage::BlobSpec;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Internal state of an image.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct ImageDetail {
    /// The image's own copy of the source volume's content. `None` means a blank disk.
    pub content: Option<Arc<BlobSpec>>,
    /// Disk size of the source in GB.
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
    /// Uid of the source volume while its copy is pending, or if it was lost first. `None` once the image is complete.
    pub source: Option<Uuid>,
    /// The download, if the spec has a source file.
    pub download: Option<Box<ImageDownload>>,
    /// Set if `content` is a LUKS container.
    pub encrypted: Option<Box<super::EncryptedUpload>>,
}

impl ImageDetail {
    /// Returns the image's disk file, which may be inside `content`.
    pub(crate) fn disk(&self) -> Option<&BlobSpec> {
        self.encrypted.as_ref().map(|container| &container.plaintext).or(self.content.as_deref())
    }

    /// Returns whether the image still lacks its content, so that no volume can start from it.
    pub fn is_incomplete(&self) -> bool {
        self.source.is_some() || self.download.is_some() && self.content.is_none()
    }

    pub(crate) fn running_download(&self) -> Option<&ImageDownload> {
        self.download.as_deref().filter(|download| matches!(download.progress, DownloadProgress::Running(_)))
    }
}

/// The latest download of an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ImageDownload {
    /// The number of the download. A result that carries an earlier number is obsolete.
    pub attempt: u32,
    /// The progress or the result.
    pub progress: DownloadProgress,
    /// Time at which the download began or ended.
    pub since: Timestamp,
    /// The published checksum of the image's content, and the time at which that content was stored.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub stored: Option<(String, Timestamp)>,
}

/// The progress or the result of an image's download.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DownloadProgress {
    /// The percentage that has been received.
    Running(u8),
    /// The image has the published content.
    Succeeded,
    /// The cause of the failure, for the image's owner.
    Failed(Box<str>),
}
