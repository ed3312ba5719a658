//! Creates a volume and uploads a disk file directly into it.
//!
//! The volume is annotated as unfinished until the upload is complete, so a repeated import never takes an empty volume for the disk.

use rempart_api::Urn;
use rempart_api::portability::FIRMWARE;
use serde_json::{Value, json};

use super::{check_owned, is_unfinished, mark_as_imported, set_entry, unfinished};
use crate::commands::export::BOOT;
use crate::commands::image::{self, DiskFile};
use crate::commands::resources::request_deletion;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::wait::{self, Goal, WaitOptions};

/// A disk file that is ready for upload.
pub(super) struct VolumeContent {
    pub(super) file: DiskFile,
    pub(super) sha256: String,
    pub(super) uefi: bool,
}

impl VolumeContent {
    /// Identifies the volumes that an import created from this file.
    pub(super) fn mark(&self) -> String {
        mark_of(&self.sha256)
    }

    /// Adds the size, the firmware and the import's mark to the body of the volume.
    pub(super) fn describe(&self, body: &mut Value) {
        describe(body, self.file.virtual_size_bytes, self.uefi, &self.mark());
    }
}

/// Adds a minimum size, the firmware and the import's mark to the body of a volume.
pub(super) fn describe(body: &mut Value, size_bytes: u64, uefi: bool, mark: &str) {
    let least_gb = size_bytes.div_ceil(1 << 30).max(1);
    body["spec"]["sizeGB"] = json!(body["spec"]["sizeGB"].as_u64().unwrap_or(0).max(least_gb));
    let firmware = if uefi { "UEFI" } else { "BIOS" };
    set_entry(body, "annotations", BOOT, firmware);
    set_entry(body, "extensions", FIRMWARE, firmware);
    mark_as_imported(body, mark);
}

pub(super) fn mark_of(sha256: &str) -> String {
    sha256.chars().take(24).collect()
}

/// Creates the volume, or completes it. `body` has been through [`VolumeContent::describe`]. With `stays_plain`, the file is stored
/// unencrypted whatever the volume's SKU, as that of an unencrypted image must be.
pub(super) async fn create(
    session: &Session<'_>,
    volume: &Urn,
    body: &Value,
    content: &VolumeContent,
    stays_plain: bool,
) -> Result<()> {
    let view = match session.find(volume).await? {
        Some(view) => view,
        None => session.create(volume, &unfinished(body)).await?,
    };
    check_owned(volume, &view, &content.mark())?;
    if is_unfinished(&view) {
        let is_encrypted = view.status.as_ref().is_some_and(|status| status["encrypted"] == true);
        let encrypt = is_encrypted.then_some(!stays_plain);
        let sent = image::upload_disk(session, &content.file, &content.sha256, volume, encrypt).await;
        sent.map_err(|failure| {
            failure.next(format!("{} is still empty; repeat the command to fill it", full_name(volume)))
        })?;
        super::finish(session, volume, body, None).await?;
        session.screen.note(&format!("Created {}.", full_name(volume)));
    }
    Ok(())
}

/// Deletes a staging volume.
pub(super) async fn delete_staging(session: &Session<'_>, urn: &Urn) -> Result<()> {
    if session.find(urn).await?.is_some() {
        request_deletion(session, urn).await?;
        wait::until(session, urn, Goal::Gone, WaitOptions { no_wait: false, timeout: None }).await?;
    }
    Ok(())
}
