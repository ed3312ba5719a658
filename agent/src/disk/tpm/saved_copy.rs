//! The copies of a TPM's state that are saved with its volume, where other hosts find them.
//!
//! A copy is the base64 encoding of a random nonce and of a JSON document under AES-256-GCM. Its key is the SHA-256 digest of the
//! text of the key that the controllers derive for the volume.

use super::Tpms;
use crate::desired::TpmState;
use crate::disk::DiskError;
use crate::disk::saved_variables::SavePoint;
use crate::keys::VolumeKey;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The associated data, which names the format.
const FORMAT: &str = "rempart tpm state 1";

/// The content of a saved copy.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct SavedCopy {
    /// The lease of the working copy that may be newer, if there is one.
    pub(super) lease: Option<Uuid>,
    #[serde(flatten)]
    pub(super) state: TpmState,
}

impl Tpms<'_> {
    /// Reads the copy of a snapshot, or else the latest one. Returns `None` if it is missing or damaged.
    pub(super) fn read(self, volume: Uuid, snapshot: Option<Uuid>) -> Result<Option<SavedCopy>, DiskError> {
        let encoded = self.volumes.driver(volume)?.firmware_state(SavePoint::Tpm(snapshot))?;
        let Some(encoded) = encoded else { return Ok(None) };
        let copy = decrypt(&self.key(volume)?, &encoded);
        if copy.is_none() {
            tracing::error!(%volume, ?snapshot, "the saved TPM state is damaged");
        }
        Ok(copy)
    }

    pub(super) fn write(
        self,
        volume: Uuid,
        snapshot: Option<Uuid>,
        copy: &SavedCopy,
    ) -> Result<(), DiskError> {
        let encoded = encrypt(&self.key(volume)?, copy);
        let encoded = encoded.ok_or(DiskError::TpmNotEncrypted(volume))?;
        self.volumes.driver(volume)?.save_firmware_state(SavePoint::Tpm(snapshot), Some(&encoded))
    }

    /// Returns whether the volume has a latest copy, even a damaged one.
    pub(super) fn has_saved_copy(self, volume: Uuid) -> Result<bool, DiskError> {
        Ok(self.volumes.driver(volume)?.firmware_state(SavePoint::Tpm(None))?.is_some())
    }

    pub(super) fn key(self, volume: Uuid) -> Result<VolumeKey, DiskError> {
        self.volumes.keys.of_tpm(volume).ok_or(DiskError::TpmKeyMissing(volume))
    }
}

fn encrypt(key: &VolumeKey, copy: &SavedCopy) -> Option<String> {
    Some(STANDARD.encode(key.seal(FORMAT, serde_json::to_vec(copy).ok()?).ok()?))
}

fn decrypt(key: &VolumeKey, encoded: &str) -> Option<SavedCopy> {
    serde_json::from_slice(&key.open(FORMAT, STANDARD.decode(encoded.trim()).ok()?)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_copy_opens_only_with_its_key() {
        // Every later release must open this text.
        let frozen = "AAECAwQFBgcICQoL5vU9cMqBLf2p71ZK3djXB9V9EAQsf7DhMcqqAxH290wEX2IqkzqF/ob6YGz8o+RsBqFSBoMgppUgwe2KTRP8/3sGOq7QOSjRVK63+2kHgox3RA2C+h/h4dX+DMEi/vka6HBCkqWB";
        let [key, other] = [1, 2].map(|byte| VolumeKey::new(&[byte; 32]).unwrap());
        let copy = SavedCopy { lease: Some(Uuid::max()), state: TpmState::new(b"tpm", "H4sI".into()) };
        assert_eq!(decrypt(&key, frozen).as_ref(), Some(&copy));
        assert_eq!(decrypt(&other, &encrypt(&key, &copy).unwrap()), None);
    }
}
