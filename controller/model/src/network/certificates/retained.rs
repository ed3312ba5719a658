//! Decides which certificates a port serves: those that it lists, and those that they replace until they are ready.
//!
//! An automatic certificate is ordered only once a port lists it, so the switch to one would otherwise leave a gap. `apply` reads no
//! certificate, and so retains all that a waiting port loses. Hosts get only those that have a name which the port waits for.

use std::collections::BTreeSet;

use rempart_api::load_balancer::Frontend;
use rempart_api::{Kind, Timestamp};

use super::facts::{covers, dns_names};
use crate::core::object::{Detail, Object, RetainedCertificate, ServedCertificate};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::network::balancers::members::Balancer;

const MAX_RETAINED: usize = 20;

impl Object {
    pub(crate) fn retained_certificates(&self) -> &[RetainedCertificate] {
        if let Detail::LoadBalancer(detail) = &self.detail { &detail.retained } else { &[] }
    }

    fn frontends(&self) -> &[Frontend] {
        if let Spec::LoadBalancer(spec) = &self.spec { &spec.frontends } else { &[] }
    }

    /// Returns the domains that an automatic certificate may be unable to serve. One that no port has listed was not renewed either.
    fn unready_names(&self, now: Timestamp) -> BTreeSet<String> {
        if self.is_overdue(now) { self.ordered_names() } else { self.awaited_names() }
    }

    fn is_overdue(&self, now: Timestamp) -> bool {
        self.issued_certificate().is_some_and(|issued| issued.renew_at <= now)
    }

    fn awaits_upload(&self) -> bool {
        matches!(&self.spec, Spec::Certificate(spec) if spec.domains.is_none() && spec.certificate.is_none())
    }
}

impl State {
    fn listed_certificates<'a>(
        &'a self,
        balancer: &'a Object,
        frontend: &'a Frontend,
    ) -> impl Iterator<Item = &'a Object> + Clone {
        let references = frontend.certificate_refs().iter();
        references
            .filter_map(|one| Some(&**self.get(&self.resolve(one, Kind::Certificate, &balancer.urn).ok()?)?))
    }

    /// Returns the certificates that a frontend serves, the default one first.
    pub(in crate::network) fn served_certificates(
        &self,
        balancer: &Balancer<'_>,
        frontend: &Frontend,
    ) -> Vec<ServedCertificate> {
        // The first certificate for a name is served, so an automatic one that has expired must not hide another.
        let has_expired = |one: &&Object| {
            one.is_overdue(self.core.clock) && one.certificate_expiry() < Some(self.core.clock)
        };
        let (expired, valid): (Vec<_>, Vec<_>) =
            self.listed_certificates(balancer.object, frontend).partition(has_expired);
        let [valid, expired] =
            [valid, expired].map(|listed| listed.into_iter().filter_map(Object::served_certificate));
        valid.chain(self.stand_ins(balancer.object, frontend).cloned()).chain(expired).collect()
    }

    /// Returns the DNS names that a frontend serves once its automatic certificates are issued.
    pub(in crate::network) fn lasting_names(
        &self,
        balancer: &Balancer<'_>,
        frontend: &Frontend,
    ) -> Vec<String> {
        let names = |one: &Object| match one.served_certificate() {
            _ if one.automatic_domains().is_some() => Vec::from_iter(one.ordered_names()),
            Some(uploaded) => dns_names(&uploaded.chain),
            // The upload will have its own warning if it lacks one of these.
            None => self.stand_ins(balancer.object, frontend).flat_map(|one| dns_names(&one.chain)).collect(),
        };
        self.listed_certificates(balancer.object, frontend).flat_map(names).collect()
    }

    /// Returns the names of the retained certificates that some port serves.
    pub(in crate::network) fn retained_in_service<'a>(
        &'a self,
        balancer: &Balancer<'a>,
    ) -> BTreeSet<&'a str> {
        let served =
            balancer.spec.frontends.iter().flat_map(|frontend| self.stand_ins(balancer.object, frontend));
        served.map(|one| one.urn.name()).collect()
    }

    /// Returns the retained certificates that a frontend needs.
    fn stand_ins<'a>(
        &'a self,
        balancer: &'a Object,
        frontend: &'a Frontend,
    ) -> impl Iterator<Item = &'a ServedCertificate> {
        let listed = self.listed_certificates(balancer, frontend);
        let own = balancer
            .retained_certificates()
            .iter()
            .filter(|one| frontend.http.is_some() && one.ports.contains(&frontend.port));
        own.map(|one| &one.certificate).filter(move |retained| {
            let names = dns_names(&retained.chain);
            let replaces = |one: &Object| {
                one.awaits_upload()
                    || one.unready_names(self.core.clock).iter().any(|name| covers(&names, name))
            };
            listed.clone().any(replaces) || listed.clone().all(|one| one.served_certificate().is_none())
        })
    }

    /// Returns the certificates that the balancer `old` has, and that its version `new` must retain.
    fn certificates_to_retain(&self, old: &Object, new: &Object) -> Vec<RetainedCertificate> {
        let mut retained: Vec<RetainedCertificate> = Vec::new();
        for frontend @ Frontend { port, .. } in new.frontends() {
            let listed = self.listed_certificates(new, frontend);
            if !listed
                .clone()
                .any(|one| one.awaits_upload() || !one.unready_names(self.core.clock).is_empty())
            {
                continue;
            }
            let kept = Vec::from_iter(listed.filter_map(Object::served_certificate));
            let former = old.frontends().iter().filter(|former| former.port == *port);
            let former = former
                .flat_map(|former| self.listed_certificates(old, former))
                .filter_map(Object::served_certificate);
            let earlier = old.retained_certificates().iter().filter(|one| one.ports.contains(port));
            let all = former.chain(earlier.map(|one| one.certificate.clone()));
            for certificate in all.filter(|one| kept.iter().all(|kept| kept.urn != one.urn)) {
                match retained.iter_mut().find(|one| one.certificate == certificate) {
                    Some(same) => _ = same.ports.insert(*port),
                    None => retained.push(RetainedCertificate { ports: [*port].into(), certificate }),
                }
            }
        }
        retained
    }
}

impl Tx {
    /// Retains the certificates that the PUT of a balancer takes from ports which await another.
    pub(in crate::network) fn retain_certificates(&self, balancer: &mut Object) -> Result<(), Refusal> {
        let is_known = self.state.core.version >= ClusterVersion::WITH_RETAINED_CERTIFICATES;
        let Some(old) = self.state.get(&balancer.urn).filter(|_| is_known) else { return Ok(()) };
        let retained = self.state.certificates_to_retain(old, balancer);
        if retained.len() > MAX_RETAINED {
            return Err(Refusal::conflict(message!(
                "balancer.too-many-retained",
                "a load balancer keeps at most {MAX_RETAINED} replaced certificates while it awaits others; wait for those, or remove them from its ports"
            )));
        }
        if let Detail::LoadBalancer(detail) = &mut balancer.detail {
            detail.retained = retained;
        }
        Ok(())
    }

    /// Deletes the retained certificates that are no longer needed now that `certificate` is written.
    pub(crate) fn release_predecessors(&mut self, certificate: &Object) {
        let users =
            self.state.referrers(&certificate.urn).filter(|user| !user.retained_certificates().is_empty());
        for mut balancer in Vec::from_iter(users.map(|user| Object::clone(user))) {
            let retained = self.state.certificates_to_retain(&balancer, &balancer);
            if let Detail::LoadBalancer(detail) = &mut balancer.detail
                && detail.retained != retained
            {
                detail.retained = retained;
                self.write(balancer);
            }
        }
    }
}
