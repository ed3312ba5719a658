//! The addresses from which this host reaches Ceph's monitors at the moment.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, UdpSocket};

use crate::CephPool;

/// The state of an established connection in the kernel's TCP tables.
const ESTABLISHED: &str = "01";

impl CephPool {
    /// Returns the source addresses of this host's routes and open connections to the monitors. Sends no packet.
    ///
    /// The connections reveal clients that started before a route changed.
    pub fn source_addresses(&self) -> BTreeSet<IpAddr> {
        let tables =
            ["tcp", "tcp6"].map(|name| std::fs::read_to_string(format!("/proc/thread-self/net/{name}")));
        let connections = tables.iter().flatten().flat_map(|table| table.lines()).filter_map(connection);
        let connected = connections.filter(|(_, remote)| self.monitors.contains(remote));
        connected.map(|(local, _)| local.ip()).chain(self.monitors.iter().filter_map(route_source)).collect()
    }
}

fn route_source(monitor: &SocketAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if monitor.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect(monitor).and_then(|()| socket.local_addr()).ok().map(|own| own.ip())
}

/// Returns the local and remote end of an established connection in a TCP table.
fn connection(line: &str) -> Option<(SocketAddr, SocketAddr)> {
    let mut fields = line.split_whitespace().skip(1);
    let (local, remote) = (endpoint(fields.next()?)?, endpoint(fields.next()?)?);
    (fields.next()? == ESTABLISHED).then_some((local, remote))
}

/// Parses `ADDRESS:PORT` in hexadecimal. The kernel prints the address as 32-bit words in its own byte order.
fn endpoint(text: &str) -> Option<SocketAddr> {
    let (address, port) = text.split_once(':')?;
    let word = |start: usize| u32::from_str_radix(address.get(start..start + 8)?, 16).ok();
    let bytes: Vec<u8> = (0..).step_by(8).map_while(word).flat_map(u32::to_ne_bytes).collect();
    let address = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(ipv4) => IpAddr::from(ipv4),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(SocketAddr::new(address.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[test]
fn established_connections_of_both_ip_versions_are_read() {
    let read = |line| connection(line).map(|(local, remote)| format!("{local} {remote}"));
    assert_eq!(read("3: 010200C0:8000 640200C0:0CE4 01 0").unwrap(), "192.0.2.1:32768 192.0.2.100:3300");
    assert_eq!(
        read("4: 000000FD000000000000000001000000:8000 000000FD000000000000000002000000:0CE4 01").unwrap(),
        "[fd00::1]:32768 [fd00::2]:3300"
    );
    assert_eq!(read("3: 010200C0:8000 640200C0:0CE4 06 0"), None);
    assert_eq!(read("sl local_address rem_address st"), None);
}
