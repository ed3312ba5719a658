//! Records the uid of a part's owner, from cluster version 5 on.
//!
//! Workflows and annotations name an owner, and a part is often created before it. Such a part waits with the nil uid.
//!
//! Invariant: a volume or a detached public IP passes to another owner only if a request changes its annotation.

use rempart_api::{Kind, Parts};
use uuid::Uuid;

use super::Tx;
use crate::core::object::{Object, Owner};
use crate::core::version::ClusterVersion;

impl Tx {
    /// Records the owner that a PUT gives to `object`, which is not written yet.
    pub(crate) fn record_owner(&self, object: &mut Object) {
        if self.state.core.version < ClusterVersion::WITH_OWNER_UIDS || object.manager().is_some() {
            return;
        }
        let old = self.state.get(&object.urn);
        let former_owner = old.and_then(|old| old.owner());
        // A disowned part must not return to its owner when a later PUT omits the empty annotation.
        if old.is_some() && former_owner.is_none() {
            object.owner = None;
        }
        let owner = object.owner();
        if owner != former_owner {
            object.owner = owner.map(|urn| {
                let live = self.state.get(&urn).filter(|owner| !owner.is_deleting());
                Box::new(Owner {
                    uid: Some(live.map_or(Uuid::nil(), |owner| owner.uid)),
                    urn,
                    manages: false,
                })
            });
        }
    }

    /// Binds the parts that wait for a new resource to its uid.
    pub(crate) fn claim_parts(&mut self, owner: &Object) {
        let state = &self.state;
        if self.dry_run || state.core.version < ClusterVersion::WITH_OWNER_UIDS {
            return;
        }
        let nics = || state.linked(owner, Kind::Nic);
        let candidates: Vec<&Object> = match owner.urn.kind() {
            Kind::Instance => {
                let addresses = nics().flat_map(|nic| state.linked(nic, Kind::PublicIp));
                state.linked(owner, Kind::BlockStorage).chain(nics()).chain(addresses).collect()
            }
            kind if kind.parts() == Parts::Owned => state.parts_of(&owner.urn).map(|part| &**part).collect(),
            _ => return,
        };
        // A launch or restore can reuse the NIC that its predecessor left, with the public IPs that are still on it.
        let is_reused = |part: &Object| {
            part.urn.kind() != Kind::BlockStorage && nics().any(|nic| nic.owner == part.owner)
        };
        let is_claimed = |part: &&Object| {
            (part.owner_uid() == Some(Uuid::nil()) || is_reused(part))
                && part.owner().as_ref() == Some(&owner.urn)
        };
        let parts: Vec<Object> = candidates.into_iter().filter(is_claimed).cloned().collect();
        parts.into_iter().for_each(|part| self.write_as_part(part, owner));
    }

    /// Records the parts of existing networks that only their names identify, so that they are still deleted with them.
    pub(crate) fn record_network_parts(&mut self) {
        let state = self.state.clone();
        for network in state.of_kind(Kind::Network) {
            for part in state.unrecorded_parts(&network.urn) {
                self.write_as_part(part.clone(), network);
            }
        }
    }

    fn write_as_part(&mut self, mut part: Object, owner: &Object) {
        part.owner = Some(Box::new(Owner { urn: owner.urn.clone(), manages: false, uid: Some(owner.uid) }));
        self.write(part);
    }
}
