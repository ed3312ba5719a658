//! Images that the controllers download, and the catalogue of distributions.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::storage::{BlobFormat, ImageSpec};
use crate::{Reference, StringMap, Timestamp};

/// Path of the catalogue of distributions, which any authenticated caller can read.
pub const DISTRIBUTIONS: &str = "/providers/rempart.catalogue/v1/distributions";

/// Annotation of an image: its operating system as people call it, such as `Debian 13`.
pub const OS: &str = "rempart.image.os";

/// Annotation of an image: the size in GB of the boot volume that a launch creates by default.
pub const DISK_SIZE_GB: &str = "rempart.image.disk-size-gb";

/// Returns the `blockStorageRef` of a downloaded image. SECA requires the field, and no volume can have this name.
pub fn no_volume() -> Reference {
    Reference::new("block-storages/-")
}

/// The file from which the controllers download an image.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImageSource {
    /// URL of a disk file, which may be compressed with gzip, xz or zstd. Everyone can read that of a shared image.
    #[schemars(length(min = 1, max = 2048))]
    pub url: String,
    /// SHA-256 or SHA-512 of the file in hexadecimal digits, or the URL of a checksum file that lists it.
    #[schemars(length(min = 1, max = 2048))]
    pub checksum: String,
    /// Format of the disk, after any decompression; defaults to qcow2.
    pub format: Option<BlobFormat>,
    /// How often the checksum file is read again. If the checksum has changed, the new file replaces the image's content.
    pub refresh: Option<RefreshInterval>,
    /// Any text of up to 64 characters, such as the time. Change it to refresh the image once.
    #[schemars(length(min = 1, max = 64))]
    pub trigger: Option<String>,
}

impl ImageSource {
    /// Returns whether the checksum is read from a file, and so can change.
    pub fn has_checksum_file(&self) -> bool {
        self.checksum.contains("://")
    }
}

/// Returns a SHA-256 or SHA-512 in lower case. `text` may have the prefix `sha256:` or `sha512:`.
pub fn parse_digest(text: &str) -> Option<String> {
    let text = text.trim().to_ascii_lowercase();
    let digits = text.strip_prefix("sha256:").or_else(|| text.strip_prefix("sha512:")).unwrap_or(&text);
    let is_digest = matches!(digits.len(), 64 | 128) && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_digest.then(|| digits.to_owned())
}

/// The interval between two refreshes of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum RefreshInterval {
    Daily,
    Weekly,
    Monthly,
}

/// The state of an image's latest download.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DownloadState {
    /// The download is in progress.
    Running,
    /// The file has been stored.
    Succeeded,
    /// The download has ended without a file.
    Failed,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// The download of an image. While a refresh runs, and after it has failed, the image stays active with its earlier content.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DownloadStatus {
    /// State of the latest download. The image's condition gives the progress, or the cause of a failure.
    pub state: DownloadState,
    /// Time at which the download entered that state.
    pub since: Timestamp,
    /// The published checksum that the image's content was verified against.
    pub checksum: Option<String>,
    /// Time at which the content was stored.
    pub updated_at: Option<Timestamp>,
    /// Time of the next scheduled refresh.
    pub next_refresh_at: Option<Timestamp>,
}

/// An entry of the catalogue. To pull it, PUT its annotations and spec as an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Distribution {
    /// Name of the entry, and the usual name of its image.
    pub name: String,
    /// The operating system, the login name and the default disk size.
    pub annotations: StringMap,
    /// Spec of the image.
    pub spec: ImageSpec,
}

/// The catalogue of distributions, in the order in which to offer them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DistributionList {
    /// All entries.
    pub items: Vec<Distribution>,
}
