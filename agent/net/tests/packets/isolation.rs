//! Isolation between tenants, and protection against spoofing by guests.

use std::net::{IpAddr, SocketAddrV6};

use rempart_net::{Mac, Peers};
use rustix::net::sockopt::set_ipv6_multicast_hops;
use rustix::net::{AddressFamily, SendFlags, SocketType, ipproto, sendto, socket};

use crate::lab::{Lab, at, inside, ip, next, receives_nothing, run, tunnel_address_v6, udp};
use crate::tenant::{Tenant, egress, ingress};

const PORT: u16 = 7000;

/// Tenants `a` and `b` have the same addresses: .5 and .7 on the first host, .6 on the second.
fn tenant(lab: &Lab, vni: u32) -> Tenant {
    let mut tenant = Tenant { tunnels: lab.tunnels, ..Tenant::new(vni) };
    let open = tenant.group(vec![ingress(&[], Peers::Any), egress()]);
    for (host, last) in [(1, 5), (2, 6), (1, 7)] {
        tenant.nic(host, last, &[open]);
    }
    tenant
}

#[test]
fn tenants_with_overlapping_cidrs_are_isolated() {
    assert_isolated(&Lab::new());
}

#[test]
fn tenants_are_isolated_over_an_ipv6_underlay() {
    assert_isolated(&Lab::joined_by(tunnel_address_v6));
}

fn assert_isolated(lab: &Lab) {
    let hosts = [lab.data_plane(1), lab.data_plane(2)];
    let tenants = [("a", tenant(lab, 301)), ("b", tenant(lab, 302))];
    let guests = tenants.each_ref().map(|(name, tenant)| (*name, tenant.start(lab, &hosts)));
    let sockets =
        guests.each_ref().map(|(_, guests)| guests.iter().map(|guest| guest.udp(PORT)).collect::<Vec<_>>());
    for ((name, guests), sockets) in guests.iter().zip(&sockets) {
        for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 1)] {
            for address in [guests[to].v4(), guests[to].v6()] {
                let text = format!("{name}: {from} to {to} at {address}");
                sockets[from].send_to(text.as_bytes(), at(address, PORT)).unwrap();
                assert_eq!(next(&sockets[to]), text);
            }
        }
        // As large as the guests' MTU allows, through the tunnel.
        let large = "x".repeat(1472);
        sockets[0].send_to(large.as_bytes(), at(guests[1].v4(), PORT)).unwrap();
        assert_eq!(next(&sockets[1]), large);
    }
}

#[test]
fn spoofed_packets_are_dropped_and_counted() {
    let lab = Lab::new();
    let hosts = [lab.data_plane(1), lab.data_plane(2)];
    let tenant = tenant(&lab, 301);
    let guests = tenant.start(&lab, &hosts);
    let (forger, victims) = (&guests[0], [guests[1].udp(PORT), guests[2].udp(PORT)]);

    // Unassigned addresses, and those of a neighbour.
    for address in ["10.0.0.99", "10.0.0.7", "fd10::99", "fd10::7"] {
        // Without `nodad`, an IPv6 address is briefly tentative, even on `lo`, and cannot be bound.
        forger.run(&format!("ip addr add {address} dev lo nodad"));
        let text = address;
        let address: IpAddr = address.parse().unwrap();
        let socket = forger.udp_from(address, PORT);
        let victim = &guests[1];
        let to = if address.is_ipv4() { victim.v4() } else { victim.v6() };
        socket.send_to(b"forged", (to, PORT)).unwrap();
        forger.run(&format!("ip addr del {text} dev lo"));
    }
    // A router advertisement to all nodes.
    let index: u32 = forger.run("cat /sys/class/net/eth0/ifindex").trim().parse().unwrap();
    inside(&forger.namespace, || {
        let raw = socket(AddressFamily::INET6, SocketType::RAW, Some(ipproto::ICMPV6)).unwrap();
        let advertisement = [134, 0, 0, 0, 64, 0, 0x23, 0x28, 0, 0, 0, 0, 0, 0, 0, 0];
        let all_nodes = SocketAddrV6::new("ff02::1".parse().unwrap(), 0, 0, index);
        sendto(&raw, &advertisement, SendFlags::empty(), &all_nodes).unwrap();
    });
    // Its own address from another MAC.
    forger.run("ip link set eth0 address 02:00:00:00:10:07");
    let socket = forger.udp(PORT);
    socket.send_to(b"forged", at(guests[1].v4(), PORT)).unwrap();
    forger.run("ip link set eth0 address 02:00:00:00:10:05");
    for (victim, guest) in victims.iter().zip(&guests[1..]) {
        for address in [guest.v4(), guest.v6()] {
            socket.send_to(b"honest", at(address, PORT)).unwrap();
            assert_eq!(next(victim), "honest", "the first packet to arrive");
        }
    }
    let traffic = hosts[0].traffic(&tenant.on(1)).unwrap();
    let spoofed = [0, 2].map(|nic| traffic[&tenant.nics[nic].1.uid].spoofed_packets);
    assert_eq!(spoofed, [6, 0], "{traffic:?}");
    assert!(traffic.values().all(|nic| nic.sent_packets > 0 && nic.received_bytes > 0), "{traffic:?}");
}

