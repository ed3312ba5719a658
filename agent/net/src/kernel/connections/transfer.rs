//! Copies a guest's tracked TCP and UDP connections to the host that it migrates to.
//!
//! Without its entry, a connection would be judged as a new one in the direction of its next packet, which security groups may deny.
//! Sequence numbers cannot be copied, so the new entries accept any.
//!
//! Only the client's host translates a balanced connection. The member's host tracks it as a direct one, so the entry changes its form
//! when a migration separates the two guests or brings them together. Likewise, only the host of a NAT gateway translates the connections
//! through it.

use std::collections::HashSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

use netlink_bindings::utils::{find_attr, push_header};
use serde::{Deserialize, Serialize};

use super::{
    ADDRESSES, ConntrackRequest, DELETE, DESTINATION, GET, HEADER, MARK, NEW, ORIGINAL, PROTOCOL, REPLY,
    SOURCE, STATUS, address,
};
use crate::balancing::return_paths::{KINDS, TO_FRONT, host_marks};
use crate::firewall::REVOKED_MARK;
use crate::kernel::netlink::Netlink;
use crate::network::{Network, Router};
use crate::routers::{RouteTables, RouterPath, TO_ROUTER};

const TCP: u8 = 6;
const UDP: u8 = 17;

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
    original: [SocketAddr; 2],
    /// The same after NAT.
    translated: [SocketAddr; 2],
    /// The kernel's TCP state; `None` for UDP.
    tcp_state: Option<u8>,
    status: u32,
    timeout_seconds: u32,
    mark: u32,
}

/// Returns the connections of `addresses` in the calling thread's namespace, in the form that their next host needs. `host` is this
/// host's tunnel address.
pub(crate) fn export(
    netlink: &mut Netlink,
    network: &Network,
    host: IpAddr,
    addresses: &[IpAddr],
) -> io::Result<Vec<TrackedConnection>> {
    let routes = RouteTables::of(network);
    let includes_guest = |routers: &[&Router]| routers.iter().any(|router| router.addresses == addresses);
    let is_own = |entry: &TrackedConnection| {
        let path = entry.router_path(network, &routes);
        entry.ends().iter().any(|end| addresses.contains(end))
            || includes_guest(&path.senders)
            || includes_guest(&path.receivers)
    };
    let mut entries = list(netlink, is_own)?;
    for entry in entries.iter_mut().filter(|entry| entry.mark & TO_ROUTER != 0) {
        (entry.translated, entry.mark) = (entry.original, entry.mark & REVOKED_MARK);
    }
    // From the next host, the way back to a front of this host leads through the tunnel.
    let through_tunnel = host_marks(network, host).remove(&host).unwrap_or_default();
    for entry in entries.iter_mut().filter(|entry| entry.mark & TO_FRONT != 0) {
        entry.mark = entry.mark & REVOKED_MARK | through_tunnel;
    }
    for entry in entries.iter_mut().filter(|entry| network.balancer_at(entry.original[1].ip()).is_some()) {
        let direct = TrackedConnection { original: entry.translated, ..entry.clone() };
        let [client, _] = entry.ends();
        if addresses.contains(&client)
            || network.subnet_block(client).is_none()
                && includes_guest(&entry.router_path(network, &routes).senders)
        {
            // The client leaves, or the router that it is behind. Its packets now arrive translated, and would collide with the old entry.
            replace(netlink, &direct)?;
        } else {
            *entry = direct;
        }
    }
    Ok(entries)
}

fn list(
    netlink: &mut Netlink,
    is_wanted: impl Fn(&TrackedConnection) -> bool,
) -> io::Result<Vec<TrackedConnection>> {
    let mut entries = Vec::new();
    netlink.dump(&ConntrackRequest { kind: GET, payload: vec![0; HEADER] }, |entry| {
        entries.extend(entry.get(HEADER..).and_then(parse).filter(&is_wanted));
    })?;
    Ok(entries)
}

/// Creates the entries in the calling thread's namespace, replacing those that the guest's first packets or an earlier stay created.
pub(crate) fn import(
    netlink: &mut Netlink,
    network: &Network,
    host: IpAddr,
    entries: &[TrackedConnection],
) -> io::Result<()> {
    let is_redirected = |entry: &TrackedConnection| entry.original[1] != entry.translated[1];
    let key = |entry: &TrackedConnection| (entry.tcp_state.is_some(), entry.translated);
    let present = list(netlink, |entry| is_redirected(entry) || entry.mark & TO_FRONT != 0)?;
    let redirected: HashSet<_> =
        present.iter().chain(entries.iter().filter(|entry| is_redirected(entry))).map(key).collect();
    // A member that joins its client or its front must not replace their entry, which has the translation or the return path.
    let wanted = entries.iter().filter(|entry| is_redirected(entry) || !redirected.contains(&key(entry)));
    // Nor may a guest that joins its NAT gateway.
    let routes = RouteTables::of(network);
    let is_translated_here =
        |[from, to]: [IpAddr; 2]| routes.router_for(from, to).and_then(Router::local_nat).is_some();
    // A connection that leads back to this host, but to none of its fronts, has come through one of its routers.
    let own_mark = host_marks(network, host).remove(&host);
    wanted.filter(|entry| !is_translated_here(entry.ends())).try_for_each(|entry| {
        let mark =
            if Some(entry.mark & !REVOKED_MARK) == own_mark { entry.mark & REVOKED_MARK } else { entry.mark };
        replace(netlink, &TrackedConnection { mark, ..*entry })
    })
}

/// Creates an entry in place of those that match the same packets.
fn replace(netlink: &mut Netlink, entry: &TrackedConnection) -> io::Result<()> {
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
    /// Returns the addresses of the client and of the server.
    fn ends(&self) -> [IpAddr; 2] {
        [self.original[0].ip(), self.translated[1].ip()]
    }

    fn router_path<'a>(&self, network: &Network, routes: &RouteTables<'a>) -> RouterPath<'a> {
        let ([from, to], dialled) = (self.ends(), self.original[1].ip());
        let is_external = self.mark & KINDS != 0 || dialled != to && network.balancer_at(dialled).is_none();
        if is_external { RouterPath::default() } else { routes.path(from, to) }
    }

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
