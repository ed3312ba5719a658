//! A guest that writes to its disks through an open connection, while migrations move it between two hosts.

use std::path::Path;
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::Duration;

use rempart_api::{Kind, Urn};
use rempart_tests::{
    Agent, Qemu, WAIT_TIMEOUT, create_sku, instance, stdout_of, tenant_command, until, until_some, volume,
};
use serde_json::{Value, json};

use super::connection::{Connection, PORT, Writer};
use crate::traffic::fixture::{Fixture, Guest};

pub(crate) const NAME: &str = "web";

pub(crate) struct Scenario {
    pub(crate) guest: Guest,
    pub(crate) address: String,
    /// Absent while a writer has it, and while the guest is off.
    connection: Option<Connection>,
    writer: Option<Writer>,
    /// The number of records that the guest has synced.
    pub(crate) records: usize,
    boots: usize,
    /// Absent once a stale copy of the guest may run.
    watchdog: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
    pub(crate) fixture: Fixture,
}

/// Gives an agent the storage pool `nas`.
pub(crate) fn with_pool(agent: &mut Agent, dir: &Path) {
    std::fs::create_dir_all(dir.join("nas/volumes")).expect("a directory");
    agent.environment.push(("REMPART_AGENT_POOLS", format!("nas={}", dir.join("nas").display())));
}

pub(crate) fn host(position: usize) -> Urn {
    Urn::global(Kind::Host, &format!("h{}", position + 1))
}

/// Creates the network, and the storage SKUs `shared`, `safe` and `own`.
pub(crate) async fn prepare(fixture: &Fixture) {
    fixture.create_network("default").await;
    let rules = json!([
        { "direction": "ingress", "protocol": "icmp" },
        { "direction": "ingress", "protocol": "tcp", "ports": { "from": PORT } },
        { "direction": "egress" },
    ]);
    fixture.put(&fixture.in_workspace(Kind::SecurityGroup, "open"), json!({ "rules": rules })).await;
    for (name, extension, value) in
        [("shared", "pool", "nas"), ("safe", "encryption", "luks"), ("own", "encryption", "customer-key")]
    {
        create_sku(&fixture.operator, name, &[(extension, value)]).await;
    }
}

/// Runs `rempart` as the tenant, and asserts that it succeeds.
pub(crate) fn rempart(fixture: &Fixture, line: &str) -> String {
    stdout_of(tenant_command(&fixture.cluster, fixture.dir.path(), line).env("REMPART_WORKSPACE", "w"))
}

impl Scenario {
    /// Starts a guest from the image `tiny`, with volumes of these SKUs.
    pub(crate) async fn open(fixture: Fixture, boot_sku: &str, data_sku: Option<&str>) -> Scenario {
        prepare(&fixture).await;
        Scenario::start(fixture, "tenants/public/images/tiny", boot_sku, data_sku).await
    }

    pub(crate) async fn start(
        fixture: Fixture,
        image: &str,
        boot_sku: &str,
        data_sku: Option<&str>,
    ) -> Scenario {
        let address = fixture.create_public_ip(NAME).await;
        fixture.nic(NAME, json!({ "publicIpRefs": [format!("public-ips/{NAME}")] })).await;
        let boot = json!({ "sizeGB": 1, "skuRef": format!("skus/{boot_sku}"), "sourceImageRef": image });
        fixture.put(&volume(NAME), boot).await;
        let mut data = Vec::new();
        if let Some(sku) = data_sku {
            fixture.put(&volume("data"), json!({ "sizeGB": 1, "skuRef": format!("skus/{sku}") })).await;
            data.push(json!({ "deviceRef": "block-storages/data" }));
        }
        let guest = fixture
            .start(NAME, json!({ "primaryNicRef": format!("nics/{NAME}"), "dataVolumes": data }))
            .await;
        let copies: Vec<_> = fixture.hosts.iter().map(|host| host.hypervisor.qemu(&guest.uid)).collect();
        let (stop, stopped) = mpsc::channel();
        let watchdog = Some((stop, std::thread::spawn(move || assert_one_copy(&copies, &stopped))));
        let mut scenario = Scenario {
            guest,
            address,
            connection: None,
            writer: None,
            records: 0,
            boots: 0,
            watchdog,
            fixture,
        };
        scenario.reconnect().await;
        scenario
    }

    pub(crate) fn connection(&mut self) -> &mut Connection {
        self.connection.as_mut().expect("no writer has the connection")
    }

    /// Waits for the guest's next boot, opens a new connection, and checks the records.
    pub(crate) async fn reconnect(&mut self) {
        self.boots += 1;
        until("the guest to boot", WAIT_TIMEOUT, || self.guest.boots() >= self.boots).await;
        self.wait_until_settled("on").await;
        let mut connection = Connection::open(&self.fixture, &self.guest, &self.address).await;
        connection.check_records(self.records);
        assert_eq!(self.guest.boots(), self.boots, "the guest starts only once");
        self.connection = Some(connection);
    }

    pub(crate) async fn wait_until_settled(&self, power: &str) -> Value {
        let is_settled = |status: &Value| status["powerState"] == power && status["state"] == "active";
        self.fixture.wait_for_status(&instance(NAME), &format!("to be {power}"), is_settled).await
    }

    /// Waits until the guest sees `count` volumes.
    pub(crate) async fn wait_for_disks(&mut self, count: usize) {
        self.wait_until_settled("on").await;
        let line = "cat /sys/block/vd*/ro | grep -c 0";
        until("the guest to see its volumes", WAIT_TIMEOUT, || {
            self.connection().run(line) == count.to_string()
        })
        .await;
    }

