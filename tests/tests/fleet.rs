//! Tests twenty simulated hosts: their instances from the first PUT to the last deletion, and their sessions with a slow leader.

use std::sync::Arc;
use std::time::Duration;

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{
    Cluster, InventoryTotals, SimulatedFleet, WAIT_TIMEOUT, fleet_directory, instance, try_until_some,
    until_some, volume,
};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::task::JoinSet;

const HOSTS: usize = 20;
const INSTANCES: usize = 200;
const CLIENTS: usize = 8;

/// Does the same to every instance, several at a time.
async fn for_each_instance<F, Fut>(alice: &Client, act: F)
where
    F: Fn(Client, String) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    let act = Arc::new(act);
    let mut clients = JoinSet::new();
    for first in 0..CLIENTS {
        let (alice, act) = (alice.clone(), act.clone());
        clients.spawn(async move {
            for number in (first..INSTANCES).step_by(CLIENTS) {
                act(alice.clone(), format!("i{number}")).await;
            }
        });
    }
    while let Some(ended) = clients.join_next().await {
        ended.expect("it ends well");
    }
}

/// Waits until there are `count` resources of a kind and all satisfy `good`.
async fn wait_for_all(
    alice: &Client,
    description: &str,
    kind: Kind,
    count: usize,
    condition: impl Fn(&Value) -> bool,
) {
    let list = Urn::in_workspace(kind, "acme", "w", "");
    until_some(&format!("all {description}"), WAIT_TIMEOUT, || async {
        let views = alice.list_all(&list, None).await.map_err(|error| error.to_string())?;
        let others = views.iter().find(|view| !condition(view.status.as_ref().unwrap_or(&Value::Null)));
        match others {
            None if views.len() == count => Ok(()),
            other => Err(format!("{} of {count}; {other:?}", views.len())),
        }
    })
    .await;
}

async fn wait_for_hosts(fleet: &mut SimulatedFleet, condition: impl Fn(&InventoryTotals) -> bool) {
    let begin = std::time::Instant::now();
    loop {
        let totals = fleet.inventory().await.expect("it runs");
        if condition(&totals) {
            return;
        }
        assert!(begin.elapsed() < WAIT_TIMEOUT, "timed out waiting for the hosts: {totals:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Creates a tenant and its instances through a controller, and returns the tenant's client.
async fn create_instances(cluster: &Cluster, controller: usize) -> Client {
    let operator = cluster.client(controller, "operator").expect("a client");
    let alice = cluster.client(controller, "alice").expect("a client");
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");

    for_each_instance(&alice, |alice, name| async move {
        let disk = json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500" } });
        alice.put(&volume(&name), &disk).await.expect("a volume");
        let boot = json!({ "deviceRef": format!("block-storages/{name}") });
        let spec = json!({ "skuRef": "skus/d2xs", "zone": "a", "bootVolume": boot });
        alice.put(&instance(&name), &json!({ "spec": spec })).await.expect("an instance");
    })
    .await;
    wait_for_all(&alice, "active", Kind::Instance, INSTANCES, |status| status["state"] == "active").await;
    alice
}

async fn start_instances(alice: &Client) {
    for_each_instance(alice, |alice, name| async move {
        alice.act(&instance(&name), "start").await.expect("accepted");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simulated_fleet_lifecycle_leaves_no_resources() {
    let (dir, memory) = (tempfile::tempdir().expect("a temporary directory"), fleet_directory());
    let cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let addresses = cluster.layout.internal_addresses();
    let fleet = SimulatedFleet::start(memory.path(), &cluster.layout, 0..HOSTS, &addresses, &[]);
    let mut fleet = fleet.await.expect("a fleet");
    let alice = create_instances(&cluster, 1).await;
    let totals = fleet.inventory().await.expect("it runs");
    let sessions: usize = fleet.sessions().await.expect("it runs").values().sum();
    assert_eq!(
        (totals.hosts, totals.domains, totals.running, sessions),
        (HOSTS, INSTANCES, 0, HOSTS),
        "{totals:?}"
    );

    start_instances(&alice).await;
    let on = |status: &Value| status["state"] == "active" && status["powerState"] == "on";
    wait_for_all(&alice, "on", Kind::Instance, INSTANCES, on).await;
    wait_for_hosts(&mut fleet, |totals| totals.running == INSTANCES).await;

    for_each_instance(&alice, |alice, name| async move {
        alice.delete(&instance(&name)).await.expect("accepted");
        alice.delete(&volume(&name)).await.expect("accepted");
    })
    .await;
    wait_for_all(&alice, "gone", Kind::Instance, 0, |_| false).await;
    wait_for_all(&alice, "gone", Kind::BlockStorage, 0, |_| false).await;
    wait_for_hosts(&mut fleet, |totals| {
        *totals == InventoryTotals { hosts: HOSTS, domains: 0, running: 0, records: 0, files: 0 }
    })
    .await;
    fleet.stop().expect("it ends well");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_outlast_paused_followers_on_a_busy_server() {
    let (dir, memory) = (tempfile::tempdir().expect("a temporary directory"), fleet_directory());
    // The lease lasts half of this. The load alone must not cause an election, which does end sessions.
    let settings = [("REMPART_ELECTION_MS", "4000")];
    let cluster = Cluster::start_with(&dir.path().join("c"), 3, &settings).await.expect("a cluster");
    let addresses = cluster.layout.internal_addresses();
    let fleet =
        SimulatedFleet::start(memory.path(), &cluster.layout, 0..HOSTS, &addresses, &["--boot-ms", "400"]);
    let _fleet = fleet.await.expect("a fleet");
    let operators: Vec<_> = (1..=3).map(|id| cluster.client(id, "operator").expect("a client")).collect();
    let leader = cluster.leader(&operators).await;
    let alice = create_instances(&cluster, leader).await;
    let earlier_log = cluster.running(leader).log().len();
    let signal_followers =
        |signal| (1..=3).filter(|id| *id != leader).for_each(|id| cluster.running(id).signal(signal));

    // The guests finish booting, and their hosts report that, while the leader has no lease.
    start_instances(&alice).await;
    signal_followers(Signal::STOP);
    let load = Arc::new(());
    for load in [(); 4].map(|()| Arc::downgrade(&load)) {
        std::thread::spawn(move || {
            while load.strong_count() > 0 {
                std::hint::spin_loop()
            }
        });
    }
    // Longer than the timeouts of a proposal and of a session.
    let ended = try_until_some("a session to end", Duration::from_secs(20), || async {
        let log = cluster.running(leader).log().split_off(earlier_log);
        log.lines().find(|line| line.contains("session ended")).map(str::to_owned).ok_or_else(String::new)
    })
    .await;
    signal_followers(Signal::CONT);
    ended.expect_err("no session ends");
    wait_for_all(&alice, "on", Kind::Instance, INSTANCES, |status| status["powerState"] == "on").await;
    let log = cluster.running(leader).log().split_off(earlier_log);
    assert!(!log.contains("session ended") && !log.contains("host unreachable"), "{log}");
}
