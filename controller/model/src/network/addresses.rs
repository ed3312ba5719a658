//! Allocates the addresses of NICs and public IPs. Claims are derived from the objects written here (`State::insert`).

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::IpAddr;

use rempart_api::network::{IpVersion, NicSpec, PublicIpSpec};
use rempart_api::{ErrorCode, Kind, Urn};

use super::nics::requested_addresses;
use super::provider_networks::addresses::ProviderAllocator;
use super::routes::target_of;
use crate::core::cidr_block::{CidrBlock, address_of, number_of, parse_address, pool_blocks};
use crate::core::message::Message;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, Mac, NicDetail, Object, PublicIpDetail};
use crate::core::planted::planted;
use crate::core::refusal::{Faults as _, Refusal};
use crate::core::spec::{IMMUTABLE_WHILE_ATTACHED, ReferenceTarget, Spec};
use crate::core::state::claims::{AddressScopes, ClaimSpace};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// First generated MAC address: locally administered, unicast.
const MAC_FIRST: u64 = 0x02 << 40;
/// Last generated MAC address.
const MAC_LAST: u64 = MAC_FIRST | 0xff_ffff_ffff;
/// Number of reserved addresses in a subnet: its first and its last.
const RESERVED: u128 = 2;

impl Tx {
    /// Assigns a NIC its addresses and MAC. Existing addresses are kept while the spec still requests them.
    pub(crate) fn admit_nic(&self, object: &mut Object, new: &NicSpec) -> Result<(), Refusal> {
        let before = match &object.detail {
            Detail::Nic(nic) => Some((**nic).clone()),
            _ => None,
        };
        let subnet = match &before {
            Some(nic) => Ok(nic.subnet.clone()),
            None => self.state.resolve(&new.subnet_ref, Kind::Subnet, &object.urn),
        };
        let subnet = subnet.ok().and_then(|subnet| self.state.get(&subnet).cloned());
        let subnet = subnet.ok_or_else(|| {
            Refusal::conflict(message!("address.subnet-gone", "the subnet no longer exists"))
        })?;
        let health = before.as_ref().map(|nic| nic.health.clone()).unwrap_or_default();
        let blocks = subnet.blocks();
        let provider = subnet.urn.parent().and_then(|network| self.state.bridged_to(&network));
        let allocator = provider.map(|provider| ProviderAllocator::new(&self.state, provider));
        let scopes = AddressScopes::of(&subnet.urn, provider.map(|provider| provider.name));
        // An address may derive from the MAC address, but a refusal of the addresses takes precedence.
        let mac = self.assign_mac(object, before.as_ref(), &scopes.macs, allocator.as_ref());
        let mut requested = requested_addresses(new);
        if requested.is_empty() {
            // Default: one address for each IP version of the subnet, as far as a provider network allocates any.
            let versions =
                allocator.as_ref().map(|own| own.default_versions(&blocks, before.as_ref())).transpose()?;
            let versions = versions.unwrap_or_else(|| blocks.iter().map(|block| block.version).collect());
            requested = versions.into_iter().map(|version| address_of(version, 0)).collect();
        }
        let explicit: BTreeSet<IpAddr> =
            requested.iter().filter(|requested| !requested.is_unspecified()).copied().collect();
        let mut spare: Vec<IpAddr> = before.iter().flat_map(|nic| nic.addresses.clone()).collect();
        spare.retain(|address| !explicit.contains(address));
        let mut assigned = Vec::new();
        for (position, requested) in requested.iter().enumerate() {
            let (version, number) = number_of(*requested);
            let pointer = format!("/spec/addresses/{position}");
            let Some(block) = blocks.iter().find(|block| block.version == version) else {
                let why = message!("address.family-missing", "{} has no {version} CIDR block", subnet.urn);
                return Err(Refusal::invalid_at(pointer, why));
            };
            let space = ClaimSpace::Subnet(scopes.addresses.clone(), version);
            if requested.is_unspecified() {
                let reusable = spare.iter().position(|spare| number_of(*spare).0 == version);
                let address = match (reusable, &allocator) {
                    (Some(at), _) => spare.remove(at),
                    (None, Some(allocator)) => {
                        let is_taken = |address| explicit.contains(&address) || assigned.contains(&address);
                        allocator.allocate(
                            &space,
                            *block,
                            mac.as_ref().ok().map(|(mac, _)| *mac),
                            is_taken,
                        )?
                    }
                    (None, None) => {
                        self.free_address(&space, *block, &explicit, &assigned).ok_or_else(|| {
                            exhausted(
                                &format!("{} ({block})", subnet.urn).into(),
                                &block.count_without(RESERVED),
                                &version.to_string(),
                            )
                        })?
                    }
                };
                assigned.push(address);
                continue;
            }
            if !block.contains_address(*requested) || number == block.first || number == block.last() {
                let why = message!(
                    "address.outside-subnet",
                    "{requested} is not a usable address of {block} (the first and last addresses are reserved) in {}",
                    subnet.urn
                );
                return Err(Refusal::invalid_at(pointer, why));
            }
            let holder = self.state.claims.holder(&space, number, number);
            if holder != Some(&object.urn) {
                // The grant comes first, so that a tenant cannot probe the addresses of others.
                allocator.iter().try_for_each(|allocator| allocator.check_address(*requested, &pointer))?;
                holder.map_or(Ok(()), |holder| {
                    Err(in_use(pointer, requested, holder, object, provider.is_some()))
                })?;
            }
            assigned.push(*requested);
        }
        let ((mac, mac_requested), subnet) = (mac?, subnet.urn.clone());
        let provider_network = provider.map(|provider| provider.name.to_owned());
        let detail = NicDetail { subnet, addresses: assigned, mac, mac_requested, health, provider_network };
        // On a provider network, the NIC follows the guest's configuration, and not the other way round.
        if let Some(before) = before.as_ref().filter(|_| provider.is_none()) {
            self.check_leases(object, &blocks, before, &detail)?;
        }
        object.detail = Detail::Nic(Box::new(detail));
        Ok(())
    }

