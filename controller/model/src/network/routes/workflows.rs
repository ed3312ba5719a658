//! The workflow `edit-routes`, which adds and removes single routes.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::network::{NetworkSpec, Route, RouteTableSpec};
use rempart_api::workflow::EditRoutes;
use rempart_api::{Kind, Reference, Urn};

use crate::core::cidr_block::{CidrBlock, parse_address};
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::planner::lookup::{inside, named, reference_to};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::{Refusal, list_names};
use crate::core::spec::ReferenceTarget;
use crate::core::state::permissions::VerbSet;
use crate::network::desired::groups::single_address;
use crate::network::routes::{PublicNics, TARGETS, routes_of, target_of};

/// The most routes or subnets in each list of a request.
pub(in crate::network) const MAX_ITEMS: usize = 100;

pub(in crate::network) fn position_of(routes: &[Route], destination: CidrBlock) -> Option<usize> {
    routes.iter().position(|route| CidrBlock::parse_any(&route.destination_cidr_block) == Ok(destination))
}

fn parse_destination(pointer: &str, text: &str) -> Result<CidrBlock, Refusal> {
    parse_address(text)
        .map(single_address)
        .or_else(|_| CidrBlock::parse_any(text))
        .map_err(|why| Refusal::invalid_at(pointer, why))
}

impl Plan<EditRoutes, NetworkSpec> for Planner<'_> {
    fn plan(&mut self, network: &Urn, request: &EditRoutes) -> Result<(), Refusal> {
        for (pointer, count) in [("/add", request.add.len()), ("/remove", request.remove.len())] {
            if count > MAX_ITEMS {
                return Err(Refusal::invalid_at(
                    pointer,
                    message!("route.too-many-items", "must have at most {MAX_ITEMS} items; got {count}"),
                ));
            }
        }
        self.read(network)?;
        let table = self.part_of(network, Kind::RouteTable, "/table", request.table.as_deref())?;
        self.authorise(&table.urn, VerbSet::PUT, "change")?;
        let (mut routes, name) = (routes_of(&table).to_vec(), table.urn.name());
        for (position, text) in request.remove.iter().enumerate() {
            let pointer = format!("/remove/{position}");
            let destination = parse_destination(&pointer, text)?;
            let missing = || {
                Refusal::invalid_at(
                    &pointer,
                    message!("route.not-found", "route table {name} has no route to {destination}"),
                )
            };
            routes.remove(position_of(&routes, destination).ok_or_else(missing)?);
        }
        let kept = routes.len();
        for (position, new) in request.add.iter().enumerate() {
            let destination = parse_destination(&format!("/add/{position}/destination"), &new.destination)?;
            let target_ref = self.route_target(network, &format!("/add/{position}/via"), &new.via)?;
            let route = Route { destination_cidr_block: destination.to_string(), target_ref };
            let key = |route: &Route| (target_of(route), self.resolve_route(&table.urn, route));
            match position_of(&routes, destination).map(|position| &routes[position]) {
                None => routes.push(route),
                Some(old) if key(old) == key(&route) => {}
                Some(old) => {
                    return Err(Refusal::conflict(message!(
                        "route.destination-taken",
                        "route table {name} already routes {destination} to {}; replace that route instead",
                        old.target_ref.resource
                    )));
                }
            }
        }
        if routes.is_empty() {
            return Err(Refusal::conflict(message!(
                "route.last",
                "route table {name} must keep at least one route; add another one first"
            )));
        }
        if routes == routes_of(&table) {
            return Ok(());
        }
        let added = routes[kept..].to_vec();
        self.update(&table.urn, |put| put.spec = RouteTableSpec { routes }.into())?;
        for (route, problem) in
            added.iter().zip(self.state().route_problems(&*self.existing(&table.urn)?, &added))
        {
            if let Some(why) = problem {
                self.warn(message!(
                    "route.will-drop",
                    "the route to {} drops its packets, because {why}",
                    route.destination_cidr_block
                ));
            }
        }
        Ok(())
    }
}

impl Planner<'_> {
    /// Returns the subnet or route table called `name`, or else the network's only one.
    pub(in crate::network) fn part_of(
        &self,
        network: &Urn,
        kind: Kind,
        pointer: &str,
        name: Option<&str>,
    ) -> Result<Arc<Object>, Refusal> {
        let first = inside(network, kind, "");
        if let Some(name) = name {
            return self.read(&named(&first, kind, pointer, name)?);
        }
        self.authorise(&first, VerbSet::LIST, "list")?;
        let (all, noun): (Vec<&Arc<Object>>, _) = (self.state().collection(&first).collect(), kind.noun());
        match all.as_slice() {
            [only] => self.read(&only.urn),
            [] => Err(Refusal::conflict(message!(
                "route.part-missing",
                "network {} has no {noun}; create one first",
                network.name()
            ))),
            _ => {
                let names = list_names(all.iter().map(|part| part.urn.name().to_owned()));
                Err(Refusal::invalid_at(
                    pointer,
                    message!(
                        "route.part-ambiguous",
                        "network {} has more than one {noun}; choose among {names}",
                        network.name()
                    ),
                ))
            }
        }
    }

    /// Returns the resource that a route of `table` names, unless it names an address.
    pub(in crate::network) fn resolve_route(&self, table: &Urn, route: &Route) -> Option<Urn> {
        self.state().resolve(&route.target_ref, target_of(route).ok()?.kind()?, table).ok()
    }

    /// Turns a bare name into a reference to the only possible target of that name.
    fn route_target(&self, network: &Urn, pointer: &str, via: &str) -> Result<Reference, Refusal> {
        if via.contains('/') || parse_address(via).is_ok() {
            let reference = Reference::new(via);
            return ReferenceTarget::classify(&reference, &TARGETS)
                .map(|_| reference)
                .map_err(|why| Refusal::invalid_at(pointer, why));
        }
        named(network, Kind::Instance, pointer, via)?;
        let candidates = TARGETS.into_iter().map(|kind| network.sibling(kind, via));
        let mut found: Vec<Reference> = candidates
            .filter(|urn| self.may(urn, VerbSet::GET) && self.live(urn).is_some())
            .map(|urn| reference_to(&urn))
            .collect();
        if found.len() > 1 {
            let forms = list_names(found.iter().map(|reference| reference.resource.to_string()));
            return Err(Refusal::invalid_at(
                pointer,
                message!("route.target-ambiguous", "several targets are called {via}; choose among {forms}"),
            ));
        }
        found.pop().ok_or_else(|| {
            Refusal::invalid_at(
                pointer,
                message!(
                    "route.target-unknown",
                    "no instance, NAT gateway or internet gateway is called {via}"
                ),
            )
        })
    }

    /// Lists the NICs that have lost a public address since `before`, if any.
    pub(in crate::network) fn closed_since(&self, network: &Urn, before: &PublicNics) -> Option<Message> {
        let closed: BTreeSet<String> = before
            .difference(&self.state().reachable_public_nics(network))
            .map(|(nic, _)| nic.name().to_owned())
            .collect();
        (!closed.is_empty()).then(|| list_names(closed.into_iter()))
    }
}
