//! DHCP (RFC 2131): a NIC's address, router, MTU, host name and DNS server.
//!
//! Implemented here because the dhcproto crate depends on a DNS library.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;
use uuid::Uuid;

use super::LEASE;
use super::dns::DOMAIN;
use crate::network::Network;
use crate::network::mac::Mac;
use crate::network::reserved::{HOST, RESOLVER};
use crate::routing::gateway;

/// Byte ranges of the message fields.
const TRANSACTION: std::ops::Range<usize> = 4..8;
const FLAGS: std::ops::Range<usize> = 10..12;
const CLIENT_ADDRESS: std::ops::Range<usize> = 12..16;
const YOUR_ADDRESS: std::ops::Range<usize> = 16..20;
const MAC: std::ops::Range<usize> = 28..34;
const COOKIE: std::ops::Range<usize> = 236..240;

const MAGIC: [u8; 4] = [99, 130, 83, 99];
const BOOT_REQUEST: u8 = 1;
const BOOT_REPLY: u8 = 2;

/// Options.
const PAD: u8 = 0;
const MASK: u8 = 1;
const ROUTER: u8 = 3;
const DNS: u8 = 6;
const HOSTNAME: u8 = 12;
const DOMAIN_NAME: u8 = 15;
const MTU: u8 = 26;
const REQUESTED_ADDRESS: u8 = 50;
const LEASE_TIME: u8 = 51;
pub(super) const MESSAGE_TYPE: u8 = 53;
const SERVER_ID: u8 = 54;
const VENDOR_CLASS: u8 = 60;
const CLIENT_ID: u8 = 61;
const MICROSOFT_ROUTES: u8 = 249;
const END: u8 = 255;

/// The flag by which a client asks for a broadcast reply, in the first byte of `FLAGS`.
const BROADCAST: u8 = 0x80;

/// Smallest BOOTP message (RFC 1542, section 2.1). Some clients discard shorter ones.
const MINIMUM_SIZE: usize = 300;

/// Message types.
pub(super) const DISCOVER: u8 = 1;
pub(super) const OFFER: u8 = 2;
pub(super) const REQUEST: u8 = 3;
pub(super) const ACK: u8 = 5;
pub(super) const NAK: u8 = 6;
const INFORM: u8 = 8;

