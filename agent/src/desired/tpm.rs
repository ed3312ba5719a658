//! The facts about a boot volume's TPM that the controllers keep.

use crate::disk::tpm::TpmState;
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
