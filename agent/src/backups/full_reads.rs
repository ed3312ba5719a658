//! Decides which backups read their whole volume, in order to check the tracking of its changes.
//!
//! Time is divided into periods, and a backup is due if its base is from another one. That needs no record of the last check.

use rempart_backup_repository::Lineage;
use uuid::Uuid;

const DAY_MS: i64 = 24 * 3_600_000;

/// Returns whether a backup is the first of its volume in a period of `days`. With 0, every backup is.
pub(super) fn is_due(lineage: Lineage, volume: Uuid, days: u16) -> bool {
    // The end of a uid is random. It shifts the periods, so that a host does not read all its volumes in the same night.
    let shift = i64::try_from(volume.as_u64_pair().1 % (1 << 48)).unwrap_or(0);
    let period = |unix_ms: i64| unix_ms.saturating_add(shift) / (i64::from(days) * DAY_MS);
    days == 0
        || lineage
            .base
            .is_none_or(|base| period(base.started_unix_ms) != period(lineage.generation.started_unix_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rempart_backup_repository::Generation;

    #[test]
    fn one_nightly_backup_in_each_period_is_due_on_a_day_that_depends_on_the_volume() {
        let on = |day| Generation { started_unix_ms: day * DAY_MS, backup: Uuid::nil() };
        let due = |volume, days| -> Vec<i64> {
            let nightly = |day| Lineage { generation: on(day), base: Some(on(day - 1)) };
            (1..=60).filter(|day| is_due(nightly(*day), Uuid::from_u128(volume), days)).collect()
        };
        assert_eq!((due(0, 30), due(1 << 30, 30), due(0, 0).len()), (vec![30, 60], vec![18, 48], 60));
    }
}
