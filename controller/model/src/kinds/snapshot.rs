//! Snapshots: of one volume, or of all volumes of an instance at one moment.

use rempart_api::Kind;
use rempart_api::snapshot::SnapshotSpec;

use super::{Link, Rules, Strength, check_same};
use crate::object::Detail;
use crate::refusal::FieldError;
use crate::state::State;

impl Rules for SnapshotSpec {
    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        let why = match (&self.block_storage_ref, &self.instance_ref) {
            (None, None) => "must name a volume (blockStorageRef) or an instance (instanceRef)",
            (Some(_), Some(_)) => "names a volume and an instance; a snapshot is of one of them",
            _ => return,
        };
        faults.push(FieldError::new("/spec", why));
    }

    fn check_change(&self, old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        check_same(faults, "/spec/quiesce", &old.quiesce, &self.quiesce);
    }

    fn links(&self) -> Vec<Link<'_>> {
        let volume = self.block_storage_ref.as_ref().map(|volume| {
            Link::new("/spec/blockStorageRef", volume, Kind::BlockStorage, Strength::Copied).fixed()
        });
        let instance = self.instance_ref.as_ref().map(|instance| {
            Link::new("/spec/instanceRef", instance, Kind::Instance, Strength::Copied).fixed()
        });
        volume.into_iter().chain(instance).collect()
    }

    fn new_detail(&self) -> Detail {
        Detail::Snapshot(Box::default())
    }
}
