//! NAT gateways for both IP versions, with a guest on their host and a guest on the other.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream};

use rempart_net::{Gateway, NatGateway, Peers, PublicAddress, Route, Router};
use uuid::Uuid;

use super::{address, arrives, establish, forwarding_state, route};
use crate::balancers::service::{CLIENT, FAR, NEAR, Server, Service, ask, dial};
use crate::balancers::{assert_alive, migrate, public};
use crate::lab::{at, next, tunnel_address, udp};
use crate::ownership::ProviderLink;
use crate::tenant::{egress, ingress};

const WORLD: [&str; 2] = ["203.0.113.1", "2001:db8::1"];

/// Routes the subnet through two gateways on host 1, whose public addresses end in `last`.
pub fn add_gateways(link: &ProviderLink, service: &mut Service, last: u8) {
    for (default, public) in
        [("0.0.0.0/0", format!("203.0.113.{last}")), ("::/0", format!("2001:db8::{last}"))]
    {
        let (uid, nat) = (
            Uuid::new_v4(),
            NatGateway { public_address: address(&public), groups: Vec::new(), is_local: false },
        );
        service.tenant.gateways.push(Router {
            uid,
            addresses: Vec::new(),
            host: tunnel_address(1),
            nat: Some(nat),
        });
        service.tenant.subnet.custom_routes.push(route(default, Some(uid)));
    }
    service.tenant.subnet.routes.retain(|route| route.destination.prefix_len() > 0);
    move_gateways(link, service, 1);
}

fn move_gateways(link: &ProviderLink, service: &mut Service, host: u8) {
    service.tenant.gateways.iter_mut().for_each(|gateway| gateway.host = tunnel_address(host));
    service.apply();
    for nat in service.tenant.gateways.iter().flat_map(|gateway| &gateway.nat) {
        link.resolves(&nat.public_address.to_string(), host);
    }
}

fn start(link: &ProviderLink) -> Service {
    Service::start(&link.lab, [link.agent(1), link.agent(2)], 301, None)
}

/// Connects from both hosts in both IP versions, and checks that the server sees the addresses that end in `last`.
fn hold(service: &Service, last: u8) -> Vec<(TcpStream, String)> {
    let held = Vec::from_iter(
        [NEAR, FAR]
            .into_iter()
            .flat_map(|guest| WORLD.map(|to| service.dial(guest, address(to), 8080).unwrap())),
    );
    let expected = format!("world<203.0.113.{last}world<2001:db8::{last}").repeat(2);
    assert_eq!(String::from_iter(held.iter().map(|(_, greeting)| greeting.as_str())), expected);
    held
}

#[test]
fn connections_survive_migrations_and_a_move_of_the_gateway() {
    let link = ProviderLink::new();
    let (mut service, _server) = (start(&link), Server::start_in(&link.lab.world(), "world"));
    add_gateways(&link, &mut service, 70);
    let held = hold(&service, 70);
    let traffic = service.hosts[0].nat_traffic(&service.tenant.on(1)).unwrap();
    assert!(
        traffic.len() == 2
            && traffic
                .values()
                .all(|one| one.connections == 2 && one.sent_bytes > 0 && one.received_bytes > 0),
        "{traffic:?}"
    );
    let (client, server) = (service.guests[NEAR].udp(4000), udp(&link.lab.world(), address("::"), 1));
    establish(&client, address(WORLD[0]), &server);
    for guest in [NEAR, FAR, NEAR, FAR] {
        migrate(&link.lab, &mut service, guest);
        // The server sends first, so that no packet of the guest can repair the entries.
        server.send_to(b"push", at(address("203.0.113.70"), 4000)).unwrap();
        assert_eq!(next(&client), "push");
        assert_alive(&held);
    }
    assert!(
        !arrives(&udp(&link.lab.world(), address("::"), 2), address("203.0.113.70"), &client),
        "only replies come in"
    );
    for host in [2, 1] {
        move_gateways(&link, &mut service, host);
        assert_alive(&held);
        hold(&service, 70);
    }
}

