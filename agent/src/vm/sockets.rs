//! Sockets between this agent and a guest's QEMU, in libvirt's runtime directory, under names that AppArmor allows.

use crate::durable::or_missing;
use crate::layout::create_directory;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::chown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// The runtime directory as libvirtd sees it, even if it runs in a mount namespace of its own.
const RUN_DIR: &str = "/run/libvirt";

/// libvirt's runtime directory, as this agent sees it. Each job, such as a migration, has a directory of sockets in it.
#[derive(Debug, Clone)]
pub(crate) struct LibvirtRunDir {
    socket: PathBuf,
}

/// A socket that a guest's QEMU may use. The source and target of a migration have the same path.
#[derive(Debug, Clone)]
pub(crate) struct QemuSocket {
    directory: PathBuf,
    name: String,
    /// The path as libvirtd and QEMU see it.
    pub(crate) libvirt_path: String,
}

impl LibvirtRunDir {
    /// Locates the libvirt that `uri` names.
    pub(crate) fn of(uri: &str) -> Self {
        let socket = uri.split(['?', '&']).find_map(|parameter| parameter.strip_prefix("socket="));
        Self { socket: socket.map_or_else(|| Path::new(RUN_DIR).join("libvirt-sock"), PathBuf::from) }
    }

    /// Returns the path of libvirtd's own socket.
    pub(crate) fn control_socket(&self) -> &Path {
        &self.socket
    }

    pub(crate) fn path(&self) -> &Path {
        self.socket.parent().unwrap_or(Path::new(RUN_DIR))
    }

    /// Returns the directory of a job's sockets, relative to the runtime directory. A socket's path is short.
    fn sockets_of(job: Uuid) -> String {
        format!("rempart/{}", &job.simple().to_string()[20..])
    }

    /// Creates the directory of a job's sockets, which only root and QEMU's user can enter.
    pub(crate) fn create_sockets(&self, job: Uuid, (user, group): (u32, u32)) -> io::Result<()> {
        self.remove_sockets(job)?;
        let directory = self.path().join(Self::sockets_of(job));
        create_directory(&self.path().join("rempart"), 0o711).map_err(io::Error::other)?;
        create_directory(&directory, 0o700).map_err(io::Error::other)?;
        chown(&directory, Some(user), Some(group))
    }

    pub(crate) fn remove_sockets(&self, job: Uuid) -> io::Result<()> {
        or_missing(fs::remove_dir_all(self.path().join(Self::sockets_of(job)))).map(drop)
    }

    /// Returns a socket of a job. libvirt's AppArmor profile lets a guest's QEMU use names of this form, and no other QEMU.
    pub(crate) fn socket(&self, job: Uuid, instance: Uuid, purpose: &str) -> QemuSocket {
        let (directory, name) =
            (Self::sockets_of(job), format!("{purpose}.tunnelmigrate.dest.rempart-{instance}"));
        QemuSocket {
            libvirt_path: format!("{RUN_DIR}/{directory}/{name}"),
            directory: self.path().join(directory),
            name,
        }
    }
}

impl QemuSocket {
    /// Listens on the socket, for QEMU's user.
    pub(crate) fn bind(&self, (user, group): (u32, u32)) -> io::Result<UnixListener> {
        self.by_short_path(|path| {
            let listener = UnixListener::bind(path)?;
            std::os::unix::fs::lchown(path, Some(user), Some(group))?;
            Ok(listener)
        })
    }

    /// Connects to the socket that QEMU has created. QEMU's user owns the directory, so a symbolic link there is refused.
    pub(crate) fn connect(&self) -> io::Result<UnixStream> {
        use rustix::fs::{Mode, OFlags, open};
        let socket = open(
            self.directory.join(&self.name),
            OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC,
            Mode::empty(),
        )?;
        UnixStream::connect(format!("/proc/self/fd/{}", socket.as_raw_fd()))
    }

    /// Calls `act` with a path that fits into a socket address, however long the directory's is.
    pub(crate) fn by_short_path<T>(&self, act: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
        let directory = File::open(&self.directory)?;
        act(Path::new(&format!("/proc/self/fd/{}/{}", directory.as_raw_fd(), self.name)))
    }
}
