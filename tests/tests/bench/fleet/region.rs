//! Compares the controllers' CPU time in a large region with that in one a tenth of its size.
//!
//! Hosts and tenants are alike at both sizes, so a cost that grows comes from a scan of the region. Each tenant has a network, an
//! HTTP load balancer and a backup schedule. Its guests are off, but their hosts report metrics for them.

use std::time::{Duration, Instant};

use rempart_api::fleet_network::NetworkPolicyChange;
use rempart_api::{Kind, Urn};
use rempart_tests::metrics;
use serde_json::{Value, json};

use super::create::measured;
use super::number;
use super::plane::{ControlPlane, IdleCpu, Requests};
use super::table::{Round, Table};
use super::work::{self, CREATE, Job, PUT_VOLUMES};

const TENANTS_PER_HOST: usize = 5;
const INSTANCES_PER_TENANT: usize = 20;
/// The number of tenants whose creates are measured.
const SAMPLE_TENANTS: usize = 50;
const CLIENTS: usize = 32;
const HEARTBEAT_SECONDS: f64 = 5.0;
/// The time in which all periodic work recurs.
const IDLE_WINDOW: Duration = Duration::from_secs(60);

/// Measures regions of `BENCH_REGION_HOSTS` (500) hosts, and of a tenth of that.
pub(crate) async fn benchmark(replicas: usize, table: &mut Table) {
    let mut plane = ControlPlane::open(replicas).await;
    plane.fleet_flags = &["--services"];
    let policy = NetworkPolicyChange { close_servers: Some(true), ..NetworkPolicyChange::default() };
    plane.operators[0].change_network_policy(&policy).await.expect("a policy");
    let target = json!({ "spec": { "place": "/srv/backups" } });
    plane.operators[0].put(&Urn::global(Kind::BackupTarget, "main"), &target).await.expect("a target");
    let empty = plane.idle().await;

    let (most, mut results) = (number("BENCH_REGION_HOSTS", 500), Vec::new());
    for hosts in [most / 10, most] {
        let tenants = (hosts - plane.hosts()) * TENANTS_PER_HOST;
        plane.grow_to(hosts).await;
        let round = measure(&plane, tenants, empty).await;
        results.push(table.add("region: CPU of the controllers", &plane.size(), &[round]));
    }
    let ratios = results[0].iter().zip(&results[1]).map(|((name, small), (_, large))| (*name, large / small));
    table.add(
        "region: ratio",
        "10 times the hosts",
        &[Round { figures: ratios.collect(), others_percent: None }],
    );
    plane.close();
}

/// Fills the new hosts with `tenants` tenants, and measures the region.
async fn measure(plane: &ControlPlane, tenants: usize, empty: IdleCpu) -> Round {
    let (hosts, began) = (plane.hosts(), Instant::now());
    let announce = |phase: &str| println!("{hosts} hosts, after {:.0?}: {phase}", began.elapsed());
    let (all, sample) = (format!("a{hosts}"), format!("s{hosts}"));
    let (instances, sampled) = (tenants * INSTANCES_PER_TENANT, SAMPLE_TENANTS * INSTANCES_PER_TENANT);
    prepare_tenants(plane, &all, tenants).await;
    prepare_tenants(plane, &sample, SAMPLE_TENANTS).await;
    announce("filling");
    measured(plane, LAUNCH, &all, instances, CLIENTS).await;

    announce("backing up");
    let clock = plane.clock();
    work::run_all(plane, SCHEDULE, &all, tenants, CLIENTS).await;
    wait_for_backups(plane, &all, tenants).await;
    clock.settled().await;
    let backups = clock.stop();

    announce("idle");
    let clock = plane.clock();
    tokio::time::sleep(IDLE_WINDOW).await;
    let idle = IdleCpu::from_usage(&clock.stop());
    let scraping = Instant::now();
    metrics(&plane.cluster.controllers[0].daemon.log()).await;
    let scrape = scraping.elapsed();

    announce("creating");
    let (_, creates) = measured(plane, LAUNCH, &sample, sampled, CLIENTS).await;
    let figures = vec![
        ("us per create", idle.us_per_operation(&creates, sampled)[0]),
        ("per backup", idle.us_per_operation(&backups, instances)[0]),
        // This includes all else that a host causes between two heartbeats.
        ("per heartbeat", (idle.controllers - empty.controllers) * HEARTBEAT_SECONDS * 1e6 / hosts as f64),
        ("idle cores", idle.controllers),
        ("scrape ms", scrape.as_secs_f64() * 1000.0),
    ];
    Round { figures, others_percent: Some(creates.others_percent) }
}

