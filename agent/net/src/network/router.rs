//! The desired state of routers: the instances and NAT gateways that routes lead to.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{LocalNic, Network, text};

/// A route through a router.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustomRoute {
    /// The destination block.
    #[serde(with = "text")]
    pub destination: IpNet,
    /// The uid of the router. Without one, the destination is unreachable, and no less specific route applies.
    pub router: Option<Uuid>,
}

/// A NAT gateway, or the NIC of an instance that forwards the packets of others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Router {
    /// The uid of the NAT gateway or of the NIC.
    pub uid: Uuid,
    /// The router's private addresses.
    pub addresses: Vec<IpAddr>,
    /// The tunnel address of its host.
    pub host: IpAddr,
    /// Present for a NAT gateway.
    pub nat: Option<NatGateway>,
}

/// The settings of a NAT gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NatGateway {
    /// The source address of its connections.
    pub public_address: IpAddr,
    /// The security groups that filter its connections in both directions. Without any, all pass.
    pub groups: Vec<Uuid>,
    /// Whether this host translates the connections, and answers for the public address.
    pub is_local: bool,
}

impl Router {
    /// Returns the settings of a NAT gateway that is on this host.
    pub(crate) fn local_nat(&self) -> Option<&NatGateway> {
        self.nat.as_ref().filter(|nat| nat.is_local)
    }
}

impl Network {
    /// Returns the NIC of a router whose guest is on this host, or is migrating to or from it.
    pub(crate) fn nic_of(&self, router: &Router) -> Option<&LocalNic> {
        self.nics.iter().find(|nic| nic.uid == router.uid)
    }

    pub(crate) fn custom_routes(&self) -> impl Iterator<Item = &CustomRoute> {
        self.subnets.iter().flat_map(|subnet| &subnet.custom_routes)
    }

    /// Returns whether `block` lies inside the network.
    pub(crate) fn encloses(&self, block: impl Into<IpNet>) -> bool {
        let block: IpNet = block.into();
        self.blocks.iter().any(|own| own.contains(&block))
    }
}
