//! The status of a load balancer, which is derived from its members whenever it is read.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use rempart_api::load_balancer::{MemberState, MemberStatus};
use rempart_api::{Kind, Reference, Urn};

use super::backends::{DesiredCheck, backends};
use super::members::{Balancer, MAX_MEMBERS, Member, is_started};
use crate::core::command::network::{CheckKey, HealthResult};
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::{Detail, Object, ProxyState};
use crate::core::spec::StatusFields;
use crate::core::state::State;
use crate::core::tx::ObjectChange;
use crate::network::certificates;
use crate::network::trace::admission::ClosedMember;

impl State {
    /// Returns the state of one address of a member.
    pub(in crate::network) fn member_state(
        &self,
        check: Option<&DesiredCheck>,
        member: &Member<'_>,
        address: IpAddr,
    ) -> MemberState {
        let Some(placed) = member.placed else { return MemberState::Unusable };
        if !member.is_started() {
            return MemberState::Stopped;
        }
        let Some(check) = check else { return MemberState::Unchecked };
        if !self.host_detail(placed.host).is_some_and(|host| host.reachable) {
            return MemberState::Unknown;
        }
        let target = SocketAddr::new(address, check.port);
        match [check.id, 0].into_iter().find_map(|id| placed.detail.health.get(&CheckKey { target, id })) {
            None => MemberState::Checking,
            Some(HealthResult::Healthy) => MemberState::Healthy,
            Some(HealthResult::Refused) => MemberState::Refused,
            Some(HealthResult::Unresponsive) => MemberState::Unresponsive,
            Some(HealthResult::Failing) => MemberState::Failing,
        }
    }

    /// Returns the state of every member of a balancer, for each frontend, route and IP version; empty for any other object.
    pub fn member_statuses(&self, object: &Object) -> Vec<MemberStatus> {
        let Some(balancer) = self.balancer(object) else { return Vec::new() };
        let nics = self.members(&balancer.network);
        let mut statuses = Vec::new();
        for backend in backends(balancer.spec) {
            let check = backend.check();
            for member in self.backend_members(&balancer, backend, &nics) {
                let status = |address: Option<&IpAddr>| {
                    let mut status = MemberStatus::default();
                    ((status.frontend, status.route), status.by_label) = (backend.position, member.by_label);
                    status.nic_ref = Reference::to_urn(&member.nic);
                    status.instance = member.placed.map(|placed| placed.instance.urn.name().to_owned());
                    status.address = address.map(IpAddr::to_string);
                    status.state = address.map_or(MemberState::Unusable, |address| {
                        self.member_state(check.as_ref(), &member, *address)
                    });
                    status
                };
                statuses.extend(
                    member
                        .addresses
                        .iter()
                        .map(Some)
                        .chain(member.addresses.is_empty().then_some(None))
                        .map(status),
                );
            }
        }
        statuses
    }

    /// Returns whether a balancer's subnet has a route to an internet gateway that allows inbound connections.
    pub(super) fn has_inbound_route(&self, balancer: &Balancer<'_>) -> bool {
        let Some(Detail::Nic(nic)) = self.balancer_nic(balancer.object).map(|nic| &nic.detail) else {
            return false;
        };
        self.get(&nic.subnet)
            .iter()
            .flat_map(|subnet| self.internet_routes(subnet))
            .any(|(_, egress_only)| !egress_only)
    }

    /// Returns the balancers whose status a change can affect.
    pub(crate) fn balancers_affected_by(&self, change: &ObjectChange) -> Vec<Urn> {
        let (before, after) = (change.before.as_deref(), change.after.as_deref());
        let facts = |host: Option<&Object>| match &host?.detail {
            Detail::Host(host) => Some((host.reachable, host.drain.is_some(), host.addresses.public.len())),
            _ => None,
        };
        let is_relevant = match change.urn.kind() {
            Kind::Host => facts(before) != facts(after) && self.of_kind(Kind::LoadBalancer).next().is_some(),
            Kind::Nic
            | Kind::Instance
            | Kind::Certificate
            | Kind::SecurityGroup
            | Kind::SecurityGroupRule => self.has_balancers(change.urn.tenant()),
            _ => false,
        };
        let versions = before.into_iter().chain(after).filter(|_| is_relevant);
        let networks: BTreeSet<Urn> = versions.flat_map(|object| self.networks_with(object)).collect();
        networks
            .iter()
            .flat_map(|network| self.balancers_in(network))
            .map(|balancer| balancer.object.urn.clone())
            .collect()
    }

