//! Tests that data held by only one controller survives its replacement.

use rempart_api::client::Client;
use rempart_api::cluster::{Replica, ReplicaRole};
use rempart_tests::database::query as ask;
use rempart_tests::until_accepted;

use super::*;

async fn wait_for_replica(
    operator: &Client,
    id: u64,
    description: &str,
    reached: impl Fn(Option<&Replica>) -> bool,
) {
    until_some(&format!("controller {id} to be {description}"), TIMEOUT, || async {
        let list = operator.replicas().await.map_err(|error| error.to_string())?;
        let found = list.items.iter().find(|replica| replica.id == id);
        if reached(found) { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blobs_survive_replacing_the_only_controller() {
    let mut fixture = Fixture::with_spares(1, 1, &[("REMPART_SNAPSHOT_AFTER_MIB", "1")]).await;
    let mut names = Vec::new();
    for number in 0..12 {
        let (urn, bytes) = (fixture.volume(1, &format!("v{number}"), 1).await, noise(MIB, 2 * number));
        fixture.upload(1, &urn, &query("raw", &bytes), bytes.clone()).await.expect(200, "\"active\"");
        names.push(format!("{}.raw", sha256_of(&bytes)));
    }
    names.sort();
    let client = |fixture: &Fixture, id, subject| {
        fixture.cluster.client(id, subject).expect("a client").with_retries(TIMEOUT)
    };
    let (alice, operator) = (client(&fixture, 1, "alice"), client(&fixture, 1, "operator"));
    // Write enough to compact the log, so that a new controller gets a snapshot, which has no audit trail.
    let notes: serde_json::Map<_, _> =
        (0..16).map(|key| (format!("n{key}"), json!("x".repeat(1000)))).collect();
    let workspace = Urn::in_tenant(Kind::Workspace, "acme", "w");
    let mut written = None;
    for number in 0..125 {
        let body = json!({ "annotations": notes, "labels": { "round": format!("r{number}") } });
        written = alice.put(&workspace, &body).await.expect("accepted").1.metadata.resource_version;
    }
    let purged = |one: &Replica| one.status.own.as_ref().is_some_and(|own| own.purged_index > Some(0));
    wait_for_replica(&operator, 1, "without the beginning of its log", |one| one.is_some_and(purged)).await;

    let layout = fixture.cluster.layout.clone();
    fixture.cluster.start_controller(2).expect("it joins and starts");
    operator.join_replica(2, &layout.internal_address(2)).await.expect("accepted");
    let votes = |one: &Replica| matches!(one.status.role, ReplicaRole::Voter | ReplicaRole::Leader);
    wait_for_replica(&operator, 2, "voting", |one| one.is_some_and(votes)).await;
    until_accepted("the removal", || operator.remove_replica(1)).await;
    let operator = client(&fixture, 2, "operator");
    wait_for_replica(&operator, 1, "gone", |one| one.is_none()).await;
    fixture.cluster.kill(1);
    assert_eq!(fixture.files(2), names);
    assert_eq!(ask(&layout, 2, "SELECT count(*) FROM audit_gap").expect("a row").trim(), "0");
    // Applied entries reach Postgres asynchronously.
    let history = format!("SELECT count(*) FROM audit WHERE subject = '{workspace}'");
    until_some("the whole history of the workspace", TIMEOUT, || async {
        let rows = ask(&layout, 2, &history)?;
        if rows.trim().parse().ok() == written { Ok(()) } else { Err(format!("{rows} of {written:?}")) }
    })
    .await;
}
