//! Measures what metering and the audit trail's Merkle tree add to a create, and the statement of a large region.

use std::time::{Duration, Instant};

use rempart_api::billing::ExportFormat;
use rempart_api::{Kind, Urn};
use rempart_tests::pss_kib;
use serde_json::json;

use super::number;
use super::plane::ControlPlane;
use super::table::{Round, Table};
use super::work::{self, CREATE, DELETE, DELETE_VOLUMES, PUT_VOLUMES};

const CLIENTS: usize = 32;

/// Compares cluster version 6 with version 5, which has neither feature. They take turns, each on a new cluster.
pub(crate) async fn overhead(replicas: usize, table: &mut Table) {
    let mut pairs = Vec::new();
    for pair in 0..number("BENCH_PAIRS", 5) {
        let mut costs = [[0.0; 2]; 2];
        for side in [pair % 2, 1 - pair % 2] {
            costs[side] = cpu_us_per_instance(replicas, ["5", "6"][side]).await;
        }
        let [without, with] = costs;
        let figures = vec![
            ("CPU us of a create", with[0]),
            ("ratio", with[0] / without[0]),
            ("CPU us of a delete", with[1]),
            ("its ratio", with[1] / without[1]),
        ];
        println!("  {figures:.2?}");
        pairs.push(Round { figures, others_percent: None });
    }
    table.add("metering: relative to cluster version 5", &format!("{replicas} replicas, 10 hosts"), &pairs);
}

/// Returns the CPU time of the controllers and Postgres for creating an instance with its volume, and for deleting both.
async fn cpu_us_per_instance(replicas: usize, version: &str) -> [f64; 2] {
    let mut plane =
        ControlPlane::open_with(replicas, None, &[("REMPART_CLUSTER_VERSION_LIMIT", version)]).await;
    plane.grow_to(10).await;
    let (count, mut costs) = (number("BENCH_INSTANCES", 2000), [0.0; 2]);
    for (cost, jobs) in costs.iter_mut().zip([[PUT_VOLUMES, CREATE], [DELETE, DELETE_VOLUMES]]) {
        let clock = plane.clock();
        for job in jobs {
            work::run_all(&plane, job, "m", count, CLIENTS).await;
        }
        assert_eq!(plane.operators[0].sign_audit_trail().await.is_ok(), version == "6");
        clock.settled().await;
        let usage = clock.stop();
        *cost = (usage.controllers_ms + usage.postgres_ms) as f64 * 1000.0 / count as f64;
    }
    plane.close();
    costs
}

/// Measures the statement and the export of `BENCH_STATEMENT_INSTANCES` instances, each with a volume.
pub(crate) async fn statement(table: &mut Table) {
    let count = number("BENCH_STATEMENT_INSTANCES", 100_000);
    let mut plane = ControlPlane::open(1).await;
    plane.grow_to(count.div_ceil(1000)).await;
    let operator = &plane.operators[0];
    let prices = json!([{ "item": "instance", "monthly": "4.50" }, { "item": "volume", "monthly": "0.045" }]);
    let list = json!({ "spec": { "validFrom": "2020-01-01", "currency": "EUR", "prices": prices } });
    operator.put(&Urn::global(Kind::PriceList, "all"), &list).await.expect("a price list");
    // Half of the instances are deleted, so that their records come from Postgres, and the others from the state.
    for (job, count) in [(PUT_VOLUMES, count), (CREATE, count), (DELETE, count / 2)] {
        work::run_all(&plane, job, "s", count, CLIENTS).await;
    }
    plane.clock().settled().await;
    let totals = async { operator.statement(None, None, "workspace").await.expect("a statement") };
    let (_, summary) = observed(&plane, totals).await;
    table.add("statement: totals", &format!("{count} instances"), &[summary]);
    let export = async {
        let mut download =
            operator.statement_lines(None, None, ExportFormat::Focus).await.expect("an export");
        let mut lines = 0;
        while let Some(piece) = download.piece().await.expect("a piece") {
            lines += String::from_utf8_lossy(&piece).matches('\n').count();
        }
        lines
    };
    let (lines, export) = observed(&plane, export).await;
    assert!(lines > 2 * count, "only {lines} lines");
    table.add("statement: FOCUS export", &format!("{lines} lines"), &[export]);
    plane.close();
}

/// Runs `work`, and returns its result with its duration and the largest growth of the controller's memory.
async fn observed<T>(plane: &ControlPlane, work: impl Future<Output = T>) -> (T, Round) {
    let memory_kib = || pss_kib(&[plane.cluster.controllers[0].daemon.pid()]);
    let (before, begin) = (memory_kib(), Instant::now());
    let (mut work, mut peak) = (std::pin::pin!(work), before);
    loop {
        let result = tokio::time::timeout(Duration::from_millis(100), &mut work).await;
        let seconds = begin.elapsed().as_secs_f64();
        peak = peak.max(memory_kib());
        if let Ok(result) = result {
            let figures = vec![("s", seconds), ("MiB more", (peak - before) as f64 / 1024.0)];
            return (result, Round { figures, others_percent: None });
        }
    }
}
