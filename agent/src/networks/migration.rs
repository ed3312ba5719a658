//! The networks of a migrating guest: its taps on the target, the switch of its routes, and its tracked connections.

use super::{NetworkError, Networks};
use rempart_net::{Network, TrackedConnection};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// A guest's tracked connections, by network.
pub type GuestConnections = BTreeMap<Uuid, Vec<TrackedConnection>>;

impl Networks {
    /// Returns an instance's NICs, each with its desired network.
    fn nics_of(&self, instance: Uuid) -> Vec<(Uuid, Result<Arc<Network>, NetworkError>)> {
        let ledger = self.ledger.lock().snapshot();
        let hardware = ledger.instances.get(&instance).and_then(|record| record.instance.hardware.as_ref());
        let nics = hardware.iter().flat_map(|hardware| &hardware.nics);
        nics.filter_map(|nic| {
            Some((nic.uid, nic.network.map(|uid| ledger.network(uid).ok_or(NetworkError::Unknown(uid)))?))
        })
        .collect()
    }

    /// Applies the networks of an instance. Blocks.
    pub fn apply_for(&self, instance: Uuid) -> Result<(), NetworkError> {
        // A network is gone if the instance has left, and was this host's last in it.
        self.nics_of(instance)
            .into_iter()
            .filter_map(|(_, network)| network.ok())
            .try_for_each(|network| self.apply_desired(network.uid))
    }

    /// Attaches the existing tap devices of an incoming guest to their networks. Blocks.
    pub fn attach_incoming(&self, instance: Uuid, taps: &BTreeSet<String>) -> Result<(), NetworkError> {
        for (nic, network) in
            self.nics_of(instance).into_iter().filter(|(nic, _)| taps.contains(&rempart_net::tap(*nic)))
        {
            let uid = network?.uid;
            let slot = self.slot(uid);
            let mut applied = slot.lock();
            let network = self.desired(uid)?;
            self.apply(&mut applied, &network)?;
            self.plane.attach(&network, nic)?;
        }
        Ok(())
    }

    /// Returns the tracked connections of a guest. Those of a network that cannot be read are left out. Blocks.
    pub fn connections_of(&self, instance: Uuid) -> GuestConnections {
        let mut all = GuestConnections::new();
        for (nic, network) in self.nics_of(instance) {
            match network.and_then(|network| Ok((network.uid, self.plane.connections(&network, nic)?))) {
                Ok((network, connections)) => all.entry(network).or_default().extend(connections),
                Err(error) => tracing::warn!(%error, "cannot read a guest's connections"),
            }
        }
        all
    }

    /// Tracks the connections of a guest that has arrived. Blocks.
    pub fn track(&self, connections: &GuestConnections) {
        for (network, connections) in connections {
            if let Err(error) =
                self.desired(*network).and_then(|network| Ok(self.plane.track(&network, connections)?))
            {
                tracing::warn!(%error, "cannot restore a guest's connections");
            }
        }
    }
}
