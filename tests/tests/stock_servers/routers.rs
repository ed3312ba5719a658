//! Routes through a NAT gateway and through a guest with Debian's kernel, from inside the sandbox of the agent's unit.

use super::balancer::prepare;
use super::guest::{MIGRATE, in_guest};
use super::servers::{NETWORK, SERVERS, StockServers};

use crate::traffic::routers::serve_addresses;

pub(super) async fn check(servers: &StockServers) {
    prepare(servers).await;
    let outside = super::uplink::add_router(servers);
    serve_addresses(outside.listen(80).expect("a free port"));
    // The gateway starts apart from `web`, which then joins it and `peer`.
    servers.run("rempart host cordon server-1; rempart nat-gateway create out --security-group default");
    servers.run("rempart network add-route default 192.168.200.0/24 --via web");
    servers.wait_for(&in_guest("ip address replace 192.168.200.1/32 dev lo")).await;
    wait_for_paths(servers).await;
    servers.run(MIGRATE);
    wait_for_paths(servers).await;

    servers
        .run("rempart nat-gateway delete out --yes; rempart network remove-route default 192.168.200.0/24");
    wait_for_source(servers, 12).await;
    for server in SERVERS {
        let state = "for name in $(ip netns list | cut -d' ' -f1); do ip netns exec $name nft --terse list ruleset; ip -n $name rule; done";
        servers.on(server, &format!("for _ in $(seq 100); do {state} | grep -E 'route_lookup|pkttype|fwmark' >/dev/null || exit 0; sleep 3; done; false"));
        servers.on(server, "if journalctl -u rempart-agent | grep 'rules differ' >&2; then false; fi");
    }
}

async fn wait_for_paths(servers: &StockServers) {
    wait_for_source(servers, 128).await;

    servers.wait_for("rempart ssh peer -l root -i key -- tiny-fetch 192.168.200.1 | grep '<h1>web'").await;
    servers.log_progress("requests pass the NAT gateway, and the route through the guest");
}

async fn wait_for_source(servers: &StockServers, last: u8) {
    let request = in_guest(&format!("echo | nc -w 20 {NETWORK}.253 80"));
    servers.wait_for(&format!("{request} | grep -Fx {NETWORK}.{last}")).await;
}
