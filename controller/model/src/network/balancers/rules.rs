//! Validates load balancers.

use std::collections::BTreeSet;

use rempart_api::load_balancer::{Frontend, LoadBalancerSpec, ProxyProtocol};
use rempart_api::{Kind, Urn};

use super::members::{MAX_MEMBERS, MAX_TOTAL_MEMBERS};
use crate::core::object::Object;
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::{Link, LinkStrength, SpecRules, check_count, check_range};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::network::desired::network_of;

const MAX_FRONTENDS: usize = 50;
/// The limit for all balancers of a network. It bounds the rules and the health checks on each of its hosts.
const MAX_FRONTENDS_PER_NETWORK: usize = 200;
const MAX_LABELS: usize = 16;
/// The longest key or value of a label.
const MAX_LABEL_LENGTH: usize = 63;

impl SpecRules for LoadBalancerSpec {
    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_count(faults, "/spec/frontends", self.frontends.len(), 1, MAX_FRONTENDS);
        let members: usize =
            self.frontends.iter().map(|frontend| frontend.target.members.iter().flatten().count()).sum();
        if members > MAX_TOTAL_MEMBERS {
            let why = format!("must have at most {MAX_TOTAL_MEMBERS} members in all; got {members}");
            faults.push(FieldError::new("/spec/frontends", why));
        }
        for (position, frontend) in self.frontends.iter().enumerate().take(MAX_FRONTENDS) {
            let pointer = format!("/spec/frontends/{position}");
            let collides =
                |other: &Frontend| other.port == frontend.port && other.protocol.overlaps(frontend.protocol);
            if self.frontends[..position].iter().any(collides) {
                let why = format!("port {} already has a frontend for this protocol", frontend.port);
                faults.push(FieldError::new(format!("{pointer}/port"), why));
            }
            check_frontend(faults, &pointer, frontend);
        }
    }

    fn links(&self) -> Vec<Link<'_>> {
        let mut links = vec![
            Link::new("/spec/nicRef", &self.nic_ref, Kind::Nic, LinkStrength::Strong).exclusive().fixed(),
        ];
        let group =
            |group| Link::new("/spec/securityGroupRef", group, Kind::SecurityGroup, LinkStrength::Strong);
        links.extend(self.security_group_ref.as_ref().map(group));
        for (frontend, Frontend { target, .. }) in self.frontends.iter().enumerate() {
            // A member may be deleted while it is listed, so that an instance can be replaced.
            links.extend(target.members.iter().flatten().enumerate().map(|(position, member)| {
                let pointer = format!("/spec/frontends/{frontend}/target/members/{position}");
                Link::new(pointer, member, Kind::Nic, LinkStrength::AtPut)
            }));
        }
        links
    }
}

fn check_frontend(faults: &mut Vec<FieldError>, pointer: &str, frontend: &Frontend) {
    let (target, check) = (&frontend.target, frontend.target.health_check);
    for (field, value, low, high) in [
        ("port", Some(frontend.port), 1, 65_535),
        ("target/port", target.port, 1, 65_535),
        ("target/healthCheck/port", check.and_then(|check| check.port), 1, 65_535),
        ("target/healthCheck/interval", check.map(|check| check.interval), 1, 86_400),
        ("target/healthCheck/timeout", check.map(|check| check.timeout), 1, 600),
        ("target/healthCheck/retry", check.map(|check| check.retry), 0, 10),
    ] {
        value
            .into_iter()
            .for_each(|value| check_range(faults, &format!("{pointer}/{field}"), value.into(), low, high));
    }
    let members = target.members.iter().flatten().count();
    check_count(faults, &format!("{pointer}/target/members"), members, 0, MAX_MEMBERS);
    if let Some(labels) = &target.member_labels {
        let pointer = format!("{pointer}/target/memberLabels");
        check_count(faults, &pointer, labels.len(), 0, MAX_LABELS);
        let is_long = |text: &String| text.chars().count() > MAX_LABEL_LENGTH;
        if labels.iter().any(|(key, value)| key.is_empty() || is_long(key) || is_long(value)) {
            let why = format!(
                "keys must have 1 to {MAX_LABEL_LENGTH} characters, and values at most {MAX_LABEL_LENGTH}"
            );
            faults.push(FieldError::new(pointer, why));
        }
    }
    if target.proxy_protocol == Some(ProxyProtocol::V2) {
        let why = "v2 is not supported; use none, with which members see the client's address as the source";
        faults.push(FieldError::new(format!("{pointer}/target/proxyProtocol"), why));
    }
}

impl Tx {
    /// Checks that a balancer's new members are other NICs of the same network. A member that
    /// was already listed may have been recreated elsewhere, which must not block other changes.
    pub(crate) fn check_balancer(&self, balancer: &Object) -> Result<(), Refusal> {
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
                "is the balancer's own NIC; list the NICs of instances".to_owned()
            } else if network_of(nic) != network && !listed.contains(&nic.urn) {
                format!(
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
        if faults.is_empty() { Ok(()) } else { Err(Refusal::invalid(faults)) }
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
        let why =
            "no host receives the traffic of all these public IPs; use a separate load balancer for each";
        Err(Refusal::conflict_at("/spec/publicIpRefs", why))
    }

    fn check_frontend_count(&self, balancer: &Object, network: &Urn) -> Result<(), Refusal> {
        let others =
            self.state.balancers_in(network).into_iter().filter(|other| other.object.uid != balancer.uid);
        let count: usize =
            others.chain(self.state.balancer(balancer)).map(|one| one.spec.frontends.len()).sum();
        if count <= MAX_FRONTENDS_PER_NETWORK {
            return Ok(());
        }
        Err(Refusal::conflict(format!(
            "the load balancers of network {} may have {MAX_FRONTENDS_PER_NETWORK} ports in all, but would have {count}; remove some, or use another network",
            network.name()
        )))
    }
}
