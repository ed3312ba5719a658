//! Public load balancers: a holder on host 1, a standby on host 2, and a client on the external network.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::time::Instant;

use rempart_net::Health::{Healthy, Refused};
use rempart_net::{Backend, Front, Frontend, Gateway, HealthCheck, Peers, PublicAddress, Route};

use super::service::{CHECK, CLIENT, FAR, NEAR, Server, Service, VIP, VIP_V6, ask, dial};
use super::{assert_alive, migrate};
use crate::lab::{at, ip, next, next_from, receives_nothing, tunnel_address, udp, wait};
use crate::leftovers::kernel;
use crate::ownership::ProviderLink;
use crate::tenant::{egress, ingress};

pub const PUBLIC: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(203, 0, 113, 50)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0x50)),
];

/// Starts the service with a front on each of `hosts`, the holder first.
pub fn start(link: &ProviderLink, hosts: &[u8], check: Option<HealthCheck>) -> Service {
    let mut service = Service::start(&link.lab, [link.agent(1), link.agent(2)], 301, check);
    let route =
        |to: &str| Route { destination: to.parse().unwrap(), gateway: Gateway { egress_only: false } };
    service.tenant.subnet.routes = vec![route("0.0.0.0/0"), route("::/0")];
    let pairs =
        PUBLIC.into_iter().zip([VIP, VIP_V6]).map(|(public, private)| PublicAddress { public, private });
    let hosts = hosts.iter().map(|host| tunnel_address(*host)).collect();
    service.tenant.balancers[0].front =
        Some(Front { public_addresses: pairs.collect(), hosts, ..Front::default() });
    service.apply();
    service
}

fn servers(service: &Service) -> [Server; 2] {
    [Server::start(&service.guests[NEAR], "near"), Server::start(&service.guests[FAR], "far")]
}

/// Opens 30 connections to each public address. They miss one of two members once in 10^8 runs.
fn hold(link: &ProviderLink) -> Vec<(TcpStream, String)> {
    PUBLIC
        .iter()
        .flat_map(|address| [address; 30])
        .map(|address| dial(&link.lab.world(), *address, 80).unwrap())
        .collect()
}

fn greetings(connections: &[(TcpStream, String)]) -> String {
    Vec::from_iter(BTreeSet::from_iter(connections.iter().map(|(_, greeting)| greeting.as_str()))).join(" ")
}

fn await_resolution(link: &ProviderLink, host: u8) {
    PUBLIC.iter().for_each(|address| link.resolves(&address.to_string(), host));
}

#[test]
fn external_clients_reach_healthy_members_which_see_their_address() {
    let link = ProviderLink::new();
    let mut service = start(&link, &[1], Some(CHECK));
    let [_near, far] = servers(&service);
    service.await_health(1, [Healthy, Healthy]);
    await_resolution(&link, 1);
    let held = hold(&link);
    assert_eq!(greetings(&held), "far<2001:db8::1 far<203.0.113.1 near<2001:db8::1 near<203.0.113.1");
    assert_eq!(service.answers(CLIENT, VIP), "far<10.0.0.5 near<10.0.0.5");
    assert_eq!(dial(&link.lab.world(), PUBLIC[0], 81).unwrap_err().kind(), ErrorKind::ConnectionRefused);

    drop(far);
    service.await_health(1, [Healthy, Refused]);
    assert_eq!(greetings(&hold(&link)), "near<2001:db8::1 near<203.0.113.1");
    let flows = [NEAR, FAR].map(|member| {
        let members = vec![service.guests[member].v4()];
        let port = 50 + u16::try_from(member).unwrap();
        service.tenant.balancers[0].frontends.push(Frontend {
            protocols: vec![17],
            port,
            backend: Backend { target_port: 8080, members, ..Backend::default() },
            http: None,
        });
        service.apply();
        let ends =
            (service.guests[member].udp(8080), udp(&link.lab.world(), "203.0.113.1".parse().unwrap(), 0));
        ends.1.send_to(b"request", (PUBLIC[0], port)).unwrap();
        assert_eq!(next(&ends.0), "request");
        ends
    });
    service.set_members(&[]);
    for guest in [NEAR, NEAR, FAR, FAR] {
        migrate(&link.lab, &mut service, guest);
        // The members send first, so that no packet of the client can repair their return paths.
        for (member, client) in &flows {
            member
                .send_to(b"push", at(client.local_addr().unwrap().ip(), client.local_addr().unwrap().port()))
                .unwrap();
            assert_eq!(next(client), "push");
        }
        assert_alive(&held);
    }
}

