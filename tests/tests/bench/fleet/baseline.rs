//! Compares the create rate with that of another build, such as a release.
//!
//! The two builds take turns, each on a new cluster, so that a change in the machine's speed affects both alike.

use std::path::Path;

use super::plane::ControlPlane;
use super::table::{Round, Table};
use super::{create, number};

/// Measures this build and the binaries in `baseline`, and reports the median ratio of their create rates.
pub(crate) async fn benchmark(baseline: &Path, replicas: usize, rounds: usize, table: &mut Table) {
    let mut pairs = Vec::new();
    for pair in 0..number("BENCH_PAIRS", 5) {
        let mut rates = [0.0; 2];
        for build in [pair % 2, 1 - pair % 2] {
            let mut plane = ControlPlane::open_with(replicas, [None, Some(baseline)][build]).await;
            plane.grow_to(10).await;
            rates[build] = create::benchmark(&plane, rounds, &mut Table::default()).await;
            plane.close();
        }
        let [current, baseline] = rates;
        let figures = vec![("/s", current), ("baseline /s", baseline), ("ratio", current / baseline)];
        pairs.push(Round { figures, others_percent: None });
    }
    table.add("create: relative to the baseline", &format!("{replicas} replicas, 10 hosts"), &pairs);
}
