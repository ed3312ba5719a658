//! A blob's name: digest and format. Stored as bytes, not text, so that client input never becomes part of a path.

use std::fmt;
use std::str::FromStr;

use rempart_api::storage::{BlobFormat, BlobSpec};

/// The identity of a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlobName {
    sha256: [u8; 32],
    qcow2: bool,
}

impl BlobName {
    /// Parses a digest of 64 lower-case hexadecimal digits.
    pub fn new(sha256: &str, format: BlobFormat) -> Option<BlobName> {
        if sha256.bytes().any(|digit| digit.is_ascii_uppercase()) {
            return None;
        }
        let bytes = hex::FromHex::from_hex(sha256).ok()?;
        Some(BlobName { sha256: bytes, qcow2: format == BlobFormat::Qcow2 })
    }

    /// Returns a placeholder for a blob whose digest is not known yet.
    pub(super) fn unknown(format: BlobFormat) -> BlobName {
        BlobName { sha256: [0; 32], qcow2: format == BlobFormat::Qcow2 }
    }

    /// Returns the name of the blob with this SHA-256 and the same format.
    pub(super) fn with_digest(self, sha256: &aws_lc_rs::digest::Digest) -> BlobName {
        BlobName { sha256: std::array::from_fn(|index| sha256.as_ref()[index]), ..self }
    }

    /// Returns the name of `blob`.
    pub fn of(blob: &BlobSpec) -> Option<BlobName> {
        BlobName::new(&blob.sha256, blob.format)
    }

    /// The digest in hexadecimal digits.
    pub fn sha256(self) -> String {
        hex::encode(self.sha256)
    }

    /// Whether `digest` is this one.
    pub fn is_digest(self, digest: &[u8]) -> bool {
        self.sha256 == digest
    }

    /// The format.
    pub fn format(self) -> BlobFormat {
        if self.qcow2 { BlobFormat::Qcow2 } else { BlobFormat::Raw }
    }
}

/// The file's name: `<sha256>.<format>`.
impl fmt::Display for BlobName {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{}.{}", self.sha256(), if self.qcow2 { "qcow2" } else { "raw" })
    }
}

impl FromStr for BlobName {
    type Err = ();

    fn from_str(text: &str) -> Result<BlobName, ()> {
        let (digest, format) = text.split_once('.').ok_or(())?;
        let format = match format {
            "raw" => BlobFormat::Raw,
            "qcow2" => BlobFormat::Qcow2,
            _ => return Err(()),
        };
        BlobName::new(digest, format).ok_or(())
    }
}
