//! Digests of files, which identify them in a report and reveal copies.

use std::fs::File;
use std::io::{BufReader, Read as _, Seek as _};
use std::path::Path;

use digest_io::IoWrapper;
use sha2::{Digest as _, Sha256};

/// The identity of a file.
pub(super) struct Digest {
    pub(super) sha256: String,
    pub(super) bytes: u64,
    /// The digest of the uncompressed content.
    pub(super) content_sha256: String,
}

pub(super) fn digest(path: &Path) -> std::io::Result<Digest> {
    let mut file = File::open(path)?;
    let (sha256, bytes) = hash(&mut file)?;
    file.rewind()?;
    let mut start = Vec::new();
    file.by_ref().take(2).read_to_end(&mut start)?;
    file.rewind()?;
    let content_sha256 = match start[..] {
        // The reader of the rows reports a damaged archive.
        [0x1f, 0x8b] => hash(&mut flate2::read::MultiGzDecoder::new(BufReader::with_capacity(1 << 18, file)))
            .map_or_else(|_| sha256.clone(), |(unpacked, _)| unpacked),
        _ => sha256.clone(),
    };
    Ok(Digest { sha256, bytes, content_sha256 })
}

/// Returns the SHA-256 and size of a stream.
fn hash(from: &mut impl std::io::Read) -> std::io::Result<(String, u64)> {
    let mut hasher = IoWrapper(Sha256::new());
    let bytes = std::io::copy(from, &mut hasher)?;
    Ok((hex::encode(hasher.0.finalize()), bytes))
}
