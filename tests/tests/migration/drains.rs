//! Tests that drains stop no guest for a move that cannot work, and that the CLI reports every guest that ends up off.

use std::process::{Command, Stdio};

use rempart_tests::{WAIT_TIMEOUT, binary, instance, stdout_of, tenant_command, until, volume};
use serde_json::{Value, json};

use super::scenario::{NAME, Scenario, host, rempart};
use crate::traffic::fixture::Fixture;

/// Returns `rempart` as the operator, with `HOST` for the guest's host.
fn operator_command(scenario: &Scenario, line: &str) -> Command {
    let (fixture, line) = (&scenario.fixture, line.replace("HOST", host(scenario.guest.host).name()));
    let mut command = tenant_command(&fixture.cluster, fixture.dir.path(), &line);
    command.env("REMPART_TOKEN", fixture.cluster.layout.token("operator").expect("a token"));
    command
}

/// Runs an [`operator_command`], and checks its exit code and its notes.
#[track_caller]
fn operate(scenario: &Scenario, line: &str, code: i32, expected: &[&str]) {
    let output = operator_command(scenario, line).output().expect("it runs");
    let notes = String::from_utf8_lossy(&output.stderr);
    scenario.fixture.log_progress(&format!("rempart {line}\n{notes}"));
    assert!(
        output.status.code() == Some(code) && expected.iter().all(|part| notes.contains(part)),
        "{}",
        output.status
    );
}

fn nft(rules: &str) {
    stdout_of(Command::new("nft").arg(rules));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closed_port_stops_no_guest_and_a_hung_guest_gets_the_fallback() {
    // The agents reach each other over loopback, so the firewall rule needs a network namespace of the test's own.
    if !rempart_tests::has_own_network(|| _ = rempart_tests::tiny_image().expect("the image is built")) {
        return;
    }
    stdout_of(Command::new("ip").args(["link", "set", "lo", "up"]));
    let fixture = Fixture::open_with(1, |agent, _| {
        agent
            .environment
            .push(("REMPART_AGENT_MIGRATION_ADDRESS", format!("127.0.0.{}:7445", &agent.host[1..])));
    });
    let mut scenario = Scenario::open(fixture.await, "le500", Some("le500")).await;
    nft("add table inet closed; add chain inet closed in { type filter hook input priority 0; }; \
         add rule inet closed in tcp dport 7445 reject with tcp reset");
    scenario.start_writing();
    operate(&scenario, "migrate acme/w/web --cold", 1, &["allow this port"]);
    scenario.assert_undisturbed().await;
    nft("delete table inet closed");

    // A guest without running vCPUs ignores the hot-unplug request and the power button.
    scenario.connection().run("(sleep 1; halt -f) >/dev/null 2>&1 & echo halting");
    scenario.guest.wait_for_console("System halted").await;
    rempart(&scenario.fixture, &format!("volume detach {NAME} data --no-wait"));
    let reason = "was shut down for a cold migration: its guest does not release the detached volume data";
    operate(&scenario, "host drain HOST --fallback cold --timeout 600", 0, &[reason, "drained and empty"]);
    scenario.follow();
    rempart(&scenario.fixture, &format!("volume attach {NAME} data --timeout 120"));
    scenario.reconnect().await;
    scenario.assert_on_one_host().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locked_volume_is_shown_and_never_leaves_a_guest_off_unreported() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", None).await;
    let mut generate = Command::new(binary("rempart-controller").expect("it is built"));
    stdout_of(generate.args(["backup-key", "--to", "key"]).current_dir(scenario.fixture.dir.path()));
    scenario.fixture.put(&volume("data"), json!({ "sizeGB": 1, "skuRef": "skus/own" })).await;
    rempart(&scenario.fixture, &format!("volume attach {NAME} data --timeout 120"));
    rempart(&scenario.fixture, "volume unlock data --key-file key");
    scenario.wait_for_disks(2).await;

    lock(&mut scenario).await;
    assert!(rempart(&scenario.fixture, "list volumes").contains("locked"));
    scenario.start_writing();
    operate(&scenario, "migrate acme/w/web --cold --dry-run", 4, &["volume data is locked"]);
    operate(&scenario, "host drain HOST --fallback cold --dry-run", 1, &["volume data is locked"]);
    operate(&scenario, "host drain HOST --fallback cold", 1, &["volume data is locked"]);
    operate(&scenario, "host uncordon HOST", 0, &[]);
    scenario.assert_undisturbed().await;

    rempart(&scenario.fixture, "volume unlock data --key-file key");
    operate(&scenario, "migrate acme/w/web --cold", 0, &["Migrated"]);
    scenario.follow();
    scenario.reconnect().await;

    lock(&mut scenario).await;
    let update = "host update HOST --fallback shutdown --run :>{host}.updated";
    operate(&scenario, update, 1, &["it could not move: volume data is locked", "left 1 guest off"]);
    rempart(&scenario.fixture, "volume unlock data --key-file key");
    scenario.reconnect().await;

    // The source loses the key during the transfer, so the guest can start on neither host.
    let mut migrate = operator_command(&scenario, "migrate acme/w/web --cold --bandwidth 1");
    let migrate = migrate.stderr(Stdio::piped()).spawn().expect("it starts");
    until("the transfer to begin", WAIT_TIMEOUT, || {
        stdout_of(&mut operator_command(&scenario, "list migrations")).contains("transferring")
    })
    .await;
    lock(&mut scenario).await;
    let notes = String::from_utf8(migrate.wait_with_output().expect("it ends").stderr).expect("text");
    assert!(notes.contains("its guest is off"), "{notes}");

    // One key may accompany volumes that need it and volumes that do not.
    scenario.fixture.put(&volume("plain"), json!({ "sizeGB": 1, "skuRef": "skus/le500" })).await;
    rempart(&scenario.fixture, &format!("volume attach {NAME} plain data --key-file key --no-wait"));
    scenario.wait_until_settled("on").await;
}

/// Restarts the agent of the guest's host, and waits until the volume and the instance report `VolumeLocked`.
async fn lock(scenario: &mut Scenario) {
    scenario.fixture.hosts[scenario.guest.host].restart_agent();
    for urn in [volume("data"), instance(NAME)] {
        let is_locked = |status: &Value| status["conditions"][0]["reason"] == "VolumeLocked";
        scenario.fixture.wait_for_status(&urn, "to be locked", is_locked).await;
    }
}
