//! Re-evaluates established connections when rules change, and blocks exactly those that are no longer allowed.
//!
//! The kernel accepts packets of tracked connections without evaluating the rules again. A conntrack entry that is no longer allowed
//! is therefore marked, and marked packets are dropped (`firewall.rs`). Deleting the entry instead would let the other end
//! re-establish a TCP connection. The mark is cleared if the connection is allowed again.
//!
//! An entry also keeps the NAT mapping of its first packet. The entry is deleted when its guest loses that public address, so the
//! next packet gets the current mapping. The same holds for a balanced connection that should move to another member.

pub(crate) mod entries;

use std::io;
use std::net::IpAddr;

use netlink_bindings::traits::{NetlinkRequest, Protocol};
use netlink_bindings::utils::{find_attr, push_header};

use crate::kernel::marks::{KINDS, REVOKED_MARK};
use crate::kernel::netlink::Netlink;
use crate::network::IcmpType;
use crate::network::connection::{Connection, Verdict};

/// `NETLINK_NETFILTER`, and the flags of a dump request.
const NETFILTER: u16 = 12;
const ALL: u16 = 0x300;
/// The flags of a request that creates an entry, and fails if it exists.
const CREATE_ONLY: u16 = 0x600;

/// Conntrack message types (`linux/netfilter/nfnetlink_conntrack.h`).
const NEW: u16 = 0x100;
const GET: u16 = 0x101;
const DELETE: u16 = 0x102;

/// Size of the message header: address family, version and an unused number.
const HEADER: usize = 4;

/// Attributes of a connection.
const ORIGINAL: u16 = 1;
const REPLY: u16 = 2;
const STATUS: u16 = 3;
const MARK: u16 = 8;
const MARK_MASK: u16 = 21;

/// The status bit of a connection that has seen a reply.
const SEEN_REPLY: u32 = 0b10;

/// Attributes of a tuple (one direction of a connection).
const ADDRESSES: u16 = 1;
const PROTOCOL: u16 = 2;

/// Address attributes of a tuple, for IPv4 and IPv6.
const SOURCE: [u16; 2] = [1, 3];
const DESTINATION: [u16; 2] = [2, 4];

/// Returns the capacity of each namespace's conntrack table.
pub(crate) fn table_size() -> u64 {
    // The sysctl appears with the first rule that needs conntrack. This is its default on hosts with more than 4 GiB.
    sysctl("nf_conntrack_max").ok().filter(|size| *size > 0).unwrap_or(262_144)
}

/// Returns the number of entries in the conntrack table of the calling thread's namespace.
pub(crate) fn count() -> io::Result<u64> {
    sysctl("nf_conntrack_count")
}

fn sysctl(name: &str) -> io::Result<u64> {
    std::fs::read_to_string(format!("/proc/sys/net/netfilter/{name}"))?
        .trim()
        .parse()
        .map_err(io::Error::other)
}

/// Re-evaluates all connections of the calling thread's namespace with `judge`.
pub(crate) fn reevaluate(netlink: &mut Netlink, judge: impl Fn(&Connection) -> Verdict) -> io::Result<()> {
    let mut changes = Vec::new();
    netlink.dump(&ConntrackRequest { kind: GET, payload: vec![0; HEADER] }, |entry| {
        changes.extend(change(&judge, entry))
    })?;
    for change in changes {
        match netlink.change(&change) {
            // The connection has ended in the meantime.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result?,
        }
    }
    Ok(())
}

/// Returns the message that deletes a conntrack entry or changes its mark, if either is needed.
fn change(judge: impl Fn(&Connection) -> Verdict, entry: &[u8]) -> Option<ConntrackRequest> {
    let (header, attributes) = entry.split_at_checked(HEADER)?;
    let message = |kind, attributes: &[(u16, &[u8])]| {
        let mut payload = header.to_vec();
        for (attribute, value) in attributes {
            push_header(&mut payload, *attribute, u16::try_from(value.len()).ok()?);
            payload.extend(*value);
        }
        Some(ConntrackRequest { kind, payload })
    };
    let tuple = (ORIGINAL, find_attr(attributes, ORIGINAL)?);
    let revoked = match judge(&connection(attributes)?) {
        Verdict::Forget => return message(DELETE, &[tuple]),
        Verdict::Revoke => REVOKED_MARK,
        Verdict::Allow => 0,
    };
    // The other bits hold the connection's return path or NAT gateway.
    if mark(attributes) & REVOKED_MARK == revoked {
        return None;
    }
    message(NEW, &[tuple, (MARK, &revoked.to_be_bytes()), (MARK_MASK, &REVOKED_MARK.to_be_bytes())])
}

fn mark(attributes: &[u8]) -> u32 {
    find_attr(attributes, MARK).and_then(|mark| mark.try_into().ok()).map_or(0, u32::from_be_bytes)
}

fn connection(attributes: &[u8]) -> Option<Connection> {
    let original = find_attr(attributes, ORIGINAL)?;
    let protocol = find_attr(original, PROTOCOL)?;
    let byte = |kind| find_attr(protocol, kind)?.first().copied();
    // Type and code of ICMP, for IPv4 and IPv6.
    let icmp = byte(5).or_else(|| byte(8)).zip(byte(6).or_else(|| byte(9)));
    let port = |tuple, kind| {
        Some(u16::from_be_bytes(find_attr(find_attr(tuple, PROTOCOL)?, kind)?.try_into().ok()?))
    };
    let reply = find_attr(attributes, REPLY)?;
    let status = find_attr(attributes, STATUS).and_then(|bits| bits.try_into().ok()).map(u32::from_be_bytes);
    let (from, to) = (address(original, SOURCE)?, address(reply, SOURCE)?);
    Some(Connection {
        from,
        to,
        leaves_as: address(reply, DESTINATION).filter(|address| *address != from),
        original_destination: address(original, DESTINATION).filter(|address| *address != to),
        protocol: byte(1)?,
        port: port(original, 3),
        target_port: port(reply, 2),
        is_answered: status.is_some_and(|bits| bits & SEEN_REPLY != 0),
        has_return_path: mark(attributes) & KINDS != 0,
        icmp: icmp.map(|(kind, code)| IcmpType { kind, code }),
    })
}

/// Returns the source or destination address of a tuple.
fn address(direction: &[u8], [of_v4, of_v6]: [u16; 2]) -> Option<IpAddr> {
    let addresses = find_attr(direction, ADDRESSES)?;
    let v4 = find_attr(addresses, of_v4).and_then(|bytes| <[u8; 4]>::try_from(bytes).ok()).map(IpAddr::from);
    v4.or_else(|| {
        find_attr(addresses, of_v6).and_then(|bytes| <[u8; 16]>::try_from(bytes).ok()).map(IpAddr::from)
    })
}

/// A raw conntrack request. The library supports only queries, not updates.
struct ConntrackRequest {
    kind: u16,
    payload: Vec<u8>,
}

impl NetlinkRequest for ConntrackRequest {
    type ReplyType<'a> = &'a [u8];

    fn protocol(&self) -> Protocol {
        Protocol::Raw { protonum: NETFILTER, request_type: self.kind }
    }

    fn flags(&self) -> u16 {
        match self.kind {
            GET => ALL,
            // Only a new entry has a reply tuple.
            NEW if self
                .payload
                .get(HEADER..)
                .and_then(|attributes| find_attr(attributes, REPLY))
                .is_some() =>
            {
                CREATE_ONLY
            }
            _ => 0,
        }
    }

    fn payload(&self) -> &[u8] {
        &self.payload
    }

    fn decode_reply(buffer: &[u8]) -> &[u8] {
        buffer
    }
}
