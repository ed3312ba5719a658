//! Allocates and validates the CIDR blocks of networks, subnets and address pools.

use std::cell::LazyCell;

use rempart_api::network::{Cidr, IpVersion, NetworkSpec, Route, SubnetSpec};
use rempart_api::{ErrorCode, Kind, Urn};

use super::routes::target_of;
use super::rules::{PRIVATE, UNIQUE_LOCAL, pointer_of};
use crate::core::cidr_block::{CidrBlock, VERSIONS, address_of, block_of, blocks_of_spec, pool_blocks};
use crate::core::message::Message;
use crate::core::object::{BlocksDetail, Detail, Object};
use crate::core::refusal::Refusal;
use crate::core::spec::{ReferenceTarget, Spec};
use crate::core::state::claims::{ClaimSpace, all_blocks, effective_cidrs};
use crate::core::tx::Tx;

impl Tx {
    /// Assigns a network its blocks. An automatically allocated block is kept while the spec still requests it.
    pub(crate) fn admit_network(
        &self,
        object: &mut Object,
        new: &NetworkSpec,
        old: Option<&Spec>,
    ) -> Result<(), Refusal> {
        let before = old.map(|old| effective_cidrs(old, &object.detail));
        let cidrs: Vec<&Cidr> =
            std::iter::once(&new.cidr).chain(new.additional_cidrs.iter().flatten()).collect();
        let mut used: Vec<CidrBlock> = cidrs.iter().flat_map(|cidr| explicit(cidr)).collect();
        let mut reusable = allocated_before(before.as_ref(), old, &used);
        let routed = LazyCell::new(|| self.destinations(&object.urn));
        let mut allocated = Vec::new();
        for (position, cidr) in cidrs.iter().enumerate() {
            let mut one = Cidr::default();
            for version in VERSIONS {
                let Some(requested) = block_of(cidr, version) else { continue };
                // The main block is immutable. If it was allocated, both the automatic and the explicit form refer to it.
                let main = before.as_ref().filter(|_| position == 0);
                let block = match main.and_then(|main| block_of(&main.cidr, version)) {
                    Some(main) => main,
                    None if !requested.is_automatic() => requested,
                    None => {
                        let same = |old: &CidrBlock| old.version == version && old.length == requested.length;
                        match reusable.iter().position(same) {
                            Some(at) => reusable.swap_remove(at),
                            None => choose_private(object, requested, &used, &reusable, &routed)?,
                        }
                    }
                };
                used.push(block);
                set_block(&mut one, block);
            }
            allocated.push(one);
        }
        let cidr = allocated.remove(0);
        let vni = self.state.vni_of(object)?;
        let blocks = BlocksDetail { cidr, additional: allocated, vni };
        let all: Vec<CidrBlock> = all_blocks(&blocks).collect();
        let overlap = all.iter().enumerate().find_map(|(position, block)| {
            all[position + 1..].iter().find(|other| other.overlaps(block)).map(|other| (block, other))
        });
        if let Some((block, other)) = overlap {
            // One of the two was allocated automatically: explicit blocks were compared earlier.
            let why = message!(
                "network.block-overlap",
                "{other} overlaps with {block}, an existing CIDR block of the network"
            );
            return Err(Refusal::invalid_at("/spec/additionalCidrs", why));
        }
        let before: Vec<CidrBlock> = before.iter().flat_map(all_blocks).collect();
        let left: Vec<CidrBlock> = before.iter().filter(|before| !all.contains(before)).copied().collect();
        let added: Vec<CidrBlock> = all.iter().filter(|new| !before.contains(new)).copied().collect();
        self.check_left_blocks(&object.urn, &left, &all)?;
        self.check_routed(&object.urn, &added, &left, &all)?;
        let from_spec = blocks_of_spec(&new.cidr, new.additional_cidrs.as_deref());
        object.detail = detail_to_store(blocks, &from_spec);
        Ok(())
    }

    /// Refuses to remove a block that contains a subnet, unless a remaining block covers that subnet.
    fn check_left_blocks(
        &self,
        network: &Urn,
        left: &[CidrBlock],
        remaining: &[CidrBlock],
    ) -> Result<(), Refusal> {
        for block in left {
            let space = ClaimSpace::Network(network.clone(), block.version);
            let stranded =
                self.state.claims.within(&space, block.first, block.last()).find(|(first, last, _)| {
                    !remaining.iter().any(|remaining| {
                        remaining.version == block.version
                            && remaining.first <= *first
                            && *last <= remaining.last()
                    })
                });
            if let Some((_, _, user)) = stranded {
                let why = message!(
                    "network.block-has-subnet",
                    "{block} cannot be removed from the network because it contains {user}; delete that subnet first"
                );
                return Err(Refusal::conflict_at("/spec/additionalCidrs", why));
            }
        }
        Ok(())
    }

