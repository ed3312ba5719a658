//! Follows a traced connection through a NAT gateway, or as far as an instance that routes it.
//!
//! Whether a guest forwards, translates or drops a packet is unknown here, so a trace through an instance never passes.

use std::net::IpAddr;

use rempart_api::Urn;
use rempart_api::network::Direction;
use rempart_api::trace::{Connection, Trace};

use super::{TraceResult, Tracer, blocked, liveness};
use crate::core::agents::AgentFeature;
use crate::core::cidr_block::CidrBlock;
use crate::core::object::Object;
use crate::core::state::State;
use crate::network::address_pools::is_host_range;
use crate::network::desired::groups::single_address;
use crate::network::desired::{GuestRoutes, PlacedNic};
use crate::network::nat_gateways::NatGateway;
use crate::network::routes::routers::{NextHop, Routers};

/// Traces a connection to `instance` from an address behind another instance; `None` if no such route covers `source`.
pub(super) fn trace_from_behind(
    state: &State,
    instance: &Object,
    connection: &Connection,
    source: IpAddr,
) -> Option<Trace> {
    let routes = GuestRoutes::of(state, instance);
    let nic = routes.to(source)?;
    let (members, to) = (state.members(&nic.network), nic.source_for(source)?);
    let own = members.iter().find(|member| member.nic.uid == nic.nic.uid)?;
    let routers = Routers::of(state, &nic.network, &members);
    let (destination, NextHop::Instance(router)) = routers.lookup(own.nic, source)? else { return None };
    Some(Tracer::follow_peer(state, connection, source, None, |path, source| {
        path.pass_router(destination, router, to);
        path.filter(router, &members, Direction::Egress, to)?;
        path.check_agent(own, AgentFeature::CustomRoutes)?;
        path.arrive(own, &members, source, to)
    }))
}

impl Tracer<'_> {
    /// Follows a packet that takes a route through a router; `None` if it goes directly to its destination or to an internet gateway.
    pub(super) fn follow_route(
        &mut self,
        routers: &Routers<'_>,
        sender: &PlacedNic<'_>,
        members: &[PlacedNic<'_>],
        [source, to]: [IpAddr; 2],
    ) -> Option<TraceResult> {
        let (destination, hop) =
            routers.lookup(sender.nic, to).filter(|_| is_host_range(single_address(to)))?;
        match hop {
            NextHop::InternetGateway => None,
            NextHop::Instance(router) if router.detail.addresses.contains(&to) => None,
            _ if self.state.lacks(sender.host, AgentFeature::CustomRoutes) => {
                Some(self.check_agent(sender, AgentFeature::CustomRoutes))
            }
            NextHop::Instance(router) => {
                self.pass_router(destination, router, source);
                Some(
                    self.check_tunnel(sender.host, router.host)
                        .and_then(|()| self.filter(router, members, Direction::Ingress, source)),
                )
            }
            NextHop::NatGateway(gateway) => Some(self.translate(gateway, sender, members, [source, to])),
            NextHop::Unreachable(why) => Some(Err(blocked(
                Some(&sender.detail.subnet),
                message!("trace.route-drops", "the route to {destination} drops the traffic, because {why}"),
            ))),
        }
    }

    /// Follows a packet directly from one guest to another, and checks the route of its reply.
    pub(super) fn deliver(
        &mut self,
        routers: &Routers<'_>,
        [sender, receiver]: [&PlacedNic<'_>; 2],
        members: &[PlacedNic<'_>],
        [source, to]: [IpAddr; 2],
    ) -> TraceResult {
        self.check_tunnel(sender.host, receiver.host)?;
        self.arrive(receiver, members, source, to)?;
        let subnet: Option<&Urn> = Some(&receiver.detail.subnet);
        // An outdated host ignores the routes, and sends the replies directly.
        let has_routes = !self.state.lacks(receiver.host, AgentFeature::CustomRoutes);
        match routers.lookup(receiver.nic, source).filter(|_| has_routes) {
            Some((destination, NextHop::Unreachable(why))) => Err(blocked(
                subnet,
                message!(
                    "trace.route-drops-replies",
                    "the route to {destination} drops the replies, because {why}"
                ),
            )),
            Some((_, NextHop::Instance(router))) if router.nic.uid != sender.nic.uid => {
                let name = router.instance.urn.name();
                self.obstacles.push(blocked(subnet, message!(
                    "trace.only-replies-routed",
                    "unknown: only the replies are routed through {name}; route both directions through it"
                )));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn pass_router(&mut self, destination: CidrBlock, router: &PlacedNic<'_>, peer: IpAddr) {
        let (instance, name) = (router.instance, router.instance.urn.name());
        self.pass(
            Some(&router.nic.urn),
            message!("trace.through-router", "the route to {destination} leads through {name}"),
        );
        self.obstacles.extend(self.check_agent(router, AgentFeature::CustomRoutes).err());
        self.obstacles.extend(liveness::obstacle(
            self.state,
            instance,
            &GuestRoutes::of(self.state, instance),
            peer,
        ));
        self.obstacles.push(blocked(
            Some(&instance.urn),
            message!(
                "trace.depends-on-router",
                "unknown: the rest of the path depends on the guest of {name}, which must forward the traffic"
            ),
        ));
    }

    fn translate(
        &mut self,
        gateway: &NatGateway<'_>,
        sender: &PlacedNic<'_>,
        members: &[PlacedNic<'_>],
        [source, to]: [IpAddr; 2],
    ) -> TraceResult {
        let NatGateway { object: Object { urn, .. }, network, public_address, groups, .. } = gateway;
        let name = message!("nat.named", "NAT gateway {}", urn.name());
        self.check_destination(network, to)?;
        let host = gateway.host.ok_or_else(|| {
            blocked(
                Some(urn),
                message!(
                    "balancer.trace-no-host",
                    "no host can receive the traffic of {public_address}; contact your operator"
                ),
            )
        })?;
        self.check_tunnel(sender.host, host)?;
        if !groups.is_empty() {
            self.filter_by_groups(&name, groups, network, members, Direction::Ingress, source)?;
            self.filter_by_groups(&name, groups, network, members, Direction::Egress, to)?;
        }
        self.check_uplink(host, to)?;
        self.check_smtp(network)?;
        if !self.state.is_gateway_up(gateway.object) {
            self.obstacles.push(blocked(Some(urn), message!(
                "trace.nat-not-reporting",
                "unknown: the rules allow it, but the host of {name} is not reporting; contact your operator if this persists"
            )));
        }
        self.pass(
            Some(urn),
            message!(
                "trace.leaves-through-nat",
                "traffic leaves through {name}, translated to {public_address}"
            ),
        );
        self.cross_internet(network, *public_address, to)
    }
}
