//! TLS certificates of load balancers. A tenant uploads one, or names its domains and lets the leader order it.
//!
//! Invariants: a certificate has its key; the key is never shown, and goes only to the hosts of a front that serves it; a failed order
//! leaves the previous certificate in service.

pub(crate) mod facts;
mod orders;
pub(crate) mod rules;
pub(crate) mod status;

use rempart_api::Urn;

use crate::core::object::{CertificateDetail, Detail, Object};
use crate::core::spec::Spec;

/// The port on which certificate authorities validate a domain.
pub(crate) const CHALLENGE_PORT: u32 = 80;

/// A certificate as a proxy serves it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServedCertificate {
    /// The resource, under whose name the key is sealed.
    pub urn: Urn,
    /// The certificate and its intermediate certificates, in PEM format.
    pub chain: String,
    /// The sealed private key.
    pub sealed_key: String,
}

impl Object {
    /// Returns the domains of an automatic certificate; `None` for any other object.
    pub fn automatic_domains(&self) -> Option<&[String]> {
        if let Spec::Certificate(spec) = &self.spec { spec.domains.as_deref() } else { None }
    }

    fn certificate_detail(&self) -> Option<&CertificateDetail> {
        if let Detail::Certificate(detail) = &self.detail { Some(detail) } else { None }
    }

    /// Returns the uploaded or issued certificate; `None` until there is one, and for other kinds.
    pub(crate) fn served_certificate(&self) -> Option<ServedCertificate> {
        let Spec::Certificate(spec) = &self.spec else { return None };
        let (chain, sealed_key) = match self.certificate_detail().and_then(|detail| detail.issued.as_ref()) {
            Some(issued) => (issued.chain.clone(), issued.sealed_key.clone()),
            None => (spec.certificate.clone()?, spec.private_key.as_ref()?.0.to_string()),
        };
        Some(ServedCertificate { urn: self.urn.clone(), chain, sealed_key })
    }
}
