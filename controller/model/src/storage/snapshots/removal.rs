//! Snapshots of a volume that is replaced or lost.

use rempart_api::{Kind, Urn};

use crate::core::object::Object;
use crate::core::state::State;
use crate::core::tx::{Deletion as _, Tx};
use crate::storage::backups::backups_of;

impl State {
    /// Returns whether a snapshot or an unfinished backup prevents the deletion of `volume`.
    pub(crate) fn is_kept_by_snapshots(&self, volume: &Urn) -> bool {
        self.snapshots_of(volume).any(|(copy, _)| self.prevents_deletion(copy))
    }
}

impl Tx {
    /// Deletes the snapshots that were lost together with the disk of `volume`, and returns the size in GB of those that remain.
    pub(crate) fn discard_lost_snapshots(&mut self, volume: &Object) -> u32 {
        let snapshots = self.state.snapshots_of(&volume.urn).map(|(snapshot, _)| snapshot.urn.clone());
        for urn in snapshots.filter(|urn| urn.kind() == Kind::Snapshot).collect::<Vec<_>>() {
            // One that cannot be deleted yet is reported as lost by the new host.
            let _ = self.delete_resource(urn);
        }
        // An unfinished backup would never complete, and would hold its schedule up.
        let unfinished =
            backups_of(&self.state, &volume.urn, &[volume.uid]).filter(|(_, backup)| !backup.is_stored());
        for urn in unfinished.map(|(backup, _)| backup.urn.clone()).collect::<Vec<_>>() {
            let _ = self.delete_resource(urn);
        }
        self.forget_snapshots_of(&volume.urn);
        let left = self.state.snapshots_of(&volume.urn).filter(|(snapshot, _)| !snapshot.is_deleting());
        left.map(|(_, member)| member.size_gb).sum()
    }
}
