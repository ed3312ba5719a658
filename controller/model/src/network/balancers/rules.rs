//! Rules for load balancers.

mod frontends;

use std::collections::BTreeSet;

use rempart_api::fields::FieldRules as _;
use rempart_api::load_balancer::MAX_FRONTENDS;
use rempart_api::load_balancer::{Frontend, LoadBalancerSpec};
use rempart_api::{ErrorCode, Kind, Urn};

use super::backends::{all_backends, backends};
use super::members::MAX_TOTAL_MEMBERS;
use crate::core::explanation::Explanation;
use crate::core::object::{Detail, Meters, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{
    Admission, Admitted, Link, LinkStrength, Spec, SpecRules, StatusFields, check_count, without,
};
use crate::core::state::State;
use crate::core::tx::{ObjectChange, Tx};
use crate::network::desired::network_of;

/// The limit for all balancers of a network, in which a route counts as a port. It bounds the rules and the health checks on each of its hosts.
const MAX_FRONTENDS_PER_NETWORK: usize = 200;
/// The limits for a tenant, whatever its quota. They bound the processes that it can start on a host, and that host's desired state.
const MAX_PROXIES_PER_TENANT: usize = 100;
const MAX_CERTIFICATES_PER_TENANT: usize = 200;

impl SpecRules for LoadBalancerSpec {
    without!(zone, usage);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_count(faults, "/spec/frontends", self.frontends.len(), 1, MAX_FRONTENDS);
        let members: usize =
            all_backends(self).map(|backend| backend.target.members.iter().flatten().count()).sum();
        if members > MAX_TOTAL_MEMBERS {
            let why = message!(
                "balancer.too-many-members",
                "must have at most {MAX_TOTAL_MEMBERS} members in all; got {members}"
            );
            faults.add("/spec/frontends", why);
        }
        for (position, frontend) in self.frontends.iter().enumerate().take(MAX_FRONTENDS) {
            let pointer = format!("/spec/frontends/{position}");
            let collides =
                |other: &Frontend| other.port == frontend.port && other.protocol.overlaps(frontend.protocol);
            if self.frontends[..position].iter().any(collides) {
                let why = message!(
                    "balancer.port-taken",
                    "port {} already has a frontend for this protocol",
                    frontend.port
                );
                faults.add(format!("{pointer}/port"), why);
            }
            let own = all_backends(self).filter(|backend| backend.position.0 == position);
            own.take(frontends::MAX_ROUTES + 1).for_each(|backend| frontends::check_backend(faults, backend));
            frontends::check_proxy(faults, &pointer, frontend, self);
        }
    }

    fn links(&self) -> Vec<Link<'_>> {
        let mut links = self.declared_links();
        for backend in all_backends(self) {
            let (at, target) = (backend.pointer(), backend.target);
            let certificates = backend.frontend.certificate_refs().iter().filter(|_| backend.route.is_none());
            links.extend(certificates.enumerate().map(|(position, certificate)| {
                let pointer = format!("{at}/http/certificateRefs/{position}");
                // Several ports may share a certificate.
                let link = Link::new(pointer, certificate, Kind::Certificate, LinkStrength::Strong);
                Link { repeatable: true, ..link }
            }));
            // A member may be deleted while it is listed, so that an instance can be replaced.
            links.extend(target.members.iter().flatten().enumerate().map(|(position, member)| {
                let pointer = format!("{at}/target/members/{position}");
                Link::new(pointer, member, Kind::Nic, LinkStrength::AtPut)
            }));
        }
        links
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        tx.check_not_bridged(&object)?;
        tx.admit_balancer(&mut object)?;
        Ok(put.activate(tx, object))
    }

    fn meters(&self, _state: &State, _object: &Object) -> Option<Meters> {
        Some(Meters::default())
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        super::status::add_fields(state, object, fields);
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        super::status::explain(state, object)
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        state.balancers_affected_by(change)
    }
}