    pub(crate) fn start_writing(&mut self) {
        self.writer = Some(Writer::start(self.connection.take().expect("a connection"), self.records));
    }

    /// Stops the writer, and returns whether its connection has survived. If so, checks the records through it.
    pub(crate) fn stop_writing(&mut self) -> bool {
        let (connection, records) = self.writer.take().expect("a writer").finish();
        self.connection = connection.inspect_err(|error| eprintln!("the connection was lost: {error}")).ok();
        self.records = records;
        self.connection.iter_mut().for_each(|connection| connection.check_records(records));
        assert!(
            !self.watchdog.as_ref().is_some_and(|(_, thread)| thread.is_finished()),
            "two copies of the guest ran"
        );
        self.connection.is_some()
    }

    /// Gives up the connection to a guest whose host has failed, and notes the records that it had synced.
    pub(crate) fn abandon_connection(&mut self) {
        self.connection = None;
        self.records = self.writer.take().map_or(self.records, Writer::abandon);
    }

    /// Stops checking that only one host has a running QEMU for the guest.
    pub(crate) fn allow_stale_copy(&mut self) {
        if let Some((stop, thread)) = self.watchdog.take() {
            drop(stop);
            thread.join().expect("only one copy of the guest has run");
        }
    }

    /// Notes that the guest restarts on the host at this index, with a new serial log.
    pub(crate) fn follow_restart(&mut self, position: usize) {
        self.guest = self.fixture.moved(&self.guest, position);
        self.boots = 0;
    }

    /// Requests a migration of the instance, or of the `resource` in `spec`.
    pub(crate) async fn request(&self, mut spec: Value) -> Urn {
        if spec["resource"].is_null() {
            spec["resource"] = json!(self.guest.uid);
        }
        let urn = Urn::global(Kind::Migration, &rempart_api::migration::name_for(NAME, uuid::Uuid::now_v7()));
        // A host that has just restarted is refused until it has reported.
        until_some("the migration to be accepted", WAIT_TIMEOUT, || async {
            self.fixture.operator.put(&urn, &json!({ "spec": spec })).await.map_err(|error| error.to_string())
        })
        .await;
        urn
    }

    /// Waits for the end of a migration, follows the guest, and returns the migration's status.
    pub(crate) async fn finished(&mut self, migration: &Urn) -> Value {
        let status = self.wait_for_operator(migration, |status| status["phase"] == "finished").await;
        if status["outcome"] == "succeeded"
            && status["subject"].as_str().is_some_and(|name| name.contains("instances/"))
        {
            self.follow();
        }
        status
    }

    /// Notes that the guest is on the other host now.
    pub(crate) fn follow(&mut self) {
        self.guest = self.fixture.moved(&self.guest, 1 - self.guest.host);
    }

    pub(crate) async fn wait_for_operator(&self, urn: &Urn, condition: impl Fn(&Value) -> bool) -> Value {
        until_some(&urn.to_string(), 2 * WAIT_TIMEOUT, || async {
            let view = self.fixture.operator.get(urn).await.map_err(|error| error.to_string())?;
            let status = view.status.unwrap_or_default();
            if condition(&status) { Ok(status) } else { Err(status.to_string()) }
        })
        .await
    }

    /// Migrates the guest live while it writes, and asserts that it notices nothing.
    pub(crate) async fn migrate(&mut self, spec: Value) {
        self.start_writing();
        let migration = self.request(spec).await;
        let status = self.finished(&migration).await;
        assert_eq!((&status["outcome"], &status["live"]), (&json!("succeeded"), &json!(true)), "{status}");
        self.assert_undisturbed().await;
    }

    /// Stops the writer, and asserts that the guest kept its connection and data, and is on one host.
    pub(crate) async fn assert_undisturbed(&mut self) {
        assert!(self.stop_writing(), "the connection was lost: {}", self.guest.console());
        assert_eq!(self.guest.boots(), self.boots, "the serial log follows the guest");
        self.assert_on_one_host().await;
    }

    /// Waits until the other host has nothing of the guest, and its own host no overlay.
    pub(crate) async fn assert_on_one_host(&self) {
        let (own, other) = (&self.fixture.hosts[self.guest.host], &self.fixture.hosts[1 - self.guest.host]);
        until_some("the migration to leave nothing behind", WAIT_TIMEOUT, || async {
            let mut left = other.hypervisor.domains().map_err(|error| error.to_string())?;
            left.extend(
                ["volumes", "guests", "seeds"]
                    .iter()
                    .flat_map(|part| files(&other.agent.data_dir.join(part))),
            );
            left.extend(
                files(&own.agent.data_dir.join("volumes"))
                    .into_iter()
                    .filter(|name| name.contains("overlay")),
            );
            if left.is_empty() { Ok(()) } else { Err(format!("{left:?}")) }
        })
        .await;
    }

    /// Returns the reasons in the instance's history, as its tenant sees them.
    pub(crate) async fn history(&self) -> String {
        let view = self.fixture.alice.get(&instance(NAME)).await.expect("it exists");
        view.status.unwrap_or_default()["conditions"].to_string()
    }
}

pub(crate) fn files(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path().display().to_string()).collect()
}

/// Panics as soon as two hosts run the guest.
fn assert_one_copy(copies: &[Qemu], stopped: &mpsc::Receiver<()>) {
    while stopped.recv_timeout(Duration::from_millis(10)) == Err(mpsc::RecvTimeoutError::Timeout) {
        let mut running = copies.iter().filter(|copy| copy.is_running());
        // The first is checked again, because the guest may have moved in between.
        let pair = running.next().zip(running.next());
        assert!(!pair.is_some_and(|(first, _)| first.is_running()), "two copies of the guest run");
    }
}
