//! Keeps an imported TPM state out of the log in clear text.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_api::Kind;
use rempart_api::tpm::{NEW, TPM_STATE};
use rempart_image_format::tpm_state;
use rempart_model::{PutCommand, Refusal, invalid_tpm_state};

use super::Service;

impl Service {
    /// Checks and seals the TPM state in the PUT of a volume, if it has one.
    pub(super) fn seal_tpm_state(&self, put: &mut PutCommand) -> Result<(), Refusal> {
        let is_volume = put.urn.kind() == Kind::BlockStorage;
        let Some(value) = put.extensions.get_mut(TPM_STATE).filter(|value| is_volume && *value != NEW) else {
            return Ok(());
        };
        // The command `base64` wraps its lines.
        let text: String = value.split_ascii_whitespace().collect();
        if !STANDARD.decode(&text).is_ok_and(|file| tpm_state::is_complete(&file)) {
            return Err(invalid_tpm_state());
        }
        *value = self.inner.sealer.seal_tpm_state(&put.urn, &text);
        Ok(())
    }
}
