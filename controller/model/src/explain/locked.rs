//! Explains a locked volume on every resource that needs its key, before any operation has failed for lack of it.

use super::Explanation;
use crate::object::Object;
use crate::state::State;

/// The reasons that a missing key replaces: waits that it prolongs, and hints to restart a guest that could not start again.
const REPLACED: [&str; 7] = [
    "AwaitingMigration",
    "BeingTaken",
    "BeingStored",
    "Restoring",
    "TakesEffectAtNextStart",
    "AsksForNoAddress",
    "UserDataNotRead",
];

/// Returns the request for a key that `object` needs, unless its `own` explanation matters more.
pub(super) fn explain(state: &State, object: &Object, own: Option<Explanation>) -> Option<Explanation> {
    if own.as_ref().is_some_and(|own| !REPLACED.contains(&own.reason.as_str())) {
        return own;
    }
    let Some(name) = state.locked_volume(object).map(|volume| volume.urn.name()) else { return own };
    let message = format!(
        "Volume {name} is locked. A running guest keeps its access, but starts, snapshots, backups and moves to another host need \
         your key. Unlock it: rempart volume unlock {name} --key-file FILE"
    );
    Some(Explanation::new("VolumeLocked", message.clone(), message))
}
