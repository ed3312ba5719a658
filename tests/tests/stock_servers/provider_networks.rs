//! Runs a guest in VLAN 20, which `server-1` reaches through its only NIC, and `server-2` through a bridge that filters VLANs.
//!
//! The site's router and DHCP server are in a namespace on an access port of that bridge, because the test's own kernel may lack 802.1Q.

use super::guest::{MIGRATE, in_guest, wait_on};
use super::servers::{NETWORK, SERVERS, StockServers};

const GUEST: &str = "10.20.0.7";
const AT_SITE: &str = "ip netns exec site /root/busybox";

/// Offers a VLAN as the provider network `office`, and waits until its status has `expected`.
async fn offer(servers: &StockServers, link: &str, expected: &str) {
    let spec = format!(
        "{link}, cidr: {{ipv4: 10.20.0.0/24}}, gateways: [10.20.0.1], dhcp: true, grants: [{{tenant: main, addresses: [{GUEST}]}}]"
    );
    servers.wait_for(&format!("echo '{{kind: provider-network, metadata: {{name: office}}, spec: {{{spec}}}}}' | rempart apply -f -")).await;
    servers
        .wait_for(&format!(
            "rempart get provider-network office -o json | jq -c .status | grep '{expected}' || ! sleep 2"
        ))
        .await;
}

fn build_site(servers: &StockServers) {
    servers.upload(2, "/usr/bin/busybox".as_ref(), "/root/busybox");
    servers.on(
        2,
        &format!(
            "chmod +x /root/busybox; systemctl stop systemd-networkd.socket systemd-networkd
             ip link add name br0 up type bridge vlan_filtering 1
             ip link set enp0s2 master br0; ip address flush dev enp0s2; ip address add {NETWORK}.2/24 dev br0
             ip netns add site; ip link add name router up master br0 type veth peer name eth0 netns site
             bridge vlan add dev enp0s2 vid 20; bridge vlan add dev router vid 20 pvid untagged; bridge vlan delete dev router vid 1
             ip -n site link set eth0 up; ip -n site address add 10.20.0.1/24 dev eth0
             printf 'interface eth0\\nstart {GUEST}\\nend {GUEST}\\nmax_leases 1\\nlease_file /root/leases\\n' >/root/dhcp
             printf 'opt subnet 255.255.255.0\\nopt router 10.20.0.1\\n' >>/root/dhcp
             systemd-run {AT_SITE} udhcpd -f /root/dhcp"
        ),
    );
    servers.on(1, "ip link add link enp0s2 name own up type vlan id 30");
}

pub(super) async fn check(servers: &StockServers) {
    build_site(servers);
    offer(
        servers,
        "interface: enp0s2, vlan: 30",
        "own interface own has VLAN 30.*is a port of br0\\|is a port of br0.*own interface own",
    )
    .await;
    // The bridge's trunk does not carry this VLAN, and no router is in it.
    let link = "interface: enp0s2, hostInterfaces: {server-2: br0}";
    offer(servers, &format!("{link}, vlan: 21"), "readyHosts.:2").await;
    servers.run("rempart host check 2>&1 | grep 'does not answer through VLAN 21 on enp0s2'");
    offer(servers, &format!("{link}, vlan: 20"), "readyHosts.:2").await;
    servers.wait_for("! rempart host check 2>&1 | grep 'Provider network'").await;
    servers.log_progress("both servers reach the router");

    servers.run(&format!(
        "rempart create network office --provider-network office; rempart host cordon server-2
         rempart run web --image tiny --ssh-key key.pub --network office --address {GUEST} --timeout 900; rempart host uncordon server-2"
    ));
    servers.wait_for(&format!("rempart logs web | grep 'tiny: address eth0 {GUEST}' || ! sleep 5")).await;
    assert_filtered(servers);
    servers.log_progress("the guest has its lease, and its security group applies");
    servers.run(MIGRATE);
    assert_filtered(servers);
    servers.wait_for(&in_guest("ping -c 1 -W 20 10.20.0.1")).await;

    // The VLAN is the operator's again, and the host's own bridges never passed through its firewall.
    wait_on(servers, 1, "ip link add link enp0s2 name free type vlan id 20");
    for server in SERVERS {
        assert_eq!(servers.on(server, "cat /proc/sys/net/bridge/bridge-nf-call-iptables"), "0");
        servers.on(
            server,
            "if journalctl -u rempart-agent | grep -E 'rules differ|failed to configure' >&2; then false; fi",
        );
    }
}

/// Asserts that the site can ping the guest, as the default group allows, but cannot fetch its page.
fn assert_filtered(servers: &StockServers) {
    wait_on(servers, 2, &format!("{AT_SITE} ping -c 1 -W 5 {GUEST}"));
    servers.on(2, &format!("if {AT_SITE} nc -w 10 {GUEST} 80 </dev/null; then false; fi; {AT_SITE} nc -w 60 {GUEST} 22 </dev/null >/dev/null"));
}
