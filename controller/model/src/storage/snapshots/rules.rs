//! Snapshots: of one volume, or of all volumes of an instance at one moment.

use rempart_api::Reference;
use rempart_api::snapshot::SnapshotSpec;

use crate::core::explanation::{Explanation, FleetCauses};
use crate::core::object::{Detail, Meters, Object, SnapshotState};
use crate::core::refusal::{Faults as _, FieldError};
use crate::core::spec::{Admission, Admitted, SpecRules, StatusFields, without};
use crate::core::state::State;
use crate::core::tx::Tx;

impl SpecRules for SnapshotSpec {
    without!(zone, usage, status, explain, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        let why = match (&self.block_storage_ref, &self.instance_ref) {
            (None, None) => message!(
                "snapshot.source-required",
                "must specify a volume (blockStorageRef) or an instance (instanceRef)"
            ),
            (Some(_), Some(_)) => message!(
                "snapshot.volume-and-instance",
                "must specify either a volume or an instance, not both"
            ),
            _ => return,
        };
        faults.add("/spec", why);
    }

    fn new_detail(&self) -> Detail {
        Detail::Snapshot(Box::default())
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        if put.old.is_none() {
            tx.admit_new_snapshot(&mut object, self)?;
            return Ok(tx.write(object));
        }
        // The operation in flight ends this transition, regardless of later PUTs.
        Ok(if object.is_copy_in_flight() { tx.write(object) } else { put.activate(tx, object) })
    }

    fn meters(&self, state: &State, object: &Object) -> Option<Meters> {
        let is_taken = matches!(&object.detail, Detail::Snapshot(snapshot) if snapshot.is_taken());
        self.commitment(state, object).filter(|_| is_taken)
    }

    fn commitment(&self, _state: &State, object: &Object) -> Option<Meters> {
        let Detail::Snapshot(snapshot) = &object.detail else { return None };
        // Hosts do not report how far a snapshot has diverged from its volumes, so it counts with the space reserved for it.
        let kept = snapshot.volumes.iter().filter(|volume| volume.state != SnapshotState::Gone);
        let size_gb: u64 = kept.map(|volume| u64::from(volume.size_gb)).sum();
        (size_gb > 0).then(|| Meters::of_storage(size_gb << 30))
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Detail::Snapshot(snapshot) = &object.detail else { return };
        fields.set_some("takenAt", snapshot.taken_at);
        let volumes = snapshot.volumes.iter().map(|kept| Reference::to_urn(&kept.volume));
        fields.set("volumes", volumes.collect::<Vec<_>>());
        fields.set("sizeGB", snapshot.volumes.iter().map(|kept| u64::from(kept.size_gb)).sum::<u64>());
    }

    fn explain_work(&self, state: &State, object: &Object, _fleet: &dyn FleetCauses) -> Option<Explanation> {
        let Detail::Snapshot(snapshot) = &object.detail else { return None };
        super::explain::explain(state, object, snapshot)
    }
}
