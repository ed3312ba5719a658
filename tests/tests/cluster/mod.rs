//! Tests a cluster's guarantees under process failures, with three real replicas that each have their own Postgres.
//!
//! `tests/crash` covers kills under client load and checks the resulting histories.
//!
//! No host takes part: workspaces, volumes and networks are enough to detect lost or duplicated objects.

mod creation;
mod failures;
mod fixture;
mod start;

use fixture::{
    Caller, Fixture, assert_no_panics, assert_no_warnings, channel, converged_audit_trail, set_up, volume,
    volume_body, workspace,
};
use rempart_api::{Kind, Urn};
use rempart_proto::agent::v1::fleet_client::FleetClient;
use rempart_proto::raft::v1::Payload;
use rempart_proto::raft::v1::leader_client::LeaderClient;
use rempart_proto::raft::v1::raft_client::RaftClient;
use rempart_tests::Layout;
use reqwest::Method;
use serde_json::{Value, json};
use uuid::Uuid;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_replicas_stay_consistent_under_failures() {
    let mut bench = set_up().await;
    bench.log_step("any_replica_serves");
    any_replica_serves(&bench).await;
    bench.log_step("replicas_return_the_same_errors");
    replicas_return_the_same_errors(&bench).await;
    assert_no_warnings(&bench);
    bench.log_step("strangers_are_refused");
    foreign_peers_are_refused(&bench).await;
    bench.log_step("audit_trail_has_every_write");
    audit_trail_has_every_write(&bench).await;
    bench.log_step("retry_gets_the_original_response");
    retry_gets_the_original_response(&bench).await;
    bench.log_step("concurrent_creates_have_one_winner");
    creation::concurrent_creates_have_one_winner(&bench).await;
    bench.log_step("retried_create_gets_the_original_response");
    creation::retried_create_gets_the_original_response(&bench).await;
    bench.log_step("postgres_dies");
    failures::postgres_is_restarted(&bench).await;
    bench.log_step("hung_database_transfers_leadership");
    failures::hung_database_transfers_leadership(&bench).await;
    bench.log_step("the_leader_leaves");
    failures::leader_shuts_down_gracefully(&mut bench).await;
    bench.log_step("paused_leader_serves_no_stale_reads");
    failures::paused_leader_serves_no_stale_reads(&bench).await;
    bench.log_step("a_replica_catches_up");
    failures::a_replica_catches_up(&mut bench).await;
    bench.log_step("quorum_loss_returns_503");
    failures::quorum_loss_returns_503(&mut bench).await;
    bench.log_step("cluster_survives_power_failure");
    failures::cluster_survives_power_failure(&mut bench).await;
    assert_no_panics(&bench);
}

/// A write acknowledged by one replica is immediately visible at all others.
async fn any_replica_serves(bench: &Fixture) {
    let alice = bench.caller("alice");
    let leader = bench.leader().await;
    let followers: Vec<usize> = (1..=3).filter(|id| *id != leader).collect();
    let urn = volume("anywhere");
    let mut version = 0;
    for round in 0..8_u64 {
        for writer in [followers[0], leader, followers[1]] {
            let mark = format!("{round}-{writer}");
            let written = alice.put(writer, &urn, &volume_body(&mark)).await.expect("an answer");
            version += 1;
            assert_eq!(written.status, if version == 1 { 201 } else { 200 }, "{written:?}");
            assert_eq!(written.version(), version);
            for reader in 1..=3 {
                let read = alice.get(reader, &urn).await.expect("an answer");
                assert_eq!(read.status, 200, "via {reader}: {read:?}");
                assert_eq!(
                    (read.version(), &read.body["annotations"]["mark"]),
                    (version, &json!(mark)),
                    "via {reader}"
                );
            }
        }
    }
    // Concurrent writes to one object are serialised in some order.
    let tasks: Vec<_> = (0..30)
        .map(|number| {
            let (alice, urn) = (alice.clone(), urn.clone());
            tokio::spawn(async move {
                alice.put(number % 3 + 1, &urn, &volume_body("x")).await.expect("an answer").version()
            })
        })
        .collect();
    let mut versions = Vec::new();
    for task in tasks {
        versions.push(task.await.expect("it ends"));
    }
    versions.sort_unstable();
    assert_eq!(versions, (version + 1..=version + 30).collect::<Vec<_>>());
    // Lists too.
    let mut lists = Vec::new();
    for id in 1..=3 {
        let client = bench.cluster.client(id, "alice").expect("a client");
        let list = client.list(&urn).await.expect("a list");
        lists.push(serde_json::to_value(list).expect("JSON")["items"].clone());
    }
    assert!(
        lists.iter().all(|list| *list == lists[0] && list.as_array().is_some_and(|items| items.len() == 1)),
        "{lists:?}"
    );
}

