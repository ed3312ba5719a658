//! Detects that a controller's data was lost or rolled back, using a record kept outside that data.
//!
//! A voter has promised to keep its log. An older copy of its data breaks that promise just as an empty disk does, and the copy
//! itself does not show it: its log is intact, only shorter. Also, a controller that has been part of a cluster never founds one:
//! the new cluster would have the same identity, and be mistaken for the original.
//!
//! ```text
//!   cluster directory   past.json   joined, took part, the last starts
//!   data directory      started     the last start
//! ```

use std::fs;
use std::io;
use std::path::Path;

use rempart_mutual_tls::file::write_public;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::ClusterDir;

pub(super) const GUARD_FILE: &str = "past.json";
const STARTED_FILE: &str = "started";

/// The content of `past.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RollbackGuard {
    /// Whether this controller joined the cluster rather than creating it.
    joined: bool,
    /// Whether this controller has had the State of a founded cluster.
    took_part: bool,
    /// The id of the last start with this data; two ids while a start is being recorded.
    starts: Vec<Uuid>,
}

/// The reason a controller may not start with this data.
#[derive(Debug, thiserror::Error)]
pub enum RollbackError {
    /// A file error.
    #[error("{0}")]
    File(#[from] io::Error),
    /// The data is an older copy.
    #[error(
        "{0} is an older copy of this controller's data: it lacks writes that the controller has since acknowledged. The \
         controller must not rejoin with it: replace it with a new one (`rempart cluster replace`). If no other controller \
         is left, back up this copy (`rempart-controller backup`) and restore that backup (docs/operating/backup.md)"
    )]
    StaleCopy(String),
}

impl RollbackGuard {
    fn read(dir: &ClusterDir) -> io::Result<RollbackGuard> {
        match fs::read(dir.path().join(GUARD_FILE)) {
            Ok(text) => Ok(serde_json::from_slice(&text)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(RollbackGuard::default()),
            Err(error) => Err(error),
        }
    }

    fn write(&self, dir: &ClusterDir) -> io::Result<()> {
        write_public(&dir.path().join(GUARD_FILE), &serde_json::to_vec(self)?)
    }

    /// Records that this directory's controller joined through another one.
    pub(super) fn record_joined(dir: &ClusterDir) -> io::Result<()> {
        dir.create()?;
        RollbackGuard { joined: true, ..RollbackGuard::default() }.write(dir)
    }

    /// Checks the data in `data_dir` and records a new start.
    ///
    /// # Errors
    /// When the data is an older copy, or the start cannot be recorded.
    pub fn begin(dir: &ClusterDir, data_dir: &Path) -> Result<RollbackGuard, RollbackError> {
        let mut past = RollbackGuard::read(dir)?;
        let at = data_dir.join(STARTED_FILE);
        let recorded: Option<Uuid> = match fs::read_to_string(&at) {
            // Treat an invalid id as a missing file.
            Ok(text) => text.trim().parse().ok(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error.into()),
        };
        // A missing marker means a lost disk. The peers detect that, and this controller waits.
        if let (Some(recorded), Some(newest)) = (recorded, past.starts.iter().max())
            && !past.starts.contains(&recorded)
        {
            // UUIDv7 ids sort by time (RFC 9562).
            if recorded < *newest {
                return Err(RollbackError::StaleCopy(data_dir.display().to_string()));
            }
            tracing::warn!(dir = %dir.path().display(), "the cluster directory is an older copy; the data directory takes precedence");
        }
        // A crash after any of the three writes leaves a known start id.
        let start = Uuid::now_v7();
        past.starts.push(start);
        past.write(dir)?;
        write_public(&at, format!("{start}\n").as_bytes())?;
        past.starts = vec![start];
        past.write(dir)?;
        Ok(past)
    }

    /// Whether this controller may found the cluster, if it has nothing of one; `alone` if it knows of no other controller.
    pub fn may_bootstrap(&self, alone: bool) -> bool {
        !(self.took_part || self.joined && alone)
    }

    /// Whether the controller of this directory has ever had the State of a founded cluster.
    ///
    /// # Errors
    /// When the note cannot be read.
    pub fn was_member(dir: &ClusterDir) -> io::Result<bool> {
        RollbackGuard::read(dir).map(|past| past.took_part)
    }

    /// Records that this controller has the State of a founded cluster.
    ///
    /// # Errors
    /// When the record cannot be written.
    pub fn record_membership(&mut self, dir: &ClusterDir) -> io::Result<()> {
        if !self.took_part {
            self.took_part = true;
            self.write(dir)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_copy_of_the_data_is_detected() {
        let temp = tempfile::tempdir().unwrap();
        let (dir, data) = (ClusterDir::new(temp.path().join("identity")), temp.path().join("data"));
        fs::create_dir_all(dir.path()).unwrap();
        fs::create_dir_all(&data).unwrap();
        RollbackGuard::begin(&dir, &data).unwrap();
        let copy = fs::read(data.join(STARTED_FILE)).unwrap();
        let past = RollbackGuard::begin(&dir, &data).unwrap();
        fs::write(data.join(STARTED_FILE), &copy).unwrap();
        assert!(matches!(RollbackGuard::begin(&dir, &data), Err(RollbackError::StaleCopy(_))));
        // A crash while a start is recorded leaves both ids, and either is accepted.
        let both = RollbackGuard { starts: vec![copy_of(&copy), past.starts[0]], ..past };
        both.write(&dir).unwrap();
        RollbackGuard::begin(&dir, &data).unwrap();
        // The cluster directory itself may be the older copy: the data is whole then.
        let older = fs::read(dir.path().join(GUARD_FILE)).unwrap();
        RollbackGuard::begin(&dir, &data).unwrap();
        fs::write(dir.path().join(GUARD_FILE), older).unwrap();
        RollbackGuard::begin(&dir, &data).unwrap();
        // A disk that was lost is another matter.
        fs::remove_file(data.join(STARTED_FILE)).unwrap();
        RollbackGuard::begin(&dir, &data).unwrap();
    }

    fn copy_of(text: &[u8]) -> Uuid {
        String::from_utf8_lossy(text).trim().parse().unwrap()
    }

    #[test]
    fn only_a_controller_that_never_had_a_cluster_may_bootstrap() {
        let temp = tempfile::tempdir().unwrap();
        let dir = ClusterDir::new(temp.path());
        let mut fresh = RollbackGuard::read(&dir).unwrap();
        assert!(fresh.may_bootstrap(true) && fresh.may_bootstrap(false));
        fresh.record_membership(&dir).unwrap();
        let after = RollbackGuard::read(&dir).unwrap();
        assert!(!after.may_bootstrap(true) && !after.may_bootstrap(false));
        RollbackGuard::record_joined(&dir).unwrap();
        let joined = RollbackGuard::read(&dir).unwrap();
        // With peers it may have the lowest id, and they report whether they have state.
        assert!(!joined.may_bootstrap(true) && joined.may_bootstrap(false));
    }
}
