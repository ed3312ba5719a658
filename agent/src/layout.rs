//! Layout of the data directory. Every path is built here, from UUIDs alone.
//!
//! ```text
//! data-dir/                       0711
//!   lock                          held for as long as an agent runs
//!   identity/                     0700  this host's key and certificate (see `identity`); files 0600
//!   identity/tunnel-keys/<n>            the private keys of its tunnels, by generation (see `networks::encryption`)
//!   ledger/                       0700  the desired state (see `ledger`)
//!   network-policy.json           the network policy that the controllers sent last
//!   recovery-recipient            the public half of the recovery key, for `rempart-agent ceph setup`
//!   gpus/<model>=<address>        the PCI ID of each offered card (see `gpus`)
//!   images/<sha256>.<format>      0711  base images from the controllers (see `disk::image`); files 0444
//!   image-records/                0700  their verification records
//!   volumes/<uid>.qcow2           0711  directory; files 0600, libvirt hands them to QEMU's user; or links into a pool (see `disk::pool`)
//!   volumes/<uid>.rbd                   a link to the connection through which a volume in Ceph is reached (see `disk::volumes`)
//!   volumes/<uid>.qcow2.overlay         a guest's writes during a live migration (see `disk::overlay`)
//!   volumes/<uid>.changes               the chunks that changed between backups (see `disk::changes`)
//!   volumes/<uid>.nvram/          0700  UEFI variables and TPM states of a boot volume (see `disk::saved_variables`)
//!   captures/<volume>.<image>.qcow2  0700  copies of volumes to be uploaded as images; files 0600
//!   pools/<name>/                 0700  connections to Ceph, written by `rempart-agent ceph`
//!   seeds/<uid>.img               0711
//!   quarantine/<uid>/             0700  orphans quarantined on an operator's order (see `orphans`)
//!   backup.sock                         the volume that is being backed up, for this agent to read
//!   guests/<uid>/                 0711  serial.log, serial.sock, nvram: made by the hypervisor
//!   serial-logs/<uid>/                  a link to the logs of encrypted guests, in memory (see `serial_log::encrypted`)
//!   guests/<uid>/tpm-lease.json         the volume that the guest's TPM belongs to (see `disk::tpm`)
//! ```
//!
//! Invariants: no string from a tenant, nor any other string that is not a UUID, becomes part of a path; two agents never share a
//! data directory.

use crate::durable;
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File, OpenOptions, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use uuid::Uuid;

#[cfg(test)]
mod tests;

/// The kernel's limit for the path of a Unix socket (`sun_path` is 108 bytes with its NUL).
const MAX_SOCKET_PATH_BYTES: usize = 107;
/// Bytes reserved for the longest socket name in a guest's directory (such as "/serial.sock").
const SOCKET_NAME_BYTES: usize = 16;

/// The data directory of one agent: pure path arithmetic, except for [`DataDir::prepare`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataDir {
    root: PathBuf,
    /// The directory in which libvirt runs swtpm. AppArmor allows it no other, so it is outside the data directory.
    swtpm: PathBuf,
    /// The directory to which [`DataDir::serial_logs_dir`] leads.
    memory: PathBuf,
}

/// Proof that this process owns the data directory; the lock is released on drop.
#[derive(Debug)]
pub struct DataDirLock {
    file: File,
}

impl Drop for DataDirLock {
    /// Unlocks explicitly. Closing the file is not enough: a forked child shares it until it calls exec (flock(2)).
    fn drop(&mut self) {
        let _ = flock(&self.file, FlockOperation::Unlock);
    }
}

/// An unusable data directory.
#[derive(Debug, thiserror::Error)]
pub enum LayoutError {
    /// Socket paths below the directory would exceed the kernel's limit.
    #[error(
        "the data directory path {path} is too long: guest socket paths need {needed_bytes} bytes, but the kernel allows \
         {MAX_SOCKET_PATH_BYTES}; choose a shorter --data-dir"
    )]
    TooDeep {
        /// The directory.
        path: PathBuf,
        /// Length of the longest socket path.
        needed_bytes: usize,
    },
    /// Another agent holds the lock.
    #[error("the data directory {0} is locked by another agent")]
    Held(PathBuf),
    /// A file system operation failed.
    #[error("{path}: {cause}")]
    Io {
        /// The affected path.
        path: PathBuf,
        /// The underlying error.
        cause: io::Error,
    },
}

