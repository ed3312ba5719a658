//! The keys of tenants' TLS certificates, and of the ACME accounts that order them.
//!
//! An account's key is derived from the root key, so every leader and every restored cluster has the same account without storing it.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rempart_api::Urn;
use rempart_model::{ServedCertificate, normalise_pem};
use rempart_mutual_tls::certificate::pem_block;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use uuid::Uuid;

use super::{Sealer, key_of, name_of};

/// The DER encoding of a P-256 key in PKCS #8, up to the 32 bytes of the private scalar.
const P256_PREFIX: &[u8] =
    b"\x30\x41\x02\x01\x00\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\
      \x04\x27\x30\x25\x02\x01\x01\x04\x20";

/// The field under whose name both uploaded and issued keys are sealed.
const KEY_FIELD: &str = "privateKey";

impl Sealer {
    /// The uid from which the ACME account of the whole cloud is derived. No workspace has it.
    pub(crate) const SHARED_ACME_ACCOUNT: Uuid = Uuid::nil();

    /// Derives the private key of an ACME account.
    pub(crate) fn acme_key(&self, account: Uuid) -> PrivatePkcs8KeyDer<'static> {
        let mut scalar = key_of(&self.acme_accounts, account);
        // The scalar must be less than the order of the curve.
        scalar[0] &= 0x7f;
        [P256_PREFIX, &scalar].concat().into()
    }

    /// Returns the thumbprint of an ACME account's public key (RFC 7638), which is all that a proxy needs to answer challenges.
    pub(crate) fn acme_thumbprint(&self, account: Uuid) -> Option<String> {
        let key = EcdsaKeyPair::from_pkcs8(
            &ECDSA_P256_SHA256_FIXED_SIGNING,
            self.acme_key(account).secret_pkcs8_der(),
        )
        .ok()?;
        let (x, y) = key.public_key().as_ref().get(1..)?.split_at_checked(32)?;
        let [x, y] = [x, y].map(|coordinate| URL_SAFE_NO_PAD.encode(coordinate));
        let jwk = format!(r#"{{"crv":"P-256","kty":"EC","x":"{x}","y":"{y}"}}"#);
        Some(URL_SAFE_NO_PAD.encode(digest(&SHA256, jwk.as_bytes())))
    }

    /// Seals the private key of an automatic certificate.
    pub(crate) fn seal_issued_key(&self, certificate: &Urn, key: &str) -> String {
        self.seal_secret(&name_of(certificate, KEY_FIELD), key)
    }

    /// Returns the clear private key of a certificate.
    pub(crate) fn open_key(&self, certificate: &ServedCertificate) -> Option<String> {
        let opened = self.open_secret(&name_of(&certificate.urn, KEY_FIELD), &certificate.sealed_key);
        opened.inspect_err(|error| tracing::error!(%error, "a certificate cannot be served")).ok()
    }

    /// Returns a chain and its clear key as one PEM file. It is re-encoded, so no other text of an upload reaches the proxy.
    pub(crate) fn pem_bundle(&self, certificate: &ServedCertificate) -> Option<String> {
        let key = self.open_key(certificate)?;
        let key = PrivateKeyDer::from_pem_slice(normalise_pem(&key).as_bytes()).ok()?;
        let label = match key {
            PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
            PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
            _ => "PRIVATE KEY",
        };
        Some(certificates_in(&certificate.chain)? + &pem_block(label, key.secret_der()))
    }
}

/// Returns the certificates of a PEM file without any other text; `None` if one is damaged.
pub(crate) fn certificates_in(pem: &str) -> Option<String> {
    CertificateDer::pem_slice_iter(normalise_pem(pem).as_bytes())
        .map(|der| Some(pem_block("CERTIFICATE", &der.ok()?)))
        .collect()
}
