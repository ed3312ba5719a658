//! Certificate verifiers for TLS handshakes.
//!
//! - [`ClientVerifier`] (for servers): any certificate of the cluster's CA, or none. Expiry is not checked here: a host with an expired
//!   certificate may still renew it, and [`admit`](crate::peer) denies it everything else.
//! - [`ControllerVerifier`] (for clients): a valid controller certificate of the cluster's CA, with the expected id if there is one.
//! - [`PinnedCaVerifier`] (for joining): a controller certificate of the CA whose fingerprint is in the token.
//! - [`PinnedKeyVerifier`] (for migrations): the one host key that the controllers have named.
//!
//! Invariant: a host's certificate is never accepted for a controller.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};

use crate::certificate::sha256_hex;
use crate::pool::ExpectedPeer;
use crate::{Certificate, Identity, IdentityError};

#[derive(Debug)]
pub(crate) struct ClientVerifier(Arc<dyn ClientCertVerifier>);

impl ClientVerifier {
    pub(crate) fn new(
        roots: Arc<RootCertStore>,
        provider: Arc<CryptoProvider>,
    ) -> Result<ClientVerifier, IdentityError> {
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider)
            .allow_unauthenticated()
            .build()
            .map_err(|error| IdentityError::Certificate(error.to_string()))?;
        Ok(ClientVerifier(verifier))
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn offer_client_auth(&self) -> bool {
        true
    }

    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Certificate::read(certificate).map_err(|error| Error::General(error.to_string()))?;
        let at = Certificate::nearest_valid_time(certificate).ok_or(CertificateError::BadEncoding)?;
        self.0.verify_client_cert(certificate, intermediates, at)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

/// Verifies the chain, validity period and identity of a controller's certificate.
fn controller(
    certificate: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: &RootCertStore,
    provider: &CryptoProvider,
    expect: ExpectedPeer,
    now: UnixTime,
) -> Result<ServerCertVerified, Error> {
    let parsed = ParsedCertificate::try_from(certificate)?;
    let algorithms = provider.signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, algorithms)?;
    let presented = Certificate::read(certificate).map_err(|error| Error::General(error.to_string()))?;
    match (&presented.identity, expect) {
        (Identity::Controller(_), ExpectedPeer::AnyController) => Ok(ServerCertVerified::assertion()),
        (Identity::Controller(id), ExpectedPeer::Controller(expected_id)) if *id == expected_id => {
            Ok(ServerCertVerified::assertion())
        }
        (other, ExpectedPeer::Controller(expected_id)) => {
            Err(Error::General(format!("connected to {other}, but expected controller:{expected_id}")))
        }
        (other, ExpectedPeer::AnyController) => {
            Err(Error::General(format!("connected to {other}, but expected a controller")))
        }
    }
}

macro_rules! signatures_as_usual {
    () => {
        fn verify_tls12_signature(
            &self,
            _message: &[u8],
            _certificate: &CertificateDer<'_>,
            _signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(Error::General("only TLS 1.3 is supported".to_owned()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.provider.signature_verification_algorithms;
            verify_tls13_signature(message, certificate, signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.provider.signature_verification_algorithms.supported_schemes()
        }
    };
}

#[derive(Debug)]
pub(crate) struct ControllerVerifier {
    roots: Arc<RootCertStore>,
    provider: Arc<CryptoProvider>,
    expected: ExpectedPeer,
}

impl ControllerVerifier {
    pub(crate) fn new(
        roots: Arc<RootCertStore>,
        provider: Arc<CryptoProvider>,
        expect: ExpectedPeer,
    ) -> ControllerVerifier {
        ControllerVerifier { roots, provider, expected: expect }
    }
}

impl ServerCertVerifier for ControllerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        controller(certificate, intermediates, &self.roots, &self.provider, self.expected, now)
    }

    signatures_as_usual!();
}

#[derive(Debug)]
pub(crate) struct PinnedKeyVerifier {
    pub(crate) key_sha256: String,
    pub(crate) provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for PinnedKeyVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let presented = Certificate::read(certificate).map_err(|error| Error::General(error.to_string()))?;
        if presented.key_sha256 != self.key_sha256 {
            return Err(Error::General(format!(
                "connected to {}, which does not have the expected key",
                presented.identity
            )));
        }
        Ok(ServerCertVerified::assertion())
    }

    signatures_as_usual!();
}

#[derive(Debug)]
pub(crate) struct PinnedCaVerifier {
    ca_sha256: String,
    provider: Arc<CryptoProvider>,
    /// Set when a server's chain lacks the pinned CA.
    ca_mismatch: Arc<AtomicBool>,
}

impl PinnedCaVerifier {
    pub(crate) fn new(
        ca_sha256: String,
        provider: Arc<CryptoProvider>,
        ca_mismatch: Arc<AtomicBool>,
    ) -> PinnedCaVerifier {
        PinnedCaVerifier { ca_sha256, provider, ca_mismatch }
    }
}

impl ServerCertVerifier for PinnedCaVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let pinned = intermediates.iter().find(|presented| sha256_hex(presented) == self.ca_sha256);
        let Some(pinned) = pinned else {
            self.ca_mismatch.store(true, Ordering::Release);
            let why = "the controller does not belong to the cluster that issued the join token (CA digest mismatch); check the \
                address and the token";
            return Err(Error::General(why.to_owned()));
        };
        let mut roots = RootCertStore::empty();
        roots.add(pinned.clone().into_owned())?;
        controller(certificate, &[], &roots, &self.provider, ExpectedPeer::AnyController, now)
    }

    signatures_as_usual!();
}