impl DataDir {
    /// Creates the handle without touching the directory. `root` should be absolute: QEMU has another working directory.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        let root = root.into();
        Self { swtpm: root.join("swtpm"), memory: root.join("memory"), root }
    }

    /// Sets the directory in which libvirt keeps the state of TPMs.
    #[must_use]
    pub fn with_swtpm_dir(self, swtpm: PathBuf) -> Self {
        Self { swtpm, ..self }
    }

    /// Sets the directory in memory for the serial logs of encrypted guests.
    #[must_use]
    pub fn with_memory_dir(self, memory: PathBuf) -> Self {
        Self { memory, ..self }
    }

    /// Creates missing directories, checks the path length, and takes the lock.
    pub fn prepare(&self) -> Result<DataDirLock, LayoutError> {
        let needed_bytes = self.run_dir(Uuid::nil()).as_os_str().as_bytes().len() + SOCKET_NAME_BYTES;
        if needed_bytes > MAX_SOCKET_PATH_BYTES {
            return Err(LayoutError::TooDeep { path: self.root.clone(), needed_bytes });
        }
        create_directory(&self.root, 0o711)?;
        let lock = self.lock()?;
        for (directory, mode) in [
            (self.identity_dir(), 0o700),
            (self.ledger_dir(), 0o700),
            (self.image_records_dir(), 0o700),
            (self.images_dir(), 0o711),
            (self.volumes_dir(), 0o711),
            (self.captures_dir(), 0o700),
            (self.quarantine_dir(), 0o700),
            (self.seeds_dir(), 0o711),
            (self.guests_dir(), 0o711),
        ] {
            create_directory(&directory, mode)?;
        }
        // Guests' definitions name the link, so that a migration relocates it like any other path.
        let link = self.serial_logs_dir();
        if !fs::read_link(&link).is_ok_and(|target| target == self.memory) {
            let linked =
                durable::remove(&link).and_then(|()| std::os::unix::fs::symlink(&self.memory, &link));
            linked.map_err(|cause| LayoutError::Io { path: link, cause })?;
        }
        Ok(lock)
    }

    /// Removes temporary files that a crash left here and in `image_dir`.
    pub fn sweep(&self, image_dir: &Path) -> Result<(), LayoutError> {
        let own = [self.volumes_dir(), self.captures_dir(), self.seeds_dir(), self.image_records_dir()];
        for path in own.into_iter().chain([image_dir.to_path_buf()]) {
            durable::sweep_unfinished(&path).map_err(|cause| LayoutError::Io { path, cause })?;
        }
        Ok(())
    }

    fn lock(&self) -> Result<DataDirLock, LayoutError> {
        let path = self.root.join("lock");
        let io = |cause| LayoutError::Io { path: path.clone(), cause };
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(&path).map_err(io)?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(DataDirLock { file }),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(LayoutError::Held(self.root.clone())),
            Err(errno) => Err(io(errno.into())),
        }
    }

    /// Returns the data directory's path.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the directory of this host's key and certificate.
    pub fn identity_dir(&self) -> PathBuf {
        self.root.join("identity")
    }

    /// Returns the directory of the private keys of this host's tunnels.
    pub fn tunnel_keys_dir(&self) -> PathBuf {
        self.identity_dir().join("tunnel-keys")
    }

    /// Returns the directory with the IDs of the offered GPUs.
    pub fn gpus_dir(&self) -> PathBuf {
        self.root.join("gpus")
    }

    /// Returns the ledger's directory.
    pub fn ledger_dir(&self) -> PathBuf {
        self.root.join("ledger")
    }

    /// Returns the file with the last network policy of the controllers.
    pub fn network_policy_file(&self) -> PathBuf {
        self.root().join("network-policy.json")
    }

    /// Returns the default directory of base images.
    pub fn images_dir(&self) -> PathBuf {
        self.root.join("images")
    }

    /// Returns the directory of image verification records.
    pub fn image_records_dir(&self) -> PathBuf {
        self.root.join("image-records")
    }

    /// Returns the directory of volume files.
    pub fn volumes_dir(&self) -> PathBuf {
        self.root.join("volumes")
    }

    /// Returns the path of a volume's qcow2 file.
    pub fn volume_file(&self, volume: Uuid) -> PathBuf {
        self.volumes_dir().join(format!("{}.qcow2", volume.hyphenated()))
    }

    /// Returns the path of the link that binds a volume in Ceph to this host.
    pub fn rbd_link(&self, volume: Uuid) -> PathBuf {
        self.volume_file(volume).with_extension("rbd")
    }

    /// Returns the directory of the connections to Ceph.
    pub fn pools_dir(&self) -> PathBuf {
        self.root.join("pools")
    }

    /// Returns the directory of captures: copies of volumes to be uploaded as images.
    pub fn captures_dir(&self) -> PathBuf {
        self.root.join("captures")
    }

    /// Returns the path of a volume's capture for an image.
    pub fn capture_file(&self, volume: Uuid, image: Uuid) -> PathBuf {
        self.captures_dir().join(format!("{}.{}.qcow2", volume.hyphenated(), image.hyphenated()))
    }

    /// Returns the NBD socket through which a backup reads its volume.
    pub fn backup_socket(&self, for_tenants_bucket: bool) -> PathBuf {
        self.root.join(if for_tenants_bucket { "bucket.sock" } else { "backup.sock" })
    }

    /// Returns the NBD socket for one of the concurrent disk downloads.
    pub fn download_socket(&self, index: usize) -> PathBuf {
        self.root.join(format!("download-{index}.sock"))
    }

    /// Returns the NBD socket for one of the concurrent uploads.
    pub fn upload_socket(&self, index: usize) -> PathBuf {
        self.root.join(format!("upload-{index}.sock"))
    }

    /// Returns the quarantine directory.
    pub fn quarantine_dir(&self) -> PathBuf {
        self.root.join("quarantine")
    }

    /// Returns the quarantine directory of one object.
    pub fn quarantine_of(&self, uid: Uuid) -> PathBuf {
        self.quarantine_dir().join(uid.hyphenated().to_string())
    }

    /// Returns the directory of seed images.
    pub fn seeds_dir(&self) -> PathBuf {
        self.root.join("seeds")
    }

    /// Returns the path of an instance's cloud-init seed image.
    pub fn seed_file(&self, instance: Uuid) -> PathBuf {
        self.seeds_dir().join(format!("{}.img", instance.hyphenated()))
    }

    /// Returns the parent of all guests' run directories.
    pub fn guests_dir(&self) -> PathBuf {
        self.root.join("guests")
    }

    /// Returns the parent of the directories with the serial logs of encrypted guests.
    pub fn serial_logs_dir(&self) -> PathBuf {
        self.root.join("serial-logs")
    }

    /// Returns the directory with the serial log of an encrypted guest.
    pub fn serial_log_in_memory(&self, instance: Uuid) -> PathBuf {
        self.serial_logs_dir().join(instance.hyphenated().to_string())
    }

    /// Creates that directory, which only root can read.
    pub fn create_serial_log_in_memory(&self, instance: Uuid) -> Result<(), LayoutError> {
        create_directory(&self.memory.join(instance.hyphenated().to_string()), 0o700)
    }

    /// Returns the marker file that exists while a guest's file systems may be frozen.
    pub fn frozen_file(&self, instance: Uuid) -> PathBuf {
        self.run_dir(instance).join("frozen")
    }

    /// Returns an instance's directory for sockets, serial log and firmware variables.
    pub fn run_dir(&self, instance: Uuid) -> PathBuf {
        self.guests_dir().join(instance.hyphenated().to_string())
    }

    /// Returns libvirt's directory for the TPM of an instance.
    pub fn swtpm_dir(&self, instance: Uuid) -> PathBuf {
        self.swtpm.join(instance.hyphenated().to_string())
    }
}

