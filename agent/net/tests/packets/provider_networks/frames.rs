//! Sends hand-made frames from a guest, and looks at which of them reach the site's switch.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr};

use socket2::{Domain, Socket, Type};

use super::*;

const OWN_MAC: [u8; 6] = [2, 0, 0, 0, 0x10, 5];
const OTHER_MAC: [u8; 6] = [2, 0, 0, 0, 0x10, 6];
const BROADCAST: [u8; 6] = [0xff; 6];
const RANDOM_LINK_LOCAL: &str = "fe80::8d21:4c3a:91f0:27b5";

fn ethernet(to: [u8; 6], from: [u8; 6], kind: u16, payload: &[u8]) -> Vec<u8> {
    [&to[..], &from, &kind.to_be_bytes(), payload].concat()
}

fn length(bytes: usize) -> [u8; 2] {
    u16::try_from(bytes).unwrap().to_be_bytes()
}

fn datagram(ports: [u16; 2], payload: &[u8]) -> Vec<u8> {
    [&ports[0].to_be_bytes()[..], &ports[1].to_be_bytes(), &length(8 + payload.len()), &[0, 0], payload]
        .concat()
}

fn ipv4_packet(from: &str, udp: &[u8]) -> Vec<u8> {
    let from = from.parse::<Ipv4Addr>().unwrap().octets();
    let mut header =
        [&[0x45, 0][..], &length(20 + udp.len()), &[0, 0, 0, 0, 64, 17, 0, 0], &from, &[255; 4]].concat();
    let sum: usize = header.chunks(2).map(|pair| usize::from(pair[0]) << 8 | usize::from(pair[1])).sum();
    header.splice(10..12, length(!(sum % 0xffff) & 0xffff));
    [&header, udp].concat()
}

fn ipv4(from: &str, udp: &[u8]) -> Vec<u8> {
    ethernet(BROADCAST, OWN_MAC, 0x0800, &ipv4_packet(from, udp))
}

fn octets(address: &str) -> [u8; 16] {
    address.parse::<Ipv6Addr>().unwrap().octets()
}

fn ipv6(from: &str, protocol: u8, payload: &[u8]) -> Vec<u8> {
    let packet = [
        &[0x60, 0, 0, 0][..],
        &length(payload.len()),
        &[protocol, 255],
        &octets(from),
        &octets("ff02::1"),
        payload,
    ]
    .concat();
    ethernet([0x33, 0x33, 0, 0, 0, 1], OWN_MAC, 0x86dd, &packet)
}

fn arp(mac: [u8; 6], from: &str, tag: &[u8]) -> Vec<u8> {
    let from = from.parse::<Ipv4Addr>().unwrap().octets();
    ethernet(
        BROADCAST,
        OWN_MAC,
        0x0806,
        &[&[0, 1, 8, 0, 6, 4, 0, 1][..], &mac, &from, &[0; 6], &[10, 0, 0, 99], tag].concat(),
    )
}

fn dhcp(ports: [u16; 2], client: [u8; 6], tag: &[u8]) -> Vec<u8> {
    datagram(ports, &[&[1; 28][..], &client, tag].concat())
}

fn icmpv6(from: &str, kind: u8, target: &str, tag: &[u8]) -> Vec<u8> {
    ipv6(from, 58, &[&[kind, 0, 0, 0, 0, 0, 0, 0][..], &octets(target), tag].concat())
}

/// The least permission with which a frame passes.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
enum Needs {
    Nothing,
    AnyAddress,
    DhcpServers,
    Never,
}

