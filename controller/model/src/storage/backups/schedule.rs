//! Evaluates backup schedules: which backups are due, and which have expired.
//!
//! Everything follows from a schedule's spec, its grace period and the backups that exist. Nothing here runs in
//! `apply`, because local times depend on the time zone database of the release.

mod cadence;
mod outlook;
mod overdue;
mod refusals;
mod retention;
mod sources;
#[cfg(test)]
mod tests;
mod zone;

use std::collections::BTreeMap;

use rempart_api::backup::{BackupSpec, ScheduleSpec};
use rempart_api::{Kind, Reference, Timestamp, Urn};

use crate::core::command::PutCommand;
use crate::core::object::{BackupDetail, Object};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use cadence::Cadence;
pub(crate) use outlook::Outlook;
pub(crate) use overdue::overdue_volumes;
pub use overdue::volumes_without_backup;
pub use refusals::schedule_reports;
pub use sources::select_default_sources;
use sources::{SeriesIndex, instances, volumes};
use zone::LocalZone;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
/// Maximum number of characters of a source's name in a backup's name. Leaves space for the time and a counter.
const MAX_NAME_PART: usize = 100;

/// An action that a schedule requires.
#[derive(Debug, Clone, PartialEq)]
pub enum ScheduledAction {
    /// A new backup.
    Create(Urn, BackupSpec),
    /// Delete a backup: it has expired, or it blocks the next one.
    Delete(Urn),
}

/// Refuses a schedule whose time zone does not exist. Runs at admission only. The zone that the schedule already has is exempt.
///
/// # Errors
/// Names the zone, and the most similar one that exists.
pub fn check_time_zone(state: &State, put: &PutCommand) -> Result<(), Refusal> {
    let Spec::BackupSchedule(spec) = &put.spec else { return Ok(()) };
    let Some(name) = spec.time_zone.as_deref() else { return Ok(()) };
    let is_unchanged =
        |old: &Spec| matches!(old, Spec::BackupSchedule(old) if old.time_zone == spec.time_zone);
    if zone::exists(name) || state.get(&put.urn).is_some_and(|old| is_unchanged(&old.spec)) {
        return Ok(());
    }
    let name: String = name.chars().take(64).collect();
    let why = match zone::suggest(&name) {
        Some(similar) => message!(
            "schedule.time-zone-misspelt",
            "time zone {name:?} does not exist; did you mean {similar:?}?"
        ),
        None => message!(
            "schedule.time-zone-unknown",
            "time zone {name:?} does not exist; use an IANA name, such as Europe/Paris"
        ),
    };
    Err(Refusal::invalid_at("/spec/timeZone", why))
}

/// Returns the actions that all schedules require at `now`. While a schedule's backup of a volume or instance is in progress, it
/// starts no other of that source.
pub fn scheduled(state: &State, now: Timestamp) -> Vec<ScheduledAction> {
    let schedules: Vec<_> = state
        .of_kind(Kind::BackupSchedule)
        .filter(|schedule| !schedule.is_deleting() && !state.is_suspended(schedule.urn.tenant()))
        .collect();
    let mut actions = Vec::new();
    for of_workspace in schedules.chunk_by(|one, other| {
        (one.urn.tenant(), one.urn.workspace()) == (other.urn.tenant(), other.urn.workspace())
    }) {
        let mut names = BackupNames::default();
        for schedule in of_workspace {
            evaluate(state, schedule, &mut names, now, &mut actions);
        }
    }
    actions
}

