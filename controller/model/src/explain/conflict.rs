//! Names the activity that an accepted request waits for, according to the table of conflicts.

use rempart_api::compute::PowerState;
use uuid::Uuid;

use crate::core::conflicts::{Activity, Conflict, Decision, Operation};
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::{Detail, Object};
use crate::core::state::State;

/// Adds the awaited activity, if there is one, to the explanation of `object`.
pub(super) fn add_awaited_activity(state: &State, object: &Object, mut why: Explanation) -> Explanation {
    let Some((operation, subjects)) = pending_operation(object) else { return why };
    let subjects = subjects.into_iter().filter_map(|uid| state.by_uid(uid));
    let mut awaited = subjects.flat_map(|subject| state.conflicts(operation, subject, Decision::Wait));
    if let Some(sentence) = awaited.find_map(describe) {
        why.tenant = message!(_, "{} {sentence}", why.tenant);
        why.operator = message!(_, "{} {sentence}", why.operator);
    }
    why
}

/// Returns the accepted request that a host has yet to carry out for `object`, and the uids of the resources that it acts on.
fn pending_operation(object: &Object) -> Option<(Operation, Vec<Uuid>)> {
    let volumes = || object.snapshot_volumes().iter().map(|member| member.uid).collect();
    Some(match &object.detail {
        Detail::Instance(instance) if instance.power.on && instance.power_state == PowerState::Off => {
            (Operation::Start, vec![object.uid])
        }
        Detail::Volume(volume) if volume.realised_size_gb.is_some() && object.incoming().is_none() => {
            (Operation::GrowDataVolume, vec![object.uid])
        }
        Detail::Image(image) => (Operation::CreateImage, vec![image.source?]),
        Detail::Snapshot(_) if object.is_deleting() => (Operation::DeleteSnapshot, volumes()),
        Detail::Snapshot(snapshot) if snapshot.restore.is_some() => (Operation::RestoreSnapshot, volumes()),
        _ if object.is_copy_in_flight() => (Operation::TakeSnapshot, volumes()),
        _ => return None,
    })
}

/// Describes the waits that the resource's own explanation does not mention.
fn describe(Conflict { activity, busy, cause, .. }: Conflict<'_>) -> Option<Message> {
    match activity {
        Activity::Transferring => Some(message!(
            "conflict.awaits-transfer",
            "The request waits until volume {} has moved to another host.",
            busy.urn.name()
        )),
        Activity::RestoringSnapshot => Some(message!(
            "conflict.awaits-restore",
            "The request waits until snapshot {} has been restored.",
            cause.urn.name()
        )),
        _ => None,
    }
}