    /// Returns the destinations of all routes of a network.
    fn destinations(&self, network: &Urn) -> Vec<CidrBlock> {
        self.routes(network)
            .filter_map(|(_, route)| CidrBlock::parse_any(&route.destination_cidr_block).ok())
            .collect()
    }

    /// All routes of a network, each with its table's name.
    fn routes<'a>(&'a self, network: &Urn) -> impl Iterator<Item = (&'a Urn, &'a Route)> + use<'a> {
        let scope = (network.tenant(), network.workspace(), network.name());
        let tables = self.state.collection(&Urn::in_network(Kind::RouteTable, scope.0, scope.1, scope.2, ""));
        tables.flat_map(|table| super::routes::routes_of(table).iter().map(|route| (&table.urn, route)))
    }

    /// Refuses block changes that would invalidate a route table, by leaving a route to a block of the network or to an address
    /// outside all its blocks.
    fn check_routed(
        &self,
        network: &Urn,
        added: &[CidrBlock],
        left: &[CidrBlock],
        remaining: &[CidrBlock],
    ) -> Result<(), Refusal> {
        if added.is_empty() && left.is_empty() {
            return Ok(());
        }
        for (table, route) in self.routes(network) {
            if !added.is_empty()
                && let Ok(destination) = CidrBlock::parse_any(&route.destination_cidr_block)
                && added.contains(&destination)
            {
                let why = message!(
                    "network.block-is-route-destination",
                    "{destination} is the destination of a route in {table} and cannot become a CIDR block of the network; \
                     remove the route first"
                );
                return Err(Refusal::conflict_at("/spec/additionalCidrs", why));
            }
            if !left.is_empty()
                && let Ok(ReferenceTarget::Address(address)) = target_of(route)
                && let Some(block) = left.iter().find(|block| block.contains_address(address))
                && !remaining.iter().any(|block| block.contains_address(address))
            {
                let why = message!(
                    "network.block-has-route-target",
                    "{block} cannot be removed from the network because a route in {table} targets {address}; change the route first"
                );
                return Err(Refusal::conflict_at("/spec/additionalCidrs", why));
            }
        }
        Ok(())
    }

    /// Assigns a new subnet its blocks, inside its network's and disjoint from other subnets.
    pub(crate) fn admit_subnet(
        &self,
        object: &mut Object,
        new: &SubnetSpec,
        old: Option<&Spec>,
    ) -> Result<(), Refusal> {
        let network = self.parent_network(object)?;
        self.check_bridged_subnet(&network, new)?;
        let table = self.state.resolve(&new.route_table_ref, Kind::RouteTable, &object.urn);
        if let Ok(table) = table
            && table.parent().as_ref() != Some(&network.urn)
        {
            let why = message!(
                "subnet.foreign-route-table",
                "{table} belongs to another network; a subnet must use a route table of its own network"
            );
            return Err(Refusal::invalid_at("/spec/routeTableRef", why));
        }
        if let Some(old) = old {
            let moves = matches!(old, Spec::Subnet(old) if old.zone != new.zone);
            if moves && self.state.referrers(&object.urn).next().is_some() {
                let why = message!(
                    "field.requires-empty-subnet",
                    "cannot be changed while the subnet contains NICs"
                );
                return Err(Refusal::conflict_at("/spec/zone", why));
            }
            // The blocks are immutable, whichever form the spec now uses.
            object.detail =
                detail_to_store(effective_cidrs(old, &object.detail), &blocks_of_spec(&new.cidr, None));
            return Ok(());
        }
        let network_blocks: Vec<CidrBlock> = network.blocks();
        let mut allocated = Cidr::default();
        for version in VERSIONS {
            let Some(requested) = block_of(&new.cidr, version) else { continue };
            let pointer = pointer_of("/spec/cidr", version);
            let invalid = |why: Message| Refusal::invalid_at(pointer.clone(), why);
            let candidates: Vec<CidrBlock> =
                network_blocks.iter().filter(|block| block.version == version).copied().collect();
            let space = ClaimSpace::Network(network.urn.clone(), version);
            // The subnet of a bridged network is the whole of it.
            let is_bridged = network.provider_network().is_some();
            let larger = || candidates.iter().filter(|block| block.length < requested.length || is_bridged);
            let block = if requested.is_automatic() {
                if larger().next().is_none() {
                    return Err(invalid(message!(
                        "subnet.prefix-too-short",
                        "a /{} block is not smaller than {}",
                        requested.length,
                        format_blocks(&candidates, &network.urn)
                    )));
                }
                larger().find_map(|block| self.free_block(&space, *block, requested.length)).ok_or_else(|| {
                    let why = message!(
                        "subnet.no-free-block",
                        "no /{} block is available in {}: its subnets have exhausted {}; delete a subnet, request a smaller \
                         block, or add a CIDR block to the network",
                        requested.length,
                        network.urn,
                        format_blocks(&candidates, &network.urn)
                    );
                    Refusal::conflict_at(pointer.clone(), why)
                })?
            } else {
                if !larger().any(|block| block.contains(&requested)) {
                    let why = message!(
                        "subnet.outside-network",
                        "{requested} must be inside, and smaller than, {}",
                        format_blocks(&candidates, &network.urn)
                    );
                    return Err(invalid(why));
                }
                if let Some(other) = self.state.claims.holder(&space, requested.first, requested.last()) {
                    return Err(Refusal::conflict_at(
                        pointer,
                        message!("subnet.overlap", "{requested} overlaps with {other}"),
                    )
                    .with_code(ErrorCode::AddressInUse, []));
                }
                requested
            };
            set_block(&mut allocated, block);
        }
        let blocks = BlocksDetail { cidr: allocated, ..BlocksDetail::default() };
        object.detail = detail_to_store(blocks, &blocks_of_spec(&new.cidr, None));
        Ok(())
    }

    /// The network a nested object is in.
    pub(super) fn parent_network(&self, object: &Object) -> Result<std::sync::Arc<Object>, Refusal> {
        let network = object.urn.parent().and_then(|network| self.state.get(&network).cloned());
        network.ok_or_else(|| {
            Refusal::conflict(message!(
                "subnet.network-gone",
                "the network of {} no longer exists",
                object.urn
            ))
        })
    }

    /// Returns the first free block of prefix length `length` within `inside`. Takes one step per run of claimed addresses.
    fn free_block(&self, space: &ClaimSpace, parent: CidrBlock, length: u32) -> Option<CidrBlock> {
        let mut from = parent.first;
        loop {
            let block =
                CidrBlock::aligned(parent.version, from, length).filter(|block| parent.contains(block))?;
            match self.state.claims.last_run(space, block.first, block.last()) {
                None => return Some(block),
                Some((_, last)) => from = last.checked_add(1)?,
            }
        }
    }

    /// Checks that an address pool overlaps no other, and keeps every allocated address.
    pub(crate) fn check_pool(&self, object: &Object, old: Option<&Spec>) -> Result<(), Refusal> {
        let new: Vec<CidrBlock> = blocks_of_pool(&object.spec);
        for (position, block) in new.iter().enumerate() {
            let space = ClaimSpace::Pools(block.version);
            let mut others = self.state.claims.within(&space, block.first, block.last());
            if let Some((_, _, other)) = others.find(|(_, _, owner)| **owner != object.urn) {
                let why = message!("subnet.overlap", "{block} overlaps with {other}");
                return Err(Refusal::conflict_at(format!("/spec/blocks/{position}"), why)
                    .with_code(ErrorCode::AddressInUse, []));
            }
        }
        let old = old.map(blocks_of_pool).unwrap_or_default();
        self.check_unallocated(object, old.into_iter().filter(|old| !new.contains(old)), &new)
    }

    /// Refuses to delete an address pool that has allocated addresses.
    pub(crate) fn check_pool_unused(&self, object: &Object) -> Result<(), Refusal> {
        self.check_unallocated(object, blocks_of_pool(&object.spec).into_iter(), &[])
    }

    fn check_unallocated(
        &self,
        pool: &Object,
        left: impl Iterator<Item = CidrBlock>,
        remaining: &[CidrBlock],
    ) -> Result<(), Refusal> {
        for block in left {
            let space = ClaimSpace::Public(block.version);
            let mut allocated = self.state.claims.within(&space, block.first, block.last());
            let stranded = allocated.find(|(address, _, _)| {
                !remaining
                    .iter()
                    .any(|remaining| remaining.contains_address(address_of(block.version, *address)))
            });
            if let Some((address, _, owner)) = stranded {
                let address = address_of(block.version, address);
                return Err(Refusal::conflict(message!(
                    "subnet.block-in-use",
                    "{block} cannot be removed from {} because {owner} uses {address}; release the block's addresses first",
                    pool.urn
                )));
            }
        }
        Ok(())
    }
}

