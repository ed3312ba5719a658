//! Selects the backups that a schedule's retention policy no longer keeps.
//!
//! The policy does not depend on the current time: backups expire only because newer ones are verified. Only verified backups count
//! towards a rule. An unverified backup is kept as long as a rule would select it if it were verified, because a restore of the
//! control plane makes all backups unverified until they have been read again.

use rempart_api::Timestamp;
use rempart_api::backup::ScheduleSpec;

use super::zone::LocalZone;

/// A rule that keeps one backup for each of a number of periods.
struct PeriodRule {
    remaining: u32,
    /// The oldest period that has a backup so far.
    last_period: i64,
}

/// Returns the positions of the expired backups in `history`, which has the creation time of each backup and whether it is verified,
/// newest first.
pub(super) fn expired(
    spec: &ScheduleSpec,
    zone: &LocalZone,
    history: impl Iterator<Item = (Timestamp, bool)>,
) -> Vec<usize> {
    let mut recent = spec.keep;
    let mut rules = [spec.keep_daily, spec.keep_weekly, spec.keep_monthly]
        .map(|count| PeriodRule { remaining: count.unwrap_or(0), last_period: i64::MAX });
    let mut expired = Vec::new();
    for (position, (created_at, is_verified)) in history.enumerate() {
        let mut is_kept = recent > 0;
        recent = recent.saturating_sub(is_verified.into());
        for (rule, period) in rules.iter_mut().zip(zone.periods(created_at)) {
            if rule.remaining > 0 && period < rule.last_period {
                is_kept = true;
                if is_verified {
                    *rule = PeriodRule { remaining: rule.remaining - 1, last_period: period };
                }
            }
        }
        if !is_kept {
            expired.push(position);
        }
    }
    expired
}
