//! Internet access through the host's own uplink.

use std::io::{ErrorKind, Write as _};
use std::net::{IpAddr, SocketAddr, SocketAddrV6, TcpListener, TcpStream, UdpSocket};

use rempart_net::{DataPlane, HostPolicy};
use socket2::{Domain, Protocol, Socket, Type};

use crate::external::tenant;
use crate::lab::{Guest, Lab, TIMEOUT, at, inside, ip, next, next_from, receives_nothing, udp, wait};
use crate::leftovers::kernel;

const WORLD: [&str; 2] = ["203.0.113.1", "2001:db8::1"];
const HOST: [&str; 2] = ["203.0.113.11", "2001:db8::11"];

fn address(text: &str) -> IpAddr {
    text.parse().unwrap()
}

/// Returns both hosts, with the uplink of the first one enabled.
pub fn hosts(lab: &Lab) -> [DataPlane; 2] {
    let hosts = [lab.data_plane(1), lab.data_plane(2)];
    hosts[0].set_policy(HostPolicy { host_uplink: true, ..HostPolicy::default() });
    hosts
}

fn listen(namespace: &str) -> UdpSocket {
    udp(namespace, address("::"), 53)
}

/// Exchanges a packet with the world in both IP versions. Any earlier packet that got through fails the assertion.
#[track_caller]
fn assert_online(guest: &Guest, world: &UdpSocket) {
    let socket = guest.udp(9);
    for (to, source) in WORLD.into_iter().zip(HOST) {
        socket.send_to(b"question", at(address(to), 53)).unwrap();
        let (text, from) = next_from(world);
        assert_eq!((text.as_str(), from.ip()), ("question", address(source)));
        world.send_to(guest.namespace.as_bytes(), at(from.ip(), from.port())).unwrap();
        assert_eq!(next(&socket), guest.namespace);
    }
}

fn send_to_all(guest: &Guest, destinations: &[&str]) {
    for to in destinations {
        guest.udp(7).send_to(to.as_bytes(), at(address(to), 53)).unwrap();
    }
}

#[test]
fn tenants_share_the_uplink_but_reach_neither_each_other_nor_the_host() {
    let lab = Lab::with_uplink();
    let hosts = hosts(&lab);
    let guests = [tenant(301, 50), tenant(302, 60)].map(|tenant| tenant.start(&lab, &hosts));
    let (world, own, peer) = (listen(&lab.world()), listen(&lab.host(1)), listen(&lab.host(2)));
    let other_tenant = guests[1][0].udp(53);
    send_to_all(&guests[0][1], &[HOST[0], HOST[1], "192.168.70.1", "192.168.70.2", "fd70::2", "240.0.1.46"]);
    // Both tenants use the same addresses and ports. A guest whose public address this host cannot serve gets out too.
    guests.iter().flatten().for_each(|guest| assert_online(guest, &world));
    assert!([own, peer, other_tenant].iter().all(receives_nothing));

    send_to_all(&guests[0][1], &["169.254.0.53"]);
    let (query, from) = next_from(&world);
    assert!(query.ends_with("254.0.53") && from.ip() == address(HOST[0]), "{query} from {from}");
    send_to_all(&guests[0][1], &WORLD[..1]);
    assert!(next_from(&world).1.port() > 1024, "a guest sends from a privileged port of the host");
}

#[test]
fn a_server_that_joins_is_closed_except_for_the_api() {
    for lab in [Lab::with_uplink(), Lab::with_provider()] {
        let (hosts, servers) = (hosts(&lab), ["203.0.113.12", "2001:db8::12"]);
        let (guests, world) = (tenant(301, 50).start(&lab, &hosts), listen(&lab.world()));
        for server in servers {
            ip(&format!("-n {} addr add {server} dev eth0 nodad preferred_lft 0", lab.world()));
            send_to_all(&guests[1], &[server]);
            assert_eq!(next(&world), server);
        }
        let api = servers.map(|server| SocketAddr::new(address(server), 8443));
        hosts[0].set_policy(HostPolicy {
            tunnels: None,
            provider_networks: Vec::new(),
            host_uplink: true,
            servers: servers.map(address).into(),
            api: api.into(),
        });
        hosts[0].survey().unwrap();
        for endpoint in api {
            let _listener = inside(&lab.world(), || TcpListener::bind(endpoint).unwrap());
            for guest in &guests {
                send_to_all(guest, &servers);
                inside(&guest.namespace, || TcpStream::connect_timeout(&endpoint, TIMEOUT).unwrap());
            }
        }
        assert_online(&guests[1], &world);
    }
}

#[test]
fn a_flushed_ruleset_cuts_guests_off_until_it_is_restored() {
    let lab = Lab::with_uplink();
    let hosts = hosts(&lab);
    let guests = tenant(301, 50).start(&lab, &hosts);
    let (world, own) = (listen(&lab.world()), listen(&lab.host(1)));
    assert_online(&guests[1], &world);
    ip(&format!("netns exec {} nft flush ruleset", lab.host(1)));
    send_to_all(&guests[1], &[WORLD, HOST].concat());
    assert_eq!(hosts[0].survey().unwrap().problems, [""; 0]);
    assert_online(&guests[1], &world);
    assert!(receives_nothing(&own));
}