fn blocks_of_pool(spec: &Spec) -> Vec<CidrBlock> {
    match spec {
        Spec::AddressPool(pool) => pool_blocks(pool).collect(),
        _ => Vec::new(),
    }
}

fn explicit(cidr: &Cidr) -> impl Iterator<Item = CidrBlock> + '_ {
    let blocks = VERSIONS.into_iter().filter_map(|version| block_of(cidr, version));
    blocks.filter(|block| !block.is_automatic())
}

/// Returns the previously allocated additional blocks that do not overlap `taken`.
fn allocated_before(before: Option<&BlocksDetail>, old: Option<&Spec>, used: &[CidrBlock]) -> Vec<CidrBlock> {
    let (Some(before), Some(Spec::Network(spec))) = (before, old) else { return Vec::new() };
    let pairs = spec.additional_cidrs.iter().flatten().zip(&before.additional);
    let chosen = pairs.flat_map(|(requested, allocated)| {
        let automatic = VERSIONS.into_iter().filter(|version| {
            block_of(requested, *version).is_some_and(|requested| requested.is_automatic())
        });
        automatic.filter_map(|version| block_of(allocated, version)).collect::<Vec<_>>()
    });
    chosen.filter(|block| !used.iter().any(|used| used.overlaps(block))).collect()
}

