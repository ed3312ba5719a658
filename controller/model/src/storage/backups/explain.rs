//! The explanations of backups, backup targets and schedules.

use rempart_api::Kind;
use rempart_api::backup::ScheduleSpec;

use super::schedule::{Outlook, overdue_volumes};
use super::tracking::untracked_changes_message;
use super::{BackupTask, backup_task};
use crate::core::explanation::{Explanation, RETRY_SUFFIX, explain_failure, explain_host_problem};
use crate::core::message::Message;
use crate::core::object::{BackupDetail, Detail, Object};
use crate::core::refusal::list_names;
use crate::core::state::State;

const LEAVE_FILES: Message =
    message!("backup.keep-files", "To leave the backup's files in place, delete the backup bucket.");

pub(crate) fn explain(state: &State, object: &Object, backup: &BackupDetail) -> Option<Explanation> {
    let task = backup_task(state, object);
    let volume = state.by_uid(backup.first.volume_uid).and_then(|volume| volume.placement());
    let host = volume.map_or("", |placement| &*placement.host);
    let has_target = state.get(&backup.target_urn()).is_some();
    if let Some(failure) = backup.failure.as_ref().filter(|_| has_target) {
        let can_be_left = object.is_deleting() && backup.bucket.is_some();
        return Some(explain_failure(host, failure, if can_be_left { LEAVE_FILES } else { RETRY_SUFFIX }));
    }
    let (reason, message) = match task {
        _ if !has_target && !object.is_deleting() => (
            "TargetGone",
            message!(
                "backup.target-deleted",
                "The backup target or bucket was deleted. The backup cannot be used until it is recreated."
            ),
        ),
        _ if backup.broken && !object.is_deleting() => (
            "BackupDamaged",
            message!(
                "backup.damaged",
                "Parts of this backup are missing or corrupt in the backup repository. Create another backup now: it uploads the \
             data that it shares with this one again."
            ),
        ),
        _ if object.may_lack_changes() => ("UntrackedChanges", untracked_changes_message()),
        _ if backup.disks().any(|disk| disk.lacks_tpm_state) && !object.is_deleting() => (
            "TpmStateLost",
            message!(
                "backup.lacks-tpm",
                "The TPM's state was missing or damaged, so this backup has only the disks. Keep an earlier backup, or launch this one \
                 with --new-tpm."
            ),
        ),
        Some((BackupTask::Check, _)) => (
            "BeingVerified",
            message!(
                "backup.verifying",
                "The backup is stored and is being read back to verify its integrity."
            ),
        ),
        Some((BackupTask::Store, _)) => (
            "BeingStored",
            message!("backup.copying", "The volume's data is being copied; the guest keeps running."),
        ),
        _ if object.is_deleting() => (
            "Removing",
            message!("backup.removing", "The backup is being deleted from the backup repository."),
        ),
        _ if backup.is_stored() => return None,
        _ if backup.kept.is_empty() => (
            "VolumeGone",
            message!(
                "backup.volume-gone",
                "The volume was deleted before it was copied. This backup cannot be completed; delete it."
            ),
        ),
        _ => (
            "BeingTaken",
            message!(
                "backup.snapshotting",
                "A snapshot of the volume is being taken; the guest keeps running."
            ),
        ),
    };
    let problem = if backup.is_stored() { None } else { explain_host_problem(state, host) };
    problem.or_else(|| {
        let more = message!(
            "backup.location",
            "{message} Target {}, volume {} on host {host:?}.",
            backup.target,
            backup.first.volume_uid
        );
        Some(Explanation::new(reason, message, more))
    })
}

/// Explains a target or bucket that is untested, failing, or holds backups without a resource.
pub(crate) fn explain_target(object: &Object) -> Option<Explanation> {
    let Detail::BackupTarget(target) = &object.detail else { return None };
    if let Some(failure) = &target.failure {
        let operator = format!("{} {}", failure.message, failure.detail);
        return Some(Explanation::new(&failure.reason, &*failure.message, operator.trim_end()));
    }
    let (reason, message) = match target.unlisted {
        _ if !target.probed => {
            ("NotProbed", message!("backup.target-untested", "No host has tested this backup target yet."))
        }
        Some(count @ 1..) => (
            "UnlistedBackups",
            message!(
                "backup.unknown-backups",
                "This target contains {count} backups of workspaces or volumes that are unknown to the restored installation. \
                 They are kept; use rempart-restore to list and restore them."
            ),
        ),
        _ => return None,
    };
    Some(Explanation::shared(reason, message))
}

/// Explains a schedule whose backups are refused, whose volumes lack a recent backup, or that lists a source that does not exist.
pub(crate) fn explain_schedule(state: &State, object: &Object, spec: &ScheduleSpec) -> Option<Explanation> {
    if let Some(refused) = object.detail.schedule().and_then(|detail| detail.refused.as_ref()) {
        let sources = list_names(refused.sources.iter().cloned());
        let message = message!(
            "schedule.backup-refused",
            "The due backup of {sources} was refused: {}. The schedule tries again every minute.",
            refused.reason
        );
        return Some(Explanation::shared("BackupRefused", message));
    }
    let behind = overdue_volumes(state, object, spec);
    let Some(first) = behind.first() else {
        return explain_grace_period(state, object).or_else(|| explain_missing_source(state, object));
    };
    let more =
        if behind.len() > 1 { format!(" and {} more volumes", behind.len() - 1) } else { String::new() };
    let message = message!(
        "backup.schedule-overdue",
        "No verified backup of {first}{more} within the last two intervals of {} hours. Check the status of the backups.",
        spec.every_hours
    );
    Some(Explanation::shared("BackupsMissing", message))
}

fn explain_grace_period(state: &State, schedule: &Object) -> Option<Explanation> {
    // The outlook reads all of the schedule's backups, and most schedules were never shortened.
    schedule.detail.schedule()?.shortened_at?;
    let outlook = Outlook::of(state, schedule);
    let day: String = outlook.grace_end?.to_string().chars().take(10).collect();
    let names = list_names(outlook.released.iter().map(|backup| backup.name().to_owned()));
    let message = message!(
        "schedule.retention-shortened",
        "The retention was shortened. Unless you extend it again, these backups are deleted on {day} (UTC): {names}."
    );
    Some(Explanation::shared("RetentionShortened", message))
}

fn explain_missing_source(state: &State, schedule: &Object) -> Option<Explanation> {
    let mut sources =
        state.targets(schedule, Kind::Instance).chain(state.targets(schedule, Kind::BlockStorage));
    let missing = sources.find(|source| state.get(source).is_none())?;
    let message = message!(
        "backup.schedule-source-missing",
        "The schedule lists {missing}, which does not exist. Replace or remove that entry."
    );
    Some(Explanation::shared("SourceMissing", message))
}
