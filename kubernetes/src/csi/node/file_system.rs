//! Creates, checks and grows file systems.
//!
//! Invariant: a disk is formatted only if it is blank, or if the driver's own attempt to format it was interrupted. A marker on the
//! disk records such an attempt, and is removed before the first mount.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use tonic::Status;

use super::blank::is_blank;
use super::device::Device;
use super::mounts::{failed, run};
use crate::csi::attachment::Origin;
use crate::csi::request::{FileSystem, MountOptions};

const MARKER: &[u8; 48] = b"rempart-csi: this disk is being formatted (v1)\r\n";
/// Just below the smallest size of a volume, where a new file system has free space. If `mkfs` does overwrite the marker and
/// is then interrupted, the disk is refused like one with data.
const MARKER_OFFSET: u64 = (1 << 30) - (1 << 20);

/// The position of `sb_inprogress` in the superblock of XFS.
const XFS_IN_PROGRESS_OFFSET: usize = 126;

/// The exit code of blkid for a disk without a signature.
const NO_SIGNATURE: i32 = 2;
/// The exit codes of e2fsck for a clean and a repaired file system.
const CONSISTENT: [i32; 2] = [0, 1];

/// Makes sure that a disk has a file system that can be mounted, and returns its type.
pub(super) fn prepare(path: &Path, origin: Origin, options: &MountOptions) -> Result<FileSystem, Status> {
    let io_error = |error: io::Error| failed("access", path, error);
    let disk = File::options().read(true).write(true).open(path).map_err(io_error)?;
    let was_interrupted = has_marker(&disk).map_err(io_error)?;
    match signature(path)? {
        Some(_) if was_interrupted && is_unfinished_xfs(&disk).map_err(io_error)? => {}
        // Any other signature is that of a complete file system, which somebody may have used since.
        Some(signature) => return remove_marker(path).and_then(|()| check(path, &signature, options)),
        None if was_interrupted || is_blank(&disk, origin).map_err(io_error)? => {}
        None => {
            return Err(Status::failed_precondition(
                "The volume has data but no recognisable file system, so it was not formatted. Repair it, or use it with volumeMode Block.",
            ));
        }
    }
    if options.is_read_only {
        return Err(Status::failed_precondition(
            "The volume has no file system yet. Mount it for writing once.",
        ));
    }
    let file_system = options.file_system.unwrap_or(FileSystem::Ext4);
    write_marker(&disk, MARKER).map_err(io_error)?;
    // Discarding would erase the marker, and a blank disk has nothing to discard.
    match file_system {
        FileSystem::Ext4 => run("mkfs.ext4", &["-q", "-F", "-m", "0", "-E", "nodiscard"], &[path], &[0])?,
        FileSystem::Xfs => run("mkfs.xfs", &["-q", "-f", "-K"], &[path], &[0])?,
    };
    disk.sync_all().map_err(io_error)?;
    remove_marker(path).map(|()| file_system)
}

/// Removes the marker, if there is one. Call it before anything else may write to the disk.
pub(super) fn remove_marker(path: &Path) -> Result<(), Status> {
    let remove = || {
        if has_marker(&File::open(path)?)? {
            write_marker(&File::options().write(true).open(path)?, &[0; MARKER.len()])
        } else {
            Ok(())
        }
    };
    remove().map_err(|error| failed("access", path, error))
}

/// Returns whether mkfs.xfs did not finish. It writes the superblock first, with a flag that it clears last; mkfs.ext4 writes it last.
fn is_unfinished_xfs(disk: &File) -> io::Result<bool> {
    let mut superblock = [0; XFS_IN_PROGRESS_OFFSET + 1];
    disk.read_exact_at(&mut superblock, 0)
        .map(|()| superblock.starts_with(b"XFSB") && superblock[XFS_IN_PROGRESS_OFFSET] != 0)
}

fn has_marker(disk: &File) -> io::Result<bool> {
    // mkfs.xfs bypasses the page cache, which could therefore hold a marker that it has overwritten.
    rustix::fs::fadvise(disk, 0, None, rustix::fs::Advice::DontNeed)?;
    let mut found = [0; MARKER.len()];
    disk.read_exact_at(&mut found, MARKER_OFFSET).map(|()| found == *MARKER)
}

fn write_marker(disk: &File, bytes: &[u8]) -> io::Result<()> {
    disk.write_all_at(bytes, MARKER_OFFSET)?;
    disk.sync_all()
}

/// Returns the type of the file system or other format on a disk, if blkid knows it.
fn signature(path: &Path) -> Result<Option<String>, Status> {
    let output = run("blkid", &["--probe", "--output", "export"], &[path], &[0, NO_SIGNATURE])?;
    let text = String::from_utf8_lossy(&output.stdout);
    let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)).map(str::to_owned);
    Ok(value("TYPE=").or_else(|| value("PTTYPE=").map(|table| format!("a partition table ({table})"))))
}

/// Accepts an existing file system, after the repairs that are safe to run unattended. XFS replays its log when it is mounted.
fn check(path: &Path, signature: &str, options: &MountOptions) -> Result<FileSystem, Status> {
    let is_wanted = |found: &FileSystem| options.file_system.is_none_or(|wanted| wanted == *found);
    let Some(found) = FileSystem::from_name(signature).filter(is_wanted) else {
        let wanted = options.file_system.map_or("ext4 or xfs", FileSystem::name);
        return Err(Status::failed_precondition(format!(
            "The volume contains {signature} instead of {wanted}, and was left unchanged. Correct its fsType, or use it with volumeMode Block."
        )));
    };
    if found == FileSystem::Ext4 && !options.is_read_only {
        run("e2fsck", &["-p"], &[path], &CONSISTENT)?;
    }
    Ok(found)
}

/// Grows the file system that is mounted at `mount_point` to the size of its disk. Does nothing if it has that size.
pub(super) fn grow(device: &Device, mount_point: &Path) -> Result<(), Status> {
    match signature(&device.path())?.as_deref().and_then(FileSystem::from_name) {
        Some(FileSystem::Ext4) => run("resize2fs", &[], &[&device.path()], &[0]).map(drop),
        Some(FileSystem::Xfs) => run("xfs_growfs", &["-d"], &[mount_point], &[0]).map(drop),
        None => Err(Status::failed_precondition("Only ext4 and xfs can be grown.")),
    }
}

#[cfg(test)]
mod tests;
