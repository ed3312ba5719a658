//! Decides which certificate a server may have: one with a given thumbprint, or else one from the system's authorities.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use parking_lot::Mutex;
use rempart_tls_verifier::Verifier;
use reqwest::{Client, Url};
use rustls::CertificateError;

use crate::{Error, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// Time for which a server may be silent.
const READ_TIMEOUT: Duration = Duration::from_secs(180);

/// The SHA-256 digest of a certificate, or the SHA-1 digest that vSphere still uses for its hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Thumbprint(Vec<u8>);

impl Thumbprint {
    fn matches(&self, certificate: &[u8]) -> bool {
        digest(if self.0.len() == 20 { &SHA1_FOR_LEGACY_USE_ONLY } else { &SHA256 }, certificate).as_ref()
            == self.0
    }
}

impl FromStr for Thumbprint {
    type Err = &'static str;

    fn from_str(text: &str) -> std::result::Result<Thumbprint, &'static str> {
        let bytes =
            hex::decode(text.replace([':', ' '], "")).ok().filter(|bytes| [20, 32].contains(&bytes.len()));
        bytes
            .map(Thumbprint)
            .ok_or("must be a SHA-256 or SHA-1 thumbprint in hexadecimal, with or without colons")
    }
}

impl fmt::Display for Thumbprint {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(&Vec::from_iter(self.0.iter().map(|byte| format!("{byte:02X}"))).join(":"))
    }
}

fn client_with(verifier: Verifier) -> Result<Client> {
    let tls = verifier.into_client_config().map_err(|error| Error::Unexpected(error.to_string()))?;
    let builder = Client::builder()
        .tls_backend_preconfigured(tls)
        .https_only(true)
        .redirect(reqwest::redirect::Policy::none());
    Ok(builder.connect_timeout(CONNECT_TIMEOUT).read_timeout(READ_TIMEOUT).build()?)
}

/// Returns a client that trusts only the certificate with this thumbprint, or else the system's authorities.
pub(crate) fn client(pinned: Option<Thumbprint>) -> Result<Client> {
    client_with(match pinned {
        Some(pinned) => Verifier::new(move |peer| {
            if pinned.matches(peer.certificate) {
                Ok(())
            } else {
                Err(CertificateError::UnknownIssuer.into())
            }
        }),
        None => Verifier::for_servers_of(rustls_native_certs::load_native_certs().certs),
    })
}

/// Returns the thumbprint of the certificate that a server presents. The handshake is then aborted, so nothing is sent.
pub(crate) async fn presented_by(url: Url) -> Option<Thumbprint> {
    let seen = Arc::new(Mutex::new(None));
    let recorder = seen.clone();
    let verifier = Verifier::new(move |peer| {
        *recorder.lock() = Some(Thumbprint(digest(&SHA256, peer.certificate).as_ref().to_vec()));
        Err(CertificateError::UnknownIssuer.into())
    });
    client_with(verifier).ok()?.get(url).send().await.err()?;
    seen.lock().take()
}
