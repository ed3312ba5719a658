//! Storage on this host: base images, volumes, cloud-init seeds.
//!
//! Invariants: formats are never probed from content; QEMU's tools see an image only after our own parser has accepted its header;
//! an existing volume file is never overwritten; a tenant's string never reaches a path or a command line.

use crate::desired::{Blob, CopySource, ImageFormat, Seed, VolumePool};
use crate::keys::VolumeKey;
use image::ImageState;
use rempart_proto::agent::v1::{DiskUsage, Pool};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use uuid::Uuid;
use volume::VolumeFile;

pub mod capture;
pub mod fetch;
pub mod image;
pub mod local;
pub mod overlay;
pub mod pool;
pub mod saved_variables;
pub mod seed;
pub mod simulated;
pub mod snapshots;
pub mod uefi_variables;
pub mod usage;
pub mod volume;
pub mod volume_path;

/// A host's storage backend, which `world` observes and steps modify. [`local`] is the real one; [`simulated`] exists for scale
/// tests. All calls block and are idempotent, so they can be repeated after a crash.
pub trait Disks: Send + Sync + 'static {
    /// Returns the usage of the file system that holds the volumes; `None` if not applicable.
    fn usage(&self) -> io::Result<Option<DiskUsage>>;

    /// Returns the status of the storage pools configured on this host.
    fn pools(&self) -> Vec<Pool>;
    /// Returns the state of this host's link to a pooled volume. Fails if the storage pool is unusable.
    fn link(&self, volume: Uuid, pool: &VolumePool) -> Result<pool::PoolLink, DiskError>;
    /// Links a pooled volume into the local volume directory.
    fn create_link(&self, volume: Uuid, pool: &VolumePool) -> Result<(), DiskError>;

    /// Returns the metadata of a volume's file, or `None` if it does not exist.
    fn volume(&self, volume: Uuid) -> Result<Option<VolumeFile>, DiskError>;
    /// Creates a volume's file of `size_bytes`, blank or backed by a verified base image. Never overwrites an existing file.
    fn create_volume(&self, volume: Uuid, size_bytes: u64, base: Option<&Blob>) -> Result<(), DiskError>;
    /// Grows a volume that no guest has open.
    fn grow_volume(&self, volume: Uuid, size_bytes: u64) -> Result<(), DiskError>;
    /// Deletes a volume's file, if it exists.
    fn delete_volume(&self, volume: Uuid) -> Result<(), DiskError>;

    /// Returns whether a migration has left an [`overlay`] on a volume. Only local disks ever have one.
    fn has_overlay(&self, _volume: Uuid) -> bool {
        false
    }
    /// Commits the overlay of a volume that no guest has open.
    fn commit_overlay(&self, _volume: Uuid) -> Result<(), DiskError> {
        Ok(())
    }
    /// Records durably that a volume's file holds all of its overlay's data.
    fn retire_overlay(&self, _volume: Uuid) -> Result<(), DiskError> {
        Ok(())
    }
    /// Deletes a volume's overlay, if it has one.
    fn delete_overlay(&self, _volume: Uuid) -> Result<(), DiskError> {
        Ok(())
    }

    /// Takes a snapshot of a volume that no guest has open.
    fn take_snapshot(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError>;
    /// Deletes a snapshot of a volume that no guest has open.
    fn drop_snapshot(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError>;
    /// Rolls a volume that no guest has open back to a snapshot.
    fn restore_snapshot(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError>;
    /// Creates a volume's file of `size_bytes` from a snapshot of another volume, on the same base image.
    fn copy_snapshot(
        &self,
        from: CopySource,
        volume: Uuid,
        size_bytes: u64,
        base: Option<&Blob>,
    ) -> Result<(), DiskError>;

    /// Creates a volume's file of `size_bytes` from the image in a verified LUKS container.
    fn copy_upload(
        &self,
        volume: Uuid,
        size_bytes: u64,
        upload: (&Blob, ImageFormat, &VolumeKey),
    ) -> Result<(), DiskError>;

    /// Creates a volume's file of `size_bytes` from the backup that the controllers specify.
    fn restore_backup(&self, volume: Uuid, size_bytes: u64) -> Result<(), DiskError>;

    /// Returns the encoded UEFI variables that a volume got from its source backup or snapshot, if any.
    fn initial_uefi_variables(&self, volume: Uuid) -> Result<Option<String>, DiskError>;
    /// Saves UEFI variables for a snapshot of a volume: those of `guest`, or else the volume's initial ones, if any.
    fn save_uefi_variables(&self, volume: Uuid, snapshot: Uuid, guest: Option<Uuid>)
    -> Result<(), DiskError>;
    /// Deletes the UEFI variables of a snapshot, if it has any.
    fn drop_uefi_variables(&self, volume: Uuid, snapshot: Uuid) -> Result<(), DiskError>;

    /// Lists the complete captures, as image uids by volume.
    fn captures(&self) -> io::Result<BTreeMap<Uuid, BTreeSet<Uuid>>>;
    /// Copies a volume that no guest has open.
    fn create_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError>;
    /// Uploads a capture to the controllers.
    fn send_capture(&self, volume: Uuid, epoch: u64, image: Uuid) -> Result<(), DiskError>;
    /// Deletes a capture, if it exists.
    fn drop_capture(&self, volume: Uuid, image: Uuid) -> Result<(), DiskError>;

    /// Returns the cache state of a base image.
    fn image(&self, blob: &Blob) -> ImageState;
    /// Downloads a base image from the controllers and verifies it.
    fn fetch_image(&self, blob: &Blob) -> Result<(), DiskError>;
    /// Verifies a cached base image against its declaration.
    fn verify_image(&self, blob: &Blob) -> Result<(), DiskError>;

    /// Returns the fingerprint of an instance's seed; empty if the file exists but is not one of our seeds.
    fn seed(&self, instance: Uuid) -> Option<String>;
    /// Writes an instance's seed.
    fn write_seed(&self, instance: Uuid, seed: &Seed) -> Result<(), DiskError>;
    /// Notes in the serial log that the next boot is a first boot, `with` naming the change. A failure is only logged and does not
    /// block a start.
    fn mark_first_boot(&self, instance: Uuid, description: &str);
    /// Deletes an instance's seed, if it exists.
    fn remove_seed(&self, instance: Uuid) -> Result<(), DiskError>;

    /// Returns whether an instance's run directory (sockets and firmware variables) exists.
    fn has_run_dir(&self, instance: Uuid) -> bool;
    /// Creates an instance's run directory.
    fn create_run_dir(&self, instance: Uuid) -> Result<(), DiskError>;
    /// Writes the encoded UEFI variable store into the run directory, unless the guest already has one.
    fn seed_uefi_variables(&self, instance: Uuid, encoded: &str) -> Result<(), DiskError>;
    /// Deletes the run directory and its contents, if it exists.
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
    /// The volume file already exists.
    #[error("the volume file {0} already exists and is never overwritten")]
    VolumeExists(std::path::PathBuf),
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
    /// Returns the error for a storage pool that is not configured on this host.
    fn no_pool(pool: &VolumePool) -> Self {
        Self::Pool {
            name: pool.name.clone(),
            cause: "it is not listed in this agent's pools setting".to_owned(),
        }
    }

    /// For `map_err`: an I/O error at `path`.
    pub(crate) fn at(path: &std::path::Path) -> impl Fn(std::io::Error) -> Self + '_ {
        move |cause| Self::Io { path: path.to_path_buf(), cause }
    }

    /// Returns whether the file system ran out of space.
    pub fn is_out_of_space(&self) -> bool {
        match self {
            Self::Io { cause, .. } => {
                matches!(cause.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            // The tool speaks English (LC_ALL is C); this is strerror's name of ENOSPC.
            Self::Tool { cause, .. } => cause.contains("No space left on device"),
            _ => false,
        }
    }
}
