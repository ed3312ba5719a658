//! The certificates in a `configure` request: those that it names, and the balancer's own automatic one.

use std::collections::BTreeSet;

use rempart_api::certificate::CertificateSpec;
use rempart_api::load_balancer::{Frontend, LoadBalancerSpec};
use rempart_api::workflow::ConfigureBalancer;
use rempart_api::{Kind, Reference, Urn};

use crate::core::planner::Planner;
use crate::core::planner::lookup::named;
use crate::core::refusal::Refusal;

impl Planner<'_> {
    /// Gives the HTTPS ports of the balancer `urn` the certificates of the request.
    pub(super) fn edit_certificates(
        &mut self,
        urn: &Urn,
        spec: &mut LoadBalancerSpec,
        request: &ConfigureBalancer,
    ) -> Result<(), Refusal> {
        if request.certificates.is_some() && spec.https_port().is_none() {
            return Err(Refusal::invalid_at(
                "/certificates",
                message!("balancer.needs-https", "needs a port with the protocol https"),
            ));
        }
        let before = self.automatic_certificates(urn, spec);
        let mut listed: Vec<Reference> = Vec::new();
        for (position, name) in request.certificates.iter().flatten().enumerate() {
            let certificate =
                self.read(&named(urn, Kind::Certificate, &format!("/certificates/{position}"), name)?)?;
            listed.extend(Some(Reference::to_urn(&certificate.urn)).filter(|new| !listed.contains(new)));
        }
        let own =
            request.domains.as_ref().map(|domains| self.request_certificate(urn, domains)).transpose()?;
        let is_own =
            |reference: &Reference| self.state().resolve(reference, Kind::Certificate, urn).ok() == own;
        for references in
            spec.frontends.iter_mut().filter_map(|frontend| frontend.http.as_mut()?.certificate_refs.as_mut())
        {
            if request.certificates.is_some() {
                references.clone_from(&listed);
            }
            if !references.iter().any(is_own) {
                // Of two certificates for a name, the first is served, and a new automatic one is meant to replace an earlier upload.
                references.splice(listed.len()..listed.len(), own.as_ref().map(Reference::to_urn));
            }
            if references.is_empty() {
                return Err(Refusal::invalid_at(
                    "/certificates",
                    message!(
                        "balancer.needs-certificate",
                        "an HTTPS port needs a certificate; name one, or give a domain for an automatic one"
                    ),
                ));
            }
        }
        for name in before.difference(&self.automatic_certificates(urn, spec)) {
            self.warn(message!(
                "balancer.certificate-dropped",
                "the automatic certificate {name} is no longer served; to keep it, list it with the other certificates"
            ));
        }
        Ok(())
    }

    /// Returns the names of the automatic certificates in the spec of the balancer `urn`.
    fn automatic_certificates(&self, urn: &Urn, spec: &LoadBalancerSpec) -> BTreeSet<String> {
        let references = spec.frontends.iter().flat_map(Frontend::certificate_refs);
        let all = references.filter_map(|reference| {
            self.live(&self.state().resolve(reference, Kind::Certificate, urn).ok()?)
        });
        all.filter(|one| one.automatic_domains().is_some()).map(|one| one.urn.name().to_owned()).collect()
    }

    /// Creates the automatic certificate that belongs to a balancer, or replaces its domains.
    fn request_certificate(&mut self, balancer: &Urn, domains: &[String]) -> Result<Urn, Refusal> {
        let spec = CertificateSpec { domains: Some(domains.to_vec()), ..CertificateSpec::default() };
        let existing = self.live(balancer).and_then(|owner| {
            let mut parts = self.state().parts_of(balancer);
            parts
                .find(|part| part.automatic_domains().is_some() && part.is_part_of(&owner, true))
                .map(|part| part.urn.clone())
        });
        if let Some(urn) = existing {
            self.update(&urn, |put| put.spec = spec.into())?;
            return Ok(urn);
        }
        let urn = self.free_name(&balancer.sibling(Kind::Certificate, balancer.name()));
        self.create(self.put_spec(&urn, spec.into()), Some(balancer))?;
        Ok(urn)
    }
}
