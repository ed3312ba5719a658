//! Measures the statement of a large region.

use std::time::{Duration, Instant};

use rempart_api::billing::ExportFormat;
use rempart_api::{Kind, Urn};
use rempart_tests::pss_kib;
use serde_json::json;

use super::number;
use super::plane::ControlPlane;
use super::table::{Round, Table};
use super::work::{self, CREATE, DELETE, PUT_VOLUMES};

const CLIENTS: usize = 32;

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
