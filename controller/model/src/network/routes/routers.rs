//! Resolves routes to their routers: the instances and NAT gateways that forward the packets of others.
//!
//! The hosts' desired state, the status of a route and the trace all use this result. A route whose router is missing drops its
//! packets, so that traffic for a VPN or a firewall never takes a less specific route instead.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rempart_api::network::Route;
use rempart_api::{Kind, Urn};

use super::{routes_of, target_of};
use crate::core::cidr_block::{CidrBlock, number_of};
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::spec::ReferenceTarget;
use crate::core::state::State;
use crate::network::desired::PlacedNic;
use crate::network::nat_gateways::NatGateway;

/// The resolved target of a route.
pub(in crate::network) enum NextHop<'a> {
    InternetGateway,
    Instance(&'a PlacedNic<'a>),
    NatGateway(&'a NatGateway<'a>),
    /// The packets are dropped, for this reason.
    Unreachable(Message),
}

/// The possible routers of a network.
pub(in crate::network) struct Routers<'a> {
    state: &'a State,
    blocks: Vec<CidrBlock>,
    nics: BTreeMap<&'a Urn, &'a PlacedNic<'a>>,
    addresses: BTreeMap<IpAddr, &'a PlacedNic<'a>>,
    pub(in crate::network) gateways: Vec<NatGateway<'a>>,
}

impl<'a> Routers<'a> {
    /// Indexes `nics`, which are the placed NICs of `network`.
    pub(in crate::network) fn of(
        state: &'a State,
        network: &'a Urn,
        nics: &'a [PlacedNic<'a>],
    ) -> Routers<'a> {
        // Most networks need no index.
        let nics = if state.tables_with_custom_routes(network).next().is_some() { nics } else { &[] };
        Routers {
            state,
            blocks: state.get(network).map(|network| network.blocks()).unwrap_or_default(),
            nics: nics.iter().map(|placed| (&placed.nic.urn, placed)).collect(),
            addresses: nics
                .iter()
                .flat_map(|placed| placed.detail.addresses.iter().map(move |address| (*address, placed)))
                .collect(),
            gateways: state.nat_gateways_in(network),
        }
    }

    /// Returns the destinations of a route table with their next hops.
    pub(in crate::network) fn hops(&self, table: &Object) -> impl Iterator<Item = (CidrBlock, NextHop<'_>)> {
        routes_of(table).iter().filter_map(|route| self.resolve(&table.urn, route))
    }

    /// Like [`Self::hops`], for the table of a subnet.
    pub(in crate::network) fn routes_of(&self, subnet: &Object) -> Vec<(CidrBlock, NextHop<'_>)> {
        self.state.linked(subnet, Kind::RouteTable).flat_map(|table| self.hops(table)).collect()
    }

    /// Returns the route that a packet from the NIC `sender` to `to` takes; `None` if it has none, or needs none. A router ignores the routes to
    /// itself.
    pub(in crate::network) fn lookup(&self, sender: &Object, to: IpAddr) -> Option<(CidrBlock, NextHop<'_>)> {
        let local = self.blocks.iter().find(|block| block.contains_address(to));
        let routes = self.routes_of(self.state.linked(sender, Kind::Subnet).next()?).into_iter().filter(
            |(destination, hop)| {
                destination.contains_address(to)
                    && local.is_none_or(|block| block.length < destination.length)
                    && !matches!(hop, NextHop::Instance(router) if router.nic.uid == sender.uid)
            },
        );
        routes.max_by_key(|(destination, _)| destination.length)
    }

    /// Resolves a route of `table`; `None` if its internet gateway has been deleted, in which case the route is ignored.
    pub(in crate::network) fn resolve(&self, table: &Urn, route: &Route) -> Option<(CidrBlock, NextHop<'_>)> {
        let (state, destination) = (self.state, CidrBlock::parse_any(&route.destination_cidr_block).ok()?);
        let hop = match target_of(route).ok()? {
            ReferenceTarget::Address(address) => {
                let gateway = || self.gateways.iter().find(|gateway| gateway.addresses.contains(&address));
                let found = self
                    .addresses
                    .get(&address)
                    .copied()
                    .map(NextHop::Instance)
                    .or_else(|| Some(self.through(gateway()?, destination)));
                found.unwrap_or_else(|| {
                    NextHop::Unreachable(message!(
                        "route.address-unused",
                        "no instance or NAT gateway has the address {address}"
                    ))
                })
            }
            target => {
                let urn = state.resolve(&route.target_ref, target.kind()?, table).ok()?;
                match (urn.kind(), state.get(&urn)) {
                    (Kind::InternetGateway, gateway) => gateway.map(|_| NextHop::InternetGateway)?,
                    (kind, None) => NextHop::Unreachable(message!(
                        "route.target-missing",
                        "{} {} does not exist",
                        kind.noun(),
                        urn.name()
                    )),
                    (Kind::Instance, Some(instance)) => self.through_instance(instance),
                    _ => match self.gateways.iter().find(|gateway| gateway.object.urn == urn) {
                        Some(gateway) => self.through(gateway, destination),
                        None => NextHop::Unreachable(message!(
                            "route.nat-elsewhere",
                            "NAT gateway {} is in another network",
                            urn.name()
                        )),
                    },
                }
            }
        };
        Some((destination, hop))
    }

    fn through_instance(&self, instance: &Object) -> NextHop<'a> {
        let name = instance.urn.name();
        match self.state.targets(instance, Kind::Nic).find_map(|nic| self.nics.get(&nic).copied()) {
            Some(placed) => NextHop::Instance(placed),
            None if instance.placement().is_none() => NextHop::Unreachable(message!(
                "route.instance-unplaced",
                "instance {name} has not been placed on a host yet"
            )),
            None => NextHop::Unreachable(message!(
                "route.instance-elsewhere",
                "instance {name} has no NIC in this network"
            )),
        }
    }

    fn through<'b>(&self, gateway: &'b NatGateway<'b>, destination: CidrBlock) -> NextHop<'b> {
        let (name, version) = (gateway.object.urn.name(), number_of(gateway.public_address).0);
        if version != destination.version {
            NextHop::Unreachable(message!("route.nat-version", "NAT gateway {name} serves only {version}"))
        } else if self.blocks.iter().any(|block| block.contains(&destination)) {
            NextHop::Unreachable(message!(
                "route.nat-internal",
                "NAT gateway {name} serves only destinations outside the network"
            ))
        } else {
            NextHop::NatGateway(gateway)
        }
    }
}