/// A frame's name, the permission that it needs, and a function that builds its fragments around a tag.
type Case = (&'static str, Needs, fn(&[u8]) -> Vec<Vec<u8>>);

const CASES: [Case; 32] = [
    ("own IPv4", Needs::Nothing, |tag| vec![ipv4("10.0.0.5", &datagram([1, 1], tag))]),
    ("other IPv4", Needs::AnyAddress, |tag| vec![ipv4("10.0.0.6", &datagram([1, 1], tag))]),
    ("gateway IPv4", Needs::Never, |tag| vec![ipv4("10.0.0.1", &datagram([1, 1], tag))]),
    ("host IPv4", Needs::Never, |tag| vec![ipv4("10.0.0.252", &datagram([1, 1], tag))]),
    ("other MAC", Needs::Never, |tag| {
        vec![ethernet(BROADCAST, OTHER_MAC, 0x0800, &ipv4_packet("10.0.0.5", &datagram([1, 1], tag)))]
    }),
    ("tagged", Needs::Never, |tag| {
        vec![ethernet(
            BROADCAST,
            OWN_MAC,
            0x8100,
            &[&[0, 20, 8, 0][..], &ipv4_packet("10.0.0.5", &datagram([1, 1], tag))].concat(),
        )]
    }),
    ("priority tag", Needs::Never, |tag| {
        vec![ethernet(
            BROADCAST,
            OWN_MAC,
            0x88a8,
            &[&[0, 0, 8, 0][..], &ipv4_packet("10.0.0.5", &datagram([1, 1], tag))].concat(),
        )]
    }),
    ("spanning tree", Needs::Never, |tag| {
        vec![ethernet(
            [1, 0x80, 0xc2, 0, 0, 0],
            OWN_MAC,
            0x0800,
            &ipv4_packet("10.0.0.5", &datagram([1, 1], tag)),
        )]
    }),
    ("PPPoE", Needs::Never, |tag| vec![ethernet(BROADCAST, OWN_MAC, 0x8863, tag)]),
    ("RARP", Needs::Nothing, |tag| vec![ethernet(BROADCAST, OWN_MAC, 0x8035, tag)]),
    ("own ARP", Needs::Nothing, |tag| vec![arp(OWN_MAC, "10.0.0.5", tag)]),
    ("ARP probe", Needs::Nothing, |tag| vec![arp(OWN_MAC, "0.0.0.0", tag)]),
    ("other ARP", Needs::AnyAddress, |tag| vec![arp(OWN_MAC, "10.0.0.6", tag)]),
    ("gateway ARP", Needs::Never, |tag| vec![arp(OWN_MAC, "10.0.0.1", tag)]),
    ("host ARP", Needs::Never, |tag| vec![arp(OWN_MAC, "10.0.0.251", tag)]),
    ("ARP for another MAC", Needs::Never, |tag| vec![arp(OTHER_MAC, "10.0.0.5", tag)]),
    ("DHCP request", Needs::Nothing, |tag| vec![ipv4("0.0.0.0", &dhcp([68, 67], OWN_MAC, tag))]),
    ("DHCP request for another", Needs::DhcpServers, |tag| {
        vec![ipv4("0.0.0.0", &dhcp([68, 67], OTHER_MAC, tag))]
    }),
    ("DHCP reply", Needs::DhcpServers, |tag| vec![ipv4("10.0.0.5", &dhcp([1067, 68], OTHER_MAC, tag))]),
    ("DHCPv6 reply", Needs::DhcpServers, |tag| vec![ipv6("fd10::5", 17, &datagram([547, 546], tag))]),
    ("own IPv6", Needs::Nothing, |tag| vec![ipv6("fd10::5", 17, &datagram([1, 1], tag))]),
    ("other IPv6", Needs::AnyAddress, |tag| vec![ipv6("fd10::6", 17, &datagram([1, 1], tag))]),
    ("duplicate address detection", Needs::Nothing, |tag| vec![icmpv6("::", 135, "fd10::5", tag)]),
    ("own link-local", Needs::Nothing, |tag| vec![icmpv6("fe80::ff:fe00:1005", 136, "fd10::5", tag)]),
    ("random link-local", Needs::Nothing, |tag| vec![icmpv6(RANDOM_LINK_LOCAL, 136, RANDOM_LINK_LOCAL, tag)]),
    ("other link-local", Needs::AnyAddress, |tag| {
        vec![icmpv6("fe80::250:56ff:fe00:1006", 135, "fd10::1", tag)]
    }),
    ("short link-local", Needs::AnyAddress, |tag| vec![icmpv6("fd10::5", 136, "fe80::1", tag)]),
    ("other advertisement", Needs::AnyAddress, |tag| vec![icmpv6("fd10::5", 136, "fd10::6", tag)]),
    ("gateway advertisement", Needs::Never, |tag| vec![icmpv6("fd10::5", 136, "fd10::1", tag)]),
    ("router advertisement", Needs::DhcpServers, |tag| vec![icmpv6(RANDOM_LINK_LOCAL, 134, "::", tag)]),
    ("router advertisement behind options", Needs::DhcpServers, |tag| {
        vec![ipv6(RANDOM_LINK_LOCAL, 60, &[&[58, 0, 1, 4, 0, 0, 0, 0, 134][..], &[0; 15], tag].concat())]
    }),
    // The first fragment ends before the type of the message (RFC 7113).
    ("router advertisement in fragments", Needs::Never, |tag| {
        let fragment = |offset: u8, payload: &[u8]| {
            ipv6(RANDOM_LINK_LOCAL, 44, &[&[60, 0, 0, offset, 0, 0, 0, 7], payload].concat())
        };
        vec![fragment(1, &[58, 0, 1, 4, 0, 0, 0, 0]), fragment(8, &[&[134][..], &[0; 15], tag].concat())]
    }),
];

/// Sends all cases from the guest, and returns the names of those that arrive at `switch`.
fn passing(guest: &Guest, switch: &Socket) -> BTreeSet<&'static str> {
    let tag = |name: &str| format!("<{name}>").into_bytes();
    let frames = CASES
        .iter()
        .flat_map(|(name, _, build)| build(&tag(name)))
        .chain([ipv4("10.0.0.5", &datagram([1, 1], &tag("end")))]);
    let hex = frames.map(|frame| frame.iter().map(|byte| format!("{byte:02x}")).collect::<String>());
    // One CPU keeps the frames in order.
    let send = "import os, socket, sys; os.sched_setaffinity(0, [min(os.sched_getaffinity(0))]); \
        s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW); s.bind(('eth0', 0)); [s.send(bytes.fromhex(f)) for f in sys.argv[1:]]";
    assert!(
        inside(&guest.namespace, || Command::new("python3").args(["-c", send]).args(hex).status().unwrap())
            .success()
    );
    let (mut seen, mut buffer) = (Vec::new(), [0; 2000]);
    let has = |seen: &[u8], name: &str| seen.windows(name.len() + 2).any(|bytes| bytes == tag(name));
    while !has(&seen, "end") {
        let length = (&mut &*switch).read(&mut buffer).unwrap();
        seen.extend(&buffer[..length]);
    }
    CASES.iter().map(|case| case.0).filter(|name| has(&seen, name)).collect()
}

