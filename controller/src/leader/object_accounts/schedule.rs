//! Decides which S3 accounts the leader converges next.
//!
//! Invariants: an account has one pass at a time; neither a purge, nor a round over all accounts, nor another tenant's flood of
//! requests holds up a revocation for long.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rempart_model::{DesiredAccount, Removal};
use uuid::Uuid;

const SLOTS_PER_LANE: usize = 8;
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// The pause after a failure, and between the passes over an account whose deletion has just begun to wait for its buckets.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The time for which a deletion counts as just begun.
const DELETION_PERIOD: Duration = Duration::from_secs(300);

/// The reason for a pass. Each lane has its own slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lane {
    Change,
    Refresh,
    Purge,
}

/// The work on one account.
pub(super) struct Pass {
    pub(super) desired: DesiredAccount,
    /// The time at which this leader last recorded a result for the account.
    pub(super) recorded_at: Option<Instant>,
    lane: Lane,
}

/// The leader's memory of an account.
struct Entry {
    desired: DesiredAccount,
    /// The time at which `desired` was first seen.
    changed_at: Instant,
    /// Whether a pass has succeeded for `desired`.
    is_settled: bool,
    is_running: bool,
    due: Instant,
    recorded_at: Option<Instant>,
}

#[derive(Default)]
pub(super) struct Schedule {
    entries: BTreeMap<Uuid, Entry>,
    /// The accounts that are due, with the next one last.
    queues: BTreeMap<Lane, Vec<Uuid>>,
    busy: BTreeMap<Lane, usize>,
}

impl Schedule {
    /// Takes all accounts, each with whether the gateway is known to have its last request.
    pub(super) fn update(
        &mut self,
        accounts: impl IntoIterator<Item = (DesiredAccount, bool)>,
        now: Instant,
    ) {
        let mut earlier = std::mem::take(&mut self.entries);
        for (desired, is_applied) in accounts {
            let entry = match earlier.remove(&desired.uid) {
                Some(entry) if entry.desired == desired => entry,
                Some(entry) => Entry { desired, changed_at: now, is_settled: false, due: now, ..entry },
                None => Entry {
                    desired,
                    changed_at: now,
                    is_settled: is_applied,
                    is_running: false,
                    due: now,
                    recorded_at: None,
                },
            };
            self.entries.insert(entry.desired.uid, entry);
        }
    }

    /// Queues the accounts that are due.
    pub(super) fn queue_due(&mut self, now: Instant) {
        let mut due =
            Vec::from_iter(self.entries.values().filter(|entry| !entry.is_running && entry.due <= now));
        due.sort_by_key(|entry| entry.due);
        // Tenants take turns: the second account of one tenant comes after the first account of every other.
        let mut turns = BTreeMap::<(Lane, &str), usize>::new();
        let mut ranked = Vec::from_iter(due.into_iter().map(|entry| {
            let turn = turns.entry((entry.lane(), &entry.desired.tenant)).or_default();
            *turn += 1;
            (*turn, entry)
        }));
        ranked.sort_by_key(|(turn, _)| *turn);
        self.queues.clear();
        for (_, entry) in ranked.into_iter().rev() {
            self.queues.entry(entry.lane()).or_default().push(entry.desired.uid);
        }
    }

    /// Returns a pass that is due and whose lane has a free slot.
    pub(super) fn start_next(&mut self) -> Option<Pass> {
        self.queues.iter_mut().find_map(|(&lane, queue)| {
            let busy = self.busy.entry(lane).or_default();
            let entry = self.entries.get_mut(&queue.pop_if(|_| *busy < SLOTS_PER_LANE)?)?;
            *busy += 1;
            entry.is_running = true;
            Some(Pass { desired: entry.desired.clone(), recorded_at: entry.recorded_at, lane })
        })
    }

    pub(super) fn finish(&mut self, pass: &Pass, has_succeeded: bool, now: Instant) {
        self.busy.entry(pass.lane).and_modify(|busy| *busy -= 1);
        let Some(entry) = self.entries.get_mut(&pass.desired.uid) else { return };
        (entry.is_running, entry.recorded_at) = (false, pass.recorded_at);
        // An account that has changed during its pass stays due.
        if entry.desired == pass.desired {
            entry.is_settled |= has_succeeded;
            let awaits_buckets = entry.desired.removal.is_some() && now < entry.changed_at + DELETION_PERIOD;
            entry.due =
                now + if has_succeeded && !awaits_buckets { REFRESH_INTERVAL } else { RETRY_INTERVAL };
        }
    }
}

impl Entry {
    fn lane(&self) -> Lane {
        match self.desired.removal {
            Some(Removal::Purge) => Lane::Purge,
            _ if self.is_settled => Lane::Refresh,
            _ => Lane::Change,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(tenant: &str, number: u128, resource_version: u64) -> DesiredAccount {
        DesiredAccount {
            uid: Uuid::from_u128(number),
            resource_version,
            tenant: tenant.to_owned(),
            display_name: String::new(),
            max_bytes: 1,
            max_buckets: 1,
            key_limits: BTreeMap::new(),
            keys: None,
            is_suspended: false,
            removal: None,
        }
    }

    fn start_all(schedule: &mut Schedule) -> Vec<Pass> {
        std::iter::from_fn(|| schedule.start_next()).collect()
    }

    #[test]
    fn change_overtakes_a_flood_and_a_round_even_after_a_failure() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        let others = || (0..200).map(|number| (account("flood", number, 1), number % 2 == 0));
        schedule.update(others(), now);
        for later in [now + Duration::from_secs(1), now + Duration::from_secs(1) + RETRY_INTERVAL] {
            schedule.update(others().chain([(account("acme", 999, 2), false)]), later);
            schedule.queue_due(later);
            let passes = start_all(&mut schedule);
            assert_eq!(passes.len(), 2 * SLOTS_PER_LANE);
            assert!(passes.iter().any(|pass| pass.desired.tenant == "acme" && pass.lane == Lane::Change));
            passes.iter().for_each(|pass| schedule.finish(pass, false, later));
        }
    }

    #[test]
    fn change_during_a_pass_waits_for_it_and_is_not_lost() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        let mut passes_for = |version: u64, finished: &[Pass]| {
            finished.iter().for_each(|pass| schedule.finish(pass, true, now));
            schedule.update([(account("acme", 1, version), false)], now);
            schedule.queue_due(now);
            start_all(&mut schedule)
        };
        let first = passes_for(1, &[]);
        assert!(passes_for(2, &[]).is_empty());
        let second = passes_for(2, &first);
        assert_eq!(second[0].desired.resource_version, 2);
        assert!(passes_for(2, &second).is_empty());
    }
}