#[test]
fn the_standby_takes_over_with_all_connections_and_steps_back() {
    let link = ProviderLink::new();
    let mut service = start(&link, &[1, 2], None);
    service.set_members(&[FAR]);
    let _servers = servers(&service);
    let proxies = || ip(&format!("-n {}-edge neigh show proxy", link.lab.host(2))).lines().count();
    let await_release = || wait("the standby steps back", || (proxies() == 0).then_some(()));
    await_resolution(&link, 1);
    let held = hold(&link);
    // The standby yields to these claims, and must take that back.
    for _ in 0..2 {
        service.hosts[0].claim(&PUBLIC).unwrap();
        await_release();
        let began = Instant::now();
        ip(&format!("-n {} link set p1 nomaster", link.lab.world()));
        await_resolution(&link, 2);
        eprintln!("the standby has taken over after {:.2} s", began.elapsed().as_secs_f64());
        assert_alive(&held);
        link.expect(2, &["203.0.113.50", "2001:db8::50"], true);

        service.hosts[1] = link.agent(2);
        wait("the first agent is gone", || service.hosts[1].apply(&service.tenant.on(2)).ok());
        assert_eq!(proxies(), 2, "a restart keeps the addresses");
        ip(&format!("-n {} link set p1 master lan", link.lab.world()));
        service.hosts[0].claim(&PUBLIC).unwrap();
        await_resolution(&link, 1);
        await_release();
        assert_alive(&held);
    }
}

#[test]
fn both_fronts_choose_the_same_member_while_the_router_alternates() {
    let link = ProviderLink::new();
    let service = start(&link, &[1, 2], None);
    let _servers = servers(&service);
    await_resolution(&link, 1);
    let held = hold(&link);
    for host in [2, 1, 2, 1] {
        for address in PUBLIC {
            ip(&format!(
                "-n {} neigh replace {address} lladdr 02:ed:00:00:00:0{host} dev lan nud permanent",
                link.lab.world()
            ));
        }
        held.iter().for_each(|(stream, greeting)| {
            assert_eq!(&ask(stream).unwrap(), greeting, "through host {host}")
        });
    }
}

