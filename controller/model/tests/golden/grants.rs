//! Samples of the invitations, revocations, default quotas and access rules of cluster version 7.

use rempart_model::{Command, CoreState, Detail, Object};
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
    let at = tenant.created_at;
    let uses = json!({ "passkey": at, "provider-with-second-factor": at, "provider": at, "token": at,
        "emergency-token": at, "service-account": at });
    let access = json!({ "secondFactor": "everyone", "recordedSince": at, "lastUses": { "u": uses } });
    let detail = json!({ "defaultQuota": { "resources": 20_000 }, "access": access });
    Object { detail: Detail::Tenant(serde_json::from_value(detail).expect("a detail")), ..tenant.clone() }
}

pub(crate) fn core_with_access() -> CoreState {
    let at = "2027-01-01T00:00:00Z";
    let access =
        json!({ "secondFactor": "operators", "recordedSince": at, "lastUses": { "u": { "token": at } } });
    CoreState { access: serde_json::from_value(access).expect("an access"), ..CoreState::default() }
}

pub(crate) fn access_commands() -> Vec<Command> {
    let region = rempart_api::Urn::global(rempart_api::Kind::Region, "eu-1");
    let used = json!([
        { "tenant": "acme", "subject": "u", "credential": "passkey" },
        { "tenant": null, "subject": "operator", "credential": "emergency-token" },
    ]);
    let sign_in = |proof| {
        let spec =
            json!({ "subject": "u", "client": "browser", "device": "", "expiresAt": "2027-01-01T00:00:00Z" });
        json!({ "session": { "start": { "id": crate::uuid(2), "spec": spec, "proof": proof, "isDirect": true } } })
    };
    let commands = json!([
        { "access": { "require": { "urn": region, "rule": "operators" } } },
        { "access": { "used": used } },
        sign_in(json!({ "Provider": { "has_second_factor": true, "signed_in_unix_s": 7 } })),
        sign_in(json!({ "Emergency": { "issued_unix_s": 7 } })),
    ]);
    serde_json::from_value(commands).expect("commands")
}
