//! Fair ordering of the backups that a host could work on. A hanging target blocks a worker for minutes, so it must not be retried
//! before all others have had their turn.

use std::collections::BTreeMap;

use rempart_api::Timestamp;
use rempart_model::BackupTask;
use tokio::time::Instant;
use uuid::Uuid;

/// The time of each backup's last failure.
#[derive(Clone, Default)]
pub(super) struct FailureTimes(BTreeMap<Uuid, Instant>);

impl FailureTimes {
    pub(super) fn record_failure(&mut self, backup: Uuid, at: Instant) {
        self.0.insert(backup, at);
    }

    /// Forgets the backups that are not `failing` any more.
    pub(super) fn retain(&mut self, failing: impl Fn(Uuid) -> bool) {
        self.0.retain(|backup, _| failing(*backup));
    }

    /// Returns a sort key, lowest first: backups that have not failed; among those, probes (no task), then backups that are only on
    /// their volume's disk; then the longest waiting.
    pub(super) fn rank(&self, backup: Uuid, task: Option<BackupTask>, since: Timestamp) -> impl Ord + use<> {
        let urgency = match task {
            None => 0,
            Some(BackupTask::Store) => 1,
            Some(BackupTask::Remove) => 2,
            Some(BackupTask::Check) => 3,
        };
        (self.0.get(&backup).copied(), urgency, since)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn failing_backups_do_not_starve_others() {
        let (mut turns, start) = (FailureTimes::default(), Instant::now());
        let tasks = [BackupTask::Store, BackupTask::Store, BackupTask::Check];
        let order = [0, 1, 2, 3, 4, 5].map(|minute| {
            let all = (0u8..).zip(tasks);
            let rank = |(at, task): &(u8, BackupTask)| {
                turns.rank(Uuid::from_u128((*at).into()), Some(*task), Timestamp::from_unix_ms((*at).into()))
            };
            let (next, _) = all.min_by_key(rank).unwrap();
            turns.record_failure(Uuid::from_u128(next.into()), start + Duration::from_secs(60 * minute));
            next
        });
        assert_eq!(order, [0, 1, 2, 0, 1, 2]);
    }
}
