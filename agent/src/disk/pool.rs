//! Directory pools: additional volume directories, which other hosts may have mounted too.
//!
//! ```text
//!   POOL/volumes/              created by the operator: without it, the pool counts as not mounted
//!   POOL/volumes/<uid>.qcow2   has no backing file, because base images are local to each host
//!   POOL/id                    written by the first host that finds none
//! ```
//!
//! A host has a symlink in its data directory to each volume that is bound to it, and touches no other file of the pool. The rest of
//! the agent accesses the volume through that link.
//!
//! Invariant: if a pool is not mounted, or the wrong one is, no file in it is considered missing or created.

use super::source::RbdAccess;
use super::usage;
use crate::durable;
use crate::layout::DataDir;
use rempart_daemon::settings::value;
use rempart_proto::agent::v1 as wire;
use rustix::fs::Access;
use std::path::{Path, PathBuf};
use std::{fs, io};
use uuid::Uuid;

/// A storage pool in this host's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoragePool {
    /// The name by which storage SKUs refer to the pool.
    pub name: String,
    directory: PathBuf,
}

/// State of this host's link to a pooled volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolLink {
    /// Whether this host has the link to the volume.
    pub exists: bool,
    /// False if the volume is known not to exist in the pool.
    pub may_have_data: bool,
    /// This host's access to the pool, if that is in Ceph.
    pub rbd: Option<RbdAccess>,
}

impl std::str::FromStr for StoragePool {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('=').map(|(name, path)| (name.trim(), path.trim()));
        let (name, path) = parts
            .filter(|(_, path)| path.starts_with('/'))
            .ok_or("expected a name and an absolute path, such as nas=/mnt/nas")?;
        Ok(Self { name: value::server_name(name)?, directory: path.into() })
    }
}

impl StoragePool {
    /// Returns the pool's current status. Blocks.
    pub fn observe(&self) -> wire::Pool {
        let name = self.name.clone();
        match self.id().and_then(|id| Ok((id, usage::of_file_system(&self.volumes_dir())?))) {
            Ok((id, disk)) => {
                wire::Pool { name, id: id.to_string(), disk: Some(disk), ..wire::Pool::default() }
            }
            Err(error) => wire::Pool { name, trouble: error.to_string(), ..wire::Pool::default() },
        }
    }

    /// Returns the path of a volume's file. Fails unless this is the pool `id`.
    pub fn file(&self, id: Uuid, volume: Uuid) -> io::Result<PathBuf> {
        match self.id()? {
            found if found == id => Ok(self.volumes_dir().join(format!("{volume}.qcow2"))),
            found => Err(io::Error::other(format!(
                "{} is storage pool {found}, but the volume is in pool {id}: mount that pool",
                self.directory.display()
            ))),
        }
    }

    fn volumes_dir(&self) -> PathBuf {
        self.directory.join("volumes")
    }

    fn id(&self) -> io::Result<Uuid> {
        let (volumes, file) = (self.volumes_dir(), self.directory.join("id"));
        rustix::fs::access(&volumes, Access::WRITE_OK).map_err(|errno| {
            let hint = match errno {
                // Only a file server can deny root this permission.
                rustix::io::Errno::ACCESS => {
                    "if this is an NFS export with root_squash, set its anonuid and anongid to those of libvirt-qemu, and make that \
                     user the owner of the pool's directories"
                }
                _ => "check that the pool is mounted and writable; a new pool needs that directory",
            };
            io::Error::other(format!("{}: {errno}; {hint}", volumes.display()))
        })?;
        let read = || {
            if !file.try_exists()? {
                let id = Uuid::now_v7();
                let own = self.directory.join(format!("id.{id}"));
                // If several hosts race, one wins; the others read its id at their next poll.
                let written = durable::replace(&own, format!("{id}\n").as_bytes())
                    .and_then(|()| fs::hard_link(&own, &file));
                durable::remove(&durable::unfinished(&own)).and(durable::remove(&own)).and(written)?;
            }
            Uuid::try_parse(fs::read_to_string(&file)?.trim()).map_err(io::Error::other)
        };
        read().map_err(|error| io::Error::other(format!("{}: {error}", file.display())))
    }
}

/// Points the symlink `link` at `file`. Replaces an existing symlink, but never a regular file.
pub fn link(file: &Path, link: &Path) -> io::Result<()> {
    unlink(link)?;
    std::os::unix::fs::symlink(file, link)?;
    durable::sync_directory(durable::parent(link)?)
}

/// Removes this host's link to a pooled volume, if it has one, and its journal of that volume's changes.
pub fn unlink_volume(data: &DataDir, volume: Uuid) -> io::Result<()> {
    durable::remove(&crate::layout::change_journal_file(&data.volume_file(volume)))?;
    unlink(&data.volume_file(volume)).and_then(|()| unlink(&data.rbd_link(volume)))
}

/// Removes `link` if it is a symlink.
fn unlink(link: &Path) -> io::Result<()> {
    if link.is_symlink() { durable::remove(link) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unmounted_or_wrong_pool_yields_no_files() {
        let dir = tempfile::tempdir().unwrap();
        let pool: StoragePool = format!("nas = {}", dir.path().display()).parse().unwrap();
        assert!(pool.observe().trouble.contains("mounted"));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        fs::create_dir(pool.volumes_dir()).unwrap();
        let id = pool.observe().id.parse().unwrap();
        assert!(pool.file(id, Uuid::max()).is_ok());
        assert!(pool.file(Uuid::max(), Uuid::max()).unwrap_err().to_string().contains("mount that pool"));
        assert!(
            ["nas", "nas=mnt", "=/mnt", "my nas=/mnt"]
                .iter()
                .all(|text| text.parse::<StoragePool>().is_err())
        );
    }
}