async fn replicas_return_the_same_errors(bench: &Fixture) {
    let (alice, mallory) = (bench.caller("alice"), bench.caller("mallory"));
    let unauthenticated = Caller { token: "nonsense".to_owned(), ..alice.clone() };
    let orphan = Urn::in_workspace(Kind::BlockStorage, "acme", "missing", "v");
    let invalid = json!({ "spec": { "sizeGB": "5", "skuRef": "skus/le500" } });
    let valid = volume_body("m");
    let long = volume(&"x".repeat(129));
    type Case<'c> = (&'c Caller, Method, Urn, Option<&'c Value>, Option<u64>, u16);
    let cases: Vec<Case<'_>> = vec![
        (&unauthenticated, Method::GET, volume("v"), None, None, 401),
        (&unauthenticated, Method::PUT, volume("v"), Some(&valid), None, 401),
        (&mallory, Method::GET, volume("anywhere"), None, None, 403),
        (&mallory, Method::PUT, volume("anywhere"), Some(&valid), None, 403),
        (&mallory, Method::PUT, volume("anywhere"), Some(&invalid), None, 403),
        (&mallory, Method::DELETE, volume("anywhere"), None, None, 403),
        (&alice, Method::GET, volume("absent"), None, None, 404),
        (&alice, Method::DELETE, volume("absent"), None, None, 404),
        (&alice, Method::PUT, volume("v"), Some(&invalid), None, 400),
        (&alice, Method::PUT, long, Some(&valid), None, 412),
        (&alice, Method::PUT, orphan, Some(&valid), None, 412),
        (&alice, Method::PUT, volume("anywhere"), Some(&valid), Some(1), 412),
        (&alice, Method::DELETE, workspace("w"), None, None, 412),
        (&alice, Method::POST, volume("anywhere"), None, None, 405),
    ];
    for (caller, method, urn, body, version, status) in cases {
        let mut answers = Vec::new();
        for id in 1..=3 {
            let answer = caller.call(id, method.clone(), &urn, body, version).await.expect("an answer");
            assert_eq!(answer.status, status, "{method} {urn} via {id}: {answer:?}");
            assert_eq!(answer.media_type, "application/problem+json", "{method} {urn} via {id}");
            assert!(answer.request_id.is_some(), "{method} {urn} via {id}");
            answers.push(answer.body);
        }
        assert!(answers.iter().all(|answer| *answer == answers[0]), "{method} {urn}: {answers:#?}");
    }
}

