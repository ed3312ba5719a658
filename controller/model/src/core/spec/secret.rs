//! Validates the secret fields of specs, both as clients send them in clear and as they are stored.
//!
//! The model never sees a key. It stores secrets as the leader sealed them: text that begins with [`SEALED_PREFIX`]. The documented
//! bounds apply to the clear text, so they are checked before sealing; the model itself checks that the stored text is bounded in
//! either form.

use super::Spec;
use crate::core::refusal::{Faults as _, FieldError, Refusal};

/// Prefix of a sealed text; base64 follows.
pub const SEALED_PREFIX: &str = "sealed:v1:";

/// Maximum number of characters of a secret in clear.
const MAX_CLEAR_CHARACTERS: usize = 65_536;

/// Maximum size of a sealed secret: four bytes per character plus a kilobyte for nonce, tag and names, in base64.
const MAX_SEALED_BYTES: usize = SEALED_PREFIX.len() + (MAX_CLEAR_CHARACTERS * 4 + 1024).div_ceil(3) * 4;

impl Spec {
    /// Checks a client's secrets before sealing: they must be within bounds and not already sealed.
    ///
    /// # Errors
    /// Names every field at fault.
    pub fn check_clear_secrets(&mut self) -> Result<(), Refusal> {
        let mut faults = Vec::new();
        for (field, text) in self.secrets_mut() {
            let pointer = format!("/spec/{field}");
            if text.starts_with(SEALED_PREFIX) {
                let why = message!(
                    "request.sealed-prefix",
                    "must not start with {SEALED_PREFIX:?}, which is reserved for values sealed by the control plane"
                );
                faults.add(pointer, why);
            } else {
                check_clear(&mut faults, &pointer, text);
            }
        }
        self.rules().check_clear_secrets(&mut faults);
        faults.into_result()
    }
}

/// Records a fault unless `text` is a secret as it may be stored.
pub(crate) fn check_stored(faults: &mut Vec<FieldError>, pointer: &str, text: &str) {
    if !text.starts_with(SEALED_PREFIX) {
        check_clear(faults, pointer, text);
    } else if text.len() > MAX_SEALED_BYTES {
        faults.add(
            pointer,
            message!(
                "request.sealed-too-long",
                "must be at most {MAX_SEALED_BYTES} bytes when sealed; got {}",
                text.len()
            ),
        );
    }
}

fn check_clear(faults: &mut Vec<FieldError>, pointer: &str, text: &str) {
    let length = text.chars().count();
    if length > MAX_CLEAR_CHARACTERS {
        faults.add(
            pointer,
            message!("request.too-long", "must have at most {MAX_CLEAR_CHARACTERS} characters; got {length}"),
        );
    }
}

#[cfg(test)]
mod tests;
