//! Route tables.

pub(super) mod routers;
pub(super) mod workflows;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use rempart_api::network::{Route, RouteTableSpec};
use rempart_api::{Kind, Reference, Urn};

use super::balancers::members::is_started;
use super::desired::collection_in;
use crate::core::cidr_block::{CidrBlock, number_of};
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::refusal::{Faults as _, FieldError, Refusal, list_names};
use crate::core::spec::references::literals_among;
use crate::core::spec::{
    Admission, Admitted, Link, LinkStrength, ReferenceTarget, Spec, SpecRules, StatusFields, check_count,
    has_custom_routes, without,
};
use crate::core::state::State;
use crate::core::tx::{ObjectChange, Tx};
use crate::core::version::ClusterVersion;
use routers::{NextHop, Routers};

/// The kinds that a route may target, besides an address. The last one needs cluster version 5.
pub(crate) const TARGETS: [Kind; 3] = [Kind::InternetGateway, Kind::Instance, Kind::NatGateway];

/// The limit for the subnets of a network whose tables lead to routers. Hosts have a rule for each route of each such subnet.
const MAX_SUBNET_ROUTES: usize = 10_000;

/// Returns a route's target.
pub(crate) fn target_of(route: &Route) -> Result<ReferenceTarget, Message> {
    target_among(route, &TARGETS)
}

pub(crate) fn routes_of(table: &Object) -> &[Route] {
    if let Spec::RouteTable(spec) = &table.spec { &spec.routes } else { &[] }
}

fn target_among(route: &Route, kinds: &[Kind]) -> Result<ReferenceTarget, Message> {
    match ReferenceTarget::classify(&route.target_ref, kinds)? {
        ReferenceTarget::Block(block) => Err(message!(
            "route.target-is-block",
            "{block} is a CIDR block; a route's target must be a single address"
        )),
        target => Ok(target),
    }
}

impl SpecRules for RouteTableSpec {
    without!(zone, usage, meters, explain);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_count(faults, "/spec/routes", self.routes.len(), 1, 1000);
        let mut seen = BTreeSet::new();
        let kinds = if state.core.version >= ClusterVersion::WITH_NAT_GATEWAYS {
            &TARGETS[..]
        } else {
            &TARGETS[..2]
        };
        for (position, route) in self.routes.iter().enumerate() {
            let pointer = format!("/spec/routes/{position}/destinationCidrBlock");
            let destination = match CidrBlock::parse_any(&route.destination_cidr_block) {
                Ok(destination) => destination,
                Err(why) => {
                    faults.add(pointer, why);
                    continue;
                }
            };
            if !seen.insert(destination) {
                faults.add(
                    pointer,
                    message!("route.duplicate-destination", "a route to {destination} already exists"),
                );
            }
            let target = target_among(route, kinds);
            let why = match target {
                Err(why) => Some(why),
                Ok(ReferenceTarget::Address(address)) if number_of(address).0 != destination.version => {
                    Some(message!(
                        "route.family-mismatch",
                        "{address} and {destination} are of different IP versions"
                    ))
                }
                Ok(_) => None,
            };
            if let Some(why) = why {
                faults.add(format!("/spec/routes/{position}/targetRef"), why);
            }
        }
    }

    fn links(&self) -> Vec<Link<'_>> {
        let link = |(position, route)| {
            let route: &Route = route;
            let kind = target_of(route).ok()?.kind()?;
            // A network must not depend on the instances and NAT gateways in it, whose NICs depend on this table.
            let strength =
                if kind == Kind::InternetGateway { LinkStrength::AtPut } else { LinkStrength::Weak };
            let pointer = format!("/spec/routes/{position}/targetRef");
            Some(Link::new(pointer, &route.target_ref, kind, strength))
        };
        self.routes.iter().enumerate().filter_map(link).collect()
    }

    fn literals(&self) -> Vec<(String, &Reference)> {
        let targets = self.routes.iter().enumerate();
        let targets = targets
            .map(|(position, route)| (format!("/spec/routes/{position}/targetRef"), &route.target_ref));
        literals_among(targets, &TARGETS)
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        tx.check_routes(&object)?;
        tx.check_bridged_routes(&object)?;
        tx.check_route_count(&object)?;
        Ok(put.activate(tx, object))
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        fields.set("routes", super::status::routes(state, object, self));
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        let is_same = |(old, new): (&Object, &Object)| {
            old.spec == new.spec
                && old.placement() == new.placement()
                && is_started(old) == is_started(new)
                && old.service_hosts() == new.service_hosts()
        };
        if !matches!(change.urn.kind(), Kind::Instance | Kind::Nic | Kind::NatGateway)
            || change.before.as_deref().zip(change.after.as_deref()).is_some_and(is_same)
        {
            return Vec::new();
        }
        let networks = BTreeSet::from_iter(change.versions().flat_map(|object| state.networks_with(object)));
        let tables = networks.iter().flat_map(|network| state.tables_with_custom_routes(network));
        tables.map(|table| table.urn.clone()).collect()
    }
}

