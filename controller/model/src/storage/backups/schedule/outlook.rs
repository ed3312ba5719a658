//! Tells users what a schedule will do: its next run, and the backups that its retention no longer keeps.

use std::collections::BTreeSet;

use rempart_api::workflow::{Change, ChangeAction};
use rempart_api::{Timestamp, Urn};

use super::cadence::Cadence;
use super::sources::{SeriesIndex, instances, volumes};
use super::zone::LocalZone;
use super::{DAY_MS, expired_backups};
use crate::core::object::Object;
use crate::core::planner::Planner;
use crate::core::spec::Spec;
use crate::core::state::State;

/// Length of the grace period. It outlasts a weekend and a weekly review.
pub(crate) const GRACE_DAYS: i64 = 7;

/// Returns the end of a backup's grace period, if it predates a shortening of its schedule's retention.
pub(super) fn grace_end(schedule: &Object, backup: &Object) -> Option<Timestamp> {
    let shortened_at = schedule.detail.schedule()?.shortened_at?;
    (backup.created_at <= shortened_at)
        .then(|| Timestamp::from_unix_ms(shortened_at.unix_ms() + GRACE_DAYS * DAY_MS))
}

/// The upcoming actions of a schedule.
#[derive(Default)]
pub(crate) struct Outlook<'a> {
    /// The time at which its next backup is due; `None` if it has no source with data.
    pub(crate) next_run: Option<Timestamp>,
    /// The backups that its retention does not keep.
    pub(crate) released: BTreeSet<&'a Urn>,
    /// The end of the grace period, if that holds any of them back.
    pub(crate) grace_end: Option<Timestamp>,
}

impl<'a> Outlook<'a> {
    /// Evaluates `schedule`. The result is empty for any other kind.
    pub(crate) fn of(state: &'a State, schedule: &Object) -> Outlook<'a> {
        let mut outlook = Outlook::default();
        let Spec::BackupSchedule(spec) = &schedule.spec else { return outlook };
        let (index, zone) = (SeriesIndex::new(state, schedule), LocalZone::of(spec));
        let cadence = Cadence::new(spec, &zone, schedule.created_at);
        for source in volumes(state, schedule, spec).chain(instances(state, schedule, spec)) {
            let series = index.series(schedule, source);
            let due = cadence.due_at(source.created_at, series.first().map(|(newest, _)| newest.created_at));
            let due = due.max(source.created_at).max(schedule.created_at);
            outlook.next_run = Some(outlook.next_run.map_or(due, |earlier| earlier.min(due)));
            for backup in expired_backups(spec, &zone, &series) {
                outlook.released.insert(&backup.urn);
                outlook.grace_end =
                    outlook.grace_end.or(grace_end(schedule, backup).filter(|end| *end > state.core().clock));
            }
        }
        outlook
    }
}

impl Planner<'_> {
    /// Lists the backups that a schedule keeps now, but not in the state `after` its update.
    pub(crate) fn note_released_backups(&mut self, schedule: &Urn, after: &State) {
        let Some((old, new)) = self.state.get(schedule).zip(after.get(schedule)) else { return };
        let (old, new) = (Outlook::of(&self.state, old), Outlook::of(after, new));
        let released = new.released.difference(&old.released);
        let listed = self.changes.len();
        self.changes
            .extend(released.map(|backup| Change::new(ChangeAction::Delete, (*backup).clone(), None)));
        if self.changes.len() > listed && new.grace_end.is_some() {
            self.warn(message!(
                "schedule.releases-backups",
                "the backups that {schedule} releases are deleted in {GRACE_DAYS} days, unless you extend its retention again"
            ));
        }
    }
}
