//! A host's connection to a storage pool in Ceph.
//!
//! ```text
//! DATA_DIR/pools/NAME/   0700; appears atomically, and names that start with a dot are unfinished
//!   ceph.conf            monitors, timeouts and the default pool
//!   keyring              the key of this host's cephx user
//!   pool.json            the identity of the cluster and the pool, and the user's name
//! ```
//!
//! `ceph.conf` is for short-lived tools. A guest's QEMU must not use it: its timeouts would turn an outage into I/O errors.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use crate::keyring::CephxKey;
use crate::tool::ClusterAccess;
use crate::{CephError, files, monitors};

pub(crate) const CONFIG_FILE: &str = "ceph.conf";
pub(crate) const KEYRING_FILE: &str = "keyring";
pub(crate) const RECORD_FILE: &str = "pool.json";

/// A host's connection to an RBD pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CephPool {
    /// The storage pool's identity, equal on all hosts. A pool that is deleted and created again gets another one.
    pub id: Uuid,
    /// The pool's name in Ceph.
    pub pool: String,
    /// This host's cephx user, without `client.`.
    pub user: String,
    /// The monitors at the time of [`CephPool::load`], for libvirt's `<host name port>`.
    pub monitors: Vec<SocketAddr>,
    directory: PathBuf,
}

/// The contents of `pool.json`, a persistent format.
#[derive(Serialize, Deserialize)]
pub(crate) struct PoolRecord {
    pub(crate) fsid: Uuid,
    pub(crate) pool_id: u64,
    pub(crate) pool: String,
    pub(crate) user: String,
}

impl CephPool {
    /// Reads the connection in `directory`, without contacting the cluster.
    pub fn load(directory: &Path) -> io::Result<Self> {
        let read = |name: &str| files::read(&directory.join(name)).map_err(into_io);
        let record: PoolRecord = serde_json::from_str(&read(RECORD_FILE)?)
            .map_err(|error| damaged(&directory.join(RECORD_FILE), error))?;
        let monitors = monitors::listed_in(&read(CONFIG_FILE)?)
            .ok_or_else(|| damaged(&directory.join(CONFIG_FILE), "mon_host is not a list of IP:PORT"))?;
        Ok(Self {
            id: storage_pool_id(record.fsid, record.pool_id),
            pool: record.pool,
            user: record.user,
            monitors,
            directory: directory.to_owned(),
        })
    }

    /// Returns the connection's directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the path of the `ceph.conf` for `rbd`, `qemu-img` and `qemu-nbd`. They also need [`CephPool::user`].
    pub fn config_file(&self) -> PathBuf {
        self.directory.join(CONFIG_FILE)
    }

    /// Returns the user's cephx key, decoded, as a libvirt secret holds it.
    pub fn key(&self) -> io::Result<Vec<u8>> {
        let path = self.directory.join(KEYRING_FILE);
        let key = CephxKey::read(&path).map_err(into_io)?;
        STANDARD.decode(key.secret).map_err(|_| damaged(&path, "the key is not base64"))
    }

    /// Runs `rbd` as this host's user, with this pool as the default, and returns its standard output. Kills it at the timeout.
    pub fn rbd(&self, arguments: &[&str], timeout: Duration) -> Result<String, CephError> {
        self.access().call("rbd", arguments).timeout(timeout).run()
    }

    pub(crate) fn access(&self) -> ClusterAccess {
        ClusterAccess { config: self.config_file(), user: self.user.clone(), keyring: None }
    }
}

/// Derives a storage pool's id. Volumes are bound to it, so the derivation must never change.
pub(crate) fn storage_pool_id(fsid: Uuid, pool_id: u64) -> Uuid {
    let digest = Sha256::new().chain_update(fsid).chain_update(pool_id.to_be_bytes()).finalize();
    uuid::Builder::from_custom_bytes(std::array::from_fn(|index| digest[index])).into_uuid()
}

/// Returns the `ceph.conf` of a connection in `directory`.
pub(crate) fn client_config(record: &PoolRecord, monitors: &[SocketAddr], directory: &Path) -> String {
    format!(
        "# Written by rempart-agent, which keeps mon_host up to date. Usage: rbd -c THIS_FILE --id {user} ls
[global]
fsid = {fsid}
{monitors}

[client]
keyring = {keyring}
rbd_default_pool = {pool}
client_mount_timeout = 10
rados_mon_op_timeout = 30
rados_osd_op_timeout = 60
log_file =
admin_socket =
",
        user = record.user,
        fsid = record.fsid,
        monitors = monitors::config_line(monitors),
        keyring = directory.join(KEYRING_FILE).display(),
        pool = record.pool,
    )
}

fn damaged(path: &Path, cause: impl std::fmt::Display) -> io::Error {
    let message = format!("{}: {cause}; run rempart-agent ceph connect again", path.display());
    io::Error::new(io::ErrorKind::InvalidData, message)
}

fn into_io(error: CephError) -> io::Error {
    match &error {
        CephError::Io { cause, .. } => io::Error::new(cause.kind(), error.to_string()),
        _ => io::Error::other(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn storage_pool_id_is_stable() {
        assert_eq!(
            storage_pool_id(Uuid::from_u128(1), 2).to_string(),
            "5dfadd0e-5091-8f56-9636-c47335ecf831"
        );
    }
}
