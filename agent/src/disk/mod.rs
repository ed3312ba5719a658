//! Storage on this host: base images, volumes, cloud-init seeds.
//!
//! Invariants: formats are never probed from content; QEMU's tools see an image only after our own parser has accepted its header;
//! an existing volume file is never overwritten; a tenant's string never reaches a path or a command line.

use crate::desired::{Blob, CopySource, ImageFormat, Seed, VolumePool};
use crate::keys::VolumeKey;
use driver::VolumeDriver;
use image::ImageState;
use rempart_proto::agent::v1::{DiskUsage, Pool};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use uuid::Uuid;

pub mod bitmaps;
pub mod capture;
pub mod ceph;
pub(crate) mod changes;
pub mod driver;
pub mod fetch;
pub mod image;
pub mod local;
mod luks;
pub mod nbd;
pub mod overlay;
pub mod pool;
pub mod restore;
pub mod saved_variables;
mod scratch;
pub mod seed;
pub mod simulated;
pub mod snapshot_reader;
pub mod snapshots;
pub mod source;
pub mod tool_image;
pub mod tpm;
pub mod uefi_variables;
pub mod usage;
pub mod volume;
pub mod volume_path;
pub mod volumes;

/// A host's storage backend, which `world` observes and steps modify. [`local`] is the real one; [`simulated`] exists for scale
/// tests. All calls block and are idempotent, so they can be repeated after a crash.
pub trait Disks: VolumeStore + ImageCache + GuestFiles + Send + Sync + 'static {}

impl<T: VolumeStore + ImageCache + GuestFiles + Send + Sync + 'static> Disks for T {}

