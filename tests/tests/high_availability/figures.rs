//! Measures the time from a host's death until its guests have been started elsewhere.

#![allow(clippy::print_stdout)] // figures are printed

use std::time::{Duration, Instant};

use rempart_api::{Kind, Urn};
use rempart_tests::{
    Cluster, Hypervisor, SimulatedFleet, StorageNetwork, WAIT_TIMEOUT, create_sku, fleet_directory, instance,
    until_some, volume,
};
use serde_json::json;

use super::site::{CEPH_SKU, FASTEST_FAILOVER, Site, plug_in};

const TARGET: Duration = Duration::from_secs(30);
const SIMULATED_GUESTS: usize = 200;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "figures, not a test: make bench"]
async fn one_real_guest() {
    let mut site = Site::open(2, 3, CEPH_SKU, None).await;
    let cut = site.cut_power();
    let outage = site.wait_for_restart(cut).await;
    println!("failover of 1 real guest: started after {outage:.1?}, reachable after {:.1?}", cut.elapsed());
    assert!(outage <= TARGET);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "figures, not a test: make bench"]
async fn many_simulated_guests() {
    fail_over_simulated_guests(&[]).await;
    fail_over_simulated_guests(&[FASTEST_FAILOVER]).await;
}

/// Agents, probes and Ceph's blocklist are real; guests and their disks are simulated.
async fn fail_over_simulated_guests(settings: &[(&'static str, &str)]) {
    let dir = tempfile::Builder::new().prefix("rp").tempdir_in("/tmp").expect("a temporary directory");
    let storage = StorageNetwork::create(dir.path()).expect("a network");
    let ceph =
        storage.start_ceph(&dir.path().join("ceph"), rempart_lab::CephRelease::Installed).expect("a cluster");
    let cluster = Cluster::start_with(&dir.path().join("c"), 3, settings).await.expect("a cluster");
    let (controllers, pooled) = (cluster.layout.internal_addresses(), fleet_directory());
    // Only their network namespaces are used.
    let servers =
        ["h1v", "h2v"].map(|name| Hypervisor::start_apart(&dir.path().join(name)).expect("a namespace"));
    let forwarders =
        [0, 1].map(|position| plug_in(&storage, position, &servers[position].network(), &controllers));
    let memory = [fleet_directory(), fleet_directory()];
    let start = async |position: usize, hosts: std::ops::Range<usize>| {
        let (dir, namespace) = (memory[position].path(), servers[position].network());
        for name in hosts.clone().map(|number| format!("h{number}")) {
            ceph.connect(&dir.join(&name), &name).expect("connected");
        }
        let flags = ["--pooled-volumes", pooled.path().to_str().expect("text")];
        SimulatedFleet::start_in(Some(&namespace), dir, &cluster.layout, hosts, &controllers, &flags)
            .await
            .expect("a fleet")
    };
    let client = |subject| cluster.client(1, subject).expect("a client").with_retries(WAIT_TIMEOUT);
    let (operator, alice) = (client("operator"), client("alice"));
    let prepare = async |host: &str| {
        let spec = json!({ "spec": { "zone": "a", "overcommit": { "diskPercent": 10_000 } } });
        operator.put(&Urn::global(Kind::Host, host), &spec).await.expect("settings");
        until_some("the host to report the storage pool", WAIT_TIMEOUT, || async {
            let view =
                operator.get(&Urn::global(Kind::Host, host)).await.map_err(|error| error.to_string())?;
            let pool = &view.status.unwrap_or_default()["host"]["pools"][0];
            if pool["id"].is_string() { Ok(()) } else { Err(pool.to_string()) }
        })
        .await;
    };

    let mut doomed = start(0, 0..1).await;
    prepare("h0").await;
    create_sku(&operator, CEPH_SKU, &[("pool", "ceph")]).await;
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");
    for name in (0..SIMULATED_GUESTS).map(|number| format!("i{number}")) {
        let disk = json!({ "spec": { "sizeGB": 1, "skuRef": format!("skus/{CEPH_SKU}") } });
        alice.put(&volume(&name), &disk).await.expect("a volume");
        let boot = json!({ "deviceRef": format!("block-storages/{name}") });
        let spec = json!({ "skuRef": "skus/d2xs", "zone": "a", "bootVolume": boot });
        alice.put(&instance(&name), &json!({ "spec": spec })).await.expect("an instance");
    }
    for urn in (0..SIMULATED_GUESTS).map(|number| instance(&format!("i{number}"))) {
        until_some("the instance to be startable", WAIT_TIMEOUT, || async {
            alice.act(&urn, "start").await.map_err(|error| error.to_string())
        })
        .await;
    }
    wait_until_running(&mut doomed, SIMULATED_GUESTS).await;
    let mut spares = start(1, 1..5).await;
    for host in ["h1", "h2", "h3", "h4"] {
        prepare(host).await;
    }

    let cut = Instant::now();
    forwarders[0].set_frozen(true);
    storage.set_link(1, false).expect("a link");
    drop(doomed);
    wait_until_running(&mut spares, 1).await;
    let first = cut.elapsed();
    wait_until_running(&mut spares, SIMULATED_GUESTS).await;
    let last = cut.elapsed();
    println!(
        "failover of {SIMULATED_GUESTS} simulated guests with {settings:?}: the first started after {first:.1?}, the last after {last:.1?}"
    );
    assert!(last <= TARGET);
}

async fn wait_until_running(fleet: &mut SimulatedFleet, count: usize) {
    let (began, mut tick) = (Instant::now(), tokio::time::interval(Duration::from_millis(100)));
    loop {
        let totals = fleet.inventory().await.expect("it runs");
        if totals.running >= count {
            return;
        }
        assert!(began.elapsed() < WAIT_TIMEOUT, "{totals:?}");
        tick.tick().await;
    }
}
