//! The TLS handshake of a health check. It verifies a member's certificate only if the proxy does.

use std::io;
use std::sync::Arc;

use rempart_tls_verifier::Verifier;
use rustls::client::Resumption;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::network::{HttpCheck, MemberTls};

/// Opens a TLS session for `request`.
pub(super) async fn connect(
    stream: TcpStream,
    settings: &MemberTls,
    request: Option<&HttpCheck>,
) -> io::Result<TlsStream<TcpStream>> {
    let verifier = settings.authorities.as_ref().map_or_else(Verifier::insecure, |pem| {
        Verifier::for_servers_of(CertificateDer::pem_slice_iter(pem.0.as_bytes()).flatten().collect())
    });
    let mut config = verifier.into_client_config().map_err(io::Error::other)?;
    config.resumption = Resumption::disabled();
    config.alpn_protocols = match request {
        Some(request) if request.uses_http2 => vec!["h2".into()],
        Some(_) => vec!["http/1.1".into()],
        None => vec!["h2".into(), "http/1.1".into()],
    };
    let name = settings.server_name.clone().and_then(|name| name.try_into().ok());
    TlsConnector::from(Arc::new(config))
        .connect(name.unwrap_or(stream.peer_addr()?.ip().into()), stream)
        .await
}
