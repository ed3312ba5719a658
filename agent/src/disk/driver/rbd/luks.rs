//! LUKS on an RBD image. The image's metadata records its format, so that observing it needs no key, and a guest cannot make its
//! plain volume look encrypted.

use super::image::{self, RbdImage};
use crate::desired::ImageFormat;
use crate::disk::tool_image::ToolImage;
use crate::disk::{DiskError, luks};
use crate::keys::VolumeKey;
use crate::memory_file::MemoryFile;
use rempart_ceph::ImageInfo;
use std::path::Path;

const HEADER_KEY: &str = "rempart.luks-header-bytes";
/// The value of [`HEADER_KEY`] for [`RbdFormat::Librbd`]. Agents of 0.5.0 expect a number, so they refuse the image instead of
/// showing random bytes for its zeroes.
const LIBRBD: &str = "librbd";
/// librbd decrypts all that an OSD returns as data. Unless this option is 1, the reply to a small read includes holes as data.
const SPARSE_READ_KEY: &str = "conf_rbd_sparse_read_threshold_bytes";

/// The format of a volume's RBD image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RbdFormat {
    /// The image is not encrypted.
    Plain,
    /// librbd encrypts the image. Ranges that were never written read as zeroes.
    Librbd,
    /// QEMU encrypts the image, as it does all that 0.5.0 has created. Ranges that were never written read as random bytes.
    Qemu { header_bytes: u64 },
}

impl RbdFormat {
    /// Reads the format of an image.
    pub(super) fn of(image: &RbdImage<'_>) -> Result<Self, DiskError> {
        Self::recorded(image, &image.info()?.ok_or_else(|| image.missing())?)
    }

    /// Does the same for an image that the caller has looked up.
    pub(super) fn recorded(image: &RbdImage<'_>, info: &ImageInfo) -> Result<Self, DiskError> {
        match image.pool.metadata(info, HEADER_KEY)?.as_deref() {
            None => Ok(Self::Plain),
            Some(LIBRBD) => Ok(Self::Librbd),
            Some(number) => {
                number.parse().map(|header_bytes| Self::Qemu { header_bytes }).map_err(|_| DiskError::Pool {
                    name: image.pool.pool.clone(),
                    cause: format!("the metadata {HEADER_KEY} of image {} has an unknown value", image.name),
                })
            }
        }
    }

    /// Returns the offset of the guest's data in the image.
    pub(super) fn header_bytes(self) -> u64 {
        match self {
            Self::Plain => 0,
            Self::Librbd => luks::HEADER_BYTES.into(),
            Self::Qemu { header_bytes } => header_bytes,
        }
    }

    /// Returns the content of an image with this format. Unlike qcow2, a raw image would open without its key.
    pub(super) fn open(self, image: &RbdImage<'_>, key: Option<&VolumeKey>) -> Result<ToolImage, DiskError> {
        match (self, key) {
            (Self::Plain, None) => Ok(ToolImage::rbd(image.pool, &image.name)),
            (Self::Librbd, Some(key)) => Ok(ToolImage::librbd_luks(image.pool, &image.name, key)),
            (Self::Qemu { .. }, Some(key)) => Ok(ToolImage::qemu_luks(image.pool, &image.name, key)),
            _ => Err(DiskError::key_mismatch()),
        }
    }
}

/// Creates an image with [`RbdFormat::Librbd`] for a disk of `size_bytes`.
pub(super) fn create(image: &RbdImage<'_>, size_bytes: u64, key: &VolumeKey) -> Result<(), DiskError> {
    let header = luks::raw_header(key).and_then(|header| MemoryFile::with(&header));
    let header = header.map_err(DiskError::at(Path::new("memfd")))?;
    image.create(size_bytes + RbdFormat::Librbd.header_bytes())?;
    image::copy(
        &ToolImage::base(&header.path(), ImageFormat::Raw),
        &ToolImage::rbd(image.pool, &image.name),
    )?;
    image.rbd(&["image-meta", "set", &image.name, SPARSE_READ_KEY, "1"])?;
    Ok(image.rbd(&["image-meta", "set", &image.name, HEADER_KEY, LIBRBD])?)
}
