//! Tests membership changes and log compaction while clients write.

use rempart_api::client::{Client, ClientError};
use rempart_api::cluster::{Replica, ReplicaRole};
use rempart_api::{Kind, Urn};
use rempart_mutual_tls::{ExpectedPeer, MuxChannel};
use rempart_proto::raft::v1::ReportRequest;
use rempart_proto::raft::v1::leader_client::LeaderClient;
use rempart_tests::database::{ANSWERS, RESOURCES, query};
use rempart_tests::identity::{connection, controller_credentials};
use rempart_tests::{Cluster, Layout, WAIT_TIMEOUT, until_accepted, until_some};
use rustix::process::Signal;
use serde_json::json;
use tonic::Code;

use crate::restore::usage;

/// The size of an annotation, chosen so that the log quickly reaches a MiB.
const NOTE_BYTES: usize = 1000;

fn workspace(name: &str) -> Urn {
    Urn::in_tenant(Kind::Workspace, "acme", name)
}

/// Writes enough to make every controller compact its log again.
async fn write_much(alice: &Client, round: &str) {
    let note = "x".repeat(NOTE_BYTES);
    let notes: serde_json::Map<_, _> = (0..16).map(|key| (format!("n{key}"), json!(note))).collect();
    for number in 0..190 {
        let urn = workspace(&format!("w{}", number % 20));
        let body = json!({ "annotations": notes, "labels": { "round": round } });
        alice.put(&urn, &body).await.expect("accepted");
    }
}

async fn find_replica(operator: &Client, id: u64) -> Option<Replica> {
    let list = operator.replicas().await.ok()?;
    list.items.into_iter().find(|replica| replica.id == id)
}

async fn wait_for_replica(
    operator: &Client,
    id: u64,
    description: &str,
    reached: impl Fn(Option<&Replica>) -> bool,
) -> Option<Replica> {
    let description = format!("controller {id} to be {description}");
    until_some(&description, WAIT_TIMEOUT, || async {
        let list = operator.replicas().await.map_err(|error| error.to_string())?;
        let found = list.items.into_iter().find(|replica| replica.id == id);
        if reached(found.as_ref()) { Ok(found) } else { Err(format!("{found:?}")) }
    })
    .await
}

fn is_voter(replica: Option<&Replica>) -> bool {
    replica.is_some_and(|one| matches!(one.status.role, ReplicaRole::Voter | ReplicaRole::Leader))
}

fn assert_refused(result: Result<(), ClientError>, status: u16, expected: &str) {
    let error = result.expect_err("it is refused");
    assert_eq!(error.status(), Some(status), "{error}");
    assert!(error.to_string().contains(expected), "{error}");
}

async fn leader(operator: &Client) -> usize {
    let list = operator.replicas().await.expect("a list");
    let leader = list.items.iter().find(|one| one.status.role == ReplicaRole::Leader).expect("a leader");
    usize::try_from(leader.id).expect("an id")
}

