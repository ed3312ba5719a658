//! Explains an instance whose NICs are in different networks with overlapping addresses.

use rempart_api::Kind;

use crate::core::explanation::Explanation;
use crate::core::object::{Detail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;

/// Names the first two networks of an instance whose subnets overlap. That is no refusal, because a guest can keep them apart.
pub(crate) fn explain_overlap(state: &State, instance: &Object) -> Option<Explanation> {
    if !matches!(&instance.spec, Spec::Instance(spec) if spec.additional_nic_refs.is_some()) {
        return None;
    }
    let subnets = state.linked(instance, Kind::Nic).filter_map(|nic| match &nic.detail {
        Detail::Nic(nic) => state.get(&nic.subnet),
        _ => None,
    });
    let blocks: Vec<_> =
        subnets.flat_map(|subnet| subnet.blocks().into_iter().map(|block| (&subnet.urn, block))).collect();
    let (first, second) = blocks.iter().find_map(|(subnet, block)| {
        let (other, _) =
            blocks.iter().find(|(other, its_block)| other != subnet && its_block.overlaps(block))?;
        Some((subnet.network(), other.network()))
    })?;
    let message = message!(
        "instance.networks-overlap",
        "The addresses of the networks {first} and {second} overlap, so the guest may reach only one of them. Use a network with \
         another CIDR block."
    );
    Some(Explanation::shared("NetworksOverlap", message))
}
