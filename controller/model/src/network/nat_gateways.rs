//! NAT gateways: their rules, their hosts and their status.
//!
//! A gateway has one host, which translates the connections of all subnets that have a route to it (`routes/routers.rs`).

mod hosts;
mod rules;
pub(crate) mod status;
mod workflows;

use std::collections::BTreeSet;
use std::net::IpAddr;

use rempart_api::{Kind, Urn};

use super::desired::network_of;
use crate::core::object::{Detail, Object};
use crate::core::state::State;

/// A NAT gateway with its references resolved.
pub(crate) struct NatGateway<'a> {
    pub(crate) object: &'a Object,
    pub(crate) network: Urn,
    /// The addresses of its NIC, which a route may name instead of the gateway.
    pub(crate) addresses: &'a [IpAddr],
    pub(crate) public_address: IpAddr,
    /// The security groups of the gateway and of its NIC.
    pub(crate) groups: BTreeSet<Urn>,
    pub(crate) host: Option<&'a str>,
}

impl State {
    /// Resolves a NAT gateway; `None` for any other object.
    pub(crate) fn nat_gateway<'a>(&'a self, object: &'a Object) -> Option<NatGateway<'a>> {
        if object.urn.kind() != Kind::NatGateway {
            return None;
        }
        let nic = self.linked(object, Kind::Nic).next()?;
        let Detail::Nic(detail) = &nic.detail else { return None };
        Some(NatGateway {
            object,
            network: network_of(nic)?,
            addresses: &detail.addresses,
            public_address: self.public_addresses(object).next()?,
            groups: [object, nic]
                .into_iter()
                .flat_map(|user| self.targets(user, Kind::SecurityGroup))
                .collect(),
            host: object.service_hosts().first().map(String::as_str),
        })
    }

    pub(crate) fn nat_gateways_in<'a>(&'a self, network: &'a Urn) -> Vec<NatGateway<'a>> {
        let all =
            self.of_tenant(Kind::NatGateway, network.tenant()).filter_map(|object| self.nat_gateway(object));
        all.filter(|gateway| gateway.network == *network).collect()
    }
}

#[cfg(test)]
mod tests;
