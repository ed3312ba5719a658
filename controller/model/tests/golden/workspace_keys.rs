//! Samples of workspace keys, their commands, and the resources that they encrypt.

use rempart_api::{Kind, Urn};
use rempart_model::{
    BatchCommand, BatchOrigin, BatchStep, Command, Detail, KeyCommand, KeyDetail, KeyEvent, KeyProblem,
    Object, Spec, WrappedKey,
};
use serde_json::json;

use crate::{time, uuid};

fn urn() -> Urn {
    Urn::in_tenant(Kind::WorkspaceKey, "t1", "k")
}

fn spec() -> Spec {
    let spec = json!({
        "workspaceRef": "workspaces/w1", "rotationDays": 90, "address": "https://bao.example.eu", "roleId": "r",
        "secretId": "sealed:v1:AAAA", "caCertificate": "c", "mount": "m", "authMount": "a", "namespace": "n",
    });
    Spec::parse(Kind::WorkspaceKey, &spec).unwrap()
}

fn wrapped() -> WrappedKey {
    WrappedKey { ciphertext: "vault:v1:AAAA".into(), recipient: "age1".into(), holder: "h".into() }
}

fn problem() -> Option<KeyProblem> {
    Some(KeyProblem { cause: "it has refused".into(), is_revoked: true, since: time(0) })
}

pub(crate) fn commands() -> impl Iterator<Item = Command> {
    let events = [
        KeyEvent::Created(wrapped()),
        KeyEvent::Rotated(wrapped()),
        KeyEvent::Checked(problem()),
        KeyEvent::Checked(None),
        KeyEvent::Scheduled(time(0)),
        KeyEvent::Due,
        KeyEvent::Destroyed,
        KeyEvent::Abandoned,
    ];
    let command = |event| {
        Command::WorkspaceKey(Box::new(KeyCommand { urn: urn(), uid: uuid(5), resource_version: 2, event }))
    };
    let steps =
        vec![BatchStep::RotateKey(urn()), BatchStep::DestroyKey(urn()), BatchStep::CancelDestruction(urn())];
    events.into_iter().map(command).chain([
        Command::Put(Box::new(crate::entries::put(urn(), spec()))),
        Command::Batch(Box::new(BatchCommand { origin: BatchOrigin::Client, expected: Vec::new(), steps })),
    ])
}

pub(crate) fn rows(objects: &[Object]) -> Vec<Object> {
    let at = Some(time(0));
    let detail = KeyDetail {
        wrapped: Some(wrapped()),
        awaits_backup: Some(7),
        problem: problem(),
        rotating: true,
        rotated_at: at,
        destroy_at: at,
        destroying_since: at,
        erases_data: true,
    };
    let last = |kind| objects.iter().rfind(|object| object.spec.kind() == kind).unwrap().clone();
    let key = Object {
        urn: urn(),
        spec: spec(),
        detail: Detail::WorkspaceKey(Box::new(detail)),
        ..last(Kind::AddressPool)
    };
    let users = [Kind::BlockStorage, Kind::Backup, Kind::Image, Kind::Instance].map(|kind| {
        let mut user = last(kind);
        let workspace_key = match &mut user.detail {
            Detail::Volume(volume) => &mut volume.workspace_key,
            Detail::Backup(backup) => &mut backup.first.workspace_key,
            Detail::Image(image) => &mut image.encrypted.as_mut().unwrap().workspace_key,
            Detail::Instance(instance) => {
                &mut std::sync::Arc::make_mut(instance.cd.as_mut().unwrap()).workspace_key
            }
            _ => unreachable!(),
        };
        *workspace_key = Some(uuid(5));
        user
    });
    [key].into_iter().chain(users).collect()
}
