//! Samples of the invitations, revocations and default quotas of cluster version 7.

use rempart_model::{Command, Detail, Object};
use serde_json::json;

pub(crate) fn commands() -> [Command; 2] {
    let id = crate::uuid(2);
    let invite = json!({
        "account": { "name": "u", "uid": id, "displayName": "U", "digest": "a" },
        "assignmentUid": id, "role": "r", "workspaces": ["w"], "limit": 20,
        "imageAccess": { "roleUid": id, "assignmentUid": id, "images": ["base"] },
    });
    let tenant = rempart_api::Urn::global(rempart_api::Kind::Tenant, "acme");
    let command = json!({ "member": { "tenant": tenant, "event": { "invite": invite } } });
    let step = json!({ "cephRevoked": { "revocation": 9, "pool": id, "trouble": "it is a monitor" } });
    let revocation = json!({ "failover": { "host": "h1", "step": step } });
    [command, revocation].map(|command| serde_json::from_value(command).expect("a command"))
}

pub(crate) fn tenant(objects: &[Object]) -> Object {
    let tenant =
        objects.iter().find(|object| object.spec.kind() == rempart_api::Kind::Tenant).expect("a tenant");
    let quota = serde_json::from_value(json!({ "resources": 20_000 })).expect("a quota");
    Object { detail: Detail::DefaultQuota(quota), ..tenant.clone() }
}
