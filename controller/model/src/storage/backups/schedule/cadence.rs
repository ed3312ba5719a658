//! Computes when a schedule's backups are due.
//!
//! With a time of day, runs lie on a fixed grid of wall-clock times, and the next one is the first after the newest backup. A late
//! backup therefore shifts no later run, and any number of missed runs is made up by one backup. Without a time of day, a backup is
//! due one interval after the previous one.

use rempart_api::Timestamp;
use rempart_api::backup::ScheduleSpec;

use super::zone::LocalZone;
use super::{DAY_MS, HOUR_MS};

/// Upper bound on the size of a daylight saving change.
const MAX_CLOCK_CHANGE_MS: i64 = 3 * HOUR_MS;
/// Number of grid points that covers a clock change in either direction at the shortest interval.
const CANDIDATES: i64 = 2 * MAX_CLOCK_CHANGE_MS / HOUR_MS + 2;

/// The times at which a schedule runs.
pub(super) struct Cadence<'a> {
    zone: &'a LocalZone,
    interval_ms: i64,
    /// Creation time of the schedule.
    start: Timestamp,
    /// Wall-clock time of a run, if the schedule has a time of day.
    anchor: Option<i64>,
}

impl<'a> Cadence<'a> {
    /// Returns the cadence of a schedule that was created at `start`. Intervals of several days count from its first run.
    pub(super) fn new(spec: &ScheduleSpec, zone: &'a LocalZone, start: Timestamp) -> Cadence<'a> {
        let anchor = spec
            .minute_of_day()
            .map(|minute| first_run_after(zone, i64::from(minute) * 60_000, DAY_MS, start).1);
        Cadence { zone, interval_ms: i64::from(spec.every_hours) * HOUR_MS, start, anchor }
    }

    /// Returns when the next backup of a source is due, given the creation times of the source and of its newest backup.
    pub(super) fn due_at(&self, source: Timestamp, newest: Option<Timestamp>) -> Timestamp {
        match (self.anchor, newest) {
            (None, None) => Timestamp::from_unix_ms(0),
            (None, Some(newest)) => self.run_after(newest),
            // A new source does not stay unprotected for several days.
            (Some(anchor), None) => {
                first_run_after(self.zone, anchor, self.interval_ms.min(DAY_MS), source.max(self.start)).0
            }
            (Some(_), Some(newest)) => self.run_after(newest.max(self.start)),
        }
    }

    /// Returns whether two intervals and two runs have passed since `last`. They differ when the clocks change.
    pub(super) fn is_overdue(&self, last: Timestamp, now: Timestamp) -> bool {
        let last = last.max(self.start);
        now.unix_ms() - last.unix_ms() > 2 * self.interval_ms && now > self.run_after(self.run_after(last))
    }

    fn run_after(&self, time: Timestamp) -> Timestamp {
        match self.anchor {
            Some(anchor) => first_run_after(self.zone, anchor, self.interval_ms, time).0,
            None => Timestamp::from_unix_ms(time.unix_ms() + self.interval_ms),
        }
    }
}

/// Returns the first point after `time` on the grid `anchor + n * step` of wall-clock times, with its wall-clock time.
fn first_run_after(zone: &LocalZone, anchor: i64, step: i64, time: Timestamp) -> (Timestamp, i64) {
    let wall_clock = zone.wall_clock(time);
    // A skipped time can still be ahead, and can resolve to a later moment than its successor.
    let first = (wall_clock - MAX_CLOCK_CHANGE_MS - anchor).div_euclid(step);
    let points = (first..=first + CANDIDATES).map(|n| anchor + n * step);
    let runs = points.map(|point| (zone.resolve(point), point)).filter(|(run, _)| *run > time);
    runs.min().unwrap_or((Timestamp::from_unix_ms(time.unix_ms() + step), wall_clock + step))
}
