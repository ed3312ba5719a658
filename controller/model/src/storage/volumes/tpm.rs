//! The TPM that belongs to a boot volume (`docs/design/instances.md`). Hosts keep its state; the model knows only that it exists.
//!
//! Invariants: a volume inherits the TPM of its snapshot or backup unless its request declines that; an imported state is stored only
//! sealed, is never shown, and is dropped once a host has it.

use rempart_api::portability::UEFI_VARIABLES;
use rempart_api::tpm::{NEW, TPM_STATE};
use rempart_api::{Kind, StringMap, backup, snapshot};

use crate::core::command::PutCommand;
use crate::core::message::Message;
use crate::core::object::{Detail, ImportedTpm, Object};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::{IMMUTABLE, SEALED_PREFIX};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// Returns whether the extensions of a volume decline the TPM of its source.
pub(crate) fn wants_new_tpm(extensions: &StringMap) -> bool {
    extensions.get(TPM_STATE).is_some_and(|value| value == NEW)
}

/// Returns the sealed state that a PUT imports.
fn imported_state(put: &PutCommand) -> Option<&String> {
    put.extensions.get(TPM_STATE).filter(|value| *value != NEW && put.urn.kind() == Kind::BlockStorage)
}

impl Tx {
    /// Checks the extensions of a PUT that concern a TPM, and returns those that it may have.
    pub(crate) fn check_tpm(
        &self,
        put: &PutCommand,
        old: Option<&Object>,
        faults: &mut Vec<FieldError>,
    ) -> &'static [&'static str] {
        let is_supported =
            put.urn.kind() == Kind::BlockStorage && self.state.core.version >= ClusterVersion::WITH_TPMS;
        if !is_supported || !put.extensions.contains_key(TPM_STATE) {
            return &[];
        }
        let Some(state) = imported_state(put) else {
            if old.is_some_and(|old| !wants_new_tpm(&old.extensions)) {
                faults.push(FieldError::extension(TPM_STATE, IMMUTABLE));
            }
            return &[TPM_STATE];
        };
        let has_source = [snapshot::COPIED_FROM, backup::RESTORED_FROM]
            .iter()
            .any(|key| put.extensions.contains_key(*key));
        let fault = match old.map(|old| &old.detail) {
            _ if !state.starts_with(SEALED_PREFIX) => Some(not_a_state()),
            // A client may repeat the body with which it created the volume. The state is gone by then, so it cannot be compared.
            Some(Detail::Volume(volume)) => (!volume.has_tpm).then_some(IMMUTABLE),
            _ => has_source
                .then(|| message!("tpm.has-source", "must be new for a volume from a snapshot or backup")),
        };
        faults.extend(fault.map(|why| FieldError::extension(TPM_STATE, why)));
        &[TPM_STATE, UEFI_VARIABLES]
    }
}

/// Returns the refusal of a value of `rempart.storage/tpm-state` that is neither `new` nor a state file.
pub fn invalid_tpm_state() -> Refusal {
    Refusal::invalid(vec![FieldError::extension(TPM_STATE, not_a_state())])
}

fn not_a_state() -> Message {
    message!(
        "tpm.invalid-state",
        "must be new, or the file tpm2-00.permall in base64; that file must be complete, not encrypted, and at most 192 KiB"
    )
}

/// Moves the checked state that a PUT imports out of the visible extensions.
pub(crate) fn adopt_tpm(object: &mut Object, put: &PutCommand, created: bool) {
    let (Some(state), Detail::Volume(volume)) = (imported_state(put), &mut object.detail) else { return };
    let mut visible = put.extensions.clone();
    visible.remove(TPM_STATE);
    let uefi_variables = visible.remove(UEFI_VARIABLES);
    object.extensions = visible.into();
    if created {
        volume.has_tpm = true;
        volume.imported_tpm = Some(Box::new(ImportedTpm { state: state.clone(), uefi_variables }));
    }
}

#[cfg(test)]
mod tests;