/// A peer from another cluster is refused. `tests/identity.rs` covers hosts, join tokens and expiry.
async fn foreign_peers_are_refused(bench: &Fixture) {
    let layout = &bench.cluster.layout;
    let foreign = Layout { dir: bench.dir.path().join("foreign"), ..layout.clone() };
    std::fs::create_dir_all(&foreign.dir).expect("a directory");
    foreign.init().expect("another cluster");
    let mut peer = RaftClient::new(channel(layout, 1));
    peer.describe(Payload::default()).await.expect("a peer is answered");
    let mut outsider = RaftClient::new(channel(&foreign, 1));
    outsider.describe(Payload::default()).await.expect_err("another cluster's");
    outsider.append_entries(Payload::default()).await.expect_err("another cluster's");
    let mut outsider = LeaderClient::new(channel(&foreign, 1));
    outsider.execute(Payload::default()).await.expect_err("another cluster's");
    // A controller's certificate cannot open an agent session.
    let mut agents = FleetClient::new(channel(layout, 1));
    let refused = agents.session(tokio_stream::pending()).await.map(|_| ()).expect_err("no host");
    assert_eq!(refused.code(), tonic::Code::PermissionDenied, "{refused:?}");
    let token = layout.join_token(&["--host", "h"]).expect("a token");
    for token in [foreign.token("alice").expect("a token"), token] {
        let caller = Caller { token, ..bench.caller("alice") };
        assert_eq!(caller.get(1, &volume("anywhere")).await.expect("an answer").status, 401);
    }
}

/// A controller that missed the leader's response and retries gets the original result, even if the object or the caller's
/// permissions have changed since.
async fn retry_gets_the_original_response(bench: &Fixture) {
    let (alice, operator) = (bench.caller("alice"), bench.caller("operator"));
    let (leader, urn, id) = (bench.leader().await, volume("twice"), Uuid::now_v7());
    let delete = async |again_since: Option<u64>| {
        let request = json!({
            "id": id,
            "caller": { "subject": "alice" },
            "call": { "Delete": { "urn": urn, "if_unmodified_since": null } },
            "again_since": again_since,
        });
        let mut peer = LeaderClient::new(channel(&bench.cluster.layout, leader));
        let answer = peer.execute(Payload { bytes: request.to_string().into() }).await.expect("an answer");
        serde_json::from_slice::<Value>(&answer.into_inner().bytes).expect("JSON")
    };
    let owned_by = async |owner: &str| {
        let tenant = Urn::global(Kind::Tenant, "acme");
        let answer = operator.put(leader, &tenant, &json!({ "spec": { "owners": [owner] } })).await;
        assert_eq!(answer.expect("an answer").status, 200);
    };
    assert_eq!(alice.put(leader, &urn, &volume_body("first")).await.expect("an answer").status, 201);
    assert_eq!(delete(None).await, json!({ "Ok": "Accepted" }));
    let second = alice.put(leader, &urn, &volume_body("second")).await.expect("an answer");
    assert_eq!(second.status, 201, "{second:?}");
    owned_by("mallory").await;
    assert_eq!(delete(Some(1)).await, json!({ "Ok": "Accepted" }));
    owned_by("alice").await;
    let response = alice.get(leader, &urn).await.expect("an answer");
    assert_eq!((response.status, response.created_at()), (200, second.created_at()));
}

/// The audit trail has one row per accepted write, with actor and request id. The rows of refused writes follow later.
async fn audit_trail_has_every_write(bench: &Fixture) {
    let (alice, mallory) = (bench.caller("alice"), bench.caller("mallory"));
    let mut expected = Vec::new();
    let urn = volume("told");
    for id in 1..=3 {
        let refused = mallory.put(id, &urn, &volume_body("no")).await.expect("an answer");
        assert_eq!(refused.status, 403);
        let put = alice.put(id, &urn, &volume_body("yes")).await.expect("an answer");
        expected.push((put.request_id.expect("an id"), "put"));
    }
    let deleted = alice.call(2, Method::DELETE, &urn, None, None).await.expect("an answer");
    assert_eq!(deleted.status, 202, "{deleted:?}");
    let last = deleted.request_id.expect("an id");
    expected.push((last, "delete"));
    let rows = converged_audit_trail(bench, last).await;
    let matching: Vec<_> = rows.iter().filter(|row| row.subject == urn.to_string() && row.accepted).collect();
    assert_eq!(
        matching.iter().map(|row| (row.request_id, row.action.as_str())).collect::<Vec<_>>(),
        expected
    );
    assert!(matching.iter().all(|row| row.actor == "alice"), "{matching:?}");
}
