//! Decides the next step of a migration from its record. Pure.

use crate::desired::migration::MigrationOrder as Order;
use crate::ledger::migrations::{MigrationActivity, MigrationProgress as Progress, MigrationRecord};

/// One repeatable step of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Source: proves that the transfer can work, before the guest is shut down for it.
    Preflight,
    /// Source: transfers the members, and ends with a handover or the decision to abort.
    Send,
    /// Source: ends an interrupted transfer, and lets the guest continue here.
    Abort,
    /// Source: kills its QEMU after a handover, and tells the target.
    Release,
    /// Target: gets ready for the transfer.
    Prepare,
    /// Target: lets the guest continue here.
    TakeOver,
    /// Target: proves its copy.
    Confirm,
    /// Deletes this host's copy.
    Discard,
    /// Drops the record.
    Forget,
}

/// Returns the step that is due. `is_quiet` tells that no ordinary step is still working on a member.
pub fn next(record: &MigrationRecord, is_quiet: bool) -> Option<Step> {
    let order = record.migration.order;
    if record.migration.is_source {
        return match (&record.progress, order) {
            (Progress::Pending, Some(Order::Preflight)) => {
                (record.activity == MigrationActivity::Idle).then_some(Step::Preflight)
            }
            (Progress::Pending, Some(Order::Send)) => is_quiet.then_some(Step::Send),
            // The ledger was lost after the handover, which the controllers know of.
            (Progress::Pending, Some(Order::Keep | Order::Discard)) | (Progress::HandedOver, _) => {
                Some(Step::Release)
            }
            // A step that is sending is not asked for the next one, so this transfer was interrupted.
            (Progress::Pending | Progress::Sending | Progress::Aborting(_), _) => Some(Step::Abort),
            (Progress::Released, Some(Order::Discard)) => Some(Step::Discard),
            (_, None) => Some(Step::Forget),
            _ => None,
        };
    }
    match (&record.progress, order) {
        (Progress::TakingOver, _) | (Progress::Pending | Progress::Accepted, Some(Order::TakeOver)) => {
            Some(Step::TakeOver)
        }
        (Progress::Pending | Progress::Accepted, Some(Order::Receive)) => {
            (record.activity == MigrationActivity::Idle).then_some(Step::Prepare)
        }
        (Progress::Pending | Progress::Accepted | Progress::Refused(_), Some(Order::Discard)) => {
            Some(Step::Discard)
        }
        (Progress::TakenOver, Some(_)) => Some(Step::Confirm),
        (_, None) => Some(Step::Forget),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::desired::migration::Migration;

    const ORDERS: [Option<Order>; 8] = [
        None,
        Some(Order::Preflight),
        Some(Order::Send),
        Some(Order::Abort),
        Some(Order::Keep),
        Some(Order::Receive),
        Some(Order::TakeOver),
        Some(Order::Discard),
    ];

    fn steps(is_source: bool, progress: &Progress) -> Vec<(Option<Order>, Step)> {
        let step = |order| {
            let migration = Migration {
                uid: uuid::Uuid::max(),
                is_source,
                order,
                members: Vec::new(),
                peer_key: String::new(),
                peer_address: None,
                live: None,
                bandwidth_mib: None,
            };
            let record =
                MigrationRecord { migration, progress: progress.clone(), activity: MigrationActivity::Idle };
            Some((order, next(&record, true)?))
        };
        ORDERS.into_iter().filter_map(step).collect()
    }

    #[test]
    fn no_order_reverses_the_decision_of_a_source() {
        for progress in [Progress::HandedOver, Progress::Released, Progress::Discarded] {
            assert!(
                steps(true, &progress).iter().all(|(_, step)| !matches!(step, Step::Send | Step::Abort)),
                "{progress:?}"
            );
        }
        for progress in
            [Progress::Sending, Progress::Aborting(String::new()), Progress::Aborted(String::new())]
        {
            assert!(
                steps(true, &progress).iter().all(|(_, step)| matches!(step, Step::Abort | Step::Forget)),
                "{progress:?}"
            );
        }
    }

    #[test]
    fn a_target_takes_over_and_discards_only_on_an_order() {
        let expected = [
            (None, Step::Forget),
            (Some(Order::Receive), Step::Prepare),
            (Some(Order::TakeOver), Step::TakeOver),
            (Some(Order::Discard), Step::Discard),
        ];
        assert_eq!(steps(false, &Progress::Accepted), expected);
        for progress in [Progress::TakingOver, Progress::TakenOver, Progress::Arrived] {
            assert!(steps(false, &progress).iter().all(|(_, step)| *step != Step::Discard), "{progress:?}");
        }
    }
}
