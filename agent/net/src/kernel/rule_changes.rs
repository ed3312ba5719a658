//! Notices changes of the nftables ruleset, whichever program makes them.

use std::io;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net::netlink::{self, SocketAddrNetlink};
use rustix::net::{AddressFamily, SocketFlags, SocketType};
use tokio::net::UnixDatagram;

/// The mask of the multicast group `NFNLGRP_NFTABLES`.
const NFTABLES_GROUP: u32 = 1 << 6;

/// A subscription to the changes of one namespace's ruleset.
#[derive(Debug)]
pub struct RuleChanges(UnixDatagram);

/// Opens the socket of a subscription in the calling thread's namespace.
pub(crate) fn subscribe() -> io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket =
        rustix::net::socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, Some(netlink::NETFILTER))?;
    rustix::net::bind(&socket, &SocketAddrNetlink::new(0, NFTABLES_GROUP))?;
    Ok(socket)
}

impl RuleChanges {
    pub(crate) fn new(socket: OwnedFd) -> io::Result<RuleChanges> {
        // Receiving works alike for all datagram sockets, and tokio has no type for netlink.
        UnixDatagram::from_std(socket.into()).map(RuleChanges)
    }

    /// Waits until the ruleset has changed since the last call.
    ///
    /// # Errors
    /// When the socket cannot be read.
    pub async fn next(&self) -> io::Result<()> {
        // A read discards whatever part of a message does not fit.
        match self.0.recv(&mut [0]).await {
            // An overflow only means that there were many changes.
            Err(error) if Errno::from_io_error(&error) != Some(Errno::NOBUFS) => return Err(error),
            _ => {}
        }
        while self.0.try_recv(&mut [0]).is_ok() {}
        Ok(())
    }
}