/// Creates tenants with all that their instances need.
async fn prepare_tenants(plane: &ControlPlane, prefix: &str, count: usize) {
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    for name in (0..count).map(|number| work::name(prefix, number)) {
        plane.operators[0].put(&Urn::global(Kind::Tenant, &name), &tenant).await.expect("a tenant");
    }
    for (requests, count) in [(&OF_TENANTS[..], count), (&OF_INSTANCES, count * INSTANCES_PER_TENANT)] {
        for request in requests.iter().copied() {
            work::run_all(plane, Job { request, ..PUT_VOLUMES }, prefix, count, CLIENTS).await;
        }
    }
}

/// Waits until each instance has a verified backup.
async fn wait_for_backups(plane: &ControlPlane, prefix: &str, tenants: usize) {
    let mut connection = super::wire::Connection::open(plane.requests.address(0)).await;
    let began = Instant::now();
    for tenant in (0..tenants).map(|number| work::name(prefix, number)) {
        let list = plane.requests.to("GET", &main_of(Kind::Backup, &tenant).with_name(""), "");
        loop {
            let backups = String::from_utf8_lossy(connection.request(&list).await.body).into_owned();
            if backups.matches("verifiedAt").count() >= INSTANCES_PER_TENANT {
                break;
            }
            assert!(began.elapsed() < Duration::from_secs(1800), "{backups}");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}

type Request = fn(&Requests, &str) -> Vec<u8>;

const OF_TENANTS: [Request; 7] = [
    |api, tenant| api.put(&Urn::in_tenant(Kind::Workspace, tenant, "w"), &json!({})),
    |api, tenant| {
        api.put(
            &main_of(Kind::Network, tenant),
            &json!({ "cidr": { "ipv4": "10.0.0.0/16" }, "skuRef": "skus/n1k" }),
        )
    },
    |api, tenant| api.put(&main_of(Kind::InternetGateway, tenant), &json!({})),
    |api, tenant| {
        let route = json!({ "destinationCidrBlock": "0.0.0.0/0", "targetRef": "internet-gateways/main" });
        api.put(
            &Urn::in_network(Kind::RouteTable, tenant, "w", "main", "main"),
            &json!({ "routes": [route] }),
        )
    },
    |api, tenant| {
        let spec = json!({ "cidr": { "ipv4": "10.0.1.0/24" }, "routeTableRef": "main", "zone": "a" });
        api.put(&Urn::in_network(Kind::Subnet, tenant, "w", "main", "main"), &spec)
    },
    |api, tenant| api.put(&main_of(Kind::Nic, tenant), &nic()),
    |api, tenant| {
        let target = json!({ "memberLabels": { "app": "web" } });
        let frontend = json!({ "port": 80, "protocol": "tcp", "http": {}, "target": target });
        api.put(&main_of(Kind::LoadBalancer, tenant), &json!({ "nicRef": "main", "frontends": [frontend] }))
    },
];

const OF_INSTANCES: [Request; 2] = [
    |api, name| api.put(&part_of(Kind::BlockStorage, name), &json!({ "sizeGB": 1, "skuRef": "skus/le500" })),
    |api, name| api.put(&part_of(Kind::Nic, name), &nic()),
];

const LAUNCH: Job = Job {
    request: |api, name| {
        let boot = json!({ "deviceRef": name });
        let spec = json!({ "skuRef": "skus/d2xs", "zone": "a", "bootVolume": boot, "primaryNicRef": name });
        let body = json!({ "labels": { "app": "web" }, "spec": spec });
        api.to("PUT", &part_of(Kind::Instance, name), &body.to_string())
    },
    poll: Some(|api, name| api.to("GET", &part_of(Kind::Instance, name), "")),
    ..CREATE
};

const SCHEDULE: Job = Job {
    request: |api, tenant| {
        api.put(
            &main_of(Kind::BackupSchedule, tenant),
            &json!({ "everyHours": 24, "keep": 7, "allInstances": true }),
        )
    },
    ..PUT_VOLUMES
};

fn nic() -> Value {
    json!({ "subnetRef": "networks/main/subnets/main" })
}

/// Returns the URN of a tenant's only resource of a kind.
fn main_of(kind: Kind, tenant: &str) -> Urn {
    Urn::in_workspace(kind, tenant, "w", "main")
}

/// Returns the URN of an instance, or of its volume or NIC. Its number determines its tenant.
fn part_of(kind: Kind, name: &str) -> Urn {
    let (prefix, number) = name.split_once('-').expect("a numbered name");
    let tenant = work::name(prefix, number.parse::<usize>().expect("a number") / INSTANCES_PER_TENANT);
    Urn::in_workspace(kind, &tenant, "w", name)
}
