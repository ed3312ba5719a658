//! Rules for the operator's address pools.

use rempart_api::catalogue::AddressPoolSpec;
use rempart_api::network::IpVersion;

use crate::core::cidr_block::CidrBlock;
use crate::core::object::Object;
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, SpecRules, check_count, without};
use crate::core::state::State;
use crate::core::tx::Tx;

impl SpecRules for AddressPoolSpec {
    without!(zone, usage, meters, status, explain, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_count(faults, "/spec/blocks", self.blocks.len(), 1, 64);
        let mut before: Vec<CidrBlock> = Vec::new();
        for (position, text) in self.blocks.iter().enumerate().take(64) {
            let why = match CidrBlock::parse_any(text) {
                Err(why) => why,
                Ok(block) if !is_host_range(block) => {
                    message!(
                        "cidr.unusable-addresses",
                        "{block} contains unassignable addresses (0.0.0.0, loopback or multicast)"
                    )
                }
                Ok(block) => match before.iter().find(|other| other.overlaps(&block)) {
                    Some(other) => message!(
                        "cidr.pool-overlap",
                        "{block} overlaps with {other} in the same address pool"
                    ),
                    None => {
                        before.push(block);
                        continue;
                    }
                },
            };
            faults.add(format!("/spec/blocks/{position}"), why);
        }
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        tx.check_pool(&object, put.old_spec)?;
        Ok(put.activate(tx, object))
    }

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        tx.check_pool_unused(object)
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
