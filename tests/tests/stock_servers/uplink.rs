//! Gives a guest internet access through the only NIC of each server, from inside the sandbox of the agent's unit.

use rempart_tests::{ExternalNetwork, Internet, ROUTER};

use super::guest::{MIGRATE, in_guest};
use super::servers::{NETWORK, SERVERS, StockServers};

const PUBLIC: &str = "198.51.100.8";

/// Adds a router with the address `.253`. It has a namespace of its own, because the controller's addresses are closed to guests.
pub(super) fn add_router(servers: &StockServers) -> ExternalNetwork {
    let outside = ExternalNetwork::connect(&servers.path(""), []).expect("a namespace");
    servers.run(&format!(
        "ip link add router up master servers type veth peer name servers netns {}",
        outside.namespace().display()
    ));
    outside.run("ip link set servers up master lan").expect("a link");
    outside.run(&format!("ip address add {NETWORK}.253/24 dev lan")).expect("an address");
    outside
}

pub(super) async fn check(servers: &StockServers) {
    let outside = add_router(servers);
    servers.run("rempart net policy --host-uplink on --underlay-mtu 1400");
    let _internet = Internet::start(outside.namespace(), &servers.path(""));
    servers.wait_for("rempart status | grep 'no default route' || ! sleep 2").await;
    for server in SERVERS {
        servers.on(server, &format!("ip route add default via {NETWORK}.253; rm -f /etc/resolv.conf; echo nameserver {ROUTER} >/etc/resolv.conf"));
    }
    servers.wait_for("rempart host cordon server-2").await;
    servers
        .run("rempart run web --image tiny --ssh-key key.pub --timeout 900; rempart host uncordon server-2");
    servers.wait_for("rempart logs web | grep 'tiny: address' || ! sleep 5").await;
    wait_until_online(servers, &format!("{NETWORK}.1")).await;
    let probes = format!(
        "for to in {NETWORK}.1 {NETWORK}.2 {NETWORK}.254 {ROUTER}; do ping -c 1 -W 5 $to >/dev/null && echo $to; done"
    );
    assert_eq!(servers.run(&in_guest(&probes)), ROUTER);

    assert_eq!(servers.run(&in_guest("cat /sys/class/net/eth0/mtu")), "1350");

    servers.run("rempart host check >&2");
    servers.run(MIGRATE);
    wait_until_online(servers, &format!("{NETWORK}.2")).await;
    // The table that guards the tunnels stays on a host without guests.
    servers.on(1, "timeout 300 sh -c 'while nft list tables | grep -v rempart-encryption | grep rempart; do sleep 3; done'; ! grep 1 /proc/sys/net/ipv?/conf/*/forwarding");

    outside.run(&format!("ip route add {PUBLIC} via {NETWORK}.2")).expect("a route");
    servers.on(2, &format!("echo 'routed-blocks = [\"{PUBLIC}/32\"]' >>/etc/rempart/agent.toml; systemctl restart rempart-agent"));
    servers.run(&format!(
"echo '{{kind: address-pool, metadata: {{name: routed}}, spec: {{blocks: [{PUBLIC}/32]}}}}' | rempart apply -f -
         rempart create public-ip www; rempart public-ip move www --instance web"));
    wait_until_online(servers, PUBLIC).await;
}

async fn wait_until_online(servers: &StockServers, source: &str) {
    servers.wait_for(&format!("{} | grep -x 'hello {source}'", in_guest(Internet::FETCH))).await;
    servers.log_progress(&format!("the guest has fetched a page from the address {source}"));
}
