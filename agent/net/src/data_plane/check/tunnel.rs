//! Tests the tunnels and their MTU with pings through a temporary VXLAN, which pass the same firewalls and switches as guests' packets.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};

use ipnet::IpNet;
use rustix::net::sockopt;
use socket2::{Domain, Protocol, Socket, Type};

use super::{CheckFailure, CheckPeer, IsOver, probe, udp_socket};
use crate::data_plane::DataPlane;
use crate::encryption;
use crate::error::{Error, ErrorContext as _};
use crate::kernel::links::{self, LinkSettings, Tunnel, with_links};
use crate::kernel::namespace::{Namespace, in_namespace, sysctl};
use crate::kernel::tables::ForwardingTables;
use crate::network::mac::Mac;
use crate::network::reserved::TUNNEL;
use crate::routing::router;

/// A tunnel for probes, in a namespace of its own.
#[derive(Clone, Copy)]
pub(in crate::data_plane) struct TestTunnel {
    pub(in crate::data_plane) name: &'static str,
    /// The controllers allocate only VNIs from 4096 on to networks.
    pub(in crate::data_plane) vni: u32,
}

const CHECK: TestTunnel = TestTunnel { name: "check", vni: 4095 };
/// The sizes of further probes, which narrow down the limit of a path. They are a minimal packet, and common MTUs.
const SMALLER_SIZES: [u32; 6] = [200, 1350, 1400, 1420, 1450, 1500];
const ECHO_REQUEST: u8 = 128;
const ECHO_REPLY: u8 = 129;

impl DataPlane {
    pub(in crate::data_plane) fn test_namespace(&self, tunnel: TestTunnel) -> Namespace {
        Namespace::named(format!("{}-{}", self.host.name, tunnel.name), self.host.mounts_of)
    }

    /// Returns whether a tunnel can lead to the host with this address.
    pub(in crate::data_plane) fn is_peer(&self, address: IpAddr) -> bool {
        address.is_ipv4() == self.host.tunnel_address.is_ipv4() && address != self.host.tunnel_address
    }

    /// Creates or updates a tunnel to `hosts`, which answers their pings from then on.
    pub(in crate::data_plane) fn open_test_tunnel(
        &self,
        tunnel: TestTunnel,
        hosts: &BTreeSet<IpAddr>,
        mtu: u32,
        source_port: Option<u16>,
    ) -> Result<(), Error> {
        let (local, namespace) = (self.host.tunnel_address, self.test_namespace(tunnel));
        if !namespace.exists() {
            namespace.create()?;
        }
        self.tunnels.admit(tunnel.vni, &hosts.iter().copied().chain([local]).collect())?;
        self.ensure_vxlan(&namespace.path(), Tunnel { vni: tunnel.vni, local, source_port }, || Ok(()))?;
        in_namespace(&namespace.path(), || {
            connect(local, hosts, mtu).with_action(|| "connect a tunnel for probes".to_owned())
        })
    }

    /// Removes a tunnel, also that of an earlier process.
    pub(in crate::data_plane) fn close_test_tunnel(&self, tunnel: TestTunnel) -> Result<(), Error> {
        let namespace = self.test_namespace(tunnel);
        if !namespace.exists() {
            return Ok(());
        }
        // The kernel would delete the device with its namespace, but too late for the next check.
        in_namespace(&namespace.path(), || {
            with_links(|netlink, links| {
                links.get(TUNNEL).map_or(Ok(()), |link| links::delete(netlink, link.index))
            })
            .with_action(|| "delete a tunnel for probes".to_owned())
        })?;
        self.tunnels.admit(tunnel.vni, &BTreeSet::new())?;
        namespace.delete()
    }

    /// Removes the tunnel of a check, also that of an earlier process.
    ///
    /// # Errors
    /// When the kernel rejects a change.
    pub fn end_check(&self) -> Result<(), Error> {
        self.close_test_tunnel(CHECK)
    }

    pub(super) fn check_tunnels(
        &self,
        peers: &[CheckPeer],
        mtu: u32,
        is_over: IsOver<'_>,
    ) -> Result<Vec<CheckFailure>, Error> {
        let (local, action) = (self.host.tunnel_address, || "probe the tunnels".to_owned());
        let hosts = BTreeSet::from_iter(
            peers.iter().map(|peer| peer.tunnel_address).filter(|peer| self.is_peer(*peer)),
        );
        let port = encryption::port(self.active_generation());
        self.open_test_tunnel(CHECK, &hosts, mtu, None)?;
        in_namespace(&self.host.namespace, || {
            let _awaits_errors = discover_path_mtus(local, &hosts, port, mtu).with_action(action)?;
            let namespace = self.test_namespace(CHECK).path();
            let largest = in_namespace(&namespace, || ping(local, &hosts, mtu, is_over).with_action(action))?;
            let failure = |peer: &CheckPeer| {
                let address = peer.tunnel_address;
                let (test, message) = match (largest.get(&inner_address(address)), path_mtu(address, port).unwrap_or(mtu)) {
_ if !hosts.contains(&address) => ("tunnel", "The hosts need distinct tunnel addresses of one IP version. Correct tunnel-address in agent.toml.".to_owned()),
(None, _) => ("tunnel", format!("No packet returns through the tunnel. Check tunnel-address, and allow UDP port {port} in both directions.")),
(Some(_), path) if path < mtu => ("mtu", format!("The path has an MTU of {path} instead of {mtu}. {}", mtu_remedy(path))),
(Some(size), _) if *size < mtu => ("mtu", format!("Packets of {size} bytes pass, but those of {mtu} are lost. {}", mtu_remedy(*size))),
_ => return None,
};
                Some(CheckFailure::new(test, Some(peer), message))
            };
            Ok(peers.iter().filter_map(failure).collect())
        })
    }
}

