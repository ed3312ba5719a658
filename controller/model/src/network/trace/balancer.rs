//! Follows a traced connection through a load balancer to each of its members in service.

use std::net::IpAddr;

use rempart_api::load_balancer::{Frontend, MemberState};
use rempart_api::network::Direction;
use rempart_api::trace::{Connection, Trace};

use super::{TraceResult, Tracer, blocked};
use crate::core::agents::AgentFeature;
use crate::core::cidr_block::{number_of, parse_address};
use crate::core::message::Message;
use crate::core::object::{Detail, Object, ProxyState};
use crate::core::refusal::Refusal;
use crate::core::state::State;
use crate::network::balancers::backends::{Backend, backends};
use crate::network::balancers::desired::protocol_numbers;
use crate::network::balancers::members::{Balancer, port};
use crate::network::desired::{GuestRoutes, PlacedNic};
use crate::network::policy::is_public;
use crate::network::routes::routers::{NextHop, Routers};

/// Traces an inbound connection to a load balancer, from the external network or from behind an instance.
///
/// # Errors
/// `object` is no load balancer, or the source is no address.
pub fn trace_to_balancer(state: &State, object: &Object, connection: &Connection) -> Result<Trace, Refusal> {
    let source = parse_address(&connection.to).map_err(|why| Refusal::invalid_at("/to", why))?;
    let (balancer, nic) = state
        .balancer(object)
        .zip(state.balancer_nic(object))
        .ok_or_else(|| Refusal::not_found(&object.urn))?;
    let nics = state.members(&balancer.network);
    let routers = Routers::of(state, &balancer.network, &nics);
    let public = state.public_addresses(nic).find(|public| public.is_ipv4() == source.is_ipv4());
    let route = routers
        .lookup(nic, source)
        .filter(|_| public.is_none() || !(source.is_unspecified() || is_public(source)));
    Ok(Tracer::follow_peer(state, connection, source, public, |path, source| {
        match (&route, balancer.address_like(source), public) {
            (Some((destination, NextHop::Instance(router))), Some(address), _) => {
                path.pass_router(*destination, router, address);
                path.filter(router, &nics, Direction::Egress, address)?;
                path.balance(&balancer, None, &nics, [source, address])
            }
            (_, _, Some(public)) => path.enter_balancer(&balancer, nic, &nics, [source, public]),
            _ => Err(blocked(
                Some(&object.urn),
                message!(
                    "trace.no-public-address",
                    "{} has no public {} address",
                    object.urn.name(),
                    number_of(source).0
                ),
            )),
        }
    }))
}

