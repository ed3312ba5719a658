//! Makes every request meet every activity that affects it in the table of conflicts, and continues each overlap with a random log.
//!
//! Random logs alone reach few of these pairs, because most activities last only a few entries.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use proptest::collection::vec;
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;
use rempart_model::conflicts::{Activity, Decision, Operation, coverage, decide};
use rempart_model::{ClusterVersion, explain};

use super::overlaps::{BOOT_VOLUME, DATA_VOLUME, SPARE_VOLUME};
use super::{World, config, failover_operation, is_soak, run_scenario};

/// The number of random operations that follow an overlap, before the faults end.
const SEQUEL_LENGTH: usize = 6;
/// The number of random logs for each overlap in a soak. An ordinary run has one.
const SOAK_SEQUELS: usize = 4;

/// Pairs for which no request consults the table, each with the reason.
const UNREACHABLE: &[(Operation, Activity, &str)] = &[
    (Operation::ChangeBootVolume, Activity::StoppedForMigration, COUNTS_AS_RUNNING),
    (Operation::ChangeBootVolume, Activity::RestoringInPlace, COUNTS_AS_RUNNING),
    (Operation::RestoreSnapshot, Activity::EnteringPool, "a volume with a snapshot never begins that move"),
    (Operation::MigrateLive, Activity::CreatingImage, "a running guest makes the image await its stop"),
    (Operation::MigrateLive, Activity::Uploading, "a guest with an incomplete volume never runs"),
    (Operation::UndoRecovery, Activity::PreparingMigration, UNFINISHED_MIGRATION),
    (Operation::UndoRecovery, Activity::Transferring, UNFINISHED_MIGRATION),
    (Operation::UndoRecovery, Activity::StoppedForMigration, UNFINISHED_MIGRATION),
];
const COUNTS_AS_RUNNING: &str = "the guest counts as running, which refuses the change first";
const UNFINISHED_MIGRATION: &str = "any unfinished migration refuses the request first";

/// Returns the world in which `operation` has just met `activity`, trying each of `worlds` with its volume.
fn overlap(worlds: &[(World, &str)], operation: Operation, activity: Activity) -> Option<World> {
    worlds.iter().find_map(|(world, disk)| {
        let mut world = world.clone();
        world.prepare_for(operation);
        if !world.begin(activity, disk) {
            return None;
        }
        let reached = coverage::pairs_reached_by(|| {
            world.request(operation, disk, "second");
            // For some waits, only the explanation consults the table.
            let state = &world.log.state;
            state.objects().for_each(|object| _ = explain(state, object, &Default::default()));
        });
        reached.contains(&(operation, activity)).then_some(world)
    })
}

/// Runs every pair with this decision, and asserts that only the pairs in [`UNREACHABLE`] do not meet.
fn check_overlaps(decision: Decision) {
    let situations = [true, false].into_iter().flat_map(|is_running| {
        [DATA_VOLUME, BOOT_VOLUME, SPARE_VOLUME].map(|disk| (World::before_overlap(is_running, disk), disk))
    });
    let worlds: Vec<_> = situations.collect();
    let has_decision =
        |pair: &(Operation, Activity)| decide(pair.0, pair.1, ClusterVersion::NEWEST) == decision;
    let pairs = Operation::ALL.iter().flat_map(|row| Activity::ALL.iter().map(|column| (row.0, column.0)));
    let mut runner = TestRunner::new(config(1, 0));
    let (mut missed, mut violations) = (BTreeSet::new(), Vec::new());
    for (operation, activity) in pairs.filter(has_decision) {
        let Some(world) = overlap(&worlds, operation, activity) else {
            missed.insert((operation, activity));
            continue;
        };
        for _ in 0..if is_soak() { SOAK_SEQUELS } else { 1 } {
            let sequel =
                vec(failover_operation(), 1..=SEQUEL_LENGTH).new_tree(&mut runner).unwrap().current();
            if catch_unwind(AssertUnwindSafe(|| run_scenario(world.clone(), &sequel))).is_err() {
                violations.push(format!("{operation:?} during {activity:?}, followed by {sequel:?}"));
            }
        }
    }
    assert!(violations.is_empty(), "these logs caused the panics above:\n{}", violations.join("\n"));
    let unreachable = UNREACHABLE.iter().map(|(operation, activity, _)| (*operation, *activity));
    assert_eq!(
        missed,
        unreachable.filter(has_decision).collect(),
        "the pairs that never met (left) must be those of UNREACHABLE (right); extend overlaps.rs to reach a new one"
    );
}

#[test]
fn refused_overlaps_keep_invariants() {
    check_overlaps(Decision::Refuse);
}

#[test]
fn waiting_overlaps_keep_invariants() {
    check_overlaps(Decision::Wait);
}

#[test]
fn superseding_overlaps_keep_invariants() {
    check_overlaps(Decision::Supersede);
}
