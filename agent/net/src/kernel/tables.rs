//! Reads the addresses, neighbours, tunnel endpoints and routes of a network namespace, and applies only the differences from the
//! desired ones.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use netlink_bindings::rt_addr::{self, Ifaddrmsg};
use netlink_bindings::rt_neigh::{self, Ndmsg, NtfFlags, NudState};
use netlink_bindings::rt_route::{self, IterableRouteAttrs, RtmType, Rtmsg};
use netlink_bindings::traits::Pusher as _;
use netlink_bindings::utils::{find_attr, push_header};

use crate::kernel::netlink::Netlink;
use crate::network::mac::Mac;

/// Routing protocol number that identifies Rempart's routes.
const PROTOCOL: u8 = 0x52;

/// Address families.
const V4: u8 = 2;
const V6: u8 = 10;
/// The address family of VXLAN forwarding database entries.
const BRIDGE: u8 = 7;

const PERMANENT: u16 = NudState::Permanent as u16;
const PROXY: u8 = NtfFlags::Proxy as u8;
const OWN: u8 = NtfFlags::_Self as u8;
const UNREACHABLE: u8 = RtmType::Unreachable as u8;

/// The main routing table.
const MAIN: u8 = 254;
/// Scope of a route without a gateway.
const LINK: u8 = 253;
/// `RTNH_F_ONLINK`: the gateway is directly reachable on the device, regardless of other routes.
const ON_LINK: u32 = 4;
/// `RTA_VIA`: a gateway of the other IP version, given as family and address.
const VIA: u16 = 18;
/// `IFA_F_NODAD`: skips duplicate address detection.
const NO_DAD: u32 = 2;

/// The destinations of the default routes, for IPv4 and IPv6.
pub(crate) const DEFAULT_ROUTES: [IpNet; 2] = [
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 0),
];

/// The forwarding state of a namespace. Devices are identified by index.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ForwardingTables {
    pub(crate) addresses: BTreeSet<(u32, IpNet)>,
    pub(crate) neighbours: BTreeMap<(u32, IpAddr), Mac>,
    /// Forwarding database: the remote host for each tunnel device and MAC address.
    pub(crate) tunnels: BTreeMap<(u32, Mac), IpAddr>,
    pub(crate) routes: BTreeMap<IpNet, NextHop>,
    /// Proxy ARP and NDP entries: addresses that a device answers for although they are behind another device.
    pub(crate) proxies: BTreeSet<(u32, IpAddr)>,
}

/// The next hop of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum NextHop {
    /// No next hop: the sender gets an "unreachable" error.
    Unreachable,
    /// A neighbour on this device.
    Device(u32),
    /// The gateway with this address on this device. An IPv6 gateway can forward both IP versions.
    Router(u32, IpAddr),
}

impl NextHop {
    fn device(self) -> Option<u32> {
        match self {
            NextHop::Unreachable => None,
            NextHop::Device(device) | NextHop::Router(device, _) => Some(device),
        }
    }
}

impl ForwardingTables {
    /// Reads the kernel's tables, omitting entries that the kernel added itself.
    pub(crate) fn read(netlink: &mut Netlink) -> io::Result<ForwardingTables> {
        let mut tables = ForwardingTables::default();
        let question = rt_addr::Request::new().op_getaddr_dump(&Ifaddrmsg::new());
        netlink.dump(&question, |(header, attributes)| {
            let net = attributes.get_address().ok().and_then(|ip| IpNet::new(ip, header.ifa_prefixlen).ok());
            tables.addresses.extend(net.filter(is_assigned).map(|net| (header.ifa_index, net)));
        })?;
        for (family, flags) in [(0, 0), (0, PROXY), (BRIDGE, 0)] {
            let question = Ndmsg { ndm_family: family, ndm_flags: flags, ..Ndmsg::new() };
            let question = rt_neigh::Request::new().op_getneigh_dump(&question);
            netlink.dump(&question, |(header, attributes)| {
                let mac = attributes.get_lladdr().ok().and_then(|bytes| bytes.try_into().ok()).map(Mac);
                tables.add_neighbour(&header, attributes.get_dst().ok(), mac);
            })?;
        }
        for family in [V4, V6] {
            let question = Rtmsg { rtm_family: family, ..Rtmsg::new() };
            let question = rt_route::Request::new().op_getroute_dump(&question);
            netlink
                .dump(&question, |(header, attributes)| tables.routes.extend(route(&header, &attributes)))?;
        }
        Ok(tables)
    }

