//! The TLS credentials of a controller or host: its certificate and key, and the CA that it trusts.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use rempart_tls_verifier::Verifier;
use rustls::RootCertStore;
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::CertificateDer;
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::sync::watch;

use crate::pool::ExpectedPeer;
use crate::{Certificate, Key, verify};

/// An error in handling a key, certificate, signing request or token.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// An invalid certificate.
    #[error("certificate: {0}")]
    Certificate(String),
    /// An invalid certificate signing request.
    #[error("certificate request: {0}")]
    Request(String),
    /// A malformed join token.
    #[error("invalid join token; copy the whole line that `rempart-controller token join` printed")]
    Token,
    /// The system's random number generator failed.
    #[error("the system's random number generator failed")]
    NoRandomness,
    /// Generating a key or certificate failed.
    #[error("{0}")]
    Crypto(#[from] rcgen::Error),
    /// The TLS library rejected a key, certificate or configuration.
    #[error("TLS: {0}")]
    Tls(#[from] rustls::Error),
}

/// A certificate, its key and the trusted CA. Cheap to clone; all clones see a renewed certificate at once.
#[derive(Clone)]
pub struct Credentials(Arc<Inner>);

struct Inner {
    ca: CertificateDer<'static>,
    roots: Arc<RootCertStore>,
    provider: Arc<CryptoProvider>,
    current: watch::Sender<CurrentCertificate>,
}

#[derive(Clone)]
struct CurrentCertificate {
    generation: u64,
    certificate: Arc<Certificate>,
    tls: Arc<CertifiedKey>,
}

impl Credentials {
    /// Creates credentials from `certificate` and its `key`, trusting `ca`.
    ///
    /// # Errors
    /// When they do not match.
    pub fn new(
        ca: CertificateDer<'static>,
        certificate: Certificate,
        key: &Key,
    ) -> Result<Credentials, IdentityError> {
        let mut roots = RootCertStore::empty();
        roots.add(ca.clone())?;
        let provider = Arc::new(aws_lc_rs::default_provider());
        let tls = certified(&provider, &ca, &certificate, key)?;
        let current = CurrentCertificate { generation: 0, certificate: Arc::new(certificate), tls };
        let (current, _) = watch::channel(current);
        Ok(Credentials(Arc::new(Inner { ca, roots: Arc::new(roots), provider, current })))
    }

    /// Replaces the certificate for new connections. Established connections are not affected.
    ///
    /// # Errors
    /// When the key does not match the certificate.
    pub fn renew(&self, certificate: Certificate, key: &Key) -> Result<(), IdentityError> {
        let tls = certified(&self.0.provider, &self.0.ca, &certificate, key)?;
        self.0.current.send_modify(|current| {
            let generation = current.generation + 1;
            *current = CurrentCertificate { generation, certificate: Arc::new(certificate), tls };
        });
        Ok(())
    }

    /// Returns the current certificate.
    pub fn certificate(&self) -> Arc<Certificate> {
        self.0.current.borrow().certificate.clone()
    }

    /// Returns the cluster's CA certificate.
    pub fn ca(&self) -> &CertificateDer<'static> {
        &self.0.ca
    }

    /// Returns the number of renewals. A connection from an earlier generation presents an older certificate.
    pub fn generation(&self) -> u64 {
        self.0.current.borrow().generation
    }

    /// Waits until the current certificate is one that has not expired.
    pub async fn wait_until_valid(&self) {
        let mut current = self.0.current.subscribe();
        // Fails only if the sender is dropped, which cannot happen while `self` is borrowed.
        let _ = current.wait_for(|current| !current.certificate.is_expired()).await;
    }

    pub(crate) fn client(&self, expect: ExpectedPeer) -> Result<rustls::ClientConfig, IdentityError> {
        self.client_with(verify::controller(self.0.roots.clone(), expect))
    }

    pub(crate) fn client_of_host(&self, key_sha256: &str) -> Result<rustls::ClientConfig, IdentityError> {
        self.client_with(verify::pinned_key(key_sha256.to_owned()))
    }

    fn client_with(&self, verifier: Verifier) -> Result<rustls::ClientConfig, IdentityError> {
        let certified = self.0.current.borrow().tls.clone();
        let mut config = rustls::ClientConfig::builder_with_provider(self.0.provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
        config.alpn_protocols = vec![b"h2".to_vec()];
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    pub(crate) fn server(&self) -> Result<rustls::ServerConfig, IdentityError> {
        let verifier = verify::client(&self.0.roots, self.0.provider.clone())?;
        let mut config = rustls::ServerConfig::builder_with_provider(self.0.provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(Arc::new(verifier))
            .with_cert_resolver(Arc::new(LatestCertResolver(self.0.current.subscribe())));
        config.alpn_protocols = vec![b"h2".to_vec()];
        // Disable session resumption, so that every connection presents its certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(config)
    }
}

/// Returns the TLS configuration for joining a cluster. It presents no certificate, and trusts controllers of the CA with the
/// fingerprint `ca_sha256`.
pub(crate) fn join_config(
    ca_sha256: &str,
    ca_mismatch: Arc<AtomicBool>,
) -> Result<rustls::ClientConfig, IdentityError> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = verify::pinned_ca(ca_sha256.to_owned(), ca_mismatch);
    let mut config = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Builds the certificate chain with its key. The chain includes the CA certificate, because a joining peer knows only its
/// fingerprint.
fn certified(
    provider: &CryptoProvider,
    ca: &CertificateDer<'static>,
    certificate: &Certificate,
    key: &Key,
) -> Result<Arc<CertifiedKey>, IdentityError> {
    if certificate.key_sha256 != key.sha256() {
        let why = format!("the key does not match the certificate of {}", certificate.identity);
        return Err(IdentityError::Certificate(why));
    }
    let private = provider.key_provider.load_private_key(key.for_tls())?;
    Ok(Arc::new(CertifiedKey::new(vec![certificate.der.clone(), ca.clone()], private)))
}

/// A resolver that presents the latest certificate in each handshake.
#[derive(Debug)]
struct LatestCertResolver(watch::Receiver<CurrentCertificate>);

impl ResolvesServerCert for LatestCertResolver {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.borrow().tls.clone())
    }
}

impl std::fmt::Debug for CurrentCertificate {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(to, "{} ({})", self.certificate.identity, self.generation)
    }
}
