//! The CDs of imported instances. A definition has only the name of the image, which the export need not contain.

use rempart_api::Urn;
use rempart_api::cd::{self, DRIVES};
use serde_json::Value;

use super::images::PlannedImage;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;

/// The effect of an import on an instance's CD.
pub(super) enum ImportedCd {
    /// The drive keeps its content, which needs this many GB of quota.
    Kept(u64),
    /// The instance loses what this text names.
    Lost(String),
}

/// Empties a drive if its ISO image is neither `planned` nor present.
pub(super) async fn fit(
    session: &Session<'_>,
    planned: &[PlannedImage],
    instance: &Urn,
    drive: &str,
    body: &mut Value,
) -> Result<ImportedCd> {
    let Some(value) = body["extensions"][drive].as_str() else { return Ok(ImportedCd::Kept(0)) };
    let Some(image) = cd::image(instance.tenant(), value) else { return Ok(ImportedCd::Kept(0)) };
    if let Some((content, ..)) = planned.iter().find(|one| one.urn == image).and_then(|one| one.new.as_ref())
    {
        return Ok(ImportedCd::Kept(content.file.virtual_size_bytes.div_ceil(1 << 30)));
    }
    let cause = match session.find(&image).await {
        Ok(Some(view)) if view.annotations.as_ref().is_some_and(cd::is_iso) => {
            let size_mb = view.status.and_then(|status| status["sizeMB"].as_u64());
            return Ok(ImportedCd::Kept(size_mb.unwrap_or_default().div_ceil(1 << 10)));
        }
        Ok(Some(_)) => "is a disk image",
        Ok(None) => "does not exist",
        Err(failure) if failure.forbidden => "is not available to you",
        Err(failure) => return Err(failure),
    };
    body["extensions"][drive] = "".into();
    Ok(ImportedCd::Lost(format!("its CD, because {} {cause}", full_name(&image))))
}

/// Returns `body` with its drives empty.
pub(super) fn ejected(body: &Value) -> Value {
    let mut body = body.clone();
    for drive in DRIVES {
        if let Some(image) = body.get_mut("extensions").and_then(|all| all.get_mut(drive)) {
            *image = "".into();
        }
    }
    body
}
