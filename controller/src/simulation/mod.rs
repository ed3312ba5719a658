//! Deterministic simulator: three to four controllers with their disks and databases, plus clients and hosts, on one thread from one
//! seed.
//!
//! Simulated: the network, the disks below the log's files, Postgres below [`BatchStore`], agents, clients, clocks. Production code: all
//! of `raft` including openraft (with seeded randomness), the log's files, the state machine, projection and queue, service,
//! reconcilers, model. For the rationale and the remaining nondeterminism, see `docs/design/fault-testing.md`.
//!
//! `make sim SEEDS=n` runs fresh seeds. `REMPART_SIM_SEED=x` reruns a failing one; `REMPART_SIM_VERBOSE=1` prints its events.
//!
//! [`BatchStore`]: crate::store::projection::BatchStore

#![allow(clippy::unwrap_used)] // a test: what cannot be unwrapped fails it

mod bugs;
mod clients;
mod controller;
mod digest;
mod disk;
mod failover;
mod faults;
mod hosts;
mod invariants;
mod ledger;
mod machine;
mod metering;
mod migrations;
mod network;
mod rng;
mod setup;
mod tests;
mod workflows;
mod world;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use ledger::Ledger;
use world::World;

/// The kind of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scenario {
    /// Clients send requests while the controllers fail.
    Requests,
    /// Hosts with guests in Ceph fail too.
    Failovers,
}

/// The result of one seed.
pub(crate) struct RunResult {
    /// The first violation, and the events that preceded it.
    pub(crate) violation: Option<(String, Vec<String>)>,
    /// Event counters.
    pub(crate) counts: BTreeMap<&'static str, u64>,
    /// Hash of the whole run.
    pub(crate) trace: u64,
}

fn is_verbose() -> bool {
    std::env::var_os("REMPART_SIM_VERBOSE").is_some()
}

/// Returns whether every packet is printed too.
fn is_loud() -> bool {
    std::env::var("REMPART_SIM_VERBOSE").is_ok_and(|level| level == "2")
}

/// Runs one seed, with one bug planted or none.
pub(crate) fn run(scenario: Scenario, seed: u64, bug: Option<&'static str>) -> RunResult {
    rempart_model::plant(bug);
    rempart_wal::disk::plant(bug);
    let ledger = Ledger::default();
    let lived = catch_unwind(AssertUnwindSafe(|| {
        World::new(scenario, seed, &ledger).map(|mut world| world.run()).map_err(|error| error.to_string())
    }));
    rempart_model::plant(None);
    rempart_wal::disk::plant(None);
    match lived {
        Ok(Ok(())) => {}
        Ok(Err(error)) => ledger.violated(|| error),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("a panic").to_owned();
            ledger.violated(|| text);
        }
    }
    let violation = ledger.violation().map(|violation| (violation, ledger.recent_events()));
    RunResult { violation, counts: ledger.counts(), trace: ledger.trace() }
}
