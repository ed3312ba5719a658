//! Tests that private connections between guests, and the limits of NICs and volumes, follow a migration.

use std::time::{Duration, Instant};

use rempart_api::{Kind, Urn};
use rempart_tests::{create_sku, instance, volume};
use serde_json::json;

use super::connection::PORT;
use super::scenario::{NAME, Scenario, host, prepare};
use crate::traffic::fixture::{Fixture, Guest, address};

/// At the NIC's 2 Mbit/s, this takes four seconds.
const SENT_BYTES: usize = 1_000_000;
/// At the volume's 1 MiB/s, this takes five seconds.
const READ_MIB: usize = 5;
/// The least time for either, allowing for bursts. A slow test host cannot violate a lower bound.
const LIMITED: Duration = Duration::from_secs(3);

/// Waits for five more answers on the busy connection, and checks that none is missing.
const CHECK_ANSWERS: &str = "n=$(($(wc -l </run/answers)+5)); \
    until [ $(wc -l </run/answers) -ge $n ] || [ -e /run/closed ]; do sleep 0.2; done; \
    [ ! -e /run/closed ] && head -n $n /run/answers | awk '$1 != NR { exit 1 }' && echo complete-$((1+1))";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn private_connections_and_limits_follow_the_guests() {
    let fixture = Fixture::open().await;
    prepare(&fixture).await;
    create_sku(&fixture.operator, "slow", &[("limits", "on"), ("bandwidth", "1")]).await;
    let sku = json!({ "spec": { "bandwidth": 2, "packets": 100_000 } });
    fixture.operator.put(&Urn::in_tenant(Kind::NetworkSku, "public", "slow"), &sku).await.expect("a SKU");
    fixture.operator.act(&host(1), "cordon").await.expect("accepted");
    let peer = start_peer(&fixture).await;
    let mut scenario = Scenario::start(fixture, "tenants/public/images/tiny", "le500", Some("slow")).await;
    let nic = json!({ "publicIpRefs": [format!("public-ips/{NAME}")], "skuRef": "skus/slow" });
    scenario.fixture.nic(NAME, nic).await;
    scenario.fixture.operator.act(&host(1), "uncordon").await.expect("accepted");
    assert_eq!((scenario.guest.host, peer.host), (0, 0));
    connect(&mut scenario, &peer).await;
    check_connections(&mut scenario, &peer, "together").await;
    scenario.fixture.log_progress("two guests of one host are connected");

    let migration = scenario.request(json!({})).await;
    assert_eq!(scenario.finished(&migration).await["outcome"], "succeeded");
    check_connections(&mut scenario, &peer, "apart").await;
    check_limits(&mut scenario).await;
    scenario.fixture.log_progress("the server has moved, with its limits");

    let migration = scenario.request(json!({ "resource": peer.uid })).await;
    let status = scenario.wait_for_operator(&migration, |status| status["phase"] == "finished").await;
    assert_eq!(status["outcome"], "succeeded", "{status}");
    let peer = scenario.fixture.moved(&peer, 1);
    check_connections(&mut scenario, &peer, "reunited").await;
    assert_eq!(peer.boots(), 1);
    scenario.start_writing();
    scenario.assert_undisturbed().await;
}

/// Starts a guest that accepts no inbound connections, so that it receives only the packets of tracked ones.
async fn start_peer(fixture: &Fixture) -> Guest {
    let rules = json!({ "rules": [{ "direction": "egress" }] });
    fixture.put(&fixture.in_workspace(Kind::SecurityGroup, "client"), rules).await;
    fixture.nic("peer", json!({ "securityGroupRefs": ["security-groups/client"] })).await;
    let boot = json!({ "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny" });
    fixture.put(&volume("peer"), boot).await;
    fixture.start("peer", json!({ "primaryNicRef": "nics/peer", "antiAffinityGroup": "peer" })).await
}

/// Opens two connections from the peer to the guest's shell: a busy one over IPv4, and an idle one over IPv6.
async fn connect(scenario: &mut Scenario, peer: &Guest) {
    for prefix in ["10.0.1.", "fd10:"] {
        peer.wait_for_console(&format!("tiny: address eth0 {prefix}")).await;
    }
    let line = scenario.guest.wait_for_console("tiny: address eth0 fd10:").await;
    let ipv6 = line.split([' ', '/']).find(|word| word.starts_with("fd10:")).expect("an address");
    let ipv4 = address(&scenario.guest);
    assert_eq!(scenario.connection().run("mkfifo /run/push; echo $?"), "0");
    peer.command(
        &format!("until ping -c 1 -W 1 {ipv6}; do sleep 0.2; done; touch /run/answers /run/pushed"),
        "",
    )
    .await;
    let busy = "i=0; while :; do echo echo $((i+=1)); sleep 0.1; done";
    let idle = "echo 'cat 0<>/run/push'; sleep 9999";
    for (requests, to, file) in [(busy, ipv4.as_str(), "answers"), (idle, ipv6, "pushed")] {
        peer.command(&format!("(({requests}) | (nc {to} {PORT} >/run/{file}; touch /run/closed) &)"), "")
            .await;
    }
    let is_active = |status: &serde_json::Value| status["state"] == "active";
    scenario.fixture.wait_for_status(&instance("peer"), "to be active", is_active).await;
}

/// Checks both connections. The server sends first on the idle one, which the peer's security group allows only if it is tracked.
async fn check_connections(scenario: &mut Scenario, peer: &Guest, word: &str) {
    assert_eq!(scenario.connection().run(&format!("echo {word} >/run/push; echo $?")), "0");
    let wait = format!("until grep {word} /run/pushed || [ -e /run/closed ]; do sleep 0.2; done");
    peer.command(&wait, word).await;
    peer.command(CHECK_ANSWERS, "complete-2").await;
}

async fn check_limits(scenario: &mut Scenario) {
    let uid = scenario.fixture.operator.explain(&volume("data")).await.expect("it exists").uid;
    let serial = &uid.expect("its uid").replace('-', "")[12..];
    let text = "x".repeat(SENT_BYTES);
    assert_limited(scenario, "egress", &format!("head -c {SENT_BYTES} /dev/zero | tr '\\0' x; echo"), &text);
    let read = format!(
        "dd if=/dev/$(grep -l {serial} /sys/block/vd*/serial | cut -d/ -f4) of=/dev/null bs=64k count={} iflag=direct 2>/dev/null; echo $?",
        READ_MIB * 16
    );
    assert_limited(scenario, "reading", &read, "0");
    // The shell must have handed its input to `head` before the text arrives.
    let receive = format!("echo ready; head -c {} | wc -c", SENT_BYTES + 1);
    assert_eq!(scenario.connection().run(&receive), "ready");
    assert_limited(scenario, "ingress", &text, &(SENT_BYTES + 1).to_string());
}

/// Sends a line to the guest, and asserts that the expected answer takes at least [`LIMITED`].
fn assert_limited(scenario: &mut Scenario, subject: &str, line: &str, expected: &str) {
    let start = Instant::now();
    assert!(scenario.connection().run(line) == expected, "{subject} is incomplete");
    let elapsed = start.elapsed();
    scenario.fixture.log_progress(&format!("  {subject} took {elapsed:?}"));
    assert!(elapsed >= LIMITED, "{subject} is not limited");
}