/// NICs, each with one of its public addresses.
pub(crate) type PublicNics = BTreeSet<(Urn, IpAddr)>;

/// The forwarding state of a route, with the name of its next hop.
pub(crate) enum RouteState {
    Forwarded(String),
    RouterStopped(String),
    WithoutRouter,
}

impl State {
    pub(super) fn tables_with_custom_routes(&self, network: &Urn) -> impl Iterator<Item = &Object> + use<'_> {
        self.named(self.lookups.custom_tables_by_network.get(network.clone()))
    }

    /// Returns the NICs whose public addresses the routes of a network open to every external client.
    pub(crate) fn reachable_public_nics(&self, network: &Urn) -> PublicNics {
        let (routers, subnets) =
            (Routers::of(self, network, &[]), || self.collection(&collection_in(network, Kind::Subnet)));
        // Replies may use the default route of any subnet, whatever its target.
        let outward = subnets().flat_map(|subnet| routers.routes_of(subnet));
        let defaults: BTreeSet<CidrBlock> = outward
            .map(|(destination, _)| destination)
            .filter(|destination| destination.length == 0)
            .collect();
        let open = subnets()
            .filter(|subnet| self.internet_routes(subnet).iter().any(|(_, egress_only)| !egress_only));
        let nics = open.flat_map(|subnet| self.referrers(&subnet.urn));
        let all = nics.flat_map(|nic| self.public_addresses(nic).map(|address| (nic.urn.clone(), address)));
        all.filter(|(_, address)| defaults.iter().any(|default| default.contains_address(*address))).collect()
    }

    /// Returns the state of each route of a network, by its table and its destination.
    pub(crate) fn route_states(&self, network: &Urn) -> BTreeMap<(Urn, CidrBlock), RouteState> {
        let has_routers = self.tables_with_custom_routes(network).next().is_some();
        let nics = if has_routers { self.members(network) } else { Vec::new() };
        let routers = Routers::of(self, network, &nics);
        let mut states = BTreeMap::new();
        for table in
            self.collection(&collection_in(network, Kind::RouteTable)).filter(|table| !table.is_deleting())
        {
            for route in routes_of(table) {
                let Ok(destination) = CidrBlock::parse_any(&route.destination_cidr_block) else { continue };
                let (router, is_up) = match routers.resolve(&table.urn, route).map(|(_, hop)| hop) {
                    Some(NextHop::Instance(router)) => {
                        (Some(&**router.instance), is_started(router.instance))
                    }
                    Some(NextHop::NatGateway(gateway)) => (Some(gateway.object), true),
                    Some(NextHop::InternetGateway) => {
                        let gateway = self.resolve(&route.target_ref, Kind::InternetGateway, &table.urn);
                        (gateway.ok().and_then(|urn| self.get(&urn)).map(|gateway| &**gateway), true)
                    }
                    Some(NextHop::Unreachable(_)) | None => (None, false),
                };
                let state = match router.filter(|router| !router.is_deleting()) {
                    Some(router) if is_up => RouteState::Forwarded(router.urn.name().to_owned()),
                    Some(router) => RouteState::RouterStopped(router.urn.name().to_owned()),
                    None => RouteState::WithoutRouter,
                };
                states.insert((table.urn.clone(), destination), state);
            }
        }
        states
    }

    /// Returns why each of `routes` drops its packets, if it does.
    pub(crate) fn route_problems(&self, table: &Object, routes: &[Route]) -> Vec<Option<Message>> {
        let Some(network) = table.urn.parent().filter(|_| has_custom_routes(table)) else {
            return vec![None; routes.len()];
        };
        let nics = self.members(&network);
        let routers = Routers::of(self, &network, &nics);
        let problem = |route: &Route| match routers.resolve(&table.urn, route)?.1 {
            NextHop::Unreachable(why) => Some(why),
            NextHop::Instance(router) if !is_started(router.instance) => {
                Some(message!("route.instance-stopped", "instance {} is stopped", router.instance.urn.name()))
            }
            NextHop::NatGateway(gateway) if gateway.host.is_none() => Some(message!(
                "route.nat-no-host",
                "NAT gateway {} has no host yet",
                gateway.object.urn.name()
            )),
            _ => None,
        };
        routes.iter().map(problem).collect()
    }

    /// Returns the route tables that subnets use and that have routes which drop their packets, with the destination and the reason
    /// of each such route.
    pub fn pending_routes(&self) -> impl Iterator<Item = (&Urn, Vec<(&str, Message)>)> {
        let used = self.of_kind(Kind::Subnet).flat_map(|subnet| self.linked(subnet, Kind::RouteTable));
        let tables: std::collections::BTreeMap<&Urn, _> = used.map(|table| (&table.urn, table)).collect();
        tables.into_values().filter_map(|table| {
            let routes = routes_of(table);
            let problems = routes.iter().zip(self.route_problems(table, routes));
            let pending: Vec<_> =
                problems.filter_map(|(route, why)| Some((&*route.destination_cidr_block, why?))).collect();
            (!pending.is_empty()).then_some((&table.urn, pending))
        })
    }
}