/// Appends the actions that one schedule requires.
fn evaluate(
    state: &State,
    schedule: &Object,
    names: &mut BackupNames,
    now: Timestamp,
    actions: &mut Vec<ScheduledAction>,
) {
    let Spec::BackupSchedule(spec) = &schedule.spec else { return };
    let (index, zone) = (SeriesIndex::new(state, schedule), LocalZone::of(spec));
    let cadence = Cadence::new(spec, &zone, schedule.created_at);
    for source in volumes(state, schedule, spec).chain(instances(state, schedule, spec)) {
        let series = index.series(schedule, source);
        let newest = series.first();
        if now >= cadence.due_at(source.created_at, newest.map(|(backup, _)| backup.created_at)) {
            match newest.filter(|(_, detail)| !detail.is_stored()) {
                None => {
                    let urn = names.allocate(state, source, zone.wall_clock(now));
                    actions.push(ScheduledAction::Create(urn, backup_spec(schedule, spec, source)));
                }
                Some((stuck, detail)) if is_outdated(state, stuck, detail, spec) => {
                    actions.push(ScheduledAction::Delete(stuck.urn.clone()));
                }
                Some(_) => {}
            }
        }
        let expired = expired_backups(spec, &zone, &series).into_iter();
        let due = expired.filter(|backup| outlook::grace_end(schedule, backup).is_none_or(|end| now >= end));
        actions.extend(due.map(|backup| ScheduledAction::Delete(backup.urn.clone())));
    }
}

/// Returns the backups of a series that the retention does not keep, regardless of any grace period.
fn expired_backups<'a>(
    spec: &ScheduleSpec,
    zone: &LocalZone,
    series: &[(&'a Object, &BackupDetail)],
) -> Vec<&'a Object> {
    let history = series
        .iter()
        .map(|(backup, detail)| (backup.created_at, detail.is_verified() && !backup.may_lack_changes()));
    retention::expired(spec, zone, history).into_iter().map(|position| series[position].0).collect()
}

/// Returns whether a new backup would be made differently from this unfinished one, which may never complete.
fn is_outdated(state: &State, backup: &Object, detail: &BackupDetail, schedule: &ScheduleSpec) -> bool {
    let Spec::Backup(spec) = &backup.spec else { return false };
    state.get(&detail.target_urn()).is_none()
        // An instance outlives its volumes, for example when it is rebuilt.
        || detail.disks().any(|disk| state.by_uid(disk.volume_uid).is_none())
        || detail.failure.as_ref().is_some_and(|failure| failure.reason == super::VOLUME_GROWN)
        || (spec.quiesce, &spec.target, &spec.bucket_ref)
            != (schedule.quiesce, &schedule.target, &schedule.bucket_ref)
}

fn backup_spec(schedule: &Object, spec: &ScheduleSpec, source: &Object) -> BackupSpec {
    let source_ref = |kind| (source.urn.kind() == kind).then(|| Reference::to_urn(&source.urn));
    BackupSpec {
        block_storage_ref: source_ref(Kind::BlockStorage),
        instance_ref: source_ref(Kind::Instance),
        quiesce: spec.quiesce,
        target: spec.target.clone(),
        bucket_ref: spec.bucket_ref.clone(),
        schedule: Some(schedule.urn.name().to_owned()),
    }
}

/// The names given out in one evaluation of a workspace, each with its last counter.
#[derive(Default)]
struct BackupNames(BTreeMap<String, u32>);

impl BackupNames {
    /// Returns a free name such as `db-2026-12-23-0230`, or `db-2026-12-23-0230-2` if that is taken: two schedules can run at the same
    /// time, and an instance and a volume can have the same name.
    fn allocate(&mut self, state: &State, source: &Object, wall_clock: i64) -> Urn {
        let time = Timestamp::from_unix_ms(wall_clock).to_string();
        let time: String = time.chars().take(16).filter(|digit| *digit != ':').collect();
        let name: String = source.urn.name().chars().take(MAX_NAME_PART).collect();
        let name = format!("{}-{}", name.trim_end_matches(['-', '.']), time.replace('T', "-"));
        let counter = self.0.entry(name.clone()).or_default();
        loop {
            *counter += 1;
            let suffix = if *counter == 1 { String::new() } else { format!("-{counter}") };
            let urn = source.urn.sibling(Kind::Backup, &format!("{name}{suffix}"));
            if state.get(&urn).is_none() {
                return urn;
            }
        }
    }
}
