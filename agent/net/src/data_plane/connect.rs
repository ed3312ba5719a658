//! Connections from this host into a network, for callers that the controllers have authorised to reach a guest.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use socket2::{Domain, Socket, Type};

use crate::data_plane::DataPlane;
use crate::error::{Error, ErrorContext as _};
use crate::kernel::namespace::in_namespace;
use crate::network::Network;
use crate::network::reserved::{HOST, HOST_V6};

impl DataPlane {
    /// Connects to a guest, bypassing security groups. The caller must have authorised the user.
    ///
    /// # Errors
    /// When the guest refuses the connection or does not respond within `patience`.
    pub fn connect(
        &self,
        network: &Network,
        guest: SocketAddr,
        timeout: Duration,
    ) -> Result<TcpStream, Error> {
        let connect = || TcpStream::connect_timeout(&guest, timeout);
        in_namespace(&self.path(network.uid), || connect().with_action(|| format!("connect to {guest}")))
    }

    /// Like [`DataPlane::connect`], from the host's own address in the network, by which the guest can recognise its host. The kernel
    /// would otherwise choose a router address, which another guest may get later.
    ///
    /// # Errors
    /// As for [`DataPlane::connect`].
    pub fn connect_as_host(
        &self,
        network: &Network,
        guest: SocketAddr,
        timeout: Duration,
    ) -> Result<TcpStream, Error> {
        let source = SocketAddr::new(if guest.is_ipv4() { HOST.into() } else { HOST_V6.into() }, 0);
        let connect = || {
            let socket = Socket::new(Domain::for_address(guest), Type::STREAM, None)?;
            socket.bind(&source.into())?;
            socket.connect_timeout(&guest.into(), timeout).map(|()| socket.into())
        };
        in_namespace(&self.path(network.uid), || connect().with_action(|| format!("connect to {guest}")))
    }
}