/// Returns the NIC that a request names, the destination address of the reply (RFC 2131, section 4.1), and the reply.
///
/// The reply must be sent on that NIC's tap, so that a guest that names another's NIC does not receive it. A unicast reply reaches
/// a guest that has no address yet, because its neighbour entry is permanent.
pub(crate) fn respond(network: &Network, question: &[u8]) -> Option<(Uuid, Ipv4Addr, Vec<u8>)> {
    if question.get(COOKIE)? != MAGIC || question[0] != BOOT_REQUEST {
        return None;
    }
    let mac = Mac(question[MAC].try_into().ok()?);
    let nic = network.nics.iter().find(|nic| nic.mac == mac)?;
    let address = nic
        .addresses
        .iter()
        .find_map(|address| if let IpAddr::V4(v4) = address { Some(*v4) } else { None })?;
    let Some(IpNet::V4(block)) = network.subnet_block(address.into()) else { return None };
    let option = |code| option(&question[COOKIE.end..], code);
    // The request is for another server.
    if option(SERVER_ID).is_some_and(|server| server != HOST.octets()) {
        return None;
    }
    let message_type = *option(MESSAGE_TYPE)?.first()?;
    let kind = match message_type {
        DISCOVER => OFFER,
        REQUEST if option(REQUESTED_ADDRESS).unwrap_or(&question[CLIENT_ADDRESS]) == address.octets() => ACK,
        REQUEST => NAK,
        INFORM => ACK,
        _ => return None,
    };

    let mut answer = vec![0; COOKIE.end];
    // Ethernet, with addresses of 6 bytes.
    answer[..3].copy_from_slice(&[BOOT_REPLY, 1, 6]);
    for same in [TRANSACTION, FLAGS, MAC, COOKIE] {
        answer[same.clone()].copy_from_slice(&question[same]);
    }
    if kind == ACK {
        answer[CLIENT_ADDRESS].copy_from_slice(&question[CLIENT_ADDRESS]);
    }
    let mut push_option = |code: u8, value: &[u8]| {
        answer.extend([code, u8::try_from(value.len()).unwrap_or_default()]);
        answer.extend(value);
    };
    push_option(MESSAGE_TYPE, &[kind]);
    push_option(SERVER_ID, &HOST.octets());
    // RFC 6842.
    if let Some(client) = option(CLIENT_ID) {
        push_option(CLIENT_ID, client);
    }
    if kind != NAK {
        push_option(MASK, &block.netmask().octets());
        if let Some(router) = gateway(network, nic) {
            push_option(ROUTER, &router.octets());
            // Windows does not send link-local destinations along its default route.
            if option(VENDOR_CLASS).is_some_and(|class| class.starts_with(b"MSFT")) {
                push_option(MICROSOFT_ROUTES, &service_routes(router));
            }
        }
        push_option(MTU, &u16::try_from(network.mtu).unwrap_or(u16::MAX).to_be_bytes());
        push_option(HOSTNAME, nic.hostname.as_bytes());
        push_option(DNS, &RESOLVER.octets());
        push_option(DOMAIN_NAME, DOMAIN.as_bytes());
        // A client that sends DHCPINFORM already has an address and needs only the other options.
        if message_type != INFORM {
            push_option(LEASE_TIME, &LEASE.to_be_bytes());
            answer[YOUR_ADDRESS].copy_from_slice(&address.octets());
        }
    }
    answer.push(END);
    answer.resize(answer.len().max(MINIMUM_SIZE), PAD);
    let current = Ipv4Addr::from(<[u8; 4]>::try_from(&question[CLIENT_ADDRESS]).ok()?);
    let destination = match kind {
        NAK => Ipv4Addr::BROADCAST,
        _ if nic.addresses.contains(&current.into()) => current,
        _ if question[FLAGS.start] & BROADCAST != 0 => Ipv4Addr::BROADCAST,
        _ => address,
    };
    Some((nic.uid, destination, answer))
}

/// Encodes routes to the DNS and DHCP servers as in RFC 3442. The list ends with the default route, because it replaces the router option.
fn service_routes(router: Ipv4Addr) -> Vec<u8> {
    let router = router.octets();
    [&[32][..], &RESOLVER.octets(), &router, &[32], &HOST.octets(), &router, &[0], &router].concat()
}

/// Wraps a reply in UDP and IPv4 headers, for a raw socket. The kernel completes the IPv4 header.
///
/// A UDP socket would leave the checksum to the virtual NIC, and clients that read raw frames drop such packets.
pub(crate) fn packet(destination: Ipv4Addr, reply: &[u8]) -> Vec<u8> {
    const UDP: u8 = 17;
    const TTL: u8 = 64;
    let addresses = [HOST.octets(), destination.octets()].concat();
    let length = u16::try_from(8 + reply.len()).unwrap_or(u16::MAX).to_be_bytes();
    let header = [67_u16.to_be_bytes(), 68_u16.to_be_bytes(), length].concat();
    let covered = [addresses.as_slice(), &[0, UDP], &length, &header, reply].concat();
    let words = covered.chunks(2).map(|pair| u16::from_be_bytes([pair[0], *pair.get(1).unwrap_or(&0)]));
    let sum = words.fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    });
    // Zero would mean that there is no checksum (RFC 768).
    let checksum = if sum == u16::MAX { sum } else { !sum };
    let ip = [0x45, 0, 0, 0, 0, 0, 0, 0, TTL, UDP, 0, 0];
    [ip.as_slice(), &addresses, &header, &checksum.to_be_bytes(), reply].concat()
}

/// Returns the value of the option `wanted`.
pub(super) fn option(mut options: &[u8], wanted: u8) -> Option<&[u8]> {
    loop {
        match *options {
            [PAD, ref rest @ ..] => options = rest,
            [END, ..] | [] | [_] => return None,
            [code, length, ref rest @ ..] => {
                let (value, rest) = rest.split_at_checked(length.into())?;
                if code == wanted {
                    return Some(value);
                }
                options = rest;
            }
        }
    }
}
