//! Tests that an unauthorised caller learns nothing about a tenant, from either responses or timing.

use std::time::Duration;

use rempart_tests::Cluster;
use serde_json::{Value, json};

use crate::routes::classes::Caller;
use crate::routes::fixture::{EXISTING, Fixture, Operation, PathParams, fill_path, operations};

/// Parameters of nonexistent resources, from a missing tenant down to a missing item.
const MISSING: [PathParams; 4] = [
    PathParams { tenant: "none", ..EXISTING },
    PathParams { workspace: "no", item_exists: false, ..EXISTING },
    PathParams { network: "no", item_exists: false, ..EXISTING },
    PathParams { item_exists: false, ..EXISTING },
];

/// The number of timed pairs for each operation, shared among the entries of [`MISSING`] that change its path. With this many, an
/// operation fails if existing resources are slower, or faster, in three pairs out of four.
const PAIRS: usize = 156;

/// Returns the operations restricted to tenants or operators. Watches are excluded because they name resources in the query
/// (`tests/events.rs`), batches because they name them in the body, and sessions because everyone has their own.
fn restricted_operations(operations: &[Operation]) -> impl Iterator<Item = &Operation> {
    const OTHERS: [&str; 8] = [
        "/distributions",
        "/seca.region/",
        "/rempart.events/",
        "/rempart.assistant/",
        "/rempart.dry-run/v1/writes",
        "/rempart.dry-run/v1/rights",
        "/batches",
        "/session/",
    ];
    let is_restricted = |operation: &&Operation| {
        // Every tenant reads the catalogue of models, and the prices.
        let reads_catalogue = operation.method == "get"
            && ["/models", "/price"].iter().any(|part| operation.path.contains(part));
        !operation.is_public
            && !reads_catalogue
            && !OTHERS.iter().any(|provider| operation.path.contains(provider))
    };
    operations.iter().filter(is_restricted)
}

/// Returns the entries of [`MISSING`] that change the operation's path.
fn missing_variants(operation: &Operation) -> impl Iterator<Item = &'static PathParams> {
    let existing = fill_path(&operation.path, &EXISTING);
    MISSING.iter().filter(move |params| fill_path(&operation.path, params) != existing)
}

/// Returns valid and invalid bodies, which must make no difference to authorisation.
fn bodies(operation: &Operation) -> Vec<Value> {
    match operation.method.as_str() {
        "put" => vec![json!({ "spec": {} }), json!({ "spec": 5 }), json!([])],
        _ => vec![Value::Null],
    }
}

/// Status, headers and body are identical for all resources, apart from the requested path.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outsiders_get_the_same_refusal_on_every_route() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let fixture = Fixture::open(&cluster).await;
    let token = Caller::Unprivileged.token(&fixture);
    let mut requests = 0;
    let mut first = None;
    let mut differences = Vec::new();
    for operation in restricted_operations(&operations(&fixture).await) {
        for body in bodies(operation) {
            let existing = fixture.call(operation, &EXISTING, token, &body).await;
            // The response does not differ between routes either.
            if existing.status != 403 || existing.body != *first.get_or_insert(existing.body.clone()) {
                differences.push(format!("{operation:?} with {body}: {existing:?} instead of {first:?}"));
            }
            for params in missing_variants(operation) {
                let missing = fixture.call(operation, params, token, &body).await;
                if missing != existing {
                    differences.push(format!(
                        "{operation:?} at {params:?} with {body}: {missing:?} instead of {existing:?}"
                    ));
                }
                requests += 1;
            }
        }
    }
    assert!(differences.is_empty(), "refusals differ:\n{}", differences.join("\n"));
    assert!(requests > 250, "{requests}");
}

/// Latency pairs for an existing and a missing resource.
#[derive(Default)]
struct LatencyPairs(Vec<(Duration, Duration)>);

impl LatencyPairs {
    /// Runs a sign test: returns how far the share of slower responses is from even, in standard deviations of a fair coin.
    /// Magnitudes are ignored, so an outlier counts only once.
    fn imbalance(&self) -> f64 {
        let longer = self.0.iter().filter(|(existing, missing)| existing > missing).count();
        let shorter = self.0.iter().filter(|(existing, missing)| existing < missing).count();
        let total = (longer + shorter) as f64;
        if total == 0.0 { 0.0 } else { (longer as f64 - shorter as f64) / total.sqrt() }
    }
}

/// A fair coin exceeds this imbalance once in a billion runs.
const MAX_IMBALANCE: f64 = 6.0;

#[test]
fn pairs_of_one_operation_can_reveal_a_leak() {
    let (short, long) = (Duration::from_micros(100), Duration::from_micros(101));
    let imbalance = |slower: usize| {
        let pair = |number| if number < slower { (long, short) } else { (short, long) };
        LatencyPairs((0..PAIRS).map(pair).collect()).imbalance()
    };
    assert!(imbalance(PAIRS * 3 / 4) > MAX_IMBALANCE && imbalance(PAIRS / 4) < -MAX_IMBALANCE);
    assert!(imbalance(PAIRS * 2 / 3) < MAX_IMBALANCE);
}

/// The two requests of a pair are sent back to back, in alternating order.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outsiders_learn_nothing_from_response_times() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let fixture = Fixture::open(&cluster).await;
    let operations = operations(&fixture).await;
    let token = Caller::Unprivileged.token(&fixture);
    let mut all = LatencyPairs::default();
    let mut groups = std::collections::BTreeMap::<String, LatencyPairs>::new();
    for round in 0..PAIRS {
        for operation in restricted_operations(&operations) {
            let body = bodies(operation)[0].clone();
            // Each variant gets two rounds in a row, one for each order.
            let variants: Vec<_> = missing_variants(operation).collect();
            if let Some(&params) = variants.get(round / 2 % variants.len().max(1)) {
                let time = async |params| fixture.timed_call(operation, params, token, &body).await.1;
                let pair = if round % 2 == 0 {
                    let existing = time(&EXISTING).await;
                    (existing, time(params).await)
                } else {
                    let missing = time(params).await;
                    (time(&EXISTING).await, missing)
                };
                let what = if params.tenant == EXISTING.tenant { "in a tenant" } else { "another tenant" };
                for group in [
                    operation.method.clone(),
                    what.to_owned(),
                    format!("{} {}", operation.method, operation.path),
                ] {
                    groups.entry(group).or_default().0.push(pair);
                }
                all.0.push(pair);
            }
        }
    }
    groups.insert("all".to_owned(), all);
    let largest = groups.iter().max_by(|a, b| a.1.imbalance().abs().total_cmp(&b.1.imbalance().abs()));
    eprintln!("largest imbalance: {:?}", largest.map(|(group, pairs)| (group, pairs.imbalance())));
    let leaks = groups.iter().filter(|(_, pairs)| pairs.imbalance().abs() > MAX_IMBALANCE);
    let leaks: Vec<_> = leaks
        .map(|(group, pairs)| format!("{group}: {:.1} of {}", pairs.imbalance(), pairs.0.len()))
        .collect();
    assert!(leaks.is_empty(), "response times reveal which resources exist: {leaks:?}");
    assert!(groups["all"].0.len() > 2000, "{}", groups["all"].0.len());
}
