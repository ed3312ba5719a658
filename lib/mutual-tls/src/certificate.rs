//! Parsed certificates, and their PEM encoding.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::digest::{SHA256, digest};
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::{Identity, IdentityError};

/// The certificate of a controller or host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The subject.
    pub identity: Identity,
    /// SHA-256 of the public key (SPKI, DER) in lower-case hexadecimal. `State` stores this value for a host.
    pub key_sha256: String,
    /// Start of the validity period.
    pub not_before: SystemTime,
    /// End of the validity period.
    pub not_after: SystemTime,
    /// The DER encoding.
    pub der: CertificateDer<'static>,
}

/// The validity period of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// Start of the period.
    pub not_before: SystemTime,
    /// End of the period.
    pub not_after: SystemTime,
}

impl Validity {
    /// Reads the validity period of any X.509 certificate.
    ///
    /// # Errors
    /// When `der` is not a certificate.
    pub fn read(der: &CertificateDer<'_>) -> Result<Validity, IdentityError> {
        let parsed = X509Certificate::from_der(der);
        let (_, parsed) = parsed.map_err(|error| IdentityError::Certificate(error.to_string()))?;
        Ok(Validity {
            not_before: time_of(parsed.validity().not_before.timestamp()),
            not_after: time_of(parsed.validity().not_after.timestamp()),
        })
    }
}

impl Certificate {
    /// Parses a certificate without verifying it.
    ///
    /// # Errors
    /// When `der` is not the certificate of a controller or host.
    pub fn read(der: &CertificateDer<'_>) -> Result<Certificate, IdentityError> {
        let bad = |why: String| IdentityError::Certificate(why);
        let (_, parsed) = X509Certificate::from_der(der).map_err(|error| bad(error.to_string()))?;
        let mut names = parsed.subject().iter_common_name();
        let name = match (names.next(), names.next()) {
            (Some(name), None) => name.as_str().map_err(|error| bad(error.to_string()))?,
            _ => return Err(bad("it must have exactly one common name".to_owned())),
        };
        let Validity { not_before, not_after } = Validity::read(der)?;
        Ok(Certificate {
            identity: name.parse().map_err(bad)?,
            key_sha256: sha256_hex(parsed.public_key().raw),
            not_before,
            not_after,
            der: der.clone().into_owned(),
        })
    }

    /// Returns whether the certificate has expired.
    pub fn is_expired(&self) -> bool {
        SystemTime::now() > self.not_after
    }

    /// Returns the time until expiry, or zero if the certificate has expired.
    pub fn remaining(&self) -> Duration {
        self.not_after.duration_since(SystemTime::now()).unwrap_or_default()
    }

    /// Returns the time until renewal is due, which is at half of the lifetime.
    pub fn until_renewal(&self) -> Duration {
        let lifetime = self.not_after.duration_since(self.issued()).unwrap_or_default();
        (self.issued() + lifetime / 2).duration_since(SystemTime::now()).unwrap_or_default()
    }

    /// Returns the time of signing. `not_before` is backdated to tolerate slow clocks.
    fn issued(&self) -> SystemTime {
        self.not_before + crate::ca::MAX_CLOCK_SKEW
    }

    /// Returns the public key (SPKI, DER).
    ///
    /// # Errors
    /// Never for a certificate from [`read`](Self::read).
    pub fn public_key(&self) -> Result<Vec<u8>, IdentityError> {
        let parsed = X509Certificate::from_der(&self.der);
        let (_, parsed) = parsed.map_err(|error| IdentityError::Certificate(error.to_string()))?;
        Ok(parsed.public_key().raw.to_vec())
    }

    /// Returns the current time clamped to the validity period, so that verification checks everything except that period.
    pub(crate) fn nearest_valid_time(der: &CertificateDer<'_>) -> Option<UnixTime> {
        let (_, parsed) = X509Certificate::from_der(der).ok()?;
        let (begin, end) =
            (parsed.validity().not_before.timestamp(), parsed.validity().not_after.timestamp());
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let now = i64::try_from(now).ok()?;
        // A certificate that ends before it begins is verified at its end, and rejected.
        let at = u64::try_from(now.max(begin).min(end)).ok()?;
        Some(UnixTime::since_unix_epoch(Duration::from_secs(at)))
    }
}

fn time_of(unix_seconds: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(u64::try_from(unix_seconds).unwrap_or_default())
}

/// Returns the SHA-256 of `bytes` in lower-case hexadecimal.
pub fn sha256_hex(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}

/// Encodes a certificate as PEM.
pub fn to_pem(der: &CertificateDer<'_>) -> String {
    pem_block("CERTIFICATE", der)
}

/// Encodes any DER object as PEM.
pub fn pem_block(label: &str, der: &[u8]) -> String {
    let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new(label, der), config)
}

/// Decodes the first certificate in a PEM text.
///
/// # Errors
/// When the text contains no certificate.
pub fn from_pem(text: &str) -> Result<CertificateDer<'static>, IdentityError> {
    let blocks = pem::parse_many(text).map_err(|error| IdentityError::Certificate(error.to_string()))?;
    let block = blocks.into_iter().find(|block| block.tag() == "CERTIFICATE");
    let block =
        block.ok_or_else(|| IdentityError::Certificate("no CERTIFICATE block in the PEM data".to_owned()))?;
    Ok(block.into_contents().into())
}