/// A host's volumes and storage pools.
pub trait VolumeStore {
    /// Returns the usage of the file system that holds the volumes; `None` if not applicable.
    fn usage(&self) -> io::Result<Option<DiskUsage>>;
    /// Returns the status of this host's storage pools; `None` until each has been checked. Never waits for Ceph.
    fn pools(&self) -> Option<Vec<Pool>>;
    /// Returns the state of this host's link to a pooled volume. Fails if the storage pool is unusable. Never waits for Ceph.
    fn link(&self, volume: Uuid, pool: &VolumePool) -> Result<pool::PoolLink, DiskError>;
    /// Links a pooled volume into the local volume directory, and loads its metadata.
    fn create_link(&self, volume: Uuid, pool: &VolumePool) -> Result<(), DiskError>;
    /// Returns the driver of a volume, which need not exist: that of its link, or else of this host's own disk.
    fn volume(&self, volume: Uuid) -> Result<Box<dyn VolumeDriver + '_>, DiskError>;
    /// Creates a volume of `size_bytes`. Never overwrites an existing one.
    fn create_volume(&self, volume: Uuid, size_bytes: u64, origin: VolumeOrigin<'_>)
    -> Result<(), DiskError>;
    /// Deletes a volume and its link, if they exist.
    fn delete_volume(&self, volume: Uuid) -> Result<(), DiskError>;
}

/// The origin of a new volume's data.
#[derive(Debug, Clone, Copy)]
pub enum VolumeOrigin<'a> {
    /// An empty disk.
    Blank,
    /// A verified base image.
    Image(&'a Blob),
    /// A snapshot of another volume, and the base image that both volumes were created from.
    Snapshot(CopySource, Option<&'a Blob>),
    /// A verified LUKS container, with the format of the image in it and its key.
    Upload(&'a Blob, ImageFormat, &'a VolumeKey),
    /// The backup that the controllers specify.
    Backup {
        /// Whether the volume gets the TPM in the backup, if there is one.
        keeps_tpm: bool,
    },
}

/// Images on their way from the controllers, and captures of volumes on their way to them.
pub trait ImageCache {
    /// Returns the cache state of a base image.
    fn image(&self, blob: &Blob) -> ImageState;
    /// Downloads a base image from the controllers and verifies it.
    fn fetch_image(&self, blob: &Blob) -> Result<(), DiskError>;
    /// Verifies a cached base image against its declaration.
    fn verify_image(&self, blob: &Blob) -> Result<(), DiskError>;

    /// Lists the complete captures, as image uids by volume.
    fn captures(&self) -> io::Result<BTreeMap<Uuid, BTreeSet<Uuid>>>;
    /// Copies a volume that no guest has open.
    fn create_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError>;
    /// Uploads a capture to the controllers.
    fn send_capture(&self, volume: Uuid, epoch: u64, image: Uuid) -> Result<(), DiskError>;
    /// Deletes a capture, if it exists.
    fn drop_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError>;
}

/// The files of instances: cloud-init seeds and run directories.
pub trait GuestFiles {
    /// Returns the fingerprint of an instance's seed; empty if the file exists but is not one of our seeds.
    fn seed(&self, instance: Uuid) -> Option<String>;
    /// Writes an instance's seed.
    fn write_seed(&self, instance: Uuid, seed: &Seed) -> Result<(), DiskError>;
    /// Prepares the serial log of a guest that is off for more output.
    fn prepare_serial_log(&self, instance: Uuid, is_encrypted: bool) -> Result<(), DiskError>;
    /// Notes in the serial log that the next boot is a first boot, `with` naming the change. A failure is only logged and does not
    /// block a start.
    fn mark_first_boot(&self, instance: Uuid, description: &str);
    /// Notes in the serial log whether a rescue system boots next, and deletes the UEFI variables of the last one.
    fn mark_rescue(&self, instance: Uuid, is_rescue: bool) -> Result<(), DiskError>;
    /// Deletes an instance's seed, if it exists.
    fn remove_seed(&self, instance: Uuid) -> Result<(), DiskError>;

    /// Returns whether an instance's run directory (sockets and firmware variables) exists.
    fn has_run_dir(&self, instance: Uuid) -> bool;
    /// Creates an instance's run directory.
    fn create_run_dir(&self, instance: Uuid) -> Result<(), DiskError>;
    /// Writes the encoded UEFI variable store into the run directory, unless the guest already has one.
    fn seed_uefi_variables(&self, instance: Uuid, encoded: &str) -> Result<(), DiskError>;
    /// Returns the TPMs of this host's guests; `None` if its guests are simulated.
    fn tpms(&self) -> Option<tpm::Tpms<'_>> {
        None
    }
    /// Deletes the run directory and libvirt's copy of the TPM state, if they exist.
    fn remove_run_dir(&self, instance: Uuid) -> Result<(), DiskError>;

    /// Returns whether a guest is marked as possibly having frozen file systems.
    fn is_frozen(&self, instance: Uuid) -> bool;
    /// Sets or clears the frozen marker, which survives a restart of the agent.
    fn set_frozen(&self, instance: Uuid, frozen: bool) -> Result<(), DiskError>;
}

/// Reads at `offset`. A short read occurs only at the end of the file.
fn read_at(file: &File, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read_at(&mut buffer[filled..], offset + filled as u64)? {
            0 => break,
            count => filled += count,
        }
    }
    Ok(filled)
}