/// Waits until the controllers' databases are identical, including the audit trail and the usage records from the first entry.
async fn wait_for_equal_databases(layout: &Layout, ids: &[usize]) {
    let everything = "SELECT md5(string_agg(t::text, '' ORDER BY t::text)) FROM";
    let tables = ["audit t", "usage_record t", RESOURCES, ANSWERS];
    until_some("the databases to be the same", WAIT_TIMEOUT, || async {
        let digests: Vec<Vec<String>> = ids
            .iter()
            .map(|id| {
                let digest = |table| query(layout, *id, &format!("{everything} {table}"));
                tables.iter().map(digest).map(|digest| digest.expect("rows")).collect()
            })
            .collect();
        if digests.iter().all(|digest| *digest == digests[0]) { Ok(()) } else { Err(format!("{digests:?}")) }
    })
    .await;
    for id in ids {
        assert_eq!(query(layout, *id, "SELECT count(*) FROM audit_gap").expect("a row").trim(), "0");
        assert_eq!(query(layout, *id, "SELECT count(*) FROM usage_record").expect("a row").trim(), "1");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controllers_come_and_go() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let layout = Layout::with_spares(&dir.path().join("c"), 3, 2).expect("ports");
    let settings = [("REMPART_SNAPSHOT_AFTER_MIB", "1")];
    let mut cluster = Cluster::start_layout(layout, &settings).await.expect("a cluster");
    let client = |cluster: &Cluster, id, subject| {
        cluster.client(id, subject).expect("a client").with_retries(WAIT_TIMEOUT)
    };
    let operator = client(&cluster, 1, "operator");
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    let alice = client(&cluster, 1, "alice");
    assert_refused(alice.lead_replica(2).await, 403, "");
    assert_refused(alice.replicas().await.map(|_| ()), 403, "");

    cluster.settled_version().await;
    usage::delete_address(&alice, &usage::create_address(&operator, &alice).await).await;

    // Each controller compacts its log independently.
    write_much(&alice, "one").await;
    write_much(&alice, "two").await;
    for id in 1..=3 {
        let own =
            |replica: Option<&Replica>| replica.and_then(|one| one.status.own.clone()).unwrap_or_default();
        wait_for_replica(&operator, id, "without the beginning of its log", |one| {
            own(one).purged_index > Some(0)
        })
        .await;
    }

    // Leadership is transferred only to the requested voter.
    let first = leader(&operator).await;
    let second = first % 3 + 1;
    until_accepted("the handover", || operator.lead_replica(second as u64)).await;
    assert_eq!(leader(&operator).await, second);
    assert_refused(operator.lead_replica(9).await, 409, "is not a voter");

    // One controller is lost with its disk, and returns under a new id.
    let dead = second % 3 + 1;
    let alive: Vec<usize> = (1..=3).filter(|id| *id != dead).collect();
    cluster.kill(dead);
    let operator = client(&cluster, alive[0], "operator");
    let removals =
        tokio::join!(operator.remove_replica(alive[0] as u64), operator.remove_replica(alive[1] as u64));
    for removal in <[_; 2]>::from(removals) {
        assert_refused(removal, 409, &format!("[{dead}] are not"));
    }
    rempart_tests::database::wipe(&cluster.layout.data_dir(dead)).await;
    assert_refused(operator.join_replica(dead as u64, "127.0.0.1:1").await, 409, "is already a member");
    let used_address = cluster.layout.internal_address(alive[0]);
    assert_refused(operator.join_replica(4, &used_address).await, 409, "is the address of controller");
    assert_refused(operator.join_replica(4, "somewhere").await, 422, "HOST:PORT");
    assert_refused(operator.join_replica(u64::MAX, "127.0.0.1:1").await, 409, "the highest ID so far is 3");
    // Join with a wrong address first: replication stalls until it is corrected.
    operator.join_replica(4, "127.0.0.1:1").await.expect("accepted");
    let at = |one: Option<&Replica>| one.map(|one| one.spec.address.clone()).unwrap_or_default();
    wait_for_replica(&operator, 4, "joining from nowhere", |one| at(one) == "127.0.0.1:1").await;
    operator.join_replica(4, &cluster.layout.internal_address(4)).await.expect("accepted");
    let joining = wait_for_replica(&operator, 4, "joining", |one| one.is_some()).await.expect("it exists");
    assert_eq!(joining.status.role, ReplicaRole::Joining);
    assert!(joining.status.waiting_for.is_some_and(|why| why.contains("to start at")));
    cluster.start_controller(4).expect("it joins and starts");
    wait_for_replica(&operator, 4, "voting", is_voter).await;
    until_accepted("the removal", || operator.remove_replica(dead as u64)).await;
    wait_for_replica(&operator, dead as u64, "gone", |one| one.is_none()).await;
    assert_refused(operator.join_replica(dead as u64, "127.0.0.1:1").await, 409, "ids are never reused");
    assert_refused(operator.remove_replica(7).await, 404, "controller 7 does not exist");
    cluster.ready(4).await.expect("it serves");
    let on_four = client(&cluster, 4, "alice");
    let listed = on_four.list_all(&workspace(""), None).await.expect("a list");
    assert_eq!(listed.len(), 20);
    let round =
        |one: &rempart_api::ResourceView| one.labels.as_ref().and_then(|labels| labels.get("round").cloned());
    assert!(listed.iter().all(|one| round(one).as_deref() == Some("two")));
    write_much(&on_four, "three").await;
    wait_for_equal_databases(&cluster.layout, &[alive[0], alive[1], 4]).await;

    // The leader itself can be removed.
    let leading = leader(&operator).await;
    cluster.start_controller(5).expect("it joins and starts");
    let operator = client(&cluster, 4, "operator");
    operator.join_replica(5, &cluster.layout.internal_address(5)).await.expect("accepted");
    wait_for_replica(&operator, 5, "voting", is_voter).await;
    let remaining: Vec<usize> = [alive[0], alive[1], 4, 5].into_iter().filter(|id| *id != leading).collect();
    let its_own = controller_credentials(&cluster.layout.identity_dir(leading)).expect("its keys");
    let at = cluster.layout.internal_address(remaining[0]);
    let mut channel = LeaderClient::new(MuxChannel::new(
        connection(&its_own, ExpectedPeer::AnyController, &at).expect("an address"),
    ));
    channel.report(ReportRequest {}).await.expect("a controller may ask");
    until_accepted("the removal", || operator.remove_replica(leading as u64)).await;
    wait_for_replica(&operator, leading as u64, "gone", |one| one.is_none()).await;
    let denied = channel.report(ReportRequest {}).await.expect_err("it was removed");
    assert_eq!(denied.code(), Code::Unauthenticated, "over a stream that stood before: {denied:?}");
    assert!(denied.message().contains("was removed"), "{denied:?}");
    // A removed controller serves no requests and does not disrupt the cluster.
    let removed = cluster.client(leading, "alice").expect("a client");
    let answer = removed.get(&workspace("w1")).await;
    assert_eq!(answer.expect_err("it has no leader").status(), Some(503));
    assert!(find_replica(&operator, remaining[0] as u64).await.is_some());

    // Membership changes survive a crash of all controllers.
    let alice = client(&cluster, 5, "alice");
    write_much(&alice, "four").await;
    for id in &remaining {
        cluster.kill(*id);
    }
    for id in &remaining {
        cluster.start_controller(*id).expect("it starts");
    }
    for id in &remaining {
        cluster.ready(*id).await.expect("it is ready");
    }
    let operator = client(&cluster, 5, "operator");
    let members: Vec<u64> =
        operator.replicas().await.expect("a list").items.iter().map(|replica| replica.id).collect();
    let mut expected: Vec<u64> = remaining.iter().map(|id| *id as u64).collect();
    expected.sort_unstable();
    assert_eq!(members, expected);
    write_much(&client(&cluster, remaining[0], "alice"), "five").await;
    wait_for_equal_databases(&cluster.layout, &remaining).await;
}

/// The leader keeps its majority while one controller stalls, and needs that one once the third has left.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removal_waits_for_a_slow_controller() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = Cluster::start(&dir.path().join("c"), 3).await.expect("a cluster");
    let leading = leader(&cluster.client(1, "operator").expect("a client").with_retries(WAIT_TIMEOUT)).await;
    let operator = cluster.client(leading, "operator").expect("a client").with_retries(WAIT_TIMEOUT);
    let slow = leading % 3 + 1;
    let leaving = (slow % 3 + 1) as u64;
    cluster.running(slow).signal(Signal::STOP);
    let mut removal = std::pin::pin!(operator.remove_replica(leaving));
    let early = tokio::time::timeout(std::time::Duration::from_secs(3), &mut removal).await;
    cluster.running(slow).signal(Signal::CONT);
    assert!(early.is_err(), "decided while a needed controller was stalled: {early:?}");
    removal.await.expect("accepted once the controller answers");
    wait_for_replica(&operator, leaving, "gone", |one| one.is_none()).await;
}
