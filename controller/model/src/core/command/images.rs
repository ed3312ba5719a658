//! Commands about downloads of images.

use rempart_api::Urn;
use rempart_api::storage::BlobSpec;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// See [`super::Command::Download`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DownloadCommand {
    /// The image.
    pub urn: Urn,
    /// Uid of the image, whose name may have been reused during the transfer.
    pub uid: Uuid,
    /// The number of the image's download, as the leader has read it.
    pub attempt: u32,
    /// What has happened.
    pub event: DownloadEvent,
}

/// An event in the download of an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum DownloadEvent {
    /// A scheduled refresh is due, so the next download begins.
    Due,
    /// This percentage has been received.
    Received(u8),
    /// A majority of the controllers store the file. It may be the one that the image already has.
    Stored {
        /// The file.
        content: BlobSpec,
        /// The published checksum that it matches.
        checksum: String,
    },
    /// The download has failed for this reason.
    Failed(Box<str>),
}
