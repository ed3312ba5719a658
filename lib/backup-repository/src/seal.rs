//! Key derivation, encryption and authentication for a repository. A *mark* is an HMAC tag.
//!
//! ```text
//!   private key of the owner ── HKDF, volume ──> private key of the volume's backups ──> public key ─┐
//!                            └─ HKDF, volume ──> key for names and marks ───────────────────────────┴─> what a host has
//! ```
//!
//! A host can deduplicate chunks and verify their integrity, but cannot decrypt them. Write access to the store is not enough to
//! forge a chunk or to modify one undetected.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::{hkdf, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::crypto::aws_lc_rs::hpke::DH_KEM_X25519_HKDF_SHA256_AES_256 as HPKE;
use rustls::crypto::hpke::{EncapsulatedSecret, Hpke as _, HpkePrivateKey, HpkePublicKey};
use uuid::Uuid;

use crate::key::{Identity, KEY_BYTES, Recipient};
use crate::{CHUNK_BYTES, RepositoryError};

#[cfg(test)]
mod tests;

/// Bytes of a chunk's name, and of a mark.
pub const NAME_BYTES: usize = 32;
const MAGIC: &[u8; 8] = b"rmpchnk1";
const INFO: &[u8] = b"rempart vault 1 chunk key";
const ENCAPSULATED_BYTES: usize = 32;
const TAG_BYTES: usize = 16;
const BODY_AT: usize = MAGIC.len() + ENCAPSULATED_BYTES + KEY_BYTES + TAG_BYTES;
/// Fastest of zstd's ordinary levels: backups share the CPU with guests.
const LEVEL: i32 = 1;

/// Name of a chunk: a keyed digest of its plaintext.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChunkName(pub [u8; NAME_BYTES]);

impl ChunkName {
    /// The name of an all-zero chunk, which is not stored.
    pub const ZEROES: ChunkName = ChunkName([0; NAME_BYTES]);

    /// Formats the name in hexadecimal, as used in paths.
    #[must_use]
    pub fn to_hex(&self) -> String {
        hex::encode(self.0)
    }

    /// Parses a name in lower-case hexadecimal. Returns `None` for any other text.
    #[must_use]
    pub fn from_hex(text: &str) -> Option<ChunkName> {
        let digits = text.as_bytes();
        let mut name = [0; NAME_BYTES];
        if digits.len() != 2 * NAME_BYTES || text.bytes().any(|digit| digit.is_ascii_uppercase()) {
            return None;
        }
        for (byte, pair) in name.iter_mut().zip(digits.chunks(2)) {
            *byte = u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok()?;
        }
        Some(ChunkName(name))
    }
}

/// The keys that a host needs to back up one volume. The `Debug` output is redacted.
#[derive(Clone)]
pub struct HostKeys {
    /// The public key that chunks are encrypted to.
    pub recipient: Recipient,
    /// The secret from which the HMAC keys for names and marks are derived.
    pub secret: [u8; KEY_BYTES],
}

impl std::fmt::Debug for HostKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("HostKeys")
    }
}

struct KeyLength;

impl hkdf::KeyType for KeyLength {
    fn len(&self) -> usize {
        KEY_BYTES
    }
}

fn derive(owner: &Identity, purpose: &[u8], volume: Uuid) -> Result<[u8; KEY_BYTES], RepositoryError> {
    let mut key = [0; KEY_BYTES];
    let prk = hkdf::Salt::new(hkdf::HKDF_SHA256, b"rempart vault 1").extract(owner.bytes());
    let info = [purpose, volume.as_bytes()];
    let filled = prk.expand(&info, KeyLength).and_then(|okm| okm.fill(&mut key));
    filled.map_err(|_| RepositoryError::Failed("a key could not be derived"))?;
    Ok(key)
}

/// Derives the private key of one volume's backups. It cannot decrypt those of other volumes.
///
/// # Errors
/// Only if the crypto library fails.
pub fn volume_key(owner: &Identity, volume: Uuid) -> Result<Identity, RepositoryError> {
    derive(owner, b"backups", volume).map(Identity::from_bytes)
}

/// Derives the encryption key of the volume itself, for volumes whose key the owner holds.
///
/// # Errors
/// Only if the crypto library fails.
pub fn disk_key(owner: &Identity, volume: Uuid) -> Result<[u8; KEY_BYTES], RepositoryError> {
    derive(owner, b"disk", volume)
}

/// Derives the keys that a host receives to back up a volume.
///
/// # Errors
/// Only if the crypto library fails.
pub fn host_keys(owner: &Identity, volume: Uuid) -> Result<HostKeys, RepositoryError> {
    let recipient = volume_key(owner, volume)?.recipient()?;
    Ok(HostKeys { recipient, secret: derive(owner, b"names", volume)? })
}

/// The HMAC keys that name chunks and authenticate stored files.
#[derive(Clone)]
pub(crate) struct ChunkMac {
    names: hmac::Key,
    marks: hmac::Key,
}

