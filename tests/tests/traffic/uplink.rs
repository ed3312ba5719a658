//! Tests internet access through the hosts' own uplinks, with a real guest.

use std::path::Path;
use std::process::Command;

use rempart_tests::{
    Agent, Internet, ROUTER, WAIT_TIMEOUT, create_sku, stdout_of, tenant_command, until, until_some, volume,
};
use serde_json::json;

use super::fixture::{Fixture, Guest};
use crate::migration::scenario::with_pool;

/// Leaves the interface `prov` to the host, as its uplink with the address 203.0.113.1N and the routed address 203.0.113.7N.
fn without_provider(agent: &mut Agent, _: &Path) {
    agent.environment.retain(|(name, _)| !name.contains("PROVIDER"));
    agent.environment.push(("REMPART_AGENT_GUEST_RESOLVER", ROUTER.to_owned()));
    let number = &agent.host[1..];
    agent.environment.push(("REMPART_AGENT_ROUTED_BLOCKS", format!("203.0.113.7{number}/32")));
    on_host(
        agent,
        &format!(
            "ip address add 203.0.113.1{number}/24 dev prov; ip link set prov up; ip route add default via {ROUTER}"
        ),
    );
    // libvirt looks the host name up, and would wait for a resolver that is not in this network.
    on_host(agent, "ip route add unreachable 0.0.0.0/1; ip route add unreachable 128.0.0.0/1");
}

/// Runs a script in the network namespace of a host.
fn on_host(agent: &Agent, script: &str) -> String {
    let (_, namespace) =
        agent.environment.iter().find(|(name, _)| name.ends_with("NETWORK_NAMESPACE")).expect("a namespace");
    stdout_of(Command::new("nsenter").args([&format!("--net={namespace}"), "sh", "-ec", script]))
}

