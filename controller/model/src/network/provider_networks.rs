//! Provider networks, and the tenants' networks that are bridged to them (`docs/design/networks.md`).
//!
//! Invariants: a bridged network has a provider network, which has a grant for its tenant; every address of its NICs is within that
//! grant, and has one holder among all tenants.

pub(super) mod addresses;
mod bridged;
pub(crate) mod desired;
mod hosts;
mod ranges;
mod rules;

use std::net::IpAddr;

use rempart_api::Urn;
use rempart_api::provider_network::{DEFAULT_MTU, ProviderNetworkGrant, ProviderNetworkSpec};

use crate::core::cidr_block::{CidrBlock, VERSIONS, block_of, parse_address};
use crate::core::object::NicDetail;
use crate::core::state::State;

/// A provider network, with the grant of one tenant.
#[derive(Clone, Copy)]
pub(crate) struct GrantedNetwork<'a> {
    pub(crate) name: &'a str,
    pub(crate) spec: &'a ProviderNetworkSpec,
    pub(crate) grant: &'a ProviderNetworkGrant,
}

impl State {
    /// Returns the provider network with this name, if `tenant` may use it.
    pub(crate) fn granted_network<'a>(&'a self, name: &'a str, tenant: &str) -> Option<GrantedNetwork<'a>> {
        let spec = self.provider_spec(name)?;
        Some(GrantedNetwork { name, spec, grant: spec.grant(tenant)? })
    }

    /// Returns the provider network that `network` is bridged to.
    pub(crate) fn bridged_to(&self, network: &Urn) -> Option<GrantedNetwork<'_>> {
        self.granted_network(self.get(network)?.provider_network()?, network.tenant())
    }

    /// Returns the provider network that a NIC is on.
    pub(crate) fn provider_of<'a>(&'a self, nic: &'a NicDetail) -> Option<GrantedNetwork<'a>> {
        self.granted_network(nic.provider_network.as_deref()?, nic.subnet.tenant())
    }
}

impl GrantedNetwork<'_> {
    pub(crate) fn mtu(&self) -> u32 {
        self.spec.mtu.unwrap_or(DEFAULT_MTU)
    }

    pub(crate) fn has_dhcp(&self) -> bool {
        self.spec.dhcp.unwrap_or_default()
    }

    pub(crate) fn allows_any_address(&self) -> bool {
        self.grant.any_address.unwrap_or_default()
    }

    /// Returns whether a guest has a default route for the IP version of `address`. The site's DHCP server may provide one that is
    /// not declared.
    pub(crate) fn has_default_route(&self, address: IpAddr) -> bool {
        self.has_dhcp() || gateways(self.spec).any(|gateway| gateway.is_ipv4() == address.is_ipv4())
    }
}

pub(crate) fn blocks(spec: &ProviderNetworkSpec) -> impl Iterator<Item = CidrBlock> + '_ {
    VERSIONS.into_iter().filter_map(|version| block_of(&spec.cidr, version))
}

fn gateways(spec: &ProviderNetworkSpec) -> impl Iterator<Item = IpAddr> + '_ {
    spec.gateways.iter().flatten().filter_map(|text| parse_address(text).ok())
}

fn resolvers(spec: &ProviderNetworkSpec) -> impl Iterator<Item = IpAddr> + '_ {
    spec.resolvers.iter().flatten().filter_map(|text| parse_address(text).ok())
}

#[cfg(test)]
mod tests;
