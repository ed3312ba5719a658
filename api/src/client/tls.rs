//! HTTPS verification against caller-supplied CAs, or against a self-signed server certificate as `openssl req -x509` creates it.

use rempart_tls_verifier::Verifier;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};

/// Returns a configuration that trusts only the certificates in `pem`, or `None` if they are unusable.
pub(super) fn config_trusting(pem: &[u8]) -> Option<ClientConfig> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().ok()?;
    let (usable, unusable) = RootCertStore::empty().add_parsable_certificates(certificates.clone());
    Verifier::for_servers_of(certificates).into_client_config().ok().filter(|_| usable > 0 && unusable == 0)
}
