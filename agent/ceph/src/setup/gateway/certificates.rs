//! The certificates of the object gateway: those of its private authority, and one that the operator supplies.

use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PublicKeyData as _,
};
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use serde::{Deserialize, Serialize};
use time::{Duration, OffsetDateTime};

use crate::error::refuse;
use crate::{CephError, files};

/// Nothing renews these certificates, so they last for as long as the hardware.
const LIFETIME: Duration = Duration::days(20 * 365);

/// A certificate chain with its private key, in PEM.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Identity {
    pub(super) chain: String,
    pub(super) key: String,
}

/// The operator's certificate for S3.
#[derive(Serialize, Deserialize)]
pub(super) struct OwnCertificate {
    pub(super) identity: Identity,
    /// The CA certificate in PEM, or `None` if a public CA issued the certificate.
    pub(super) authority: Option<String>,
}

impl From<rcgen::Error> for CephError {
    fn from(error: rcgen::Error) -> CephError {
        CephError::Refused(format!("cannot create the gateway's certificate: {error}"))
    }
}

fn parameters(names: Vec<String>, common_name: &str) -> Result<CertificateParams, CephError> {
    let (mut parameters, now) = (CertificateParams::new(names)?, OffsetDateTime::now_utc());
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    (parameters.not_before, parameters.not_after) = (now - Duration::days(1), now + LIFETIME);
    Ok(parameters)
}

impl Identity {
    pub(super) fn new_authority() -> Result<Identity, CephError> {
        let (key, mut parameters) =
            (KeyPair::generate()?, parameters(Vec::new(), "Rempart object storage authority")?);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Ok(Identity { chain: parameters.self_signed(&key)?.pem(), key: key.serialize_pem() })
    }

    /// Issues a server's certificate for host names or addresses, as this authority.
    pub(super) fn issue(&self, subjects: Vec<String>) -> Result<Identity, CephError> {
        let issuer = Issuer::from_ca_cert_pem(&self.chain, KeyPair::from_pem(&self.key)?)?;
        let (key, mut parameters) = (KeyPair::generate()?, parameters(subjects, "Rempart object storage")?);
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        // Python's strict verification requires this extension.
        parameters.use_authority_key_identifier_extension = true;
        Ok(Identity { chain: parameters.signed_by(&key, &issuer)?.pem(), key: key.serialize_pem() })
    }

    /// Returns the chain and the key as one file.
    pub(super) fn to_pem(&self) -> String {
        format!("{}\n{}\n", self.chain, self.key)
    }

    /// Checks that the first certificate belongs to the key, and is one for `host`.
    pub(super) fn check(&self, host: &str) -> Result<(), CephError> {
        let der = CertificateDer::from_pem_slice(self.chain.as_bytes()).ok();
        let Some(certificate) = der.as_ref().and_then(|der| ParsedCertificate::try_from(der).ok()) else {
            refuse!("the file of --certificate has no certificate in PEM; convert it with openssl x509");
        };
        let Ok(key) = KeyPair::from_pem(&self.key) else {
            refuse!("the file of --key has no unencrypted private key in PEM; convert it with openssl pkey");
        };
        if *certificate.subject_public_key_info() != key.subject_public_key_info() {
            refuse!(
                "the key does not belong to the first certificate; put the server's certificate first, and pass its key"
            );
        }
        if !ServerName::try_from(host).is_ok_and(|name| verify_server_name(&certificate, &name).is_ok()) {
            refuse!(
                "the certificate is not valid for {host}; pass one for that name with --certificate and --key"
            );
        }
        Ok(())
    }
}

/// Returns the PEM blocks of a file whose label ends as given. A file may hold both the chain and the key.
fn read_blocks(path: &Path, label_end: &str) -> Result<String, CephError> {
    let text = files::read(path)?.replace('\r', "");
    let blocks = text.split("-----BEGIN ").skip(1).filter_map(|block| {
        let label = block.split_once("-----")?.0;
        let body = block.split_once("-----END ")?.0;
        label.ends_with(label_end).then(|| format!("-----BEGIN {body}-----END {label}-----\n"))
    });
    Ok(blocks.collect())
}

impl OwnCertificate {
    pub(super) fn read(
        chain: &Path,
        key: &Path,
        authority: Option<&Path>,
    ) -> Result<OwnCertificate, CephError> {
        let identity =
            Identity { chain: read_blocks(chain, "CERTIFICATE")?, key: read_blocks(key, "PRIVATE KEY")? };
        let authority = authority.map(|path| read_blocks(path, "CERTIFICATE")).transpose()?;
        if authority.as_deref() == Some("") {
            refuse!("the file of --ca-certificate has no certificate in PEM; convert it with openssl x509");
        }
        Ok(OwnCertificate { identity, authority })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_needs_its_own_key_and_the_name_of_the_url() {
        let authority = Identity::new_authority().unwrap();
        let [own, other] =
            ["*.example.eu", "192.0.2.1"].map(|subject| authority.issue(vec![subject.to_owned()]).unwrap());
        own.check("s3.example.eu").unwrap();
        other.check("192.0.2.1").unwrap();
        assert!(own.check("s3.example.fr").unwrap_err().to_string().contains("not valid for s3.example.fr"));
        let mixed = Identity { key: other.key, ..own };
        assert!(mixed.check("s3.example.eu").unwrap_err().to_string().contains("does not belong"));
    }

    #[test]
    fn one_file_from_windows_can_hold_the_key_and_the_chain() {
        let own = Identity::new_authority().unwrap().issue(vec!["s3.example.eu".to_owned()]).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("\u{feff}{}{}", own.key, own.chain).replace('\n', "\r\n")).unwrap();
        let read = OwnCertificate::read(file.path(), file.path(), Some(file.path())).unwrap();
        assert_eq!((read.identity.chain, read.identity.key), (own.chain.clone(), own.key));
        assert_eq!(read.authority, Some(own.chain));
    }
}
