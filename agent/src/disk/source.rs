//! The storage behind a guest's disk, as the hypervisor needs to know it.

use super::volume::VolumeMetadata;
use rempart_ceph::CephPool;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// The prefix of the names of volumes' RBD images.
const IMAGE_PREFIX: &str = "volume-";

/// The location of a volume's data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DiskSource {
    /// A qcow2 file, named as in [`crate::layout::DataDir::volume_file`].
    File(PathBuf),
    /// A raw RBD image, named by [`rbd_image_name`].
    Rbd(RbdAccess),
}

/// The agent's packaged file that makes QEMU encrypt its traffic to Ceph. AppArmor lets QEMU read only a few directories.
pub const QEMU_CEPH_CONFIG: &str = "/usr/share/qemu/rempart-ceph.conf";

/// This host's access to a pool of RBD images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RbdAccess {
    /// The storage pool's id, which is also the UUID of the hypervisor's secret with the user's key.
    pub pool_id: Uuid,
    /// The pool's name in Ceph.
    pub pool: String,
    /// This host's cephx user.
    pub user: String,
    /// The cluster's monitors.
    pub monitors: Vec<SocketAddr>,
    /// Whether the host has [`QEMU_CEPH_CONFIG`]. The destination of a migration may run 0.5.0.
    #[serde(default)]
    pub has_config: bool,
    /// Whether librbd encrypts the volume's image, instead of QEMU. Only [`RbdAccess::set_encryption`] knows that.
    #[serde(default)]
    pub is_encrypted_by_librbd: bool,
}

impl RbdAccess {
    /// Adapts the access to the encryption of a volume that exists.
    pub(crate) fn set_encryption(&mut self, volume: &VolumeMetadata) {
        self.is_encrypted_by_librbd = volume.is_encrypted_by_librbd;
    }
}

impl From<&CephPool> for RbdAccess {
    fn from(pool: &CephPool) -> Self {
        Self {
            pool_id: pool.id,
            pool: pool.pool.clone(),
            user: pool.user.clone(),
            monitors: pool.monitors.clone(),
            has_config: Path::new(QEMU_CEPH_CONFIG).exists(),
            is_encrypted_by_librbd: false,
        }
    }
}

/// Returns the name of a volume's RBD image.
pub fn rbd_image_name(volume: Uuid) -> String {
    format!("{IMAGE_PREFIX}{volume}")
}

/// Returns the volume of the RBD image `POOL/NAME`, if Rempart named it.
pub fn volume_of_rbd_image(path: &str) -> Option<Uuid> {
    Uuid::try_parse(path.split_once('/')?.1.strip_prefix(IMAGE_PREFIX)?).ok()
}
