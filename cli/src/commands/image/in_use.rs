//! Recognises the files of a running guest. A copy of such a disk is inconsistent, even if nothing writes to it meanwhile.

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;

use crate::plumbing::failure::{Failure, Result};

/// The byte that QEMU locks while it may write to an image.
const QEMU_WRITE_LOCK: libc::off_t = 101;

/// Refuses a disk or a definition that a running guest uses.
pub(crate) fn check_not_in_use(path: &Path) -> Result<()> {
    let in_use = |why: String| Failure::usage(format!("{} is in use: {why}", path.display()));
    let mut vmware_lock = path.as_os_str().to_owned();
    vmware_lock.push(".lck");
    if Path::new(&vmware_lock).exists() {
        return Err(in_use(format!("VMware has locked it with {}", vmware_lock.display())).next(
            "Shut its guest down, and copy the files again if these are a copy. If the guest was off, delete the lock",
        ));
    }
    let unreadable = |error| Failure::file("read", path, &error);
    let file = File::open(path).map_err(unreadable)?;
    let metadata = file.metadata().map_err(unreadable)?;
    let why = if is_locked_by_qemu(&file) {
        "a running guest has locked it".to_owned()
    } else if metadata.file_type().is_block_device()
        && let Some(process) = writer_of(metadata.rdev())
    {
        format!("process {process} has it open for writing")
    } else {
        return Ok(());
    };
    Err(in_use(why).next("Shut its guest down, and repeat the command"))
}

/// Returns whether QEMU may write to a file, also on another server that shares it. A file system without locks has no holder.
// rustix cannot represent the holder of QEMU's kind of lock, which has no process id.
#[allow(unsafe_code)]
fn is_locked_by_qemu(file: &File) -> bool {
    // SAFETY: `flock` consists of integers, so zero is valid for each field.
    let mut lock: libc::flock = unsafe { std::mem::zeroed() };
    lock.l_type = libc::F_WRLCK.try_into().unwrap_or_default();
    lock.l_start = QEMU_WRITE_LOCK;
    lock.l_len = 1;
    // SAFETY: the descriptor is open, and `lock` outlives the call.
    let result = unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GETLK, &raw mut lock) };
    result == 0 && i32::from(lock.l_type) != libc::F_UNLCK
}

/// Returns the id of a visible process that has a block device open for writing.
fn writer_of(device: u64) -> Option<u32> {
    let writes = |descriptor: std::fs::DirEntry| {
        // The permissions of the link are the mode in which the file was opened.
        descriptor.metadata().is_ok_and(|link| link.mode() & 0o200 != 0)
            && descriptor.path().read_link().is_ok_and(|target| target.starts_with("/dev"))
            && descriptor
                .path()
                .metadata()
                .is_ok_and(|file| file.file_type().is_block_device() && file.rdev() == device)
    };
    std::fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
        let id = process.file_name().to_str()?.parse().ok()?;
        process.path().join("fd").read_dir().ok()?.flatten().any(writes).then_some(id)
    })
}