    /// Returns whether a change of an instance, other than of its NICs or its host, can change the members of a balancer.
    pub(in crate::network) fn changes_membership(&self, before: &Object, after: &Object) -> bool {
        (before.labels != after.labels || is_started(before) != is_started(after))
            && self.has_balancers(after.urn.tenant())
    }
}

pub(super) fn add_fields(state: &State, object: &Object, fields: &mut StatusFields) {
    let members = state.member_statuses(object);
    let mut in_service: BTreeMap<(&str, usize, Option<usize>), bool> = BTreeMap::new();
    for member in &members {
        *in_service.entry((&member.nic_ref.resource, member.frontend, member.route)).or_default() |=
            member.state.is_in_service();
    }
    let mut healthy: BTreeMap<&str, bool> = BTreeMap::new();
    in_service.into_iter().for_each(|((nic, ..), serves)| *healthy.entry(nic).or_insert(true) &= serves);
    let healthy = healthy.into_iter().filter(|(_, is_healthy)| *is_healthy).take(MAX_MEMBERS);
    let balancer = state.balancer(object);
    fields.set("addresses", balancer.as_ref().map(|balancer| balancer.addresses).unwrap_or_default());
    fields.set("healthyMembers", Vec::from_iter(healthy.map(|(nic, _)| Reference::new(nic))));
    fields.set("members", &members);
    if let Some(balancer) = balancer.filter(Balancer::needs_front) {
        fields.set_list("publicAddresses", balancer.public_addresses.iter().map(|(address, _)| address));
        fields.set("hasStandby", state.has_standby(&balancer));
        fields.set_some("hosts", fields.for_operator.then(|| object.service_hosts()));
        fields.set_list("retainedCertificates", state.retained_in_service(&balancer));
    }
}

/// Explains why the public IPs of a balancer receive no traffic, as far as `State` shows.
fn explain_front(state: &State, balancer: &Balancer<'_>) -> Option<Explanation> {
    let nic =
        state.balancer_nic(balancer.object).filter(|nic| state.public_addresses(nic).next().is_some())?;
    let (message, advice) = if balancer.public_addresses.len() < state.public_addresses(nic).count() {
        (
            message!(
                "balancer.public-version",
                "A public IP is unreachable, because the balancer's NIC has no address of its IP version."
            ),
            Message::default(),
        )
    } else if !state.has_inbound_route(balancer) {
        (
            message!(
                "balancer.public-no-route",
                "The public IP is unreachable, because the subnet has no route to an internet gateway that allows inbound connections."
            ),
            Message::default(),
        )
    } else if balancer.object.service_hosts().is_empty() {
        (
            message!(
                "balancer.public-no-host",
                "The public IP is unreachable, because no host can receive its traffic yet. Contact your operator if this persists."
            ),
            message!(
                "balancer.public-no-host-fix",
                "It needs a ready host with a current agent, and with provider-interface or routed-blocks for all its addresses."
            ),
        )
    } else {
        return None;
    };
    Some(Explanation::new("PublicIpUnreachable", &message, message.followed_by(advice)))
}

/// Explains a member that drops the connections of the proxy. It still counts as healthy, because checks bypass security groups.
fn explain_closed_member(state: &State, balancer: &Balancer<'_>) -> Option<Explanation> {
    let ClosedMember { name: member, source, port, .. } = state.member_closed_to_proxy(balancer)?;
    let message = message!(
        "balancer.member-closed-status",
        "The security groups of {member} do not admit the load balancer. Allow TCP port {port} from {source}."
    );
    Some(Explanation::shared("MemberClosed", message))
}