    /// Keeps only the entries of one device, and no proxy entries.
    pub(crate) fn only(mut self, device: u32) -> ForwardingTables {
        self.addresses.retain(|(at, _)| *at == device);
        self.neighbours.retain(|(at, _), _| *at == device);
        self.tunnels.retain(|(at, _), _| *at == device);
        self.routes.retain(|_, hop| hop.device() == Some(device));
        self.proxies.clear();
        self
    }

    /// Changes the kernel's tables from `old` to `self`. Adds entries before removing obsolete ones, so traffic is not interrupted.
    pub(crate) fn write(&self, old: &ForwardingTables, netlink: &mut Netlink) -> io::Result<()> {
        for (device, net) in self.addresses.difference(&old.addresses) {
            set_address(netlink, *device, *net, true)?;
        }
        for ((device, mac), host) in changed(&self.tunnels, &old.tunnels) {
            set_neighbour(netlink, &tunnel(*device), *host, Some(*mac), true)?;
        }
        for ((device, ip), mac) in changed(&self.neighbours, &old.neighbours) {
            set_neighbour(netlink, &neighbour(*device, *ip), *ip, Some(*mac), true)?;
        }
        for (destination, hop) in changed(&self.routes, &old.routes) {
            set_route(netlink, MAIN.into(), *destination, Some(*hop), true)?;
        }
        for (device, ip) in self.proxies.difference(&old.proxies) {
            set_neighbour(netlink, &proxy(*device, *ip), *ip, None, true)?;
        }
        for (device, ip) in old.proxies.difference(&self.proxies) {
            set_neighbour(netlink, &proxy(*device, *ip), *ip, None, false)?;
        }
        for (destination, hop) in removed_entries(&old.routes, &self.routes) {
            set_route(netlink, MAIN.into(), *destination, Some(*hop), false)?;
        }
        for ((device, ip), mac) in removed_entries(&old.neighbours, &self.neighbours) {
            set_neighbour(netlink, &neighbour(*device, *ip), *ip, Some(*mac), false)?;
        }
        for ((device, mac), host) in removed_entries(&old.tunnels, &self.tunnels) {
            set_neighbour(netlink, &tunnel(*device), *host, Some(*mac), false)?;
        }
        for (device, net) in old.addresses.difference(&self.addresses) {
            set_address(netlink, *device, *net, false)?;
        }
        Ok(())
    }

    fn add_neighbour(&mut self, header: &Ndmsg, ip: Option<IpAddr>, mac: Option<Mac>) {
        let device = header.ndm_ifindex.cast_unsigned();
        match (header.ndm_family, ip, mac) {
            (V4 | V6, Some(ip), _) if header.ndm_flags & PROXY != 0 => {
                self.proxies.insert((device, ip));
            }
            _ if header.ndm_state & PERMANENT == 0 => {}
            (BRIDGE, Some(host), Some(mac)) => {
                self.tunnels.insert((device, mac), host);
            }
            (V4 | V6, Some(ip), Some(mac)) => {
                self.neighbours.insert((device, ip), mac);
            }
            _ => {}
        }
    }
}

/// Returns the entries of `new` that are missing or different in `old`.
fn changed<'a, K: Ord, V: PartialEq>(
    new: &'a BTreeMap<K, V>,
    old: &'a BTreeMap<K, V>,
) -> impl Iterator<Item = (&'a K, &'a V)> {
    new.iter().filter(|(key, value)| old.get(*key) != Some(*value))
}

/// Returns the entries of `old` whose keys are not in `new`.
fn removed_entries<'a, K: Ord, V>(
    old: &'a BTreeMap<K, V>,
    new: &'a BTreeMap<K, V>,
) -> impl Iterator<Item = (&'a K, &'a V)> {
    old.iter().filter(|(key, _)| !new.contains_key(*key))
}

/// The IPv6 router address advertised to every guest.
pub(crate) const GATEWAY_V6: Ipv6Addr = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1);

/// Returns whether Rempart assigned an address, rather than the kernel.
fn is_assigned(net: &IpNet) -> bool {
    let autoconfigured =
        matches!(net.addr(), IpAddr::V6(ip) if ip.is_unicast_link_local() && ip != GATEWAY_V6);
    !net.addr().is_loopback() && !autoconfigured
}

pub(super) fn family(ip: IpAddr) -> u8 {
    if ip.is_ipv4() { V4 } else { V6 }
}

fn set_address(netlink: &mut Netlink, device: u32, net: IpNet, present: bool) -> io::Result<()> {
    let header = Ifaddrmsg {
        ifa_family: family(net.addr()),
        ifa_prefixlen: net.prefix_len(),
        ifa_index: device,
        ..Ifaddrmsg::new()
    };
    if present {
        let mut request = rt_addr::Request::new().set_create().set_replace().op_newaddr_do(&header);
        drop(request.encode().push_local(net.addr()).push_address(net.addr()).push_flags(NO_DAD));
        netlink.change(&request)
    } else {
        let mut request = rt_addr::Request::new().op_deladdr_do(&header);
        drop(request.encode().push_local(net.addr()).push_address(net.addr()));
        netlink.change(&request)
    }
}