/// Runs `rempart LINE` as `user`, and returns its messages and its exit status.
fn rempart(fixture: &Fixture, user: &str, line: &str) -> String {
    let mut command = tenant_command(&fixture.cluster, fixture.dir.path(), line);
    command
        .env("REMPART_WORKSPACE", "w")
        .env("REMPART_TOKEN", fixture.cluster.layout.token(user).expect("a token"));
    let output = command.output().expect("it runs");
    let text =
        format!("{} {}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()), output.status);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Runs a command as the operator, and asserts that it succeeds.
#[track_caller]
fn operate(fixture: &Fixture, line: &str) {
    let text = rempart(fixture, "operator", line);
    assert!(text.ends_with("status: 0"), "{line}: {text}");
}

/// Repeats a command until it prints `expected`.
async fn wait_for(fixture: &Fixture, user: &str, line: &str, expected: &str) {
    until_some(&format!("{line} to print {expected}"), WAIT_TIMEOUT, || async {
        let text = rempart(fixture, user, line);
        if text.contains(expected) { Ok(()) } else { Err(text) }
    })
    .await;
}

/// Waits until the guest fetches a page by name from the address of its host.
async fn assert_online(guest: &Guest) {
    guest
        .command(
            &format!("until {}; do sleep 1; done", Internet::FETCH),
            &format!("hello 203.0.113.1{}", guest.host + 1),
        )
        .await;
}

#[tokio::test]
async fn a_guest_uses_the_uplink_of_its_current_host() {
    let mut fixture = Fixture::open_with(1, without_provider).await;
    let _internet = Internet::start(fixture.external.namespace(), fixture.dir.path());
    fixture.create_network("default").await;
    let guest = fixture.run("web", json!({})).await;
    wait_for(&fixture, "alice", "net trace web 203.0.113.1 80", "has no external connectivity").await;
    operate(&fixture, "net policy --host-uplink on");
    assert_online(&guest).await;
    wait_for(&fixture, "alice", "net trace web 203.0.113.1 80", "status: 0").await;
    for host in ["203.0.113.11", "203.0.113.12"] {
        wait_for(&fixture, "alice", &format!("net trace web {host} 22"), "is closed to instances").await;
        guest.command(&format!("ping -c 1 -W 1 {host}"), "100% packet loss").await;
    }
    fixture.log_progress("the running guest has gone online");

    operate(&fixture, "net policy --underlay-mtu 1400");
    until("the new MTU", WAIT_TIMEOUT, || {
        on_host(&fixture.hosts[guest.host].agent, "ip link").contains("mtu 1350")
    })
    .await;
    operate(&fixture, "migrate acme/w/web");
    fixture.log_progress("it has migrated with its earlier MTU");
    let (source, guest) = (fixture.hosts[guest.host].agent.clone(), fixture.moved(&guest, 1 - guest.host));
    assert_online(&guest).await;
    until_some("the source to be clean", WAIT_TIMEOUT, || async {
        let left = on_host(&source, "nft list tables; ip link | grep rmp || true");
        if left.is_empty() { Ok(()) } else { Err(left) }
    })
    .await;
    check_smtp(&fixture, &guest).await;
    check_routed_address(&fixture, &guest).await;
    on_host(&source, "iptables -P FORWARD DROP");
    wait_for(&fixture, "operator", "status", "iptables -I FORWARD -i rmp-wan+ -j ACCEPT").await;
    fixture.log_progress("its access has followed a migration");

    // The host restores the access from its stored policy.
    fixture.cluster.kill(1);
    // The filter of the tunnels returns each time, long before the agent's next periodic check.
    let restored = "timeout 5 sh -c 'until nft list ruleset | grep -q \"chain tunnels\"; do :; done'";
    for _ in 0..3 {
        on_host(&fixture.hosts[guest.host].agent, &format!("nft flush ruleset; {restored}"));
    }
    fixture.hosts[guest.host].restart_agent();
    assert_online(&guest).await;
}

async fn check_smtp(fixture: &Fixture, guest: &Guest) {
    let fetch = Internet::FETCH.replace(" 80 ", " 25 ");
    guest.command(&fetch, "refused").await;
    wait_for(fixture, "alice", "net trace web 203.0.113.1 25", "port 25 is blocked").await;
    wait_for(fixture, "alice", "net allow-smtp acme", "status: 4").await;
    operate(fixture, "net allow-smtp acme");
    guest.command(&format!("until {fetch}; do sleep 1; done"), "hello").await;
    wait_for(fixture, "operator", "net policy", "on, except for acme").await;
    operate(fixture, "net allow-smtp acme --revoke");
    guest.command(&format!("while {fetch}; do sleep 1; done; {fetch}"), "refused").await;
}

async fn check_routed_address(fixture: &Fixture, guest: &Guest) {
    let (host, public) = (format!("203.0.113.1{}", guest.host + 1), format!("203.0.113.7{}", guest.host + 1));
    fixture.external.run(&format!("ip route add {public} via {host}")).expect("a route");
    fixture.create_public_ip("elsewhere").await;
    wait_for(
        fixture,
        "alice",
        "public-ip move elsewhere --instance web",
        &format!("address {public} instead"),
    )
    .await;
    for line in [&format!("create public-ip www --address {public}"), "public-ip move www --instance web"] {
        wait_for(fixture, "alice", line, "status: 0").await;
    }
    guest.command(&format!("until {} | grep {public}; do sleep 1; done", Internet::FETCH), "hello").await;
    assert!(
        fixture.external.run(&format!("curl -sS -m 20 http://{public}/")).expect("a page").contains("web")
    );
    wait_for(fixture, "operator", "migrate acme/w/web", "lacks the routed block").await;
    wait_for(fixture, "alice", "public-ip detach www", "status: 0").await;
    guest.command(&format!("until {} | grep {host}; do sleep 1; done", Internet::FETCH), "hello").await;
}

#[tokio::test]
#[ignore = "boots a guest twice: make soak PART=networks"]
async fn a_guest_follows_its_block_after_its_host_and_the_controller_have_failed() {
    let mut fixture = Fixture::open_with(1, |agent, dir| {
        without_provider(agent, dir);
        with_pool(agent, dir);
    })
    .await;
    let _internet = Internet::start(fixture.external.namespace(), fixture.dir.path());
    operate(&fixture, "net policy --host-uplink on");
    wait_for(&fixture, "operator", "net policy", "h2 host-uplink 203.0.113.72").await;
    create_sku(&fixture.operator, "shared", &[("pool", "nas")]).await;
    fixture.create_network("default").await;
    wait_for(&fixture, "alice", "create public-ip www --address 203.0.113.72", "status: 0").await;
    fixture.nic("web", json!({ "publicIpRefs": ["public-ips/www"] })).await;
    fixture
        .put(
            &volume("web"),
            json!({ "sizeGB": 1, "skuRef": "skus/shared", "sourceImageRef": "tenants/public/images/tiny" }),
        )
        .await;
    let guest = fixture.start("web", json!({ "primaryNicRef": "nics/web" })).await;
    assert_eq!(guest.host, 1);
    guest.wait_for_console("tiny: address").await;

    fixture.hosts[1].daemon.take().expect("it runs").kill();
    fixture.hosts[1].hypervisor.cut_power().expect("they end");
    fixture.cluster.kill(1);
    fixture.cluster.start_controller(1).expect("it starts");
    wait_for(&fixture, "operator", "host fence h2 --yes", "status: 0").await;
    wait_for(&fixture, "operator", "host show h2", "lacks the routed block").await;
    fixture.hosts[0].agent.environment.push(("REMPART_AGENT_ROUTED_BLOCKS", "203.0.113.72/32".to_owned()));
    fixture.hosts[0].restart_agent();
    fixture.external.run("ip route add 203.0.113.72 via 203.0.113.11").expect("a route");
    wait_for(&fixture, "operator", "host recover h2 --yes", "status: 0").await;
    let guest = fixture.moved(&guest, 0);
    guest.wait_for_console("tiny: address eth0 10.").await;
    guest.command(&format!("until {}; do sleep 1; done", Internet::FETCH), "hello 203.0.113.72").await;
    guest.command("ping -c 1 -W 1 203.0.113.12", "100% packet loss").await;
    check_smtp(&fixture, &guest).await;
}

#[tokio::test]
async fn a_failed_host_check_stays_in_the_status_until_one_passes() {
    let fixture = Fixture::open_with(1, without_provider).await;
    let _internet = Internet::start(fixture.external.namespace(), fixture.dir.path());
    operate(&fixture, "net policy --host-uplink on");
    wait_for(&fixture, "operator", "net policy", "h1 host-uplink").await;
    wait_for(&fixture, "operator", "net policy", "h2 host-uplink").await;
    on_host(&fixture.hosts[1].agent, "iptables -A INPUT -p udp --dport 4789 -j DROP");
    let text = rempart(&fixture, "operator", "host check");
    assert!(
        text.starts_with("h1: failed tunnel to h2:")
            && !text.contains("migration")
            && text.ends_with("status: 1"),
        "{text}"
    );
    wait_for(&fixture, "operator", "status", "failed on paths from h1").await;
    on_host(&fixture.hosts[1].agent, "iptables -F");
    operate(&fixture, "host check");
    assert!(!rempart(&fixture, "operator", "status").contains("network check"));
    fixture.wait_for_network_cleanup().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "boots a guest: make soak PART=networks"]
async fn a_restored_policy_replaces_the_one_that_a_host_has_stored() {
    let mut fixture = Fixture::open_with(1, without_provider).await;
    let _internet = Internet::start(fixture.external.namespace(), fixture.dir.path());
    operate(&fixture, "net policy --host-uplink on");
    wait_for(&fixture, "operator", "net policy", "h2 host-uplink").await;
    fixture.create_network("default").await;
    let guest = fixture.run("web", json!({})).await;
    assert_online(&guest).await;

    let keys = fixture.back_up_control_plane();
    operate(&fixture, "net policy --host-uplink off");
    guest.command(&format!("while ping -c 1 -W 1 {ROUTER}; do sleep 1; done; echo $((6 * 7))"), "42").await;
    fixture.restore_control_plane(&keys).await;
    assert_online(&guest).await;
    guest.command("ping -c 1 -W 1 203.0.113.12", "100% packet loss").await;
    guest.command(&Internet::FETCH.replace(" 80 ", " 25 "), "refused").await;
}
