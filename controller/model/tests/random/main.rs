//! Random logs: safety after every entry, determinism over the whole log, and liveness once faults end.

#![allow(clippy::unwrap_used)] // a test: what cannot be unwrapped fails it

mod adoption;
mod changes;
#[cfg(feature = "planted")]
mod conflicts;
mod failover;
mod gpus;
mod host;
mod hosts;
mod liveness;
mod log;
mod metering;
mod migration;
mod operation;
#[cfg(feature = "planted")]
mod overlaps;
mod restore;
mod spec;
mod transcript;
mod workflow;
mod world;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::iter::once;

use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, Strategy};
use proptest::test_runner::{FileFailurePersistence, RngSeed, TestRunner};
use rempart_model as model;

use crate::failover::{FailoverOperation, failover_operation};
use crate::migration::{MigrationOperation, migration_operation};
use crate::operation::{Operation, network_operation, operation};
use crate::workflow::workflow_operation;
use crate::world::World;

/// Random logs of all operations in an ordinary run. The other tests run a fraction of that; `PROPTEST_CASES` overrides all.
const CASES: u32 = 128;
/// Random logs in each additional run, while an expected event has not occurred.
const EXTRA_CASES: u32 = 4;
/// Maximum number of additional random logs, as a multiple of the ordinary number.
const EXTRA_FACTOR: u32 = 8;
/// Longest random log.
const LENGTH: usize = 150;
/// Longest random log with workflows, whose entries create several resources each.
const LENGTH_WITH_WORKFLOWS: usize = 100;

/// Returns whether `PROPTEST_CASES` is set, as in `make soak PART=model`. Such a run skips no check.
fn is_soak() -> bool {
    std::env::var_os("PROPTEST_CASES").is_some()
}

/// Returns the settings of one `round` of a test. The seed is fixed, unless `PROPTEST_RNG_SEED` gives another.
fn config(cases: u32, round: u64) -> ProptestConfig {
    let seed = match ProptestConfig::default().rng_seed {
        RngSeed::Fixed(seed) => seed,
        RngSeed::Random => 1,
    };
    ProptestConfig {
        cases,
        rng_seed: RngSeed::Fixed(seed + round),
        max_shrink_iters: 4_000,
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct("tests/random/regressions.txt"))),
        ..ProptestConfig::default()
    }
}

/// Runs one scenario: operations with faults, recovery without faults, then a replay of the log.
fn run_scenario(mut world: World, operations: &[Operation]) -> World {
    let snapshot_after = operations.len() / 2;
    for (position, operation) in operations.iter().enumerate() {
        if position == snapshot_after {
            world.log.take_snapshot();
        }
        world.perform(operation);
        world.check_copies();
    }
    if world.has_failovers {
        world.check_recovery();
    }
    liveness::recover(&mut world);
    world.log.check_replay();
    world.log.check_restore();
    world
}

/// Runs random scenarios, each of which returns its event counts, until all `expected` events have occurred. Repetition is needed
/// because about one run in a dozen misses an event that requires several rare ones in a row.
fn run<L: std::fmt::Debug>(
    cases: u32,
    lives: impl Strategy<Value = L>,
    live: impl Fn(L) -> BTreeMap<&'static str, usize>,
    expected: &[&str],
) {
    let accepted = RefCell::new(BTreeMap::<&'static str, usize>::new());
    let mut missed = Vec::new();
    let first = if is_soak() { ProptestConfig::default().cases } else { cases };
    for (round, count) in
        (0..).zip(once(first).chain((0..cases * EXTRA_FACTOR / EXTRA_CASES).map(|_| EXTRA_CASES)))
    {
        let result = TestRunner::new(config(count, round)).run(&lives, |one| {
            for (label, count) in live(one) {
                *accepted.borrow_mut().entry(label).or_default() += count;
            }
            Ok(())
        });
        if let Err(error) = result {
            panic!("{error}");
        }
        let accepted = accepted.borrow();
        missed =
            expected.iter().filter(|label| accepted.get(*label).is_none_or(|count| *count == 0)).collect();
        // A shortened run is for debugging one failure, so skip the coverage check.
        if missed.is_empty() || first < cases {
            eprintln!("{accepted:?}");
            return;
        }
    }
    // A run that tried nothing proves nothing.
    panic!("never exercised: {missed:?}: {:?}", accepted.into_inner());
}

/// Runs a scenario and returns its event counts.
fn count_events(world: World, operations: &[Operation]) -> BTreeMap<&'static str, usize> {
    run_scenario(world, operations).log.accepted().collect()
}

#[test]
fn random_logs_keep_invariants() {
    run(CASES, vec(operation(), 1..=LENGTH), |log| count_events(World::new(), &log), &EXERCISED);
}

#[test]
fn random_network_logs_keep_invariants() {
    let logs = vec(network_operation(), 1..=LENGTH);
    run(CASES / 2, logs, |log| count_events(World::new(), &log), &EXERCISED_OF_NETWORKS);
}

#[test]
fn random_workflow_logs_keep_invariants() {
    let logs = vec(workflow_operation(), 1..=LENGTH_WITH_WORKFLOWS);
    run(CASES / 3, logs, |log| count_events(World::with_workflows(), &log), &workflow::EXERCISED);
}

#[test]
fn random_logs_need_nothing_of_an_outdated_agent() {
    let logs = vec(workflow_operation(), 1..=LENGTH_WITH_WORKFLOWS);
    let expected = ["agent-too-old", "create-nat-gateway", "create a load balancer", "serve"];
    run(CASES / 16, logs, |log| count_events(World::with_outdated_agent(), &log), &expected);
}

