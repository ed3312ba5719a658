//! Tests which leader failures are detected immediately, with real processes and a real kernel.

use std::time::{Duration, Instant};

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, until_some};
use rustix::process::Signal;
use serde_json::json;

/// The election timeout range in milliseconds. It is long, so that a faster failover cannot be due to the timeout.
const ELECTION_TIMEOUT_MS: (u64, u64) = (15_000, 20_000);

/// Tries `clients` in turn until one accepts the write.
async fn write(clients: &[&Client], name: &str) {
    let urn = Urn::in_workspace(Kind::SecurityGroup, "acme", "w", name);
    let mut turn = 0;
    until_some("a write to be accepted", Duration::from_millis(ELECTION_TIMEOUT_MS.1 * 3), || {
        let client = clients[turn % clients.len()];
        turn += 1;
        let urn = urn.clone();
        async move { client.put(&urn, &json!({ "spec": {} })).await.map_err(|error| error.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_does_not_wait_for_the_election_timeout() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let silence = ELECTION_TIMEOUT_MS.1.to_string();
    let settings = [("REMPART_ELECTION_MS", silence.as_str())];
    let mut cluster = Cluster::start_with(&dir.path().join("c"), 3, &settings).await.expect("a cluster");
    let clients = |subject| -> Vec<Client> {
        let client =
            |id| cluster.client(id, subject).expect("a client").with_retries(Duration::from_secs(60));
        (1..=3).map(client).collect()
    };
    let (operators, alices) = (clients("operator"), clients("alice"));
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operators[0].put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    alices[0].put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");

    // After SIGKILL, a write is accepted before the minimum timeout. The second round kills a leader that was itself elected this
    // way.
    for round in 0..2 {
        let leader = cluster.leader(&operators).await;
        let others: Vec<&Client> = (1..=3).filter(|id| *id != leader).map(|id| &alices[id - 1]).collect();
        let began = Instant::now();
        cluster.kill(leader);
        write(&others, &format!("after-{round}")).await;
        let took = began.elapsed();
        eprintln!("leader {leader} killed: the next write was accepted after {took:?}");
        assert!(
            took < Duration::from_millis(ELECTION_TIMEOUT_MS.0),
            "timed out waiting for a failover without an election timeout: {took:?}"
        );
        cluster.start_controller(leader).expect("it starts");
        cluster.ready(leader).await.expect("an address");
    }

    // A paused leader's sockets stay open and its kernel accepts connections, so only the timeout detects it.
    let leader = cluster.leader(&operators).await;
    let others: Vec<&Client> = (1..=3).filter(|id| *id != leader).map(|id| &alices[id - 1]).collect();
    let began = Instant::now();
    cluster.running(leader).signal(Signal::STOP);
    write(&others, "asleep").await;
    let took = began.elapsed();
    cluster.running(leader).signal(Signal::CONT);
    eprintln!("leader {leader} asleep: the next write was accepted after {took:?}");
    // The last heartbeat arrived at most one interval before the pause.
    let least = Duration::from_millis(ELECTION_TIMEOUT_MS.0 - ELECTION_TIMEOUT_MS.1 * 15 / 100);
    assert!(took >= least, "a leader that slept was replaced after {took:?}");
    write(&alices.iter().collect::<Vec<_>>(), "awake").await;
}
