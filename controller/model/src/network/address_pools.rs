//! Rules for the operator's address pools.

use rempart_api::catalogue::AddressPoolSpec;
use rempart_api::network::IpVersion;

use crate::core::cidr_block::CidrBlock;
use crate::core::refusal::FieldError;
use crate::core::spec::{SpecRules, check_count};
use crate::core::state::State;

impl SpecRules for AddressPoolSpec {
    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_count(faults, "/spec/blocks", self.blocks.len(), 1, 64);
        let mut before: Vec<CidrBlock> = Vec::new();
        for (position, text) in self.blocks.iter().enumerate().take(64) {
            let why = match CidrBlock::parse_any(text) {
                Err(why) => why,
                Ok(block) if !is_host_range(block) => {
                    format!("{block} contains unassignable addresses (0.0.0.0, loopback or multicast)")
                }
                Ok(block) => match before.iter().find(|other| other.overlaps(&block)) {
                    Some(other) => format!("{block} overlaps with {other} in the same address pool"),
                    None => {
                        before.push(block);
                        continue;
                    }
                },
            };
            faults.push(FieldError::new(format!("/spec/blocks/{position}"), why));
        }
    }
}

/// Returns whether a block has only assignable unicast addresses: not "this network", loopback, multicast or the reserved range
/// above it.
pub(crate) fn is_host_range(block: CidrBlock) -> bool {
    let range = match block.version {
        IpVersion::V4 => 0x0100_0000..=0xdfff_ffff,
        IpVersion::V6 => 2..=(0xff << 120) - 1,
    };
    let loopback = CidrBlock::new(IpVersion::V4, 127 << 24, 8);
    range.contains(&block.first) && range.contains(&block.last()) && !block.overlaps(&loopback)
}
