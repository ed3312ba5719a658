//! Finds the chain of a private key in a PEM file as people save it: in any order, and among other blocks.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use rempart_api::Timestamp;
use rempart_model::{Message, WRONG_INTERMEDIATE, check_certificate, is_root, message, normalise_pem};
use rempart_mutual_tls::certificate::pem_block;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use x509_parser::certificate::X509Certificate;
use x509_parser::error::X509Error;
use x509_parser::oid_registry::OID_PKCS1_RSASSAPSS;

const DAMAGED: Message = message!("certificate.damaged", "has a damaged certificate; export the chain again");

/// The names of the roots that this server trusts, and so most clients. A chain that reaches one needs nothing above it.
pub(super) static PUBLIC_ROOTS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let roots = rustls_native_certs::load_native_certs().certs;
    roots
        .iter()
        .filter_map(|der| Some(x509_parser::parse_x509_certificate(der).ok()?.1.subject().to_string()))
        .collect()
});

/// The field at fault, and the reason.
type UploadError = (&'static str, Message);

/// Returns the certificate of `key` in `file`, followed by its issuers. A file that has just these keeps its text.
///
/// `previous` is the chain that the upload replaces.
pub(super) fn chain_for(
    file: &str,
    key: &str,
    previous: Option<&str>,
    public_roots: &BTreeSet<String>,
    now: Timestamp,
) -> Result<String, UploadError> {
    let in_file = |why: Message| ("certificate", why);
    let blocks = read(file).map_err(in_file)?;
    let all = parse(&blocks).map_err(in_file)?;
    if key.contains("ENCRYPTED") {
        return Err((
            "privateKey",
            message!(
                "certificate.key-encrypted",
                "is protected by a passphrase; remove that first: openssl pkey -in FILE"
            ),
        ));
    }
    let key = PrivateKeyDer::from_pem_slice(normalise_pem(key).as_bytes()).map_err(|_| {
        ("privateKey", message!("certificate.key-not-pem", "is not a private key in PEM format"))
    })?;
    let key = any_supported_type(&key).map_err(|_| {
        (
            "privateKey",
            message!(
                "certificate.key-unsupported",
                "is not supported; use ECDSA, Ed25519, or RSA with 2048 bits or more"
            ),
        )
    })?;
    let public = key.public_key();
    // Of several certificates for one key, the best has begun, and ends last.
    let rank = |at: &usize| {
        let validity = all[*at].validity();
        (validity.not_before.timestamp() * 1000 <= now.unix_ms(), validity.not_after)
    };
    let own =
        (0..all.len()).filter(|at| public.as_deref() == Some(all[*at].public_key().raw)).max_by_key(rank);
    let mut path =
        vec![own.ok_or((
            "privateKey",
            message!("certificate.key-mismatch", "does not belong to the certificate"),
        ))?];
    let mut is_anchored = false;
    while let Some(last) = path.last().map(|at| &all[*at]).filter(|last| !is_root(last)) {
        let issuers = (0..all.len()).filter(|at| !path.contains(at) && has_signed(&all[*at], last));
        let has_expired = |at: usize| all[at].validity().not_after.timestamp() * 1000 <= now.unix_ms();
        is_anchored |= public_roots.contains(&last.issuer().to_string());
        // A valid cross-certificate reaches more clients than the root with the same key. An expired one only confuses them.
        match issuers.max_by_key(|at| (!is_root(&all[*at]) && !has_expired(*at), rank(at))) {
            Some(issuer) if is_anchored && has_expired(issuer) => break,
            Some(issuer) => path.push(issuer),
            None if path.len() == 1 && all.iter().any(|other| other != last && other.is_ca()) => {
                return Err(in_file(WRONG_INTERMEDIATE));
            }
            None => break,
        }
    }
    let chain: String = path.iter().map(|at| pem_block("CERTIFICATE", &blocks[*at])).collect();
    check_certificate(&chain, previous.filter(|_| !is_anchored), now).map_err(in_file)?;
    CertifiedKey::new(vec![blocks[path[0]].clone()], key.clone()).keys_match().map_err(|_| {
        in_file(message!(
            "certificate.invalid",
            "is not a valid X.509 version 3 certificate with a subject alternative name"
        ))
    })?;
    Ok(if path.into_iter().eq(0..file.matches("-----BEGIN").count()) { file.to_owned() } else { chain })
}

/// Checks the certificates with which a proxy is to verify its members. OpenSSL trusts only a chain that ends in a root.
pub(super) fn check_authorities(file: &str) -> Result<(), Message> {
    if file.contains("PRIVATE KEY") {
        return Err(message!(
            "balancer.authority-has-key",
            "must not contain a private key, because every reader of the workspace sees it"
        ));
    }
    let has_root = parse(&read(file)?)?.iter().any(is_root);
    if has_root {
        Ok(())
    } else {
        Err(message!(
            "balancer.authority-lacks-root",
            "has no self-signed certificate; add the root of the members' authority"
        ))
    }
}

fn read(file: &str) -> Result<Vec<CertificateDer<'static>>, Message> {
    let text = normalise_pem(file);
    match text.matches("-----BEGIN CERTIFICATE-----").count() {
        0 => Err(message!(
            "certificate.not-pem",
            "is not a certificate in PEM format, which begins with -----BEGIN CERTIFICATE-----"
        )),
        // The search for issuers is quadratic.
        count if count > 30 || file.len() > 64 << 10 => Err(message!(
            "certificate.too-large",
            "has more than 30 certificates or 64 KiB; remove those of other sites"
        )),
        count => {
            let blocks: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
            blocks.ok().filter(|blocks| blocks.len() == count).ok_or(DAMAGED)
        }
    }
}

fn parse<'a>(blocks: &'a [CertificateDer<'_>]) -> Result<Vec<X509Certificate<'a>>, Message> {
    blocks
        .iter()
        .map(|der| x509_parser::parse_x509_certificate(der).map(|(_, one)| one).map_err(|_| DAMAGED))
        .collect()
}

/// Returns whether `issuer` has signed `certificate`. The names decide alone if the algorithm cannot be verified here, as is the case
/// with most parameters of RSA-PSS.
fn has_signed(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    issuer.subject() == certificate.issuer()
        && (certificate.signature_algorithm.algorithm == OID_PKCS1_RSASSAPSS
            || certificate.verify_signature(Some(issuer.public_key()))
                != Err(X509Error::SignatureVerificationError))
}

#[cfg(test)]
mod tests;
