//! Certificate verifiers for TLS handshakes.
//!
//! Invariant: a host's certificate is never accepted for a controller.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rempart_tls_verifier::{PeerChain, Verifier};
use rustls::crypto::CryptoProvider;
use rustls::server::WebPkiClientVerifier;
use rustls::{CertificateError, Error, RootCertStore};

use crate::certificate::sha256_hex;
use crate::pool::ExpectedPeer;
use crate::{Certificate, Identity, IdentityError};

/// Accepts a client with any certificate of the cluster's CA, or none. Expiry is not checked here: a host with an expired
/// certificate may still renew it, and [`admit`](crate::peer) denies it everything else.
pub(crate) fn client(
    roots: &Arc<RootCertStore>,
    provider: Arc<CryptoProvider>,
) -> Result<Verifier, IdentityError> {
    let chains = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider).build();
    let chains = chains.map_err(|error| IdentityError::Certificate(error.to_string()))?;
    let verifier = Verifier::new(move |peer| {
        read(&peer)?;
        let at = Certificate::nearest_valid_time(peer.certificate).ok_or(CertificateError::BadEncoding)?;
        chains.verify_client_cert(peer.certificate, peer.intermediates, at).map(drop)
    });
    Ok(verifier.or_anonymous(roots))
}

/// Accepts a valid controller certificate of the cluster's CA, with the expected id if there is one.
pub(crate) fn controller(roots: Arc<RootCertStore>, expect: ExpectedPeer) -> Verifier {
    Verifier::new(move |peer| check_controller(&peer, &roots, expect))
}

/// Accepts the one host key that the controllers have named for a migration.
pub(crate) fn pinned_key(key_sha256: String) -> Verifier {
    Verifier::new(move |peer| match read(&peer)? {
        presented if presented.key_sha256 == key_sha256 => Ok(()),
        Certificate { identity, .. } => {
            Err(Error::General(format!("connected to {identity}, which does not have the expected key")))
        }
    })
}

/// Accepts a controller certificate of the CA whose fingerprint is in the join token. Sets `ca_mismatch` if a chain lacks that CA.
pub(crate) fn pinned_ca(ca_sha256: String, ca_mismatch: Arc<AtomicBool>) -> Verifier {
    Verifier::new(move |mut peer| {
        let intermediates = std::mem::take(&mut peer.intermediates);
        let Some(pinned) = intermediates.iter().find(|presented| sha256_hex(presented) == ca_sha256) else {
            ca_mismatch.store(true, Ordering::Release);
            let why = "the controller does not belong to the cluster that issued the join token (CA digest mismatch); check the \
                address and the token";
            return Err(Error::General(why.to_owned()));
        };
        let mut roots = RootCertStore::empty();
        roots.add(pinned.clone().into_owned())?;
        check_controller(&peer, &roots, ExpectedPeer::AnyController)
    })
}

fn read(peer: &PeerChain<'_>) -> Result<Certificate, Error> {
    Certificate::read(peer.certificate).map_err(|error| Error::General(error.to_string()))
}

/// Verifies the chain, validity period and identity of a controller's certificate.
fn check_controller(peer: &PeerChain<'_>, roots: &RootCertStore, expect: ExpectedPeer) -> Result<(), Error> {
    peer.verify_issuer(roots)?;
    match (read(peer)?.identity, expect) {
        (Identity::Controller(_), ExpectedPeer::AnyController) => Ok(()),
        (Identity::Controller(id), ExpectedPeer::Controller(expected_id)) if id == expected_id => Ok(()),
        (other, ExpectedPeer::Controller(expected_id)) => {
            Err(Error::General(format!("connected to {other}, but expected controller:{expected_id}")))
        }
        (other, ExpectedPeer::AnyController) => {
            Err(Error::General(format!("connected to {other}, but expected a controller")))
        }
    }
}
