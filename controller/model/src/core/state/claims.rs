//! Address ownership: an index of `State`, derived from its objects.
//!
//! Invariants: claims in one space never overlap, and `runs` holds the claims of a space with adjacent ones merged. Every lookup is
//! O(log n): the lowest free address at or after a position is the one after the run that covers it. The objects, not this index,
//! determine how an address may be used and when it is released.

use imbl::OrdMap;
use rempart_api::network::IpVersion;
use rempart_api::{Kind, Urn};

use crate::core::cidr_block::{CidrBlock, VERSIONS, block_of, blocks_of_spec, number_of, pool_blocks};
use crate::core::object::{BlocksDetail, Detail, NicDetail, Object};
use crate::core::spec::Spec;

/// A number space in which each number has at most one owner.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClaimSpace {
    /// Addresses of a subnet or a provider network, held by NICs.
    Subnet(Urn, IpVersion),
    /// Addresses of a network, held by subnets in blocks.
    Network(Urn, IpVersion),
    /// Public addresses, held by public IPs.
    Public(IpVersion),
    /// Public addresses, held by the operator's pools in blocks.
    Pools(IpVersion),
    /// MAC addresses of the cluster, held by NICs.
    Mac,
    /// MAC addresses that tenants chose in a network or a provider network, held by NICs.
    RequestedMac(Urn),
    /// VXLAN identifiers, held by networks.
    Vni,
}

/// An inclusive range in a space.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) space: ClaimSpace,
    pub(crate) first: u128,
    pub(crate) last: u128,
}

/// The index of all claims.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Claims {
    /// Start of each claim -> its end and owner.
    owners: OrdMap<(ClaimSpace, u128), (u128, Urn)>,
    /// Start of each run -> its end.
    runs: OrdMap<(ClaimSpace, u128), u128>,
}

impl Claims {
    /// Returns the owner of some claim in the range, or `None` if the range is free.
    pub(crate) fn holder(&self, space: &ClaimSpace, first: u128, last: u128) -> Option<&Urn> {
        let ((found, _), (end, owner)) = self.owners.get_prev(&(space.clone(), last))?;
        (found == space && *end >= first).then_some(owner)
    }

    /// Returns every claim that overlaps the range, ordered by first address.
    pub(crate) fn within<'a>(
        &'a self,
        space: &'a ClaimSpace,
        first: u128,
        last: u128,
    ) -> impl Iterator<Item = (u128, u128, &'a Urn)> + 'a {
        // A claim that starts before the range may extend into it.
        let from = match self.owners.get_prev(&(space.clone(), first)) {
            Some(((found, start), (end, _))) if found == space && *end >= first => *start,
            _ => first,
        };
        self.owners
            .range((space.clone(), from)..=(space.clone(), last))
            .map(|((_, start), (end, owner))| (*start, *end, owner))
    }

    /// Returns the lowest free number at or after `from`, or `None` on overflow.
    pub(crate) fn next_free(&self, space: &ClaimSpace, from: u128) -> Option<u128> {
        match self.run_at(space, from) {
            Some((_, last)) => last.checked_add(1),
            None => Some(from),
        }
    }

    /// Returns the run that covers `at`.
    pub(crate) fn run_at(&self, space: &ClaimSpace, at: u128) -> Option<(u128, u128)> {
        let ((found, first), last) = self.runs.get_prev(&(space.clone(), at))?;
        (found == space && *last >= at).then_some((*first, *last))
    }

    /// Returns the last run that overlaps the range.
    pub(crate) fn last_run(&self, space: &ClaimSpace, first: u128, last: u128) -> Option<(u128, u128)> {
        let ((found, start), end) = self.runs.get_prev(&(space.clone(), last))?;
        (found == space && *end >= first).then_some((*start, *end))
    }

    /// Claims a range for `owner`. An existing claim keeps its owner; `apply` refuses conflicts, so they occur only in objects that
    /// predate claims.
    pub(crate) fn claim(&mut self, claim: Claim, owner: &Urn) {
        let Claim { space, mut first, mut last } = claim;
        if self.holder(&space, first, last).is_some() {
            return;
        }
        self.owners.insert((space.clone(), first), (last, owner.clone()));
        if let Some(before) = first.checked_sub(1)
            && let Some((start, _)) = self.run_at(&space, before)
        {
            first = start;
        }
        if let Some(behind) = last.checked_add(1)
            && let Some((start, end)) = self.run_at(&space, behind)
        {
            self.runs.remove(&(space.clone(), start));
            last = end;
        }
        self.runs.insert((space, first), last);
    }

    /// Releases a range if `owner` holds it.
    pub(crate) fn release(&mut self, claim: Claim, owner: &Urn) {
        let Claim { space, first, last } = claim;
        let key = (space, first);
        if !self.owners.get(&key).is_some_and(|(end, holder)| *end == last && holder == owner) {
            return;
        }
        self.owners.remove(&key);
        let space = key.0;
        let Some((start, end)) = self.run_at(&space, first) else { return };
        self.runs.remove(&(space.clone(), start));
        if start < first {
            self.runs.insert((space.clone(), start), first - 1);
        }
        if end > last {
            self.runs.insert((space, last + 1), end);
        }
    }
}

