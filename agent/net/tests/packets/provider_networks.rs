//! Bridged networks on a site whose switch connects the bridge `br0` of both hosts.
//!
//! The site's router has the addresses .1 and ::1, and host N has .25N. This kernel may lack 802.1Q, so the stock servers test VLANs.

mod frames;
mod links;

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, TcpListener, TcpStream, UdpSocket};
use std::process::Command;

use rempart_net::{Bridging, DataPlane, LocalNic, Peers, ProviderLink};

use crate::lab::{
    Guest, Lab, TIMEOUT, at, inside, ip, next, next_from, receives_nothing, tunnel_address, udp, wait,
};
use crate::tenant::{Tenant, egress, ingress};

fn address(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn link(interface: &str, vlan: Option<u32>) -> ProviderLink {
    (interface.to_owned(), vlan).try_into().unwrap()
}

fn without_dad(namespace: &str) {
    inside(namespace, || std::fs::write("/proc/sys/net/ipv6/conf/default/accept_dad", "0").unwrap());
}

struct Site {
    lab: Lab,
    hosts: [DataPlane; 2],
}

impl Site {
    fn new() -> Site {
        let lab = Lab::new();
        let world = lab.world();
        ip(&format!("netns add {world}"));
        without_dad(&world);
        ip(&format!(
            "-n {world} link add name lan address 02:00:00:00:99:01 up type bridge mcast_snooping 0"
        ));
        for own in ["10.0.0.1/24", "fd10::1/64"] {
            ip(&format!("-n {world} address add {own} dev lan"));
        }
        for number in [1, 2] {
            let host = lab.host(number);
            without_dad(&host);
            ip(&format!(
                "-n {host} link add name eno1 address f2:00:00:00:00:0{number} mtu 9000 type veth peer name port{number} netns {world}"
            ));
            ip(&format!("-n {world} link set port{number} master lan up"));
            ip(&format!("-n {host} link add name br0 up type bridge mcast_snooping 0"));
            ip(&format!("-n {host} link set eno1 master br0 up"));
            ip(&format!("-n {host} address add 10.0.0.25{number}/24 dev br0"));
        }
        let site = Site { hosts: [lab.data_plane(1), lab.data_plane(2)], lab };
        site.wait_for_ports();
        site
    }

    fn tenant(&self, vni: u32) -> Tenant {
        let bridging = Bridging {
            link: Some(link("br0", None)),
            gateways: ["10.0.0.1", "fd10::1"].map(address).into(),
            servers: ["10.0.0.251", "10.0.0.252"].map(address).into(),
            ..Bridging::default()
        };
        Tenant { bridging: Some(bridging), ..Tenant::new(vni) }
    }

    /// Waits until all bridges forward. The kernel enables a port some time after its link has come up.
    fn wait_for_ports(&self) {
        wait("all ports forward", || {
            let ports = self
                .lab
                .namespaces()
                .into_iter()
                .map(|namespace| ip(&format!("netns exec {namespace} bridge link")));
            ports.collect::<String>().lines().all(|port| port.contains("state forwarding")).then_some(())
        });
    }

    /// Starts a guest with static addresses, whether or not `tenant` declares them.
    fn start(&self, tenant: &Tenant, host: u8, nic: &LocalNic) -> Guest {
        let guest = self.lab.guest(host, nic);
        self.hosts[usize::from(host) - 1].attach(&tenant.on(host), nic.uid).unwrap();
        inside(&guest.namespace, || std::fs::write("/proc/sys/net/ipv6/conf/eth0/accept_dad", "0").unwrap());
        guest.run("ip link set eth0 up");
        for own in &nic.addresses {
            let (length, router) = if own.is_ipv4() { (24, "10.0.0.1") } else { (64, "fd10::1") };
            guest.run(&format!("ip address add {own}/{length} dev eth0"));
            guest.run(&format!("ip route add default via {router}"));
        }
        self.wait_for_ports();
        guest
    }

    fn router(&self, port: u16) -> UdpSocket {
        udp(&self.lab.world(), address("::"), port)
    }
}

/// Asserts that a datagram from one socket reaches the other at `to`, and that its reply returns.
#[track_caller]
fn assert_answered(client: &UdpSocket, to: IpAddr, server: &UdpSocket) {
    client.send_to(b"request", at(to, server.local_addr().unwrap().port())).unwrap();
    let (text, from) = next_from(server);
    server.send_to(b"reply", at(from.ip(), from.port())).unwrap();
    assert_eq!([text, next(client)], ["request", "reply"]);
}

#[test]
fn security_groups_apply_to_the_site_and_to_neighbours() {
    let site = Site::new();
    let (mut tenant, mut other) = (site.tenant(301), site.tenant(302));
    let web = tenant.group(vec![ingress(&[80], Peers::Any), egress()]);
    let mute = tenant.group(vec![ingress(&[80], Peers::Any)]);
    let nics =
        [tenant.nic(1, 5, &[web]), tenant.nic(1, 6, &[]), tenant.nic(2, 7, &[]), tenant.nic(1, 9, &[mute])];
    let stranger = other.nic(1, 8, &[]);
    tenant.apply(&site.hosts);
    other.apply(&site.hosts);
    let [server, near, far, silent] =
        [(1, 0), (1, 1), (2, 2), (1, 3)].map(|(host, at)| site.start(&tenant, host, &nics[at]));
    let stranger = site.start(&other, 1, &stranger);
    let (open, closed, router) = (server.udp(80), server.udp(81), site.router(80));
    for client in [&site.router(1), &near.udp(1), &far.udp(1), &stranger.udp(1)] {
        for to in [server.v4(), server.v6()] {
            client.send_to(b"denied", at(to, 81)).unwrap();
            assert_answered(client, to, &open);
        }
    }
    assert!(receives_nothing(&closed));

    // A NIC without egress rules only answers.
    let only_answers = silent.udp(80);
    only_answers.send_to(b"denied", at(address("10.0.0.1"), 80)).unwrap();
    assert_answered(&site.router(2), silent.v4(), &only_answers);
    assert!(receives_nothing(&router));

    let (broadcaster, deaf) = (udp(&site.lab.world(), address("10.0.0.1"), 3), near.udp(80));
    broadcaster.set_broadcast(true).unwrap();
    broadcaster.send_to(b"to all", "10.0.0.255:80").unwrap();
    assert_eq!([next(&open), next(&only_answers)], ["to all"; 2]);
    assert!(receives_nothing(&deaf));

    // `rempart ssh` reaches a guest that admits nothing.
    let _listener = inside(&near.namespace, || TcpListener::bind("[::]:22").unwrap());
    for to in [near.v4(), near.v6()] {
        site.hosts[0].connect(&tenant.on(1), (to, 22).into(), TIMEOUT).unwrap();
    }
}

#[test]
fn closed_servers_accept_only_the_api_and_may_connect_themselves() {
    let site = Site::new();
    let mut tenant = site.tenant(301);
    let bridging = tenant.bridging.as_mut().unwrap();
    (bridging.closes_servers, bridging.api) = (true, ["10.0.0.252:8443".parse().unwrap()].into());
    let open = tenant.group(vec![ingress(&[], Peers::Any), egress()]);
    let nic = tenant.nic(1, 5, &[open]);
    tenant.apply(&site.hosts);
    let guest = site.start(&tenant, 1, &nic);
    let socket = guest.udp(1);
    for host in [1, 2] {
        let (tunnel, own) =
            (udp(&site.lab.host(host), address("::"), 4789), address(&format!("10.0.0.25{host}")));
        socket.send_to(b"denied", at(own, 4789)).unwrap();
        assert_answered(&udp(&site.lab.host(host), address("::"), 1), guest.v4(), &socket);
        assert!(receives_nothing(&tunnel));
    }
    let _api = inside(&site.lab.host(2), || TcpListener::bind("10.0.0.252:8443").unwrap());
    inside(&guest.namespace, || {
        TcpStream::connect_timeout(&"10.0.0.252:8443".parse().unwrap(), TIMEOUT).unwrap()
    });
}

#[test]
fn a_lease_of_the_site_works_if_any_address_is_allowed_and_its_flows_end_with_their_rule() {
    let site = Site::new();
    let mut tenant = site.tenant(301);
    // Without an egress rule, DHCP must work all the same.
    let web = tenant.group(vec![ingress(&[80, 81], Peers::Any)]);
    tenant.nic(1, 5, &[web]);
    tenant.nics[0].1.addresses.clear();
    tenant.apply(&site.hosts);
    let guest = site.start(&tenant, 1, &tenant.nics[0].1);
    let options = format!(
        "--no-daemon --conf-file= --port=0 --no-ping --dhcp-range=10.0.0.77,10.0.0.77 --dhcp-leasefile={}",
        site.lab.file("leases")
    );
    let mut server = inside(&site.lab.world(), || {
        Command::new("dnsmasq").args(options.split(' ')).stderr(std::process::Stdio::null()).spawn().unwrap()
    });
    let script = site.lab.script("[ $1 != bound ] || ip address add $ip/24 dev eth0");
    let leased = std::panic::catch_unwind(|| {
        guest.run(&format!("busybox udhcpc -i eth0 -f -q -n -t 20 -T 1 -s {script}"))
    });
    server.kill().and_then(|()| server.wait()).unwrap();
    leased.unwrap();

    let (own, router, sockets) = (address("10.0.0.77"), site.router(1), [guest.udp(80), guest.udp(81)]);
    sockets[0].send_to(b"undeclared", at(address("10.0.0.1"), 1)).unwrap();
    wait("the undeclared address is refused", || {
        (site.hosts[0].traffic(&tenant.on(1)).unwrap().values().next()?.spoofed_packets > 0).then_some(())
    });
    guest.run("ip neighbour flush dev eth0");
    tenant.bridging.as_mut().unwrap().any_address = true;
    tenant.apply(&site.hosts);
    sockets.iter().for_each(|socket| assert_answered(&router, own, socket));
    tenant.groups[0].rules = vec![ingress(&[81], Peers::Any)];
    tenant.apply(&site.hosts);
    router.send_to(b"revoked", at(own, 80)).unwrap();
    assert_answered(&router, own, &sockets[1]);
    assert!(receives_nothing(&sockets[0]));
}

#[test]
fn a_silent_guest_keeps_its_connection_in_a_migration() {
    let site = Site::new();
    let mut tenant = site.tenant(301);
    // The guest admits nothing, so the site's packets pass only if the target knows the connection.
    let nic = tenant.nic(1, 5, &[]);
    tenant.apply(&site.hosts);
    let guest = site.start(&tenant, 1, &nic);
    // From now on the guest sends nothing by itself, from which the switch could learn its port.
    inside(&guest.namespace, || std::fs::write("/proc/sys/net/ipv6/conf/eth0/disable_ipv6", "1").unwrap());
    guest.run("ip neighbour replace 10.0.0.1 lladdr 02:00:00:00:99:01 dev eth0");
    ip(&format!("-n {} neighbour replace 10.0.0.5 lladdr {} dev lan", site.lab.world(), nic.mac));
    let listener = inside(&site.lab.world(), || TcpListener::bind("10.0.0.1:80").unwrap());
    let mut client = inside(&guest.namespace, || TcpStream::connect("10.0.0.1:80").unwrap());
    let mut server = listener.accept().unwrap().0;

    let on = |tenant: &mut Tenant, host: u8, standby: bool| {
        tenant.nics[0] =
            (host, LocalNic { standby, migration_peer: Some(tunnel_address(3 - host)), ..nic.clone() });
        tenant.on(host)
    };
    site.hosts[1].apply(&on(&mut tenant, 2, true)).unwrap();
    ip(&format!("-n {} link set {} netns {}", site.lab.network(1, tenant.uid), nic.tap(), site.lab.host(2)));
    site.hosts[1].attach(&on(&mut tenant, 2, true), nic.uid).unwrap();
    site.wait_for_ports();
    let switch = || ip(&format!("netns exec {} bridge fdb get {} br lan", site.lab.world(), nic.mac));
    assert!(switch().contains("port1"), "the guest is announced only after the handover");
    let connections = site.hosts[0].connections(&on(&mut tenant, 1, true), nic.uid).unwrap();
    let arrived = on(&mut tenant, 2, false);
    site.hosts[1].track(&arrived, &connections).and_then(|()| site.hosts[1].apply(&arrived)).unwrap();
    wait("the switch learns the new port", || switch().contains("port2").then_some(()));
    server.write_all(b"x").unwrap();
    client.set_read_timeout(Some(TIMEOUT)).and_then(|()| client.read_exact(&mut [0])).unwrap();
}
