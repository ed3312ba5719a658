//! Samples of downloaded and of encrypted images.

use rempart_api::storage::BlobFormat;
use rempart_api::{Kind, Urn};
use rempart_model::{CaptureCommand, Command, Detail, DownloadCommand, Object, Spec};
use serde_json::json;

fn spec(refresh: &str) -> Spec {
    let source = json!({
        "url": "https://example.org/a", "checksum": "https://example.org/SUMS", "format": "raw", "refresh": refresh, "trigger": "1",
    });
    Spec::parse(Kind::Image, &json!({"cpuArchitecture": "amd64", "source": source})).unwrap()
}

pub(crate) fn commands() -> Vec<Command> {
    let urn = Urn::in_tenant(Kind::Image, "t", "i");
    let content =
        json!({"sha256": "b".repeat(64), "format": "raw", "sizeBytes": 512, "virtualSizeBytes": 512});
    let events = json!(["due", {"received": 40}, {"stored": {"content": content, "checksum": "c".repeat(128)}}, {"failed": "f"}]);
    let downloads = serde_json::from_value::<Vec<_>>(events).unwrap().into_iter().map(|event| {
        Command::Download(Box::new(DownloadCommand {
            urn: urn.clone(),
            uid: crate::uuid(2),
            attempt: 1,
            event,
        }))
    });
    let puts = ["daily", "weekly", "monthly"]
        .map(|refresh| Command::Put(Box::new(crate::entries::put(urn.clone(), spec(refresh)))));
    let commands: Vec<Command> = downloads.chain(puts).collect();
    assert!(commands.iter().all(|command| command.since().0 == 5));
    commands
}

pub(crate) fn rows(objects: &[Object]) -> [Object; 3] {
    let image = objects.iter().find(|object| object.urn.kind() == Kind::Image).unwrap();
    [json!({"running": 40}), json!("succeeded"), json!({"failed": "f"})].map(|progress| {
        let download =
            json!({"attempt": 2, "progress": progress, "since": image.created_at, "stored": ["c".repeat(128), image.created_at]});
        let detail = serde_json::from_value(json!({"sizeGB": 0, "download": download})).unwrap();
        Object { spec: spec("daily"), detail: Detail::Image(detail), ..image.clone() }
    })
}

pub(crate) fn encrypted_capture() -> Command {
    let command = Command::Capture(CaptureCommand {
        host: "h1".into(),
        volume: crate::uuid(5),
        epoch: 1,
        image: crate::uuid(7),
        content: crate::entries::blob(BlobFormat::Raw),
        encrypted: Some(crate::entries::encrypted_upload()),
    });
    assert_eq!(command.since().0, 7);
    command
}

pub(crate) fn encrypted_row(objects: &[Object]) -> Object {
    let mut image = objects.iter().find(|object| object.urn.kind() == Kind::Image).unwrap().clone();
    let Detail::Image(detail) = &mut image.detail else { unreachable!() };
    detail.encrypted = Some(crate::entries::encrypted_upload());
    image
}

pub(crate) fn instance_with_encrypted_cd(objects: &[Object]) -> Object {
    let mut instance = objects.iter().find(|object| object.urn.kind() == Kind::Instance).unwrap().clone();
    let Detail::Instance(detail) = &mut instance.detail else { unreachable!() };
    let blob = crate::entries::blob(BlobFormat::Raw);
    detail.cd =
        Some(rempart_model::CdFile { blob, key_id: Some(crate::uuid(7)), workspace_key: None }.into());
    instance
}
