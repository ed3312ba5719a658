//! Routers and their routes, as hosts apply them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rempart_api::{Kind, Urn};
use uuid::Uuid;

use super::{DesiredSubnet, collection_in, to_strings};
use crate::core::state::State;
use crate::network::nat_gateways::NatGateway;
use crate::network::routes::routers::{NextHop, Routers};

/// A NAT gateway, or the NIC of an instance that a route leads to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredRouter {
    /// Uid of the gateway or of the NIC.
    pub uid: Uuid,
    /// Private addresses.
    pub addresses: Vec<IpAddr>,
    /// Tunnel address of its host.
    pub host: IpAddr,
    /// Present for a NAT gateway.
    pub nat: Option<DesiredNat>,
}

/// The settings of a NAT gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredNat {
    /// The source address of its connections.
    pub public_address: IpAddr,
    /// Uids of its security groups, which only its own host gets.
    pub groups: Vec<Uuid>,
    /// Whether this host has the gateway.
    pub is_local: bool,
}

impl State {
    /// Returns the subnets of a network on `host`, and the routers whose hosts carry networks.
    pub(super) fn desired_routing(
        &self,
        network: &Urn,
        routers: &Routers<'_>,
        host: &str,
    ) -> (Vec<DesiredSubnet>, Vec<DesiredRouter>) {
        let gateways = routers.gateways.iter().filter_map(|gateway| self.desired_gateway(gateway, host));
        let mut desired: BTreeMap<Uuid, DesiredRouter> =
            gateways.map(|router| (router.uid, router)).collect();
        let mut subnets = Vec::new();
        for subnet in self.collection(&collection_in(network, Kind::Subnet)) {
            let mut custom_routes = Vec::new();
            for (destination, hop) in routers.routes_of(subnet) {
                let router = match hop {
                    NextHop::InternetGateway => continue,
                    NextHop::Unreachable(_) => None,
                    NextHop::NatGateway(gateway) => {
                        Some(gateway.object.uid).filter(|uid| desired.contains_key(uid))
                    }
                    NextHop::Instance(placed) => self.network_settings(placed.host).map(|settings| {
                        let (uid, addresses) = (placed.nic.uid, placed.detail.addresses.clone());
                        desired.insert(
                            uid,
                            DesiredRouter { uid, addresses, host: settings.tunnel_address, nat: None },
                        );
                        uid
                    }),
                };
                custom_routes.push((destination.to_string(), router));
            }
            subnets.push(DesiredSubnet {
                blocks: to_strings(&subnet.blocks()),
                routes: self.internet_routes(subnet),
                custom_routes,
            });
        }
        (subnets, desired.into_values().collect())
    }

    fn desired_gateway(&self, gateway: &NatGateway<'_>, host: &str) -> Option<DesiredRouter> {
        let is_local = gateway.host == Some(host);
        let groups = gateway
            .groups
            .iter()
            .filter(|_| is_local)
            .filter_map(|group| Some(self.get(group)?.uid))
            .collect();
        Some(DesiredRouter {
            uid: gateway.object.uid,
            addresses: gateway.addresses.to_vec(),
            host: self.network_settings(gateway.host?)?.tunnel_address,
            nat: Some(DesiredNat { public_address: gateway.public_address, groups, is_local }),
        })
    }
}
