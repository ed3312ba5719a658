//! Benchmarks the whole control plane with simulated hypervisors: latency and CPU per instance, how they scale, and the cost of an
//! idle fleet.
//!
//! ```text
//!   this process ── HTTP ──> controllers (1 or 3, each with its Postgres, fsync on) <── gRPC ── rempart-simulated-fleet
//! ```
//!
//! Everything runs on this machine. The agents are real except for their hypervisors and disks, and their data directories are on a
//! tmpfs. Sizes come from the environment (docs/internals/benchmarks.md). Any failure fails the run, as does a create that costs the CPU of
//! too many GETs.

#![allow(clippy::print_stdout)] // figures

mod apply;
mod baseline;
mod billing;
mod burst;
mod create;
mod growth;
mod idle;
mod leader;
mod memory;
mod one;
mod placement;
mod plane;
mod region;
mod restart;
mod table;
mod wire;
mod work;
mod world;

use super::rest::{fsync_ms, numbers, wanted};
use plane::ControlPlane;
use table::Table;

/// Reads a number from the environment.
fn number(name: &str, default: usize) -> usize {
    numbers(name, &default.to_string())[0]
}

/// `BENCH_WHAT` selects benchmarks by prefix: placement, apply, one, create, growth-vms, growth-hosts, growth-page, leader, burst,
/// memory, region, metering, statement, idle, start, restart. Sizes are set by `BENCH_REPLICAS` (1,3), `BENCH_AGENTS` (10,1000), `BENCH_INSTANCES` (2000 per
/// round), `BENCH_ROUNDS` (3), `BENCH_CLIENTS` (32), and each benchmark's own variables. `BENCH_BASELINE` names the binaries
/// of another build, and enables the benchmark `baseline`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "figures, not a test: make bench"]
async fn fleet() {
    let _lock = super::BENCH_LOCK.lock().await;
    let dir = tempfile::Builder::new().prefix("rb").tempdir_in("/tmp").expect("a temporary directory");
    let profile = if cfg!(debug_assertions) { "debug" } else { "release" };
    println!("\n{profile} build, fsync of 512 bytes: p50 {:.3} ms\n", fsync_ms(dir.path()));
    let mut table = Table::default();
    let rounds = number("BENCH_ROUNDS", 3);
    let replica_counts = numbers("BENCH_REPLICAS", "1,3");
    let agent_counts = numbers("BENCH_AGENTS", "10,1000");
    let (most_replicas, most_agents) = (most(&replica_counts), most(&agent_counts));

    if wanted("placement") {
        placement::benchmark(&mut table);
    }
    if wanted("apply") {
        apply::benchmark(&mut table);
    }
    if wanted("start") {
        restart::empty(dir.path(), rounds, &mut table).await;
    }
    for (turn, agents) in agent_counts.iter().enumerate() {
        for replicas in &replica_counts {
            let one = turn == 0 && wanted("one");
            if !one && !wanted("create") {
                continue;
            }
            let mut plane = ControlPlane::open(*replicas).await;
            plane.grow_to(*agents).await;
            if one {
                one::benchmark(&plane, rounds, &mut table).await;
            }
            if wanted("create") {
                create::benchmark(&plane, rounds, &mut table).await;
            }
            plane.close();
        }
    }
    if let Some(programs) = std::env::var_os("BENCH_BASELINE").filter(|_| wanted("baseline")) {
        for replicas in &replica_counts {
            baseline::benchmark(programs.as_ref(), *replicas, rounds, &mut table).await;
        }
    }
    if wanted("growth-vms") {
        growth::vms(most_replicas, &mut table).await;
    }
    if wanted("growth-hosts") {
        growth::hosts(most_replicas, most_agents, &mut table).await;
    }
    if wanted("growth-page") {
        growth::page(rounds, &mut table).await;
    }
    if ["leader", "burst", "memory"].iter().any(|name| wanted(name)) {
        let mut plane = ControlPlane::open(most_replicas).await;
        let empty = memory::idle(&plane, &mut table);
        plane.grow_to(most_agents).await;
        if wanted("memory") {
            memory::benchmark(&plane, empty, &mut table).await;
        }
        if wanted("burst") {
            burst::benchmark(&mut plane, &mut table).await;
        }
        if wanted("leader") && most_replicas > 1 {
            leader::benchmark(&mut plane, rounds, &mut table).await;
        }
        plane.close();
    }
    if wanted("region") {
        region::benchmark(most_replicas, &mut table).await;
    }
    if wanted("statement") {
        billing::statement(&mut table).await;
    }
    if wanted("idle") {
        idle::benchmark(most_replicas, &mut table).await;
    }
    if wanted("restart") {
        restart::full(&mut table).await;
    }
    table.print();
}

fn most(counts: &[usize]) -> usize {
    counts.iter().copied().max().expect("numbers() gives at least one")
}
