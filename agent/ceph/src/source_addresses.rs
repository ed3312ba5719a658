//! The addresses from which this host reaches Ceph's monitors at the moment.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, UdpSocket};

use procfs::FromReadSI as _;
use procfs::net::{TcpNetEntries, TcpState};

use crate::CephPool;

impl CephPool {
    /// Returns the source addresses of this host's routes and open connections to the monitors. Sends no packet.
    ///
    /// The connections reveal clients that started before a route changed.
    pub fn source_addresses(&self) -> BTreeSet<IpAddr> {
        let read = |name| {
            TcpNetEntries::from_file(format!("/proc/thread-self/net/{name}"), procfs::current_system_info())
        };
        let sockets =
            ["tcp", "tcp6"].into_iter().filter_map(|name| read(name).ok()).flat_map(|table| table.0);
        let connected = sockets.filter(|socket| {
            let peer =
                SocketAddr::new(socket.remote_address.ip().to_canonical(), socket.remote_address.port());
            socket.state == TcpState::Established && self.monitors.contains(&peer)
        });
        let sources = connected.map(|socket| socket.local_address.ip().to_canonical());
        sources.chain(self.monitors.iter().filter_map(route_source)).collect()
    }
}

fn route_source(monitor: &SocketAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if monitor.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect(monitor).and_then(|()| socket.local_addr()).ok().map(|own| own.ip())
}
