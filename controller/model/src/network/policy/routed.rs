//! Public blocks that a provider routes to a single host. An instance with an address from such a block has to run there.
//!
//! A block is on two hosts only while the operator moves it, or after its first host has failed.

use std::cmp::Reverse;
use std::net::IpAddr;

use rempart_api::Kind;
use rempart_api::fleet_network::{GROUP_HINT, ZONE_HINT};

use crate::core::capacity::{AntiAffinityGroup, HostOffer};
use crate::core::cidr_block::CidrBlock;
use crate::core::command::network::HostUplink;
use crate::core::object::{HostDetail, Object};
use crate::core::state::State;

impl HostUplink {
    pub(crate) fn blocks(&self) -> impl Iterator<Item = CidrBlock> {
        self.routed_blocks.iter().filter_map(|block| CidrBlock::parse_any(block).ok())
    }

    pub(crate) fn routes(&self, address: IpAddr) -> bool {
        self.blocks().any(|block| block.contains_address(address))
    }
}

impl State {
    pub(crate) fn has_routed_blocks(&self) -> bool {
        !self.lookups.hosts_by_routed_block.is_empty()
    }

    /// Returns whether `address` is in a routed block of any host.
    pub(crate) fn is_routed(&self, address: IpAddr) -> bool {
        self.has_routed_blocks()
            && CidrBlock::all_containing(address)
                .any(|block| self.lookups.hosts_by_routed_block.contains(Some(block)))
    }

    pub(crate) fn is_routed_to(&self, host: &str, address: IpAddr) -> bool {
        self.host_detail(host).is_some_and(|host| host.uplink.routes(address))
    }

    /// Returns whether packets for a public address can reach a guest on `host`.
    pub(crate) fn serves_address(&self, host: &str, address: IpAddr) -> bool {
        if self.has_provider_interface(host) {
            return !self.is_routed(address);
        }
        self.network_policy().host_uplink && self.is_routed_to(host, address)
    }

    /// Returns the public addresses of a NIC, or of all NICs of an instance.
    pub(crate) fn all_public_addresses<'a>(
        &'a self,
        object: &'a Object,
    ) -> impl Iterator<Item = IpAddr> + 'a {
        let nics = self.targets(object, Kind::Nic).filter_map(|nic| self.get(&nic));
        self.public_addresses(object).chain(nics.flat_map(|nic| self.public_addresses(nic)))
    }

    /// Returns the public addresses that an instance would lose on a host without the blocks of its current one.
    pub(crate) fn pinning_addresses(&self, instance: &Object) -> Vec<IpAddr> {
        let host = instance.placement().and_then(|placement| self.host_detail(&placement.host));
        let Some(host) = host.filter(|host| !host.uplink.routed_blocks.is_empty()) else { return Vec::new() };
        self.all_public_addresses(instance).filter(|address| host.uplink.routes(*address)).collect()
    }

    /// Returns whether the public addresses of an instance rule out every other host.
    pub(crate) fn is_pinned(&self, instance: &Object) -> bool {
        let addresses = self.pinning_addresses(instance);
        let can_serve = |host: &HostDetail| {
            host.reachable
                && !host.is_revoked()
                && addresses.iter().all(|address| host.uplink.routes(*address))
        };
        !addresses.is_empty()
            && !self.hosts().any(|(name, host)| !instance.is_on_host(name) && can_serve(host))
    }

    /// Returns the hosts whose addresses suit a new public IP, best first: that of its instance, those that its hints allow, then the emptiest.
    pub(crate) fn hosts_for_address(&self, public_ip: &Object) -> Vec<&str> {
        let instance = public_ip.owner().and_then(|owner| self.get(&owner));
        let zone = public_ip.annotations.get(ZONE_HINT);
        let (tenant, workspace) = (public_ip.urn.tenant().to_owned(), public_ip.urn.workspace().to_owned());
        let group = public_ip.annotations.get(GROUP_HINT).map(|name| AntiAffinityGroup {
            tenant,
            workspace,
            name: name.clone(),
        });
        let taken = group.map(|group| self.hosts_of_group(&group, public_ip)).unwrap_or_default();
        let mut hosts: Vec<&str> =
            self.hosts().filter(|(_, host)| !host.is_revoked()).map(|(name, _)| name).collect();
        hosts.sort_by_cached_key(|name| {
            let offer = HostOffer::named(self, name);
            let is_in_zone = offer.zip(zone).is_some_and(|(offer, zone)| offer.zone == zone);
            Reverse((
                instance.is_some_and(|instance| instance.is_on_host(name)),
                is_in_zone,
                taken.iter().all(|host| host != name),
                offer.and_then(|offer| offer.free_mib(self.allocated(name))),
            ))
        });
        hosts
    }

    /// Returns the blocks that overlap those of another reachable host.
    pub(crate) fn contested_blocks(&self) -> Vec<CidrBlock> {
        let blocks: Vec<CidrBlock> = self
            .hosts()
            .filter(|(_, host)| host.reachable)
            .flat_map(|(_, host)| host.uplink.blocks())
            .collect();
        blocks
            .iter()
            .copied()
            .filter(|own| blocks.iter().filter(|block| block.overlaps(own)).count() > 1)
            .collect()
    }

    /// Describes a setting that keeps the blocks of a host from working.
    pub(crate) fn routing_problem(&self, host: &HostDetail, contested: &[CidrBlock]) -> Option<String> {
        let first = host.uplink.blocks().next().filter(|_| host.reachable)?;
        if !self.network_policy().host_uplink {
            return Some(format!(
                "The routed block {first} needs the host's uplink. Run: rempart net policy --host-uplink on"
            ));
        }
        let shared = host.uplink.blocks().find(|own| contested.contains(own))?;
        Some(format!(
            "Several hosts have {shared} in routed-blocks. Keep it only on the host to which the provider routes it."
        ))
    }
}
