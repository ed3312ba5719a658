//! The files in libvirt's directories that a migration uses: sockets, QEMU's pid file and a guest's log.

use crate::durable::or_missing;
use crate::vm::guest_log;
use crate::vm::sockets::LibvirtRunDir;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use uuid::Uuid;

/// libvirt's socket and directories, as this agent sees them.
#[derive(Debug, Clone)]
pub struct LibvirtPaths {
    pub(super) run_dir: LibvirtRunDir,
    log_dir: PathBuf,
}

/// A guest's QEMU process. Signals cannot reach another process that gets its pid.
#[derive(Debug)]
pub(super) struct QemuProcess(OwnedFd);

impl LibvirtPaths {
    /// Locates the libvirt that `uri` names.
    pub fn new(uri: &str, log_dir: PathBuf) -> Self {
        Self { run_dir: LibvirtRunDir::of(uri), log_dir }
    }

    /// Returns the QEMU of a guest; `None` if it has none.
    pub(super) fn qemu(&self, instance: Uuid) -> io::Result<Option<QemuProcess>> {
        let file = self.run_dir.path().join(format!("qemu/rempart-{instance}.pid"));
        let Some(text) = or_missing(fs::read_to_string(&file))? else { return Ok(None) };
        let pid = text.trim().parse().ok().and_then(Pid::from_raw);
        let pid = pid.ok_or_else(|| io::Error::other(format!("{} holds no pid", file.display())))?;
        let process = match pidfd_open(pid, PidfdFlags::empty()) {
            Err(rustix::io::Errno::SRCH) => return Ok(None),
            opened => opened?,
        };
        // Read after the descriptor is open, so that both refer to one process.
        let arguments =
            or_missing(fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())))?.unwrap_or_default();
        let is_guest = String::from_utf8_lossy(&arguments).contains(&format!("\0-uuid\0{instance}\0"));
        Ok(is_guest.then_some(QemuProcess(process)))
    }

    /// Overwrites the wrapped volume keys in a guest's log.
    pub(super) fn remove_logged_keys(&self, instance: Uuid) -> io::Result<()> {
        guest_log::remove_keys(&self.log_dir, instance)
    }
}

impl QemuProcess {
    /// Sends a signal, unless the process has exited.
    pub(super) fn signal(&self, signal: Signal) -> io::Result<()> {
        match pidfd_send_signal(&self.0, signal) {
            Err(rustix::io::Errno::SRCH) => Ok(()),
            sent => Ok(sent?),
        }
    }
}