/// A failed storage operation. The messages are for operators; `report` chooses the text for tenants.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// The base image's file is not in the cache.
    #[error("base image {0} is not in the image cache")]
    ImageMissing(crate::desired::Digest),
    /// The base image's file does not match its declaration.
    #[error("base image {digest} was rejected: {cause}")]
    ImageRefused {
        /// The image's digest.
        digest: crate::desired::Digest,
        /// The failed check.
        cause: String,
    },
    /// No controller delivered the base image.
    #[error("the base image {digest} could not be fetched: {cause}")]
    ImageFetchFailed {
        /// The image's digest.
        digest: crate::desired::Digest,
        /// The error from the last controller tried.
        cause: String,
    },
    /// No controller accepted the capture of a volume.
    #[error("the volume copy could not be uploaded: {0}")]
    DepositFailed(String),
    /// The backup could not be retrieved.
    #[error("the volume could not be restored: {0}")]
    RestoreFailed(String),
    /// The backup is corrupt.
    #[error("the volume cannot be restored: {0}")]
    BackupDamaged(String),
    /// A copy would lack the end of its snapshot.
    #[error("the snapshot has {snapshot_bytes} bytes, but its copy only {size_bytes}")]
    SnapshotTooLarge {
        /// Size of the disk in the snapshot.
        snapshot_bytes: u64,
        /// Requested size of the copy.
        size_bytes: u64,
    },
    /// The storage pool is unusable.
    #[error("pool {name}: {cause}")]
    Pool {
        /// The pool's name.
        name: String,
        /// The underlying error.
        cause: String,
    },
    /// One of Ceph's programs failed.
    #[error(transparent)]
    Ceph(#[from] rempart_ceph::CephError),
    /// Ceph suspends writes to the pool.
    #[error("Ceph pool {0} is full; delete volumes or snapshots, add OSDs, or raise its quota")]
    CephFull(String),
    /// The metadata of a volume in Ceph is not in memory.
    #[error("the volume's metadata has not been read from Ceph yet")]
    NotLoaded,
    /// A Ceph client on another host has the volume open.
    #[error("the Ceph client at {0} has the volume open; stop that guest, or power its host off")]
    OpenElsewhere(std::net::IpAddr),
    /// The snapshot does not exist, or cannot be read at the moment.
    #[error("snapshot {0} cannot be read: {1}")]
    SnapshotUnreadable(Uuid, &'static str),
    /// The volume's file or RBD image already exists.
    #[error("the volume {0} already exists and is never overwritten")]
    VolumeExists(String),
    /// qemu-img failed or timed out.
    #[error("qemu-img {verb} failed: {cause}")]
    Tool {
        /// The subcommand, such as "create" or "resize".
        verb: &'static str,
        /// The tool's error message.
        cause: String,
    },
    /// The seed does not fit its image.
    #[error("the cloud-init seed does not fit: {0}")]
    SeedTooLarge(String),
    /// The seed of a Windows guest could not be built.
    #[error("cannot build the config drive: {0}")]
    ConfigDrive(io::Error),
    /// A volume has a TPM, but no intact copy of its state.
    #[error(
        "the TPM state of volume {0} is missing or damaged, both in libvirt's directory and beside the volume"
    )]
    TpmLost(Uuid),
    /// swtpm could not manufacture a TPM.
    #[error("cannot create a TPM: {0}")]
    TpmNotCreated(io::Error),
    /// The crypto library failed.
    #[error("cannot encrypt the TPM state of volume {0}")]
    TpmNotEncrypted(Uuid),
    /// No controller has sent the key of a volume's TPM state since the agent started.
    #[error("no controller has sent the key for the TPM state of volume {0} yet")]
    TpmKeyMissing(Uuid),
    /// The key of an encrypted guest's own files has not arrived.
    #[error("no controller has sent the key of instance {0} yet")]
    GuestKeyMissing(Uuid),
    /// A directory could not be made.
    #[error(transparent)]
    Layout(#[from] crate::layout::LayoutError),
    /// A file system operation failed.
    #[error("{path}: {cause}")]
    Io {
        /// The affected path.
        path: std::path::PathBuf,
        /// The underlying error.
        cause: std::io::Error,
    },
}

impl DiskError {
    fn key_mismatch() -> Self {
        let cause = "the volume's key is missing, or the volume is not encrypted".to_owned();
        Self::Tool { verb: "open", cause }
    }

    /// Returns the error for a storage pool that is not configured on this host.
    fn no_pool(pool: &VolumePool) -> Self {
        Self::Pool {
            name: pool.name.clone(),
            cause: "it is neither in this agent's pools setting nor connected with rempart-agent ceph"
                .to_owned(),
        }
    }

    /// For `map_err`: an I/O error at `path`.
    pub(crate) fn at(path: &std::path::Path) -> impl Fn(std::io::Error) -> Self + '_ {
        move |cause| Self::Io { path: path.to_path_buf(), cause }
    }

    /// Returns whether the storage ran out of space.
    pub fn is_out_of_space(&self) -> bool {
        match self {
            Self::Io { cause, .. } => {
                matches!(cause.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            Self::CephFull(_) => true,
            // The tool speaks English (LC_ALL is C); this is strerror's name of ENOSPC.
            Self::Tool { cause, .. } => cause.contains("No space left on device"),
            _ => false,
        }
    }
}