/// The resources within which the addresses of a NIC are unique.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AddressScopes {
    /// The scope of its IP addresses.
    pub(crate) addresses: Urn,
    /// The scope of its MAC address.
    pub(crate) macs: Urn,
}

impl AddressScopes {
    /// Returns the scopes of the NICs in a subnet. All tenants of a provider network share one link, and therefore both scopes.
    pub(crate) fn of(subnet: &Urn, provider_network: Option<&str>) -> AddressScopes {
        match provider_network.map(|name| Urn::global(Kind::ProviderNetwork, name)) {
            Some(shared) => AddressScopes { addresses: shared.clone(), macs: shared },
            None => AddressScopes {
                addresses: subnet.clone(),
                macs: subnet.parent().unwrap_or_else(|| subnet.clone()),
            },
        }
    }
}

impl NicDetail {
    pub(crate) fn scopes(&self) -> AddressScopes {
        AddressScopes::of(&self.subnet, self.provider_network.as_deref())
    }
}

impl Object {
    /// Blocks of a network or a subnet.
    pub(crate) fn blocks(&self) -> Vec<CidrBlock> {
        all_blocks(&effective_cidrs(&self.spec, &self.detail)).collect()
    }

    /// Returns the ranges that this object claims, in all spaces.
    pub(crate) fn claims(&self) -> Vec<Claim> {
        let claim_block =
            |space: ClaimSpace, block: CidrBlock| Claim { space, first: block.first, last: block.last() };
        let one = |space: ClaimSpace, number: u128| Claim { space, first: number, last: number };
        match (&self.spec, &self.detail) {
            (Spec::Subnet(_), _) => {
                let Some(network) = self.urn.parent() else { return Vec::new() };
                let space = |block: &CidrBlock| ClaimSpace::Network(network.clone(), block.version);
                self.blocks().into_iter().map(|block| claim_block(space(&block), block)).collect()
            }
            (Spec::AddressPool(pool), _) => {
                pool_blocks(pool).map(|block| claim_block(ClaimSpace::Pools(block.version), block)).collect()
            }
            (Spec::Network(_), Detail::Blocks(blocks)) => {
                blocks.vni.map(|vni| one(ClaimSpace::Vni, vni.into())).into_iter().collect()
            }
            (_, Detail::PublicIp(public)) => {
                let (version, number) = number_of(public.address);
                vec![one(ClaimSpace::Public(version), number)]
            }
            (_, Detail::Nic(nic)) => {
                let scopes = nic.scopes();
                let addresses = nic.addresses.iter().map(|address| {
                    let (version, number) = number_of(*address);
                    one(ClaimSpace::Subnet(scopes.addresses.clone(), version), number)
                });
                let macs = if nic.mac_requested {
                    ClaimSpace::RequestedMac(scopes.macs.clone())
                } else {
                    ClaimSpace::Mac
                };
                addresses.chain([one(macs, nic.mac.0.into())]).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// Returns the blocks of a network or subnet: the allocated ones if stored, otherwise those of the spec.
pub(crate) fn effective_cidrs(spec: &Spec, detail: &Detail) -> BlocksDetail {
    match (spec, detail) {
        (_, Detail::Blocks(blocks)) => (**blocks).clone(),
        (Spec::Network(network), _) => blocks_of_spec(&network.cidr, network.additional_cidrs.as_deref()),
        (Spec::Subnet(subnet), _) => blocks_of_spec(&subnet.cidr, None),
        _ => BlocksDetail::default(),
    }
}

/// All blocks, of both families.
pub(crate) fn all_blocks(blocks: &BlocksDetail) -> impl Iterator<Item = CidrBlock> + '_ {
    let cidrs = std::iter::once(&blocks.cidr).chain(&blocks.additional);
    cidrs.flat_map(|cidr| VERSIONS.into_iter().filter_map(|version| block_of(cidr, version)))
}

#[cfg(test)]
mod tests;
