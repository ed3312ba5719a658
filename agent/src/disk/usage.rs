//! Measures the usage of the file system that holds this host's volumes.
//!
//! ```text
//!   size = free + volumes + images + copies + other files
//!   offered to volumes = free + volumes - reserve      so that volumes that grow to their full size leave the reserve free
//! ```
//!
//! Volumes are sparse: `growth` is the space they may still allocate. An operator can override the offered capacity; the file
//! system's actual usage still counts.

use super::volume;
use crate::layout::DataDir;
use rempart_proto::agent::v1::DiskUsage;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

#[cfg(test)]
mod tests;

/// Unit of `st_blocks`, in bytes.
const BLOCK_BYTES: u64 = 512;
/// Percentage of free space below which operators are warned.
const WARNING_PERCENT: u64 = 15;
/// Cap on the reserve, which is otherwise 5 % of the file system.
const MAX_RESERVE_MIB: u64 = 100 << 10;
/// Cap on the free space needed to resume guests paused by a full disk, which is otherwise the reserve.
const MAX_MARGIN_MIB: u64 = 1 << 10;

/// Measures the file system of `data`. `offered_mib` overrides the capacity offered to volumes. Blocks.
pub fn measure(data: &DataDir, image_dir: &Path, offered_mib: Option<u64>) -> io::Result<DiskUsage> {
    let volumes_dir = data.volumes_dir();
    let disk = of_file_system(&volumes_dir)?;
    let (mut volumes, mut growth) = (0, 0);
    for entry in fs::read_dir(&volumes_dir)? {
        let path = entry?.path();
        // A symlink points to a volume in a storage pool.
        if path.is_symlink() {
            continue;
        }
        let allocated = used_bytes(&path)?;
        volumes += allocated;
        // An unreadable file is reported to its owner elsewhere.
        if let Ok(Some(file)) = volume::read(&path) {
            growth += file.virtual_size_bytes.saturating_sub(allocated);
        }
    }
    let device = fs::metadata(&volumes_dir)?.dev();
    // The images may be on another file system.
    let same_device = fs::metadata(image_dir).is_ok_and(|metadata| metadata.dev() == device);
    let images = if same_device { used_bytes(image_dir)? } else { 0 };
    let copies = used_bytes(&data.captures_dir())? + used_bytes(&data.quarantine_dir())?;
    let available_mib = (disk.free_mib + (volumes >> 20)).saturating_sub(disk.reserve_mib);
    Ok(DiskUsage {
        volumes_mib: volumes >> 20,
        growth_mib: growth >> 20,
        images_mib: images >> 20,
        copies_mib: copies >> 20,
        offered_mib: offered_mib.unwrap_or(available_mib),
        ..disk
    })
}

/// Returns the size, free space and thresholds of the file system that holds `directory`. Blocks.
pub fn of_file_system(directory: &Path) -> io::Result<DiskUsage> {
    let disk = rustix::fs::statvfs(directory)?;
    // Blocks reserved for root are not available to QEMU.
    let size_mib = (disk.f_blocks - disk.f_bfree + disk.f_bavail).saturating_mul(disk.f_frsize) >> 20;
    Ok(of_capacity(size_mib, disk.f_bavail.saturating_mul(disk.f_frsize) >> 20))
}

/// Returns the size, free space and thresholds of any storage.
pub fn of_capacity(size_mib: u64, free_mib: u64) -> DiskUsage {
    DiskUsage {
        size_mib,
        free_mib,
        reserve_mib: size_mib.div_ceil(20).min(MAX_RESERVE_MIB),
        warning_mib: size_mib * WARNING_PERCENT / 100,
        ..DiskUsage::default()
    }
}

/// Returns the allocated size of a file or directory tree. Files deleted meanwhile count as 0.
fn used_bytes(path: &Path) -> io::Result<u64> {
    let sum = || {
        let metadata = fs::symlink_metadata(path)?;
        let mut sum = metadata.blocks() * BLOCK_BYTES;
        if metadata.is_dir() {
            for entry in fs::read_dir(path)? {
                sum += used_bytes(&entry?.path())?;
            }
        }
        Ok::<u64, io::Error>(sum)
    };
    match sum() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        sum => sum,
    }
}

/// Returns whether there is enough free space to resume guests paused by a full disk. With less, they would soon be paused again.
pub fn has_space_for_guests(usage: &DiskUsage) -> bool {
    usage.free_mib >= margin_mib(usage)
}

/// Returns the free space needed to resume paused guests, in MiB.
pub fn margin_mib(usage: &DiskUsage) -> u64 {
    usage.reserve_mib.min(MAX_MARGIN_MIB)
}

/// Returns whether `now` must be reported after `told`: a figure changed by 1 % of the file system, or free space crossed a
/// threshold.
pub fn is_significant_change(reported: &DiskUsage, now: &DiskUsage) -> bool {
    let step = (now.size_mib / 100).max(1);
    let level =
        |usage: &DiskUsage| [usage.reserve_mib, usage.warning_mib].map(|limit| usage.free_mib < limit);
    let figures = |usage: &DiskUsage| {
        let DiskUsage {
            size_mib,
            free_mib,
            reserve_mib: _,
            warning_mib: _,
            volumes_mib,
            growth_mib,
            images_mib,
            copies_mib,
            offered_mib,
        } = *usage;
        [size_mib, free_mib, volumes_mib, growth_mib, images_mib, copies_mib, offered_mib]
    };
    let differs = figures(reported)
        .into_iter()
        .zip(figures(now))
        .any(|(reported_mib, now)| reported_mib.abs_diff(now) >= step);
    differs || level(reported) != level(now)
}
