//! The workflows of NAT gateways: `create-nat-gateway`, which also takes over default routes, and `delete`, which gives them back.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::nat_gateway::NatGatewaySpec;
use rempart_api::network::{IpVersion, Route, RouteTableSpec};
use rempart_api::workflow::{CreateNatGateway, DEFAULT_NETWORK, Delete};
use rempart_api::{Kind, Reference, Urn};
use serde_json::json;

use crate::core::cidr_block::{CidrBlock, VERSIONS, number_of};
use crate::core::object::Object;
use crate::core::planner::lookup::{absolute, inside, named, reference_to, workspace_of};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::{Refusal, list_names};
use crate::core::state::permissions::VerbSet;
use crate::network::routes::routes_of;
use crate::network::routes::workflows::{MAX_ITEMS, position_of};

/// Returns the annotation in which a route table keeps the internet gateway that its default route had before a NAT gateway. It is empty
/// if the table had no default route.
fn former_target_key(version: IpVersion) -> &'static str {
    match version {
        IpVersion::V4 => "rempart.former-gateway.ipv4",
        IpVersion::V6 => "rempart.former-gateway.ipv6",
    }
}

impl Plan<CreateNatGateway, NatGatewaySpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &CreateNatGateway) -> Result<(), Refusal> {
        self.authorise(urn, VerbSet::PUT, "create")?;
        self.existing(&workspace_of(urn))?;
        self.check_free(urn)?;
        let network =
            named(urn, Kind::Network, "/network", request.network.as_deref().unwrap_or(DEFAULT_NETWORK))?;
        if self.live(&network).is_none() {
            self.subnet_for(urn, Some(network.name()), &self.default_zone(&[]))?;
        }
        let subnets = self.subnets_to_route(&network, request)?;
        let of_subnet = subnets.first().and_then(|subnet| subnet.spec.zone());
        let zone =
            request.zone.as_deref().or(of_subnet).map_or_else(|| self.default_zone(&[]), str::to_owned);
        let subnet = match subnets.first().filter(|_| of_subnet.is_none_or(|own| own == zone)) {
            Some(subnet) => subnet.urn.clone(),
            None => self.subnet_for(urn, Some(network.name()), &zone)?,
        };
        // Not `NAME`, which the NIC of a future instance may need.
        let nic = self.free_name(&urn.sibling(Kind::Nic, &format!("{}-nat", urn.name())));
        self.create(self.put(&nic, &json!({ "subnetRef": absolute(&subnet) }))?, Some(urn))?;
        let address = match &request.public_ip {
            Some(name) => self.existing(&named(urn, Kind::PublicIp, "/publicIp", name)?)?.urn.clone(),
            None => self.create_public_ip(urn, nic.name(), &zone)?,
        };
        let mut spec = json!({ "nicRef": absolute(&nic), "publicIpRef": absolute(&address), "zone": zone });
        if let Some(name) = &request.security_group {
            spec["securityGroupRef"] =
                absolute(&self.existing(&named(urn, Kind::SecurityGroup, "/securityGroup", name)?)?.urn);
        }
        self.create(self.put(urn, &spec)?, None)?;
        self.route_subnets(urn, &subnets)
    }
}

impl Plan<Delete, NatGatewaySpec> for Planner<'_> {
    /// Deletes a gateway with the NIC and the public IP that were created for it, and restores the default routes that it has taken.
    fn plan(&mut self, urn: &Urn, _request: &Delete) -> Result<(), Refusal> {
        self.authorise(urn, VerbSet::DELETE, "delete")?;
        let (state, object) = (self.state().clone(), self.existing(urn)?);
        let gateway = state.nat_gateway(&object).ok_or_else(|| Refusal::not_found(urn))?;
        for table in state.collection(&inside(&gateway.network, Kind::RouteTable, "")) {
            VERSIONS
                .into_iter()
                .try_for_each(|version| self.restore_default_route(&table.urn, urn, version))?;
        }
        let left: Vec<String> = self
            .state()
            .subnets_behind(&gateway)
            .into_iter()
            .map(|subnet| subnet.name().to_owned())
            .collect();
        if !left.is_empty() {
            self.warn(message!(
                "nat.routes-left",
                "these subnets keep routes to the deleted NAT gateway, which drop their packets: {}; replace or remove those routes",
                list_names(left.into_iter())
            ));
        }
        self.delete(urn)?;
        let parts = [Kind::Nic, Kind::PublicIp].into_iter().flat_map(|kind| state.linked(&object, kind));
        // The address that was created for the gateway may have been replaced since.
        let replaced = state
            .parts_of(urn)
            .map(|part| &**part)
            .filter(|part| part.is_part_of(&object, false) && state.referrers(&part.urn).next().is_none());
        self.release(&object, &Vec::from_iter(parts.chain(replaced).cloned()))
    }
}

