//! Route tables.

use std::collections::BTreeSet;

use rempart_api::network::{Route, RouteTableSpec};
use rempart_api::{Kind, Reference};

use crate::core::cidr_block::{CidrBlock, number_of};
use crate::core::object::Object;
use crate::core::refusal::{FieldError, Refusal, list_names};
use crate::core::spec::references::literals_among;
use crate::core::spec::{Link, LinkStrength, ReferenceTarget, SpecRules, check_count};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// The kinds that a route may target, besides an address.
const TARGETS: [Kind; 2] = [Kind::InternetGateway, Kind::Instance];

/// Returns a route's target.
pub(crate) fn target_of(route: &Route) -> Result<ReferenceTarget, String> {
    match ReferenceTarget::classify(&route.target_ref, &TARGETS)? {
        ReferenceTarget::Block(block) => {
            Err(format!("{block} is a CIDR block; a route's target must be a single address"))
        }
        target => Ok(target),
    }
}

impl SpecRules for RouteTableSpec {
    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_count(faults, "/spec/routes", self.routes.len(), 1, 1000);
        let mut seen = BTreeSet::new();
        for (position, route) in self.routes.iter().enumerate() {
            let pointer = format!("/spec/routes/{position}/destinationCidrBlock");
            let destination = match CidrBlock::parse_any(&route.destination_cidr_block) {
                Ok(destination) => destination,
                Err(why) => {
                    faults.push(FieldError::new(pointer, why));
                    continue;
                }
            };
            if !seen.insert(destination) {
                faults.push(FieldError::new(pointer, format!("a route to {destination} already exists")));
            }
            let target = target_of(route);
            let why = match target {
                Err(why) => Some(why),
                Ok(ReferenceTarget::Address(address)) if number_of(address).0 != destination.version => {
                    Some(format!("{address} and {destination} are of different IP versions"))
                }
                Ok(_) => None,
            };
            if let Some(why) = why {
                faults.push(FieldError::new(format!("/spec/routes/{position}/targetRef"), why));
            }
        }
    }

    fn links(&self) -> Vec<Link<'_>> {
        let link = |(position, route)| {
            let route: &Route = route;
            let kind = target_of(route).ok()?.kind()?;
            // A network must not depend on the instances in it.
            let strength = if kind == Kind::Instance { LinkStrength::Weak } else { LinkStrength::AtPut };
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
}

impl Tx {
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
        Err(Refusal::conflict(format!(
            "{} routes the public IPs of {}; detach those public IPs first, or route them through another gateway",
            gateway.urn,
            list_names(users)
        )))
    }
}

#[cfg(test)]
mod tests;