#[test]
fn another_firewall_is_reported_and_left_alone() {
    let lab = Lab::with_uplink();
    let on_host = |command: &str| ip(&format!("netns exec {} {command}", lab.host(1)));
    on_host("iptables -P FORWARD DROP");
    on_host("iptables -N DOCKER-USER");
    on_host("iptables -A FORWARD -j DOCKER-USER");
    on_host("nft table inet own { chain routed { type filter hook forward priority 0; counter reject; }; }");
    let (before, hosts) = (on_host("iptables -S"), hosts(&lab));
    let guests = tenant(301, 50).start(&lab, &hosts);
    let problems = hosts[0].survey().unwrap().problems;
    assert_eq!((on_host("iptables -S"), problems.len()), (before, 2), "{problems:?}");
    // The advice works as it is written.
    for problem in problems {
        let prefix = if problem.starts_with("Docker") { "" } else { "nft insert rule inet own routed" };
        for rule in problem.rsplit_once(": ").unwrap().1.split("; ") {
            assert!(
                hosts[0].survey().unwrap().problems.contains(&problem),
                "half an exception is not enough"
            );
            on_host(&format!("{prefix} {rule}"));
        }
    }
    assert_eq!(hosts[0].survey().unwrap().problems, [""; 0]);
    assert_online(&guests[1], &listen(&lab.world()));
}

#[test]
fn other_traffic_is_forwarded_only_once_the_operator_enables_it() {
    let lab = Lab::with_uplink();
    let hosts = hosts(&lab);
    let (guests, world) = (tenant(301, 50).start(&lab, &hosts), listen(&lab.world()));
    for gateway in ["192.168.70.1", "fd70::1"] {
        ip(&format!("-n {} route add default via {gateway}", lab.host(2)));
    }
    let (stranger, own) = (listen(&lab.host(2)), listen(&lab.host(1)));
    let send = |text: &str| {
        for (world, host) in WORLD.into_iter().zip(HOST) {
            [world, host]
                .iter()
                .for_each(|to| _ = stranger.send_to(text.as_bytes(), at(address(to), 53)).unwrap());
            assert_eq!(next(&own), text);
        }
    };
    send("before");
    assert_online(&guests[1], &world);
    ip(&format!("netns exec {} sysctl net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1", lab.host(1)));
    hosts[0].survey().unwrap();
    ip(&format!("-n {} route add default via {}", lab.world(), HOST[0]));
    send("after");
    assert_eq!([next(&world), next(&world)], ["after"; 2]);
}

#[test]
fn the_host_keeps_following_router_advertisements() {
    let lab = Lab::with_uplink();
    ip(&format!("-n {} -6 route delete default", lab.host(1)));
    let has_route = || ip(&format!("-n {} -6 route show default", lab.host(1))).contains("proto ra");
    let index = ip(&format!("-n {} link show eth0", lab.world())).split(':').next().unwrap().parse().unwrap();
    let router =
        inside(&lab.world(), || Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6)).unwrap());
    router.set_multicast_hops_v6(255).unwrap();
    router.set_multicast_loop_v6(false).unwrap();
    let advertise = |lifetime: u8| {
        let all_nodes = SocketAddrV6::new("ff02::1".parse().unwrap(), 0, 0, index);
        wait("the host follows the advertisement", || {
            router
                .send_to(&[134, 0, 0, 0, 64, 0, lifetime, 0, 0, 0, 0, 0, 0, 0, 0, 0], &all_nodes.into())
                .ok()?;
            (has_route() == (lifetime > 0)).then_some(())
        });
    };
    advertise(7);
    let hosts = hosts(&lab);
    let guests = tenant(301, 50).start(&lab, &hosts);
    assert!(has_route());
    assert_online(&guests[1], &listen(&lab.world()));
    advertise(0);
    advertise(7);
}

#[test]
fn nothing_remains_after_a_refusal_a_change_of_policy_or_the_last_network() {
    let lab = Lab::with_uplink();
    let state = || {
        let sysctls = ip(&format!("netns exec {} sysctl -a -r ^net.*(forward|accept_r)", lab.host(1)));
        kernel(&lab.host(1)) + &sysctls
    };
    let (blank, hosts, tenant) = (state(), [lab.data_plane(1), lab.data_plane(2)], tenant(301, 50));
    let (guests, world) = (tenant.start(&lab, &hosts), listen(&lab.world()));
    let offline = state();
    let switch = |host_uplink: bool| {
        hosts[0].set_policy(HostPolicy { host_uplink, ..HostPolicy::default() });
        hosts[0].survey().unwrap();
        tenant.apply(&hosts);
    };
    switch(true);
    assert_online(&guests[1], &world);
    switch(false);
    assert_eq!(state(), offline);
    switch(true);
    hosts[0].disconnect().unwrap();
    assert_eq!(state(), offline);
    assert!(hosts[0].reconnect());
    tenant.apply(&hosts);
    assert_online(&guests[1], &world);
    guests.into_iter().for_each(Guest::stop);
    hosts[0].remove(tenant.uid).unwrap();
    assert_eq!(state(), blank);
}

