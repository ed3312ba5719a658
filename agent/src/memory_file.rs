//! Files in memory, which the agent's child processes can open.

use rustix::fs::{MemfdFlags, memfd_create};
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;

/// A file that never reaches a disk, and ends when it is dropped.
#[derive(Debug)]
pub(crate) struct MemoryFile(File);

impl MemoryFile {
    pub(crate) fn with(content: &[u8]) -> io::Result<Self> {
        // The descriptor is not inherited: a child opens it by its path.
        let mut file = File::from(memfd_create("rempart", MemfdFlags::CLOEXEC)?);
        file.write_all(content)?;
        Ok(Self(file))
    }

    pub(crate) fn path(&self) -> PathBuf {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd()).into()
    }
}
