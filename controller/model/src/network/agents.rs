//! The features that a network needs of the agents on its instances' hosts.
//!
//! A host implements the whole of a network for its guests, so the needs are the same for all members, whatever their subnet.

use std::collections::BTreeSet;

use rempart_api::{Kind, Urn};

use super::desired::collection_in;
use super::routes::routes_of;
use crate::core::agents::AgentFeature;
use crate::core::object::Object;
use crate::core::spec::is_custom_route;
use crate::core::state::State;

/// One reason why a network needs a feature. Uses are told apart so that a request may remove them even where it may not add any.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FeatureUse<'a> {
    Route { subnet: &'a Urn, destination: &'a str, target: &'a str },
    Balancer(&'a Urn),
    BalancerRoutes { balancer: &'a Urn, port: u32 },
    ClosedServers,
    BlockedSmtp,
    ProviderNetwork,
}

impl FeatureUse<'_> {
    pub(crate) fn feature(&self) -> AgentFeature {
        match self {
            Self::Route { .. } => AgentFeature::CustomRoutes,
            Self::Balancer(_) => AgentFeature::LoadBalancers,
            Self::BalancerRoutes { .. } => AgentFeature::BalancerRoutes,
            Self::ClosedServers | Self::BlockedSmtp => AgentFeature::NetworkPolicy,
            Self::ProviderNetwork => AgentFeature::ProviderNetworks,
        }
    }
}

impl State {
    /// Returns the uses of features in a network.
    pub(crate) fn feature_uses<'a>(&'a self, network: &'a Urn) -> BTreeSet<FeatureUse<'a>> {
        let mut uses = BTreeSet::new();
        for subnet in self.collection(&collection_in(network, Kind::Subnet)) {
            let routes = self.linked(subnet, Kind::RouteTable).flat_map(routes_of);
            uses.extend(routes.filter(|route| is_custom_route(route)).map(|route| FeatureUse::Route {
                subnet: &subnet.urn,
                destination: &route.destination_cidr_block,
                target: &route.target_ref.resource,
            }));
        }
        for own in self.balancers_in(network) {
            let balancer = &own.object.urn;
            uses.insert(FeatureUse::Balancer(balancer));
            uses.extend(own.ports_with_routing().map(|port| FeatureUse::BalancerRoutes { balancer, port }));
        }
        uses.extend(self.network_policy().close_servers.then_some(FeatureUse::ClosedServers));
        uses.extend(self.blocks_smtp(network.tenant()).then_some(FeatureUse::BlockedSmtp));
        uses.extend(self.bridged_to(network).map(|_| FeatureUse::ProviderNetwork));
        uses
    }

    /// Returns the networks whose members, routes or load balancers can change with `object`.
    pub(crate) fn networks_depending_on(&self, object: &Object) -> BTreeSet<Urn> {
        match object.urn.kind() {
            Kind::Subnet
            | Kind::RouteTable
            | Kind::Nic
            | Kind::Instance
            | Kind::LoadBalancer
            | Kind::NatGateway => self.networks_with(object),
            _ => BTreeSet::new(),
        }
    }

    /// Returns the instances in a network, each with its host, and again with the target of its migration.
    pub(crate) fn instances_in(&self, network: &Urn) -> impl Iterator<Item = (&Object, &str)> + use<'_> {
        self.members(network).into_iter().flat_map(|member| {
            let instance: &Object = member.instance;
            [Some(member.host), member.incoming].into_iter().flatten().map(move |host| (instance, host))
        })
    }
}

/// Returns the feature that the instances in a network need in order to use a service of this kind.
pub(crate) fn feature_of_service(kind: Kind) -> Option<AgentFeature> {
    match kind {
        Kind::LoadBalancer => Some(AgentFeature::LoadBalancers),
        Kind::NatGateway => Some(AgentFeature::CustomRoutes),
        _ => None,
    }
}