impl Tx {
    /// Checks a balancer against the resources that it names, and forgets the reports of proxies that it no longer has.
    pub(crate) fn admit_balancer(&self, balancer: &mut Object) -> Result<(), Refusal> {
        if let (Spec::LoadBalancer(spec), Detail::LoadBalancer(detail)) =
            (&balancer.spec, &mut balancer.detail)
        {
            detail.proxies.retain(|host, _| spec.has_proxy() && detail.hosts.contains(host));
        }
        // Whoever may only read a certificate of another workspace must not serve its domains.
        let is_foreign = |link: &Link<'_>| {
            link.kind == Kind::Certificate
                && self.state.target(balancer, link).is_ok_and(|urn| urn.parent() != balancer.urn.parent())
        };
        if let Some(link) = balancer.spec.links().into_iter().find(is_foreign) {
            return Err(Refusal::invalid_at(
                link.pointer,
                message!(
                    "balancer.foreign-certificate",
                    "must be a certificate of the load balancer's workspace"
                ),
            ));
        }
        self.retain_certificates(balancer)?;
        self.check_proxy_count(balancer)?;
        self.check_agents_of_fronts(balancer)?;
        self.state.check_grpc(balancer)?;
        self.check_members(balancer)
    }

    /// Refuses new settings that a host of the balancer's front would ignore. `fleet::agents` does so for the hosts of instances.
    fn check_agents_of_fronts(&self, balancer: &Object) -> Result<(), Refusal> {
        let state = &self.state;
        let old = state.get(&balancer.urn).and_then(|old| state.balancer(old));
        let Some((old, new)) = old.zip(state.balancer(balancer)) else { return Ok(()) };
        let is_added = new.ports_with_routing().any(|port| old.ports_with_routing().all(|own| own != port));
        if is_added && balancer.service_hosts().iter().any(|host| state.is_outdated_for(&new, host)) {
            let why = message!(
                "balancer.old-agents",
                "the hosts of this load balancer have an agent that is too old for these settings; an operator must first upgrade those agents"
            );
            return Err(Refusal::conflict(why).with_code(ErrorCode::AgentTooOld, [balancer.urn.clone()]));
        }
        Ok(())
    }

    fn check_proxy_count(&self, balancer: &Object) -> Result<(), Refusal> {
        let others = self
            .state
            .of_tenant(Kind::LoadBalancer, balancer.urn.tenant())
            .filter(|other| other.uid != balancer.uid);
        let (mut proxies, mut certificates) = (0, 0);
        for object in others.map(|other| &**other).chain([balancer]) {
            let Spec::LoadBalancer(spec) = &object.spec else { continue };
            certificates += object.retained_certificates().iter().map(|one| one.ports.len()).sum::<usize>();
            certificates +=
                backends(spec).filter(|backend| backend.target.tls_ca_certificate.is_some()).count();
            proxies += usize::from(spec.has_proxy());
            certificates +=
                spec.frontends.iter().map(|frontend| frontend.certificate_refs().len()).sum::<usize>();
        }
        if proxies > MAX_PROXIES_PER_TENANT {
            return Err(Refusal::conflict(message!(
                "balancer.too-many-proxies",
                "a tenant may have {MAX_PROXIES_PER_TENANT} load balancers with HTTP or the PROXY protocol; delete one, or add the port to one of them"
            )));
        }
        if certificates > MAX_CERTIFICATES_PER_TENANT {
            return Err(Refusal::conflict(message!(
                "balancer.too-many-certificates",
                "the HTTPS ports of a tenant may have {MAX_CERTIFICATES_PER_TENANT} certificates in all, but would have {certificates}; remove some, or combine their domains"
            )));
        }
        Ok(())
    }

    /// Checks that a balancer's new members are other NICs of the same network. A member that
    /// was already listed may have been recreated elsewhere, which must not block other changes.
    fn check_members(&self, balancer: &Object) -> Result<(), Refusal> {
        let state = &self.state;
        let Some(own) = state.balancer_nic(balancer) else { return Ok(()) };
        let network = network_of(own);
        network.iter().try_for_each(|network| self.check_frontend_count(balancer, network))?;
        let listed: BTreeSet<Urn> =
            state.get(&balancer.urn).iter().flat_map(|old| state.targets(old, Kind::Nic)).collect();
        let members = balancer.spec.links().into_iter().filter(|link| link.strength == LinkStrength::AtPut);
        let fault = |link: Link<'_>| {
            let nic = state.get(&state.target(balancer, &link).ok()?)?;
            let why = if nic.uid == own.uid {
                message!("balancer.own-nic", "is the balancer's own NIC; list the NICs of instances")
            } else if network_of(nic) != network && !listed.contains(&nic.urn) {
                message!(
                    "balancer.nic-elsewhere",
                    "NIC {} is not in the balancer's network {}",
                    nic.urn.name(),
                    network.as_ref().map_or("", Urn::name)
                )
            } else {
                return None;
            };
            Some(FieldError::new(link.pointer, why))
        };
        let faults: Vec<FieldError> = members.filter_map(fault).collect();
        faults.into_result()
    }

    /// Refuses to give the NIC of a balancer public IPs that work on different hosts, because one front receives them all.
    pub(crate) fn check_nic_of_balancer(&self, nic: &Object) -> Result<(), Refusal> {
        let state = &self.state;
        if !state.referrers(&nic.urn).any(|user| user.urn.kind() == Kind::LoadBalancer)
            || !state.has_routed_blocks()
        {
            return Ok(());
        }
        let serves_all =
            |host: &str| state.public_addresses(nic).all(|address| state.serves_address(host, address));
        if state.public_addresses(nic).count() < 2 || state.hosts().any(|(host, _)| serves_all(host)) {
            return Ok(());
        }
        let why = message!(
            "balancer.split-addresses",
            "no host receives the traffic of all these public IPs; use a separate load balancer for each"
        );
        Err(Refusal::conflict_at("/spec/publicIpRefs", why))
    }

    fn check_frontend_count(&self, balancer: &Object, network: &Urn) -> Result<(), Refusal> {
        let others =
            self.state.balancers_in(network).into_iter().filter(|other| other.object.uid != balancer.uid);
        let count: usize =
            others.chain(self.state.balancer(balancer)).map(|one| backends(one.spec).count()).sum();
        if count <= MAX_FRONTENDS_PER_NETWORK {
            return Ok(());
        }
        Err(Refusal::conflict(message!(
            "balancer.too-many-ports",
            "the load balancers of network {} may have {MAX_FRONTENDS_PER_NETWORK} ports in all, but would have {count}; remove some, or use another network",
            network.name()
        )))
    }
}
