//! A rustls verifier whose caller decides which certificates to trust.
//!
//! Invariant: whenever a certificate is checked, the peer must also prove that it holds the certificate's key.

use std::fmt;
use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| aws_lc_rs::default_provider().into());

/// The certificates that a peer presents.
pub struct PeerChain<'a> {
    /// The peer's own certificate.
    pub certificate: &'a CertificateDer<'a>,
    /// The other certificates of the chain.
    pub intermediates: &'a [CertificateDer<'a>],
    /// The name that the client has connected to; `None` if the peer is the client.
    name: Option<&'a ServerName<'a>>,
    now: UnixTime,
}

impl PeerChain<'_> {
    /// Checks that a server's certificate is current, and leads to one of `roots`. Its names are not checked.
    pub fn verify_issuer(&self, roots: &RootCertStore) -> Result<(), Error> {
        let parsed = ParsedCertificate::try_from(self.certificate)?;
        let algorithms = PROVIDER.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, roots, self.intermediates, self.now, algorithms)
    }
}

type Check = dyn Fn(PeerChain<'_>) -> Result<(), Error> + Send + Sync;

/// A verifier of servers or of clients.
pub struct Verifier {
    check: Option<Box<Check>>,
    /// If clients may stay anonymous, the authorities that the server names to them.
    optional_from: Option<Vec<DistinguishedName>>,
}

impl Verifier {
    /// Trusts the peers that pass `check`.
    pub fn new(check: impl Fn(PeerChain<'_>) -> Result<(), Error> + Send + Sync + 'static) -> Verifier {
        Verifier { check: Some(Box::new(check)), optional_from: None }
    }

    /// Trusts every peer, even with a certificate of X.509 version 1, which rustls cannot read. This authenticates nobody.
    pub fn insecure() -> Verifier {
        Verifier { check: None, optional_from: None }
    }

    /// Trusts a server whose certificate has its name, and is issued by one of `trusted` or is itself among them.
    pub fn for_servers_of(trusted: Vec<CertificateDer<'static>>) -> Verifier {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        Verifier::new(move |peer| {
            // `openssl req -x509` marks a self-signed certificate as a CA, and OpenSSL lets a server use it. rustls objects to that
            // once it has checked the dates, with an error that has no variant.
            let is_authority = |error: &Error| format!("{error:?}").contains("CaUsedAsEndEntity");
            match peer.verify_issuer(&roots) {
                Err(error) if is_authority(&error) && trusted.contains(peer.certificate) => {}
                verdict => verdict?,
            }
            let name = peer.name.ok_or(CertificateError::InvalidPurpose)?;
            verify_server_name(&ParsedCertificate::try_from(peer.certificate)?, name)
        })
    }

    /// Asks clients for a certificate from `roots`, but also admits those that present none.
    #[must_use]
    pub fn or_anonymous(self, roots: &RootCertStore) -> Verifier {
        Verifier { optional_from: Some(roots.subjects()), ..self }
    }

    /// Returns the configuration of a client that has no certificate of its own.
    pub fn into_client_config(self) -> Result<ClientConfig, Error> {
        let builder =
            ClientConfig::builder_with_provider(PROVIDER.clone()).with_safe_default_protocol_versions()?;
        Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(self)).with_no_client_auth())
    }

    fn verify(&self, peer: PeerChain<'_>) -> Result<(), Error> {
        self.check.as_ref().map_or(Ok(()), |check| check(peer))
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("Verifier")
    }
}

/// Implements the methods that both of rustls's traits have.
macro_rules! signature_methods {
    ($($method:ident),+) => {
        $(fn $method(
            &self, message: &[u8], certificate: &CertificateDer<'_>, signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            match self.check {
                Some(_) => rustls::crypto::$method(message, certificate, signature, &PROVIDER.signature_verification_algorithms),
                None => Ok(HandshakeSignatureValid::assertion()),
            }
        })+

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            PROVIDER.signature_verification_algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(PeerChain { certificate, intermediates, name: Some(name), now })?;
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!(verify_tls12_signature, verify_tls13_signature);
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.optional_from.is_none()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.optional_from.as_deref().unwrap_or_default()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(PeerChain { certificate, intermediates, name: None, now })?;
        Ok(ClientCertVerified::assertion())
    }

    signature_methods!(verify_tls12_signature, verify_tls13_signature);
}

#[cfg(test)]
mod tests;
