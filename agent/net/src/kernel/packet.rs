//! The destination of frames that are sent on a packet socket.

use rustix::net::AddressFamily;
use rustix::net::addr::{SocketAddrArg, SocketAddrLen, SocketAddrOpaque};

/// The broadcast address of a device, as a `sockaddr_ll` for ARP.
pub(crate) struct BroadcastAddress([u8; 20]);

impl BroadcastAddress {
    pub(crate) fn on(index: u32) -> BroadcastAddress {
        let mut address = [0; 20];
        address[..2].copy_from_slice(&AddressFamily::PACKET.as_raw().to_ne_bytes());
        // EtherType of ARP.
        address[2..4].copy_from_slice(&[8, 6]);
        address[4..8].copy_from_slice(&index.to_ne_bytes());
        address[11] = 6;
        address[12..18].copy_from_slice(&[0xff; 6]);
        BroadcastAddress(address)
    }
}

// SAFETY: the pointer is to all bytes of a `sockaddr_ll`, which live as long as the call.
#[allow(unsafe_code)]
unsafe impl SocketAddrArg for BroadcastAddress {
    unsafe fn with_sockaddr<R>(&self, f: impl FnOnce(*const SocketAddrOpaque, SocketAddrLen) -> R) -> R {
        f(self.0.as_ptr().cast(), 20)
    }
}