/// Returns the directory of the UEFI variables that are saved with the volume at `volume_file`.
pub fn saved_variables_dir(volume_file: &Path) -> PathBuf {
    volume_file.with_extension("nvram")
}

/// Returns the path of the change journal of the volume at `volume_file`. It stays on this host, even if that path is a link.
pub fn change_journal_file(volume_file: &Path) -> PathBuf {
    volume_file.with_extension("changes")
}

/// The suffix that an overlay adds to the name of its volume's file.
const OVERLAY_SUFFIX: &str = ".overlay";

/// Returns the volume whose file or overlay is at `path`, in any data directory, and whether it is the overlay.
pub fn volume_of_file(path: &str) -> Option<(Uuid, bool)> {
    let (_, name) = path.rsplit_once("/volumes/")?;
    let (uid, suffix) = name.split_once(".qcow2")?;
    let is_overlay = suffix == OVERLAY_SUFFIX;
    (is_overlay || suffix.is_empty()).then_some((Uuid::try_parse(uid).ok()?, is_overlay))
}

/// Returns the path of the overlay on the volume at `volume_file`.
pub fn overlay_file(volume_file: &Path) -> PathBuf {
    volume_file.with_extension(format!("qcow2{OVERLAY_SUFFIX}"))
}

/// Returns the path that such an overlay has once its data is in the volume's file.
pub fn merged_overlay_file(volume_file: &Path) -> PathBuf {
    volume_file.with_extension("qcow2.merged")
}

/// Creates `path` and its parents, and sets its `mode` even if it already exists.
pub fn create_directory(path: &Path, mode: u32) -> Result<(), LayoutError> {
    let io = |cause| LayoutError::Io { path: path.to_path_buf(), cause };
    fs::create_dir_all(path).map_err(io)?;
    fs::set_permissions(path, Permissions::from_mode(mode)).map_err(io)
}