fn neighbour(device: u32, ip: IpAddr) -> Ndmsg {
    Ndmsg { ndm_family: family(ip), ndm_ifindex: device.cast_signed(), ndm_state: PERMANENT, ..Ndmsg::new() }
}

fn tunnel(device: u32) -> Ndmsg {
    Ndmsg { ndm_family: BRIDGE, ndm_flags: OWN, ..neighbour(device, Ipv4Addr::UNSPECIFIED.into()) }
}

fn proxy(device: u32, ip: IpAddr) -> Ndmsg {
    Ndmsg { ndm_flags: PROXY, ndm_state: 0, ..neighbour(device, ip) }
}

fn set_neighbour(
    netlink: &mut Netlink,
    header: &Ndmsg,
    ip: IpAddr,
    mac: Option<Mac>,
    present: bool,
) -> io::Result<()> {
    let mac = mac.map(|mac| mac.0);
    if present {
        let mut request = rt_neigh::Request::new().set_create().set_replace().op_newneigh_do(header);
        let attributes = request.encode().push_dst(ip);
        drop(if let Some(mac) = mac { attributes.push_lladdr(&mac) } else { attributes });
        netlink.change(&request)
    } else {
        let mut request = rt_neigh::Request::new().op_delneigh_do(header);
        let attributes = request.encode().push_dst(ip);
        drop(if let Some(mac) = mac { attributes.push_lladdr(&mac) } else { attributes });
        netlink.change(&request)
    }
}

fn route(header: &Rtmsg, attributes: &IterableRouteAttrs<'_>) -> Option<(IpNet, NextHop)> {
    if header.rtm_protocol != PROTOCOL || header.rtm_table != MAIN {
        return None;
    }
    // A default route has no destination attribute.
    let unspecified =
        if header.rtm_family == V4 { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let destination = IpNet::new(attributes.get_dst().unwrap_or(unspecified), header.rtm_dst_len).ok()?;
    let via = || <[u8; 16]>::try_from(find_attr(attributes.get_buf(), VIA)?.get(2..)?).ok().map(IpAddr::from);
    let hop = match (header.rtm_type, attributes.get_gateway().ok().or_else(via)) {
        (UNREACHABLE, _) => NextHop::Unreachable,
        (_, Some(router)) => NextHop::Router(attributes.get_oif().ok()?, router),
        (_, None) => NextHop::Device(attributes.get_oif().ok()?),
    };
    Some((destination, hop))
}

/// Adds or deletes a route in a routing table. A deletion without a `hop` matches any.
pub(super) fn set_route(
    netlink: &mut Netlink,
    table: u32,
    destination: IpNet,
    hop: Option<NextHop>,
    present: bool,
) -> io::Result<()> {
    let header = Rtmsg {
        rtm_family: family(destination.addr()),
        rtm_dst_len: destination.prefix_len(),
        rtm_protocol: PROTOCOL,
        rtm_type: if hop == Some(NextHop::Unreachable) { UNREACHABLE } else { RtmType::Unicast as u8 },
        rtm_scope: if matches!(hop, Some(NextHop::Device(_))) { LINK } else { 0 },
        rtm_flags: if matches!(hop, Some(NextHop::Router(..))) { ON_LINK } else { 0 },
        ..Rtmsg::new()
    };
    if present {
        let mut request = rt_route::Request::new().set_create().set_replace().op_newroute_do(&header);
        encode_route(request.encode().push_table(table), destination, hop);
        netlink.change(&request)
    } else {
        let mut request = rt_route::Request::new().op_delroute_do(&header);
        encode_route(request.encode().push_table(table), destination, hop);
        netlink.change(&request)
    }
}

fn encode_route(request: rt_route::PushRouteAttrs<&mut Vec<u8>>, destination: IpNet, hop: Option<NextHop>) {
    let mut request = request.push_dst(destination.addr());
    let Some(hop) = hop else { return };
    if let Some(device) = hop.device() {
        request = request.push_oif(device);
    }
    match (destination, hop) {
        (IpNet::V4(_), NextHop::Router(_, IpAddr::V6(router))) => {
            let buffer = request.as_vec_mut();
            push_header(buffer, VIA, 18);
            buffer.extend(u16::from(V6).to_ne_bytes());
            buffer.extend(router.octets());
        }
        (_, NextHop::Router(_, router)) => drop(request.push_gateway(router)),
        _ => {}
    }
}