    /// Refuses to change the leased addresses or the router of a running guest, which would keep the old ones and be cut off until it
    /// renews.
    fn check_leases(
        &self,
        nic: &Object,
        blocks: &[CidrBlock],
        old: &NicDetail,
        new: &NicDetail,
    ) -> Result<(), Refusal> {
        let Some(instance) = self.state.referrers(&nic.urn).find(|user| is_on(user)) else { return Ok(()) };
        let leased = |detail: &NicDetail| detail.dhcp_addresses().collect::<BTreeSet<_>>();
        let router = |detail: &NicDetail| self.router_with(instance, &nic.urn, detail, blocks);
        let version = self.state.core.version;
        let changes_lease = version >= ClusterVersion::WITH_STABLE_LEASES && leased(old) != leased(new);
        let changes_router = version >= ClusterVersion::WITH_STABLE_ROUTERS && router(old) != router(new);
        if !changes_lease && !changes_router {
            return Ok(());
        }
        let why = message!(
            "nic.address-change-while-running",
            "instance {} is running and would keep its old addresses; stop it, change the addresses, then start it",
            instance.urn.name()
        );
        Err(Refusal::conflict_at("/spec/addresses", why))
    }

    /// Returns the IPv4 router that DHCP gives a guest if its NIC `nic` has this `detail`: the lowest address of the subnet's `blocks`
    /// that the guest does not have itself. The agent applies the same rule.
    fn router_with(
        &self,
        instance: &Object,
        nic: &Urn,
        detail: &NicDetail,
        blocks: &[CidrBlock],
    ) -> Option<IpAddr> {
        let mut own: BTreeSet<IpAddr> = detail.addresses.iter().copied().collect();
        for other in self.state.linked(instance, Kind::Nic).filter(|other| other.urn != *nic) {
            if let Detail::Nic(other) = &other.detail
                && other.subnet == detail.subnet
            {
                own.extend(&other.addresses);
            }
        }
        let block = blocks.iter().find(|block| block.version == IpVersion::V4)?;
        (block.first + 1..block.last())
            .map(|number| address_of(IpVersion::V4, number))
            .find(|address| !own.contains(address))
    }

    /// Returns the lowest free address that is not otherwise assigned to this NIC.
    ///
    /// The lowest IPv4 address comes last, because guests use it as their router. SECA requires it to stay assignable.
    fn free_address(
        &self,
        space: &ClaimSpace,
        block: CidrBlock,
        explicit: &BTreeSet<IpAddr>,
        assigned: &[IpAddr],
    ) -> Option<IpAddr> {
        let lowest_from = |mut from| loop {
            let next = if planted("address-given-twice") {
                Some(from)
            } else {
                self.state.claims.next_free(space, from)
            };
            let free = next.filter(|free| *free < block.last())?;
            let address = address_of(block.version, free);
            if !explicit.contains(&address) && !assigned.contains(&address) {
                return Some(address);
            }
            from = free + 1;
        };
        let lowest = block.first.checked_add(1)?;
        let spares_router = block.version == IpVersion::V4
            && self.state.core.version >= ClusterVersion::WITH_ROUTER_ADDRESS_LAST;
        spares_router.then(|| lowest_from(lowest + 1)).flatten().or_else(|| lowest_from(lowest))
    }