#[test]
fn random_migration_logs_keep_invariants() {
    let logs = vec(migration_operation(), 1..=LENGTH_WITH_WORKFLOWS);
    run(CASES / 10, logs, |log| count_events(World::with_migrations(), &log), &migration::EXERCISED);
}

#[test]
fn random_failover_logs_keep_invariants() {
    let logs = vec(failover_operation(), 1..=LENGTH_WITH_WORKFLOWS);
    run(CASES / 10, logs, |log| count_events(World::with_failovers(), &log), &failover::EXERCISED);
}

#[test]
fn random_logs_with_gpus_keep_invariants() {
    let logs = vec(failover_operation(), 1..=LENGTH_WITH_WORKFLOWS);
    run(CASES / 16, logs, |log| count_events(World::with_gpus(), &log), &["cold handover"]);
}

#[test]
fn source_that_fails_during_a_preflight_check_releases_its_guest() {
    let operations = [
        Operation::Migration(MigrationOperation::Migrate { pick: 57, cold: true }),
        Operation::Failover(FailoverOperation::Round),
        Operation::Failover(FailoverOperation::Fail { host: 1, is_off: false }),
        Operation::Failover(FailoverOperation::Round),
    ];
    let events = count_events(World::with_failovers(), &operations);
    for event in ["preflight check", "transfer aborted", "migration failed"] {
        assert!(events.contains_key(event), "no {event}: {events:?}");
    }
}

#[test]
fn target_that_returns_before_its_recovery_still_takes_over() {
    let round = || Operation::Failover(FailoverOperation::Round);
    let fail = |host| Operation::Failover(FailoverOperation::Fail { host, is_off: false });
    let operations = [
        Operation::Migration(MigrationOperation::Migrate { pick: 6, cold: false }),
        round(),
        fail(0),
        Operation::Migration(MigrationOperation::Step {
            host: 2,
            link: migration::protocol::PeerLink::BreaksLate,
            is_connected: false,
        }),
        round(),
        fail(1),
        fail(2),
        round(),
        Operation::Failover(FailoverOperation::Undo { host: 0, dies_first: true }),
    ];
    let events = count_events(World::with_failovers(), &operations);
    assert!(events.contains_key("handover heard from the controllers"), "{events:?}");
}

#[test]
fn tenant_is_told_to_detach_a_volume_that_is_lost_before_it_arrives() {
    let (round, fail) = (FailoverOperation::Round, FailoverOperation::Fail { host: 2, is_off: true });
    let operations = [
        Operation::InstanceAction { pick: 7, action: 1 },
        Operation::Failover(round.clone()),
        Operation::Failover(fail.clone()),
        Operation::Migration(MigrationOperation::Migrate { pick: 33, cold: true }),
        Operation::Failover(round.clone()),
        Operation::Failover(round),
        Operation::Failover(FailoverOperation::Return { host: 2 }),
        Operation::Migration(MigrationOperation::AttachRemote { pick: 222 }),
        Operation::Failover(fail),
    ];
    let state = run_scenario(World::with_failovers(), &operations).log.state;
    let mut reasons =
        state.objects().filter_map(|object| rempart_model::explain(&state, object, &Default::default()));
    assert!(reasons.any(|why| why.tenant.starts_with("Volume v1 cannot be moved")));
}

#[test]
fn random_restores_survive_failovers() {
    let length = LENGTH_WITH_WORKFLOWS;
    let lives = (vec(failover_operation(), 1..=length), 0..length / 2, 0..length / 2);
    let scenario = |(operations, backup, restore): (Vec<Operation>, usize, usize)| {
        restore::run_scenario(World::with_failovers(), &operations, backup, restore)
    };
    run(CASES / 20, lives, scenario, &failover::EXERCISED_OF_RESTORES);
}

#[test]
fn random_restores_adopt_actual_state() {
    let lives = (vec(operation(), 1..=LENGTH), 0..LENGTH, 0..LENGTH);
    let scenario = |(operations, backup, restore): (Vec<Operation>, usize, usize)| {
        restore::run_scenario(World::new(), &operations, backup, restore)
    };
    run(CASES / 2, lives, scenario, &restore::EXERCISED);
}

#[test]
fn random_restores_resume_workflows() {
    let length = LENGTH_WITH_WORKFLOWS;
    let lives = (vec(workflow_operation(), 1..=length), 0..length / 2, 0..length / 2);
    let scenario = |(operations, backup, restore): (Vec<Operation>, usize, usize)| {
        restore::run_scenario(World::with_workflows(), &operations, backup, restore)
    };
    run(CASES / 6, lives, scenario, &restore::EXERCISED_OF_WORKFLOWS);
}

const EXERCISED: [&str; 39] = [
    "zone added",
    "zone removed",
    "zone held",
    "upgrade",
    "digest",
    "found",
    "put created",
    "put created instance",
    "put updated instance",
    "put updated",
    "delete",
    "start",
    "stop",
    "restart",
    "wanted",
    "resized",
    "fill",
    "place",
    "host seen",
    "host unreachable",
    "host removed",
    "host action",
    "enrol",
    "redeem",
    "capture",
    "used token refused",
    "report that changed something",
    "report that was dropped",
    "repeated",
    "refused",
    "gone after its deletion",
    "failed and healed",
    "expired and failed",
    "expired and told",
    "expired too late",
    "overdue no more",
    "leftover ordered",
    "guest shut down",
    "host rebooted",
];

const EXERCISED_OF_NETWORKS: [&str; 13] = [
    "subnet exhausted",
    "pool exhausted",
    "held by a user",
    "held by a child",
    "address taken",
    "blocks overlap",
    "attached elsewhere",
    "put created",
    "put updated",
    "put created instance",
    "delete",
    "repeated",
    "gone after its deletion",
];
