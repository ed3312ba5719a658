//! The files in libvirt's directories that a migration uses: sockets, QEMU's pid file and a guest's log.

use crate::layout::create_directory;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::{FileExt as _, chown};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// The runtime directory as libvirtd sees it, even if it runs in a mount namespace of its own.
const RUN_DIR: &str = "/run/libvirt";

/// libvirt's socket and directories, as this agent sees them.
#[derive(Debug, Clone)]
pub struct LibvirtPaths {
    socket: PathBuf,
    log_dir: PathBuf,
}

/// A socket of a live migration. Source and target use the same path.
#[derive(Debug, Clone)]
pub(super) struct MigrationSocket {
    directory: PathBuf,
    name: String,
    /// The path as libvirtd and QEMU see it.
    pub(super) libvirt_path: String,
}

/// A guest's QEMU process. Signals cannot reach another process that gets its pid.
#[derive(Debug)]
pub(super) struct QemuProcess(OwnedFd);

impl LibvirtPaths {
    /// Locates the libvirt that `uri` names.
    pub fn new(uri: &str, log_dir: PathBuf) -> Self {
        let socket = uri.split(['?', '&']).find_map(|parameter| parameter.strip_prefix("socket="));
        Self {
            socket: socket.map_or_else(|| Path::new(RUN_DIR).join("libvirt-sock"), PathBuf::from),
            log_dir,
        }
    }

    /// Returns the path of libvirtd's own socket.
    pub(super) fn control_socket(&self) -> &Path {
        &self.socket
    }

    fn run_dir(&self) -> &Path {
        self.socket.parent().unwrap_or(Path::new(RUN_DIR))
    }

    /// Returns the directory of a migration's sockets, relative to the runtime directory. A socket's path is short.
    fn sockets_of(migration: Uuid) -> String {
        format!("rempart/{}", &migration.simple().to_string()[20..])
    }

    /// Creates the directory of a migration's sockets, which only root and QEMU's user can enter.
    pub(super) fn create_sockets(&self, migration: Uuid, (user, group): (u32, u32)) -> io::Result<()> {
        self.remove_sockets(migration)?;
        let directory = self.run_dir().join(Self::sockets_of(migration));
        create_directory(&self.run_dir().join("rempart"), 0o711).map_err(io::Error::other)?;
        create_directory(&directory, 0o700).map_err(io::Error::other)?;
        chown(&directory, Some(user), Some(group))
    }

    pub(super) fn remove_sockets(&self, migration: Uuid) -> io::Result<()> {
        or_missing(fs::remove_dir_all(self.run_dir().join(Self::sockets_of(migration)))).map(drop)
    }

    /// Returns a socket of a migration. libvirt's AppArmor profile lets a guest's QEMU use names of this form, and no other QEMU.
    pub(super) fn socket(&self, migration: Uuid, instance: Uuid, purpose: &str) -> MigrationSocket {
        let (directory, name) =
            (Self::sockets_of(migration), format!("{purpose}.tunnelmigrate.dest.rempart-{instance}"));
        MigrationSocket {
            libvirt_path: format!("{RUN_DIR}/{directory}/{name}"),
            directory: self.run_dir().join(directory),
            name,
        }
    }

    /// Returns the QEMU of a guest; `None` if it has none.
    pub(super) fn qemu(&self, instance: Uuid) -> io::Result<Option<QemuProcess>> {
        let file = self.run_dir().join(format!("qemu/rempart-{instance}.pid"));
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

    /// Overwrites the wrapped volume keys in a guest's log. An incoming QEMU needs them on its command line, which libvirt logs, and
    /// the key that unwraps them is on the same disk.
    pub(super) fn remove_logged_keys(&self, instance: Uuid) -> io::Result<()> {
        let path = self.log_dir.join(format!("qemu/rempart-{instance}.log"));
        let Some(log) = or_missing(fs::read(&path))? else { return Ok(()) };
        let keys = wrapped_keys(&log);
        if keys.is_empty() {
            return Ok(());
        }
        let file = OpenOptions::new().write(true).open(&path)?;
        keys.into_iter().try_for_each(|key| file.write_all_at(&vec![b'-'; key.len()], key.start as u64))?;
        file.sync_data()
    }
}

/// Returns the positions of the `data` values of QEMU's secret objects.
fn wrapped_keys(log: &[u8]) -> Vec<std::ops::Range<usize>> {
    const FIELD: &[u8] = b"\",\"data\":\"";
    let starts = log
        .windows(FIELD.len())
        .enumerate()
        .filter(|(_, window)| *window == FIELD)
        .map(|(at, _)| at + FIELD.len());
    let value = |start: usize| Some(start..start + log[start..].iter().position(|byte| *byte == b'"')?);
    starts.filter_map(value).filter(|value| log[value.start] != b'-').collect()
}

impl MigrationSocket {
    /// Listens on the socket, for QEMU's user.
    pub(super) fn bind(&self, (user, group): (u32, u32)) -> io::Result<UnixListener> {
        self.by_short_path(|path| {
            let listener = UnixListener::bind(path)?;
            std::os::unix::fs::lchown(path, Some(user), Some(group))?;
            Ok(listener)
        })
    }

    /// Connects to the socket that QEMU has created. QEMU's user owns the directory, so a symbolic link there is refused.
    pub(super) fn connect(&self) -> io::Result<UnixStream> {
        use rustix::fs::{Mode, OFlags, open};
        let socket = open(
            self.directory.join(&self.name),
            OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC,
            Mode::empty(),
        )?;
        UnixStream::connect(format!("/proc/self/fd/{}", socket.as_raw_fd()))
    }

    /// Calls `act` with a path that fits into a socket address, however long the directory's is.
    pub(super) fn by_short_path<T>(&self, act: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
        let directory = File::open(&self.directory)?;
        act(Path::new(&format!("/proc/self/fd/{}/{}", directory.as_raw_fd(), self.name)))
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

/// Turns the error of a missing file into `None`.
pub(super) fn or_missing<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}