/// Returns the first private block of the requested length that is unused in the network and is no route's destination.
fn choose_private(
    object: &Object,
    requested: CidrBlock,
    used: &[CidrBlock],
    reusable: &[CidrBlock],
    routed: &[CidrBlock],
) -> Result<CidrBlock, Refusal> {
    let own = random_unique_local(object);
    let ranges =
        if requested.version == IpVersion::V4 { PRIVATE.as_slice() } else { std::slice::from_ref(&own) };
    for range in ranges {
        let mut from = range.first;
        while let Some(block) = CidrBlock::aligned(range.version, from, requested.length)
            && range.contains(&block)
        {
            match used.iter().chain(reusable).find(|used| used.overlaps(&block)) {
                None if routed.contains(&block) => from = block.last() + 1,
                None => return Ok(block),
                Some(used) => from = used.last() + 1,
            }
        }
    }
    let length = requested.length;
    Err(Refusal::conflict(message!(
        "network.no-free-private-block",
        "no private /{length} block is available that does not overlap the other CIDR blocks of {}",
        object.urn
    )))
}

/// Returns a unique local /48 with 40 random bits (RFC 4193).
fn random_unique_local(object: &Object) -> CidrBlock {
    let random = object.uid.as_u128() & ((1 << 40) - 1);
    CidrBlock::new(IpVersion::V6, UNIQUE_LOCAL.first | 1 << 120 | random << 80, 48)
}

fn set_block(cidr: &mut Cidr, block: CidrBlock) {
    match block.version {
        IpVersion::V4 => cidr.ipv4 = Some(block.to_string()),
        IpVersion::V6 => cidr.ipv6 = Some(block.to_string()),
    }
}

/// Returns the detail to store: none if it would only duplicate the spec.
fn detail_to_store(blocks: BlocksDetail, from_spec: &BlocksDetail) -> Detail {
    let same = all_blocks(&blocks).eq(all_blocks(from_spec)) && blocks.vni.is_none();
    if same { Detail::None } else { Detail::Blocks(Box::new(blocks)) }
}

fn format_blocks(blocks: &[CidrBlock], network: &Urn) -> Message {
    let texts: Vec<_> = blocks.iter().take(5).map(CidrBlock::to_string).collect();
    match texts.len() {
        0 => message!(
            "network.no-block-of-family",
            "any CIDR block of {network}, which has none of this IP version"
        ),
        _ => message!("network.block-of", "{} of {network}", texts.join(", ")),
    }
}
