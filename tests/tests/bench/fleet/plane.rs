//! A control plane with its fleet, and requests to it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, Layout, SimulatedFleet, fleet_directory, instance, volume};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cpu::{CpuClock, CpuUsage};
use crate::rest::request;

/// The maximum hosts per process: each has two or three connections, and descriptors are limited.
const HOSTS_PER_PROCESS: usize = 5000;
/// The time over which idle CPU use is measured.
const IDLE_WINDOW: Duration = Duration::from_secs(2);

/// Controllers, hosts, and a tenant.
pub(crate) struct ControlPlane {
    pub(crate) cluster: Cluster,
    pub(crate) fleets: Vec<SimulatedFleet>,
    /// Command-line flags for the fleets that are started from now on.
    pub(crate) fleet_flags: &'static [&'static str],
    /// An operator's clients of replicas 1, 2, ...
    pub(crate) operators: Vec<Client>,
    pub(crate) requests: Arc<Requests>,
    memory: TempDir,
    _dir: TempDir,
}

/// A builder of alice's requests.
pub(crate) struct Requests {
    client: Client,
    token: String,
    /// Addresses of the replicas.
    pub(crate) addresses: Vec<String>,
    instances: String,
    volumes: String,
    workspaces: String,
}

/// Idle CPU use, in cores.
#[derive(Clone, Copy)]
pub(crate) struct IdleCpu {
    pub(crate) controllers: f64,
    pub(crate) postgres: f64,
    pub(crate) fleet: f64,
}

impl ControlPlane {
    /// Starts controllers with log filter `BENCH_LOG` and no hosts, and creates tenant `acme` with workspace `w` and no quotas.
    pub(crate) async fn open(replicas: usize) -> ControlPlane {
        ControlPlane::open_with(replicas, None).await
    }

    /// Like [`ControlPlane::open`], with the binaries in `programs` instead of the current build.
    pub(crate) async fn open_with(replicas: usize, programs: Option<&Path>) -> ControlPlane {
        let dir = tempfile::Builder::new().prefix("rb").tempdir_in("/tmp").expect("a temporary directory");
        let log = std::env::var("BENCH_LOG").unwrap_or_else(|_| "warn,rempart_daemon=info".to_owned());
        let settings = [
            ("REMPART_LOG", log.as_str()),
            ("REMPART_HTTP_CONNECTIONS", "16000"),
            ("REMPART_COMPARE_SECONDS", "60"),
        ];
        let mut layout = Layout::new(&dir.path().join("c"), replicas).expect("ports");
        layout.program = programs.map(|programs| programs.join("rempart-controller"));
        let cluster = Cluster::start_layout(layout, &settings).await.expect("a cluster");
        cluster.settled_version().await;
        let operators: Vec<Client> =
            (1..=replicas).map(|id| cluster.client(id, "operator").expect("a client")).collect();
        let tenant = json!({ "spec": { "owners": ["alice"] } });
        operators[0].put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
        let alice = cluster.client(1, "alice").expect("a client");
        alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");
        let path = |urn: &Urn| {
            alice.url(urn).trim_start_matches(&cluster.layout.url(1)).trim_end_matches("/x").to_owned()
        };
        let requests = Requests {
            client: alice.clone(),
            token: cluster.layout.token("alice").expect("a token"),
            addresses: (1..=replicas)
                .map(|id| cluster.layout.url(id).trim_start_matches("http://").to_owned())
                .collect(),
            instances: path(&instance("x")),
            volumes: path(&volume("x")),
            workspaces: path(&Urn::in_tenant(Kind::Workspace, "acme", "x")),
        };
        let requests = Arc::new(requests);
        ControlPlane {
            cluster,
            fleets: Vec::new(),
            fleet_flags: &[],
            operators,
            requests,
            memory: fleet_directory(),
            _dir: dir,
        }
    }

    /// Returns the number of hosts.
    pub(crate) fn hosts(&self) -> usize {
        self.fleets.iter().map(|fleet| fleet.hosts).sum()
    }

    pub(crate) fn replicas(&self) -> usize {
        self.cluster.layout.ports.len()
    }

    /// "3 replicas, 10 hosts"
    pub(crate) fn size(&self) -> String {
        format!("{} replicas, {} hosts", self.replicas(), self.hosts())
    }

    /// Returns the first replica's applied log index.
    pub(crate) async fn applied_index(&self) -> u64 {
        let list = self.operators[0].replicas().await.expect("a list of replicas");
        let first = list.items.iter().find(|replica| replica.id == 1).expect("the first");
        first
            .status
            .own
            .as_ref()
            .and_then(|own| own.applied_index)
            .expect("the replica reports its applied index")
    }

    /// Adds hosts until there are `hosts`, and returns the time taken.
    pub(crate) async fn grow_to(&mut self, hosts: usize) -> Duration {
        let leader = self.cluster.leader(&self.operators).await;
        // List the leader first to save descriptors; in production, the first controller tried is a matter of chance.
        let order = (leader..=self.replicas()).chain(1..leader);
        let addresses: Vec<String> = order.map(|id| self.cluster.layout.internal_address(id)).collect();
        let addresses = addresses.join(",");
        let mut took = Duration::ZERO;
        while self.hosts() < hosts {
            let existing = self.hosts();
            let some = existing..hosts.min(existing + HOSTS_PER_PROCESS);
            let dir = self.memory.path().join(self.fleets.len().to_string());
            let layout = &self.cluster.layout;
            let fleet = SimulatedFleet::start(&dir, layout, some, &addresses, self.fleet_flags);
            let fleet = fleet.await.expect("a fleet");
            took += fleet.joined_in;
            self.fleets.push(fleet);
        }
        self.wait_for_sessions(None).await;
        took
    }

