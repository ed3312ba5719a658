//! TLS certificates of load balancers and model endpoints. A tenant uploads one, or names its domains and lets the leader order it.
//!
//! Invariants: a certificate has its key; the key is never shown, and goes only to the hosts that serve it; a failed order
//! leaves the previous certificate in service.

pub(crate) mod chain;
mod challenges;
pub(crate) mod facts;
mod managed;
pub(crate) mod orders;
mod retained;
pub(crate) mod rules;
pub(crate) mod status;

use std::collections::BTreeSet;

use crate::core::object::{CertificateDetail, Detail, IssuedCertificate, Object, ServedCertificate};
use crate::core::spec::Spec;

/// The port on which certificate authorities validate a domain.
pub(crate) const CHALLENGE_PORT: u32 = 80;

/// Returns DNS names as a set, in which their order, case and final dots make no difference.
pub(crate) fn name_set(domains: &[String]) -> BTreeSet<String> {
    domains.iter().map(|name| normalise_name(name)).collect()
}

pub(crate) fn normalise_name(domain: &str) -> String {
    domain.trim_end_matches('.').to_ascii_lowercase()
}

impl Object {
    /// Returns the domains of an automatic certificate; `None` for any other object.
    pub fn automatic_domains(&self) -> Option<&[String]> {
        if let Spec::Certificate(spec) = &self.spec { spec.domains.as_deref() } else { None }
    }

    /// Returns the domains of an automatic certificate as they are ordered; empty for any other object.
    pub fn ordered_names(&self) -> BTreeSet<String> {
        name_set(self.automatic_domains().unwrap_or_default())
    }

    /// Returns the result of an automatic certificate's last successful order.
    pub fn issued_certificate(&self) -> Option<&IssuedCertificate> {
        self.certificate_detail()?.issued.as_ref()
    }

    /// Returns that result, unless the domains have changed since.
    fn current_certificate(&self) -> Option<&IssuedCertificate> {
        self.issued_certificate().filter(|issued| {
            Some(&issued.domains[..]) == self.automatic_domains()
                || name_set(&issued.domains) == self.ordered_names()
        })
    }

    /// Returns the domains of an automatic certificate for which it has not been issued yet.
    fn awaited_names(&self) -> BTreeSet<String> {
        &self.ordered_names() - &name_set(self.issued_certificate().map_or(&[], |issued| &issued.domains))
    }

    fn certificate_detail(&self) -> Option<&CertificateDetail> {
        if let Detail::Certificate(detail) = &self.detail { Some(detail) } else { None }
    }

    /// Returns the uploaded or issued certificate; `None` until there is one, and for other kinds.
    pub(crate) fn served_certificate(&self) -> Option<ServedCertificate> {
        let Spec::Certificate(spec) = &self.spec else { return None };
        let (chain, sealed_key) = match self.issued_certificate() {
            Some(issued) => (issued.chain.clone(), issued.sealed_key.clone()),
            None => (spec.certificate.clone()?, spec.private_key.as_ref()?.0.to_string()),
        };
        Some(ServedCertificate { urn: self.urn.clone(), chain, sealed_key })
    }
}
