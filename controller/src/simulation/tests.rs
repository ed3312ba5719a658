//! Simulation tests: invariants across seeds, detection of planted bugs, and determinism.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use uuid::Uuid;

use super::bugs::{OF_FAILOVERS, OF_MIGRATIONS, QUICK, SLOW};
use super::{RunResult, Scenario, run, workflows};

/// Seeds of every ordinary run.
const FIXED: [u64; 5] = [2, 7, 9, 12, 14];
/// Extra seeds that are tried while coverage is incomplete, before that counts as a failure.
const MORE: Range<u64> = 100..112;
/// Seeds that found the bugs of ordinary runs last time: tried first, for the others may take minutes.
const FOUND_BY: [u64; 3] = [1, 2, 10];
const MIGRATION_BUGS_FOUND_BY: [u64; 3] = [9, 12, 6];
/// Maximum number of seeds for finding a planted bug.
const SEEDS_PER_BUG: usize = 40;
/// Maximum time for finding a planted bug.
const TIME_PER_BUG: Duration = Duration::from_secs(600);

/// Events that the fixed seeds together must cover, or they prove nothing.
const EXERCISED: [&str; 34] = [
    "acknowledged",
    "asked again",
    "batch acknowledged",
    "clock jump",
    "controller replaced",
    "copy discarded",
    "crash",
    "database away",
    "disk full",
    "election before any timeout",
    "hand-over",
    "host heard",
    "host rebooted",
    "live handover",
    "packet doubled",
    "packet lost",
    "partition",
    "pause",
    "power cut",
    "power switched",
    "purged",
    "read",
    "read with a partner",
    "refused",
    "refused in error",
    "slow disk",
    "snapshot",
    "snapshot begun",
    "snapshot installed",
    "stop",
    "unsynced bytes at a crash",
    "usage record",
    "weather",
    "workflow acknowledged",
];

/// The seeds with failovers of every ordinary run, which are tried in turn until they have covered the events below.
const FAILOVER_SEEDS: Range<u64> = 1..9;
const EXERCISED_OF_FAILOVERS: [&str; 3] = ["blocklisted", "failed over", "blocklist left"];

/// Counter names of the faults (`faults.rs`). Every seed must hit at least one.
const FAULTS: [&str; 16] = [
    "clock jump",
    "controller replaced",
    "crash",
    "database away",
    "disk full",
    "guest shut down",
    "hand-over",
    "host rebooted",
    "partition",
    "pause",
    "power cut",
    "refused in error",
    "slow disk",
    "stop",
    "unsynced bytes at a crash",
    "weather",
];

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// Returns the `REMPART_SIM_SEEDS` seeds to run beside the fixed ones. They begin at `REMPART_SEED`, or else at a random number.
/// Ordinary runs have none, so that their result is reproducible.
fn fresh_seeds() -> Range<u64> {
    let first = number("REMPART_SEED").unwrap_or_else(|| Uuid::new_v4().as_u64_pair().0 >> 24);
    first..first + number("REMPART_SIM_SEEDS").unwrap_or(0)
}

/// Runs a seed that must not violate any invariant.
fn must_hold(seed: u64, counts: &mut BTreeMap<&'static str, u64>) -> Result<u64, String> {
    let started_at = Instant::now();
    let RunResult { violation, counts: more, trace } = run(Scenario::Requests, seed, None);
    eprintln!(
        "seed {seed}: {} acknowledged, {} ms",
        more.get("acknowledged").unwrap_or(&0),
        started_at.elapsed().as_millis()
    );
    // The setup alone has eleven acknowledged requests.
    let served = more.get("acknowledged").is_some_and(|count| *count > 11);
    let struck = FAULTS.iter().any(|fault| more.contains_key(fault));
    for (event, count) in more {
        *counts.entry(event).or_default() += count;
    }
    let Some((violation, events)) = violation else {
        let proves = served && struck;
        return proves
            .then_some(trace)
            .ok_or_else(|| format!("seed {seed}: served {served}, struck by faults {struck}"));
    };
    Err(format!(
        "seed {seed}: {violation}\n  {}\nagain: REMPART_SIM_SEED={seed} REMPART_SIM_VERBOSE=1 cargo test --workspace \
         --lib simulation::tests::seeds -- --nocapture",
        events.join("\n  ")
    ))
}

#[test]
fn seeds_uphold_all_invariants() {
    let mut counts = BTreeMap::new();
    let only = number("REMPART_SIM_SEED");
    let fresh = fresh_seeds();
    let seeds: Vec<u64> = match only {
        Some(seed) => vec![seed],
        None => FIXED.into_iter().chain(fresh).collect(),
    };
    let missed = |counts: &BTreeMap<&'static str, u64>| -> Vec<&str> {
        EXERCISED.iter().copied().filter(|event| !counts.contains_key(event)).collect()
    };
    let mut failed = Vec::new();
    for seed in seeds {
        failed.extend(must_hold(seed, &mut counts).err());
    }
    for seed in MORE.filter(|_| only.is_none()) {
        if missed(&counts).is_empty() || !failed.is_empty() {
            break;
        }
        failed.extend(must_hold(seed, &mut counts).err());
    }
    eprintln!("{counts:?}");
    assert!(failed.is_empty(), "{}\n{} seeds failed", failed.join("\n\n"), failed.len());
    assert!(only.is_some() || missed(&counts).is_empty(), "never exercised: {:?}", missed(&counts));
}

