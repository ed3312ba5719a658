//! Serves DHCP, DHCPv6 and router advertisements to guests, on ordinary sockets in each network's namespace.
//!
//! Forwarding does not depend on this. While the agent is down, new guests get no address, and running guests are unaffected for
//! half a lease.

mod dns;
mod responders;

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};
use std::num::NonZeroU32;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::net::sockopt::{set_ipv6_multicast_hops, set_ipv6_multicast_loop, set_ipv6_unicast_hops};
use rustix::net::{AddressFamily, SocketType, ipproto, socket};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use uuid::Uuid;

use crate::error::{Error, ErrorContext as _};
use crate::kernel::links::with_links;
use crate::kernel::namespace::in_namespace;
use crate::network::Network;
use responders::{dhcp4, dhcp6, router};

/// All DHCPv6 servers on a link.
const ALL_DHCP_SERVERS: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 1, 2);
/// The all-nodes multicast address.
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);

/// Interval between router advertisements, a small fraction of the router lifetime.
const ADVERTISE_INTERVAL: Duration = Duration::from_secs(600);

/// Size of the receive buffers. Longer requests are truncated, which makes them invalid.
const MAX_PACKET_BYTES: usize = 1500;

/// Protocol of a raw socket whose packets include their IP header.
const IPPROTO_RAW: i32 = 255;

/// The DHCP and DNS servers of all networks on this host.
#[derive(Debug, Clone)]
pub(crate) struct AddressServers {
    runtime: Handle,
    servers: Arc<Mutex<HashMap<Uuid, NetworkServer>>>,
    dhcp_clients: DhcpClients,
}

/// NICs whose guests have sent a DHCP or DHCPv6 request.
type DhcpClients = Arc<Mutex<HashSet<Uuid>>>;

/// The server tasks of one network. Dropping this value aborts them.
#[derive(Debug)]
struct NetworkServer {
    state_tx: watch::Sender<ResponderState>,
    tasks: [AbortHandle; 2],
    /// Memberships in the DHCPv6 servers' group, by tap index and NIC.
    ///
    /// Each has a socket of its own, which leaves the group when it is closed. One socket holds only a few hundred (`optmem_max`).
    memberships: HashMap<(u32, Uuid), Socket>,
}

