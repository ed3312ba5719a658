//! The status of a NAT gateway, which is derived from its host and from the routes whenever it is read.

use std::collections::BTreeSet;

use rempart_api::network::Direction;
use rempart_api::{Kind, Urn};

use super::NatGateway;
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::state::State;
use crate::network::desired::collection_in;
use crate::network::routes::routers::{NextHop, Routers};

impl State {
    /// Returns whether a NAT gateway has a host that is reporting.
    pub fn is_gateway_up(&self, gateway: &Object) -> bool {
        gateway.service_hosts().iter().filter_map(|host| self.host_detail(host)).any(|host| host.reachable)
    }

    /// Returns the subnets that have a usable route to a gateway.
    pub(crate) fn subnets_behind(&self, gateway: &NatGateway<'_>) -> Vec<&Urn> {
        let routers = Routers::of(self, &gateway.network, &[]);
        let is_own = |hop: &NextHop<'_>| matches!(hop, NextHop::NatGateway(other) if other.object.uid == gateway.object.uid);
        let leads_here = |table: &&Object| routers.hops(table).any(|(_, hop)| is_own(&hop));
        let tables: BTreeSet<&Urn> = self
            .tables_with_custom_routes(&gateway.network)
            .filter(leads_here)
            .map(|table| &table.urn)
            .collect();
        let subnets = self.collection(&collection_in(&gateway.network, Kind::Subnet));
        subnets
            .filter(|subnet| self.targets(subnet, Kind::RouteTable).any(|table| tables.contains(&table)))
            .map(|subnet| &subnet.urn)
            .collect()
    }
}

/// Explains why a gateway carries no traffic; `None` if all is well, and for any other object.
pub(crate) fn explain(state: &State, object: &Object) -> Option<Explanation> {
    let gateway = state.nat_gateway(object)?;
    let rules =
        || gateway.groups.iter().filter_map(|group| state.get(group)).flat_map(|group| state.rules_of(group));
    let has_rule = |direction: Direction| rules().any(|(_, rule)| rule.direction == direction);
    let is_closed =
        || !gateway.groups.is_empty() && ![Direction::Ingress, Direction::Egress].into_iter().all(has_rule);
    let (reason, message, advice) = match gateway.host {
        None => (
            "AwaitingHost",
            message!(
                "nat.no-host",
                "The NAT gateway has no host yet. Contact your operator if this persists."
            ),
            message!(
                "nat.no-host-fix",
                "It needs a ready host with a current agent, and with provider-interface or routed-blocks for its address."
            ),
        ),
        Some(host) if !state.is_gateway_up(object) => (
            "HostUnreachable",
            message!(
                "nat.host-unreachable",
                "The host of the NAT gateway is not reporting, and no other can take over yet. Contact your operator if this persists."
            ),
            message!("nat.host", "It is on {host}."),
        ),
        Some(_) if state.subnets_behind(&gateway).is_empty() => (
            "NoRoutes",
            message!(
                "nat.no-routes",
                "No subnet uses the NAT gateway. Add a route to it, in the IP version of its public IP."
            ),
            Message::default(),
        ),
        Some(_) if is_closed() => (
            "GatewayClosed",
            message!(
                "nat.closed",
                "The security groups of the NAT gateway let nothing pass. They need an inbound rule for the instances, and an outbound rule for the destinations."
            ),
            Message::default(),
        ),
        Some(_) => return None,
    };
    Some(Explanation::new(reason, &message, message.followed_by(advice)))
}
