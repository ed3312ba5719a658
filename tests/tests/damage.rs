//! Tests that a controller with diverged or lost state serves no requests.

use std::process::Command;
use std::time::Duration;

use rempart_api::client::Client;
use rempart_api::cluster::{ReplicaRole, StateDigest};
use rempart_api::{Kind, Urn};
use rempart_tests::database::{query, wipe};
use rempart_tests::{Cluster, Layout, WAIT_TIMEOUT, until_some};
use rustix::process::Signal;
use serde_json::json;
use xxhash_rust::xxh3::xxh3_128;

/// Waits until the controllers agree on a state digest after `index`.
async fn wait_for_equal_digests(operator: &Client, index: u64, ids: &[u64]) -> u64 {
    until_some("all controllers to have the same", WAIT_TIMEOUT, || async {
        let list = operator.replicas().await.map_err(|error| error.to_string())?;
        let compared: Vec<Option<StateDigest>> = list
            .items
            .iter()
            .filter(|one| ids.contains(&one.id))
            .map(|one| one.status.own.as_ref().and_then(|own| own.state_digest.clone()))
            .collect();
        match &compared[0] {
            Some(first) if first.index > index && compared.iter().all(|one| one.as_ref() == Some(first)) => {
                Ok(first.index)
            }
            _ => Err(format!("{compared:?}")),
        }
    })
    .await
}

const BODY: &str = "SELECT body::text FROM resource WHERE name = 'w1'";

/// Pauses a controller once `w1` is in its Postgres, which is written shortly after apply.
async fn pause(cluster: &Cluster, id: usize) {
    until_some("the row to be written", WAIT_TIMEOUT, || async {
        let body = query(&cluster.layout, id, BODY).map_err(|error| error.to_string())?;
        if body.contains("truth") { Ok(()) } else { Err(body) }
    })
    .await;
    cluster.running(id).signal(Signal::STOP);
}

/// Tampers with `w1` in a controller's Postgres. With `digest`, also fixes up the digest. The rule of
/// `controller/src/replica/digest.rs` is reimplemented here, so that a change to it is noticed.
fn tamper(cluster: &Cluster, id: usize, digest: bool) {
    let body = query(&cluster.layout, id, BODY).expect("psql");
    let (before, after) = (body.trim_end(), body.trim_end().replace("truth", "a lie"));
    assert_ne!(before, after);
    let mut sql = format!("UPDATE resource SET body = $r${after}$r$ WHERE name = 'w1';");
    if digest {
        let sum = query(&cluster.layout, id, "SELECT digest FROM replica").expect("psql");
        let digits = sum.trim().strip_prefix("xxh3:").expect("the digest has the xxh3 prefix");
        let sum = u128::from_str_radix(digits, 16).expect("32 digits");
        let hash = |text: &str| xxh3_128(text.as_bytes());
        let sum = sum.wrapping_sub(hash(before)).wrapping_add(hash(&after));
        sql += &format!("UPDATE replica SET digest = 'xxh3:{sum:032x}';");
    }
    query(&cluster.layout, id, &sql).expect("psql");
}

/// Starts a controller that must not serve, and returns its final output.
async fn start_and_await_exit(cluster: &mut Cluster, id: usize) -> String {
    cluster.start_controller(id).expect("it starts");
    await_exit(cluster, id).await
}

async fn await_exit(cluster: &mut Cluster, id: usize) -> String {
    let mut daemon = cluster.take(id);
    until_some("it to end", WAIT_TIMEOUT, || {
        let ended = daemon.exited();
        async move { ended.map(drop).ok_or_else(|| "it runs".to_owned()) }
    })
    .await;
    daemon.log()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn diverged_controller_is_quarantined() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut cluster = Cluster::start(&dir.path().join("c"), 3).await.expect("a cluster");
    let client = |cluster: &Cluster, id, subject| {
        cluster.client(id, subject).expect("a client").with_retries(WAIT_TIMEOUT)
    };
    let operator = client(&cluster, 1, "operator");
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    let w1 = Urn::in_tenant(Kind::Workspace, "acme", "w1");
    let body = json!({ "annotations": { "note": "truth" } });
    client(&cluster, 1, "alice").put(&w1, &body).await.expect("a workspace");
    let compared = wait_for_equal_digests(&operator, 0, &[1, 2, 3]).await;

    // Stop a follower, tamper with it while keeping its digest consistent, and restart it.
    let list = operator.replicas().await.expect("a list");
    let mut followers =
        list.items.iter().filter(|one| one.status.role != ReplicaRole::Leader).map(|one| one.id);
    let damaged = usize::try_from(followers.next().expect("a follower")).expect("an id");
    pause(&cluster, damaged).await;
    tamper(&cluster, damaged, true);
    cluster.kill(damaged);
    let why = start_and_await_exit(&mut cluster, damaged).await;
    assert!(why.contains("but the majority's was"), "it knows why");
    let why = start_and_await_exit(&mut cluster, damaged).await;
    assert!(why.contains("this controller is quarantined"), "it does not start any more");

    // The others go on, and still agree.
    let remaining: Vec<usize> = (1..=3).filter(|id| *id != damaged).collect();
    let alice = client(&cluster, remaining[0], "alice");
    alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w2"), &json!({})).await.expect("accepted");
    let operator = client(&cluster, remaining[1], "operator");
    wait_for_equal_digests(&operator, compared, &remaining.iter().map(|id| *id as u64).collect::<Vec<_>>())
        .await;

    // A controller whose rows do not match its digest refuses to start.
    pause(&cluster, remaining[0]).await;
    tamper(&cluster, remaining[0], false);
    cluster.kill(remaining[0]);
    let why = start_and_await_exit(&mut cluster, remaining[0]).await;
    assert!(why.contains("the rows in Postgres differ from those that this controller wrote"), "it looks");
}