    /// Returns the MAC address of a NIC, and whether its tenant chose it. It is unique in `network`, which may be a provider network.
    fn assign_mac(
        &self,
        nic: &Object,
        before: Option<&NicDetail>,
        network: &Urn,
        allocator: Option<&ProviderAllocator<'_>>,
    ) -> Result<(Mac, bool), Refusal> {
        match (before, super::nics::requested_mac(nic)) {
            (Some(before), _) => Ok((before.mac, before.mac_requested)),
            (None, None) => Ok((self.free_mac(nic.uid.as_u128(), network)?, false)),
            (None, Some(mac)) => {
                allocator.iter().try_for_each(|allocator| allocator.check_mac(mac))?;
                match self.mac_holder(mac.0.into(), network) {
                    Some(holder) => {
                        Err(in_use("/extensions".to_owned(), &mac, holder, nic, allocator.is_some()))
                    }
                    None => Ok((mac, true)),
                }
            }
        }
    }

    /// Returns the NIC in `network` that has this MAC address.
    fn mac_holder(&self, mac: u128, network: &Urn) -> Option<&Urn> {
        let is_in_network = |nic: &&Urn| {
            let detail = self.state.get(nic).map(|nic| &nic.detail);
            matches!(detail, Some(Detail::Nic(nic)) if nic.scopes().macs == *network)
        };
        let generated = self.state.claims.holder(&ClaimSpace::Mac, mac, mac).filter(is_in_network);
        generated.or_else(|| self.state.claims.holder(&ClaimSpace::RequestedMac(network.clone()), mac, mac))
    }

    fn free_mac(&self, random: u128, network: &Urn) -> Result<Mac, Refusal> {
        let first = u128::from(MAC_FIRST);
        let start = first | random & 0xff_ffff_ffff;
        let found = [start, first].into_iter().find_map(|from| {
            let free = self.state.claims.next_free(&ClaimSpace::Mac, from)?;
            u64::try_from(free)
                .ok()
                .filter(|mac| *mac <= MAC_LAST && self.mac_holder(free, network).is_none())
        });
        found.map(Mac).ok_or_else(|| {
            exhausted(&message!("address.this-installation", "this installation"), "2^40", "MAC")
        })
    }

    /// Assigns a public IP its address from one of the operator's address pools.
    pub(crate) fn admit_public_ip(&self, object: &mut Object, new: &PublicIpSpec) -> Result<(), Refusal> {
        let held = match &object.detail {
            Detail::PublicIp(detail) => Some(detail.address),
            _ => None,
        };
        let requested = new.address.as_deref().and_then(|text| parse_address(text).ok());
        let requested = requested.filter(|requested| !requested.is_unspecified());
        let address = match (requested, held) {
            (None, Some(held)) => held,
            (Some(requested), Some(held)) if requested == held => held,
            (Some(_), Some(_)) if self.state.referrers(&object.urn).next().is_some() => {
                let why = match self
                    .state
                    .referrers(&object.urn)
                    .any(|user| user.urn.kind() == Kind::NatGateway)
                {
                    true => {
                        message!(
                            "nat.address-fixed",
                            "cannot be changed while a NAT gateway uses it; give the gateway another public IP instead"
                        )
                    }
                    false => IMMUTABLE_WHILE_ATTACHED,
                };
                return Err(Refusal::conflict_at("/spec/address", why));
            }
            (Some(requested), _) => self.check_public(requested, object.urn.tenant())?,
            (None, None) if self.state.has_routed_blocks() => {
                self.address_of_best_host(object, new.version)?
            }
            (None, None) => self.free_public_address(new, object.urn.tenant())?,
        };
        object.detail = Detail::PublicIp(Box::new(PublicIpDetail { address }));
        Ok(())
    }

    fn check_public(&self, requested: IpAddr, tenant: &str) -> Result<IpAddr, Refusal> {
        let (version, number) = number_of(requested);
        if self.state.claims.holder(&ClaimSpace::Pools(version), number, number).is_none() {
            let why = message!(
                "address.outside-pools",
                "{requested} is not in any address pool of this installation; omit the address to have one allocated"
            );
            return Err(Refusal::invalid_at("/spec/address", why));
        }
        if self.state.public_holder(requested).is_some() {
            // Do not name the holder: it may belong to another tenant.
            let why = message!("address.in-use", "{requested} is in use");
            return Err(Refusal::conflict_at("/spec/address", why).with_code(ErrorCode::AddressInUse, []));
        }
        let why = if self.state.is_infrastructure(requested) {
            message!(
                "address.reserved",
                "{requested} is reserved for the provider network; choose another address, or omit it"
            )
        } else if self.state.is_quarantined(requested, tenant) {
            message!(
                "address.recently-released",
                "{requested} was released and is not available yet; try again later, or omit the address"
            )
        } else {
            return Ok(requested);
        };
        Err(Refusal::conflict_at("/spec/address", why))
    }

