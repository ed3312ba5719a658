//! Measures sustained throughput and CPU per operation, as many clients create instances until active and delete them until gone.
//!
//! Volumes are created before and deleted after the measurement. An active instance has its boot volume materialised and its domain
//! defined, and is powered off.

use super::number;
use super::plane::{ControlPlane, IdleCpu};
use super::table::{Figure, Round, Table};
use super::work::{self, CREATE, DELETE, DELETE_VOLUMES, GET, Job, JobStats, PUT_VOLUMES};

use crate::cpu::CpuUsage;

/// The maximum controller CPU per create, in GETs of the same round, which is machine-independent. A create costs 6 to 10.
const MAX_CREATE_COST_IN_GETS: f64 = 15.0;
/// The label of that ratio in the results.
const COST_IN_GETS_LABEL: &str = "in GETs";

/// Adds the figures of creates and deletes to `table`, and returns the median number of creates per second.
pub(crate) async fn benchmark(plane: &ControlPlane, rounds: usize, table: &mut Table) -> f64 {
    let (count, clients) = (number("BENCH_INSTANCES", 2000), number("BENCH_CLIENTS", 32));
    let (mut creates, mut deletes) = (Vec::new(), Vec::new());
    for round in 0..rounds {
        let prefix = format!("s{round}");
        work::run_all(plane, PUT_VOLUMES, &prefix, count, clients).await;
        let idle = plane.idle().await;
        let (create, entries) = counted(plane, CREATE, &prefix, count, clients).await;
        let (_, of_gets) = measured(plane, GET, &prefix, count, clients).await;
        let get_us = idle.us_per_operation(&of_gets, count);
        creates.push(round_of(&create, &idle, (count, entries), get_us[0]));
        let (delete, entries) = counted(plane, DELETE, &prefix, count, clients).await;
        deletes.push(round_of(&delete, &idle, (count, entries), get_us[0]));
        work::run_all(plane, DELETE_VOLUMES, &prefix, count, clients).await;
    }
    let size = format!("{}, {clients} clients, {count} instances", plane.size());
    let medians = table.add("create: PUT instance to active", &size, &creates);
    let median = |label| medians.iter().find(|(name, _)| *name == label).map_or(0.0, |(_, value)| *value);
    let in_gets = median(COST_IN_GETS_LABEL);
    assert!(
        in_gets <= MAX_CREATE_COST_IN_GETS,
        "a create takes the controllers as much CPU as {in_gets:.1} GETs, and may take {MAX_CREATE_COST_IN_GETS}"
    );
    table.add("delete: DELETE instance to gone", &size, &deletes);
    median("/s")
}

/// Runs a job and waits until its results are in Postgres.
pub(crate) async fn measured(
    plane: &ControlPlane,
    job: Job,
    prefix: &str,
    count: usize,
    clients: usize,
) -> (JobStats, CpuUsage) {
    let clock = plane.clock();
    let done = work::run_all(plane, job, prefix, count, clients).await;
    clock.settled().await;
    (done, clock.stop())
}

/// Like [`measured`], and also returns the number of log entries used.
async fn counted(
    plane: &ControlPlane,
    job: Job,
    prefix: &str,
    count: usize,
    clients: usize,
) -> ((JobStats, CpuUsage), u64) {
    let before = plane.applied_index().await;
    let measured = measured(plane, job, prefix, count, clients).await;
    (measured, plane.applied_index().await - before)
}

fn round_of(
    (done, usage): &(JobStats, CpuUsage),
    idle: &IdleCpu,
    (count, entries): (usize, u64),
    get_us: f64,
) -> Round {
    let [controllers, postgres, fleet] = idle.us_per_operation(usage, count);
    let polls_each = done.polls as f64 / count as f64;
    let without_gets = (controllers - polls_each * get_us).max(0.0);
    let figures: Vec<Figure> = vec![
        ("/s", count as f64 / done.duration.as_secs_f64()),
        ("GETs each", polls_each),
        ("entries each", entries as f64 / count as f64),
        ("CPU us each: controllers", controllers),
        ("without the GETs", without_gets),
        (COST_IN_GETS_LABEL, if get_us > 0.0 { without_gets / get_us } else { 0.0 }),
        ("Postgres", postgres),
        ("agents", fleet),
    ];
    Round { figures, others_percent: Some(usage.others_percent) }
}