/// Runs a seed with failovers that must not violate any invariant, and returns its result.
fn failovers_must_hold(seed: u64) -> RunResult {
    let started_at = Instant::now();
    let result = run(Scenario::Failovers, seed, None);
    eprintln!("seed {seed}: {} ms, {:?}", started_at.elapsed().as_millis(), result.counts);
    if let Some((violation, events)) = &result.violation {
        panic!(
            "seed {seed}: {violation}\n  {}\nagain: REMPART_SIM_SEED={seed} REMPART_SIM_VERBOSE=1 cargo test \
             --workspace --lib simulation::tests::failovers -- --nocapture",
            events.join("\n  ")
        );
    }
    result
}

/// Runs fixed seeds. For every four of `REMPART_SIM_SEEDS`, it also runs a fresh one; the first of those twice, to compare the traces.
#[test]
fn failovers_never_have_two_writers() {
    if let Some(seed) = number("REMPART_SIM_SEED") {
        failovers_must_hold(seed);
        return;
    }
    let mut missed = EXERCISED_OF_FAILOVERS.to_vec();
    for seed in FAILOVER_SEEDS {
        let counts = failovers_must_hold(seed).counts;
        missed.retain(|event| !counts.contains_key(event));
        if missed.is_empty() {
            break;
        }
    }
    assert!(missed.is_empty(), "never exercised: {missed:?}");
    for (position, seed) in fresh_seeds().skip(3).step_by(4).enumerate() {
        let trace = failovers_must_hold(seed).trace;
        if position == 0 {
            assert_eq!(failovers_must_hold(seed).trace, trace, "seed {seed} gives two different runs");
        }
    }
}

#[test]
fn same_seed_gives_the_same_run() {
    for seed in FIXED.into_iter().take(1) {
        let traces = [(); 2].map(|()| run(Scenario::Requests, seed, None).trace);
        assert_eq!(traces[0], traces[1], "seed {seed}");
    }
}

/// Tries seeds until one detects the bug.
fn find(bug: &'static str) -> Result<String, String> {
    let started_at = Instant::now();
    let needs_migrations = OF_MIGRATIONS.contains(&bug);
    let first = if needs_migrations { MIGRATION_BUGS_FOUND_BY } else { FOUND_BY };
    let others = (1..).filter(|seed| !needs_migrations || workflows::are_in_run(*seed));
    let (scenario, first) = match OF_FAILOVERS.iter().find(|(name, _)| *name == bug) {
        Some((_, seed)) => (Scenario::Failovers, vec![*seed]),
        None => (Scenario::Requests, first.to_vec()),
    };
    for seed in first.into_iter().chain(others.take(SEEDS_PER_BUG)) {
        if let Some((violation, _)) = run(scenario, seed, Some(bug)).violation {
            let (ms, line) =
                (started_at.elapsed().as_millis(), violation.lines().next().unwrap_or_default().to_owned());
            return Ok(format!("| `{bug}` | {seed} | {ms} ms | {line} |"));
        }
        if started_at.elapsed() > TIME_PER_BUG {
            break;
        }
    }
    Err(format!("{bug}: not found in {} s", started_at.elapsed().as_secs()))
}

fn must_find(bugs: &[&'static str]) {
    let lost: Vec<String> =
        bugs.iter().filter_map(|bug| find(bug).map(|row| eprintln!("{row}")).err()).collect();
    assert!(lost.is_empty(), "{}", lost.join("\n"));
}

#[test]
fn planted_bugs_are_found() {
    must_find(&QUICK);
}

#[test]
fn planted_migration_bugs_are_found() {
    must_find(&OF_MIGRATIONS[..2]);
}

#[test]
fn planted_failover_bugs_are_found() {
    must_find(&OF_FAILOVERS.map(|(bug, _)| bug));
}

/// Takes several minutes; part of `make sim`. `REMPART_SIM_BUG` selects a single bug.
#[test]
#[ignore = "takes minutes: make soak PART=planted-bugs"]
fn every_planted_bug_is_found() {
    let only = std::env::var("REMPART_SIM_BUG").ok();
    let wanted = |bug: &&str| only.as_deref().is_none_or(|only| only == *bug);
    must_find(
        &QUICK
            .into_iter()
            .chain(OF_MIGRATIONS)
            .chain(OF_FAILOVERS.map(|(bug, _)| bug))
            .chain(SLOW)
            .filter(wanted)
            .collect::<Vec<_>>(),
    );
}
