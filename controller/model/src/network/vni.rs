//! Allocates VXLAN identifiers, which separate networks between hosts.

use rempart_api::Kind;

use crate::core::object::{Detail, Object};
use crate::core::refusal::Refusal;
use crate::core::state::State;
use crate::core::state::claims::{ClaimSpace, effective_cidrs};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// First VNI that is allocated. Lower ones are left for the operator's other uses.
const FIRST_VNI: u32 = 1 << 12;
/// Last VNI: it has 24 bits.
const LAST_VNI: u32 = (1 << 24) - 1;

impl State {
    /// Returns a network's existing VNI, or a free one. `None` before cluster version 3.
    ///
    /// The search starts at a position derived from the network's uid, so that a released VNI is not reused soon: hosts may still
    /// have it configured.
    pub(super) fn vni_of(&self, network: &Object) -> Result<Option<u32>, Refusal> {
        if let Some(vni) = effective_cidrs(&network.spec, &network.detail).vni {
            return Ok(Some(vni));
        }
        if self.core.version < ClusterVersion::WITH_NETWORKS {
            return Ok(None);
        }
        let random = network.uid.as_u128() % u128::from(LAST_VNI - FIRST_VNI);
        let found = [u128::from(FIRST_VNI) + random, u128::from(FIRST_VNI)].into_iter().find_map(|from| {
            let free = self.claims.next_free(&ClaimSpace::Vni, from)?;
            u32::try_from(free).ok().filter(|free| *free <= LAST_VNI)
        });
        found.map(Some).ok_or_else(|| {
            Refusal::conflict(message!(
                "network.limit-reached",
                "this installation has reached the maximum number of networks; delete one first"
            ))
        })
    }
}

impl Tx {
    /// Allocates VNIs to the networks that predate cluster version 3.
    pub(crate) fn allocate_vnis(&mut self) {
        let networks: Vec<_> = self.state.of_kind(Kind::Network).cloned().collect();
        for network in networks {
            let mut blocks = effective_cidrs(&network.spec, &network.detail);
            if let (None, Ok(vni)) = (blocks.vni, self.state.vni_of(&network)) {
                blocks.vni = vni;
                self.write(Object { detail: Detail::Blocks(Box::new(blocks)), ..(*network).clone() });
            }
        }
    }
}
