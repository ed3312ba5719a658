//! Tests the CLI's failover priority and its runbook for a dead host, on simulated hosts with local volumes.

use rempart_api::failover::FAILOVER;
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, SimulatedFleet, WAIT_TIMEOUT, fleet_directory, instance, until_some, volume};
use serde_json::{Value, json};

use super::status::{json_of, rempart, symptoms};

async fn wait_for(cluster: &Cluster, subject: &str, command: &str, pointer: &str, expected: Value) {
    until_some(&format!("{pointer} of {command} to be {expected}"), WAIT_TIMEOUT, || async {
        let found = json_of(cluster, subject, command);
        if found.pointer(pointer).is_some_and(|value| *value == expected) {
            Ok(())
        } else {
            Err(found.to_string())
        }
    })
    .await;
}

fn assert_contains(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} are not all in\n{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operator_fences_recovers_and_removes_a_dead_host() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let memory = [fleet_directory(), fleet_directory()];
    let cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let addresses = cluster.layout.internal_addresses();
    let doomed = SimulatedFleet::start(memory[0].path(), &cluster.layout, 0..1, &addresses, &[]);
    let doomed = doomed.await.expect("a fleet");
    let client = |subject| cluster.client(1, subject).expect("a client").with_retries(WAIT_TIMEOUT);
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    client("operator").put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    let disk = json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500" } });
    let web = json!({ "spec": { "skuRef": "skus/d2xs", "zone": "a", "bootVolume": { "deviceRef": "block-storages/web" } } });
    let workspace = Urn::in_tenant(Kind::Workspace, "acme", "w");
    for (urn, body) in [(workspace, json!({})), (volume("web"), disk), (instance("web"), web)] {
        client("alice").put(&urn, &body).await.expect("a resource");
    }
    wait_for(&cluster, "alice", "get vm web -t acme -w w", "/status/state", json!("active")).await;
    for (priority, stored) in [("high", json!("high")), ("default", json!(null))] {
        let view =
            json_of(&cluster, "alice", &format!("set-failover web --priority {priority} -t acme -w w"));
        assert_eq!(view["extensions"][FAILOVER], stored);
    }

    let succeeds = |command| rempart(&cluster, 1, "operator", command).expect(command);
    let fails = |command| rempart(&cluster, 1, "operator", command).expect_err(command);
    assert_contains(&fails("host fence h0 --yes"), &["has not failed"]);
    assert_contains(&fails("host recover h0 --yes"), &["is reachable"]);
    doomed.stop().expect("it ends");
    wait_for(&cluster, "operator", "host show h0", "/status/hostState", json!("unreachable")).await;
    assert_contains(&succeeds("host show h0"), &["Failover: not fenced", "waits for the host"]);
    assert_contains(
        &succeeds("host recover h0 --dry-run"),
        &["volume \"web\" has no verified backup", "there is no other host"],
    );
    assert_contains(&fails("host recover h0 --yes"), &["rempart host fence h0"]);
    assert_contains(&fails("host fence h0"), &["corrupt", "--yes"]);
    assert_contains(
        &rempart(&cluster, 1, "alice", "host fence h0 --yes").unwrap_err(),
        &["operator permissions"],
    );
    succeeds("host fence h0 --yes");
    assert!(symptoms(&json_of(&cluster, "operator", "status")).contains(&"host-fenced"));
    assert_contains(&fails("host recover h0"), &["loses ALL its data", "--yes"]);

    // Without another host the recovery is blocked, and completes once one joins.
    assert_contains(&fails("host recover h0 --yes --timeout 60"), &["is blocked", "still on"]);
    assert!(symptoms(&json_of(&cluster, "operator", "status")).contains(&"failover-blocked"));
    let spare = SimulatedFleet::start(memory[1].path(), &cluster.layout, 1..2, &addresses, &[]);
    let spare = spare.await.expect("a fleet");
    wait_for(&cluster, "operator", "host show h0", "/status/failover/remaining", json!([])).await;
    succeeds("host recover h0 --yes --timeout 60");
    succeeds("host revoke h0 --yes");
    succeeds("host remove h0 --yes --timeout 60");
    spare.stop().expect("it ends");
}