#[test]
fn a_guest_sends_only_the_frames_that_its_grant_allows() {
    let site = Site::new();
    let mut tenant = site.tenant(301);
    let nic = tenant.nic(1, 5, &[]);
    tenant.apply(&site.hosts);
    let guest = site.start(&tenant, 1, &nic);
    for granted in [Needs::Nothing, Needs::AnyAddress, Needs::DhcpServers] {
        let bridging = tenant.bridging.as_mut().unwrap();
        (bridging.any_address, bridging.dhcp_servers) =
            (granted >= Needs::AnyAddress, granted >= Needs::DhcpServers);
        tenant.apply(&site.hosts);
        let all_protocols = i32::from(3_u16.to_be()).into();
        let switch = inside(&site.lab.world(), || {
            Socket::new(Domain::PACKET, Type::RAW, Some(all_protocols)).unwrap()
        });
        switch.set_read_timeout(Some(TIMEOUT)).and_then(|()| switch.set_recv_buffer_size(4 << 20)).unwrap();
        let expected = BTreeSet::from_iter(CASES.iter().filter(|case| case.1 <= granted).map(|case| case.0));
        assert_eq!(&passing(&guest, &switch) ^ &expected, BTreeSet::new(), "with {granted:?}");
    }
    assert!(site.hosts[0].traffic(&tenant.on(1)).unwrap()[&nic.uid].spoofed_packets > 20);
}

#[test]
fn a_guest_that_may_have_failed_over_is_off_the_link() {
    let site = Site::new();
    let mut tenant = site.tenant(301);
    let nics = [tenant.nic(1, 5, &[]), tenant.nic(1, 6, &[])];
    tenant.apply(&site.hosts);
    let [stale, other] = nics.each_ref().map(|nic| site.start(&tenant, 1, nic).udp(1));
    let (router, to) = (site.router(1), address("10.0.0.1"));
    assert_answered(&stale, to, &router);
    let mut network = tenant.on(1);
    network.withhold(nics[0].uid);
    site.hosts[0].apply(&network).unwrap();
    stale.send_to(b"stale", at(to, 1)).unwrap();
    assert_answered(&other, to, &router);
}