impl Tracer<'_> {
    /// Sends to the first address of `balancer` in an IP version that `instance` has.
    pub(super) fn send_to_balancer(&mut self, instance: &Object, balancer: &Balancer<'_>) -> TraceResult {
        let routes = GuestRoutes::of(self.state, instance);
        let own = routes.nics().iter().filter(|nic| nic.network == balancer.network);
        let is_usable = |address: &&IpAddr| own.clone().any(|nic| nic.source_for(**address).is_some());
        let Some(address) = balancer.addresses.iter().find(is_usable) else {
            let (name, balancer) = (instance.urn.name(), &balancer.object.urn);
            let why = message!(
                "balancer.trace-outside",
                "{name} has no address in the network of load balancer {}",
                balancer.name()
            );
            return Err(blocked(Some(balancer), why));
        };
        self.send(instance, *address, Some(&balancer.network))
    }

    /// Follows a packet from `source`, outside of the network, to a public address on the `nic` of `balancer`.
    pub(super) fn enter_balancer(
        &mut self,
        balancer: &Balancer<'_>,
        nic: &Object,
        nics: &[PlacedNic<'_>],
        [source, public]: [IpAddr; 2],
    ) -> TraceResult {
        let urn = &balancer.object.urn;
        let name = message!("balancer.trace-name", "load balancer {}", urn.name());
        self.pass(Some(urn), message!("trace.public-address", "{name} has the public IP {public}"));
        let pair = balancer.public_addresses.iter().find(|(own, _)| *own == public);
        let (Some((_, private)), Detail::Nic(detail)) = (pair, &nic.detail) else {
            let why = message!(
                "trace.private-address-missing",
                "the NIC has no private {} address for {public} to map to",
                number_of(public).0
            );
            return Err(blocked(Some(&nic.urn), why));
        };
        let Some(holder) = balancer.object.service_hosts().first() else {
            return Err(blocked(
                Some(urn),
                message!(
                    "balancer.trace-no-host",
                    "no host can receive the traffic of {public}; contact your operator"
                ),
            ));
        };
        self.admit_external(&detail.subnet, &balancer.network, holder, [source, public])?;
        self.balance(balancer, None, nics, [source, *private])
    }

    /// Checks that a proxy runs, and that it has a certificate if the port needs one.
    fn enter_proxy(&self, balancer: &Balancer<'_>, frontend: &Frontend, name: &Message) -> TraceResult {
        let object = balancer.object;
        let serves = |host: &String| object.proxy_on(host).is_some_and(|proxy| proxy != ProxyState::Failed);
        if !object.service_hosts().iter().any(serves) {
            return Err(blocked(
                Some(&object.urn),
                message!("balancer.trace-no-proxy", "the proxy of {name} is not running"),
            ));
        }
        if !frontend.certificate_refs().is_empty()
            && self.state.served_certificates(balancer, frontend).is_empty()
        {
            let why = message!(
                "balancer.trace-no-certificate",
                "{name} has no issued or uploaded certificate for port {}",
                frontend.port
            );
            return Err(blocked(Some(&object.urn), why));
        }
        Ok(())
    }

    /// Follows a packet that a guest, or else an external client, has sent from `source` to an address of `balancer`. The trace passes only if every member in
    /// service accepts it, because any of them may get the connection.
    pub(super) fn balance(
        &mut self,
        balancer: &Balancer<'_>,
        client: Option<&PlacedNic<'_>>,
        nics: &[PlacedNic<'_>],
        [source, address]: [IpAddr; 2],
    ) -> TraceResult {
        let urn = &balancer.object.urn;
        let name = message!("balancer.trace-name", "load balancer {}", urn.name());
        client.map_or(Ok(()), |client| self.check_agent(client, AgentFeature::LoadBalancers))?;
        if !balancer.groups.is_empty() {
            self.filter_by_groups(
                &name,
                &balancer.groups,
                &balancer.network,
                nics,
                Direction::Ingress,
                source,
            )?;
        }
        let frontends = || balancer.spec.frontends.iter();
        let is_traced = |frontend: &&Frontend| {
            self.traffic.includes(protocol_numbers(frontend.protocol), port(frontend.port))
        };
        let Some(frontend) = frontends().find(is_traced) else {
            let ports: Vec<String> =
                frontends().map(|own| format!("{}/{}", own.port, own.mode().name())).collect();
            return Err(blocked(
                Some(urn),
                message!(
                    "balancer.trace-no-frontend",
                    "{name} has no frontend for this traffic; its ports are {}",
                    ports.join(", ")
                ),
            ));
        };
        if frontend.is_proxied() {
            self.enter_proxy(balancer, frontend, &name)?;
        }
        if frontend.redirects() {
            self.pass(
                Some(urn),
                message!("balancer.trace-redirects", "{name} redirects port {} to HTTPS", frontend.port),
            );
            return Ok(());
        }
        let mut used =
            backends(balancer.spec).filter(|own| std::ptr::eq(own.frontend, frontend) && !own.is_unused());
        used.try_for_each(|backend| self.forward(balancer, backend, client, nics, [source, address]))
    }

    /// Continues [`Tracer::balance`] to the members of the frontend, or of one of its routes.
    fn forward(
        &mut self,
        balancer: &Balancer<'_>,
        backend: Backend<'_>,
        client: Option<&PlacedNic<'_>>,
        nics: &[PlacedNic<'_>],
        [source, address]: [IpAddr; 2],
    ) -> TraceResult {
        let (urn, frontend, check) = (&balancer.object.urn, backend.frontend, backend.check());
        let name = message!("balancer.trace-name", "load balancer {}", urn.name());
        let (mut serving, mut others) = (Vec::new(), Vec::new());
        for member in self.state.backend_members(balancer, backend, nics) {
            let target = member
                .addresses
                .iter()
                .copied()
                .find(|own| frontend.is_proxied() || own.is_ipv4() == address.is_ipv4());
            let Some((placed, target)) = member.placed.zip(target) else { continue };
            if member.is_started() {
                self.check_agent(placed, AgentFeature::LoadBalancers)?;
            }
            match self.state.member_state(check.as_ref(), &member, target) {
                state if state.is_in_service() => serving.push((placed, target)),
                state => others.push((placed.instance.urn.name(), state)),
            }
        }
        if serving.is_empty() {
            let is_open = |(_, state): &&(&str, MemberState)| {
                matches!(state, MemberState::Checking | MemberState::Unknown)
            };
            let (version, port) = (number_of(address).0, backend.name());
            let why = match (others.iter().find(is_open), others.first()) {
                (Some((member, state)), _) => message!(
                    "balancer.trace-undecided",
                    "unknown: {name} has no healthy {version} member for port {port}: {member} {}",
                    state.describe()
                ),
                (None, Some((member, state))) => message!(
                    "balancer.trace-unhealthy",
                    "{name} has no healthy {version} member for port {port}: {member} {}",
                    state.describe()
                ),
                (None, None) => {
                    message!("balancer.trace-no-member", "{name} has no {version} member for port {port}")
                }
            };
            return Err(blocked(Some(urn), why));
        }
        let (from, to, count) = (backend.name(), backend.target_port(), serving.len() + others.len());
        self.pass(
            Some(urn),
            message!(
                "balancer.trace-forwards",
                "{name} forwards port {from} to port {to}; members in service: {} of {count}",
                serving.len()
            ),
        );
        let (steps, routers) = (self.steps.len(), Routers::of(self.state, &balancer.network, nics));
        for (member, target) in serving {
            // The steps of one member stand for all, unless another blocks the connection.
            self.steps.truncate(steps);
            self.traffic.redirect(to);
            if let Some(proxy) = balancer.address_like(target).filter(|_| frontend.is_proxied()) {
                self.pass(
                    Some(urn),
                    message!("balancer.trace-proxies", "{name} opens its own connection, from {proxy}"),
                );
                self.arrive(member, nics, proxy, target)?;
            } else if client.is_some_and(|client| client.instance.uid == member.instance.uid) {
                // The guest sees its own connection come from the balancer.
                self.filter(member, nics, Direction::Ingress, source)?;
            } else if let Some(client) = client {
                self.follow_route(&routers, client, nics, [source, target])
                    .unwrap_or_else(|| self.deliver(&routers, [client, member], nics, [source, target]))?;
            } else {
                self.arrive(member, nics, source, target)?;
            }
        }
        Ok(())
    }
}