#[test]
fn the_groups_of_the_guest_and_of_the_gateway_apply_and_so_does_the_policy() {
    let link = ProviderLink::new();
    let mut service = start(&link);
    add_gateways(&link, &mut service, 70);
    let group = service.tenant.group(vec![egress(), ingress(&[1], Peers::Any)]);
    service.tenant.gateways[0].nat.as_mut().unwrap().groups.push(group);
    service.tenant.blocks_smtp = true;
    let (server, to) = (udp(&link.lab.world(), address("::"), 1), address(WORLD[0]));
    let _mail = crate::lab::inside(&link.lab.world(), || std::net::TcpListener::bind("[::]:25").unwrap());
    for guest in [NEAR, FAR] {
        let client = service.guests[guest].udp(0);
        for (group, rule) in [(3, 0), (3, 1), (guest, 0)] {
            service.apply();
            establish(&client, to, &server);
            let removed = service.tenant.groups[group].rules.remove(rule);
            service.apply();
            assert!(
                !arrives(&client, to, &server) && !arrives(&service.guests[guest].udp(0), to, &server),
                "rule {rule} of group {group}"
            );
            service.tenant.groups[group].rules.insert(rule, removed);
        }
        service.apply();
        assert_eq!(
            service.dial(guest, address(WORLD[1]), 25).unwrap_err().kind(),
            ErrorKind::ConnectionRefused
        );
    }
}

#[test]
fn public_addresses_stay_reachable_and_flows_follow_a_change_of_route() {
    let link = ProviderLink::new();
    let (mut service, world) = (public::start(&link, &[1], None), link.lab.world());
    let (own, direct): (IpAddr, _) = (address("203.0.113.60"), service.tenant.subnet.routes.clone());
    service.tenant.nics[FAR].1.public_addresses =
        vec![PublicAddress { public: own, private: service.guests[FAR].v4() }];
    service.set_members(&[FAR]);
    let _servers = [Server::start(&service.guests[FAR], "far"), Server::start_in(&world, "world")];
    let inbound = || [(own, 8080), (public::PUBLIC[0], 80)].map(|(to, port)| dial(&world, to, port).unwrap());
    let (client, server) = (service.guests[FAR].udp(1), udp(&world, address("::"), 1));
    let source = || {
        client.send_to(b"", at(address(WORLD[0]), 1)).unwrap();
        crate::lab::next_from(&server).1.ip()
    };
    let (held, (outbound, _)) = (inbound(), service.dial(FAR, address(WORLD[0]), 8080).unwrap());
    assert_eq!(source(), own);

    // Any route to an internet gateway keeps the subnet open.
    service.tenant.subnet.routes.push(Route {
        destination: "192.0.2.0/24".parse().unwrap(),
        gateway: Gateway { egress_only: false },
    });
    add_gateways(&link, &mut service, 70);
    assert_alive(&held);
    assert_alive(&inbound());
    assert_eq!(
        (source(), ask(&outbound).unwrap_err().kind()),
        (address("203.0.113.70"), ErrorKind::ConnectionReset)
    );
    for (guest, to, port) in [(CLIENT, own, 8080), (FAR, own, 8080), (FAR, public::PUBLIC[0], 80)] {
        assert_eq!(service.dial(guest, to, port).unwrap().1, "far<203.0.113.70");
    }
    service.tenant.gateways.clear();
    service.tenant.subnet.custom_routes.iter_mut().for_each(|route| route.router = None);
    service.apply();
    assert_alive(&held);
    (service.tenant.subnet.routes, service.tenant.subnet.custom_routes) = (direct, Vec::new());
    service.apply();
    assert_eq!(source(), own);
}

#[test]
fn tenants_with_equal_blocks_stay_apart_and_a_deleted_gateway_leaves_nothing() {
    let link = ProviderLink::new();
    let (mut first, _server) = (start(&link), Server::start_in(&link.lab.world(), "world"));
    let mut second = Service::start(&link.lab, first.hosts.clone(), 302, None);
    let before = forwarding_state(&link.lab, &first);
    add_gateways(&link, &mut first, 70);
    add_gateways(&link, &mut second, 71);
    let (_, held) = (hold(&first, 70), hold(&second, 71));
    first.tenant.gateways.clear();
    first.tenant.subnet.custom_routes.clear();
    first.apply();
    assert_eq!(forwarding_state(&link.lab, &first), before);
    assert_eq!(
        first.hosts[0].public_addresses().unwrap(),
        ["203.0.113.71", "2001:db8::71"].map(address).into()
    );
    assert_alive(&held);
}
