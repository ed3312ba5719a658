//! Selects the next task that a host must run for each backup.

pub(crate) mod apply;
pub(crate) mod explain;
mod generations;
pub(crate) mod lineage;
mod rules;
mod schedule;
mod settings;
mod target_reports;
pub(crate) mod targets;
mod tracking;

use std::collections::BTreeSet;

use rempart_api::{Kind, Urn};
use uuid::Uuid;

use crate::core::object::{BackupDetail, Detail, Object};
use crate::core::state::State;
pub(crate) use lineage::choose_base;
pub(crate) use schedule::{Outlook, overdue_volumes};
pub use schedule::{
    ScheduledAction, check_time_zone, schedule_reports, scheduled, select_default_sources,
    volumes_without_backup,
};

/// Failure reason for a backup that cannot be stored in format 1 because its volume has grown.
const VOLUME_GROWN: &str = "VolumeGrown";

/// A backup is read completely when one of its chunks was last read this long ago: a week.
const VERIFY_INTERVAL_MS: i64 = 7 * 24 * 3_600_000;

/// The next task for a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupTask {
    /// Copy the snapshot of its volume to the target.
    Store,
    /// Read the whole backup and verify its integrity.
    Check,
    /// Remove it from the target.
    Remove,
}

/// Returns the next task for a backup, if any, and the host that must run it. If no host is named, any host may.
pub fn backup_task<'a>(state: &'a State, object: &'a Object) -> Option<(BackupTask, Option<&'a str>)> {
    let Detail::Backup(detail) = &object.detail else { return None };
    let task = next(state, object, detail)?;
    let has_target = state.get(&detail.target_urn()).is_some();
    let volume = state.by_uid(detail.first.volume_uid).and_then(|volume| volume.placement());
    let host = volume.map(|placement| &*placement.host);
    if task == BackupTask::Store {
        // Only the volume's host has the snapshot.
        return host.filter(|_| has_target).map(|host| (task, Some(host)));
    }
    let is_reachable = |host: &&str| {
        let host = state.get(&Urn::global(Kind::Host, host));
        host.is_some_and(|host| matches!(&host.detail, Detail::Host(host) if host.reachable))
    };
    has_target.then(|| (task, host.filter(is_reachable)))
}

fn next(state: &State, object: &Object, detail: &BackupDetail) -> Option<BackupTask> {
    let has_snapshot = detail.taken_at.is_some() && !detail.kept.is_empty();
    match (object.is_deleting(), detail.is_stored()) {
        (true, _) => (detail.kept.is_empty() && !detail.removed).then_some(BackupTask::Remove),
        (false, false) => has_snapshot.then_some(BackupTask::Store),
        (false, true) => is_unchecked(state, detail).then_some(BackupTask::Check),
    }
}

fn is_unchecked(state: &State, detail: &BackupDetail) -> bool {
    !detail.broken
        && detail
            .oldest_read()
            .is_none_or(|at| state.core().clock.unix_ms() - at.unix_ms() >= VERIFY_INTERVAL_MS)
}

/// Returns the backups whose last verification is too old. Scans all backups.
pub fn backups_to_reverify(state: &State) -> Vec<Uuid> {
    let is_due = |detail: &Detail| matches!(detail, Detail::Backup(detail) if detail.is_verified() && is_unchecked(state, detail));
    state.of_kind(Kind::Backup).filter(|backup| is_due(&backup.detail)).map(|backup| backup.uid).collect()
}

/// Returns the backups in the workspace of `urn` that contain any of `volumes`, in the order of their names.
pub fn backups_of<'a>(
    state: &'a State,
    urn: &Urn,
    volumes: &[Uuid],
) -> impl Iterator<Item = (&'a Object, &'a BackupDetail)> + use<'a> {
    let all = volumes.iter().flat_map(|volume| state.lookups.backups_by_volume.get(*volume));
    let own = all.filter(|backup| (backup.tenant(), backup.workspace()) == (urn.tenant(), urn.workspace()));
    state.named(BTreeSet::from_iter(own).into_iter()).filter_map(with_detail)
}

fn with_detail(backup: &Object) -> Option<(&Object, &BackupDetail)> {
    if let Detail::Backup(detail) = &backup.detail { Some((backup, detail)) } else { None }
}

#[cfg(test)]
mod tests;
