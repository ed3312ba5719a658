//! DHCPv6 (RFC 8415): a NIC's addresses. Router advertisements supply the router and the MTU (`router.rs`).

use std::net::{IpAddr, Ipv6Addr};

use super::LEASE;
use super::dns::DOMAIN;
use crate::network::LocalNic;
use crate::network::mac::Mac;
use crate::network::reserved::RESOLVER_V6;

/// Message types.
pub(super) const SOLICIT: u8 = 1;
pub(super) const ADVERTISE: u8 = 2;
const REQUEST: u8 = 3;
const CONFIRM: u8 = 4;
const RENEW: u8 = 5;
const REBIND: u8 = 6;
const REPLY: u8 = 7;
const RELEASE: u8 = 8;
const DECLINE: u8 = 9;
const INFORMATION: u8 = 11;

/// Options.
pub(super) const CLIENT_ID: u16 = 1;
const SERVER_ID: u16 = 2;
pub(super) const ASSOCIATION: u16 = 3;
pub(super) const ADDRESS: u16 = 5;
const STATUS: u16 = 13;
pub(super) const DNS: u16 = 23;
const DOMAINS: u16 = 24;
const RAPID_COMMIT: u16 = 14;

/// Values of the option `STATUS`.
const SUCCESS: u16 = 0;
const NOT_ON_LINK: u16 = 4;

/// Size of an IA_NA header: a 4-byte IAID and the timers T1 and T2. The addresses follow as options.
pub(super) const ASSOCIATION_HEADER: usize = 12;

/// Returns the reply to a message from the guest of `nic`, if one is due.
pub(crate) fn respond(nic: &LocalNic, question: &[u8]) -> Option<Vec<u8>> {
    let (header, options) = question.split_at_checked(4)?;
    let (message_type, transaction) = (header[0], &header[1..]);
    let server = server();
    // The request is for another server.
    if option(options, SERVER_ID).is_some_and(|other| other != server) {
        return None;
    }
    let rapid = message_type == SOLICIT && option(options, RAPID_COMMIT).is_some();
    let kind = match message_type {
        SOLICIT if !rapid => ADVERTISE,
        SOLICIT | REQUEST | CONFIRM | RENEW | REBIND | RELEASE | DECLINE | INFORMATION => REPLY,
        _ => return None,
    };
    let own: Vec<Ipv6Addr> = nic
        .addresses
        .iter()
        .filter_map(|address| if let IpAddr::V6(v6) = address { Some(*v6) } else { None })
        .collect();
    let association =
        option(options, ASSOCIATION).filter(|association| association.len() >= ASSOCIATION_HEADER);

    let mut answer = [&[kind], transaction].concat();
    push_option(&mut answer, CLIENT_ID, option(options, CLIENT_ID)?);
    push_option(&mut answer, SERVER_ID, &server);
    // A guest with an IPv4 address gets its DNS settings from DHCPv4.
    if matches!(message_type, SOLICIT | REQUEST | RENEW | REBIND | INFORMATION)
        && own.len() == nic.addresses.len()
    {
        push_option(&mut answer, DNS, &RESOLVER_V6.octets());
        // DNS wire format: a length-prefixed label, then the terminating zero.
        let length = u8::try_from(DOMAIN.len()).unwrap_or_default();
        push_option(&mut answer, DOMAINS, &[&[length], DOMAIN.as_bytes(), &[0]].concat());
    }
    match (message_type, association) {
        (CONFIRM, Some(association)) => {
            let address = option(&association[ASSOCIATION_HEADER..], ADDRESS);
            let right =
                own.iter().any(|own| address.is_some_and(|address| address.starts_with(&own.octets())));
            push_option(&mut answer, STATUS, &(if right { SUCCESS } else { NOT_ON_LINK }).to_be_bytes());
        }
        (RELEASE | DECLINE, _) => push_option(&mut answer, STATUS, &SUCCESS.to_be_bytes()),
        (SOLICIT | REQUEST | RENEW | REBIND, Some(association)) => {
            if rapid {
                push_option(&mut answer, RAPID_COMMIT, &[]);
            }
            // The IAID, then T1 (renew with this server) and T2 (rebind with any server).
            let times = [LEASE / 2, LEASE / 5 * 4].map(u32::to_be_bytes).concat();
            let mut lease = [&association[..4], times.as_slice()].concat();
            for address in own {
                let lifetimes = [LEASE, LEASE].map(u32::to_be_bytes).concat();
                push_option(&mut lease, ADDRESS, &[address.octets().as_slice(), &lifetimes].concat());
            }
            push_option(&mut answer, ASSOCIATION, &lease);
        }
        _ => {}
    }
    Some(answer)
}

/// Returns the server's DUID. It is the same on all hosts, so a guest that moves can still renew its lease.
fn server() -> Vec<u8> {
    // DUID-LL (type 3) with hardware type Ethernet (1).
    [[0, 3, 0, 1].as_slice(), &Mac::GATEWAY.0].concat()
}

pub(super) fn push_option(message: &mut Vec<u8>, code: u16, value: &[u8]) {
    message.extend(code.to_be_bytes());
    message.extend(u16::try_from(value.len()).unwrap_or_default().to_be_bytes());
    message.extend(value);
}

/// Returns the value of the option `wanted`.
pub(super) fn option(mut options: &[u8], wanted: u16) -> Option<&[u8]> {
    while let [a, b, c, d, rest @ ..] = options {
        let (value, rest) = rest.split_at_checked(u16::from_be_bytes([*c, *d]).into())?;
        if u16::from_be_bytes([*a, *b]) == wanted {
            return Some(value);
        }
        options = rest;
    }
    None
}
