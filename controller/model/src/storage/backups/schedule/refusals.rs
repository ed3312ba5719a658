//! Records the due backups that were refused in their schedule, because no backup exists that could show the cause.

use std::collections::BTreeMap;

use rempart_api::backup::BackupSpec;
use rempart_api::{ErrorCode, Kind, Timestamp, Urn};

use super::HOUR_MS;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::ScheduleCommand;
use crate::core::object::{Detail, RefusedBackups, ScheduleDetail};
use crate::core::refusal::{MAX_LISTED, Refusal};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// Returns a command for each schedule whose record differs from `refusals`, which are those of one evaluation of all schedules.
pub fn schedule_reports(
    state: &State,
    refusals: &[(Urn, BackupSpec, Refusal)],
    now: Timestamp,
) -> Vec<ScheduleCommand> {
    if state.core.version < ClusterVersion::WITH_WORKSPACE_SCHEDULES || state.read_only().is_some() {
        return Vec::new();
    }
    let mut by_schedule = BTreeMap::<Urn, RefusedBackups>::new();
    for (backup, spec, refusal) in refusals {
        let Some(schedule) = &spec.schedule else { continue };
        // Most other refusals end by themselves, for example with a rebuild.
        let is_lasting = matches!(refusal.code, Some(ErrorCode::QuotaExceeded | ErrorCode::BudgetExceeded));
        let alert_at = Timestamp::from_unix_ms(now.unix_ms() + if is_lasting { 0 } else { HOUR_MS });
        let refused =
            by_schedule.entry(backup.sibling(Kind::BackupSchedule, schedule)).or_insert_with(|| {
                RefusedBackups { sources: Vec::new(), reason: refusal.detail.as_str().to_owned(), alert_at }
            });
        refused.alert_at = refused.alert_at.min(alert_at);
        let source = spec.instance_ref.as_ref().or(spec.block_storage_ref.as_ref());
        if refused.sources.len() <= MAX_LISTED {
            refused
                .sources
                .extend(source.and_then(|source| source.resource.rsplit('/').next()).map(str::to_owned));
        }
    }
    let mut commands = Vec::new();
    for schedule in state.of_kind(Kind::BackupSchedule) {
        let recorded = schedule.detail.schedule().and_then(|detail| detail.refused.as_ref());
        let mut refused = by_schedule.remove(&schedule.urn);
        if let (Some(refused), Some(recorded)) = (&mut refused, recorded) {
            refused.alert_at = refused.alert_at.min(recorded.alert_at);
        }
        if refused.as_ref() != recorded {
            commands.push(ScheduleCommand { schedule: schedule.uid, refused });
        }
    }
    commands
}

impl Tx {
    pub(crate) fn record_refused_backups(&mut self, command: &ScheduleCommand) -> Outcome {
        self.change_object(command.schedule, |_, schedule| {
            let shortened_at = schedule.detail.schedule().and_then(|detail| detail.shortened_at);
            let refused = command.refused.clone();
            schedule.detail = Detail::BackupSchedule(Box::new(ScheduleDetail { shortened_at, refused }));
        });
        Ok(Answer::Done)
    }
}
