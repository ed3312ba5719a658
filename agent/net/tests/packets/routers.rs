//! Routes through an instance: a VPN server with a site behind it, a firewall between guests, and a guest that masquerades.

pub mod nat;

use std::io::ErrorKind;
use std::net::{IpAddr, UdpSocket};

use rempart_net::{CustomRoute, Health, Peers, PublicAddress};
use uuid::Uuid;

use crate::balancers::service::{CLIENT, FAR, NEAR, Server, Service, VIP, VIP_V6, dial};
use crate::balancers::{assert_alive, migrate, public, web};
use crate::lab::{Lab, at, inside, ip, next, next_from, receives_nothing, run, udp, wait};
use crate::leftovers::kernel;
use crate::ownership::ProviderLink;
use crate::tenant::{egress, ingress};

/// The guest that routes. It starts on host 1.
const ROUTER: usize = CLIENT;

const SITE: [&str; 2] = ["192.168.5.2", "fd55::2"];

fn address(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn route(destination: &str, router: Option<Uuid>) -> CustomRoute {
    CustomRoute { destination: destination.parse().unwrap(), router }
}

/// Opens all security groups, and routes `destinations` through [`ROUTER`].
fn route_through_guest(service: &mut Service, destinations: &[&str]) {
    inside(&service.guests[ROUTER].namespace, || {
        for name in ["ipv4/ip_forward", "ipv6/conf/all/forwarding"] {
            std::fs::write(format!("/proc/sys/net/{name}"), "1").unwrap();
        }
    });
    service.tenant.groups.iter_mut().for_each(|group| group.rules = vec![egress(), ingress(&[], Peers::Any)]);
    let router = Some(service.tenant.nics[ROUTER].1.uid);
    service.tenant.subnet.custom_routes = destinations.iter().map(|to| route(to, router)).collect();
    service.apply();
}

/// Connects a namespace with the addresses [`SITE`] to the router's guest, and returns its name.
fn add_site(service: &Service) -> String {
    let router = &service.guests[ROUTER].namespace;
    let site = format!("{router}-site");
    ip(&format!("netns add {site}"));
    ip(&format!("-n {router} link add vpn type veth peer name vpn netns {site}"));
    for (namespace, last) in [(router, 1), (&site, 2)] {
        inside(namespace, || std::fs::write("/proc/sys/net/ipv6/conf/vpn/accept_dad", "0").unwrap());
        ip(&format!("-n {namespace} link set vpn up"));
        ip(&format!("-n {namespace} addr add 192.168.5.{last}/24 dev vpn"));
        ip(&format!("-n {namespace} addr add fd55::{last}/64 dev vpn nodad"));
    }
    for gateway in ["192.168.5.1", "fd55::1"] {
        ip(&format!("-n {site} route add default via {gateway}"));
    }
    site
}

/// Returns whether a datagram arrives. The kernel delivers it before `send_to` returns, once all neighbours are resolved.
fn arrives(from: &UdpSocket, to: IpAddr, receiver: &UdpSocket) -> bool {
    from.send_to(b"probe", at(to, receiver.local_addr().unwrap().port())).unwrap();
    !receives_nothing(receiver)
}

/// Opens a UDP flow and answers it.
fn establish(client: &UdpSocket, to: IpAddr, server: &UdpSocket) {
    client.send_to(b"request", at(to, server.local_addr().unwrap().port())).unwrap();
    let (_, from) = next_from(server);
    server.send_to(b"reply", at(from.ip(), from.port())).unwrap();
    assert_eq!(next(client), "reply");
}

/// Returns the kernel's state of the network on both hosts, in any order, and without the handles of its rules.
fn forwarding_state(lab: &Lab, service: &Service) -> Vec<String> {
    let dump = [1, 2].map(|host| {
        let name = lab.network(host, service.tenant.uid);
        [
            kernel(&name),
            ip(&format!("-n {name} rule")),
            ip(&format!("-n {name} -6 rule")),
            run(&format!("bridge -n {name} fdb show dev vx")),
        ]
        .concat()
    });
    let lines = dump
        .iter()
        .flat_map(|text| text.lines())
        .map(|line| line.split(" # handle").next().unwrap().to_owned());
    // Dynamic sets fill with the traffic.
    let mut lines =
        Vec::from_iter(lines.filter(|line| !line.contains("ct count") && !line.contains("counter packets")));
    lines.sort();
    lines
}

#[test]
fn a_site_behind_an_instance_keeps_its_connections_in_migrations() {
    let link = ProviderLink::new();
    let mut service = public::start(&link, &[1, 2], None);
    route_through_guest(&mut service, &["192.168.0.0/16", "fd55::/64"]);
    // A connection that lost its entry could not be picked up from the server's side.
    service.tenant.groups.iter_mut().for_each(|group| group.rules[1] = ingress(&[8080], Peers::Any));
    service.apply();
    let site = add_site(&service);
    let _servers = [
        Server::start_in(&site, "site"),
        Server::start(&service.guests[NEAR], "near"),
        Server::start(&service.guests[FAR], "far"),
    ];
    let mut held = Vec::new();
    for (guest, name) in [(NEAR, "near"), (FAR, "far")] {
        let own = [service.guests[guest].v4(), service.guests[guest].v6()];
        for ((own, remote), balancer) in own.into_iter().zip(SITE).zip([VIP, VIP_V6]) {
            let new = [
                service.dial(guest, address(remote), 8080),
                dial(&site, own, 8080),
                dial(&site, balancer, 80),
            ]
            .map(Result::unwrap);
            assert_eq!(
                new.each_ref().map(|(_, greeting)| greeting.clone()),
                [format!("site<{own}"), format!("{name}<{remote}"), format!("{name}<{remote}")]
            );
            held.extend(new);
        }
    }
    let (client, server) = (udp(&site, address("::"), 4000), service.guests[NEAR].udp(8080));
    establish(&client, service.guests[NEAR].v4(), &server);
    for guest in [ROUTER, NEAR, ROUTER, FAR, NEAR] {
        migrate(&link.lab, &mut service, guest);
        server.send_to(b"push", at(address(SITE[0]), 4000)).unwrap();
        assert_eq!(next(&client), "push");
        assert_alive(&held);
    }
    // The guests' hosts have taken these connections for those of a front.
    migrate(&link.lab, &mut service, FAR);
    assert_alive(&held);
    service.tenant.balancers[0].front.as_mut().unwrap().hosts.remove(0);
    service.apply();
    assert_alive(&held);
}

#[test]
fn a_site_behind_an_instance_reaches_both_proxies_of_a_balancer() {
    let link = ProviderLink::new();
    let mut service = public::start(&link, &[1, 2], None);
    route_through_guest(&mut service, &["0.0.0.0/1", "128.0.0.0/1"]);
    let site = add_site(&service);
    web::start_member(&service.guests[FAR], "far");
    service.serve(vec![service.proxied(80, &[FAR], Some(web::HTTP))]);
    let (host, network) = (&service.hosts[0], service.tenant.on(1));
    wait("both proxies are healthy", || {
        host.health(&network).into_values().eq([Health::Healthy; 4]).then_some(())
    });
    host.apply_health(&network).unwrap();
    link.resolves(&public::PUBLIC[0].to_string(), 1);
    for (namespace, to, client) in
        [(&site, VIP, SITE[0]), (&site, VIP, SITE[0]), (&link.lab.world(), public::PUBLIC[0], "203.0.113.1")]
    {
        let answer = web::get(&web::connect(namespace, to, 80)).unwrap();
        assert!(answer.contains(client), "{answer}");
    }
}

#[test]
fn no_packet_gets_past_a_firewall_that_denies_it_or_is_stopped() {
    let lab = Lab::new();
    let mut service = Service::start(&lab, [lab.data_plane(1), lab.data_plane(2)], 301, None);
    route_through_guest(&mut service, &["10.0.0.0/25", "fd10::/120"]);
    let _server = Server::start(&service.guests[FAR], "far");
    service.set_members(&[FAR]);
    let (client, server, to) =
        (service.guests[NEAR].udp(1), service.guests[FAR].udp(2), service.guests[FAR].v4());
    let held = [to, service.guests[FAR].v6()].map(|to| service.dial(NEAR, to, 8080).unwrap());
    establish(&client, to, &server);
    // The firewall shares its host with the client, with the server, with both, and with neither.
    for guest in [ROUTER, NEAR, ROUTER, NEAR] {
        assert_eq!(service.answers(NEAR, VIP), "far<10.0.0.11");
        assert_eq!(service.answers(FAR, VIP), "far<10.0.0.100");
        for (group, rule) in [(ROUTER, 0), (ROUTER, 1), (FAR, 1), (NEAR, 0)] {
            let removed = service.tenant.groups[group].rules.remove(rule);
            service.apply();
            assert!(
                !arrives(&client, to, &server) && !arrives(&service.guests[NEAR].udp(0), to, &server),
                "rule {rule} of guest {group}"
            );
            service.tenant.groups[group].rules.insert(rule, removed);
            service.apply();
            establish(&client, to, &server);
        }
        migrate(&lab, &mut service, guest);
        assert_alive(&held);
    }
    // No agent takes notice.
    service.guests.remove(ROUTER).stop();
    assert!(!arrives(&client, to, &server) && !arrives(&server, address("10.0.0.11"), &client));
}

#[test]
fn an_instance_sends_only_from_the_addresses_that_are_routed_to_it() {
    let lab = Lab::new();
    let mut service = Service::start(&lab, [lab.data_plane(1), lab.data_plane(2)], 301, None);
    route_through_guest(&mut service, &[]);
    let (receiver, to) = (service.guests[FAR].udp(1), service.guests[FAR].v4());
    establish(&service.guests[ROUTER].udp(1), to, &receiver);
    let before = forwarding_state(&lab, &service);
    let sources = ["192.168.5.1", "10.0.0.200", "198.51.100.1", "10.0.0.11", "241.168.70.1", "169.254.0.53"];
    let sockets = sources.map(|source| {
        service.guests[ROUTER].run(&format!("ip addr add {source}/32 dev lo"));
        service.guests[ROUTER].udp_from(at(address(source), 0).ip(), 2)
    });
    for (destinations, allowed) in
        [(&["192.168.5.0/24"][..], 1), (&["0.0.0.0/0", "10.0.0.200/32"], 3), (&[], 0)]
    {
        route_through_guest(&mut service, destinations);
        let passing = sources.into_iter().zip(&sockets).filter(|(_, socket)| arrives(socket, to, &receiver));
        assert_eq!(Vec::from_iter(passing.map(|(source, _)| source)), sources[..allowed]);
        if allowed == 3 {
            // The sender resolves this address by ARP, although no NIC has it.
            establish(&receiver, address("10.0.0.200"), &sockets[1]);
        }
    }
    assert_eq!(forwarding_state(&lab, &service), before);
}

#[test]
fn an_instance_must_masquerade_what_it_forwards_to_the_internet() {
    let link = ProviderLink::new();
    let mut service = public::start(&link, &[1], None);
    service.tenant.nics[ROUTER].1.public_addresses =
        vec![PublicAddress { public: address("203.0.113.60"), private: address("10.0.0.5") }];
    route_through_guest(&mut service, &["203.0.113.0/24", "10.0.0.12/32"]);
    let (_server, world) = (Server::start_in(&link.lab.world(), "world"), address("203.0.113.1"));
    let receiver = udp(&link.lab.world(), address("::"), 1);
    establish(&service.guests[ROUTER].udp(1), world, &receiver);
    service.guests[FAR].udp(1).send_to(b"untranslated", at(world, 1)).unwrap();
    service.guests[ROUTER].run("nft add table nat; add chain nat out { type nat hook postrouting priority 100; }; add rule nat out masquerade");
    let held = [NEAR, FAR].map(|guest| service.dial(guest, world, 8080).unwrap());
    assert!(held.iter().all(|(_, greeting)| greeting == "world<203.0.113.60") && receives_nothing(&receiver));
    migrate(&link.lab, &mut service, ROUTER);
    link.resolves("203.0.113.60", 2);
    assert_alive(&held);

    // The default route does not stand in for a route that has lost its router.
    service.tenant.subnet.custom_routes = vec![route("203.0.113.0/24", None)];
    service.apply();
    assert_eq!(service.dial(FAR, world, 8080).unwrap_err().kind(), ErrorKind::HostUnreachable);
}
