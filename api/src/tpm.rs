//! The TPM of a Windows instance, which belongs to its boot volume.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Extension of a new block storage: [`NEW`], or the [state](TpmState::state) of its TPM, which is write-only.
///
/// With a state, the volume also accepts [`UEFI_VARIABLES`](crate::portability::UEFI_VARIABLES).
pub const TPM_STATE: &str = "rempart.storage/tpm-state";

/// The value of [`TPM_STATE`] for a volume that does not inherit the TPM of its snapshot or backup.
pub const NEW: &str = "new";

/// The response to `GET /providers/rempart.storage/v1/{path of the snapshot}/tpm`. `Debug` omits its content.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TpmState {
    /// swtpm's state file, `tpm2-00.permall`, in base64. It unlocks whatever the guest has sealed to its TPM.
    pub state: String,
    /// The UEFI variable store that the secrets are sealed to, gzip-compressed and base64-encoded; absent for BIOS.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub uefi_variables: Option<String>,
}

impl std::fmt::Debug for TpmState {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("TpmState")
    }
}
