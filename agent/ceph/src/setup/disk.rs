//! Decides whether a disk may be given to Ceph. Nothing here writes to it.
//!
//! Invariant: a disk is accepted only if it is empty and unused, or if its BlueStore label or LUKS header names an OSD of this server. Data
//! without any signature, such as plain dm-crypt, cannot be recognised.

use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use uuid::Uuid;

use super::osd::{self, LocalOsd};
use crate::error::refuse;
use crate::tool::ToolCall;
use crate::{CephError, files};

/// The smallest disk that Ceph's own deployment tools accept.
const MIN_GIB: u64 = 5;
/// The starts of a BlueStore device and of a LUKS device, each with the offset of the OSD's UUID, which is text.
const LABELS: [(&[u8], usize); 2] = [(b"bluestore block device\n", 23), (b"LUKS\xba\xbe", 168)];

/// A disk that may be used.
pub(super) struct Disk {
    pub(super) path: PathBuf,
    /// The OSD of this server that the disk's label names; `None` if the disk is empty.
    pub(super) osd: Option<LocalOsd>,
}

impl Disk {
    /// Returns whether the disk still has to be formatted.
    pub(super) fn is_new(&self) -> bool {
        !self.osd.as_ref().is_some_and(|osd| osd.is_complete)
    }
}

/// Checks all disks, so that a refusal precedes any change.
pub(super) fn inspect_all(paths: &[PathBuf]) -> Result<Vec<Disk>, CephError> {
    let mut devices = Vec::new();
    let mut disks = Vec::new();
    for path in paths {
        let device = match fs::metadata(path) {
            Ok(metadata) if metadata.file_type().is_block_device() => metadata.rdev(),
            _ => refuse!("{} is not a block device; lsblk lists this server's disks", path.display()),
        };
        if devices.contains(&device) {
            refuse!("{} is the same disk as an earlier --disk; name each disk once", path.display());
        }
        devices.push(device);
        disks.push(inspect(path)?);
    }
    Ok(disks)
}

pub(super) fn inspect(path: &Path) -> Result<Disk, CephError> {
    let label = read_label(path)?;
    let osd = osd::list_local()?.into_iter().find(|osd| Some(osd.uuid) == label);
    if osd.is_none() {
        check_unused(path)?;
        check_empty(path)?;
    }
    Ok(Disk { path: std::path::absolute(path).map_err(CephError::at(path))?, osd })
}

/// Returns the UUID of the OSD that the disk belongs to, if any.
fn read_label(path: &Path) -> Result<Option<Uuid>, CephError> {
    let mut start = Vec::new();
    File::open(path).and_then(|disk| disk.take(512).read_to_end(&mut start)).map_err(CephError::at(path))?;
    let Some((_, offset)) = LABELS.into_iter().find(|(magic, _)| start.starts_with(magic)) else {
        return Ok(None);
    };
    let text = start.get(offset..offset + uuid::fmt::Hyphenated::LENGTH);
    Ok(text.and_then(|text| Uuid::try_parse_ascii(text).ok()))
}

fn check_unused(path: &Path) -> Result<(), CephError> {
    // The kernel refuses an exclusive open of a disk that it has claimed, or one of whose partitions it has.
    match rustix::fs::open(path, OFlags::RDONLY | OFlags::EXCL | OFlags::CLOEXEC, Mode::empty()) {
        Ok(_) => {}
        Err(Errno::BUSY) => refuse!(
            "{} is in use: it is mounted, swap space, or part of a RAID array, volume group or OSD; choose an unused disk (lsblk)",
            path.display()
        ),
        Err(errno) => return Err(CephError::at(path)(errno.into())),
    }
    // Programs such as QEMU open a disk without claiming it.
    let device = fs::canonicalize(path).map_err(CephError::at(path))?;
    for process in files::list(Path::new("/proc"))? {
        let mut descriptors = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
        if descriptors.any(|descriptor| fs::read_link(descriptor.path()).is_ok_and(|target| target == device))
        {
            let pid = process.file_name().unwrap_or_default().display();
            refuse!("{} is in use by process {pid}; choose an unused disk", path.display());
        }
    }
    Ok(())
}

fn check_empty(path: &Path) -> Result<(), CephError> {
    let name = path.display();
    let signatures =
        ToolCall::new("wipefs", &["--no-act", "--noheadings", "--output=TYPE", "--"]).argument(path).run()?;
    let mut found: Vec<&str> = signatures.split_whitespace().collect();
    found.dedup();

    let mut disk = File::open(path).map_err(CephError::at(path))?;
    let device = disk.metadata().map_err(CephError::at(path))?.rdev();
    let sysfs =
        PathBuf::from(format!("/sys/dev/block/{}:{}", rustix::fs::major(device), rustix::fs::minor(device)));
    if files::list(&sysfs)?.iter().any(|entry| entry.join("partition").exists()) {
        found.push("partitions");
    }
    if !found.is_empty() {
        // Encryption overwrites nothing, so the clear text of an earlier OSD would stay readable.
        let overwrite = if found.contains(&"ceph_bluestore") {
            format!(" && blkdiscard --zeroout {name}")
        } else {
            String::new()
        };
        refuse!(
            "{name} holds data ({}); choose an empty disk, or if nothing on it is needed, erase it with: wipefs --all {name}{overwrite}",
            found.join(", ")
        );
    }
    if files::read(&sysfs.join("ro")).is_ok_and(|flag| flag.trim() == "1") {
        refuse!("{name} is read-only; choose a writable disk");
    }
    if disk.seek(SeekFrom::End(0)).map_err(CephError::at(path))? < MIN_GIB << 30 {
        refuse!("{name} is smaller than {MIN_GIB} GiB; choose a larger disk");
    }
    Ok(())
}
