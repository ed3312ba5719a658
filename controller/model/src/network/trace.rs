//! Predicts from State alone whether a connection passes, checking it in the order in which guests and hosts do.
//!
//! A trace passes only if the configuration allows the connection and its replies, and the guests at its ends are known to run.
//! `agent/net/tests/packets/trace.rs` compares it with real packets.

pub(crate) mod admission;
mod any_peer;
mod balancer;
mod bridged;
mod external;
mod filter;
mod internet;
mod liveness;
mod local_source;
pub(super) mod ports;
mod routers;

use std::net::IpAddr;

use rempart_api::network::Direction;
use rempart_api::trace::{Connection, Trace, TraceStep};
use rempart_api::{Kind, Urn};

use super::desired::{GuestNic, GuestRoutes, PlacedNic};
use super::policy::is_public;
use super::routes::routers::Routers;
use crate::core::agents::AgentFeature;
use crate::core::cidr_block::{CidrBlock, address_of, number_of, parse_address};
use crate::core::message::Message;
use crate::core::object::{Detail, Object};
use crate::core::refusal::Refusal;
use crate::core::state::State;
use any_peer::PeerBlocks;
pub use balancer::trace_to_balancer;
use filter::Traffic;
pub use local_source::trace_from_neighbour;

/// The most public addresses of an instance that an inbound trace tries. Any other can be named as the destination.
const MAX_TRACED_ADDRESSES: usize = 8;

/// Traces a connection from `instance`, or to it if the connection is inbound.
///
/// # Errors
/// `to` is neither an address nor an instance or a load balancer of the workspace.
pub fn trace(state: &State, instance: &Object, connection: &Connection) -> Result<Trace, Refusal> {
    let refuse = |why: Message| Refusal::invalid_at("/to", why);
    let (to, address) = (&connection.to, parse_address(&connection.to));
    if connection.inbound {
        return Ok(trace_inbound(state, instance, connection, address.map_err(refuse)?));
    }
    if let Ok(address) = address {
        return Ok(Tracer::follow_peer(state, connection, address, None, |path, to| {
            path.send(instance, to, None)
        }));
    }
    let name = to
        .strip_suffix(".internal")
        .filter(|_| state.get(&instance.urn.sibling(Kind::Instance, to)).is_none());
    let to = name.unwrap_or(to);
    let Some(peer) = state.get(&instance.urn.sibling(Kind::Instance, to)) else {
        let balancer = state
            .get(&instance.urn.sibling(Kind::LoadBalancer, to))
            .and_then(|object| state.balancer(object));
        let unknown = || {
            refuse(message!(
                "trace.unknown-endpoint",
                "{to:?} is neither an IP address nor an instance in this workspace"
            ))
        };
        let balancer = balancer.ok_or_else(unknown)?;
        return Ok(Tracer::follow(state, connection, |path| path.send_to_balancer(instance, &balancer)));
    };
    if state.targets(peer, Kind::Nic).next().is_none() {
        return Err(refuse(message!("trace.no-nic", "{to} has no network interface")));
    }
    Ok(Tracer::follow(state, connection, |path| path.send_to_instance(instance, peer)))
}

/// Traces an inbound connection to a public address in the workspace of `neighbour`.
///
/// # Errors
/// The workspace has no such address, or the source is no address of the same IP version.
pub fn trace_to_public_address(
    state: &State,
    neighbour: &Urn,
    public: IpAddr,
    connection: &Connection,
) -> Result<Trace, Refusal> {
    let refuse = |why: Message| Refusal::invalid_at("/to", why);
    let source = match parse_address(&connection.to).map_err(refuse)? {
        source if source.is_unspecified() => any_address_like(public),
        source if source.is_ipv4() == public.is_ipv4() => source,
        source => {
            return Err(refuse(message!(
                "route.family-mismatch",
                "{source} and {public} are of different IP versions"
            )));
        }
    };
    let Some(resource) = public_ip(state, neighbour, public) else {
        return Err(refuse(message!(
            "trace.foreign-public-address",
            "{public} is not a public IP of this workspace; specify an instance instead"
        )));
    };
    Ok(trace_entry(state, connection, resource, [source, public]))
}

