//! Snapshots: of one volume, or of all volumes of an instance at one moment.

use rempart_api::snapshot::SnapshotSpec;
use rempart_api::{Kind, Reference};

use crate::core::object::Detail;
use crate::core::refusal::FieldError;
use crate::core::spec::{Link, LinkStrength, SpecRules, check_same};
use crate::core::state::State;

impl SpecRules for SnapshotSpec {
    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        let why = match (&self.block_storage_ref, &self.instance_ref) {
            (None, None) => "must specify a volume (blockStorageRef) or an instance (instanceRef)",
            (Some(_), Some(_)) => "must specify either a volume or an instance, not both",
            _ => return,
        };
        faults.push(FieldError::new("/spec", why));
    }

    fn check_change(&self, old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        check_same(faults, "/spec/quiesce", &old.quiesce, &self.quiesce);
    }

    fn links(&self) -> Vec<Link<'_>> {
        links_to_source(self.block_storage_ref.as_ref(), self.instance_ref.as_ref())
    }

    fn new_detail(&self) -> Detail {
        Detail::Snapshot(Box::default())
    }
}

/// Returns the links to the source of a snapshot or backup.
pub(crate) fn links_to_source<'a>(
    volume: Option<&'a Reference>,
    instance: Option<&'a Reference>,
) -> Vec<Link<'a>> {
    let sources = [
        ("/spec/blockStorageRef", volume, Kind::BlockStorage),
        ("/spec/instanceRef", instance, Kind::Instance),
    ];
    sources
        .into_iter()
        .filter_map(|(pointer, source, kind)| {
            Some(Link::new(pointer, source?, kind, LinkStrength::Copied).fixed())
        })
        .collect()
}
