//! Reads and creates whole conntrack entries of TCP and UDP. Sequence numbers cannot be copied, so new entries accept any.

use std::io;
use std::net::{IpAddr, SocketAddr};

use netlink_bindings::utils::{find_attr, push_header};
use serde::{Deserialize, Serialize};

use super::{
    ADDRESSES, ConntrackRequest, DELETE, DESTINATION, GET, HEADER, MARK, NEW, ORIGINAL, PROTOCOL, REPLY,
    SOURCE, STATUS, address,
};
use crate::kernel::netlink::Netlink;
use crate::network::connection::{TCP, UDP};

/// More attributes of a connection.
const PROTOCOL_STATE: u16 = 4;
const SOURCE_NAT: u16 = 6;
const TIMEOUT: u16 = 7;
const DESTINATION_NAT: u16 = 13;

/// Status bits: a reply was seen, and the entry is not evicted early.
const ANSWERED: u32 = 0b110;
/// The status bit of every entry in the table.
const CONFIRMED: u32 = 0b1000;
/// A TCP flag and its mask: packets outside the known window are valid.
const BE_LIBERAL: [u8; 2] = [0x08, 0x08];

/// A conntrack entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackedConnection {
    /// Source and destination of the first packet, before NAT.
    pub(crate) original: [SocketAddr; 2],
    /// The same after NAT.
    pub(crate) translated: [SocketAddr; 2],
    /// The kernel's TCP state; `None` for UDP.
    pub(crate) tcp_state: Option<u8>,
    pub(crate) status: u32,
    pub(crate) timeout_seconds: u32,
    pub(crate) mark: u32,
}

pub(crate) fn list(
    netlink: &mut Netlink,
    is_wanted: impl Fn(&TrackedConnection) -> bool,
) -> io::Result<Vec<TrackedConnection>> {
    let mut entries = Vec::new();
    netlink.dump(&ConntrackRequest { kind: GET, payload: vec![0; HEADER] }, |entry| {
        entries.extend(entry.get(HEADER..).and_then(parse).filter(&is_wanted));
    })?;
    Ok(entries)
}

/// Creates an entry in place of those that match the same packets.
pub(crate) fn replace(netlink: &mut Netlink, entry: &TrackedConnection) -> io::Result<()> {
    let [from, to] = entry.translated;
    for ends in [entry.original, [to, from]] {
        match netlink.change(&entry.request(DELETE, attribute(ORIGINAL, &entry.tuple(ends)))) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result?,
        }
    }
    match netlink.change(&entry.request(NEW, entry.attributes())) {
        // A packet came between the two requests.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        result => result,
    }
}

fn parse(attributes: &[u8]) -> Option<TrackedConnection> {
    let number =
        |kind| find_attr(attributes, kind).and_then(|bytes| bytes.try_into().ok()).map(u32::from_be_bytes);
    let ends = |tuple: &[u8]| {
        let port =
            |kind| Some(u16::from_be_bytes(find_attr(find_attr(tuple, PROTOCOL)?, kind)?.try_into().ok()?));
        Some([
            SocketAddr::new(address(tuple, SOURCE)?, port(2)?),
            SocketAddr::new(address(tuple, DESTINATION)?, port(3)?),
        ])
    };
    let original = find_attr(attributes, ORIGINAL)?;
    let tcp_state = match *find_attr(find_attr(original, PROTOCOL)?, 1)?.first()? {
        TCP => Some(*find_attr(find_attr(find_attr(attributes, PROTOCOL_STATE)?, 1)?, 1)?.first()?),
        UDP => None,
        _ => return None,
    };
    let [to, from] = ends(find_attr(attributes, REPLY)?)?;
    Some(TrackedConnection {
        original: ends(original)?,
        translated: [from, to],
        tcp_state,
        status: number(STATUS)? & ANSWERED,
        timeout_seconds: number(TIMEOUT)?,
        mark: number(MARK).unwrap_or_default(),
    })
}

impl TrackedConnection {
    fn request(&self, kind: u16, attributes: Vec<u8>) -> ConntrackRequest {
        let family = if self.original[0].is_ipv4() { 2 } else { 10 };
        ConntrackRequest { kind, payload: [vec![family, 0, 0, 0], attributes].concat() }
    }

    fn tuple(&self, [from, to]: [SocketAddr; 2]) -> Vec<u8> {
        let addresses = [ip_attribute(SOURCE, from.ip()), ip_attribute(DESTINATION, to.ip())];
        let protocol = [
            attribute(1, &[if self.tcp_state.is_some() { TCP } else { UDP }]),
            attribute(2, &from.port().to_be_bytes()),
            attribute(3, &to.port().to_be_bytes()),
        ];
        [attribute(ADDRESSES, &addresses.concat()), attribute(PROTOCOL, &protocol.concat())].concat()
    }

    /// Returns the attributes that create the entry. The kernel derives the translated reply tuple from the NAT attributes.
    fn attributes(&self) -> Vec<u8> {
        let [from, to] = self.original;
        let mut all = vec![
            attribute(ORIGINAL, &self.tuple([from, to])),
            attribute(REPLY, &self.tuple([to, from])),
            attribute(STATUS, &((self.status & ANSWERED) | CONFIRMED).to_be_bytes()),
            attribute(TIMEOUT, &self.timeout_seconds.to_be_bytes()),
            attribute(MARK, &self.mark.to_be_bytes()),
        ];
        if let Some(state) = self.tcp_state {
            let tcp = [attribute(1, &[state]), attribute(4, &BE_LIBERAL), attribute(5, &BE_LIBERAL)];
            all.push(attribute(PROTOCOL_STATE, &attribute(1, &tcp.concat())));
        }
        for (kind, (before, after)) in
            [SOURCE_NAT, DESTINATION_NAT].into_iter().zip(self.original.iter().zip(self.translated))
        {
            if *before != after {
                let port = attribute(3, &attribute(1, &after.port().to_be_bytes()));
                all.push(attribute(kind, &[ip_attribute([1, 4], after.ip()), port].concat()));
            }
        }
        all.concat()
    }
}

fn ip_attribute([of_v4, of_v6]: [u16; 2], ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => attribute(of_v4, &ip.octets()),
        IpAddr::V6(ip) => attribute(of_v6, &ip.octets()),
    }
}

/// Encodes a netlink attribute, padded to four bytes.
fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    push_header(&mut bytes, kind, u16::try_from(value.len()).unwrap_or(u16::MAX));
    bytes.extend(value);
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