#[test]
fn guest_cannot_hijack_a_neighbour_by_arp_ndp_or_dhcp() {
    let lab = Lab::new();
    let hosts = [lab.data_plane(1), lab.data_plane(2)];
    let guests = tenant(&lab, 301).start(&lab, &hosts);
    let [forger, sender, victim] = &guests[..] else { panic!("there are three") };
    let (receiver, client) = (victim.udp(PORT), victim.udp(68));

    forger.run("ip addr add 10.0.0.7/24 dev eth0");
    forger.run("busybox arping -U -c 1 -I eth0 -s 10.0.0.7 10.0.0.7");
    let index: u32 = forger.run("cat /sys/class/net/eth0/ifindex").trim().parse().unwrap();
    let IpAddr::V6(target) = victim.v6() else { unreachable!() };
    inside(&forger.namespace, || {
        let raw = socket(AddressFamily::INET6, SocketType::RAW, Some(ipproto::ICMPV6)).unwrap();
        set_ipv6_multicast_hops(&raw, 255).unwrap();
        // With the flag "override", and the forger's MAC.
        let advertisement =
            [[136, 0, 0, 0, 0x20, 0, 0, 0].as_slice(), &target.octets(), &[2, 1, 2, 0, 0, 0, 0x10, 5]]
                .concat();
        let all_nodes = SocketAddrV6::new("ff02::1".parse().unwrap(), 0, 0, index);
        sendto(&raw, &advertisement, SendFlags::empty(), &all_nodes).unwrap();
    });
    let server = forger.udp_from(forger.v4(), 67);
    server.set_broadcast(true).unwrap();
    for broadcast in ["255.255.255.255:68", "10.0.0.255:68"] {
        server.send_to(b"an offer", broadcast).unwrap();
    }

    let socket = sender.udp(PORT);
    for address in [victim.v4(), victim.v6()] {
        socket.send_to(b"still its own", at(address, PORT)).unwrap();
        assert_eq!(next(&receiver), "still its own");
    }
    assert!(receives_nothing(&client), "a neighbour hears its offer");
}

#[test]
fn tunnel_accepts_only_member_hosts() {
    assert_not_received(&Lab::new(), 24);
}

#[test]
fn ipv6_tunnel_accepts_only_member_hosts() {
    assert_not_received(&Lab::joined_by(tunnel_address_v6), 64);
}

/// Checks that tunnel packets from unknown senders are dropped. `prefix` is the prefix length of the tunnel addresses.
fn assert_not_received(lab: &Lab, prefix: u8) {
    let hosts = [lab.data_plane(1), lab.data_plane(2)];
    let tenant_of = |vni| tenant(lab, vni);
    let tenant = tenant_of(301);
    let guests = tenant.start(lab, &hosts);
    let victim = guests[0].udp(PORT);
    // Give the second host an extra address that is not a known tunnel address.
    ip(&format!("-n {} addr add {}/{prefix} dev under nodad", lab.host(2), (lab.tunnels)(9)));
    let network = lab.network(1, tenant.uid);
    let mac: Mac =
        run(&format!("ip netns exec {network} cat /sys/class/net/vx/address")).trim().parse().unwrap();
    let send = || {
        for (from, text) in [(9, "from a stranger"), (2, "from its host")] {
            let socket = udp(&lab.host(2), (lab.tunnels)(from), 9);
            socket.send_to(&tunnelled(301, mac, text), ((lab.tunnels)(1), 4789)).unwrap();
        }
    };
    send();
    assert_eq!(next(&victim), "from its host", "the first packet to arrive");

    // `nftables.service` runs this at startup, which also removes other programs' rules.
    ip(&format!("netns exec {} nft flush ruleset", lab.host(1)));
    hosts[0].restore_host_rules().unwrap();
    send();
    assert_eq!(next(&victim), "from its host", "after others' rules were loaded");

    // An agent crashes while changing the filter, and its successor applies another network first.
    lab.forget(1, "tunnels");
    lab.data_plane(1).apply(&tenant_of(302).on(1)).unwrap();
    guests[1].udp(PORT).send_to(b"still heard", at(guests[0].v4(), PORT)).unwrap();
    assert_eq!(next(&victim), "still heard");
}

/// Builds the VXLAN payload that the second host sends to the first, whose tunnel has the MAC address `to`, for a packet from
/// 10.0.0.6 to 10.0.0.5.
fn tunnelled(vni: u32, to: Mac, text: &str) -> Vec<u8> {
    let length = |header: usize| u16::try_from(header + text.len()).unwrap().to_be_bytes();
    let mut ip =
        [[0x45, 0].as_slice(), &length(28), &[0, 0, 0, 0, 64, 17, 0, 0, 10, 0, 0, 6, 10, 0, 0, 5]].concat();
    let sum: u32 = ip.chunks(2).map(|pair| u32::from(u16::from_be_bytes([pair[0], pair[1]]))).sum();
    let checksum = !u16::try_from((sum & 0xffff) + (sum >> 16)).unwrap();
    ip[10..12].copy_from_slice(&checksum.to_be_bytes());
    let udp = [[0, 9].as_slice(), &PORT.to_be_bytes(), &length(8), &[0, 0]].concat();
    let ethernet = [to.0.as_slice(), &[2, 0xfe, 192, 168, 70, 2, 8, 0]].concat();
    let vxlan = [[8, 0, 0, 0], (vni << 8).to_be_bytes()].concat();
    [vxlan.as_slice(), &ethernet, &ip, &udp, text.as_bytes()].concat()
}
