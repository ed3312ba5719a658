//! Keys of encrypted volumes, CDs and guests, by their uids.
//!
//! The leader sends them with the desired state at the start of each session; customer-managed keys arrive when the tenant supplies
//! them. Keys are held only in memory, so a restarted agent has none.
//!
//! Invariant: a key never appears in the ledger, a log, a program's arguments or a file on disk. The exception is the key of a TPM's
//! saved state: it protects the storage pool's copies, and is stored beside this host's own one if that is not encrypted (`disk::tpm`).

use crate::memory_file::MemoryFile;
use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::error::Unspecified;
use parking_lot::Mutex;
use rempart_backup_repository::key::Identity;
use rempart_proto::agent::v1::GivenKey;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::Arc;
use uuid::Uuid;

#[cfg(test)]
mod tests;

/// A volume's encryption key, as 64 hexadecimal digits because QEMU takes text.
#[derive(Clone, PartialEq, Eq)]
pub struct VolumeKey(Box<str>);

impl fmt::Debug for VolumeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key")
    }
}

impl VolumeKey {
    /// Creates a key from exactly 32 bytes.
    pub fn new(bytes: &[u8]) -> Option<Self> {
        (bytes.len() == 32).then(|| Self(hex::encode(bytes).into()))
    }

    /// Creates a key from its [text](VolumeKey::text).
    pub fn from_text(text: &str) -> Option<Self> {
        (text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())).then(|| Self(text.into()))
    }

    /// Returns the key as text, for the hypervisor.
    pub fn text(&self) -> &str {
        &self.0
    }

    /// Returns a random nonce, followed by `content` under AES-256-GCM with `format` as associated data.
    pub fn seal(&self, format: &str, mut content: Vec<u8>) -> io::Result<Vec<u8>> {
        let nonce =
            self.cipher().and_then(|key| key.seal_in_place_append_tag(Aad::from(format), &mut content));
        Ok([&nonce.map_err(io::Error::other)?.as_ref()[..], &content].concat())
    }

    /// Decrypts a result of [`VolumeKey::seal`]; `None` if it is damaged, or has another key or format.
    pub fn open(&self, format: &str, mut sealed: Vec<u8>) -> Option<Vec<u8>> {
        let (nonce, body) = sealed.split_at_mut_checked(NONCE_LEN)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        Some(self.cipher().ok()?.open_in_place(nonce, Aad::from(format), body).ok()?.to_vec())
    }

    fn cipher(&self) -> Result<RandomizedNonceKey, Unspecified> {
        RandomizedNonceKey::new(&AES_256_GCM, &Sha256::digest(self.text()))
    }

    /// Exposes the key to a child process through an in-memory file.
    pub fn lend(&self) -> io::Result<LentKey> {
        MemoryFile::with(self.0.as_bytes()).map(LentKey)
    }
}

/// A key in a memfd, which is closed on drop.
#[derive(Debug)]
pub struct LentKey(MemoryFile);

impl LentKey {
    /// Returns the definition of a QEMU secret object that reads the key.
    pub fn object(&self, id: &str) -> String {
        format!("secret,id={id},file={}", self.0.path().display())
    }
}

/// The keys that this agent has been given. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct VolumeKeys {
    volumes: Arc<Mutex<BTreeMap<Uuid, KeyCache>>>,
    /// Keys of the encrypted uploads that volumes start from.
    sources: Arc<Mutex<BTreeMap<Uuid, VolumeKey>>>,
    /// Keys of the TPM states that are saved with volumes.
    tpms: Arc<Mutex<BTreeMap<Uuid, VolumeKey>>>,
}

#[derive(Debug)]
struct KeyCache {
    key: VolumeKey,
    /// Key of the backup that the volume is restored from.
    of_backup: Option<Identity>,
}

impl VolumeKeys {
    /// Stores the key of the encrypted upload that a volume starts from.
    pub fn learn_source(&self, volume: Uuid, key: VolumeKey) {
        self.sources.lock().insert(volume, key);
    }

    /// Returns the key of the encrypted upload that a volume starts from.
    pub fn of_source(&self, volume: Uuid) -> Option<VolumeKey> {
        self.sources.lock().get(&volume).cloned()
    }

    /// Stores the key of a volume's TPM state.
    pub fn learn_tpm(&self, volume: Uuid, key: VolumeKey) {
        self.tpms.lock().insert(volume, key);
    }

    /// Returns the key of a volume's TPM state.
    pub fn of_tpm(&self, volume: Uuid) -> Option<VolumeKey> {
        self.tpms.lock().get(&volume).cloned()
    }

    /// Stores a volume's key.
    pub fn learn(&self, volume: Uuid, key: VolumeKey) {
        self.volumes.lock().insert(volume, KeyCache { key, of_backup: None });
    }

    /// Stores a key that a tenant supplied. Returns its volume, or `None` if the message is invalid.
    pub fn learn_tenant_key(&self, message: GivenKey) -> Option<Uuid> {
        let (volume, key) = (Uuid::try_parse(&message.volume_uid).ok()?, VolumeKey::new(&message.key)?);
        self.volumes.lock().insert(
            volume,
            KeyCache { key, of_backup: message.backup_key.try_into().ok().map(Identity::from_bytes) },
        );
        Some(volume)
    }

    /// Returns the key of the backup that a volume is restored from, if its tenant supplied one.
    pub fn of_backup(&self, volume: Uuid) -> Option<Vec<u8>> {
        Some(self.volumes.lock().get(&volume)?.of_backup.as_ref()?.bytes().to_vec())
    }

    /// Returns a volume's key, or `None` if it is unencrypted or the key has not arrived yet.
    pub fn of(&self, volume: Uuid) -> Option<VolumeKey> {
        self.volumes.lock().get(&volume).map(|held| held.key.clone())
    }

    /// Removes the key of a volume that stays plain, or whose key is withdrawn, and returns whether it was known. The key of its TPM
    /// stays, because a running guest's state must still be saved.
    pub fn forget_unused(&self, volume: Uuid) -> bool {
        self.volumes.lock().remove(&volume).is_some()
    }

    /// Removes and returns the key of a deleted volume, if any.
    pub fn forget(&self, volume: Uuid) -> Option<VolumeKey> {
        self.sources.lock().remove(&volume);
        self.tpms.lock().remove(&volume);
        self.volumes.lock().remove(&volume).map(|held| held.key)
    }
}
