//! Wraps an upload to an encrypted volume in a LUKS1 container while it streams in, so that it is never stored in clear.
//!
//! QEMU opens the container on the host and converts the image in it directly into the encrypted volume.
//!
//! The cipher is `aes-cbc-essiv:sha256`, because aws-lc-rs offers no XTS. Every key and salt is derived from the volume's key and the
//! digest of the file: different files never share a key, and a repeated upload yields the same blob. The blob's digest, which is in
//! the replicated state, protects its integrity.

use std::fs::File;
use std::io;
use std::num::NonZeroU32;
use std::os::unix::fs::FileExt as _;

use aws_lc_rs::cipher::{
    AES_256, DecryptingKey, DecryptionContext, EncryptingKey, EncryptionContext, UnboundCipherKey,
};
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::iv::FixedLength;
use aws_lc_rs::{digest, hmac, pbkdf2};
use rempart_api::storage::{BlobFormat, BlobSpec};
use uuid::Uuid;

#[cfg(test)]
mod tests;

const SECTOR_BYTES: usize = 512;
const KEY_BYTES: u32 = 32;
/// The numbers of key slots and of anti-forensic stripes are fixed by the format.
const SLOTS: u32 = 8;
const STRIPES: u32 = 4000;
const SLOT_ENABLED: u32 = 0x00ac_71f3;
const SLOT_DISABLED: u32 = 0x0000_dead;
/// Layout of the header, in sectors.
const FIRST_SLOT: u32 = 8;
const SLOT_SECTORS: u32 = 256;
const PAYLOAD_SECTOR: u32 = FIRST_SLOT + SLOTS * SLOT_SECTORS;
const PAYLOAD_OFFSET: u64 = PAYLOAD_SECTOR as u64 * SECTOR_BYTES as u64;
/// The passphrase is a random key, so it needs no stretching.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(1000).expect("not zero");

/// Encrypts and decrypts whole sectors.
struct SectorCipher {
    iv: EncryptingKey,
    encrypting: EncryptingKey,
    decrypting: DecryptingKey,
}

impl SectorCipher {
    fn new(key: &[u8]) -> Result<SectorCipher, Unspecified> {
        let aes = |key| UnboundCipherKey::new(&AES_256, key);
        let salt = digest::digest(&digest::SHA256, key);
        Ok(SectorCipher {
            iv: EncryptingKey::ecb(aes(salt.as_ref())?)?,
            encrypting: EncryptingKey::cbc(aes(key)?)?,
            decrypting: DecryptingKey::cbc(aes(key)?)?,
        })
    }

    fn iv(&self, sector: u64) -> Result<FixedLength<16>, Unspecified> {
        let mut block = u128::from(sector).to_le_bytes();
        self.iv.less_safe_encrypt(&mut block, EncryptionContext::None)?;
        Ok(block.into())
    }

    fn encrypt(&self, first: u64, sectors: &mut [u8]) -> Result<(), Unspecified> {
        for (number, sector) in (first..).zip(sectors.chunks_mut(SECTOR_BYTES)) {
            self.encrypting.less_safe_encrypt(sector, EncryptionContext::Iv128(self.iv(number)?))?;
        }
        Ok(())
    }

    fn decrypt(&self, first: u64, sectors: &mut [u8]) -> Result<(), Unspecified> {
        for (number, sector) in (first..).zip(sectors.chunks_mut(SECTOR_BYTES)) {
            self.decrypting.decrypt(sector, DecryptionContext::Iv128(self.iv(number)?))?;
        }
        Ok(())
    }
}

/// The keys of one container.
pub(super) struct LuksContainer {
    volume_key: [u8; 32],
    sha256: String,
    payload: SectorCipher,
}

impl LuksContainer {
    /// Derives the keys for the file with this digest.
    pub(super) fn new(volume_key: [u8; 32], sha256: &str) -> io::Result<LuksContainer> {
        let payload =
            SectorCipher::new(derive(&volume_key, sha256, "master key").as_ref()).map_err(aes_error)?;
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

    /// Builds the header, as in the LUKS1 on-disk format specification. Slot 0 opens with the volume's key in hexadecimal.
    fn header(&self) -> Result<Vec<u8>, Unspecified> {
        let [master, digest_salt, slot_salt] = ["master key", "digest salt", "slot salt"]
            .map(|purpose| derive(&self.volume_key, &self.sha256, purpose));
        let stretch = |secret: &[u8], salt: &hmac::Tag| {
            let mut key = [0; KEY_BYTES as usize];
            pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ITERATIONS, salt.as_ref(), secret, &mut key);
            key
        };
        let padded =
            |text: &str, length| text.bytes().chain(std::iter::repeat(0)).take(length).collect::<Vec<_>>();
        let mut header = b"LUKS\xba\xbe\x00\x01".to_vec();
        header.extend(["aes", "cbc-essiv:sha256", "sha256"].into_iter().flat_map(|name| padded(name, 32)));
        header.extend([PAYLOAD_SECTOR, KEY_BYTES].into_iter().flat_map(u32::to_be_bytes));
        header.extend(&stretch(master.as_ref(), &digest_salt)[..20]);
        header.extend(digest_salt.as_ref());
        header.extend(ITERATIONS.get().to_be_bytes());
        header.extend(padded(&Uuid::nil().to_string(), 40));
        for slot in 0..SLOTS {
            let state = if slot == 0 { SLOT_ENABLED } else { SLOT_DISABLED };
            header.extend([state, ITERATIONS.get()].into_iter().flat_map(u32::to_be_bytes));
            header.extend(slot_salt.as_ref());
            header.extend([FIRST_SLOT + slot * SLOT_SECTORS, STRIPES].into_iter().flat_map(u32::to_be_bytes));
        }
        let mut stripes = split(master.as_ref());
        SectorCipher::new(&stretch(hex::encode(self.volume_key).as_bytes(), &slot_salt))?
            .encrypt(0, &mut stripes)?;
        header.resize(FIRST_SLOT as usize * SECTOR_BYTES, 0);
        header.extend(stripes);
        header.resize(PAYLOAD_SECTOR as usize * SECTOR_BYTES, 0);
        Ok(header)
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

/// Splits a key into anti-forensic stripes. All but the last are zero: the key can be derived again, so erasing a slot revokes nothing.
fn split(key: &[u8]) -> Vec<u8> {
    let mut diffused = vec![0; key.len()];
    for _ in 1..STRIPES {
        diffused = digest::digest(&digest::SHA256, &[&[0; 4][..], &diffused].concat()).as_ref().to_vec();
    }
    let mut stripes = vec![0; (STRIPES as usize - 1) * key.len()];
    stripes.extend(diffused.iter().zip(key).map(|(diffused, key)| diffused ^ key));
    stripes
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
