//! Reads the facts of an endpoint's certificate, for its status. `apply` never depends on them, so parsers may differ between releases.

use rempart_api::Timestamp;
use x509_parser::extensions::GeneralName;

/// The facts of the first certificate in a chain.
pub(super) struct CertificateFacts {
    /// The first DNS name that is not a wildcard.
    pub(super) host_name: Option<String>,
    pub(super) expires_at: Timestamp,
}

/// Removes the mark that editors on Windows put before a file. PEM parsers would skip the first block.
pub fn without_byte_order_mark(pem: &str) -> &str {
    pem.trim_start_matches('\u{feff}')
}

impl CertificateFacts {
    pub(super) fn read(chain: &str) -> Option<CertificateFacts> {
        let (_, pem) = x509_parser::pem::parse_x509_pem(without_byte_order_mark(chain).as_bytes()).ok()?;
        let certificate = pem.parse_x509().ok()?;
        let alternatives = certificate.subject_alternative_name().ok()?;
        let mut names = alternatives.iter().flat_map(|extension| &extension.value.general_names);
        let is_plain = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
        let host_name = names.find_map(|name| match name {
            GeneralName::DNSName(name) if is_plain(name) => Some((*name).to_owned()),
            _ => None,
        });
        let expires_at = Timestamp::from_unix_ms(certificate.validity().not_after.timestamp() * 1000);
        Some(CertificateFacts { host_name, expires_at })
    }
}

/// Checks that a new chain begins with a certificate that has not expired at `now`.
///
/// # Errors
/// The reason, which completes a sentence about the field.
pub fn check_certificate(chain: &str, now: Timestamp) -> Result<(), String> {
    match CertificateFacts::read(chain) {
        None => {
            Err("is not a certificate in PEM format, which begins with -----BEGIN CERTIFICATE-----"
                .to_owned())
        }
        Some(facts) if facts.expires_at < now => Err("has expired; renew it first".to_owned()),
        Some(_) => Ok(()),
    }
}
