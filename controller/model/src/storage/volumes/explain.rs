//! Explains the pending work of a volume.

use crate::core::explanation::{Explanation, RETRY_SUFFIX, explain_failure, explain_host_problem};
use crate::core::message::Message;
use crate::core::object::{Object, VolumeDetail};
use crate::core::state::State;

pub(crate) fn waiting_for_guest_message(volumes: &str) -> Message {
    message!(
        "instance.detach-pending",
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
    let explain_upload = || super::upload::explain(object, volume);
    let Some(placement) = volume.work.placement() else { return explain_upload() };
    if let Some(failure) = volume.work.observed().obstacle() {
        let suffix = if volume.gone { Message::default() } else { RETRY_SUFFIX };
        return Some(explain_failure(&placement.host, failure, suffix));
    }
    if let Some(migrating) = explain_move() {
        return Some(migrating);
    }
    if !object.is_deleting() {
        if let Some(user) = state.referrers(&object.urn).find(|user| user.is_detaching(&object.urn)) {
            let message = waiting_for_guest_message("it").followed_by(message!(
                "status.instance-state",
                "The instance is {}.",
                user.urn
            ));
            return Some(Explanation::shared("WaitsForGuest", message));
        }
        if let Some(upload) = explain_upload() {
            return explain_host_problem(state, &placement.host).or(Some(upload));
        }
        if volume.encrypting {
            let message = message!("volume.encrypting", "The volume is being encrypted.");
            return explain_host_problem(state, &placement.host)
                .or(Some(Explanation::shared("Encrypting", message)));
        }
        let from = volume.realised_size_gb?;
        return explain_host_problem(state, &placement.host).or_else(|| {
            let message =
                message!("volume.growing", "The volume is being resized; its current size is {from} GB.");
            Some(Explanation::new(
                "Growing",
                &message,
                message.followed_by(message!("status.on-host", "On host {}.", placement.host)),
            ))
        });
    }
    if let Some(user) = state.referrers(&object.urn).next() {
        let message =
            message!("status.waits-for-dependent", "Deletion is waiting for {} to be deleted.", user.urn);
        return Some(Explanation::shared("InUse", message));
    }
    if let Some(image) = volume.capture.as_ref().and_then(|capture| state.by_uid(capture.image)) {
        let message = message!(
            "volume.waits-for-copy",
            "The volume will be deleted after it has been copied to {}.",
            image.urn
        );
        return Some(Explanation::shared("InUse", message));
    }
    explain_host_problem(state, &placement.host).or_else(|| {
        let message = message!("volume.removing", "The volume's data is being deleted.");
        Some(Explanation::new(
            "Removing",
            &message,
            message.followed_by(message!("status.on-host", "On host {}.", placement.host)),
        ))
    })
}
