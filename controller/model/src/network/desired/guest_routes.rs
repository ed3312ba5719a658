//! The routes that a guest derives from DHCP, router advertisements and its seed.
//!
//! Each NIC has a route to its IPv4 subnet and a default route for each of its IP versions. Earlier NICs have lower metrics. Routes
//! that the guest's administrator adds are unknown to the control plane.

use std::net::IpAddr;

use rempart_api::network::IpVersion;
use rempart_api::{Kind, Urn};

use crate::core::cidr_block::CidrBlock;
use crate::core::object::{Detail, NicDetail, Object};
use crate::core::state::State;

/// The NICs of an instance, the primary one first.
pub(crate) struct GuestRoutes<'a>(Vec<GuestNic<'a>>);

pub(crate) struct GuestNic<'a> {
    pub(crate) nic: &'a Object,
    pub(crate) detail: &'a NicDetail,
    pub(crate) network: Urn,
    /// The IPv4 block of its subnet, if it has an address in it. No IPv6 prefix is on-link.
    on_link: Option<CidrBlock>,
}

impl GuestNic<'_> {
    /// Returns the source address of the NIC's packets to `destination`.
    pub(crate) fn source_for(&self, destination: IpAddr) -> Option<IpAddr> {
        self.detail.dhcp_addresses().find(|address| address.is_ipv4() == destination.is_ipv4())
    }
}

impl<'a> GuestRoutes<'a> {
    pub(crate) fn of(state: &'a State, instance: &'a Object) -> GuestRoutes<'a> {
        let nics = state.targets(instance, Kind::Nic).filter_map(|urn| {
            let nic = state.get(&urn)?;
            let Detail::Nic(detail) = &nic.detail else { return None };
            let has_ipv4 = detail.addresses.iter().any(IpAddr::is_ipv4);
            let blocks = state.get(&detail.subnet)?.blocks();
            let on_link = blocks.into_iter().find(|block| has_ipv4 && block.version == IpVersion::V4);
            Some(GuestNic { nic, detail, network: detail.subnet.parent()?, on_link })
        });
        GuestRoutes(nics.collect())
    }

    pub(crate) fn nics(&self) -> &[GuestNic<'a>] {
        &self.0
    }

    /// Returns the NIC that the guest sends packets for `destination` through.
    pub(crate) fn to(&self, destination: IpAddr) -> Option<&GuestNic<'a>> {
        let on_link = self.0.iter().filter_map(|nic| Some((nic, nic.on_link?)));
        let matching = on_link.filter(|(_, block)| block.contains_address(destination));
        let most_specific = matching.min_by_key(|(_, block)| block.last() - block.first);
        most_specific.map(|(nic, _)| nic).or_else(|| self.default_for(destination))
    }

    /// Returns the NIC with the default route for the IP version of `address`.
    pub(crate) fn default_for(&self, address: IpAddr) -> Option<&GuestNic<'a>> {
        self.0.iter().find(|nic| nic.source_for(address).is_some())
    }

    /// Returns whether the guest has `address` itself, so that packets for it never leave the guest.
    pub(crate) fn is_local(&self, address: IpAddr) -> bool {
        self.0.iter().any(|nic| nic.detail.dhcp_addresses().any(|own| own == address))
    }

    /// Returns the pairs of NICs whose IPv4 subnets overlap or are the same.
    pub(crate) fn overlapping(&self) -> impl Iterator<Item = (&GuestNic<'a>, &GuestNic<'a>)> {
        let nics = self.0.iter().enumerate();
        let pairs = nics
            .flat_map(|(position, first)| self.0[position + 1..].iter().map(move |second| (first, second)));
        pairs.filter(|(first, second)| {
            first.on_link.zip(second.on_link).is_some_and(|(one, other)| one.overlaps(&other))
        })
    }
}