fn trace_entry(
    state: &State,
    connection: &Connection,
    resource: &Object,
    [source, public]: [IpAddr; 2],
) -> Trace {
    Tracer::follow_peer(state, connection, source, Some(public), |path, source| {
        path.enter(resource, public, source)
    })
}

/// Traces an inbound connection to a public address of `instance` that admits it, or else to the first. A private source may be behind
/// another instance.
fn trace_inbound(state: &State, instance: &Object, connection: &Connection, source: IpAddr) -> Trace {
    let nics = state.targets(instance, Kind::Nic).filter_map(|nic| state.get(&nic));
    let resources = nics.flat_map(|nic| state.targets(nic, Kind::PublicIp)).filter_map(|urn| state.get(&urn));
    let traces = resources.filter_map(|resource| {
        let public = address(resource).filter(|public| public.is_ipv4() == source.is_ipv4())?;
        Some(trace_entry(state, connection, resource, [source, public]))
    });
    let traces =
        traces.take(MAX_TRACED_ADDRESSES).chain(bridged::trace_inbound(state, instance, connection, source));
    let direct = traces.min_by_key(|trace| (!trace.passes, !trace.is_restricted(), !trace.is_unknown()));
    let prefers_route = direct.is_none() || !(source.is_unspecified() || is_public(source));
    prefers_route
        .then(|| routers::trace_from_behind(state, instance, connection, source))
        .flatten()
        .or(direct)
        .unwrap_or_else(|| {
            let why = message!(
                "trace.no-public-address",
                "{} has no public {} address",
                instance.urn.name(),
                number_of(source).0
            );
            Trace { passes: false, steps: vec![blocked(Some(&instance.urn), why)] }
        })
}

fn address(public_ip: &Object) -> Option<IpAddr> {
    if let Detail::PublicIp(public) = &public_ip.detail { Some(public.address) } else { None }
}

/// Finds the resource of a public address in the workspace of `neighbour`. Other workspaces must stay hidden from the caller.
fn public_ip<'a>(state: &'a State, neighbour: &Urn, public: IpAddr) -> Option<&'a Object> {
    let mut resources = state.collection(&neighbour.sibling(Kind::PublicIp, ""));
    resources.find(|resource| address(resource) == Some(public)).map(|resource| &**resource)
}

/// Returns the unspecified address of the same IP version, which stands for any external host.
fn any_address_like(address: IpAddr) -> IpAddr {
    address_of(number_of(address).0, 0)
}

fn blocked(resource: Option<&Urn>, message: Message) -> TraceStep {
    TraceStep {
        passes: false,
        reference: resource.map(Urn::to_string),
        message: message.to_string(),
        message_id: message.id(),
        only_for: Box::default(),
    }
}

/// The result of part of a path. The error is the step that ends the trace.
type TraceResult = Result<(), TraceStep>;

/// The state of a trace in progress.
struct Tracer<'a> {
    state: &'a State,
    traffic: Traffic,
    steps: Vec<TraceStep>,
    /// Obstacles inside the guests at its ends. They are reported last, so that a stopped instance's rules can still be traced.
    obstacles: Vec<TraceStep>,
    /// Collects the blocks that rules and routes distinguish, if the trace is one of those for any external address.
    peers: Option<PeerBlocks>,
}

