//! Rules for networks, subnets and internet gateways in isolation. Their relations to each other are checked where blocks are
//! allocated (`network/blocks.rs`).

use std::net::{Ipv4Addr, Ipv6Addr};

use rempart_api::network::{Cidr, InternetGatewaySpec, IpVersion, NetworkSpec, SubnetSpec};
use rempart_api::{Kind, Reference, Urn};

use crate::core::cidr_block::{CidrBlock, VERSIONS, block_of, text_of};
use crate::core::object::{Detail, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, IMMUTABLE, SpecRules, StatusFields, check_zone, without};
use crate::core::state::State;
use crate::core::state::claims::effective_cidrs;
use crate::core::tx::{ObjectChange, Tx};

const fn v4(octets: [u8; 4], length: u32) -> CidrBlock {
    let [a, b, c, d] = octets;
    CidrBlock::new(IpVersion::V4, Ipv4Addr::new(a, b, c, d).to_bits() as u128, length)
}

/// RFC 1918.
pub(crate) const PRIVATE: [CidrBlock; 3] =
    [v4([10, 0, 0, 0], 8), v4([172, 16, 0, 0], 12), v4([192, 168, 0, 0], 16)];
/// RFC 4193.
pub(crate) const UNIQUE_LOCAL: CidrBlock =
    CidrBlock::new(IpVersion::V6, Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0).to_bits(), 7);
/// RFC 3927 and RFC 4291.
pub(super) const LINK_LOCAL: [CidrBlock; 2] = [
    v4([169, 254, 0, 0], 16),
    CidrBlock::new(IpVersion::V6, Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0).to_bits(), 10),
];
/// Shared (RFC 6598) and link-local ranges, where metadata services live. Hosts drop guests' packets to them, as to private ranges.
pub(crate) const NOT_ROUTED: [CidrBlock; 3] = [v4([100, 64, 0, 0], 10), LINK_LOCAL[0], LINK_LOCAL[1]];
/// Allowed prefix lengths of an automatic IPv6 block, within the network's own /48.
const AUTOMATIC_V6: std::ops::RangeInclusive<u32> = 48..=126;
/// Allowed prefix lengths of an automatic IPv4 block.
const AUTOMATIC_V4: std::ops::RangeInclusive<u32> = 8..=30;

fn field(version: IpVersion) -> &'static str {
    match version {
        IpVersion::V4 => "ipv4",
        IpVersion::V6 => "ipv6",
    }
}

/// JSON Pointer of one family's block.
pub(crate) fn pointer_of(cidr: &str, version: IpVersion) -> String {
    format!("{cidr}/{}", field(version))
}

impl SpecRules for NetworkSpec {
    without!(zone, usage, meters, explain);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        let additional = self.additional_cidrs.as_deref().unwrap_or_default();
        if additional.len() > 32 {
            let why = message!(
                "cidr.too-many-blocks",
                "must have at most 32 CIDR blocks; got {}",
                additional.len()
            );
            faults.add("/spec/additionalCidrs", why);
        }
        let pointers = (0..additional.len()).map(|at| format!("/spec/additionalCidrs/{at}"));
        let all = std::iter::once("/spec/cidr".to_owned()).chain(pointers);
        let mut before: Vec<CidrBlock> = Vec::new();
        for (pointer, cidr) in all.zip(std::iter::once(&self.cidr).chain(additional)) {
            check_cidr(faults, &pointer, cidr);
            for version in VERSIONS {
                let Some(block) = block_of(cidr, version) else { continue };
                check_private(faults, &pointer_of(&pointer, version), block);
                if block.is_automatic() {
                    continue;
                }
                if let Some(other) = before.iter().find(|other| other.overlaps(&block)) {
                    let why =
                        message!("cidr.network-overlap", "{block} overlaps with {other} in the same network");
                    faults.add(pointer_of(&pointer, version), why);
                }
                before.push(block);
            }
        }
    }

    fn check_change(&self, old: &Self, detail: &Detail, faults: &mut Vec<FieldError>) {
        check_same_cidr(faults, &old.cidr, &self.cidr, detail);
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        tx.keep_provider_network(&mut object);
        tx.admit_network(&mut object, self, put.old_spec)?;
        Ok(put.activate(tx, object))
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        let offer = |name| state.provider_spec(name)?.offer(name, object.urn.tenant());
        fields.set_some("providerNetwork", object.provider_network().and_then(offer));
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        if change.urn.kind() != Kind::ProviderNetwork {
            return Vec::new();
        }
        state.networks_bridged_to(change.urn.name()).cloned().collect()
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let blocks = effective_cidrs(&object.spec, &object.detail);
        fields.set("cidr", blocks.cidr);
        fields.set_list("additionalCidrs", blocks.additional);
    }
}

