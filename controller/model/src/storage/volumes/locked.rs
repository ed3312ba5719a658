//! Explains a locked volume on every resource that needs its key, before any operation has failed for lack of it.

use crate::core::explanation::Explanation;
use crate::core::object::{Object, SnapshotState};
use crate::core::state::State;
use crate::storage::workspace_keys::explain::explain_user;

/// The reasons that a missing key replaces: waits that it prolongs, and hints to restart a guest that could not start again.
const REPLACED: [&str; 10] = [
    "AwaitingUpload",
    "VerifyingUpload",
    "AwaitingMigration",
    "BeingTaken",
    "BeingStored",
    "Restoring",
    "TakesEffectAtNextStart",
    "RescueMode",
    "AsksForNoAddress",
    "UserDataNotRead",
];

/// Returns the request for a key that `object` needs, unless its `own` explanation matters more.
pub(crate) fn explain(state: &State, object: &Object, own: Option<Explanation>) -> Option<Explanation> {
    let is_awaited = own.as_ref().is_some_and(|own| own.reason == "VolumeLocked");
    // Nothing else can be mended without a workspace key, but a deletion needs none.
    if (is_awaited || !object.is_deleting())
        && let Some(why) = explain_user(state, object, is_awaited)
    {
        return Some(why);
    }
    if own.as_ref().is_some_and(|own| own.reason == "Removing") {
        return awaited_by_deletion(state, object).map(request_key_for_deletion).or(own);
    }
    if own.as_ref().is_some_and(|own| !REPLACED.contains(&own.reason.as_str())) {
        return own;
    }
    state.locked_volume(object).map(request_key).or(own)
}

/// Returns the request for a volume's key, if work on that volume waits for it.
pub(crate) fn explain_obstacle(state: &State, volume: &Object) -> Option<Explanation> {
    let awaits_key = volume.work()?.observed().obstacle()?.awaits_key();
    awaits_key.then(|| explain_user(state, volume, true).unwrap_or_else(|| request_key(volume)))
}

/// Returns a locked volume that still holds a deleted snapshot. The host must open the volume to remove the snapshot from it.
fn awaited_by_deletion<'a>(state: &'a State, snapshot: &Object) -> Option<&'a Object> {
    let remaining = snapshot.snapshot_volumes().iter().filter(|member| member.state != SnapshotState::Gone);
    remaining
        .filter_map(|member| state.by_uid(member.uid))
        .map(|volume| &**volume)
        .find(|volume| volume.is_locked())
}

fn request_key_for_deletion(volume: &Object) -> Explanation {
    let name = volume.urn.name();
    let message = message!(
        "volume.locked-deletion",
        "Volume {name} is locked, and the deletion waits for your key. Unlock it: rempart volume unlock {name} --key-file FILE"
    );
    Explanation::shared("VolumeLocked", message)
}

fn request_key(volume: &Object) -> Explanation {
    let name = volume.urn.name();
    let message = message!(
        "volume.key-lost",
        "Volume {name} is locked. A running guest keeps its access, but starts, snapshots, backups and moves to another host need \
         your key. Unlock it: rempart volume unlock {name} --key-file FILE"
    );
    Explanation::shared("VolumeLocked", message)
}