async fn wait_until_voter(operator: &Client, id: u64) {
    until_some(&format!("controller {id} to vote"), WAIT_TIMEOUT, || async {
        let list = operator.replicas().await.map_err(|error| error.to_string())?;
        let found = list.items.into_iter().find(|one| one.id == id);
        let votes = found.as_ref().is_some_and(|one| one.status.role == ReplicaRole::Voter);
        if votes { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

async fn write(alice: &Client, names: std::ops::Range<usize>) {
    for number in names {
        let urn = Urn::in_tenant(Kind::Workspace, "acme", &format!("w{number}"));
        alice.put(&urn, &json!({})).await.expect("accepted");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_that_lost_its_log_does_not_rejoin() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let layout = Layout::with_spares(&dir.path().join("c"), 1, 2).expect("ports");
    let mut cluster = Cluster::start_layout(layout.clone(), &[]).await.expect("a cluster");
    let client = |id, subject: &str| {
        let token = layout.token(subject).expect("a token");
        Client::new(&layout.url(id), &token).expect("a client").with_retries(WAIT_TIMEOUT)
    };
    let operator = client(1, "operator");
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    for id in [2, 3] {
        cluster.start_controller(id).expect("it joins and starts");
        operator.join_replica(id as u64, &layout.internal_address(id)).await.expect("accepted");
        wait_until_voter(&operator, id as u64).await;
    }
    let (operator, alice) = (client(2, "operator"), client(2, "alice"));

    // Controller 1 has no configured peers and has lost its disk. It must not found a second cluster.
    let founded = || {
        let output = std::fs::read_to_string(layout.log(1)).expect("its log");
        output.matches("bootstrapping a cluster").count()
    };
    cluster.kill(1);
    wipe(&layout.data_dir(1)).await;
    cluster.start_controller(1).expect("it starts");
    write(&alice, 0..100).await;
    until_some("the first one to wait for another in its place", WAIT_TIMEOUT, || async {
        let list = operator.replicas().await.map_err(|error| error.to_string())?;
        let why = list.items.into_iter().find(|one| one.id == 1).and_then(|one| one.status.waiting_for);
        if why.as_ref().is_some_and(|why| why.contains("it lost its log")) {
            Ok(())
        } else {
            Err(format!("{why:?}"))
        }
    })
    .await;
    assert_eq!(founded(), 1, "once, at its first start");
    let workspaces = Urn::in_tenant(Kind::Workspace, "acme", "");
    assert_eq!(client(3, "alice").list_all(&workspaces, None).await.expect("a list").len(), 100);
    let result = client(1, "operator").with_retries(Duration::ZERO).replicas().await;
    assert!(
        result.is_err()
            || result.is_ok_and(|list| list.items.iter().any(|one| one.id == 2) || list.warning.is_some())
    );

    // An old copy of the data directory is intact, but lacks later entries.
    let (data, copy) = (layout.data_dir(3), dir.path().join("copy"));
    cluster.kill(3);
    until_some("its Postgres to have ended", WAIT_TIMEOUT, || async {
        let runs = data.join("postgres/data/postmaster.pid").exists();
        if runs { Err("it runs".to_owned()) } else { Ok(()) }
    })
    .await;
    assert!(Command::new("cp").arg("-a").args([&data, &copy]).status().expect("cp runs").success());
    cluster.start_controller(3).expect("it starts");
    cluster.ready(3).await.expect("it serves");
    write(&alice, 100..110).await;
    cluster.kill(3);
    wipe(&data).await;
    std::fs::rename(&copy, &data).expect("put back");
    let why = start_and_await_exit(&mut cluster, 3).await;
    assert!(why.contains("is an older copy of this controller's data"), "{why}");
}