impl SpecRules for SubnetSpec {
    without!(usage, meters, explain, dependents);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_cidr(faults, "/spec/cidr", &self.cidr);
        // SECA's Terraform provider always sends an empty zone.
        if !self.zone.is_empty() {
            check_zone(state, faults, "/spec/zone", &self.zone);
        }
    }

    fn check_change(&self, old: &Self, detail: &Detail, faults: &mut Vec<FieldError>) {
        check_same_cidr(faults, &old.cidr, &self.cidr, detail);
    }

    fn zone(&self) -> Option<&str> {
        Some(&self.zone)
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        tx.admit_subnet(&mut object, self, put.old_spec)?;
        tx.check_route_count(&object)?;
        Ok(put.activate(tx, object))
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        fields.set_some(
            "routeTableRef",
            state.linked(object, Kind::RouteTable).next().map(|table| Reference::to_urn(&table.urn)),
        );
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        fields.set("cidr", effective_cidrs(&object.spec, &object.detail).cidr);
    }
}

impl SpecRules for InternetGatewaySpec {
    without!(check, zone, admit, usage, meters, status, explain, dependents);

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        tx.check_gateway_unused(object)
    }
}

pub(super) fn check_cidr(faults: &mut Vec<FieldError>, pointer: &str, cidr: &Cidr) {
    if cidr.ipv4.is_none() && cidr.ipv6.is_none() {
        faults.add(
            pointer,
            message!("cidr.block-required", "must specify an IPv4 block, an IPv6 block or both"),
        );
    }
    for version in VERSIONS {
        if let Some(Err(why)) = text_of(cidr, version).map(|text| CidrBlock::parse(version, text)) {
            faults.add(pointer_of(pointer, version), why);
        }
    }
}

/// Checks that a network's block is private or, if automatic, has a supported prefix length.
fn check_private(faults: &mut Vec<FieldError>, pointer: &str, block: CidrBlock) {
    let (lengths, ranges, range_names) = match block.version {
        IpVersion::V4 => {
            (AUTOMATIC_V4, PRIVATE.as_slice(), "10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16 (RFC 1918)")
        }
        IpVersion::V6 => (AUTOMATIC_V6, std::slice::from_ref(&UNIQUE_LOCAL), "fc00::/7 (RFC 4193)"),
    };
    if block.is_automatic() {
        if !lengths.contains(&block.length) {
            let (low, high) = lengths.into_inner();
            let why = message!(
                "cidr.prefix-out-of-range",
                "an automatically allocated block must be between /{low} and /{high}; got /{}",
                block.length
            );
            faults.add(pointer, why);
        }
    } else if !ranges.iter().any(|range| range.contains(&block)) {
        faults.add(
            pointer,
            message!(
                "cidr.not-private",
                "{block} is not a private range; a network's CIDR blocks must be inside {range_names}"
            ),
        );
    }
}

/// Checks that the main block is unchanged. Another spelling, the allocated block, and the automatic form of the same length all
/// count as unchanged.
fn check_same_cidr(faults: &mut Vec<FieldError>, old: &Cidr, new: &Cidr, detail: &Detail) {
    let allocated = match detail {
        Detail::Blocks(blocks) => &blocks.cidr,
        _ => old,
    };
    for version in VERSIONS {
        let (new, allocated) = (block_of(new, version), block_of(allocated, version));
        let left_to_us = |new: CidrBlock| {
            new.is_automatic() && allocated.is_some_and(|allocated| allocated.length == new.length)
        };
        if new != allocated && !new.is_some_and(left_to_us) {
            faults.add(pointer_of("/spec/cidr", version), IMMUTABLE);
        }
    }
}

#[cfg(test)]
mod tests;
