//! UEFI variable stores and TPM states that are saved next to a boot volume's file, and so are in its storage pool if it has one.
//!
//! ```text
//!   <uid>.nvram/<snapshot>   the variables at the time of a snapshot, for backups and clones
//!   <uid>.nvram/initial      the variables of the backup or snapshot that the volume was created from
//!   <uid>.nvram/guest-<uid>  the latest variables of a guest that boots from the volume; 0.3.0 ignores them
//!   <uid>.nvram/tpm          the latest state of the volume's TPM
//!   <uid>.nvram/tpm-<snapshot>  its state at the time of a snapshot
//! ```
//!
//! The files are encoded as in [`super::uefi_variables`] and [`super::tpm`]. Most volumes have no such directory.
//!
//! Invariant: variables are written before the snapshot or volume that they belong to exists, and deleted before it.

use super::DiskError;
use crate::{durable, layout};
use std::path::{Path, PathBuf};
use std::{fs, io};
use uuid::Uuid;

/// The saved variable stores of one volume.
#[derive(Debug)]
pub struct SavedVariables {
    directory: PathBuf,
}

/// The point in a volume's history that a saved store belongs to.
#[derive(Debug, Clone, Copy)]
pub enum SavePoint {
    /// The volume's creation.
    Initial,
    /// A snapshot, by uid.
    Snapshot(Uuid),
    /// The present, for the instance with this uid.
    Guest(Uuid),
    /// The state of the TPM instead of variables: at a snapshot, or else at present.
    Tpm(Option<Uuid>),
}

impl std::fmt::Display for SavePoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Initial => f.write_str("initial"),
            Self::Snapshot(uid) => uid.fmt(f),
            Self::Guest(uid) => write!(f, "guest-{uid}"),
            Self::Tpm(None) => f.write_str("tpm"),
            Self::Tpm(Some(snapshot)) => write!(f, "tpm-{snapshot}"),
        }
    }
}

impl SavedVariables {
    /// Locates the stores of the volume at `file`, following a link into a storage pool.
    pub fn of(file: &Path) -> Self {
        let file = fs::read_link(file).unwrap_or_else(|_| file.to_path_buf());
        Self { directory: layout::saved_variables_dir(&file) }
    }

    /// Returns the path of a saved store, which may not exist.
    pub fn path(&self, point: SavePoint) -> PathBuf {
        self.directory.join(point.to_string())
    }

    /// Returns an encoded store, if one was saved.
    pub fn read(&self, point: SavePoint) -> Result<Option<String>, DiskError> {
        let path = self.path(point);
        match fs::read(&path) {
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(cause) => Err(DiskError::Io { path, cause }),
        }
    }

    /// Saves an encoded store durably, or deletes the saved one if `encoded` is `None`.
    pub fn write(&self, point: SavePoint, encoded: Option<&str>) -> Result<(), DiskError> {
        let path = self.path(point);
        let Some(encoded) = encoded else { return durable::remove(&path).map_err(DiskError::at(&path)) };
        layout::create_directory(&self.directory, 0o700)?;
        durable::parent(&self.directory)
            .and_then(durable::sync_directory)
            .and_then(|()| durable::replace(&path, encoded.as_bytes()))
            .map_err(DiskError::at(&path))
    }

    /// Deletes all stores of the volume.
    pub fn delete(&self) -> Result<(), DiskError> {
        durable::or_missing(fs::remove_dir_all(&self.directory))
            .map(drop)
            .map_err(DiskError::at(&self.directory))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_of_a_pooled_volume_are_shared_by_hosts_and_deleted_with_it() {
        let [pool, one, other] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let [one, other] = [&one, &other].map(|host| {
            let link = host.path().join("a.qcow2");
            std::os::unix::fs::symlink(pool.path().join("a.qcow2"), &link).unwrap();
            SavedVariables::of(&link)
        });
        let snapshot = SavePoint::Snapshot(Uuid::from_u128(1));
        one.write(snapshot, None).unwrap();
        assert_eq!(fs::read_dir(pool.path()).unwrap().count(), 0);
        one.write(snapshot, Some("saved")).unwrap();
        assert_eq!(other.read(snapshot).unwrap().as_deref(), Some("saved"));
        assert_eq!(other.read(SavePoint::Initial).unwrap(), None);
        other.delete().unwrap();
        one.delete().unwrap();
        assert_eq!(fs::read_dir(pool.path()).unwrap().count(), 0);
    }
}
