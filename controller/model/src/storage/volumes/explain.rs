//! The status fields of a volume, and the explanation of its pending work.

use crate::core::explanation::{Explanation, RETRY_SUFFIX, explain_failure, explain_host_problem};
use crate::core::object::{Object, VolumeDetail};
use crate::core::state::State;

pub(crate) fn waiting_for_guest_message(volumes: &str) -> String {
    format!(
        "Waiting for the guest to release {volumes}. The hot-unplug request is repeated until it does, because a guest that is \
         still booting misses it. If this takes too long, unmount the volume in the guest, or stop the instance."
    )
}

pub(crate) fn explain_volume(
    state: &State,
    object: &Object,
    volume: &VolumeDetail,
    explain_move: impl FnOnce() -> Option<Explanation>,
) -> Option<Explanation> {
    let placement = volume.work.placement()?;
    if let Some(failure) = volume.work.observed().obstacle() {
        let suffix = if volume.gone { "" } else { RETRY_SUFFIX };
        return Some(explain_failure(&placement.host, failure, suffix));
    }
    if let Some(migrating) = explain_move() {
        return Some(migrating);
    }
    if !object.is_deleting() {
        if let Some(user) = state.referrers(&object.urn).find(|user| user.is_detaching(&object.urn)) {
            let message = format!("{} The instance is {}.", waiting_for_guest_message("it"), user.urn);
            return Some(Explanation::new("WaitsForGuest", message.clone(), message));
        }
        let from = volume.realised_size_gb?;
        return explain_host_problem(state, &placement.host).or_else(|| {
            let message = format!("The volume is being resized; its current size is {from} GB.");
            Some(Explanation::new(
                "Growing",
                message.clone(),
                format!("{message} On host {}.", placement.host),
            ))
        });
    }
    if let Some(user) = state.referrers(&object.urn).next() {
        let message = format!("Deletion is waiting for {} to be deleted.", user.urn);
        return Some(Explanation::new("InUse", message.clone(), message));
    }
    if let Some(image) = volume.capture.as_ref().and_then(|capture| state.by_uid(capture.image)) {
        let message = format!("The volume will be deleted after it has been copied to {}.", image.urn);
        return Some(Explanation::new("InUse", message.clone(), message));
    }
    explain_host_problem(state, &placement.host).or_else(|| {
        let message = "The volume's data is being deleted.";
        Some(Explanation::new("Removing", message, format!("{message} On host {}.", placement.host)))
    })
}
