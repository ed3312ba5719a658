//! The lineage of backups of format 2: which chunks a backup may reuse, and which the garbage collector must keep.
//!
//! Invariant: the base of a backup that is being stored is itself stored and not deleted. The safety argument is in
//! `docs/design/backups.md`.

use rempart_api::{Timestamp, Urn};
use uuid::Uuid;

use super::backups_of;
use crate::core::object::{BackupDetail, BackupDisk, BackupGeneration, Detail};
use crate::core::state::State;

/// The generations of one volume, classified for the garbage collector.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GenerationRetention {
    /// Stored backups, whose indexes must be readable.
    pub live: Vec<BackupGeneration>,
    /// Generations that may lack an index in this target: being written, in doubt, or in another target.
    pub protected: Vec<BackupGeneration>,
    /// Generations of deleted backups and of abandoned attempts.
    pub garbage: Vec<BackupGeneration>,
    /// No generation that this state does not know will start earlier.
    pub horizon: Timestamp,
}

/// Classifies the generations of `volume` for a collection in the target of the backup `urn`.
pub fn retention(state: &State, urn: &Urn, backup: &BackupDetail, volume: Uuid) -> GenerationRetention {
    let (mut live, mut protected, mut doomed) = (Vec::new(), Vec::new(), Vec::new());
    for (object, other) in backups_of(state, urn, &[volume]) {
        doomed.extend(&other.abandoned);
        // Two targets may name one place, so those of other targets are protected too.
        let is_live = other.is_stored()
            && !other.broken
            && !other.needs_scrub
            && other.target_urn() == backup.target_urn();
        let class = match (object.is_deleting(), is_live) {
            (true, _) => &mut doomed,
            (false, true) => &mut live,
            (false, false) => &mut protected,
        };
        class.extend(other.generation);
    }
    GenerationRetention { live, protected, garbage: doomed, horizon: state.core().clock }
}

/// Returns the newest backup whose chunks a new backup of `volume` in `place` may reuse.
pub(crate) fn choose_base(state: &State, urn: &Urn, target: &Urn, volume: Uuid) -> Option<Uuid> {
    // The cluster may have deleted an older one before it was restored, and those deletes may still be in flight.
    let restored_at = state.core().restored.as_ref().map(|restored| restored.restored_at);
    let usable = backups_of(state, urn, &[volume]).filter(|(object, other)| {
        !object.is_deleting()
            && !other.broken
            && other.stored_generation().is_some_and(|generation| Some(generation.started_at) >= restored_at)
            && other.target_urn() == *target
    });
    usable.max_by_key(|(_, other)| other.generation).map(|(object, _)| object.uid)
}

/// Returns the backup whose chunks this disk's backup reuses, while that exists.
pub fn base_of<'a>(state: &'a State, disk: &BackupDisk) -> Option<&'a BackupDetail> {
    match &state.by_uid(disk.base?)?.detail {
        Detail::Backup(base) => Some(base),
        _ => None,
    }
}

/// Returns the oldest time at which an inherited chunk was verified, if reading only the backup's own chunks suffices to verify it.
pub fn inherited_verification(state: &State, backup: &BackupDetail) -> Option<Timestamp> {
    if backup.stored_generation().is_none()
        || backup.verified_at.is_some()
        || backup.broken
        || backup.needs_scrub
    {
        return None;
    }
    backup.disks().filter(|disk| disk.base.is_some()).try_fold(state.core().clock, |oldest, disk| {
        let base = base_of(state, disk).filter(|base| base.is_verified())?;
        Some(oldest.min(base.oldest_read()?))
    })
}
