//! Plans the snapshot steps of a volume.
//!
//! A snapshot of several volumes is one step, planned for the volume with the lowest uid. Leftovers of an interrupted attempt are
//! from a different point in time, so the step deletes them first. A snapshot that existed once is never retaken.

use super::volume::{VolumeUsers, users};
use super::{Action, Claim, ObjectPlan, PlanInput, Progress};
use crate::desired::{Presence, Snapshot, Volume};
use crate::disk::volume::VolumeMetadata;
use crate::world::VolumeState;
use std::collections::BTreeSet;
use uuid::Uuid;

/// Returns the next snapshot step, or `None` if there is none or the state is unknown. Snapshots do not affect the volume's
/// progress.
pub(super) fn plan(input: PlanInput<'_>, volume: &Volume, file: &VolumeMetadata) -> Option<ObjectPlan> {
    let is_deleted = |snapshot: &&Snapshot| {
        snapshot.presence == Presence::Absent && file.snapshots.contains_key(&snapshot.uid)
    };
    let drop = volume.snapshots.iter().find(is_deleted);
    let missing = volume.snapshots.iter().filter(|snapshot| is_pending(input, volume.uid, snapshot));
    // Unquiesced snapshots go first, so that a guest that fails to freeze does not block them.
    let desired = drop.or_else(|| missing.min_by_key(|snapshot| snapshot.quiesce))?;
    let (snapshot, is_drop) = (desired.uid, drop.is_some());
    let volumes = if is_drop { vec![volume.uid] } else { desired.volumes.clone() };
    let volumes: Vec<_> =
        volumes.into_iter().map(|uid| Some((uid, guest_of(input, uid)?))).collect::<Option<_>>()?;
    let mut claims: BTreeSet<_> =
        volumes.iter().flat_map(|(uid, _)| [Claim::Volume(*uid), Claim::Snapshots(*uid)]).collect();
    claims.extend(volumes.iter().filter_map(|(_, guest)| guest.map(Claim::Instance)));
    let action = if is_drop {
        Action::DropSnapshot { snapshot, volumes }
    } else {
        Action::TakeSnapshot { snapshot, volumes, quiesce: desired.quiesce }
    };
    Some(ObjectPlan { progress: Progress::Reached, ..ObjectPlan::new(vec![action], claims) })
}

/// Returns the running guest that has a volume open, if any. The outer `None` means unknown.
fn guest_of(input: PlanInput<'_>, volume: Uuid) -> Option<Option<Uuid>> {
    let VolumeUsers { running, maybe_unknown_domain: perhaps, .. } =
        users(input, input.world.domains.as_ref()?, volume);
    (!perhaps || running.is_some()).then_some(running)
}

fn is_pending(input: PlanInput<'_>, volume: Uuid, snapshot: &Snapshot) -> bool {
    let is_open = snapshot.presence == Presence::Present && !snapshot.taken;
    if !is_open || snapshot.volumes.iter().min() != Some(&volume) {
        return false;
    }
    let files: Option<Vec<&VolumeMetadata>> =
        snapshot.volumes.iter().map(|uid| file_of(input, *uid, snapshot)).collect();
    files.is_some_and(|files| !files.iter().all(|file| file.snapshots.contains_key(&snapshot.uid)))
}

/// Returns the file of a volume that belongs to `snapshot` and is ready for it.
fn file_of<'a>(input: PlanInput<'a>, volume: Uuid, snapshot: &Snapshot) -> Option<&'a VolumeMetadata> {
    let record = input.ledger.volumes.get(&volume).filter(|record| record.listed)?;
    let is_in = record.volume.snapshots.iter().any(|other| other.uid == snapshot.uid);
    if input.world.overlays.contains(&volume) {
        return None;
    }
    match input.world.volumes.get(&volume) {
        Some(VolumeState::Exists(file)) if is_in && record.volume.presence == Presence::Present => Some(file),
        _ => None,
    }
}
