use std::net::IpAddr;

use super::dhcp4::{ACK, DISCOVER, MESSAGE_TYPE, NAK, OFFER, REQUEST};
use super::dhcp6::{ADDRESS, ADVERTISE, ASSOCIATION, ASSOCIATION_HEADER, CLIENT_ID, DNS, SOLICIT};
use super::dns::{DnsRecords, Query, Transport};
use super::*;
use crate::network::reserved::RESOLVER_V6;
use crate::network::tests::{network, spec};

fn dhcp_request(mac: [u8; 6], kind: u8, options: &[u8]) -> Vec<u8> {
    let mut question = vec![0; 240];
    question[0] = 1;
    question[28..34].copy_from_slice(&mac);
    question[236..].copy_from_slice(&[99, 130, 83, 99]);
    question.extend([&[MESSAGE_TYPE, 1, kind], options, &[255]].concat());
    question
}

/// Returns the DHCP reply to a guest with this MAC address, if any.
fn dhcp_exchange(mac: [u8; 6], kind: u8, options: &[u8]) -> Option<Vec<u8>> {
    dhcp4::respond(&network(), &dhcp_request(mac, kind, options)).map(|(_, _, answer)| answer)
}

#[test]
fn dhcp4_offers_the_nic_address_and_a_distinct_router() {
    let mac = network().nics[0].mac.0;
    let offer = dhcp_exchange(mac, DISCOVER, &[]).unwrap();
    let option_value = |code| dhcp4::option(&offer[240..], code).unwrap();
    assert_eq!((option_value(MESSAGE_TYPE), &offer[16..20]), (&[OFFER][..], &[10, 0, 0, 1][..]));
    assert_eq!(option_value(3), [10, 0, 0, 2], "it has the lowest address itself");
    assert_eq!(option_value(26), 1450_u16.to_be_bytes());

    for (last, kind) in [(1, ACK), (9, NAK)] {
        let answer = dhcp_exchange(mac, REQUEST, &[50, 4, 10, 0, 0, last]).unwrap();
        assert_eq!(dhcp4::option(&answer[240..], MESSAGE_TYPE), Some(&[kind][..]), "10.0.0.{last}");
    }
    assert!(
        dhcp_exchange(mac, REQUEST, &[50, 4, 10, 0, 0, 1, 54, 4, 10, 0, 0, 7]).is_none(),
        "another server was asked"
    );
    assert!(dhcp_exchange([2; 6], DISCOVER, &[]).is_none(), "unknown MAC address");
}

#[test]
fn only_windows_gets_routes_to_the_link_local_servers() {
    let routes = |class: &[u8]| {
        let offer = dhcp_exchange(network().nics[0].mac.0, DISCOVER, &[&[60, 8], class].concat()).unwrap();
        dhcp4::option(&offer[240..], 249).map(<[u8]>::to_vec)
    };
    assert_eq!(routes(b"dhcpcd-9"), None);
    assert_eq!(
        routes(b"MSFT 5.0").unwrap(),
        [32, 169, 254, 0, 53, 10, 0, 0, 2, 32, 169, 254, 0, 1, 10, 0, 0, 2, 0, 10, 0, 0, 2]
    );
}

#[test]
fn dhcp6_assigns_the_nic_address() {
    let mut question = vec![SOLICIT, 1, 2, 3];
    dhcp6::push_option(&mut question, CLIENT_ID, &[1]);
    dhcp6::push_option(&mut question, ASSOCIATION, &[7; ASSOCIATION_HEADER]);
    let answer = dhcp6::respond(&network().nics[0], &question).unwrap();
    assert_eq!(answer[..4], [ADVERTISE, 1, 2, 3]);
    let lease = dhcp6::option(&answer[4..], ASSOCIATION).unwrap();
    let address = dhcp6::option(&lease[ASSOCIATION_HEADER..], ADDRESS).unwrap();
    assert_eq!((&lease[..4], &address[..3]), (&[7; 4][..], &[0xfd, 0x10, 0][..]));
    assert_eq!(address[15..20], [[1].as_slice(), &LEASE.to_be_bytes()].concat());
}

