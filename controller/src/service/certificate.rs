//! Checks the TLS certificate that a tenant uploads for a model endpoint or a load balancer. This needs its clear key and the clock, so `apply` cannot.

use rempart_api::inference::PrivateKey;
use rempart_model::{FieldError, Object, Refusal, Spec, check_certificate, normalise_pem};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::Service;
use crate::replica::now;

impl Service {
    /// Refuses a request that would leave a resource with a certificate and key that could not be served.
    ///
    /// The request may give either of them alone. `prefix` is the JSON Pointer of the object that holds them.
    pub(super) fn check_certificate(
        &self,
        existing: Option<&Object>,
        prefix: &str,
        chain: Option<&str>,
        key: Option<&PrivateKey>,
    ) -> Result<(), Refusal> {
        let opened = existing.and_then(|object| self.inner.sealer.open(object).ok());
        let stored = opened.as_ref().and_then(|object| uploaded_pair(&object.spec)).unwrap_or_default();
        match (chain.or(stored.0), key.or(stored.1)) {
            // An expired certificate must not prevent other changes, such as the revocation of an API key.
            wanted if wanted == stored => Ok(()),
            (Some(chain), Some(key)) if !chain.is_empty() => check_pair(prefix, chain, key),
            // The model's rules decide whether the missing part is allowed.
            _ => Ok(()),
        }
    }
}

/// Returns the chain and the key in a spec; `None` for a kind that takes no upload.
pub(super) fn uploaded_pair(spec: &Spec) -> Option<(Option<&str>, Option<&PrivateKey>)> {
    match spec {
        Spec::ModelEndpoint(spec) => Some((spec.certificate.as_deref(), spec.private_key.as_ref())),
        Spec::Certificate(spec) => Some((spec.certificate.as_deref(), spec.private_key.as_ref())),
        _ => None,
    }
}

fn check_pair(prefix: &str, chain: &str, key: &PrivateKey) -> Result<(), Refusal> {
    let refuse =
        |field: &str, why: &str| Refusal::invalid(vec![FieldError::new(format!("{prefix}/{field}"), why)]);
    check_certificate(chain, now()).map_err(|why| refuse("certificate", why))?;
    let chain = CertificateDer::pem_slice_iter(normalise_pem(chain).as_bytes()).collect::<Result<_, _>>();
    let chain =
        chain.map_err(|_| refuse("certificate", "has a damaged certificate; export the chain again"))?;
    if key.0.contains("ENCRYPTED") {
        return Err(refuse(
            "privateKey",
            "is protected by a passphrase; remove that first: openssl pkey -in FILE",
        ));
    }
    let key = PrivateKeyDer::from_pem_slice(normalise_pem(&key.0).as_bytes())
        .map_err(|_| refuse("privateKey", "is not a private key in PEM format"))?;
    match CertifiedKey::from_der(chain, key, &rustls::crypto::aws_lc_rs::default_provider()) {
        Ok(_) => Ok(()),
        Err(rustls::Error::InconsistentKeys(_)) => Err(refuse(
            "privateKey",
            "does not belong to the certificate; the server's own certificate must come first in the chain",
        )),
        Err(rustls::Error::InvalidCertificate(_)) => Err(refuse(
            "certificate",
            "is not a valid X.509 version 3 certificate with a subject alternative name",
        )),
        Err(_) => {
            Err(refuse("privateKey", "is not supported; use ECDSA, Ed25519, or RSA with 2048 bits or more"))
        }
    }
}
