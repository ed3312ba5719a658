//! Checks with the kernel's WireGuard that a guest's packets and disk writes never cross the servers' network in clear text.

use super::capture::Capture;
use super::guest::in_guest;
use super::servers::{StockServers, quoted};

const SECRET: &str = "secret-of-a-tenant";

fn in_peer(script: &str) -> String {
    format!("rempart ssh peer -l root -i key -- {}", quoted(script))
}

/// Starts the guest `peer` on `server-1`, with one connection to `web` that keeps sending the secret.
pub(super) async fn connect_peer(servers: &StockServers) {
    servers.run(
        "rempart host cordon server-2
         rempart run peer --image tiny --volume-sku rbd --ssh-key key.pub --timeout 900
         rempart host uncordon server-2",
    );
    servers.wait_for("rempart logs peer | grep 'tiny: address' || ! sleep 5").await;
    let in_background =
        |script: &str| format!("setsid sh -c {} >/dev/null 2>&1 </dev/null &", quoted(script));
    servers.run(&in_guest(&in_background("sleep 9999 | nc -l -p 7000 >/run/received")));
    let send = format!("(while echo {SECRET}; do sleep 1; done) | nc web.internal 7000");
    servers.run(&in_peer(&in_background(&send)));
    servers.wait_for(&in_guest("test -s /run/received")).await;
}

/// Sends the secret in a packet of the guests' full size, and writes it to the volume in Ceph.
pub(super) async fn use_secret(servers: &StockServers) {
    servers.run(&in_guest(&format!("echo {SECRET} | dd of=/dev/vda seek=400000 conv=fsync 2>&1")));
    servers.wait_for(&in_peer("ping -4 -c 1 -W 20 -s 1422 web.internal")).await;
}

/// Asserts that the first connection still delivers; its listener accepts no second one.
fn assert_connected(servers: &StockServers) {
    let next = r#"n=$(wc -l </run/received); timeout 120 sh -c "while [ \$(wc -l </run/received) -lt $((n + 3)) ]; do sleep 1; done""#;
    servers.run(&in_guest(next));
}

pub(super) fn assert_encrypted(capture: Capture<'_>) {
    let capture = capture.end();
    assert!(
        !capture.contains(SECRET)
            && !capture.has_packet("udp port 4789")
            && capture.has_packet("udp portrange 4790-4791")
    );
}

async fn await_tunnels(servers: &StockServers, condition: &str) {
    servers
        .wait_for(&format!("rempart net policy -o json | jq -e '.tunnels | {condition}' || ! sleep 2"))
        .await;
}

/// Replaces the keys while `web` is on the second server, which must not interrupt its connection.
pub(super) async fn replace_keys(servers: &StockServers) {
    assert_connected(servers);
    use_secret(servers).await;
    let keys = "wg show all public-key | grep -v none | cut -f2";
    let before = servers.on(1, keys);
    servers.run("rempart net policy --replace-tunnel-keys");
    await_tunnels(servers, ".change != null").await;
    await_tunnels(servers, ".change == null").await;
    servers.wait_on(1, &format!("[ $({keys} | wc -l) = 1 ]")).await;
    assert_ne!(servers.on(1, keys), before);
    assert_connected(servers);
    servers.log_progress("the keys of the tunnels are replaced");
}

/// Returns to clear text, and switches over as an upgraded cluster does, behind a firewall that first blocks the new ports.
pub(super) async fn switch_over(servers: &StockServers) {
    servers.run("rempart net policy --unencrypted-tunnels on");
    await_tunnels(servers, ".change == null and (.isEncrypted | not)").await;
    let rules = "ct state established accept; udp dport 4790-4791 drop";
    servers.on(
        2,
        &format!("nft 'table inet own {{ chain in {{ type filter hook input priority 0; {rules}; }}; }}'"),
    );
    servers.run("rempart net policy --unencrypted-tunnels off");
    servers.wait_for("rempart status | grep 'Allow the UDP ports 4790 and 4791' || ! sleep 2").await;
    servers.run("rempart sovereignty | tr -s ' \\n' ' ' | grep 'packets between hosts'");
    let capture = servers.capture();
    assert_connected(servers);
    assert!(capture.end().contains(SECRET));

    servers.on(2, "nft delete table inet own");
    await_tunnels(servers, ".change == null and .isEncrypted").await;
    assert_connected(servers);
    servers.log_progress("the tunnels have switched over");
}

/// Tests the tunnels of a server that has rebooted.
pub(super) async fn check_after_reboot(servers: &StockServers) {
    await_tunnels(servers, ".failures == {}").await;
    servers.wait_for("rempart host check || :; rempart net policy -o json | jq -e 'all(.hosts[]; .check != \"not-checked\" and all(.failures[]; .test != \"tunnel\" and .test != \"mtu\"))'").await;
}
