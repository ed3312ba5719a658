//! Reads X.509 certificates, for statuses and for admission. `apply` never depends on the results, so parsers may differ between releases.

use rempart_api::Timestamp;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::{Pem, parse_x509_pem};
use x509_parser::public_key::PublicKey;

/// The amount by which the issuer's clock may be ahead.
const CLOCK_SKEW_MS: i64 = 300_000;

/// The object identifiers of signatures with MD5 or SHA-1.
const WEAK_SIGNATURES: [&str; 3] = ["1.2.840.113549.1.1.4", "1.2.840.113549.1.1.5", "1.2.840.10045.4.1"];

/// The facts of the first certificate in a chain.
pub(crate) struct CertificateFacts {
    pub(crate) dns_names: Vec<String>,
    pub(crate) issuer: Option<String>,
    valid_from: Timestamp,
    pub(crate) expires_at: Timestamp,
}

/// Repairs PEM text in which parsers would silently skip a block: it has byte order marks or indented lines, or was joined from files
/// without a final line break.
pub fn normalise_pem(pem: &str) -> String {
    let separated = pem.replace('\u{feff}', "").replace("----------BEGIN", "-----\n-----BEGIN");
    separated.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")
}

impl CertificateFacts {
    pub(crate) fn read(chain: &str) -> Option<CertificateFacts> {
        let (_, pem) = parse_x509_pem(normalise_pem(chain).as_bytes()).ok()?;
        let certificate = pem.parse_x509().ok()?;
        let alternatives = certificate.subject_alternative_name().ok()?;
        let names = alternatives.iter().flat_map(|extension| &extension.value.general_names);
        let is_plain = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
        let usable = names.filter_map(|name| match name {
            GeneralName::DNSName(name) if is_plain(name.strip_prefix("*.").unwrap_or(name)) => {
                Some((*name).to_owned())
            }
            _ => None,
        });
        let (issuer, validity) = (certificate.issuer(), certificate.validity());
        let issuer =
            issuer.iter_organization().chain(issuer.iter_common_name()).find_map(|name| name.as_str().ok());
        Some(CertificateFacts {
            dns_names: usable.collect(),
            issuer: issuer.map(|name| name.chars().filter(|c| !c.is_control()).take(128).collect()),
            valid_from: Timestamp::from_unix_ms(validity.not_before.timestamp() * 1000),
            expires_at: Timestamp::from_unix_ms(validity.not_after.timestamp() * 1000),
        })
    }

    /// Returns a host name for which the certificate is valid. If it has only wildcards, `label` takes the place of the first.
    pub(crate) fn host_name(&self, label: &str) -> Option<String> {
        let name = self.dns_names.iter().min_by_key(|name| name.starts_with('*'))?;
        Some(name.replace('*', &label.replace('.', "-")))
    }
}

/// Returns the time at which a certificate that arrives at `now` has a third of its remaining life left; `None` if it is unusable.
pub fn renewal_time(chain: &str, now: Timestamp) -> Option<Timestamp> {
    let remaining = CertificateFacts::read(chain)?.expires_at.unix_ms() - now.unix_ms();
    (remaining > 0).then(|| Timestamp::from_unix_ms(now.unix_ms() + remaining / 3 * 2))
}

/// Checks that a new chain begins with a certificate that is valid at `now`, and that TLS libraries accept all its certificates.
///
/// # Errors
/// The reason, which completes a sentence about the field.
pub fn check_certificate(chain: &str, now: Timestamp) -> Result<(), &'static str> {
    if chain.contains("PRIVATE KEY") {
        return Err(super::rules::CONTAINS_KEY);
    }
    let facts = CertificateFacts::read(chain)
        .ok_or("is not a certificate in PEM format, which begins with -----BEGIN CERTIFICATE-----")?;
    if facts.expires_at < now {
        return Err("has expired; renew it first");
    }
    if facts.valid_from.unix_ms() > now.unix_ms() + CLOCK_SKEW_MS {
        return Err("is not valid yet; upload it once its validity has begun");
    }
    let damaged = "has a damaged certificate; export the chain again";
    for (position, pem) in Pem::iter_from_buffer(normalise_pem(chain).as_bytes()).enumerate() {
        let pem = pem.map_err(|_| damaged)?;
        let certificate = pem.parse_x509().map_err(|_| damaged)?;
        if position == 0 && !matches!(certificate.subject_alternative_name(), Ok(Some(_))) {
            return Err(
                "has no subject alternative name, which clients require; the server's own certificate must come first in the chain",
            );
        }
        check_strength(&certificate)?;
    }
    Ok(())
}

/// Refuses what Debian's OpenSSL would not load.
fn check_strength(certificate: &X509Certificate<'_>) -> Result<(), &'static str> {
    // Nobody verifies the signature of a root.
    let is_root = certificate.subject() == certificate.issuer();
    if !is_root
        && WEAK_SIGNATURES.contains(&certificate.signature_algorithm.algorithm.to_id_string().as_str())
    {
        return Err("has a certificate that is signed with SHA-1 or MD5; have it issued again with SHA-256");
    }
    let is_short = match certificate.public_key().parsed() {
        Ok(PublicKey::RSA(key)) => key.modulus.len() < 256,
        Ok(PublicKey::EC(key)) => key.key_size() < 256,
        _ => false,
    };
    if is_short {
        return Err(
            "has a certificate whose key is too short; use RSA with 2048 bits or more, or ECDSA with 256",
        );
    }
    Ok(())
}

#[test]
fn joined_and_indented_files_keep_all_their_blocks() {
    let block = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----";
    for saved in
        [block.to_owned(), format!("\u{feff}{block}"), format!("\n{block}\n").replace('\n', " \r\n\t")]
    {
        assert_eq!(normalise_pem(&saved.repeat(2)), format!("{block}\n{block}"));
    }
}
