//! The record of a backup in the heads of its indexes. It is encrypted and authenticated with the root key, so write access to a
//! target gives no way to put anything else into the cluster's state.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_model::BackupRecord;
use uuid::Uuid;

use crate::pki::Sealer;

fn context(workspace: Uuid) -> String {
    format!("backup record {workspace}")
}

pub(super) fn seal(sealer: &Sealer, workspace: Uuid, record: &BackupRecord) -> serde_json::Result<String> {
    Ok(STANDARD.encode(sealer.seal_file(&context(workspace), &serde_json::to_vec(record)?)))
}

/// Returns none unless this cluster sealed `text` for this workspace.
pub(super) fn open(sealer: &Sealer, workspace: Uuid, text: &str) -> Option<BackupRecord> {
    let clear = sealer.open_file(&context(workspace), &STANDARD.decode(text).ok()?).ok()?;
    serde_json::from_slice(&clear).ok()
}
