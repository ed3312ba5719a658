//! Network devices of a namespace.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;

use netlink_bindings::rt_link::{IfinfoFlags, Ifinfomsg, IterableLinkAttrs, OpNewlinkDo, Request};
use netlink_bindings::traits::Pusher as _;
use netlink_bindings::utils::{finalize_nested_header, find_attr, push_header, push_nested_header};

use crate::kernel::netlink::Netlink;
use crate::network::mac::Mac;

/// A NIC's counters since its guest started, from the guest's point of view.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Traffic {
    pub sent_packets: u64,
    pub sent_bytes: u64,
    pub received_packets: u64,
    pub received_bytes: u64,
    /// Inbound packets dropped because the guest did not read them in time. Not included in `received_packets`.
    pub missed_packets: u64,
    /// Sent packets that were dropped for a spoofed source address. Counted since the network's ruleset was created.
    pub spoofed_packets: u64,
    /// Packets that would have opened a connection beyond the NIC's limit, in either direction. Counted like `spoofed_packets`.
    pub over_limit_packets: u64,
}

/// The IANA-assigned VXLAN port.
pub(crate) const VXLAN_PORT: u16 = 4789;

const UP: u32 = IfinfoFlags::Up as u32;

/// Attributes that the library does not name: `IFLA_INFO_DATA`, and VXLAN's VNI, local address (one per IP version), learning flag,
/// port and range of source ports.
const DATA: u16 = 2;
const VNI: u16 = 1;
const LOCAL: u16 = 4;
const LOCAL_V6: u16 = 17;
const LEARNING: u16 = 7;
const PORT: u16 = 15;
const SOURCE_PORTS: u16 = 10;

/// The attribute that describes the peer of a veth device.
const PEER: u16 = 1;

/// A network device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) index: u32,
    pub(crate) settings: LinkSettings,
    /// Free-form text stored with the device (`ifalias`).
    pub(crate) alias: String,
    /// Counters from the point of view of the device's other end.
    pub(crate) traffic: Traffic,
    pub(crate) tunnel: Option<Tunnel>,
    /// Whether software provides the device, as it does for VLANs, bridges and veth pairs.
    pub(crate) is_virtual: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LinkSettings {
    pub(crate) mac: Option<Mac>,
    pub(crate) mtu: u32,
    pub(crate) up: bool,
}

/// Parameters of a VXLAN device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tunnel {
    pub(crate) vni: u32,
    pub(crate) local: IpAddr,
    /// Limits the source ports of its packets to this one and the next. By default, they are all ephemeral ports.
    pub(crate) source_port: Option<u16>,
}

/// Calls `work` with the devices of the calling thread's namespace.
pub(crate) fn with_links<T>(
    work: impl FnOnce(&mut Netlink, &BTreeMap<String, Link>) -> io::Result<T>,
) -> io::Result<T> {
    let mut netlink = Netlink::default();
    let mut links = BTreeMap::new();
    let question = Request::new().op_getlink_dump(&Ifinfomsg::new());
    netlink.dump(&question, |(header, attributes)| links.extend(link(&header, &attributes)))?;
    work(&mut netlink, &links)
}

fn link(header: &Ifinfomsg, attributes: &IterableLinkAttrs<'_>) -> Option<(String, Link)> {
    let mac = attributes.get_address().ok().and_then(|bytes| bytes.try_into().ok()).map(Mac);
    let settings = LinkSettings { mac, mtu: attributes.get_mtu().ok()?, up: header.ifi_flags & UP != 0 };
    let tunnel = attributes.get_linkinfo().ok().filter(|info| info.get_kind() == Ok(c"vxlan"));
    let tunnel = tunnel.and_then(|info| {
        let data = find_attr(info.get_buf(), DATA)?;
        let vni = u32::from_ne_bytes(find_attr(data, VNI)?.try_into().ok()?);
        let v4 = find_attr(data, LOCAL).and_then(|bytes| <[u8; 4]>::try_from(bytes).ok());
        let v6 = || <[u8; 16]>::try_from(find_attr(data, LOCAL_V6)?).ok();
        let first_port =
            find_attr(data, SOURCE_PORTS).and_then(<[u8]>::first_chunk).copied().map(u16::from_be_bytes);
        let source_port = first_port.filter(|port| *port != 0);
        Some(Tunnel { vni, local: v4.map(IpAddr::from).or_else(|| v6().map(IpAddr::from))?, source_port })
    });
    let name = attributes.get_ifname().ok()?.to_str().ok()?.to_owned();
    let alias = attributes.get_ifalias().unwrap_or_default().to_string_lossy().into_owned();
    let counted = attributes.get_stats64().unwrap_or_default();
    let traffic = Traffic {
        sent_packets: counted.rx_packets,
        sent_bytes: counted.rx_bytes,
        received_packets: counted.tx_packets,
        received_bytes: counted.tx_bytes,
        missed_packets: counted.tx_dropped,
        ..Traffic::default()
    };
    let index = u32::try_from(header.ifi_index).ok()?;
    let is_virtual = attributes.get_linkinfo().is_ok_and(|info| info.get_kind().is_ok());
    Some((name, Link { index, settings, alias, traffic, tunnel, is_virtual }))
}

