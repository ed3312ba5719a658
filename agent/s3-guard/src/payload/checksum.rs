//! The checksums that a client can send.

use aws_lc_rs::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256};
use crc_fast::CrcAlgorithm;
use md5::{Digest as _, Md5};

/// A checksum algorithm of S3.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Algorithm {
    Crc32,
    Crc32c,
    Crc64Nvme,
    Md5,
    Sha1,
    Sha256,
}

impl Algorithm {
    /// Returns the algorithm of a header such as `x-amz-checksum-crc32`.
    pub(crate) fn of_header(name: &str) -> Option<Algorithm> {
        Some(match name.strip_prefix("x-amz-checksum-")? {
            "crc32" => Algorithm::Crc32,
            "crc32c" => Algorithm::Crc32c,
            "crc64nvme" => Algorithm::Crc64Nvme,
            "md5" => Algorithm::Md5,
            "sha1" => Algorithm::Sha1,
            "sha256" => Algorithm::Sha256,
            _ => return None,
        })
    }

    pub(crate) fn hasher(self) -> Hasher {
        let crc =
            |algorithm, bytes| Hasher::Crc(Box::new(crc_fast::Digest::new(algorithm)), algorithm, bytes);
        match self {
            Algorithm::Crc32 => crc(CrcAlgorithm::Crc32IsoHdlc, 4),
            Algorithm::Crc32c => crc(CrcAlgorithm::Crc32Iscsi, 4),
            Algorithm::Crc64Nvme => crc(CrcAlgorithm::Crc64Nvme, 8),
            Algorithm::Md5 => Hasher::Md5(Md5::new()),
            Algorithm::Sha1 => Hasher::Sha(Context::new(&SHA1_FOR_LEGACY_USE_ONLY)),
            Algorithm::Sha256 => Hasher::Sha(Context::new(&SHA256)),
        }
    }

    pub(crate) fn digest(self, data: &[u8]) -> Vec<u8> {
        let mut hasher = self.hasher();
        hasher.update(data);
        hasher.finish()
    }

    /// Returns the checksum of an object from the checksums and sizes of its parts. Only CRCs allow that.
    pub(crate) fn combine<'a>(self, parts: impl IntoIterator<Item = (&'a [u8], u64)>) -> Option<Vec<u8>> {
        let Hasher::Crc(_, algorithm, bytes) = self.hasher() else { return None };
        let mut whole = 0;
        for (checksum, size) in parts {
            let checksum = checksum.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
            whole = crc_fast::checksum_combine(algorithm, whole, checksum, size);
        }
        Some(whole.to_be_bytes()[8 - bytes..].to_vec())
    }
}

/// A checksum in progress.
pub(crate) enum Hasher {
    /// The state, the algorithm, and its width in bytes.
    Crc(Box<crc_fast::Digest>, CrcAlgorithm, usize),
    Md5(Md5),
    Sha(Context),
}

impl Hasher {
    pub(crate) fn update(&mut self, data: &[u8]) {
        match self {
            Hasher::Crc(digest, ..) => digest.update(data),
            Hasher::Md5(digest) => digest.update(data),
            Hasher::Sha(context) => context.update(data),
        }
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        match self {
            Hasher::Crc(digest, _, bytes) => {
                crc_fast::Digest::finalize(&digest).to_be_bytes()[8 - bytes..].to_vec()
            }
            Hasher::Md5(digest) => digest.finalize().to_vec(),
            Hasher::Sha(context) => context.finish().as_ref().to_vec(),
        }
    }
}
