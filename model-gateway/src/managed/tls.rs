//! The endpoint's certificate, which can be renewed while connections are open.

use std::io;
use std::sync::Arc;

use rempart_api::inference::PrivateKey;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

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
