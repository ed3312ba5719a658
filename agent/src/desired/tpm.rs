//! The facts about a boot volume's TPM that the controllers keep.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_proto::agent::v1 as wire;
use serde::{Deserialize, Serialize};

/// The desired state of a volume's TPM. Most volumes have the default one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeTpm {
    /// Whether the volume has a TPM. The agent sets this too, when it creates one, and then never clears it.
    pub exists: bool,
    /// Whether the volume does without the TPM of its snapshot or backup.
    pub starts_new: bool,
    /// The state that the volume is created with.
    pub imported: Option<Box<TpmState>>,
}

impl VolumeTpm {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl From<wire::Tpm> for VolumeTpm {
    fn from(message: wire::Tpm) -> Self {
        let imported =
            TpmState { state: message.imported_state, uefi_variables: message.imported_uefi_variables };
        Self {
            exists: message.exists,
            starts_new: message.starts_new,
            imported: (!imported.state.is_empty()).then(|| imported.into()),
        }
    }
}

/// The persistent state of a guest's TPM and firmware. It unlocks the guest's disks, so `Debug` omits it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TpmState {
    /// swtpm's state file, in base64.
    pub state: String,
    /// The encoded UEFI variable store; empty if there is none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uefi_variables: String,
}

impl std::fmt::Debug for TpmState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TpmState")
    }
}

impl TpmState {
    /// Combines swtpm's state file with encoded variables.
    pub fn new(file: &[u8], uefi_variables: String) -> Self {
        Self { state: STANDARD.encode(file), uefi_variables }
    }

    /// Returns swtpm's state file, unless it is incomplete.
    pub fn file(&self) -> Option<Vec<u8>> {
        STANDARD.decode(&self.state).ok().filter(|file| rempart_image_format::tpm_state::is_complete(file))
    }
}