impl Tx {
    /// Refuses a subnet or route table, which is not written yet, if it takes its network further past [`MAX_SUBNET_ROUTES`].
    pub(crate) fn check_route_count(&self, object: &Object) -> Result<(), Refusal> {
        let state = &self.state;
        let Some(network) =
            object.urn.parent().filter(|_| state.core.version >= ClusterVersion::WITH_NAT_GATEWAYS)
        else {
            return Ok(());
        };
        let old = state.get(&object.urn).map(|old| &**old);
        let size = |table: &Object| if has_custom_routes(table) { routes_of(table).len() } else { 0 };
        if object.urn.kind() == Kind::RouteTable && size(object) <= old.map_or(0, size) {
            return Ok(());
        }
        let is_other = |part: &&Object| part.urn != object.urn;
        let count = |version: Option<&Object>| -> usize {
            let tables = state.tables_with_custom_routes(&network).filter(is_other);
            let tables = tables.chain(version.filter(|own| has_custom_routes(own)));
            let sizes: BTreeMap<&Urn, usize> =
                tables.map(|table| (&table.urn, routes_of(table).len())).collect();
            let subnets = state.collection(&collection_in(&network, Kind::Subnet)).map(|subnet| &**subnet);
            subnets
                .filter(is_other)
                .chain(version.filter(|own| own.urn.kind() == Kind::Subnet))
                .take_while(|_| !sizes.is_empty())
                .flat_map(|subnet| state.targets(subnet, Kind::RouteTable))
                .filter_map(|table| sizes.get(&table).copied())
                .sum()
        };
        let after = count(Some(object));
        if after <= MAX_SUBNET_ROUTES || after <= count(old) {
            return Ok(());
        }
        Err(Refusal::conflict(message!(
            "route.too-many",
            "the subnets of network {} that use instances or NAT gateways may have {MAX_SUBNET_ROUTES} routes in all, but would have {after}; remove some",
            network.name()
        )))
    }

    /// Refuses to delete a gateway through which public addresses are reached, since their instances would become unreachable.
    /// Otherwise a route may lose its gateway.
    pub(crate) fn check_gateway_unused(&self, gateway: &Object) -> Result<(), Refusal> {
        if self.state.core.version < ClusterVersion::WITH_NETWORKS {
            return Ok(());
        }
        let users = self.state.public_nics_behind(&gateway.urn);
        let mut users = users.map(|nic| nic.urn.to_string()).peekable();
        if users.peek().is_none() {
            return Ok(());
        }
        Err(Refusal::conflict(message!(
            "gateway.in-use",
            "{} routes the public IPs of {}; detach those public IPs first, or route them through another gateway",
            gateway.urn,
            list_names(users)
        )))
    }
}

#[cfg(test)]
mod tests;