    /// Waits until every host has a session with a controller other than `not_with`.
    pub(crate) async fn wait_for_sessions(&mut self, not_with: Option<&str>) {
        let begin = std::time::Instant::now();
        let hosts = self.hosts();
        loop {
            let mut open = 0;
            for fleet in &mut self.fleets {
                let sessions = fleet.sessions().await.expect("it runs");
                open += sessions
                    .iter()
                    .filter(|(address, _)| Some(address.as_str()) != not_with)
                    .map(|(_, count)| count)
                    .sum::<usize>();
            }
            if open == hosts {
                return;
            }
            assert!(begin.elapsed() < Duration::from_secs(300), "{open} of {hosts} sessions after 300 s");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    fn roots(&self) -> Vec<u32> {
        self.cluster.controllers.iter().map(|controller| controller.daemon.pid()).collect()
    }

    /// Returns the pids of the fleet's processes.
    pub(crate) fn fleet_pids(&self) -> Vec<u32> {
        self.fleets.iter().map(SimulatedFleet::pid).collect()
    }

    /// Starts a CPU clock for all processes.
    pub(crate) fn clock(&self) -> CpuClock {
        CpuClock::start_with(&self.roots(), &self.fleet_pids())
    }

    /// Measures idle CPU use over two seconds.
    pub(crate) async fn idle(&self) -> IdleCpu {
        let clock = self.clock();
        clock.settled().await;
        let clock = self.clock();
        tokio::time::sleep(IDLE_WINDOW).await;
        IdleCpu::from_usage(&clock.stop())
    }

    /// Stops the fleets and the cluster.
    pub(crate) fn close(self) {
        for fleet in self.fleets {
            fleet.stop().expect("it ends well");
        }
        self.cluster.stop();
    }
}

impl IdleCpu {
    pub(crate) fn from_usage(usage: &CpuUsage) -> IdleCpu {
        let cores = |ms: u64| ms as f64 / 1000.0 / usage.duration.as_secs_f64();
        IdleCpu {
            controllers: cores(usage.controllers_ms),
            postgres: cores(usage.postgres_ms),
            fleet: cores(usage.fleet_ms),
        }
    }

    /// Returns the CPU per operation in microseconds for controllers, Postgres and fleet, excluding their idle use.
    pub(crate) fn us_per_operation(&self, usage: &CpuUsage, count: usize) -> [f64; 3] {
        let seconds = usage.duration.as_secs_f64();
        let each = |ms: u64, idle: f64| (ms as f64 * 1000.0 - idle * seconds * 1e6).max(0.0) / count as f64;
        [
            each(usage.controllers_ms, self.controllers),
            each(usage.postgres_ms, self.postgres),
            each(usage.fleet_ms, self.fleet),
        ]
    }
}

impl Requests {
    /// Returns the address of the replica that client `number` uses.
    pub(crate) fn address(&self, number: usize) -> &str {
        &self.addresses[number % self.addresses.len()]
    }

    fn send(&self, method: &str, path: &str, body: &str) -> Vec<u8> {
        request(method, path, &self.token, body)
    }

    /// Builds a request to any resource or collection.
    pub(crate) fn to(&self, method: &str, urn: &Urn, body: &str) -> Vec<u8> {
        let url = self.client.url(urn);
        let (_, path) = url.split_once(&self.addresses[0]).expect("a URL of the first replica");
        self.send(method, path.trim_end_matches('/'), body)
    }

    pub(crate) fn put(&self, urn: &Urn, spec: &Value) -> Vec<u8> {
        self.to("PUT", urn, &json!({ "spec": spec }).to_string())
    }

    /// Builds the PUT of an instance's volume, which has the instance's name.
    pub(crate) fn put_volume(&self, name: &str) -> Vec<u8> {
        let body = r#"{"spec":{"sizeGB":1,"skuRef":"skus/le500"}}"#;
        self.send("PUT", &format!("{}/{name}", self.volumes), body)
    }

    pub(crate) fn delete_volume(&self, name: &str) -> Vec<u8> {
        self.send("DELETE", &format!("{}/{name}", self.volumes), "")
    }

    pub(crate) fn get_volume(&self, name: &str) -> Vec<u8> {
        self.send("GET", &format!("{}/{name}", self.volumes), "")
    }

    pub(crate) fn list_volumes(&self) -> Vec<u8> {
        self.send("GET", &format!("{}?limit=100", self.volumes), "")
    }

    pub(crate) fn put_instance(&self, name: &str) -> Vec<u8> {
        let body = format!(
            r#"{{"spec":{{"skuRef":"skus/d2xs","zone":"a","bootVolume":{{"deviceRef":"block-storages/{name}"}}}}}}"#
        );
        self.send("PUT", &format!("{}/{name}", self.instances), &body)
    }

    pub(crate) fn get_instance(&self, name: &str) -> Vec<u8> {
        self.send("GET", &format!("{}/{name}", self.instances), "")
    }

    pub(crate) fn start_instance(&self, name: &str) -> Vec<u8> {
        self.send("POST", &format!("{}/{name}/start", self.instances), "")
    }

    pub(crate) fn delete_instance(&self, name: &str) -> Vec<u8> {
        self.send("DELETE", &format!("{}/{name}", self.instances), "")
    }

    pub(crate) fn put_workspace(&self, name: &str) -> Vec<u8> {
        self.send("PUT", &format!("{}/{name}", self.workspaces), "{}")
    }
}
