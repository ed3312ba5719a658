//! The desired state of a volume's snapshots, as compiled for its host's agent.

use uuid::Uuid;

use crate::core::object::{Detail, Object, SnapshotState, SnapshotVolume};
use crate::core::spec::Spec;

/// A snapshot as the host of a volume should have it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredSnapshot {
    /// Uid of the snapshot.
    pub uid: Uuid,
    /// All volumes that the snapshot captures at the same instant.
    pub volumes: Vec<Uuid>,
    /// False if the host must remove it.
    pub present: bool,
    /// The snapshot was already taken. If it is missing, it is lost and must not be retaken.
    pub taken: bool,
    /// A running guest freezes its file systems for it.
    pub quiesce: bool,
    /// The host tracks the changes after it, for the next backup.
    pub track_changes: bool,
}

pub(crate) fn desired_snapshot(snapshot: &Object) -> DesiredSnapshot {
    let (taken, is_over) = match &snapshot.detail {
        Detail::Snapshot(detail) => (detail.is_taken(), false),
        // Once the backup is stored, the volume's snapshot is no longer needed.
        Detail::Backup(detail) => (detail.taken_at.is_some(), detail.is_stored()),
        _ => (false, false),
    };
    DesiredSnapshot {
        uid: snapshot.uid,
        volumes: snapshot.snapshot_volumes().iter().map(|member| member.uid).collect(),
        present: !snapshot.is_deleting() && !is_over,
        taken,
        track_changes: matches!(&snapshot.detail, Detail::Backup(backup) if backup.tracks_changes),
        quiesce: matches!(&snapshot.spec, Spec::Snapshot(spec) if spec.quiesce)
            || matches!(&snapshot.spec, Spec::Backup(spec) if spec.quiesce),
    }
}

pub(crate) fn restore(snapshot: &Object, member: &SnapshotVolume) -> Option<(Uuid, Uuid)> {
    let Detail::Snapshot(detail) = &snapshot.detail else { return None };
    let id = detail.restore.filter(|_| member.state == SnapshotState::Restoring)?;
    (!snapshot.is_deleting()).then_some((id, snapshot.uid))
}
