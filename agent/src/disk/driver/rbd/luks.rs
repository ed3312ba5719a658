//! QEMU's LUKS format on an RBD image. The image's metadata records the size of the header, so that observing it needs no key, and
//! a guest cannot make its plain volume look encrypted.

use super::image::RbdImage;
use crate::disk::DiskError;
use crate::disk::tool_image::lend;
use crate::disk::volume::{self, ToolLimits};
use crate::keys::VolumeKey;
use rempart_ceph::ImageInfo;

const HEADER_KEY: &str = "rempart.luks-header-bytes";

/// Creates an encrypted image for a disk of `size_bytes`. Ranges that were never written read as random bytes.
pub(super) fn create(image: &RbdImage<'_>, size_bytes: u64, key: &VolumeKey) -> Result<(), DiskError> {
    let RbdImage { pool, name } = image;
    let config = pool.config_file().to_string_lossy().replace('\\', r"\\").replace(':', r"\:");
    let mut command = volume::qemu_img("create");
    let _key_guard = lend(Some(key), &mut command, "new")?;
    // The key is random, so it needs no key stretching.
    command.args(["-f", "luks", "-o", "key-secret=new,iter-time=10"]);
    command.arg(format!(
        "rbd:{}/{name}:id={}:conf={config}:rbd_default_features=layering",
        pool.pool, pool.user
    ));
    volume::run_with_cleanup("create", command.arg(size_bytes.to_string()), ToolLimits::CREATE, || {
        Ok(image.remove()?)
    })?;
    let header_bytes = image.info()?.map_or(0, |info| info.size_bytes.saturating_sub(size_bytes));
    Ok(image.rbd(&["image-meta", "set", name, HEADER_KEY, &header_bytes.to_string()])?)
}

/// Returns the size of an image's LUKS header; 0 if it is not encrypted.
pub(super) fn header_bytes(image: &RbdImage<'_>) -> Result<u64, DiskError> {
    let missing = || DiskError::Tool { verb: "open", cause: format!("image {} does not exist", image.name) };
    recorded_header_bytes(image, &image.info()?.ok_or_else(missing)?)
}

/// Does the same for an image that the caller has looked up.
pub(super) fn recorded_header_bytes(image: &RbdImage<'_>, info: &ImageInfo) -> Result<u64, DiskError> {
    let Some(recorded) = image.pool.metadata(info, HEADER_KEY)? else { return Ok(0) };
    recorded.parse().map_err(|_| DiskError::Pool {
        name: image.pool.pool.clone(),
        cause: format!("the metadata {HEADER_KEY} of image {} is not a number", image.name),
    })
}