impl NetworkServer {
    /// Joins the group on new taps and leaves it on those that are gone. Runs in the network's namespace.
    fn join(&mut self, taps: &BTreeMap<u32, Uuid>) -> io::Result<()> {
        self.memberships.retain(|(tap, nic), _| taps.get(tap) == Some(nic));
        for (tap, nic) in taps {
            let Entry::Vacant(membership) = self.memberships.entry((*tap, *nic)) else { continue };
            let socket = Socket::new(Domain::IPV6, Type::DGRAM, None)?;
            match socket.join_multicast_v6(&ALL_DHCP_SERVERS, *tap) {
                Ok(()) => _ = membership.insert(socket),
                // The guest has stopped since the taps were listed.
                Err(error) if Errno::from_io_error(&error) == Some(Errno::NODEV) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Drop for NetworkServer {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

/// The state that responses are built from.
#[derive(Debug, Clone)]
pub(crate) struct ResponderState {
    pub(crate) network: Network,
    /// NICs by the index of their taps.
    taps: BTreeMap<u32, Uuid>,
    /// The address that leads to the upstream DNS resolver, if one is configured.
    pub(crate) resolver: Option<IpAddr>,
}

impl ResponderState {
    /// Returns the taps that get router advertisements. A NIC without an IPv6 address must not attract the guest's IPv6 packets.
    fn ipv6_taps(&self) -> BTreeMap<u32, Uuid> {
        let nics = self.network.nics.iter().filter(|nic| nic.addresses.iter().any(IpAddr::is_ipv6));
        let nics: HashSet<Uuid> = nics.map(|nic| nic.uid).collect();
        self.taps.iter().filter(|(_, nic)| nics.contains(nic)).map(|(tap, nic)| (*tap, *nic)).collect()
    }
}

impl AddressServers {
    pub(crate) fn new(runtime: Handle) -> AddressServers {
        AddressServers { runtime, servers: Arc::default(), dhcp_clients: Arc::default() }
    }

    /// Starts or updates the servers of `network`, whose namespace is at `path`.
    pub(crate) fn serve(
        &self,
        network: &Network,
        path: &Path,
        resolver: Option<IpAddr>,
    ) -> Result<(), Error> {
        let action = || format!("start the DHCP server in network {}", network.uid);
        let taps = in_namespace(path, || {
            let index = |nic: &crate::network::LocalNic,
                         links: &BTreeMap<String, crate::kernel::links::Link>| {
                links.get(&nic.tap()).map(|link| (link.index, nic.uid))
            };
            with_links(|_, links| Ok(network.nics.iter().filter_map(|nic| index(nic, links)).collect()))
                .with_action(action)
        })?;
        let known = ResponderState { network: network.clone(), taps, resolver };
        let mut servers = self.servers.lock();
        servers.retain(|_, server| !server.state_tx.is_closed());
        let server = match servers.entry(network.uid) {
            Entry::Occupied(server) => server.into_mut(),
            Entry::Vacant(slot) => {
                slot.insert(in_namespace(path, || self.start(known.clone()).with_action(action))?)
            }
        };
        let action = || format!("join the DHCPv6 multicast group in network {}", network.uid);
        let joined = in_namespace(path, || server.join(&known.taps).with_action(action));
        // DHCPv4 and DNS work without the group.
        server.state_tx.send_replace(known);
        joined
    }

    /// Starts the servers of the calling thread's network namespace.
    fn start(&self, known: ResponderState) -> io::Result<NetworkServer> {
        let _runtime = self.runtime.enter();
        let (addresses, names) = (ResponderSockets::open()?.into_tokio()?, dns::DnsServer::open()?);
        let (state_tx, state_rx) = watch::channel(known);
        let names = self.runtime.spawn(names.serve(state_rx.clone())).abort_handle();
        let addresses =
            self.runtime.spawn(addresses.serve(state_rx, self.dhcp_clients.clone())).abort_handle();
        Ok(NetworkServer { state_tx, tasks: [addresses, names], memberships: HashMap::new() })
    }

    /// Returns whether a NIC's guest has requested its addresses since [`AddressServers::forget`].
    pub(crate) fn has_dhcp_request(&self, nic: Uuid) -> bool {
        self.dhcp_clients.lock().contains(&nic)
    }

    /// Resets the state of a NIC whose guest is starting.
    pub(crate) fn forget(&self, nic: Uuid) {
        self.dhcp_clients.lock().remove(&nic);
        // Its new tap may have the index of the old one.
        for server in self.servers.lock().values_mut() {
            server.memberships.retain(|(_, member), _| *member != nic);
        }
    }

    pub(crate) fn shut_down(&self, network: Uuid) {
        self.servers.lock().remove(&network);
    }
}

struct ResponderSockets<S> {
    dhcp4: S,
    /// A raw socket, which only sends.
    dhcp4_replies: Socket,
    dhcp6: S,
    /// ICMPv6.
    router: S,
}

impl ResponderSockets<UdpSocket> {
    /// Opens the sockets in the calling thread's network namespace.
    fn open() -> io::Result<Self> {
        let icmp = socket(AddressFamily::INET6, SocketType::RAW, Some(ipproto::ICMPV6))?;
        // Guests accept neighbour discovery messages only with hop limit 255, which proves that no router forwarded them.
        set_ipv6_unicast_hops(&icmp, Some(255))?;
        set_ipv6_multicast_hops(&icmp, 255)?;
        // Otherwise the socket would receive its own advertisements as if a guest had sent them.
        set_ipv6_multicast_loop(&icmp, false)?;
        let dhcp4_replies = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::from(IPPROTO_RAW)))?;
        dhcp4_replies.set_broadcast(true)?;
        dhcp4_replies.set_nonblocking(true)?;
        Ok(ResponderSockets {
            dhcp4_replies,
            dhcp4: UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 67))?,
            dhcp6: UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 547))?,
            router: UdpSocket::from(icmp),
        })
    }

    fn into_tokio(self) -> io::Result<ResponderSockets<tokio::net::UdpSocket>> {
        Ok(ResponderSockets {
            dhcp4: into_tokio(self.dhcp4)?,
            dhcp4_replies: self.dhcp4_replies,
            dhcp6: into_tokio(self.dhcp6)?,
            router: into_tokio(self.router)?,
        })
    }
}

