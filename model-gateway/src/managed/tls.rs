//! The endpoint's certificate, which can be renewed while connections are open.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use rempart_api::inference::PrivateKey;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The addresses that the host has in every tenant network. No guest can send from them.
const HOST_ADDRESSES: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(169, 254, 0, 1)),
    IpAddr::V6(Ipv6Addr::new(0xfd72, 0x656d, 0x7061, 0x7274, 1, 0, 0, 1)),
];

/// A certificate chain and its key, in PEM format.
type Credentials = (String, PrivateKey);

/// The current certificate, if any. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Tls(watch::Sender<Option<(Credentials, TlsAcceptor)>>);

impl Tls {
    pub(super) fn replace(&self, credentials: Option<Credentials>) -> anyhow::Result<()> {
        if self.0.borrow().as_ref().map(|(current, _)| current) != credentials.as_ref() {
            let acceptor = credentials.as_ref().map(acceptor).transpose()?;
            self.0.send_replace(credentials.zip(acceptor));
        }
        Ok(())
    }

    pub(super) async fn accept(self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let acceptor = self.0.borrow().as_ref().map(|(_, acceptor)| acceptor.clone());
        acceptor.ok_or_else(|| io::Error::other("the endpoint has no certificate"))?.accept(stream).await
    }
}

fn acceptor((chain, key): &Credentials) -> anyhow::Result<TlsAcceptor> {
    let chain = CertificateDer::pem_slice_iter(chain.as_bytes()).collect::<Result<_, _>>()?;
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(key.0.as_bytes())?)?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// Refuses a connection without TLS to an endpoint that has a certificate, as its security group does too. Only the host is exempt:
/// it relays the web console's chat, which is encrypted up to there.
pub(super) fn admit_plain(stream: TcpStream, has_certificate: bool) -> io::Result<TcpStream> {
    match has_certificate && !HOST_ADDRESSES.contains(&stream.peer_addr()?.ip().to_canonical()) {
        true => Err(io::Error::other("the endpoint serves only HTTPS")),
        false => Ok(stream),
    }
}