impl<'a> Tracer<'a> {
    fn new(state: &'a State, traffic: Traffic) -> Tracer<'a> {
        Tracer { state, traffic, steps: Vec::new(), obstacles: Vec::new(), peers: None }
    }

    fn follow(
        state: &'a State,
        connection: &Connection,
        walk: impl FnOnce(&mut Tracer<'a>) -> TraceResult,
    ) -> Trace {
        let mut path = Tracer::new(state, Traffic::of(connection));
        let end = walk(&mut path).err();
        let end = end.or_else(|| path.obstacles.into_iter().min_by_key(TraceStep::is_unknown));
        Trace { passes: end.is_none(), steps: path.steps.into_iter().chain(end).collect() }
    }

    fn pass(&mut self, resource: Option<&Urn>, message: Message) {
        self.steps.push(TraceStep { passes: true, ..blocked(resource, message) });
    }

    fn blocks(&self, network: &Urn) -> Vec<CidrBlock> {
        self.state.get(network).map(|network| network.blocks()).unwrap_or_default()
    }

    /// Sends to the address of `peer` in a network that both share, or else to its public address.
    fn send_to_instance(&mut self, instance: &Object, peer: &Object) -> TraceResult {
        let (own, peer_routes) = (GuestRoutes::of(self.state, instance), GuestRoutes::of(self.state, peer));
        let link = |nic: &GuestNic<'_>| nic.detail.scopes().macs;
        let shared =
            peer_routes.nics().iter().filter(|nic| own.nics().iter().any(|own| link(own) == link(nic)));
        let private = shared
            .clone()
            .flat_map(|nic| nic.detail.dhcp_addresses().map(move |address| (address, Some(&nic.network))));
        let public = peer_routes.nics().iter().flat_map(|nic| self.state.public_addresses(nic.nic));
        let addresses: Vec<_> = private.chain(public.map(|address| (address, None))).collect();
        let usable = addresses.iter().find(|(address, _)| own.default_for(*address).is_some());
        let Some((to, network)) = usable.or(addresses.first()).copied() else {
            if let Some(nic) = shared.clone().next() {
                return Err(bridged::unknown_address(peer, nic));
            }
            let (name, peer_name) = (instance.urn.name(), peer.urn.name());
            let why = message!(
                "trace.no-shared-network",
                "{peer_name} shares no network with {name} and has no public IP"
            );
            return Err(blocked(Some(&peer.urn), why));
        };
        if instance.uid != peer.uid && own.is_local(to) {
            return Err(address_conflict(instance, to));
        }
        self.send(instance, to, network)
    }

    /// Follows the first packet out of `instance`. `meant` is the network of `to`, if the caller named an instance.
    fn send(&mut self, instance: &Object, to: IpAddr, peer_network: Option<&Urn>) -> TraceResult {
        let (state, name) = (self.state, instance.urn.name());
        let routes = GuestRoutes::of(state, instance);
        let Some(primary) = routes.nics().first() else {
            return Err(blocked(
                Some(&instance.urn),
                message!("trace.no-nic", "{name} has no network interface"),
            ));
        };
        self.obstacles.extend(liveness::obstacle(state, instance, &routes, to));
        if routes.is_local(to) {
            self.pass(
                Some(&instance.urn),
                message!(
                    "trace.own-address",
                    "{to} is an address of {name} itself, so no packet leaves the guest"
                ),
            );
            return Ok(());
        }
        let Some((nic, source)) = routes.to(to).and_then(|nic| Some((nic, nic.source_for(to)?))) else {
            if let Some(nic) = routes.nics().iter().find(|nic| nic.source_for(to).is_some()) {
                return Err(bridged::no_gateway(nic, to));
            }
            let why = message!(
                "trace.family-missing",
                "the instance has no {} address from which to reach {to}",
                number_of(to).0
            );
            return Err(blocked(Some(&primary.nic.urn), why));
        };
        let reaches_peer = |network: &Urn| match peer_network {
            Some(peer_network) => peer_network == network,
            None => self.blocks(network).iter().any(|block| block.contains_address(to)),
        };
        let is_internal = reaches_peer(&nic.network);
        if !is_internal && let Some(other) = routes.nics().iter().find(|other| reaches_peer(&other.network)) {
            let why = message!(
                "trace.wrong-nic",
                "{name} sends packets for {to} through NIC {}, which is in another network; add a route through NIC {} in the guest",
                nic.nic.urn.name(),
                other.nic.urn.name()
            );
            return Err(blocked(Some(&nic.nic.urn), why));
        }
        let members = state.members(&nic.network);
        let Some(own) = members.iter().find(|member| member.nic.uid == nic.nic.uid) else {
            return Err(blocked(
                Some(&instance.urn),
                message!("trace.no-host", "{name} has not been placed on a host yet"),
            ));
        };
        if let Some(provider) = nic.provider {
            return self.send_bridged(provider, (own, nic), &members, [source, to]);
        }
        self.pass(Some(&own.nic.urn), message!("trace.source-address", "{name} sends from {source} to {to}"));
        self.note_routes(&nic.network);
        self.filter(own, &members, Direction::Egress, to)?;

        if let Some(balancer) =
            state.balancers_in(&nic.network).iter().find(|balancer| balancer.addresses.contains(&to))
        {
            return self.balance(balancer, Some(own), &members, [source, to]);
        }
        let routers = Routers::of(state, &nic.network, &members);
        if let Some(result) = self.follow_route(&routers, own, &members, [source, to]) {
            return result;
        }
        if !is_internal {
            return self.leave(own, &nic.network, to);
        }
        let Some(peer) = members.iter().find(|member| member.detail.addresses.contains(&to)) else {
            let why = message!("trace.address-unassigned", "no instance in the network has the address {to}");
            return Err(blocked(Some(&nic.network), why));
        };
        self.deliver(&routers, [own, peer], &members, [source, to])
    }

    fn check_tunnel(&self, own: &str, peer: &str) -> TraceResult {
        // A tunnel has one IP version.
        let version =
            |host| self.state.network_settings(host).map(|carrier| carrier.tunnel_address.is_ipv4());
        if version(own).is_none() || version(own) != version(peer) {
            let why = message!(
                "trace.no-tunnel",
                "there is no tunnel between the hosts of the two instances; an operator must check their tunnel-address \
                settings"
            );
            return Err(blocked(None, why.to_owned()));
        }
        Ok(())
    }

    /// Ends a connection that needs a feature which the host of `nic` lacks.
    fn check_agent(&self, nic: &PlacedNic<'_>, feature: AgentFeature) -> TraceResult {
        if !self.state.lacks(nic.host, feature) {
            return Ok(());
        }
        let (urn, noun) = (&nic.instance.urn, feature.noun());
        let name = urn.name();
        let why = message!(
            "agent.trace",
            "the agent on the host of {name} is too old for {noun}; ask your operator to upgrade it"
        );
        Err(blocked(Some(urn), why))
    }

    /// Follows a packet from `source` into the guest that has the address `to`, and its reply out again.
    fn arrive(
        &mut self,
        member: &PlacedNic<'_>,
        members: &[PlacedNic<'_>],
        source: IpAddr,
        to: IpAddr,
    ) -> TraceResult {
        self.filter(member, members, Direction::Ingress, source)?;
        let (instance, nic) = (member.instance, &member.nic.urn);
        let (name, routes) = (instance.urn.name(), GuestRoutes::of(self.state, instance));
        if member.detail.provider_network.is_none()
            && !member.detail.dhcp_addresses().any(|address| address == to)
        {
            let why = message!(
                "trace.secondary-address",
                "DHCP assigns only a NIC's first IPv4 address; {to} works only if you add it in the guest of {name}"
            );
            return Err(blocked(Some(nic), why));
        }
        if routes.is_local(source) {
            return Err(address_conflict(instance, source));
        }
        if let Some(other) = routes.to(source).filter(|other| other.nic.urn != *nic) {
            let why = message!(
                "trace.asymmetric-route",
                "{name} receives it on NIC {} but replies through NIC {}, which drops the reply; use that NIC instead, or configure \
                 source-based routing in the guest",
                nic.name(),
                other.nic.urn.name()
            );
            return Err(blocked(Some(nic), why));
        }
        self.obstacles.extend(liveness::obstacle(self.state, instance, &routes, source));
        Ok(())
    }

    fn has_route(&self, subnet: &Object, to: IpAddr) -> bool {
        let routes = self.state.internet_routes(subnet);
        routes
            .iter()
            .any(|(block, _)| CidrBlock::parse_any(block).is_ok_and(|block| block.contains_address(to)))
    }
}

fn address_conflict(instance: &Object, address: IpAddr) -> TraceStep {
    let name = instance.urn.name();
    let why = message!(
        "trace.ambiguous-address",
        "{name} also has the address {address} in another network; use networks with non-overlapping CIDR blocks"
    );
    blocked(Some(&instance.urn), why)
}
