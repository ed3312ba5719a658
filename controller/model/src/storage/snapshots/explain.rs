//! Explains the pending work of a snapshot.

use crate::core::explanation::{Explanation, RETRY_SUFFIX, explain_failure, explain_host_problem};
use crate::core::object::{Object, SnapshotDetail};
use crate::core::state::State;

pub(crate) fn explain(state: &State, object: &Object, snapshot: &SnapshotDetail) -> Option<Explanation> {
    let volume_placement = snapshot.volumes.first().and_then(|member| state.by_uid(member.uid)?.placement());
    let host = volume_placement.map_or("", |placement| &*placement.host);
    if let Some(failure) = &snapshot.failure {
        return Some(explain_failure(host, failure, RETRY_SUFFIX));
    }
    let (reason, message) = match (object.is_deleting(), snapshot.is_taken(), snapshot.restore) {
        (true, ..) => {
            ("Removing", message!("snapshot.removing", "The snapshot is being removed from its volumes."))
        }
        (false, false, _) => (
            "BeingTaken",
            message!("snapshot.creating", "The snapshot is being taken; the guest keeps running."),
        ),
        (false, true, Some(_)) => (
            "Restoring",
            message!(
                "snapshot.restoring",
                "The volumes are being restored from this snapshot. An instance started in the meantime waits for the restore to finish."
            ),
        ),
        (false, true, None) => return None,
    };
    explain_host_problem(state, host).or_else(|| {
        Some(Explanation::new(
            reason,
            &message,
            message.followed_by(message!("status.on-host", "On host {host}.")),
        ))
    })
}
