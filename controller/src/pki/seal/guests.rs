//! The secrets of Windows guests.

use aws_lc_rs::hmac;
use rempart_api::Urn;
use rempart_api::tpm::TPM_STATE;
use uuid::Uuid;

use super::{ROOT_BYTES, Sealer, UnsealError, key_of, name_of};

/// Users type the password on a graphical console, so these letters are on the same keys in QWERTY, AZERTY and QWERTZ.
const LETTERS: &[u8; 16] = b"bcdefghjknprstvx";

impl Sealer {
    /// Derives the initial password of an instance, which therefore needs no storage. It has 80 random bits.
    ///
    /// An import chooses its instance-id, so only the uid keeps it from getting the password of another instance.
    pub fn initial_password(&self, instance: Uuid, instance_id: &str) -> String {
        let tag = hmac::sign(&self.passwords, &[instance.as_bytes(), instance_id.as_bytes()].concat());
        let mut password = String::new();
        for (position, byte) in tag.as_ref()[..20].iter().enumerate() {
            let letter = char::from(LETTERS[usize::from(byte % 16)]);
            password.push(if position % 5 == 0 { letter.to_ascii_uppercase() } else { letter });
        }
        // Windows requires three classes of characters.
        password + "7"
    }

    /// Derives the key with which hosts encrypt the TPM state that they save with a volume.
    pub fn tpm_key(&self, volume: Uuid) -> [u8; ROOT_BYTES] {
        key_of(&self.tpms, volume)
    }

    /// Seals the TPM state that a volume is imported with.
    pub fn seal_tpm_state(&self, volume: &Urn, state: &str) -> String {
        self.seal_secret(&name_of(volume, TPM_STATE), state)
    }

    /// Opens what [`seal_tpm_state`](Self::seal_tpm_state) sealed.
    ///
    /// # Errors
    /// When it was sealed for another volume, or under another root key.
    pub fn open_tpm_state(&self, volume: &Urn, sealed: &str) -> Result<String, UnsealError> {
        self.open_secret(&name_of(volume, TPM_STATE), sealed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_depends_on_the_root_key_the_instance_and_its_instance_id() {
        let password =
            |root, uid, id| Sealer::new(&[root; 32]).unwrap().initial_password(Uuid::from_u128(uid), id);
        // A guest keeps its password across upgrades of the controllers.
        let frozen = "TtvvpGxhnjEcspxKjptg7";
        assert_eq!(password(1, 1, "a"), frozen);
        assert!(
            [password(2, 1, "a"), password(1, 2, "a"), password(1, 1, "b")]
                .iter()
                .all(|other| other != frozen)
        );
    }
}