/// Creates a VXLAN device in `namespace`. Its encapsulated packets originate in the namespace of `netlink`, because a VXLAN socket
/// stays in the namespace from which the device was created.
pub(crate) fn add_tunnel(
    netlink: &mut Netlink,
    name: &str,
    tunnel: Tunnel,
    namespace: &File,
) -> io::Result<()> {
    let mut request = Request::new().set_create().set_excl().op_newlink_do(&Ifinfomsg::new());
    let request_of =
        request.encode().push_ifname_bytes(name.as_bytes()).push_net_ns_fd(descriptor(namespace));
    let mut info = request_of.nested_linkinfo().push_kind(c"vxlan");
    let buffer = info.as_vec_mut();
    let data = push_nested_header(buffer, DATA);
    let local = match tunnel.local {
        IpAddr::V4(local) => (LOCAL, local.octets().to_vec()),
        IpAddr::V6(local) => (LOCAL_V6, local.octets().to_vec()),
    };
    // An empty range stands for the default. Kernels differ in whether a range includes its end.
    let source_ports = tunnel.source_port.map_or([0, 0], |port| [port, port + 1]).map(u16::to_be_bytes);
    let settings: [(u16, &[u8]); 5] = [
        (VNI, &tunnel.vni.to_ne_bytes()),
        (local.0, &local.1),
        (LEARNING, &[0]),
        (SOURCE_PORTS, source_ports.as_flattened()),
        (PORT, &VXLAN_PORT.to_be_bytes()),
    ];
    for (kind, value) in settings {
        push_header(buffer, kind, u16::try_from(value.len()).unwrap_or_default());
        buffer.extend(value);
    }
    finalize_nested_header(buffer, data);
    drop(info);
    netlink.change(&request)
}

/// Creates a veth pair: the first device in the namespace of `netlink`, the second in `namespace`.
pub(crate) fn add_pair(
    netlink: &mut Netlink,
    names: [&str; 2],
    macs: [Mac; 2],
    namespace: &File,
) -> io::Result<()> {
    let mut request = Request::new().set_create().set_excl().op_newlink_do(&Ifinfomsg::new());
    let first = request.encode().push_ifname_bytes(names[0].as_bytes()).push_address(&macs[0].0);
    let mut info = first.nested_linkinfo().push_kind(c"veth");
    let buffer = info.as_vec_mut();
    let data = push_nested_header(buffer, DATA);
    let peer = push_nested_header(buffer, PEER);
    let second = OpNewlinkDo::encode_request(buffer, &Ifinfomsg::new());
    drop(
        second
            .push_ifname_bytes(names[1].as_bytes())
            .push_address(&macs[1].0)
            .push_net_ns_fd(descriptor(namespace)),
    );
    finalize_nested_header(buffer, peer);
    finalize_nested_header(buffer, data);
    drop(info);
    netlink.change(&request)
}

/// Creates an `ifb` device, which queues packets redirected from another device, and brings it up.
pub(crate) fn add_shaper(netlink: &mut Netlink, name: &str) -> io::Result<()> {
    let up = Ifinfomsg { ifi_flags: UP, ifi_change: UP, ..Ifinfomsg::new() };
    let mut request = Request::new().set_create().set_excl().op_newlink_do(&up);
    drop(request.encode().push_ifname_bytes(name.as_bytes()).nested_linkinfo().push_kind(c"ifb"));
    netlink.change(&request)
}

pub(crate) fn set_alias(netlink: &mut Netlink, index: u32, alias: &str) -> io::Result<()> {
    let mut request = Request::new().op_newlink_do(&link_header(index));
    drop(request.encode().push_ifalias_bytes(alias.as_bytes()));
    netlink.change(&request)
}

/// Moves a device into `namespace`, which takes it down.
pub(crate) fn move_to_namespace(netlink: &mut Netlink, index: u32, namespace: &File) -> io::Result<()> {
    let mut request = Request::new().op_newlink_do(&link_header(index));
    drop(request.encode().push_net_ns_fd(descriptor(namespace)));
    netlink.change(&request)
}

/// Applies the settings that differ. Changing the MAC address flushes the device's neighbour entries, so call this before adding
/// them.
pub(crate) fn configure(netlink: &mut Netlink, link: &Link, wanted: LinkSettings) -> io::Result<()> {
    let mac = wanted.mac.filter(|mac| Some(*mac) != link.settings.mac);
    if mac.is_none() && (wanted.mtu, wanted.up) == (link.settings.mtu, link.settings.up) {
        return Ok(());
    }
    let flags = if wanted.up { UP } else { 0 };
    let mut request = Request::new().op_newlink_do(&Ifinfomsg {
        ifi_flags: flags,
        ifi_change: UP,
        ..link_header(link.index)
    });
    let settings = request.encode().push_mtu(wanted.mtu);
    if let Some(mac) = mac {
        drop(settings.push_address(&mac.0));
    } else {
        drop(settings);
    }
    netlink.change(&request)
}

pub(crate) fn delete(netlink: &mut Netlink, index: u32) -> io::Result<()> {
    netlink.change(&Request::new().op_dellink_do(&link_header(index)))
}

fn link_header(index: u32) -> Ifinfomsg {
    // Interface indexes are positive signed integers.
    Ifinfomsg { ifi_index: index.cast_signed(), ..Ifinfomsg::new() }
}

fn descriptor(namespace: &File) -> u32 {
    namespace.as_raw_fd().cast_unsigned()
}
