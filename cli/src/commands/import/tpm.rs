//! Imports the TPM of a Windows guest from an export.

use std::io::Read as _;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_api::tpm::TPM_STATE;
use serde_json::Value;

use super::{identity, set_entry};
use crate::plumbing::failure::{Failure, Result};

/// More than any state file has. The server checks the exact limit.
pub(super) const MAX_BYTES: u64 = 256 << 10;

/// Describes the loss of a TPM.
pub(super) fn lost(why: &str) -> String {
    format!("its TPM ({why}): BitLocker or other disk encryption asks for its recovery key")
}

/// Adds a TPM state, and the UEFI variables that go with it, to the body of a new volume. Returns the loss if that is impossible.
pub(super) fn keep(
    volume: &mut Value,
    state: &Path,
    uefi_variables: Option<&Path>,
) -> Result<Option<String>> {
    let mut file = Vec::new();
    let read = std::fs::File::open(state).and_then(|opened| opened.take(MAX_BYTES).read_to_end(&mut file));
    read.map_err(|error| Failure::file("read", state, &error))?;
    set_entry(volume, "extensions", TPM_STATE, &STANDARD.encode(file));
    uefi_variables.map_or(Ok(None), |path| identity::keep_uefi_variables(volume, path))
}
