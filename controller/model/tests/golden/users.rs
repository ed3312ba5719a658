//! Samples of the credentials of user accounts.

use rempart_api::{Kind, Urn};
use rempart_model::{Command, Detail, UserCommand};
use serde_json::{Value, json};

fn passkey() -> Value {
    json!({"id": "AAAA", "name": "laptop", "credential": "{}"})
}

pub(crate) fn commands() -> Vec<Command> {
    let events = json!([
        {"invite": {"digest": "a", "reset": true}},
        {"accept": {"digest": "a", "passkey": passkey(), "recoveryCodes": ["b"]}},
        {"recover": {"digest": "b", "passkey": passkey(), "recoveryCodes": ["c"]}},
        {"add-passkey": passkey()},
        {"remove-passkey": "AAAA"},
        {"replace-recovery-codes": ["c"]},
    ]);
    let command = |event| {
        Command::User(Box::new(UserCommand {
            urn: Urn::global(Kind::User, "u"),
            uid: crate::uuid(2),
            generation: 1,
            event,
        }))
    };
    serde_json::from_value::<Vec<_>>(events).unwrap().into_iter().map(command).collect()
}

pub(crate) fn detail() -> Detail {
    let at = "2026-12-31T00:00:00Z";
    let detail = json!({
        "generation": 1, "passkeys": [[passkey(), at]], "recoveryCodes": ["b"], "invitation": ["a", at],
        "resets": [{"at": at, "by": "operator"}], "recoveredAt": at,
    });
    Detail::User(serde_json::from_value(detail).unwrap())
}
