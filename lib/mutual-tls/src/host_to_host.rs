//! Connections from one host to another, for migrations.
//!
//! The controllers name the peer's public key, and both ends accept that key alone. The pin is stricter than a chain to the CA, and
//! works with host certificates, which are not issued for servers.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::Credentials;
use crate::tcp::configure_socket;

/// Timeout for connecting, including the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which sent data may stay unacknowledged. It exceeds that of other connections, because the peer writes to a disk.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Connects to the host that holds the key with the digest `key_sha256`.
///
/// # Errors
/// If the address is unreachable, or another party answers there.
pub async fn connect(
    credentials: &Credentials,
    address: SocketAddr,
    key_sha256: &str,
) -> io::Result<TlsStream<TcpStream>> {
    let connector =
        TlsConnector::from(Arc::new(credentials.client_of_host(key_sha256).map_err(io::Error::other)?));
    let connecting = async {
        let tcp = TcpStream::connect(address).await?;
        configure_socket(&tcp)?;
        SockRef::from(&tcp).set_tcp_user_timeout(Some(STALL_TIMEOUT))?;
        connector.connect(ServerName::from(address.ip()), tcp).await
    };
    tokio::time::timeout(CONNECT_TIMEOUT, connecting).await?
}
