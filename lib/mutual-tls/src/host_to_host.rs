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
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_stream::wrappers::ReceiverStream;

use crate::accept::accept_within;
use crate::tcp::configure_socket;
use crate::{AcceptedStream, Credentials, IdentityError};

/// Time that both ends allow for a handshake. It is long, because guests are often moved off a host when that is overloaded. A shorter
/// limit on the target would close a connection that the source takes for established.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for the TCP connection, which the kernels make however busy the agents are.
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
    let tcp = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
    configure_socket(&tcp)?;
    SockRef::from(&tcp).set_tcp_user_timeout(Some(STALL_TIMEOUT))?;
    timeout(HANDSHAKE_TIMEOUT, connector.connect(ServerName::from(address.ip()), tcp)).await?
}

/// Accepts the connections of other hosts, until the returned stream is dropped.
///
/// # Errors
/// When no TLS configuration can be built from the credentials.
pub fn accept(
    listener: TcpListener,
    credentials: &Credentials,
) -> Result<ReceiverStream<io::Result<AcceptedStream>>, IdentityError> {
    accept_within(HANDSHAKE_TIMEOUT, listener, credentials)
}

#[tokio::test]
async fn target_waits_for_the_handshake_of_an_overloaded_source() {
    use tokio_stream::StreamExt as _;

    let ca = crate::Ca::create("test").unwrap();
    let key = crate::Key::generate().unwrap();
    let certificate =
        ca.sign_own(&crate::Identity::Host("a".into()), &key, Duration::from_secs(3600)).unwrap();
    let credentials = Credentials::new(ca.certificate().clone(), certificate, &key).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut accepted = accept(listener, &credentials).unwrap();
    let slow = TcpStream::connect(address).await.unwrap();
    // Connections are accepted in order, so the target's timer for the first runs once the second is complete.
    let _prompt = connect(&credentials, address, &key.sha256()).await.unwrap();
    accepted.next().await.unwrap().unwrap();

    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(20)).await;
    tokio::time::resume();
    let connector = TlsConnector::from(Arc::new(credentials.client_of_host(&key.sha256()).unwrap()));
    let _late = connector.connect(ServerName::from(address.ip()), slow).await.unwrap();
    assert!(accepted.next().await.unwrap().unwrap().certificate().is_some());
}