impl Planner<'_> {
    fn subnets_to_route(
        &self,
        network: &Urn,
        request: &CreateNatGateway,
    ) -> Result<Vec<Arc<Object>>, Refusal> {
        let subnet = |name: Option<&str>| self.part_of(network, Kind::Subnet, "/subnets", name);
        match &request.subnets {
            None => Ok(vec![subnet(None)?]),
            Some(names) if names.len() > MAX_ITEMS => Err(Refusal::invalid_at(
                "/subnets",
                message!("route.too-many-items", "must have at most {MAX_ITEMS} items; got {}", names.len()),
            )),
            Some(names) => names.iter().map(|name| subnet(Some(name))).collect(),
        }
    }

    /// Points the default routes of `subnets` to a new gateway, unless that would affect other subnets or close public addresses.
    fn route_subnets(&mut self, urn: &Urn, subnets: &[Arc<Object>]) -> Result<(), Refusal> {
        let (state, object) = (self.state().clone(), self.existing(urn)?);
        let gateway = state.nat_gateway(&object).ok_or_else(|| Refusal::not_found(urn))?;
        let tables: BTreeSet<Urn> =
            subnets.iter().flat_map(|subnet| state.targets(subnet, Kind::RouteTable)).collect();
        let others = state
            .collection(&inside(&gateway.network, Kind::Subnet, ""))
            .filter(|other| subnets.iter().all(|own| own.uid != other.uid));
        let mut sharing = others
            .filter(|other| state.targets(other, Kind::RouteTable).any(|table| tables.contains(&table)))
            .peekable();
        if sharing.peek().is_some() {
            let names = list_names(sharing.map(|subnet| subnet.urn.name().to_owned()));
            return Err(Refusal::invalid_at(
                "/subnets",
                message!(
                    "nat.shared-table",
                    "the same route table also serves {names}; choose all of its subnets, or use separate route tables"
                ),
            ));
        }
        tables
            .iter()
            .try_for_each(|table| self.take_default_route(table, urn, number_of(gateway.public_address).0))?;
        if !tables.is_empty() && !state.can_hand_over_gateway(&object) {
            self.warn(message!(
                "nat.cannot-be-served",
                "no host can serve the NAT gateway at present, so its subnets have no internet access; contact your operator"
            ));
        }
        match self.closed_since(&gateway.network, &state.reachable_public_nics(&gateway.network)) {
            Some(nics) => Err(Refusal::conflict(message!(
                "nat.closes-public-ips",
                "without a route to an internet gateway, the public IPs of these NICs would be unreachable: {nics}; detach them, or choose another subnet"
            ))),
            None => Ok(()),
        }
    }

    fn take_default_route(&mut self, table: &Urn, gateway: &Urn, version: IpVersion) -> Result<(), Refusal> {
        let (mut routes, default) = (routes_of(&*self.read(table)?).to_vec(), CidrBlock::new(version, 0, 0));
        let new = Route { destination_cidr_block: default.to_string(), target_ref: reference_to(gateway) };
        let former = match position_of(&routes, default) {
            Some(position) => {
                self.former_target(table, gateway, &std::mem::replace(&mut routes[position], new))?
            }
            None => {
                routes.push(new);
                Some(String::new())
            }
        };
        self.update(table, |put| {
            put.annotations.extend(former.map(|target| (former_target_key(version).to_owned(), target)));
            put.spec = RouteTableSpec { routes }.into();
        })
    }

    /// Returns the target to remember for a default route that `gateway` replaces. Refuses to replace a route to another router.
    fn former_target(&self, table: &Urn, gateway: &Urn, old: &Route) -> Result<Option<String>, Refusal> {
        let default = &old.destination_cidr_block;
        Ok(match self.resolve_route(table, old) {
            Some(target)
                if target.kind() == Kind::InternetGateway && target.workspace() == table.workspace() =>
            {
                Some(reference_to(&target).resource.to_string())
            }
            Some(target) if target.kind() == Kind::InternetGateway => Some(target.to_string()),
            // A deleted NAT gateway has left this route.
            Some(target)
                if target == *gateway
                    || target.kind() == Kind::NatGateway && self.live(&target).is_none() =>
            {
                None
            }
            _ => {
                return Err(Refusal::conflict(message!(
                    "nat.default-route-taken",
                    "route table {} already routes {default} to {}; remove that route, or create the NAT gateway without routes",
                    table.name(),
                    old.target_ref.resource
                )));
            }
        })
    }

    fn restore_default_route(
        &mut self,
        table: &Urn,
        gateway: &Urn,
        version: IpVersion,
    ) -> Result<(), Refusal> {
        let (object, key) = (self.existing(table)?, former_target_key(version));
        let mut routes = routes_of(&object).to_vec();
        let position = position_of(&routes, CidrBlock::new(version, 0, 0));
        let position = position
            .filter(|position| self.resolve_route(table, &routes[*position]).as_ref() == Some(gateway));
        let Some((position, former)) = position.zip(object.annotations.get(key)) else { return Ok(()) };
        routes[position].target_ref = Reference::new(former.as_str());
        if former.is_empty() && routes.len() > 1 {
            routes.remove(position);
        } else if self.resolve_route(table, &routes[position]).and_then(|target| self.live(&target)).is_none()
        {
            return Ok(());
        }
        self.update(table, |put| {
            put.annotations.remove(key);
            put.spec = RouteTableSpec { routes }.into();
        })
    }
}