#[test]
fn groups_apply_to_external_clients_and_a_removed_front_leaves_nothing() {
    let link = ProviderLink::new();
    let mut service = start(&link, &[1, 2], None);
    let group = service.tenant.group(vec![ingress(&[80], Peers::Any), ingress(&[1], Peers::Any)]);
    service.tenant.groups[FAR].rules =
        vec![ingress(&[8080], Peers::Any), ingress(&[1], Peers::Any), egress()];
    service.tenant.balancers[0].groups = vec![group];
    let members = vec![service.guests[FAR].v4()];
    service.tenant.balancers[0].frontends.push(Frontend {
        protocols: vec![17],
        port: 1,
        backend: Backend { target_port: 1, members, ..Backend::default() },
        ..Frontend::default()
    });
    service.set_members(&[FAR]);
    await_resolution(&link, 1);
    let (member, marker) = (service.guests[FAR].udp(8080), service.guests[FAR].udp(1));
    let client = udp(&link.lab.world(), "::".parse().unwrap(), 4000);
    let arrives = || {
        client.send_to(b"request", at(PUBLIC[0], 80)).unwrap();
        client.send_to(b"marker", at(PUBLIC[0], 1)).unwrap();
        assert_eq!(next(&marker), "marker");
        !receives_nothing(&member)
    };
    assert!(arrives());
    for index in [FAR, 3] {
        member.send_to(b"reply", at("203.0.113.1".parse().unwrap(), 4000)).unwrap();
        assert_eq!(next_from(&client), ("reply".to_owned(), SocketAddr::new(PUBLIC[0], 80)));
        let rule = service.tenant.groups[index].rules.remove(0);
        service.apply();
        assert!(!arrives(), "without the rule of group {index}");
        service.tenant.groups[index].rules.insert(0, rule);
        service.apply();
        assert!(arrives(), "with the rule of group {index}");
    }

    service.tenant.balancers[0].front = None;
    service.apply();
    assert!(link.lab.namespaces().iter().all(|name| !name.contains("frt")));
    for host in [1, 2] {
        let network = link.lab.network(host, service.tenant.uid);
        let rules = ["-4", "-6"].map(|version| ip(&format!("-n {network} {version} rule"))).concat();
        let left = kernel(&network) + &rules + &ip(&format!("-n {}-edge route", link.lab.host(host)));
        for trace in ["frt", "fwmark", "return_paths", "203.0.113.50"] {
            assert!(!left.contains(trace), "{trace} remains on host {host}:\n{left}");
        }
        assert!(left.lines().all(|line| !line.contains(" table ") || line.contains("table local")), "{left}");
        assert!(service.hosts[usize::from(host) - 1].public_addresses().unwrap().is_empty());
    }
}

#[test]
fn an_external_packet_cannot_pose_as_a_health_check() {
    let link = ProviderLink::new();
    let mut service = start(&link, &[1], Some(CHECK));
    let _servers = servers(&service);
    service.await_health(1, [Healthy, Healthy]);
    service.set_members(&[FAR]);
    await_resolution(&link, 1);
    let (member, world) = (service.guests[FAR].udp(8080), link.lab.world());
    ip(&format!("-n {world} address add 241.0.0.9/32 dev lan"));
    for source in ["241.0.0.9", "203.0.113.1"] {
        udp(&world, source.parse().unwrap(), 0).send_to(source.as_bytes(), (PUBLIC[0], 80)).unwrap();
    }
    assert_eq!(next(&member), "203.0.113.1");
}

#[test]
fn a_refused_udp_flow_is_balanced_once_a_member_is_back() {
    let link = ProviderLink::new();
    let mut service = start(&link, &[1], None);
    service.set_members(&[]);
    await_resolution(&link, 1);
    let (member, client) =
        (service.guests[FAR].udp(8080), udp(&link.lab.world(), "203.0.113.1".parse().unwrap(), 0));
    client.connect((PUBLIC[0], 80)).unwrap();
    client.send(b"early").unwrap();
    assert_eq!(client.recv(&mut [0; 9]).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    service.set_members(&[FAR]);
    client.send(b"late").unwrap();
    assert_eq!(next(&member), "late");
}

#[test]
fn a_standby_reports_its_addresses_until_they_are_withdrawn() {
    let link = ProviderLink::new();
    let service = start(&link, &[1, 2], None);
    assert_eq!(service.hosts[1].public_addresses().unwrap(), PUBLIC.into());
    service.hosts[1].withdraw(&PUBLIC.into()).unwrap();
    assert_eq!(service.hosts[1].public_addresses().unwrap(), [].into());
}

#[test]
fn guests_without_a_public_address_arrive_from_that_of_their_host() {
    let link = ProviderLink::new();
    let mut service = start(&link, &[1], None);
    let _servers = servers(&service);
    service.set_members(&[NEAR]);
    let _world = Server::start_in(&link.lab.world(), "near");
    for (public, world) in PUBLIC.into_iter().zip(["203.0.113.1", "2001:db8::1"]) {
        for guest in [CLIENT, NEAR, FAR] {
            let seen_outside = service.dial(guest, world.parse().unwrap(), 8080).unwrap().1;
            assert_eq!(service.dial(guest, public, 80).unwrap().1, seen_outside);
        }
    }
}