impl ChunkMac {
    pub(crate) fn new(secret: &[u8; KEY_BYTES]) -> ChunkMac {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
        let derived = |purpose: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&key, purpose).as_ref());
        ChunkMac { names: derived(b"names"), marks: derived(b"marks") }
    }

    pub(crate) fn name(&self, clear: &[u8]) -> ChunkName {
        ChunkName(bytes_of(&hmac::sign(&self.names, clear)))
    }

    /// Computes the mark of stored `bytes`, bound to their `path`.
    pub(crate) fn append_tag(&self, path: &[u8], bytes: &[u8]) -> [u8; NAME_BYTES] {
        let mut context = hmac::Context::with_key(&self.marks);
        // The length prefix makes the boundary between path and bytes unambiguous.
        context.update(&(path.len() as u64).to_be_bytes());
        context.update(path);
        context.update(bytes);
        bytes_of(&context.sign())
    }

    /// Verifies the trailing mark and returns the bytes before it.
    pub(crate) fn verify_tag<'a>(&self, path: &[u8], stored: &'a [u8]) -> Option<&'a [u8]> {
        let (bytes, mark) = stored.split_at_checked(stored.len().checked_sub(NAME_BYTES)?)?;
        aws_lc_rs::constant_time::verify_slices_are_equal(&self.append_tag(path, bytes), mark).ok()?;
        Some(bytes)
    }
}

fn bytes_of(tag: &hmac::Tag) -> [u8; NAME_BYTES] {
    let mut bytes = [0; NAME_BYTES];
    bytes.copy_from_slice(tag.as_ref());
    bytes
}

fn cipher(key: &[u8]) -> Result<LessSafeKey, RepositoryError> {
    let key = UnboundKey::new(&AES_256_GCM, key)
        .map_err(|_| RepositoryError::Failed("a key has the wrong length"))?;
    Ok(LessSafeKey::new(key))
}

/// Returns a constant nonce, which is safe because each key encrypts only one chunk.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

/// Compresses, encrypts and marks a chunk for storage.
pub(crate) fn seal(
    marker: &ChunkMac,
    to: &Recipient,
    name: &ChunkName,
    clear: &[u8],
) -> Result<Vec<u8>, RepositoryError> {
    let failed = |_| RepositoryError::Failed("a chunk could not be encrypted");
    let mut key = [0; KEY_BYTES];
    aws_lc_rs::rand::fill(&mut key).map_err(failed)?;
    let public = HpkePublicKey(to.0.to_vec());
    let (encapsulated, sealed_key) = HPKE
        .seal(INFO, &name.0, &key, &public)
        .map_err(|_| RepositoryError::Failed("a chunk key could not be encrypted"))?;
    let mut body = zstd::bulk::compress(clear, LEVEL)?;
    cipher(&key)?.seal_in_place_append_tag(nonce(), Aad::from(name.0), &mut body).map_err(failed)?;
    let mut stored = Vec::with_capacity(BODY_AT + body.len() + NAME_BYTES);
    for part in [&MAGIC[..], &encapsulated.0, &sealed_key, &body] {
        stored.extend_from_slice(part);
    }
    let mark = marker.append_tag(&name.0, &stored);
    stored.extend_from_slice(&mark);
    Ok(stored)
}

/// Decrypts and decompresses a chunk whose mark has already been verified. Returns the reason if it is nevertheless invalid.
pub(crate) fn open(
    marker: &ChunkMac,
    key: &Identity,
    name: &ChunkName,
    bytes: &[u8],
) -> Result<Vec<u8>, &'static str> {
    let rest = bytes.strip_prefix(MAGIC).filter(|_| bytes.len() > BODY_AT).ok_or("it is not a chunk")?;
    let (encapsulated, rest) = rest.split_at(ENCAPSULATED_BYTES);
    let (sealed_key, body) = rest.split_at(KEY_BYTES + TAG_BYTES);
    let private = HpkePrivateKey::from(key.bytes().to_vec());
    let encapsulated = EncapsulatedSecret(encapsulated.to_vec());
    let chunk_key = HPKE.open(&encapsulated, INFO, &name.0, sealed_key, &private);
    let chunk_key = chunk_key.map_err(|_| "its key cannot be decrypted")?;
    let mut body = body.to_vec();
    let cipher = cipher(&chunk_key).map_err(|_| "its key has the wrong length")?;
    let packed =
        cipher.open_in_place(nonce(), Aad::from(name.0), &mut body).map_err(|_| "it cannot be decrypted")?;
    let clear = zstd::bulk::decompress(packed, CHUNK_BYTES).map_err(|_| "it cannot be decompressed")?;
    if marker.name(&clear) == *name { Ok(clear) } else { Err("its content does not match its name") }
}

/// Encrypts data for the header of an index: its name and its chunk, in base64.
pub(crate) fn seal_inline(
    marker: &ChunkMac,
    to: &Recipient,
    clear: &[u8],
) -> Result<String, RepositoryError> {
    let name = marker.name(clear);
    Ok(STANDARD.encode([&name.0[..], &seal(marker, to, &name, clear)?].concat()))
}

/// Decrypts the result of [`seal_inline`]. Returns the reason if it is invalid.
pub(crate) fn open_inline(marker: &ChunkMac, key: &Identity, text: &str) -> Result<Vec<u8>, &'static str> {
    let bytes = STANDARD.decode(text).map_err(|_| "it is not base64")?;
    let (name, stored) = bytes.split_first_chunk().ok_or("it is truncated")?;
    let chunk = marker.verify_tag(name, stored).ok_or("its authentication tag is invalid")?;
    open(marker, key, &ChunkName(*name), chunk)
}
