//! The addresses and MAC addresses that a tenant's NICs may have on a provider network.

use std::net::{IpAddr, Ipv6Addr};

use rempart_api::network::IpVersion;

use super::desired::Servers;
use super::ranges::AddressRange;
use super::{GrantedNetwork, gateways, resolvers};
use crate::core::cidr_block::{CidrBlock, address_of, number_of};
use crate::core::message::Message;
use crate::core::object::{Mac, NicDetail};
use crate::core::refusal::{Refusal, list_names};
use crate::core::state::State;
use crate::core::state::claims::ClaimSpace;

/// The addresses that a grant covers.
pub(super) struct GrantedAddresses {
    ranges: Vec<AddressRange>,
    gateways: Vec<IpAddr>,
}

impl GrantedAddresses {
    /// Returns whether a NIC may have `address`. A gateway's address must be granted on its own, as for a router that is a guest.
    pub(super) fn contains(&self, address: IpAddr) -> bool {
        let is_gateway = self.gateways.contains(&address);
        self.ranges.iter().any(|range| range.contains(address) && (!is_gateway || range.first == range.last))
    }
}

impl GrantedNetwork<'_> {
    fn automatic_ranges(&self, version: IpVersion) -> impl Iterator<Item = AddressRange> {
        AddressRange::all(self.grant.automatic_addresses.as_ref())
            .filter(move |range| range.version == version)
    }

    pub(super) fn granted_addresses(&self) -> GrantedAddresses {
        let lists = [self.grant.addresses.as_ref(), self.grant.automatic_addresses.as_ref()];
        GrantedAddresses {
            ranges: lists.into_iter().flat_map(AddressRange::all).collect(),
            gateways: gateways(self.spec).collect(),
        }
    }
}

/// Decides on the addresses of one NIC.
pub(crate) struct ProviderAllocator<'a> {
    state: &'a State,
    network: GrantedNetwork<'a>,
    servers: Servers,
}

impl<'a> ProviderAllocator<'a> {
    pub(crate) fn new(state: &'a State, network: GrantedNetwork<'a>) -> ProviderAllocator<'a> {
        ProviderAllocator { state, network, servers: state.servers_on(network.name) }
    }

    /// Returns the IP versions in which a NIC that requests no addresses gets one.
    pub(crate) fn default_versions(
        &self,
        blocks: &[CidrBlock],
        before: Option<&NicDetail>,
    ) -> Result<Vec<IpVersion>, Refusal> {
        let network = &self.network;
        let held = before.map(|nic| nic.addresses.as_slice()).filter(|held| !held.is_empty());
        let is_leased = network.has_dhcp() && network.allows_any_address();
        let versions =
            Vec::from_iter(blocks.iter().map(|block| block.version).filter(|version| match held {
                Some(held) => held.iter().any(|address| number_of(*address).0 == *version),
                None => !is_leased && network.automatic_ranges(*version).next().is_some(),
            }));
        if versions.is_empty() && !network.allows_any_address() {
            return Err(self.needs_address());
        }
        Ok(versions)
    }

    fn needs_address(&self) -> Refusal {
        let why = message!(
            "provider.address-required",
            "provider network {} has no free address to allocate; request one of these: {}",
            self.network.name,
            self.describe_grant()
        );
        Refusal::conflict_at("/spec/addresses", why)
    }

    fn describe_grant(&self) -> Message {
        let grant = self.network.grant;
        let mut ranges =
            grant.addresses.iter().chain(&grant.automatic_addresses).flatten().cloned().peekable();
        match ranges.peek() {
            Some(_) => list_names(ranges),
            None => message!("provider.nothing-granted", "none; ask your operator to grant some"),
        }
    }

    /// Returns a free address in `block` for the NIC with this MAC address, other than those that `is_taken` accepts.
    pub(crate) fn allocate(
        &self,
        space: &ClaimSpace,
        block: CidrBlock,
        mac: Option<Mac>,
        is_taken: impl Fn(IpAddr) -> bool,
    ) -> Result<IpAddr, Refusal> {
        let (claims, spec, version) = (&self.state.claims, self.network.spec, block.version);
        let is_usable = |address: IpAddr| {
            !is_taken(address)
                && !self.servers.addresses.contains(&address)
                && !gateways(spec).chain(resolvers(spec)).any(|own| own == address)
        };
        let lowest_in = |first: u128, last: u128| {
            let mut from = first.max(block.first + 1);
            loop {
                let free =
                    claims.next_free(space, from).filter(|free| *free <= last && *free < block.last())?;
                from = match claims.run_at(&ClaimSpace::Pools(version), free) {
                    Some((_, end_of_pool)) => end_of_pool + 1,
                    None if is_usable(address_of(version, free)) => return Some(address_of(version, free)),
                    None => free + 1,
                };
            }
        };
        // A guest that follows the site's router advertisements derives this address from its MAC address.
        let autoconfigured = mac
            .filter(|_| self.network.has_dhcp() && version == IpVersion::V6 && block.length == 64)
            .map(|mac| block.first | eui64(mac))
            .filter(|number| {
                self.network
                    .automatic_ranges(version)
                    .any(|range| range.contains(Ipv6Addr::from_bits(*number).into()))
            });
        let preferred = autoconfigured.and_then(|number| lowest_in(number, number));
        preferred
            .or_else(|| {
                self.network.automatic_ranges(version).find_map(|range| lowest_in(range.first, range.last))
            })
            .ok_or_else(|| self.needs_address())
    }

    /// Refuses an address that a NIC requests, unless the tenant may use it.
    pub(crate) fn check_address(&self, address: IpAddr, pointer: &str) -> Result<(), Refusal> {
        let (name, (version, number)) = (self.network.name, number_of(address));
        let is_reserved = self.servers.addresses.contains(&address)
            || self.state.claims.holder(&ClaimSpace::Pools(version), number, number).is_some();
        let why = match self.network.granted_addresses().contains(address) {
            true if !is_reserved => return Ok(()),
            false if !gateways(self.network.spec).any(|gateway| gateway == address) => message!(
                "provider.address-not-granted",
                "{address} is not granted to this tenant in provider network {name}; the granted addresses are: {}",
                self.describe_grant()
            ),
            _ => self.reserved(&address.to_string()),
        };
        Err(Refusal::conflict_at(pointer.to_owned(), why))
    }

    /// Refuses a MAC address that a new NIC requests, unless the tenant may use it.
    pub(crate) fn check_mac(&self, mac: Mac) -> Result<(), Refusal> {
        let why = if !self.network.grant.custom_mac_addresses.unwrap_or_default() {
            message!(
                "provider.mac-not-granted",
                "this tenant may not choose the MAC address {mac} in provider network {}; ask your operator to set customMacAddresses \
                 in its grant",
                self.network.name
            )
        } else if self.servers.macs.contains(&mac) {
            self.reserved(&mac.to_string())
        } else {
            return Ok(());
        };
        Err(Refusal::conflict_at("/extensions", why))
    }

    fn reserved(&self, address: &str) -> Message {
        message!(
            "provider.address-reserved",
            "{address} belongs to the infrastructure of provider network {}; choose another address",
            self.network.name
        )
    }
}

/// Returns the modified EUI-64 interface identifier of a MAC address (RFC 4291).
fn eui64(Mac(mac): Mac) -> u128 {
    u128::from((mac >> 24 << 40 | 0xfffe << 24 | mac & 0xff_ffff) ^ 1 << 57)
}
