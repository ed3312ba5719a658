//! Judges a certificate chain as clients would, except for their trust in its root, which may be private.
//!
//! Certificates are linked by name here. The service has verified the signatures of an upload, and has put it in order.

use rempart_api::Timestamp;
use x509_parser::certificate::X509Certificate;
use x509_parser::pem::Pem;
use x509_parser::public_key::PublicKey;

use super::facts::{CertificateFacts, normalise_pem};
use crate::core::message::Message;

/// The amount by which the issuer's clock may be ahead.
const CLOCK_SKEW_MS: i64 = 300_000;

/// The object identifiers of signatures with MD5 or SHA-1.
const WEAK_SIGNATURES: [&str; 3] = ["1.2.840.113549.1.1.4", "1.2.840.113549.1.1.5", "1.2.840.10045.4.1"];

/// The fault of a chain whose other certificates have nothing to do with the server's.
pub const WRONG_INTERMEDIATE: Message = message!(
    "certificate.intermediate-wrong",
    "has intermediate certificates, but not the one that signed it; use the chain that was issued with it"
);

/// Checks that a new chain begins with a certificate that is valid at `now`, and that TLS libraries accept all its certificates.
/// `previous` is the chain that it replaces, whose intermediate certificates it may need.
///
/// # Errors
/// The reason, which completes a sentence about the field.
pub fn check_certificate(chain: &str, previous: Option<&str>, now: Timestamp) -> Result<(), Message> {
    let facts = CertificateFacts::read(chain).ok_or(message!(
        "certificate.not-pem",
        "is not a certificate in PEM format, which begins with -----BEGIN CERTIFICATE-----"
    ))?;
    if facts.expires_at < now {
        return Err(message!("certificate.expired", "has expired; renew it first"));
    }
    if facts.valid_from.unix_ms() > now.unix_ms() + CLOCK_SKEW_MS {
        return Err(message!(
            "certificate.not-yet-valid",
            "is not valid yet; upload it once its validity has begun"
        ));
    }
    with_certificates(chain, |all| {
        if !all.first().is_some_and(|own| matches!(own.subject_alternative_name(), Ok(Some(_)))) {
            return Err(message!(
                "certificate.no-alternative-name",
                "has no subject alternative name, which clients require; have it issued again with its DNS names"
            ));
        }
        all.iter().try_for_each(check_strength)
    })?;
    if previous.is_some_and(|previous| is_cut_short(chain, previous)) {
        return Err(message!(
            "certificate.intermediate-dropped",
            "lacks the intermediate certificate that the current one has; upload the full chain, often called fullchain.pem"
        ));
    }
    check_path(chain, now)
}

/// Refuses what Debian's OpenSSL would not load.
fn check_strength(certificate: &X509Certificate<'_>) -> Result<(), Message> {
    // Nobody verifies the signature of a root.
    if !is_root(certificate)
        && WEAK_SIGNATURES.contains(&certificate.signature_algorithm.algorithm.to_id_string().as_str())
    {
        return Err(message!(
            "certificate.weak-signature",
            "has a certificate that is signed with SHA-1 or MD5; have it issued again with SHA-256"
        ));
    }
    let is_short = match certificate.public_key().parsed() {
        Ok(PublicKey::RSA(key)) => key.modulus.len() < 256,
        Ok(PublicKey::EC(key)) => key.key_size() < 256,
        _ => false,
    };
    if is_short {
        return Err(message!(
            "certificate.short-key",
            "has a certificate whose key is too short; use RSA with 2048 bits or more, or ECDSA with 256"
        ));
    }
    Ok(())
}

/// Calls `judge` with the readable certificates of a chain.
fn with_certificates<T>(chain: &str, judge: impl FnOnce(&[X509Certificate<'_>]) -> T) -> T {
    let blocks: Vec<Pem> =
        Pem::iter_from_buffer(normalise_pem(chain).as_bytes()).map_while(Result::ok).collect();
    judge(&Vec::from_iter(blocks.iter().filter_map(|block| block.parse_x509().ok())))
}

/// Returns whether a certificate is its own issuer.
pub fn is_root(certificate: &X509Certificate<'_>) -> bool {
    certificate.subject() == certificate.issuer()
}

/// Checks that a server may use the first certificate, and that the certificates of its issuers are valid at `now`.
pub(super) fn check_path(chain: &str, now: Timestamp) -> Result<(), Message> {
    let is_valid = |one: &X509Certificate<'_>| {
        let [start, end] =
            [one.validity().not_before, one.validity().not_after].map(|time| time.timestamp() * 1000);
        (start - CLOCK_SKEW_MS..end).contains(&now.unix_ms())
    };
    with_certificates(chain, |all| {
        let Some((mut current, others)) = all.split_first() else { return Ok(()) };
        for (depth, _) in (0..).zip(all) {
            if matches!(current.extended_key_usage(), Ok(Some(usage)) if !(usage.value.server_auth || depth > 0 && usage.value.any))
            {
                return Err(message!(
                    "certificate.not-for-servers",
                    "may not be used by servers; have it issued again with the extended key usage serverAuth"
                ));
            }
            let issuers = others.iter().filter(|other| other.subject() == current.issuer());
            current = match issuers.max_by_key(|issuer| is_valid(issuer)) {
                None if depth == 0 && !others.is_empty() && !is_root(current) => {
                    return Err(WRONG_INTERMEDIATE);
                }
                Some(issuer) if !is_root(current) => issuer,
                _ => break,
            };
            if !is_valid(current) {
                return Err(message!(
                    "certificate.intermediate-expired",
                    "has a root or intermediate certificate that has expired or is not valid yet; get the current chain from the authority, or remove it if clients do not need it"
                ));
            }
            // Clients trust a root whatever its extensions say.
            if is_root(current) {
                break;
            }
            if !may_sign(current, depth) {
                return Err(message!(
                    "certificate.intermediate-may-not-sign",
                    "has an intermediate certificate that may not sign the certificates below it; have the chain issued again"
                ));
            }
        }
        Ok(())
    })
}

/// Returns whether a certificate is that of an authority, which may have `depth` further authorities below it.
fn may_sign(issuer: &X509Certificate<'_>, depth: u32) -> bool {
    matches!(issuer.basic_constraints(), Ok(Some(own)) if own.value.ca && own.value.path_len_constraint.is_none_or(|max| depth <= max))
        && !matches!(issuer.key_usage(), Ok(Some(usage)) if !usage.value.key_cert_sign())
}

/// Returns whether a chain consists of one certificate that another has signed.
pub(super) fn lacks_issuer(chain: &str) -> bool {
    with_certificates(chain, |all| matches!(all, [only] if !is_root(only)))
}

/// Returns whether the chain `new` ends below an intermediate certificate that `old` has.
pub(crate) fn is_cut_short(new: &str, old: &str) -> bool {
    let missing = with_certificates(new, |all| {
        all.last().filter(|last| !is_root(last)).map(|last| last.issuer().to_string())
    });
    with_certificates(old, |all| {
        all.iter().any(|one| !is_root(one) && Some(one.subject().to_string()) == missing)
    })
}
