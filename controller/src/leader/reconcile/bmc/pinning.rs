//! Trusts one TLS certificate, by its fingerprint. A BMC's certificate is usually self-signed, and names none of its addresses.

use std::sync::{Arc, OnceLock};

use rempart_mutual_tls::certificate::sha256_hex;
use rempart_tls_verifier::Verifier;
use rustls::{CertificateError, ClientConfig, Error};

/// The expected certificate. Without a fingerprint, none is trusted.
#[derive(Debug, Clone)]
pub(super) struct PinnedCertificate {
    sha256: Option<String>,
    rejected: Arc<OnceLock<String>>,
}

impl PinnedCertificate {
    /// Takes hexadecimal digits in either case, with or without colons.
    pub(super) fn new(sha256: Option<&str>) -> Self {
        Self {
            sha256: sha256.map(|text| text.replace(':', "").to_ascii_lowercase()),
            rejected: Arc::default(),
        }
    }

    pub(super) fn client_config(&self) -> Result<ClientConfig, Error> {
        let pin = self.clone();
        let verifier = Verifier::new(move |peer| {
            let presented = sha256_hex(peer.certificate);
            if pin.sha256.as_ref() == Some(&presented) {
                return Ok(());
            }
            pin.rejected.get_or_init(|| presented);
            Err(CertificateError::ApplicationVerificationFailure.into())
        });
        verifier.into_client_config()
    }

    /// Returns the fingerprint of a certificate that was rejected.
    pub(super) fn rejected(&self) -> Option<&String> {
        self.rejected.get()
    }
}
