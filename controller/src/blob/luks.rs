//! Wraps an upload to an encrypted volume, or an image of one, in a LUKS1 container while it streams in, so that it is never stored in
//! clear.
//!
//! QEMU opens the container on the host and converts the image in it directly into the encrypted volume.
//!
//! Every key and salt is derived from the container's key and the digest of the file: different files never share a key, and a repeated
//! upload yields the same blob. The blob's digest, which is in the replicated state, protects its integrity.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use aws_lc_rs::error::Unspecified;
use aws_lc_rs::{digest, hmac};
use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_luks::{CbcEssiv, Cipher, Header, SECTOR_BYTES};
use uuid::Uuid;

#[cfg(test)]
mod tests;

const PAYLOAD_SECTOR: u32 = Cipher::CbcEssiv.header_sectors();
const PAYLOAD_OFFSET: u64 = PAYLOAD_SECTOR as u64 * SECTOR_BYTES as u64;

/// The keys of one container.
pub(super) struct LuksContainer {
    volume_key: [u8; 32],
    sha256: String,
    payload: CbcEssiv,
}

impl LuksContainer {
    /// Derives the keys for the file with this digest.
    pub(super) fn new(volume_key: [u8; 32], sha256: &str) -> io::Result<LuksContainer> {
        let payload = CbcEssiv::new(derive(&volume_key, sha256, "master key").as_ref()).map_err(aes_error)?;
        Ok(LuksContainer { volume_key, sha256: sha256.to_owned(), payload })
    }

    /// Reads the plaintext at `offset`. The range must be inside the file.
    pub(super) fn read_exact_at(&self, file: &File, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let first = offset / SECTOR_BYTES as u64;
        let skipped = usize::try_from(offset % SECTOR_BYTES as u64).map_err(io::Error::other)?;
        let mut sectors = vec![0; (skipped + buffer.len()).next_multiple_of(SECTOR_BYTES)];
        file.read_exact_at(&mut sectors, PAYLOAD_OFFSET + first * SECTOR_BYTES as u64)?;
        self.payload.decrypt(first, &mut sectors).map_err(aes_error)?;
        buffer.copy_from_slice(&sectors[skipped..skipped + buffer.len()]);
        Ok(())
    }

    /// Builds the header, which the key in hexadecimal opens.
    fn header(&self) -> Result<Vec<u8>, Unspecified> {
        let derived =
            |purpose| <[u8; 32]>::try_from(derive(&self.volume_key, &self.sha256, purpose).as_ref());
        let header = Header {
            cipher: Cipher::CbcEssiv,
            master_key: derived("master key")?.to_vec(),
            digest_salt: derived("digest salt")?,
            slot_salt: derived("slot salt")?,
            uuid: Uuid::nil(),
            payload_sector: PAYLOAD_SECTOR,
        };
        let mut bytes = header.to_bytes(hex::encode(self.volume_key).as_bytes())?;
        bytes.resize(PAYLOAD_SECTOR as usize * SECTOR_BYTES, 0);
        Ok(bytes)
    }
}

/// Turns a stream of plaintext into a container.
pub(super) struct LuksEncryptor {
    container: LuksContainer,
    /// Plaintext that does not fill a sector yet.
    pending: Vec<u8>,
    sectors: u64,
    hasher: digest::Context,
}

impl LuksEncryptor {
    /// Writes the header.
    pub(super) fn begin(container: LuksContainer, mut to: impl io::Write) -> io::Result<LuksEncryptor> {
        let (header, mut hasher) =
            (container.header().map_err(aes_error)?, digest::Context::new(&digest::SHA256));
        hasher.update(&header);
        to.write_all(&header)?;
        Ok(LuksEncryptor { container, pending: Vec::new(), sectors: 0, hasher })
    }

    pub(super) fn write(&mut self, plaintext: &[u8], mut to: impl io::Write) -> io::Result<()> {
        self.pending.extend_from_slice(plaintext);
        let count = self.pending.len() / SECTOR_BYTES;
        let sectors = &mut self.pending[..count * SECTOR_BYTES];
        self.container.payload.encrypt(self.sectors, sectors).map_err(aes_error)?;
        self.hasher.update(sectors);
        to.write_all(sectors)?;
        self.sectors += count as u64;
        self.pending.drain(..count * SECTOR_BYTES);
        Ok(())
    }

    /// Pads and writes the last sector. Returns the keys, and the container as a raw blob.
    pub(super) fn finish(mut self, to: impl io::Write) -> io::Result<(LuksContainer, BlobSpec)> {
        self.pending.resize(self.pending.len().next_multiple_of(SECTOR_BYTES), 0);
        self.write(&[], to)?;
        let size_bytes = PAYLOAD_OFFSET + self.sectors * SECTOR_BYTES as u64;
        let sha256 = hex::encode(self.hasher.finish().as_ref());
        Ok((
            self.container,
            BlobSpec { sha256, format: BlobFormat::Raw, size_bytes, virtual_size_bytes: size_bytes },
        ))
    }
}

fn derive(volume_key: &[u8; 32], sha256: &str, purpose: &str) -> hmac::Tag {
    hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, volume_key),
        format!("upload {sha256} {purpose}").as_bytes(),
    )
}

fn aes_error(_: Unspecified) -> io::Error {
    io::Error::other("AES failed")
}
