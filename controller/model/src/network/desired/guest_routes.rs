//! The routes that a guest derives from DHCP, router advertisements and its seed.
//!
//! Each NIC has a route to its IPv4 subnet and a default route for each of its IP versions. Earlier NICs have lower metrics. Routes
//! that the guest's administrator adds are unknown to the control plane.

use std::net::IpAddr;

use rempart_api::network::IpVersion;
use rempart_api::{Kind, Urn};

use crate::core::cidr_block::{CidrBlock, address_of, number_of};
use crate::core::object::{Detail, NicDetail, Object};
use crate::core::state::State;
use crate::network::provider_networks::GrantedNetwork;

/// The NICs of an instance, the primary one first.
pub(crate) struct GuestRoutes<'a>(Vec<GuestNic<'a>>);

pub(crate) struct GuestNic<'a> {
    pub(crate) nic: &'a Object,
    pub(crate) detail: &'a NicDetail,
    pub(crate) network: Urn,
    /// The provider network that the NIC is on.
    pub(crate) provider: Option<GrantedNetwork<'a>>,
    /// The blocks of its subnet in which it has an address. An IPv6 prefix is on-link only in a provider network.
    on_link: Vec<CidrBlock>,
}

impl GuestNic<'_> {
    /// Returns the source address of the NIC's packets to `destination`. It is unspecified if only the guest knows it.
    pub(crate) fn source_for(&self, destination: IpAddr) -> Option<IpAddr> {
        let version = number_of(destination).0;
        let declared = self.detail.dhcp_addresses().find(|address| number_of(*address).0 == version);
        let is_undeclared =
            self.provider.is_some() && self.on_link.iter().any(|block| block.version == version);
        declared.or_else(|| is_undeclared.then(|| address_of(version, 0)))
    }

    /// Returns whether the NIC reaches `address` without a router.
    pub(crate) fn is_on_link(&self, address: IpAddr) -> bool {
        self.on_link.iter().any(|block| block.contains_address(address))
    }
}

impl<'a> GuestRoutes<'a> {
    pub(crate) fn of(state: &'a State, instance: &'a Object) -> GuestRoutes<'a> {
        let nics = state.targets(instance, Kind::Nic).filter_map(|urn| {
            let nic = state.get(&urn)?;
            let Detail::Nic(detail) = &nic.detail else { return None };
            let (provider, mut on_link) = (state.provider_of(detail), state.get(&detail.subnet)?.blocks());
            on_link.retain(|block| {
                let has_address = detail.addresses.iter().any(|address| block.contains_address(*address));
                match provider {
                    Some(provider) => has_address || provider.allows_any_address(),
                    None => has_address && block.version == IpVersion::V4,
                }
            });
            Some(GuestNic { nic, detail, network: detail.subnet.parent()?, provider, on_link })
        });
        GuestRoutes(nics.collect())
    }

    pub(crate) fn nics(&self) -> &[GuestNic<'a>] {
        &self.0
    }

    /// Returns the NIC that the guest sends packets for `destination` through.
    pub(crate) fn to(&self, destination: IpAddr) -> Option<&GuestNic<'a>> {
        let on_link = self.0.iter().flat_map(|nic| nic.on_link.iter().map(move |block| (nic, block)));
        let matching = on_link.filter(|(_, block)| block.contains_address(destination));
        let most_specific = matching.min_by_key(|(_, block)| block.last() - block.first);
        most_specific.map(|(nic, _)| nic).or_else(|| self.default_for(destination))
    }

    /// Returns the NIC with the default route for the IP version of `address`.
    pub(crate) fn default_for(&self, address: IpAddr) -> Option<&GuestNic<'a>> {
        let has_router = |nic: &GuestNic<'_>| nic.provider.is_none_or(|own| own.has_default_route(address));
        self.0.iter().find(|nic| nic.source_for(address).is_some() && has_router(nic))
    }

    /// Returns whether the guest has `address` itself, so that packets for it never leave the guest.
    pub(crate) fn is_local(&self, address: IpAddr) -> bool {
        self.0.iter().any(|nic| nic.detail.dhcp_addresses().any(|own| own == address))
    }

    /// Returns the pairs of NICs whose on-link blocks overlap or are the same.
    pub(crate) fn overlapping(&self) -> impl Iterator<Item = (&GuestNic<'a>, &GuestNic<'a>)> {
        let nics = self.0.iter().enumerate();
        let pairs = nics
            .flat_map(|(position, first)| self.0[position + 1..].iter().map(move |second| (first, second)));
        pairs.filter(|(first, second)| {
            first.on_link.iter().any(|one| second.on_link.iter().any(|other| one.overlaps(other)))
        })
    }
}
