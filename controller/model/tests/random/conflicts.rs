//! Reports the pairs in the table of conflicts that random logs do not reach. Run it with `--nocapture` to see them.

use proptest::collection::vec;
use rempart_model::ClusterVersion;
use rempart_model::conflicts::{Activity, Decision, Operation, coverage, decide};

use super::{
    LENGTH_WITH_WORKFLOWS, World, count_events, failover_operation, migration_operation, run_from,
    workflow_operation,
};

#[test]
fn random_logs_reach_each_kind_of_decision() {
    let reached = coverage::pairs_reached_by(|| {
        let (seed, cases, length) = (Some(1), 4, LENGTH_WITH_WORKFLOWS);
        run_from(
            seed,
            cases,
            vec(workflow_operation(), length),
            |log| count_events(World::with_workflows(), &log),
            &[],
        );
        run_from(
            seed,
            cases,
            vec(migration_operation(), length),
            |log| count_events(World::with_migrations(), &log),
            &[],
        );
        run_from(
            seed,
            cases,
            vec(failover_operation(), length),
            |log| count_events(World::with_failovers(), &log),
            &[],
        );
    });
    for decision in [Decision::Refuse, Decision::Wait, Decision::Supersede] {
        let pairs =
            Operation::ALL.iter().flat_map(|row| Activity::ALL.iter().map(|column| (row.0, column.0)));
        let (met, missed): (Vec<_>, Vec<_>) = pairs
            .filter(|(operation, activity)| decide(*operation, *activity, ClusterVersion::NEWEST) == decision)
            .partition(|pair| reached.contains(pair));
        eprintln!("{decision:?}: reached {} pairs, and missed {}: {missed:?}", met.len(), missed.len());
        assert!(!met.is_empty(), "no pair with the decision {decision:?} was reached");
    }
}
