//! The TCP connections that this process has opened, as the kernel lists them.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use procfs::ProcError;
use procfs::net::TcpState;
use procfs::process::{FDTarget, Process};

/// Returns the remote addresses of this process's outbound connections, excluding those on this server.
pub(super) fn outbound_peers() -> io::Result<BTreeSet<SocketAddr>> {
    let opened = all_outbound_peers()?.into_iter().filter(|peer| !peer.ip().is_loopback());
    Ok(opened.collect())
}

fn all_outbound_peers() -> io::Result<BTreeSet<SocketAddr>> {
    let process = Process::myself().map_err(io::Error::other)?;
    // A descriptor that fails was closed since the listing.
    let descriptors = process.fd().map_err(io::Error::other)?.flatten();
    let own: BTreeSet<u64> = descriptors
        .filter_map(|descriptor| match descriptor.target {
            FDTarget::Socket(inode) => Some(inode),
            _ => None,
        })
        .collect();
    let mut sockets = process.tcp().map_err(io::Error::other)?;
    match process.tcp6() {
        // The kernel has no IPv6.
        Err(ProcError::NotFound(_)) => {}
        table => sockets.extend(table.map_err(io::Error::other)?),
    }
    sockets.retain(|socket| own.contains(&socket.inode));
    // A connection on a listening port is inbound.
    let listening = sockets.iter().filter(|socket| socket.state == TcpState::Listen);
    let served: BTreeSet<u16> = listening.map(|socket| socket.local_address.port()).collect();
    let opened = sockets.iter().filter(|socket| !served.contains(&socket.local_address.port()));
    let peers = opened.map(|socket| socket.remote_address);
    Ok(peers.map(|peer| SocketAddr::new(peer.ip().to_canonical(), peer.port())).collect())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn outbound_connections_are_listed_and_inbound_are_not() {
        for ip in ["127.0.0.1:0", "[::1]:0"] {
            let listener = TcpListener::bind(ip).unwrap();
            let at = listener.local_addr().unwrap();
            let client = TcpStream::connect(at).unwrap();
            let (served, _) = listener.accept().unwrap();

            let opened = all_outbound_peers().unwrap();
            assert!(opened.contains(&at), "{at} is missing in {opened:?}");
            assert!(
                !opened.contains(&client.local_addr().unwrap()),
                "an inbound connection is listed: {opened:?}"
            );
            drop(served);
        }
    }

    #[test]
    fn local_connections_are_excluded() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let at = listener.local_addr().unwrap();
        let _client = TcpStream::connect(at).unwrap();
        assert!(!outbound_peers().unwrap().contains(&at));
    }
}
