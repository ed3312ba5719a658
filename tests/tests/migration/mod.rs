//! Tests migrations of real guests between two hosts. Each guest writes to its disks through a connection that must stay open.

pub(crate) mod connection;
mod drains;
mod faults;
mod figures;
mod hosts;
mod metrics;
mod network;
mod overlaps;
mod recovery;
pub(crate) mod scenario;
mod storage;

use rempart_tests::{ROUTER, instance};
use serde_json::json;

use crate::traffic::fixture::Fixture;
use scenario::{NAME, Scenario, host, rempart};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drain_moves_a_guest_with_its_connection_and_data() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", Some("safe")).await;
    scenario.fixture.log_progress("the guest runs");
    scenario.connection().write_record(0).expect("it is written");
    scenario.records = 1;
    rempart(&scenario.fixture, &format!("snapshot create before --instance {NAME} --timeout 120"));

    let source = host(scenario.guest.host);
    scenario.start_writing();
    for _ in 0..2 {
        scenario.fixture.operator.act(&source, "drain").await.expect("a drain is idempotent");
    }
    let status = scenario.wait_for_operator(&source, |status| status["drain"]["settled"] == true).await;
    assert_eq!(
        (&status["drain"]["running"], &status["drain"]["remaining"]),
        (&json!(0), &json!([])),
        "{status}"
    );
    scenario.follow();
    scenario.assert_undisturbed().await;
    assert!(scenario.history().await.contains("LiveMigrated"));
    scenario.fixture.log_progress("its host is empty");

    // The security group still applies, in both directions.
    let closed = format!("curl -sS -m 2 http://{}/", scenario.address);
    scenario.fixture.external.run(&closed).expect_err("a closed port");
    assert_eq!(scenario.connection().run(&format!("ping -c 1 -W 10 {ROUTER} >/dev/null; echo $?")), "0");

    scenario.fixture.operator.act(&source, "uncordon").await.expect("accepted");
    scenario.migrate(json!({})).await;
    scenario.fixture.log_progress("it is back");

    // The snapshot has travelled both ways: it has the first record, and no other.
    rempart(&scenario.fixture, &format!("stop {NAME} --timeout 120"));
    rempart(&scenario.fixture, "snapshot restore before --yes --timeout 120");
    scenario.fixture.alice.act(&instance(NAME), "start").await.expect("accepted");
    scenario.records = 1;
    scenario.reconnect().await;
    assert_eq!(
        scenario.connection().run("dd if=/dev/vda skip=500001 count=1 2>/dev/null | tr -d '\\0' | wc -c"),
        "0"
    );
}