#[test]
fn blocking_port_25_refuses_new_connections_and_ends_open_ones() {
    for lab in [Lab::with_uplink(), Lab::with_provider()] {
        let (hosts, mut tenant) = (hosts(&lab), tenant(301, 50));
        let guests = tenant.start(&lab, &hosts);
        let [smtp, _submission] =
            [25, 587].map(|port| inside(&lab.world(), || TcpListener::bind(("::", port)).unwrap()));
        let connect = |guest: &Guest, to: &str, port| {
            inside(&guest.namespace, || TcpStream::connect_timeout(&(address(to), port).into(), TIMEOUT))
        };
        let (mut client, (server, _)) = (connect(&guests[1], WORLD[0], 25).unwrap(), smtp.accept().unwrap());
        tenant.blocks_smtp = true;
        tenant.apply(&hosts);
        client.write_all(b"HELO").unwrap();
        for (guest, to) in guests.iter().flat_map(|guest| WORLD.map(|to| (guest, to))) {
            assert_eq!(connect(guest, to, 25).unwrap_err().kind(), ErrorKind::ConnectionRefused);
            connect(guest, to, 587).unwrap();
        }
        server.set_nonblocking(true).unwrap();
        assert_eq!(server.peek(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    }
}

#[test]
fn a_routed_block_reaches_guests_through_the_address_of_the_host() {
    let (mut lab, public) = (Lab::with_uplink(), ["203.0.113.50", "2001:db8::50"]);
    lab.uplink.resolvers = vec![address("203.0.113.2")];
    for (block, host) in ["203.0.113.48/28", "2001:db8::40/122"].into_iter().zip(HOST) {
        lab.uplink.routed.push(block.parse().unwrap());
        ip(&format!("-n {} route add {block} via {host}", lab.world()));
    }
    let hosts = hosts(&lab);
    let [web, other] = [tenant(301, 50), tenant(302, 60)].map(|tenant| tenant.start(&lab, &hosts));
    let (world, own, server) = (listen(&lab.world()), listen(&lab.host(1)), web[0].udp(80));
    let exchange = |client: &UdpSocket| {
        for to in public.map(address) {
            client.send_to(b"closed port", at(to, 81)).unwrap();
            client.send_to(b"question", at(to, 80)).unwrap();
            let (text, from) = next_from(&server);
            server.send_to(text.as_bytes(), at(from.ip(), from.port())).unwrap();
            assert_eq!(next_from(client), ("question".to_owned(), (to, 80).into()));
        }
    };
    let closed = web[0].udp(81);
    let tracked = || {
        ip(&format!("netns exec {} sysctl -n net.netfilter.nf_conntrack_count", lab.host(1)))
            .trim()
            .parse::<u32>()
            .unwrap()
    };
    let before = tracked();
    exchange(&world);
    assert!(tracked() <= before, "the host tracks connections from the internet");
    send_to_all(&web[0], &[HOST[0], HOST[1], "192.168.70.1"]);
    [other[0].udp(9), other[1].udp(9), web[1].udp(9), udp(&lab.host(1), address("::"), 9)]
        .iter()
        .for_each(exchange);
    assert!(receives_nothing(&own) && receives_nothing(&closed));

    hosts[0].withdraw(&public.map(address).into()).unwrap();
    assert_eq!(hosts[0].public_addresses().unwrap(), ["203.0.113.60", "2001:db8::60"].map(address).into());
    send_to_all(&web[0], &WORLD);
    world.send_to(b"withdrawn", at(address(public[0]), 80)).unwrap();
    assert_online(&web[1], &world);
    assert!(receives_nothing(&server));
}

#[test]
fn a_changed_filter_is_repaired_and_an_intact_one_is_left_alone() {
    let lab = Lab::with_uplink();
    let (hosts, nft) =
        (hosts(&lab), |command: &str| ip(&format!("netns exec {} nft {command}", lab.host(1))));
    hosts[0].set_policy(HostPolicy {
        tunnels: None,
        host_uplink: true,
        servers: [address("192.0.2.1")].into(),
        ..HostPolicy::default()
    });
    let guests = tenant(301, 50).start(&lab, &hosts);
    hosts[0].survey().unwrap();
    let filter = nft("list table inet rempart-uplink");
    for damage in ["flush table inet rempart-uplink", "flush set inet rempart-uplink servers4"] {
        nft(damage);
        hosts[0].survey().unwrap();
        assert_eq!(nft("list table inet rempart-uplink"), filter);
    }
    let handles = nft("--handle --terse list ruleset");
    assert_online(&guests[1], &listen(&lab.world()));
    hosts[0].survey().unwrap();
    assert_eq!(nft("--handle --terse list ruleset"), handles);
}
