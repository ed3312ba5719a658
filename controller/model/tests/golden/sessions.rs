//! Samples of sessions, and of the invitations of tenants.

use rempart_api::{Kind, Urn};
use rempart_model::{Command, Detail, Object, Spec};
use serde_json::{Value, from_value, json};

const AT: &str = "2027-01-01T00:00:00Z";

fn spec(client: &str) -> Value {
    json!({"subject": "user:u", "client": client, "device": "laptop", "address": "192.0.2.1", "expiresAt": AT})
}

pub(crate) fn commands() -> Vec<Command> {
    let id = crate::uuid(2);
    let start = |proof: Value| {
        let token = json!({"id": id, "expiresAt": AT});
        json!({"session": {"start": {"id": id, "spec": spec("cli"), "proof": proof, "isDirect": true, "token": token, "replaces": id}}})
    };
    let account = json!({"name": "u", "uid": id, "displayName": "Alice", "digest": "a"});
    let member = |event: Value| json!({"member": {"tenant": Urn::global(Kind::Tenant, "t"), "event": event}});
    let commands: Vec<Command> = from_value(json!([
        start(json!({"Own": {"issued_unix_s": 1}})),
        start(json!({"Account": {"tenant": "t", "name": "a", "kid": "k", "x": "x"}})),
        start(json!({"Session": {"id": id}})),
        {"session": {"end": id}},
        {"session": {"end-others": id}},
        member(json!({"onboard": {"account": account, "tenantUid": id, "quota": {"vCPU": 8}}})),
        member(json!({"invite": {"account": account, "assignmentUid": id, "role": "r", "workspaces": ["w"], "limit": 20}})),
        member(json!({"join": {"user": id, "digest": "a"}})),
        member(json!({"remove": {"subject": "user:u", "isOperator": false}})),
    ]))
    .unwrap();
    assert!(commands.iter().all(|command| command.since().0 == 6));
    commands
}

pub(crate) fn rows(objects: &[Object]) -> [Object; 2] {
    let id = crate::uuid(2);
    let mut user = objects.iter().find(|object| object.spec.kind() == Kind::User).unwrap().clone();
    let Detail::User(credentials) = &mut user.detail else { unreachable!() };
    credentials.invited_by = Some(id);
    let proof = json!({"Passkey": {"uid": id, "generation": 1, "issued_unix_s": 1}});
    let session = Object {
        urn: Urn::global(Kind::Session, &id.to_string()),
        spec: Spec::Session(from_value(spec("browser")).unwrap()),
        detail: Detail::Session(
            from_value(json!({"proof": proof, "isDirect": false, "parent": id})).unwrap(),
        ),
        ..user.clone()
    };
    [user, session]
}
