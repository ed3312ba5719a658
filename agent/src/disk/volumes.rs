//! Finds the driver of a volume, by its entry in the data directory.
//!
//! ```text
//!   volumes/UID.qcow2                          a file on this host's own disk
//!   volumes/UID.qcow2 -> POOL/volumes/…        a file in a directory pool
//!   volumes/UID.rbd   -> DATA_DIR/pools/NAME   an image in the Ceph pool of that connection
//! ```

use super::DiskError;
use super::ceph::CephPools;
use super::driver::VolumeDriver;
use super::driver::file::FileVolume;
use super::driver::rbd::RbdVolume;
use super::pool::{self, PoolLink, StoragePool};
use super::tpm::Tpms;
use crate::desired::VolumePool;
use crate::keys::VolumeKeys;
use crate::layout::DataDir;
use rempart_ceph::CephPool;
use rempart_proto::agent::v1 as wire;
use std::fs;
use std::path::PathBuf;
use uuid::Uuid;

/// This host's volumes, wherever they are stored. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Volumes {
    /// The data directory.
    pub data: DataDir,
    /// Keys of encrypted volumes.
    pub keys: VolumeKeys,
    /// The storage pools that are directories. They take precedence over Ceph pools of the same name.
    pub directories: Vec<StoragePool>,
    /// The storage pools in Ceph.
    pub ceph: CephPools,
}

impl Volumes {
    /// Creates the handle for a host without storage pools.
    pub fn new(data: DataDir, keys: VolumeKeys) -> Self {
        Self { data, keys, directories: Vec::new(), ceph: CephPools::default() }
    }

    /// Returns the driver of a volume, which need not exist.
    pub fn driver(&self, uid: Uuid) -> Result<Box<dyn VolumeDriver>, DiskError> {
        let key = self.keys.of(uid);
        let Ok(connection) = fs::read_link(self.data.rbd_link(uid)) else {
            return Ok(Box::new(FileVolume::new(self.data.volume_file(uid), key)));
        };
        let pool = CephPool::load(&connection).map_err(DiskError::at(&connection))?;
        Ok(Box::new(RbdVolume { pool, uid, key, pools: self.ceph.clone() }))
    }

    /// Returns the TPMs that belong to these volumes.
    pub fn tpms(&self) -> Tpms<'_> {
        Tpms { volumes: self }
    }

    /// Returns the path of a volume's file, which may not exist yet, following its link into a directory pool.
    pub(crate) fn file(&self, volume: Uuid) -> PathBuf {
        let own = self.data.volume_file(volume);
        fs::read_link(&own).unwrap_or(own)
    }

    pub(super) fn pools(&self) -> Option<Vec<wire::Pool>> {
        let in_ceph = self.ceph.statuses()?.into_iter().filter(|pool| self.directory(&pool.name).is_none());
        Some(self.directories.iter().map(StoragePool::observe).chain(in_ceph).collect())
    }

    pub(super) fn link(&self, volume: Uuid, wanted: &VolumePool) -> Result<PoolLink, DiskError> {
        if let Some(file) = self.file_in(wanted, volume)? {
            let has_data = file.try_exists().map_err(DiskError::at(&file))?;
            return Ok(PoolLink { exists: self.file(volume) == file, may_have_data: has_data, rbd: None });
        }
        let connection = fs::read_link(self.data.rbd_link(volume));
        Ok(PoolLink {
            exists: connection.is_ok_and(|path| path == self.ceph.path(&wanted.name)),
            may_have_data: !matches!(self.ceph.metadata.get(volume), Ok(None)),
            rbd: Some((&self.ceph.usable(wanted)?).into()),
        })
    }

    pub(super) fn create_link(&self, volume: Uuid, wanted: &VolumePool) -> Result<(), DiskError> {
        if let Some(file) = self.file_in(wanted, volume)? {
            let link = self.data.volume_file(volume);
            return pool::link(&file, &link).map_err(DiskError::at(&link));
        }
        self.ceph.usable(wanted)?;
        // Another host may have changed the volume since this one last had it.
        self.ceph.metadata.forget(volume);
        let link = self.data.rbd_link(volume);
        pool::link(&self.ceph.path(&wanted.name), &link).map_err(DiskError::at(&link))?;
        self.driver(volume)?.reload().map(drop)
    }

    /// Returns whether this host links to a volume that its storage pool no longer has. Waits for Ceph.
    pub(crate) fn has_dead_link(&self, volume: Uuid, wanted: &VolumePool) -> Result<bool, DiskError> {
        if self.data.rbd_link(volume).is_symlink() {
            return Ok(self.ceph.usable(wanted)?.image(&super::source::rbd_image_name(volume))?.is_none());
        }
        Ok(self.data.volume_file(volume).is_symlink() && !self.link(volume, wanted)?.may_have_data)
    }

    fn directory(&self, name: &str) -> Option<&StoragePool> {
        self.directories.iter().find(|pool| pool.name == name)
    }

    /// Returns a volume's path in a directory pool; `None` for a pool in Ceph.
    fn file_in(&self, wanted: &VolumePool, volume: Uuid) -> Result<Option<PathBuf>, DiskError> {
        let unusable =
            |error: std::io::Error| DiskError::Pool { name: wanted.name.clone(), cause: error.to_string() };
        match self.directory(&wanted.name) {
            Some(pool) => pool.file(wanted.id, volume).map(Some).map_err(unusable),
            None if self.ceph.has(&wanted.name) => Ok(None),
            None => Err(DiskError::no_pool(wanted)),
        }
    }
}
