//! Checks the usage records in the databases against the lives of resources, as a replay of the log shows them.

use std::collections::BTreeMap;

use rempart_api::{Kind, Timestamp};
use rempart_model::{Object, State, UsageRecord};
use uuid::Uuid;

use super::ledger::Ledger;
use crate::store::simulated::MemoryDatabase;
use crate::store::{UsageKey, UsageRow};

/// The periods of each resource, in order. Adjacent ones are joined.
#[derive(Default)]
struct Periods(BTreeMap<Uuid, Vec<(Timestamp, Timestamp)>>);

impl Periods {
    fn add(&mut self, uid: Uuid, from: Timestamp, to: Timestamp) {
        if from == to {
            return;
        }
        let periods = self.0.entry(uid).or_default();
        match periods.last_mut() {
            Some((_, end)) if *end == from => *end = to,
            _ => periods.push((from, to)),
        }
    }
}

/// Checks that the replicas have the same records, and that each resource's intervals cover its life exactly once.
pub(super) fn check(databases: &BTreeMap<u64, MemoryDatabase>, ledger: &Ledger) {
    let (lives, state) = replay(ledger);
    let mut metered = Periods::default();
    for row in agreed_rows(databases, ledger).values() {
        let record: UsageRecord = serde_json::from_str(&row.body).unwrap();
        metered.add(record.uid, record.from, record.to);
        ledger.count("usage record");
    }
    for object in state.objects() {
        object.interval.iter().for_each(|open| metered.add(object.uid, open.since, state.core().clock));
    }
    for uid in lives.0.keys().chain(metered.0.keys()) {
        let (life, intervals) = (lives.0.get(uid), metered.0.get(uid));
        ledger.check(life == intervals, || {
            format!("{uid} was billable in {life:?}, but metered in {intervals:?}")
        });
    }
}

/// Returns the records of all databases. Each must have all of them, except in its gaps and after its mark.
fn agreed_rows(databases: &BTreeMap<u64, MemoryDatabase>, ledger: &Ledger) -> BTreeMap<UsageKey, UsageRow> {
    let all: BTreeMap<UsageKey, UsageRow> =
        databases.values().flat_map(|database| database.tables().usage.clone()).collect();
    for (id, database) in databases {
        let tables = database.tables();
        let is_expected = |row: &&UsageRow| {
            let index = row.key.log_index.unsigned_abs();
            tables.mark.as_ref().is_some_and(|mark| index <= mark.applied_index)
                && !tables.gaps.iter().any(|(first, last)| (*first..=*last).contains(&index))
        };
        let is_same = tables.usage.values().eq(all.values().filter(is_expected));
        ledger.check(is_same, || format!("replica {id} has other usage records than its peers"));
    }
    all
}

/// Returns the periods in which each resource was billable, and the final state.
fn replay(ledger: &Ledger) -> (Periods, State) {
    let (mut lives, mut state) = (Periods::default(), State::default());
    for (index, envelope) in &ledger.data().log {
        let before = state.clone();
        state.apply(*index, envelope);
        for object in before.objects().filter(|object| is_billable(object)) {
            lives.add(object.uid, before.core().clock, state.core().clock);
        }
    }
    (lives, state)
}

/// Covers the kinds that the simulated clients create.
fn is_billable(object: &Object) -> bool {
    !object.is_deleting() && (object.placement().is_some() || object.urn.kind() == Kind::PublicIp)
}
