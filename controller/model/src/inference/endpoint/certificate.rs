//! Reads the facts of an endpoint's certificate, for its status. `apply` never depends on them, so parsers may differ between releases.

use rempart_api::Timestamp;
use x509_parser::extensions::GeneralName;

/// The facts of the first certificate in a chain.
pub(super) struct CertificateFacts {
    /// The first DNS name that is not a wildcard, or else the first wildcard.
    dns_name: Option<String>,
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
        let names = alternatives.iter().flat_map(|extension| &extension.value.general_names);
        let is_plain = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
        let usable = names.filter_map(|name| match name {
            GeneralName::DNSName(name) if is_plain(name.strip_prefix("*.").unwrap_or(name)) => Some(*name),
            _ => None,
        });
        let dns_name = usable.min_by_key(|name| name.starts_with('*')).map(str::to_owned);
        let expires_at = Timestamp::from_unix_ms(certificate.validity().not_after.timestamp() * 1000);
        Some(CertificateFacts { dns_name, expires_at })
    }

    /// Returns a host name for which the certificate is valid. The endpoint's name takes the place of a wildcard.
    pub(super) fn host_name(&self, endpoint: &str) -> Option<String> {
        Some(self.dns_name.as_ref()?.replace('*', &endpoint.replace('.', "-")))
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