/// Explains a proxy that serves on no reachable host, or that has failed on one.
fn explain_proxy(state: &State, balancer: &Balancer<'_>) -> Option<Explanation> {
    let object = balancer.spec.has_proxy().then_some(balancer.object)?;
    let mut hosts = object
        .service_hosts()
        .iter()
        .filter(|host| state.host_detail(host).is_some_and(|host| host.reachable));
    if let Some(host) = hosts.clone().find(|host| object.proxy_on(host) == Some(ProxyState::Failed)) {
        let message = message!(
            "balancer.proxy-failed",
            "The proxy has failed on one of its hosts, or has not accepted the latest change. Contact your operator if this persists."
        );
        return Some(Explanation::new(
            "ProxyFailed",
            &message,
            message.followed_by(message!(
                "balancer.proxy-failed-fix",
                "The agent's log on {host} has the cause."
            )),
        ));
    }
    let message = message!(
        "balancer.proxy-starting",
        "The proxy for HTTP and the PROXY protocol is not running yet. Contact your operator if this persists."
    );
    let advice = || {
        message.followed_by(message!(
            "balancer.proxy-starting-fix",
            "It needs a ready host with a current agent and a tunnel-address."
        ))
    };
    hosts
        .all(|host| object.proxy_on(host).is_none())
        .then(|| Explanation::new("ProxyStarting", &message, advice()))
}

/// Explains the first problem of a balancer's public IPs, proxy, members or certificates; `None` if all is well, and for any other object.
pub(crate) fn explain(state: &State, object: &Object) -> Option<Explanation> {
    let balancer = state.balancer(object)?;
    explain_front(state, &balancer)
        .or_else(|| explain_outdated_front(state, &balancer))
        .or_else(|| explain_closed_member(state, &balancer))
        .or_else(|| explain_proxy(state, &balancer))
        .or_else(|| explain_members(state, &balancer))
        .or_else(|| {
            state
                .linked(object, Kind::Certificate)
                .find_map(|certificate| certificates::status::explain(state, certificate))
        })
        .or_else(|| explain_lost_member(state, object))
}

fn explain_outdated_front(state: &State, balancer: &Balancer<'_>) -> Option<Explanation> {
    let host = balancer.object.service_hosts().iter().find(|host| state.is_outdated_for(balancer, host))?;
    let message = message!(
        "balancer.old-agent-status",
        "A host of this load balancer ignores its routes and member settings, because its agent is too old. Ask your operator to upgrade it."
    );
    Some(Explanation::new(
        "AgentTooOld",
        &message,
        message.followed_by(message!("balancer.old-agent-host", "The host is {host}.")),
    ))
}

/// Explains a listed member whose NIC has been deleted.
fn explain_lost_member(state: &State, balancer: &Object) -> Option<Explanation> {
    let nic = state.targets(balancer, Kind::Nic).find(|nic| state.get(nic).is_none())?;
    let message = message!(
        "balancer.member-lost",
        "Member {} no longer exists. Remove it from the load balancer, or create it again.",
        nic.name()
    );
    Some(Explanation::shared("ReferenceLost", message))
}

/// Explains the first frontend or route without a member in service.
fn explain_members(state: &State, Balancer { object, spec, .. }: &Balancer<'_>) -> Option<Explanation> {
    let members = state.member_statuses(object);
    let of_backend = |position: (usize, Option<usize>)| {
        members.iter().filter(move |member| (member.frontend, member.route) == position)
    };
    let backend = backends(spec).find(|backend| {
        !backend.is_unused() && !of_backend(backend.position).any(|member| member.state.is_in_service())
    })?;
    let port = backend.name();
    let (reason, message) = match of_backend(backend.position).next() {
        Some(member)
            if member.state == MemberState::Failing
                && backend.check().is_some_and(|check| check.tls.is_some()) =>
        {
            (
                "NoHealthyMember",
                message!(
                    "balancer.tls-check-fails",
                    "Port {port} has no healthy member, because the TLS handshake or the request of the health check fails. Check the members' port, certificate and response."
                ),
            )
        }
        None => (
            "NoMembers",
            message!(
                "balancer.no-members",
                "Port {port} has no members. Add an instance, or give one the member labels."
            ),
        ),
        Some(member) => {
            let name =
                member.instance.as_deref().or(member.nic_ref.resource.rsplit('/').next()).unwrap_or_default();
            (
                if member.state == MemberState::Checking { "AwaitingHealthCheck" } else { "NoHealthyMember" },
                message!(
                    "balancer.no-healthy-member",
                    "Port {port} has no healthy member: {name} {}.",
                    member.state.describe()
                ),
            )
        }
    };
    Some(Explanation::shared(reason, message))
}
