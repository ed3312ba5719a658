//! Exports the file of an image, or of a volume that no host has yet, to its tenant.
//!
//! Invariants: files are looked up by resource, never by digest; a slow reader holds one chunk in memory, and no thread.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use aws_lc_rs::digest;
use bytes::Bytes;
use futures::{Stream, TryStreamExt as _};
use rempart_api::Urn;
use rempart_api::storage::BlobSpec;
use rempart_model::Detail;

use super::luks::LuksContainer;
use super::{BlobName, Blobs, server};

/// An open file. It stays readable when its resource is deleted.
pub struct OutgoingBlob {
    /// The file's digest, format and sizes.
    pub blob: Arc<BlobSpec>,
    file: Arc<File>,
    /// The keys of the file, if it is encrypted.
    container: Option<Arc<LuksContainer>>,
}

/// The reason a resource has no file to export.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// There is no such resource.
    #[error("does not exist")]
    Unknown,
    /// The volume is still being copied.
    #[error("is not complete yet; its file can be downloaded once it is active")]
    Incomplete,
    /// The volume's data is on a host.
    #[error("has its own data on a host; take a snapshot of it and download the snapshot")]
    OnHost,
    /// The volume has yet to be read from a backup.
    #[error(
        "has its data in a backup; attach it to an instance, take a snapshot of it and download the snapshot"
    )]
    InBackup,
    /// It has no content.
    #[error("is an empty disk and has no file")]
    Blank,
    /// This replica has not fetched the blob from a peer yet.
    #[error("is not available on this controller yet; try again later")]
    Unavailable,
    /// The workspace key of the image is revoked or scheduled for destruction, or this controller has not unwrapped it yet.
    #[error("has a workspace key that is not available; the status of the key says why")]
    KeyUnavailable,
}

impl Blobs {
    /// Opens the file of an image or volume. The caller must have checked permissions.
    ///
    /// # Errors
    /// The reason there is no file.
    pub fn outgoing(&self, urn: &Urn) -> Result<OutgoingBlob, ExportError> {
        let state = self.inner.replica.state();
        let detail = state.get(urn).map(|object| &object.detail);
        let (content, encrypted) = match detail {
            Some(Detail::Image(image)) if image.is_incomplete() => return Err(ExportError::Incomplete),
            Some(Detail::Image(image)) => (&image.content, &image.encrypted),
            Some(Detail::Volume(volume))
                if volume.work.placement().is_some() || volume.work.is_provisioned() =>
            {
                return Err(ExportError::OnHost);
            }
            Some(Detail::Volume(volume)) if volume.restored_from().is_some() => {
                return Err(ExportError::InBackup);
            }
            Some(Detail::Volume(volume)) => (&volume.content, &volume.encrypted_upload),
            _ => return Err(ExportError::Unknown),
        };
        let blob = content.clone().ok_or(ExportError::Blank)?;
        let name = BlobName::of(&blob).filter(|_| self.holds(&blob)).ok_or(ExportError::Unavailable)?;
        let unreadable = |error: io::Error| {
            tracing::warn!(%error, %name, "failed to open a blob");
            ExportError::Unavailable
        };
        let file = Arc::new(self.inner.store.read(name).map_err(unreadable)?);
        if let Some(upload) = encrypted {
            let key =
                self.inner.keyring.data_key(&state, (&**upload).into()).ok_or(ExportError::KeyUnavailable)?;
            let container = LuksContainer::new(key, &upload.plaintext.sha256).map_err(unreadable)?;
            return Ok(OutgoingBlob {
                blob: Arc::new(upload.plaintext.clone()),
                file,
                container: Some(Arc::new(container)),
            });
        }
        Ok(OutgoingBlob { blob, file, container: None })
    }
}

impl OutgoingBlob {
    /// Streams a range of the file.
    pub fn bytes(&self, part: Range<u64>) -> impl Stream<Item = io::Result<Bytes>> + Send + use<> {
        let (file, container, end) = (self.file.clone(), self.container.clone(), part.end);
        futures::stream::try_unfold(part.start, move |offset| {
            let (file, container) = (file.clone(), container.clone());
            async move {
                if offset >= end {
                    return Ok(None);
                }
                let read = move || {
                    let Some(container) = container else { return server::read_chunk(&file, offset, end) };
                    let mut bytes = vec![0; server::chunk_length(offset, end)?];
                    container.read_exact_at(&file, offset, &mut bytes).map(|()| bytes.into())
                };
                let piece = tokio::task::spawn_blocking(read).await??;
                let next = offset + piece.len() as u64;
                Ok(Some((piece, next)))
            }
        })
    }

    /// The digest of a part.
    ///
    /// # Errors
    /// When it cannot be read.
    pub async fn sha256(&self, part: Range<u64>) -> io::Result<Vec<u8>> {
        let mut hash = digest::Context::new(&digest::SHA256);
        let mut pieces = std::pin::pin!(self.bytes(part));
        while let Some(piece) = pieces.try_next().await? {
            hash.update(&piece);
        }
        Ok(hash.finish().as_ref().to_vec())
    }
}
