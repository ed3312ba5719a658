//! Reports this host's progress in migrations, as its ledger has it.

use crate::ledger::LedgerSnapshot;
use crate::ledger::migrations::{
    MigrationActivity as Activity, MigrationProgress as Progress, MigrationRecord,
};
use crate::plan::Claim;
use rempart_proto::agent::v1::{MigrationObserved, MigrationState as State};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// A migration as one reconcile round saw it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedMigration {
    /// The ledger's record.
    pub record: Arc<MigrationRecord>,
    /// Whether the record holds the members, and neither an ordinary step nor the abort of an earlier migration still works on one.
    pub is_quiet: bool,
}

/// Returns the ledger's migrations, given the claims of the running steps.
pub fn observe(ledger: &LedgerSnapshot, claimed: &BTreeSet<Claim>) -> BTreeMap<Uuid, ObservedMigration> {
    let observe = |record: &Arc<MigrationRecord>| {
        let of_snapshots = record.migration.volumes().map(|(uid, _)| Claim::Snapshots(uid));
        let mut claims =
            record.migration.members.iter().map(|member| Claim::on(member.object)).chain(of_snapshots);
        let subject = |record: &MigrationRecord| record.migration.members.first().map(|member| member.object);
        let is_aborting = |other: &Arc<MigrationRecord>| {
            matches!(other.progress, Progress::Aborting(_)) && subject(other) == subject(record)
        };
        let is_quiet = record.holds_members()
            && !claims.any(|claim| claimed.contains(&claim))
            && !ledger.migrations.values().any(is_aborting);
        ObservedMigration { record: record.clone(), is_quiet }
    };
    ledger.migrations.iter().map(|(uid, record)| (*uid, observe(record))).collect()
}

/// Returns the reports that differ between two observations.
pub(super) fn changed(
    known: &BTreeMap<Uuid, ObservedMigration>,
    now: &BTreeMap<Uuid, ObservedMigration>,
) -> Vec<MigrationObserved> {
    // A host may get ahead of the controllers, which ignore a report that does not fit their phase. So a new order repeats it.
    let key = |observed: &ObservedMigration| (message(&observed.record), observed.record.migration.order);
    let differing = now.iter().filter(|(uid, observed)| known.get(uid).map(key) != Some(key(observed)));
    differing.filter_map(|(_, observed)| message(&observed.record)).collect()
}

fn message(record: &MigrationRecord) -> Option<MigrationObserved> {
    record.migration.order?;
    let mut message =
        MigrationObserved { uid: record.migration.uid.to_string(), ..MigrationObserved::default() };
    let (state, text) = match (&record.progress, &record.activity) {
        (Progress::Accepted, Activity::Listening(address)) => (State::Ready, address.to_string()),
        (Progress::Pending | Progress::Accepted, Activity::Failed(why)) | (Progress::Refused(why), _) => {
            (State::Refused, why.clone())
        }
        (Progress::Pending, Activity::PreflightPassed) => (State::PreflightPassed, String::new()),
        (Progress::Sending, Activity::Sent(sent, total)) => {
            (message.sent_bytes, message.total_bytes) = (*sent, *total);
            (State::Sending, String::new())
        }
        (Progress::Pending | Progress::Accepted | Progress::Sending, _) => return None,
        (Progress::Aborting(why) | Progress::Aborted(why), _) => (State::Aborted, why.clone()),
        // Until its QEMU is dead, the source does not let the controllers start the target.
        (Progress::HandedOver, Activity::Killed) | (Progress::Released, _) => {
            (State::HandedOver, String::new())
        }
        (Progress::HandedOver, _) => return None,
        (Progress::TakingOver | Progress::TakenOver, _) => (State::TakenOver, String::new()),
        (Progress::Arrived, _) => (State::Arrived, String::new()),
        (Progress::Discarded, _) => (State::Discarded, String::new()),
    };
    Some(MigrationObserved { state: state.into(), text, ..message })
}