    /// Returns the lowest address of `block` that `tenant` can have.
    pub(super) fn free_address_in(&self, block: CidrBlock, tenant: &str) -> Option<IpAddr> {
        let space = ClaimSpace::Public(block.version);
        let next = |from| self.state.claims.next_free(&space, from).filter(|free| *free <= block.last());
        let unclaimed = std::iter::successors(next(block.first), |free| next(free.checked_add(1)?));
        unclaimed.map(|free| address_of(block.version, free)).find(|address| {
            !self.state.is_infrastructure(*address) && !self.state.is_quarantined(*address, tenant)
        })
    }

    fn free_public_address(&self, new: &PublicIpSpec, tenant: &str) -> Result<IpAddr, Refusal> {
        let mut full = Vec::new();
        for pool in self.state.of_kind(Kind::AddressPool) {
            let Spec::AddressPool(spec) = &pool.spec else { continue };
            for block in pool_blocks(spec).filter(|block| block.version == new.version) {
                if let Some(address) = self.free_address_in(block, tenant) {
                    return Ok(address);
                }
                full.push(message!(
                    "address.pool-summary",
                    "{} ({block}, {} addresses)",
                    pool.urn.name(),
                    block.count_without(0)
                ));
            }
        }
        if full.is_empty() {
            let why = message!(
                "address.no-pool",
                "this installation has no address pool for public {} addresses; ask the operator to add one",
                new.version
            );
            return Err(Refusal::conflict_at("/spec/version", why).with_code(ErrorCode::NoPublicAddress, []));
        }
        full.truncate(5);
        let why = message!(
            "address.pools-exhausted",
            "no public {} address is available: all addresses in {} are allocated; release one, or ask the operator to add an \
             address pool",
            new.version,
            Message::join(full, ", ")
        );
        Err(Refusal::conflict_at("/spec/version", why).with_code(ErrorCode::NoPublicAddress, []))
    }

    /// Validates a route table against its network: no destination equals a block of the network, and every target address is inside
    /// the network.
    pub(crate) fn check_routes(&self, object: &Object) -> Result<(), Refusal> {
        let Spec::RouteTable(table) = &object.spec else { return Ok(()) };
        let blocks = self.parent_network(object)?.blocks();
        let mut faults = Vec::new();
        for (position, route) in table.routes.iter().enumerate() {
            if let Ok(destination) = CidrBlock::parse_any(&route.destination_cidr_block)
                && blocks.contains(&destination)
            {
                let why = message!(
                    "route.local-destination",
                    "{destination} is a CIDR block of the network, which is routed automatically"
                );
                faults.add(format!("/spec/routes/{position}/destinationCidrBlock"), why);
            }
            if let Ok(ReferenceTarget::Address(address)) = target_of(route)
                && !blocks.iter().any(|block| block.contains_address(address))
            {
                let why = message!(
                    "route.target-outside-network",
                    "{address} is outside the network's CIDR blocks"
                );
                faults.add(format!("/spec/routes/{position}/targetRef"), why);
            }
        }
        faults.into_result()
    }

    /// Checks that an instance and its NICs are in the same zone.
    pub(crate) fn check_nics(&self, object: &Object) -> Result<(), Refusal> {
        let Spec::Instance(instance) = &object.spec else { return Ok(()) };
        let nics = object.spec.links().into_iter().filter(|link| link.kind == Kind::Nic);
        let mut faults = Vec::new();
        for link in nics {
            let nic = self.state.target(object, &link).ok().and_then(|nic| self.state.get(&nic));
            let Some(zone) = nic.and_then(|nic| self.state.zone_of(nic)) else { continue };
            if *zone != *instance.zone {
                let why = message!(
                    "nic.zone-mismatch",
                    "the NIC's subnet is in zone {zone:?}, but the instance is in zone {:?}",
                    instance.zone
                );
                faults.add(link.pointer, why);
            }
        }
        faults.into_result()
    }
}

/// Refuses an address of `nic` that another NIC has. On a provider network, that one is named only within its own workspace.
fn in_use(pointer: String, address: &impl Display, holder: &Urn, nic: &Object, is_shared: bool) -> Refusal {
    let address = address.to_string();
    let why = if is_shared && !holder.is_beside(&nic.urn) {
        message!("address.in-use", "{address} is in use")
    } else {
        message!("address.in-use-by", "{address} is in use by {holder}")
    };
    Refusal::conflict_at(pointer, why).with_code(ErrorCode::AddressInUse, [])
}

fn exhausted(pool: &Message, size: &str, family: &str) -> Refusal {
    Refusal::conflict(message!(
        "address.subnet-exhausted",
        "no {family} address is available in {pool}: all {size} are in use; release one first"
    ))
}

impl crate::core::state::State {
    /// The zone of a NIC: that of its subnet, if it has one.
    pub(crate) fn zone_of(&self, nic: &Object) -> Option<&str> {
        let Detail::Nic(detail) = &nic.detail else { return None };
        self.get(&detail.subnet)?.spec.zone()
    }
}
