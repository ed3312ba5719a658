//! Explains a workspace key, and the resources that lack theirs.

use crate::core::explanation::Explanation;
use crate::core::object::{KeyCondition, Object};
use crate::core::spec::Spec;
use crate::core::state::State;

pub(super) fn explain_key(key: &Object) -> Option<Explanation> {
    let detail = key.key_detail()?;
    let is_own = matches!(&key.spec, Spec::WorkspaceKey(spec) if spec.address.is_some());
    let problem = detail.problem.as_ref().map(|problem| {
        let cause = message!("key.problem", "The key cannot be used or changed, because {}.", problem.cause);
        // The cause names the operator's servers.
        let of_operator = message!(
            "key.operator-problem",
            "The operator's key service is missing or does not work. Contact your operator."
        );
        let reason = if problem.is_revoked { "KeyRevoked" } else { "KeyServiceFailing" };
        Explanation::new(reason, if is_own { &cause } else { &of_operator }, &cause)
    });
    let (reason, message) = match key.key_condition()? {
        KeyCondition::Destroying if detail.destroying_since.is_some() => {
            return problem.or(Some(Explanation::shared(
                "Destroying",
                message!("key.destroying", "The key is being destroyed."),
            )));
        }
        KeyCondition::Destroying => {
            let message = message!(
                "key.awaits-destruction",
                "The key will be destroyed with its data, unless you cancel that."
            );
            let (tenant, operator) = problem.map(|why| (why.tenant, why.operator)).unwrap_or_default();
            return Some(Explanation::new(
                "AwaitingDestruction",
                message.followed_by(tenant),
                message.followed_by(operator),
            ));
        }
        KeyCondition::Creating => {
            ("Creating", message!("key.creating", "The key is being created in the key service."))
        }
        KeyCondition::AwaitingBackup => (
            "AwaitingBackup",
            message!(
                "key.awaits-backup",
                "The key can be used once it is in a backup of the installation, so that a recovery cannot lose it. If that takes \
                 more than a few minutes, ask your operator for a working backup target."
            ),
        ),
        KeyCondition::Usable | KeyCondition::Revoked => return problem,
    };
    problem.or(Some(Explanation::shared(reason, message)))
}

/// Explains a resource whose workspace key, or that of one of its volumes, is not usable. With `is_awaited`, its host lacks a key.
pub(crate) fn explain_user(state: &State, object: &Object, is_awaited: bool) -> Option<Explanation> {
    let is_instance = object.urn.kind() == rempart_api::Kind::Instance;
    let volumes = if is_instance { state.volumes_moving_with(object) } else { Vec::new() };
    let keys = Vec::from_iter(volumes.iter().chain([&object]).flat_map(|user| user.workspace_keys()));
    let is_explained = is_awaited && !volumes.iter().chain([&object]).any(|volume| volume.is_locked());
    let lacking =
        keys.iter().find(|key| !state.is_key_usable(**key)).or(keys.first().filter(|_| is_explained))?;
    let Some(key) = state.by_uid(*lacking) else {
        let message = message!(
            "key.destroyed",
            "The workspace key of this data no longer exists, so the data cannot be read. You can delete the resource."
        );
        return Some(Explanation::shared("KeyDestroyed", message));
    };
    let message = message!(
        "key.unavailable",
        "The workspace key {} is not available. A running guest keeps its access, but starts, snapshots, backups and moves wait. The \
         status of the key says why.",
        key.urn.name()
    );
    Some(Explanation::shared("KeyUnavailable", message))
}
