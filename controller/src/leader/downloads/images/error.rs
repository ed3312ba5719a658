//! The causes for which the download of an image fails.

use reqwest::Url;

use super::checksum;
use crate::blob::BlobError;
use crate::leader::downloads::downloader::DownloadError;

/// A failed download. The image's owner reads the message.
#[derive(Debug, thiserror::Error)]
pub(super) enum ImageError {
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
    #[error(
        "The file does not match its checksum, so nothing was stored. It came from the mirror {0}, which may be out of date; check the checksum, or try again later."
    )]
    CorruptOnMirror(String),
    #[error("The file is larger than this installation accepts ({} MiB). Choose a smaller one.", .0 >> 20)]
    TooLarge(u64),
    #[error(
        "The file does not fit the tenant's storage quota. Free up storage, or ask the operator to raise the quota."
    )]
    OverQuota,
    #[error("The server sends less than 64 KiB per second. Use another server, or upload the file.")]
    TooSlow,
    #[error(
        "The file is not a usable {format} disk: {why}. Correct the format (--format {other}), or use rempart image upload to convert the file."
    )]
    Unusable { format: &'static str, other: &'static str, why: String },
    #[error(
        "The file matches its checksum, but is damaged, or needs too much memory to decompress. Decompress it yourself, and upload it."
    )]
    Damaged,
    #[error(
        "The decompressed file is larger than this installation accepts ({} MiB). Choose a smaller one, or upload it.",
        .0 >> 20
    )]
    ExpandsTooFar(u64),
    #[error(
        "The controllers could not start to decompress the file. Contact the operator, or use an uncompressed file."
    )]
    NoDecompressor(#[source] std::io::Error),
    /// The cause names the controllers' directories and addresses, so only the log has it.
    #[error("The controllers could not store the file. Try again later, or contact the operator.")]
    NotStored(#[source] BlobError),
    #[error(transparent)]
    Download(DownloadError),
}

impl ImageError {
    pub(super) fn of_request(url: &Url, error: DownloadError) -> ImageError {
        match error {
            DownloadError::Status { status, .. } if matches!(status.as_u16(), 400..=410) => {
                ImageError::NotOffered(checksum::file_name(url), status.as_u16())
            }
            other => ImageError::Download(other),
        }
    }
}
