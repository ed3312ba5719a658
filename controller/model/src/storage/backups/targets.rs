//! Work on backup targets and buckets themselves: probing them, and reconciling them with a restored control plane.

use rempart_api::backup::BackupTargetSpec;
use rempart_api::{Kind, Phase, Timestamp, Urn};
use uuid::Uuid;

use super::with_detail;
use crate::core::command::backups::FoundBackup;
use crate::core::object::{BackupDetail, Detail, Object, TargetDetail};
use crate::core::spec::Spec;
use crate::core::state::State;

impl State {
    /// Returns the operators' backup targets that are not being deleted.
    pub fn backup_targets(&self) -> impl Iterator<Item = (&Object, &BackupTargetSpec)> {
        self.of_kind(Kind::BackupTarget).filter_map(|target| match &target.spec {
            Spec::BackupTarget(spec) if !target.is_deleting() => Some((&**target, &**spec)),
            _ => None,
        })
    }
}

/// Returns whether a target or bucket is new, changed or failing.
pub fn needs_probe(target: &Object) -> bool {
    let is_sound =
        matches!(&target.detail, Detail::BackupTarget(detail) if detail.probed && detail.failure.is_none());
    !target.is_deleting() && !is_sound
}

/// Returns whether the probe of a target also has to search it for backups that the cluster does not know.
pub fn needs_scan(state: &State, target: &Object) -> bool {
    let is_scanned = matches!(&target.detail, Detail::BackupTarget(detail) if detail.unlisted.is_some());
    state.core().restored.is_some() && !is_scanned
}

/// Returns whether a backup in a target predates the restore of the control plane, and has no resource.
pub fn is_forgotten(state: &State, found: &FoundBackup) -> bool {
    let created_at = found.generation.map_or(found.taken_at, |generation| generation.started_at);
    if state.core().restored.as_ref().is_none_or(|restored| created_at >= restored.restored_at) {
        return false;
    }
    let is_it = |backup: &BackupDetail| match found.generation {
        Some(generation) => backup.generation == Some(generation) || backup.abandoned.contains(&generation),
        None => {
            backup.is_stored()
                && backup.taken_at == Some(found.taken_at)
                && found.sizes_gb.keys().any(|uid| backup.contains_volume(*uid))
        }
    };
    let Some(workspace) = workspace(state, found.workspace) else { return true };
    !state
        .collection(&backup_collection(workspace))
        .filter_map(|backup| with_detail(backup))
        .any(|(_, backup)| is_it(backup))
}

pub(crate) fn workspace(state: &State, uid: Uuid) -> Option<&Object> {
    state.by_uid(uid).map(|object| &**object).filter(|object| object.urn.kind() == Kind::Workspace)
}

/// Returns the URN of the collection of a workspace's backups.
pub(crate) fn backup_collection(workspace: &Object) -> Urn {
    Urn::in_workspace(Kind::Backup, workspace.urn.tenant(), workspace.urn.name(), "")
}

/// Discards a restored state's assumptions about the content of targets: backups were made and deleted since.
pub(crate) fn invalidate(object: &mut Object, now: Timestamp) {
    let is_deleting = object.is_deleting();
    match &mut object.detail {
        Detail::Volume(volume) => {
            if let Some(backups) = &mut volume.backups {
                backups.backed_up_at = None;
            }
        }
        Detail::BackupTarget(target) => {
            **target = TargetDetail { failure: target.failure.take(), ..Default::default() }
        }
        Detail::Backup(backup) if backup.is_stored() && !is_deleting => {
            (backup.verified_at, backup.oldest_read_at, backup.needs_scrub) = (None, None, true);
            // The deadline of the verification counts from here.
            object.status.enter(Phase::Active, now);
        }
        Detail::Backup(backup) if !is_deleting => {
            // Not abandoned: if the old generation was completed, it is listed as a backup of its own.
            if let Some(generation) = &mut backup.generation {
                *generation = generation.next(now);
                backup.disks_mut().for_each(|disk| disk.base = None);
            }
        }
        _ => {}
    }
}
