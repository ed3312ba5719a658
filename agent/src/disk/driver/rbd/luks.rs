//! QEMU's LUKS format on an RBD image. The image's metadata records the size of the header, so that observing it needs no key, and
//! a guest cannot make its plain volume look encrypted.

use super::image::{self, RbdImage};
use crate::desired::ImageFormat;
use crate::disk::tool_image::ToolImage;
use crate::disk::{DiskError, luks};
use crate::keys::VolumeKey;
use crate::memory_file::MemoryFile;
use rempart_ceph::ImageInfo;
use std::path::Path;

const HEADER_KEY: &str = "rempart.luks-header-bytes";

/// Creates an encrypted image for a disk of `size_bytes`. Ranges that were never written read as random bytes.
pub(super) fn create(image: &RbdImage<'_>, size_bytes: u64, key: &VolumeKey) -> Result<(), DiskError> {
    let header = luks::raw_header(key).and_then(|header| MemoryFile::with(&header));
    let header = header.map_err(DiskError::at(Path::new("memfd")))?;
    image.create(size_bytes + u64::from(luks::HEADER_BYTES))?;
    let raw = ToolImage::rbd(image.pool, &image.name, None);
    image::copy(&ToolImage::base(&header.path(), ImageFormat::Raw), &raw, true)?;
    Ok(image.rbd(&["image-meta", "set", &image.name, HEADER_KEY, &luks::HEADER_BYTES.to_string()])?)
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