fn mtu_remedy(working: u32) -> String {
    let alternative = if working < SMALLER_SIZES[1] {
        String::new()
    } else {
        format!(", or run `rempart net policy --underlay-mtu {working}`")
    };
    format!("Raise the MTU of the interfaces and switches{alternative}.")
}

pub(in crate::data_plane) fn inner_address(host: IpAddr) -> IpAddr {
    router(Mac::of_host(host))
}

/// Returns the size of the IP and UDP headers of a tunnel packet.
fn outer_headers(local: IpAddr) -> u32 {
    if local.is_ipv4() { 28 } else { 48 }
}

/// Sends each host a datagram that must not be fragmented, so that a router with a smaller MTU says so. It would silently fragment
/// tunnel packets. The kernel records the answers while the socket is open.
fn discover_path_mtus(local: IpAddr, hosts: &BTreeSet<IpAddr>, port: u16, mtu: u32) -> io::Result<UdpSocket> {
    let (socket, padding) =
        (UdpSocket::from(udp_socket(local)?), vec![0; (mtu - outer_headers(local)) as usize]);
    hosts.iter().for_each(|host| _ = socket.send_to(&padding, (*host, port)));
    Ok(socket)
}

fn path_mtu(host: IpAddr, port: u16) -> io::Result<u32> {
    let socket = udp_socket(host)?;
    socket.connect(&SocketAddr::new(host, port).into())?;
    Ok(if host.is_ipv4() { sockopt::ip_mtu(&socket) } else { sockopt::ipv6_mtu(&socket) }?)
}

/// Configures the tunnel device of the calling thread's namespace.
fn connect(local: IpAddr, hosts: &BTreeSet<IpAddr>, mtu: u32) -> io::Result<()> {
    with_links(|netlink, links| {
        let link = links.get(TUNNEL).ok_or(io::ErrorKind::NotFound)?;
        sysctl(&format!("ipv6/conf/{TUNNEL}/addr_gen_mode"), "1")?;
        links::configure(netlink, link, LinkSettings { mac: Some(Mac::of_host(local)), mtu, up: true })?;
        let mut tables = ForwardingTables::default();
        tables.addresses.insert((link.index, IpNet::new_assert(inner_address(local), 64)));
        for host in hosts {
            tables.tunnels.insert((link.index, Mac::of_host(*host)), *host);
            tables.neighbours.insert((link.index, inner_address(*host)), Mac::of_host(*host));
        }
        tables.write(&ForwardingTables::default(), netlink)
    })
}

/// Returns the size of the largest tunnel packet that each host has answered, by its inner address.
pub(in crate::data_plane) fn ping(
    local: IpAddr,
    hosts: &BTreeSet<IpAddr>,
    mtu: u32,
    is_over: IsOver<'_>,
) -> io::Result<BTreeMap<IpAddr, u32>> {
    let socket = Socket::new(Domain::IPV6, Type::RAW.nonblocking(), Some(Protocol::ICMPV6))?;
    socket.bind_device(Some(TUNNEL.as_bytes()))?;
    // The requests and replies of hundreds of peers arrive between two reads.
    sockopt::set_socket_recv_buffer_size_force(&socket, 32 << 20)?;
    // Inside the outer headers are those of VXLAN, Ethernet and IPv6.
    let (socket, headers) = (UdpSocket::from(socket), outer_headers(local) + 8 + 14 + 40);
    let (mut request, mut reply, mut largest) =
        (vec![0; mtu as usize], vec![0; mtu as usize], BTreeMap::new());
    request[0] = ECHO_REQUEST;
    probe(hosts.iter().copied().map(inner_address).collect(), is_over, |peer| {
        while let Ok((length, from)) = socket.recv_from(&mut reply) {
            if reply[0] == ECHO_REPLY {
                let known: &mut u32 = largest.entry(from.ip()).or_default();
                *known = (*known).max(u32::try_from(length).unwrap_or_default() + headers);
            }
        }
        // Large probes wait for the first answer, so that those to a dead host do not fill the socket's buffer.
        let untested = largest.get(peer).map_or(0..=SMALLER_SIZES[0], |known| known + 1..=mtu);
        for size in BTreeSet::from_iter(SMALLER_SIZES.into_iter().chain([mtu]))
            .into_iter()
            .rev()
            .filter(|size| untested.contains(size))
        {
            let _ = socket.send_to(&request[..(size - headers) as usize], (*peer, 0));
        }
        untested.is_empty()
    });
    Ok(largest)
}
