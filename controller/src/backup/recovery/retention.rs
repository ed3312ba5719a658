//! Deletes old backups of the control plane from a target, and the image files that only they refer to.
//!
//! Invariants: a cluster deletes the backups of another incarnation only once they are older than all days that it keeps of its own.
//! So a restore of the wrong backup can be corrected, and a trial restore never deletes the backups of the real cluster. A file stays
//! while any manifest names it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::layout::{ClusterBackups, TargetError, stored_name};
use crate::pki::Sealer;

/// The number of days whose last backup is kept. Days without a backup do not count.
const KEPT_DAYS: usize = 14;
/// The number of newest backups that are kept, whatever their days.
const KEPT_NEWEST: usize = 5;
const DAY_LENGTH: usize = "2027-01-05".len();

/// A directory of a backup.
pub(crate) struct StateDirectory {
    pub(crate) name: String,
    /// The backup's last log entry; `None` without a valid manifest.
    pub(crate) index: Option<u64>,
}

/// Applies the retention. `incarnation` is that of this cluster, which must not be storing a backup in this target.
pub(crate) async fn prune(
    backups: &ClusterBackups,
    sealer: &Sealer,
    incarnation: u64,
) -> Result<(), TargetError> {
    // A manifest is stored before its files. Listing in the opposite order finds the manifest of every listed file.
    let mut unused = BTreeSet::from_iter(backups.files.directories(&backups.files_directory()).await?);
    let mut directories = Vec::new();
    let mut files = Vec::new();
    for name in backups.files.directories(&backups.states_directory()).await? {
        let manifest = match backups.manifest(&name).await {
            Ok(manifest) => Some(manifest),
            Err(TargetError::Missing(_) | TargetError::Damaged(_)) => None,
            Err(error) => return Err(error),
        };
        directories
            .push(StateDirectory { name, index: manifest.as_ref().map(|found| found.header.applied_index) });
        files.push(manifest.map(|found| found.files).unwrap_or_default());
    }
    let expired = expired(&directories, incarnation);
    for (directory, files) in directories.iter().zip(files) {
        if expired.contains(directory.name.as_str()) {
            backups.delete_directory(&backups.state_directory(&directory.name)).await?;
            continue;
        }
        for file_name in files.keys() {
            unused.remove(&stored_name(sealer, file_name));
        }
    }
    for name in unused {
        backups.delete_directory(&format!("{}/{name}", backups.files_directory())).await?;
    }
    Ok(())
}

/// Returns the names of the directories to delete.
pub(crate) fn expired(directories: &[StateDirectory], incarnation: u64) -> BTreeSet<&str> {
    let suffix = format!("_{incarnation}");
    let (mut own, others): (Vec<_>, Vec<_>) =
        directories.iter().partition(|directory| directory.name.ends_with(&suffix));
    // The log orders the backups even if a clock was wrong.
    own.sort_by_key(|directory| Reverse((directory.index, &directory.name)));
    let mut days = BTreeSet::new();
    let mut expired = BTreeSet::new();
    for (position, directory) in own.into_iter().enumerate() {
        let day = directory.name.get(..DAY_LENGTH).unwrap_or_default();
        let is_complete = directory.index.is_some();
        let is_last_of_its_day = is_complete && days.len() < KEPT_DAYS && days.insert(day);
        let is_among_the_newest = is_complete && position < KEPT_NEWEST;
        if !is_last_of_its_day && !is_among_the_newest {
            expired.insert(directory.name.as_str());
        }
    }
    if days.len() == KEPT_DAYS
        && let Some(first_day) = days.first()
    {
        expired
            .extend(others.iter().map(|directory| directory.name.as_str()).filter(|name| name < first_day));
    }
    expired
}
