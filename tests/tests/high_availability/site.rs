//! Hosts that reach Ceph from addresses of their own, a guest that writes to its disks, and the faults of a host.
//!
//! Each agent runs inside its host's network namespace, and reaches the controllers through a forwarder.

use std::cell::RefCell;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use rempart_tests::{
    Ceph, Forwarder, StorageNetwork, WAIT_TIMEOUT, create_sku, run, try_until_some, until, until_some,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::migration::scenario::{Scenario, host, with_pool};
use crate::traffic::fixture::Fixture;

/// The storage SKU of volumes in Ceph.
pub(crate) const CEPH_SKU: &str = "rbd";

/// The lowest value of the setting `dead-host-seconds`.
pub(super) const FASTEST_FAILOVER: (&str, &str) = ("REMPART_DEAD_HOST_SECONDS", "7");

/// Longer than the silence and the probes after which a dead host is fenced.
const FENCE_WINDOW: Duration = Duration::from_secs(25);

/// The test environment. Fields are dropped in order, so guests stop before Ceph.
pub(crate) struct Site {
    pub(crate) scenario: Scenario,
    /// Each host's path to the controllers.
    pub(super) forwarders: Vec<Forwarder>,
    /// The hosts that have been frozen or have lost power.
    failed: Vec<usize>,
    ceph: Ceph,
    storage: StorageNetwork,
    _dir: tempfile::TempDir,
}

fn number(position: usize) -> u8 {
    u8::try_from(position + 1).expect("few hosts")
}

/// Connects a host's network namespace to Ceph, and returns its path to the controllers at these addresses.
pub(super) fn plug_in(
    storage: &StorageNetwork,
    position: usize,
    namespace: &Path,
    controllers: &str,
) -> Forwarder {
    storage.plug_in(number(position), namespace).expect("a wire");
    let forwarder = Forwarder::default();
    for address in controllers.split(',') {
        let address: std::net::SocketAddr = address.parse().expect("an address");
        forwarder.forward(namespace, address.port()).expect("a listener");
    }
    forwarder
}

/// A Ceph cluster, and the paths from each host to it and to the controllers. Drop it after the fixture.
pub(crate) struct CephNetwork {
    forwarders: Vec<Forwarder>,
    ceph: Ceph,
    storage: StorageNetwork,
    _dir: tempfile::TempDir,
}

impl CephNetwork {
    /// Starts Ceph, and a fixture with `hosts` hosts that share it and `replicas` controllers.
    pub(crate) async fn with_hosts(hosts: usize, replicas: usize) -> (CephNetwork, Fixture) {
        let dir = tempfile::tempdir().expect("a directory");
        let storage = StorageNetwork::create(dir.path()).expect("a network");
        let ceph = storage
            .start_ceph(&dir.path().join("ceph"), rempart_lab::CephRelease::Installed)
            .expect("a cluster");
        let forwarders = RefCell::new(Vec::new());
        let fixture = Fixture::open_hosts(hosts, replicas, |agent, dir| {
            let (namespace, position) =
                (dir.join(format!("{}v/netns", agent.host)), forwarders.borrow().len());
            forwarders.borrow_mut().push(plug_in(&storage, position, &namespace, &agent.controllers));
            with_pool(agent, dir);
            ceph.connect(&agent.data_dir, &agent.host).expect("connected");
            agent.namespace = Some(namespace);
        })
        .await;
        for position in 0..hosts {
            wait_for_pool(&fixture, position).await;
        }
        create_sku(&fixture.operator, CEPH_SKU, &[("pool", "ceph")]).await;
        (CephNetwork { forwarders: forwarders.into_inner(), ceph, storage, _dir: dir }, fixture)
    }
}

impl Site {
    /// Starts `hosts` hosts, `replicas` controllers, and a guest with volumes of these SKUs.
    pub(crate) async fn open(hosts: usize, replicas: usize, boot_sku: &str, data_sku: Option<&str>) -> Site {
        Site::open_with(hosts, replicas, async |fixture| Scenario::open(fixture, boot_sku, data_sku).await)
            .await
    }

    /// Starts the hosts and controllers, and the guest that `start` creates.
    pub(super) async fn open_with(
        hosts: usize,
        replicas: usize,
        start: impl AsyncFnOnce(Fixture) -> Scenario,
    ) -> Site {
        let (CephNetwork { forwarders, ceph, storage, _dir }, fixture) =
            CephNetwork::with_hosts(hosts, replicas).await;
        let scenario = start(fixture).await;
        scenario.fixture.log_progress("the guest runs");
        Site { scenario, forwarders, failed: Vec::new(), ceph, storage, _dir }
    }

    /// Restarts the controllers one by one with a setting.
    pub(super) async fn configure(&mut self, (name, value): (&'static str, &str)) {
        let cluster = &mut self.scenario.fixture.cluster;
        cluster.environment.push((name, value.to_owned()));
        for id in 1..=cluster.controllers.len() {
            cluster.take(id).terminate();
            cluster.start_controller(id).expect("it starts");
            cluster.ready(id).await.expect("it is ready");
        }
        self.scenario.fixture.wait_until_connected().await;
    }

    /// Runs `ceph` or `rbd` as the administrator.
    pub(super) fn run(&self, program: &str, line: &str) -> String {
        self.ceph.run(program, &line.split(' ').collect::<Vec<_>>()).expect("it succeeds")
    }

    /// Returns whether the OSD serves a client on its own server.
    pub(super) fn administrator_can_read(&self) -> bool {
        self.ceph.run("rados", &["--rados-osd-op-timeout=20", "-p", "rbd", "stat", "rbd_directory"]).is_ok()
    }

    /// Returns the blocklist's entries for whole addresses. librbd adds others when it breaks a dead client's lock.
    pub(super) fn blocklist(&self) -> Vec<String> {
        let listed = self.run("ceph", "osd blocklist ls");
        let mut addresses: Vec<_> =
            listed.lines().filter_map(|line| Some(line.split_once(":0/0 ")?.0.to_owned())).collect();
        addresses.sort();
        addresses
    }

    /// Runs `ip` on a host.
    pub(super) fn ip(&self, position: usize, line: &str) {
        let network =
            format!("--net={}", self.scenario.fixture.hosts[position].hypervisor.network().display());
        run(Command::new("nsenter").args([&network, "ip"]).args(line.split(' '))).expect("it succeeds");
    }

    /// Kills a host's agent, and starts it again.
    pub(super) async fn restart_agent(&mut self, position: usize) {
        let host = &mut self.scenario.fixture.hosts[position];
        host.daemon.take().expect("it runs").kill();
        host.daemon = Some(host.agent.start().expect("it starts"));
        self.scenario.fixture.wait_until_connected().await;
    }

    /// Connects a host to Ceph, or disconnects it.
    pub(super) fn set_storage_link(&self, position: usize, is_up: bool) {
        self.storage.set_link(number(position), is_up).expect("a link");
    }

    /// Connects a host to Ceph, its peer and the external network, or disconnects it.
    pub(super) fn set_links(&self, position: usize, is_up: bool) {
        let fixture = &self.scenario.fixture;
        let namespace = fixture.hosts[position].hypervisor.network();
        fixture.external.set_links(number(position), &namespace, is_up).expect("links");
        self.set_storage_link(position, is_up);
    }

    /// Sends a signal to a host's agent, libvirtd and guests.
    pub(super) fn signal(&self, position: usize, signal: Signal) {
        let host = &self.scenario.fixture.hosts[position];
        host.daemon.as_ref().expect("it runs").signal(signal);
        host.hypervisor.signal(signal).expect("its processes");
    }

    /// Stops the guest's host and silences it on every network. Returns the time at which it stopped.
    pub(super) fn freeze(&mut self) -> Instant {
        let (position, began) = (self.scenario.guest.host, Instant::now());
        self.failed.push(position);
        self.forwarders[position].set_frozen(true);
        self.signal(position, Signal::STOP);
        self.set_links(position, false);
        self.scenario.abandon_connection();
        began
    }

    /// Cuts the power of the guest's host, so that none of its connections is closed. Returns the time of the cut.
    pub(crate) fn cut_power(&mut self) -> Instant {
        let began = self.freeze();
        self.signal(self.scenario.guest.host, Signal::KILL);
        began
    }

    /// Boots a host after a power cut. It reaches everything but the controllers.
    pub(super) fn boot(&mut self, position: usize) {
        self.set_links(position, true);
        self.scenario.fixture.reboot(position);
    }

    /// Waits until a host that has not failed has the guest in its ledger, and follows the guest there.
    pub(super) async fn wait_for_new_host(&mut self) {
        let (scenario, failed) = (&self.scenario, host(self.scenario.guest.host));
        let position = until_some("another host to take the guest", WAIT_TIMEOUT, || async {
            let mut alive = (0..self.forwarders.len()).filter(|position| !self.failed.contains(position));
            let has_guest = |position: &usize| {
                scenario.fixture.hosts[*position].agent.ledger("instance", &scenario.guest.uid).is_some()
            };
            if let Some(position) = alive.find(has_guest) {
                return Ok(position);
            }
            let view = scenario.fixture.operator.get(&failed).await.map_err(|error| error.to_string())?;
            Err(view.status.unwrap_or_default().to_string())
        })
        .await;
        self.scenario.follow_restart(position);
    }

    /// Waits until the guest runs on another host with all its records and its address. Returns the time until its QEMU ran.
    pub(crate) async fn wait_for_restart(&mut self, failed_at: Instant) -> Duration {
        self.wait_for_new_host().await;
        let scenario = &mut self.scenario;
        let qemu = scenario.fixture.hosts[scenario.guest.host].hypervisor.qemu(&scenario.guest.uid);
        until("the guest to run on its new host", WAIT_TIMEOUT, || qemu.is_running()).await;
        let outage = failed_at.elapsed();
        scenario.fixture.log_progress(&format!("its QEMU runs on another host after {outage:.1?}"));
        scenario.reconnect().await;
        scenario.fixture.log_progress(&format!("it answers with its {} records", scenario.records));
        outage
    }

    /// Writes and syncs `count` more records.
    pub(super) fn write_records(&mut self, count: usize) {
        for _ in 0..count {
            let next = self.scenario.records;
            self.scenario.connection().write_record(next).expect("it is written");
            self.scenario.records += 1;
        }
    }

    /// Waits until a host's status satisfies `condition`.
    pub(crate) async fn wait_for_host(&self, position: usize, condition: impl Fn(&Value) -> bool) -> Value {
        self.scenario.wait_for_operator(&host(position), condition).await
    }

    /// Asserts that a host is fenced, by its own address only.
    pub(super) async fn assert_fenced(&self, position: usize) {
        let address = StorageNetwork::host_address(number(position));
        let status = self.wait_for_host(position, |status| status["failover"]["state"] == "fenced").await;
        assert_eq!(status["failover"]["blocklisted"], json!([address]), "{status}");
        assert_eq!(self.blocklist(), [address]);
    }

    /// Gives the controllers the time in which they fence a dead host, and asserts that they do not fence this one.
    pub(super) async fn assert_stays_unfenced(&self, position: usize) {
        let fence = try_until_some("a fence", FENCE_WINDOW, || async {
            let status = self.wait_for_host(position, |_| true).await;
            match status["failover"]["state"].as_str() {
                None | Some("unfenced") => Err(String::new()),
                Some(_) => Ok(status),
            }
        });
        fence.await.expect_err("the host is not fenced");
        assert!(!self.blocklist().contains(&StorageNetwork::host_address(number(position))));
    }

    /// Lets a fenced host reach the controllers, and waits until it has removed its stale guest and can use Ceph again.
    pub(super) async fn readmit(&self, position: usize) {
        self.forwarders[position].set_frozen(false);
        self.wait_for_host(position, |status| status["reachable"] == true && status["failover"].is_null())
            .await;
        let stale = self.scenario.fixture.hosts[position].hypervisor.qemu(&self.scenario.guest.uid);
        assert_eq!(stale.pid(), None, "the fence was lifted under a stale guest");
        assert_eq!(self.blocklist(), Vec::<String>::new());
        self.scenario.assert_on_one_host().await;
        wait_for_pool(&self.scenario.fixture, position).await;
        self.scenario.fixture.log_progress("the failed host is back, and no longer fenced");
    }

    /// Waits until libvirtd no longer lets a host's copy of the guest execute.
    pub(super) async fn wait_for_halt(&self, position: usize) {
        let qemu = self.scenario.fixture.hosts[position].hypervisor.qemu(&self.scenario.guest.uid);
        until("the stale guest to halt", WAIT_TIMEOUT, || !qemu.is_running()).await;
    }
}

/// Waits until a host reports a healthy storage pool, and its own address in Ceph.
async fn wait_for_pool(fixture: &Fixture, position: usize) {
    let addresses = json!([StorageNetwork::host_address(number(position))]);
    until_some("the host to report the storage pool", WAIT_TIMEOUT, || async {
        let view = fixture.operator.get(&host(position)).await.map_err(|error| error.to_string())?;
        let pool = &view.status.unwrap_or_default()["host"]["pools"][1];
        let is_ready = pool["clientAddresses"] == addresses && pool["ceph"]["state"] == "ok";
        if is_ready { Ok(()) } else { Err(pool.to_string()) }
    })
    .await;
}
