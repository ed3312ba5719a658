//! Trusts one TLS certificate, by its fingerprint. A BMC's certificate is usually self-signed, and names none of its addresses.

use std::sync::{Arc, OnceLock};

use rempart_identity::certificate::sha256_hex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

/// The verifier. Without a fingerprint, it trusts no certificate.
#[derive(Debug, Clone)]
pub(super) struct PinnedCertificate {
    sha256: Option<String>,
    rejected: Arc<OnceLock<String>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl PinnedCertificate {
    /// Takes hexadecimal digits in either case, with or without colons.
    pub(super) fn new(sha256: Option<&str>) -> Self {
        Self {
            sha256: sha256.map(|text| text.replace(':', "").to_ascii_lowercase()),
            rejected: Arc::default(),
            algorithms: aws_lc_rs::default_provider().signature_verification_algorithms,
        }
    }

    pub(super) fn client_config(&self) -> Result<ClientConfig, Error> {
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions()?.dangerous();
        Ok(builder.with_custom_certificate_verifier(Arc::new(self.clone())).with_no_client_auth())
    }

    /// Returns the fingerprint of a certificate that was rejected.
    pub(super) fn rejected(&self) -> Option<&String> {
        self.rejected.get()
    }
}

impl ServerCertVerifier for PinnedCertificate {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let presented = sha256_hex(certificate);
        if self.sha256.as_ref() == Some(&presented) {
            return Ok(ServerCertVerified::assertion());
        }
        self.rejected.get_or_init(|| presented);
        Err(CertificateError::ApplicationVerificationFailure.into())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