#[test]
fn dhcp6_provides_dns_to_ipv6_only_guests() {
    let mut question = vec![SOLICIT, 1, 2, 3];
    dhcp6::push_option(&mut question, CLIENT_ID, &[1]);
    let mut nic = network().nics[0].clone();
    let response_for = |nic: &crate::network::LocalNic| {
        dhcp6::option(&dhcp6::respond(nic, &question).unwrap()[4..], DNS).map(<[u8]>::to_vec)
    };
    assert_eq!(response_for(&nic), None);
    nic.addresses.retain(IpAddr::is_ipv6);
    assert_eq!(response_for(&nic), Some(RESOLVER_V6.octets().to_vec()));
}

#[test]
fn truncated_requests_are_ignored() {
    let mut question = vec![SOLICIT, 1, 2, 3];
    dhcp6::push_option(&mut question, CLIENT_ID, &[1; 9]);
    let complete = self::dhcp_request(network().nics[0].mac.0, DISCOVER, &[12, 3, 1, 2, 3]);
    for length in 0..complete.len() {
        // The message type is the first option.
        assert_eq!(
            dhcp4::respond(&network(), &complete[..length]).is_some(),
            length >= 243,
            "{length} bytes"
        );
    }
    for length in 0..question.len() {
        assert!(dhcp6::respond(&network().nics[0], &question[..length]).is_none(), "{length} bytes");
    }
}

#[test]
fn router_address_is_never_a_guest_address() {
    let mut spec = spec();
    spec.nics[0].addresses.push(IpAddr::from([10, 0, 0, 2]));
    let discover = dhcp_request(spec.nics[0].mac.0, DISCOVER, &[]);
    let (_, _, offer) = dhcp4::respond(&spec.try_into().unwrap(), &discover).unwrap();
    assert_eq!(dhcp4::option(&offer[240..], 3), Some(&[10, 0, 0, 3][..]));
}

#[test]
fn dns_responses_follow_the_edns_record_and_transport_of_the_query() {
    let mut spec = spec();
    spec.nics[0].addresses.extend((2..=31).map(|last| IpAddr::from([0xfd10, 0, 0, 0, 0, 0, 0, last])));
    let names = DnsRecords::from_network(&spec.try_into().unwrap());
    let respond_to = |opt: &[u8], transport| {
        let header = [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, u8::from(!opt.is_empty())];
        let query = [&header[..], b"\x05web-1\x08internal\0\0\x1c\0\x01", opt].concat();
        let response = names.answer(&Query::parse(&query, transport).unwrap()).unwrap();
        simple_dns::Packet::parse(&response).unwrap();
        let opt = (response[11] == 1).then(|| response[response.len() - 11..].to_vec());
        // Whether it is truncated, the number of answers, and the OPT record.
        (response[2] & 2 != 0, response[7], opt)
    };
    let opt = |size: u16, code, version, flags| {
        [&[0, 0, 41][..], &size.to_be_bytes(), &[code, version, flags, 0, 0, 0]].concat()
    };
    assert_eq!(respond_to(&[], Transport::Udp), (true, 0, None));
    assert_eq!(respond_to(&[], Transport::Tcp), (false, 31, None));
    assert_eq!(respond_to(&opt(600, 0, 0, 0), Transport::Udp), (true, 0, Some(opt(1232, 0, 0, 0))));
    assert_eq!(respond_to(&opt(4096, 0, 0, 0x80), Transport::Udp), (false, 31, Some(opt(1232, 0, 0, 0x80))));
    assert_eq!(
        respond_to(&opt(4096, 0, 1, 0), Transport::Udp),
        (false, 0, Some(opt(1232, 1, 0, 0))),
        "BADVERS"
    );
}
