//! Overlays: temporary qcow2 files that take a running guest's writes, so that its volume's file can be copied byte for byte.
//!
//! ```text
//!   UID.qcow2.overlay ── committed into UID.qcow2 ──> UID.qcow2.merged ── the guest runs again ──> deleted
//! ```
//!
//! Invariant: as long as the overlay has its name, it is at least as new as the volume's file, regardless of libvirt's XML. The guest
//! is therefore paused from the end of the commit until the rename.

use super::DiskError;
use super::volume::{self, ToolLimits};
use super::volume_path::VolumePath;
use crate::desired::ImageFormat;
use crate::durable;
use crate::layout::{merged_overlay_file, overlay_file};
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

/// Offset in the qcow2 header of the backing file name's offset, which its length follows.
const BACKING_NAME_FIELDS: u64 = 8;
/// The name must lie in the header's cluster, which is at least this large in the files that Rempart creates.
const HEADER_CLUSTER_BYTES: u64 = 64 << 10;

/// Returns whether the volume at `file` has an overlay, or the remains of one.
pub fn exists(file: &Path) -> bool {
    overlay_file(file).exists() || merged_overlay_file(file).exists()
}

/// Creates an empty overlay on a volume, encrypted like it.
pub fn create(base: VolumePath<'_>) -> Result<(), DiskError> {
    let missing = || DiskError::at(base.path)(io::ErrorKind::NotFound.into());
    let size_bytes = volume::read(base.path)?.ok_or_else(missing)?.virtual_size_bytes;
    let overlay = overlay_file(base.path);
    volume::create(VolumePath { path: &overlay, ..base }, size_bytes, Some((base.path, ImageFormat::Qcow2)))
}

/// Commits the overlay of a volume that no guest has open, if it has one.
pub fn commit(base: VolumePath<'_>) -> Result<(), DiskError> {
    let overlay = overlay_file(base.path);
    if !overlay.exists() {
        return Ok(());
    }
    let file = base.path.to_string_lossy().replace(',', ",,");
    let key = if base.key.is_some() { ",backing.encrypt.key-secret=volume" } else { "" };
    let backing = format!(",backing.driver=qcow2{key},backing.file.driver=file,backing.file.filename={file}");
    let mut command = volume::qemu_img("commit");
    let _key_guard = VolumePath { path: &overlay, ..base }.open(command.arg("-d"), &backing)?;
    volume::run("commit", &mut command, ToolLimits::COPY)
}

/// Records durably that the volume's file holds all of its overlay's data.
pub fn retire(file: &Path) -> Result<(), DiskError> {
    let renamed = || match volume::sync(file)
        .and_then(|()| fs::rename(overlay_file(file), merged_overlay_file(file)))
    {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        renamed => renamed.and_then(|()| durable::sync_directory(durable::parent(file)?)),
    };
    renamed().map_err(DiskError::at(file))
}

/// Deletes a volume's overlay in any state.
pub fn delete(file: &Path) -> Result<(), DiskError> {
    let overlay = overlay_file(file);
    [durable::unfinished(&overlay), overlay, merged_overlay_file(file)]
        .iter()
        .try_for_each(|path| volume::delete(path))
}

/// Points a copied volume file at this host's copy of its base image. Unlike qemu-img, this needs no key.
pub fn set_base_image(file: &Path, image: &Path) -> Result<(), DiskError> {
    let rewrite = || {
        let file = OpenOptions::new().read(true).write(true).open(file)?;
        let mut offset = [0; 8];
        file.read_exact_at(&mut offset, BACKING_NAME_FIELDS)?;
        let (offset, name) = (u64::from_be_bytes(offset), image.as_os_str().as_bytes());
        let length = u32::try_from(name.len()).map_err(io::Error::other)?;
        if offset == 0 || offset.saturating_add(length.into()) > HEADER_CLUSTER_BYTES {
            return Err(io::Error::other("its header has no space for the name of the base image"));
        }
        file.write_all_at(name, offset)?;
        file.write_all_at(&length.to_be_bytes(), BACKING_NAME_FIELDS + 8)
    };
    rewrite().map_err(DiskError::at(file))
}

/// Copies the data of the base image into a volume file that has no snapshots, which then needs no image.
pub fn flatten(target: VolumePath<'_>) -> Result<(), DiskError> {
    let mut command = volume::qemu_img("rebase");
    let _key_guard = target.open(command.args(["-b", ""]), "")?;
    volume::run("rebase", &mut command, ToolLimits::COPY)
}