impl ResponderSockets<tokio::net::UdpSocket> {
    async fn serve(self, mut state_rx: watch::Receiver<ResponderState>, dhcp_clients: DhcpClients) {
        let note = |nic| _ = dhcp_clients.lock().insert(nic);
        let mut known = state_rx.borrow().clone();
        let mut advertise = tokio::time::interval(ADVERTISE_INTERVAL);
        let (mut dhcp4, mut dhcp6, mut icmp) =
            ([0; MAX_PACKET_BYTES], [0; MAX_PACKET_BYTES], [0; MAX_PACKET_BYTES]);
        let mut ipv6_taps = BTreeMap::new();
        loop {
            tokio::select! {
                changed = state_rx.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    known = state_rx.borrow_and_update().clone();
                    let before = std::mem::replace(&mut ipv6_taps, known.ipv6_taps());
                    for (tap, nic) in &ipv6_taps {
                        if before.get(tap) != Some(nic) {
                            self.advertise(&known, *tap).await;
                        }
                    }
                }
                _ = advertise.tick() => {
                    for tap in ipv6_taps.keys() {
                        self.advertise(&known, *tap).await;
                    }
                }
                Ok((length, _)) = self.dhcp4.recv_from(&mut dhcp4) => {
                    if let Some((nic, address, answer)) = dhcp4::respond(&known.network, &dhcp4[..length]) {
                        note(nic);
                        log_send_error(self.reply(&known, nic, address, &answer));
                    }
                }
                Ok((length, from)) = self.dhcp6.recv_from(&mut dhcp6) => {
                    let nic = tap(from).and_then(|tap| known.taps.get(&tap));
                    let nic = nic.and_then(|uid| known.network.nics.iter().find(|nic| nic.uid == *uid));
                    if let Some((nic, answer)) = nic.and_then(|nic| Some((nic, dhcp6::respond(nic, &dhcp6[..length])?))) {
                        note(nic.uid);
                        log_send_error(self.dhcp6.send_to(&answer, from).await);
                    }
                }
                Ok((length, from)) = self.router.recv_from(&mut icmp) => {
                    if let (Some(tap), Some(&router::SOLICITATION)) = (tap(from), icmp[..length].first())
                        && ipv6_taps.contains_key(&tap)
                    {
                        self.advertise(&known, tap).await;
                    }
                }
            }
        }
    }

    /// Sends a DHCP reply on the tap of `nic`.
    fn reply(
        &self,
        known: &ResponderState,
        nic: Uuid,
        destination: Ipv4Addr,
        reply: &[u8],
    ) -> io::Result<usize> {
        let tap = known.taps.iter().find(|(_, owner)| **owner == nic).ok_or(io::ErrorKind::NotFound)?;
        self.dhcp4_replies.bind_device_by_index_v4(NonZeroU32::new(*tap.0))?;
        let address = SocketAddr::from((destination, 0));
        self.dhcp4_replies.send_to(&dhcp4::packet(destination, reply), &address.into())
    }

    async fn advertise(&self, known: &ResponderState, tap: u32) {
        let all_nodes = SocketAddrV6::new(ALL_NODES, 0, 0, tap);
        log_send_error(self.router.send_to(&router::advertisement(known.network.mtu), all_nodes).await);
    }
}

/// Registers `socket` with the current Tokio runtime.
pub(crate) fn into_tokio(socket: UdpSocket) -> io::Result<tokio::net::UdpSocket> {
    socket.set_nonblocking(true)?;
    tokio::net::UdpSocket::from_std(socket)
}

/// Returns the index of the device on which a link-local packet arrived.
fn tap(from: SocketAddr) -> Option<u32> {
    if let SocketAddr::V6(from) = from { Some(from.scope_id()) } else { None }
}

/// Logs a failed send. Guests retry, so it is not an error of the network.
fn log_send_error(result: io::Result<usize>) {
    if let Err(error) = result {
        tracing::debug!(%error, "failed to send a DHCP reply or router advertisement");
    }
}
