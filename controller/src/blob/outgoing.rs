//! The file of an image, for its tenant to take along.
//!
//! What always holds: a file is found by its image and never by a digest; a slow reader holds one piece in memory, and no thread.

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

use super::{BlobName, Blobs, server};

/// An open file. It stays readable when its image is deleted.
pub struct Outgoing {
    /// What is in it.
    pub blob: Arc<BlobSpec>,
    file: Arc<File>,
}

/// Why there is no file of an image.
#[derive(Debug, thiserror::Error)]
pub enum NoFile {
    /// There is no such image.
    #[error("does not exist")]
    Unknown,
    /// Its volume is still being copied.
    #[error("is not complete; its file can be had once it is active")]
    Incomplete,
    /// It was made of an empty volume.
    #[error("is an empty disk, and has no file")]
    Blank,
    /// This replica has yet to take it from another.
    #[error("cannot be read at this controller just now; try again in a while")]
    Elsewhere,
}

impl Blobs {
    /// Opens the file of `image`. The caller has checked who may have it.
    ///
    /// # Errors
    /// Why there is none.
    pub fn of_image(&self, image: &Urn) -> Result<Outgoing, NoFile> {
        let state = self.inner.replica.state();
        let Some(Detail::Image(detail)) = state.get(image).map(|image| &image.detail) else {
            return Err(NoFile::Unknown);
        };
        if detail.source.is_some() {
            return Err(NoFile::Incomplete);
        }
        let blob = detail.content.clone().ok_or(NoFile::Blank)?;
        let name = BlobName::of(&blob).filter(|_| self.holds(&blob)).ok_or(NoFile::Elsewhere)?;
        let file = self.inner.store.read(name).map_err(|error| {
            tracing::warn!(%error, %name, "a blob cannot be opened");
            NoFile::Elsewhere
        })?;
        Ok(Outgoing { blob, file: Arc::new(file) })
    }
}

impl Outgoing {
    /// A part of it.
    pub fn bytes(&self, part: Range<u64>) -> impl Stream<Item = io::Result<Bytes>> + Send + use<> {
        let (file, end) = (self.file.clone(), part.end);
        futures::stream::try_unfold(part.start, move |offset| {
            let file = file.clone();
            async move {
                if offset >= end {
                    return Ok(None);
                }
                let piece = tokio::task::spawn_blocking(move || server::piece(&file, offset, end)).await??;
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
