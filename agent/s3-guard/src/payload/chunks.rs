//! Decodes `aws-chunked`, in which SDKs send a body together with signatures or a trailing checksum.
//!
//! ```text
//!   SIZE[;chunk-signature=HEX]  DATA      once for each chunk, each followed by a line end
//!   0[;chunk-signature=HEX]
//!   x-amz-checksum-crc32:BASE64           if there is a trailer
//!   x-amz-trailer-signature:HEX           if that is signed
//! ```

use bytes::Bytes;

use super::checksum::{Algorithm, Hasher};
use super::source::{Source, incomplete};
use crate::error::Result;
use crate::signature::v4::ChunkSigner;

const MAX_TRAILER_LINES: usize = 8;

/// The state of the decoder.
pub(super) struct Chunks {
    /// Set if the chunks are signed.
    signer: Option<ChunkSigner>,
    /// The bytes that remain of the current chunk.
    remaining: usize,
    /// The current chunk's signature, and the hash of its data so far.
    signature: Option<(String, Hasher)>,
    /// The name and value of the trailer, after the last chunk.
    pub(super) trailer: Option<(String, String)>,
}

impl Chunks {
    pub(super) fn new(signer: Option<ChunkSigner>) -> Chunks {
        Chunks { signer, remaining: 0, signature: None, trailer: None }
    }

    /// Returns the next data, or none after the last chunk. A chunk's signature is checked before its last data is returned.
    pub(super) async fn next(&mut self, source: &mut Source) -> Result<Option<Bytes>> {
        if self.remaining == 0 {
            self.begin_chunk(&source.line().await?.ok_or_else(incomplete)?)?;
            if self.remaining == 0 {
                self.verify_chunk()?;
                self.read_trailer(source).await?;
                return Ok(None);
            }
        }
        let data = source.take(self.remaining).await?.ok_or_else(incomplete)?;
        self.remaining -= data.len();
        if let Some((_, hasher)) = &mut self.signature {
            hasher.update(&data);
        }
        if self.remaining == 0 {
            self.verify_chunk()?;
            if source.line().await?.as_deref() != Some("") {
                return Err(incomplete());
            }
        }
        Ok(Some(data))
    }

    fn begin_chunk(&mut self, line: &str) -> Result<()> {
        let (size, signature) = line.split_once(";chunk-signature=").unwrap_or((line, ""));
        self.remaining = usize::from_str_radix(size, 16).map_err(|_| incomplete())?;
        if self.signer.is_some() {
            self.signature = Some((signature.to_owned(), Algorithm::Sha256.hasher()));
        }
        Ok(())
    }

    fn verify_chunk(&mut self) -> Result<()> {
        match (&mut self.signer, self.signature.take()) {
            (Some(signer), Some((signature, hasher))) => signer.verify_chunk(&hasher.finish(), &signature),
            _ => Ok(()),
        }
    }

    async fn read_trailer(&mut self, source: &mut Source) -> Result<()> {
        let mut signature = String::new();
        for _ in 0..MAX_TRAILER_LINES {
            let Some(line) = source.line().await? else {
                if let (Some(signer), Some((name, value))) = (&self.signer, &self.trailer) {
                    signer.verify_trailer(&format!("{name}:{value}\n"), &signature)?;
                }
                return Ok(());
            };
            match line.split_once(':') {
                Some(("x-amz-trailer-signature", value)) => value.trim().clone_into(&mut signature),
                Some((name, value)) if self.trailer.is_none() => {
                    self.trailer = Some((name.to_ascii_lowercase(), value.trim().to_owned()));
                }
                // SDKs differ in their empty lines.
                None if line.is_empty() => {}
                _ => break,
            }
        }
        Err(incomplete())
    }
}
