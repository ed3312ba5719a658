use rempart_api::{Kind, Timestamp, Urn};
use serde_json::json;

use crate::fixture::*;
use crate::{
    BackupAttempt, BackupEvent, Command, KeyCommand, KeyEvent, KeyProblem, Outcome, RecoveryCommand,
    RefusalClass, Step, StoredControlPlane, WindDownCommand, WrappedKey, current_step,
};

fn key(name: &str) -> Urn {
    Urn::in_tenant(Kind::WorkspaceKey, "t1", name)
}

fn target() -> Urn {
    Urn::global(Kind::BackupTarget, "main")
}

fn wrapped(recipient: &str) -> WrappedKey {
    WrappedKey { ciphertext: "c".into(), recipient: recipient.into(), holder: "h".into() }
}

fn record(world: &mut World, event: KeyEvent) -> Outcome {
    let (uid, resource_version) = (world.get(&key("k")).uid, world.version(&key("k")));
    world.apply(Command::WorkspaceKey(Box::new(KeyCommand { urn: key("k"), uid, resource_version, event })))
}

fn back_up_control_plane(world: &mut World, request_index: u64, is_stored: bool) {
    let newest =
        StoredControlPlane { taken_at: Timestamp::from_unix_ms(world.clock), is_on_controllers: false };
    let earlier = world.state.core().recovery.attempts.values().next().and_then(|attempt| attempt.newest);
    let spec = serde_json::from_value(json!({ "place": "/mnt" })).unwrap();
    let attempt = BackupAttempt {
        spec,
        request_index,
        newest: if is_stored { Some(newest) } else { earlier },
        failure: None,
    };
    world.done(Command::Recovery(Box::new(RecoveryCommand::Attempted(world.get(&target()).uid, attempt))));
}

fn reason(world: &World, urn: &Urn) -> String {
    world.explanation(urn).map(|why| why.reason).unwrap_or_default()
}

fn back_up(world: &mut World, name: &str, spec: serde_json::Value) -> Urn {
    let urn = in_workspace(Kind::Backup, name);
    world.created(&urn, spec);
    world.report("h1");
    world.back_up(&urn, BackupEvent::Stored(1));
    world.report("h1");
    urn
}

/// Returns a world whose instance has the older volume `boot`, and `data` under the usable key `k`.
fn with_key() -> World {
    let mut world = World::with_active_instance();
    world.created(&target(), json!({ "place": "/mnt" }));
    world.created(&key("k"), json!({ "workspaceRef": "workspaces/w1" }));
    world.created(&volume("data"), volume_spec(1));
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    world.report("h1");
    assert_eq!(reason(&world, &volume("data")), "KeyUnavailable");
    let before = world.state.core().recovery.request_index;
    record(&mut world, KeyEvent::Created(wrapped("a"))).unwrap();
    let requested = world.state.core().recovery.request_index;
    // Neither a backup that began earlier nor one that has failed contains the key.
    for (index, is_stored) in [(before, true), (requested, false), (requested, true)] {
        assert_eq!(reason(&world, &key("k")), "AwaitingBackup");
        back_up_control_plane(&mut world, index, is_stored);
    }
    assert_eq!([&key("k"), &volume("data")].map(|urn| reason(&world, urn)), ["", ""]);
    world
}

fn destroy_after_delay(world: &mut World) {
    let at = Timestamp::from_unix_ms(world.clock + 60_000);
    record(world, KeyEvent::Scheduled(at)).unwrap();
    assert!(record(world, KeyEvent::Due).is_err() && record(world, KeyEvent::Destroyed).is_err());
    world.clock += 60_000;
    record(world, KeyEvent::Due).unwrap();
    refused(
        world.workflow(&key("k"), "cancel-destruction", json!({})).map(|_| crate::Answer::Done),
        RefusalClass::Conflict,
        "no longer",
    );
    record(world, KeyEvent::Destroyed).unwrap();
}

#[test]
fn new_volumes_and_their_copies_get_the_key_whatever_their_sku() {
    let mut world = with_key();
    back_up(&mut world, "b", json!({ "blockStorageRef": "block-storages/data" }));
    world.created(&workspace("w2"), json!({}));
    let restore = |world: &mut World, name: &str, decrypt: &str| {
        let urn = Urn::in_workspace(Kind::BlockStorage, "t1", "w2", name);
        let mut put = world.put_command(&urn, volume_spec(1));
        put.extensions.insert(rempart_api::backup::RESTORED_FROM.into(), "w1:b".into());
        put.extensions.insert(rempart_api::storage::DECRYPT.into(), decrypt.into());
        world.apply(Command::Put(put.into())).unwrap();
        world.get(&urn).workspace_keys()
    };
    let uid = world.get(&key("k")).uid;
    assert_eq!(
        (restore(&mut world, "kept", "off"), restore(&mut world, "waived", "on")),
        (vec![uid], vec![])
    );
    world.created(&key("other"), json!({ "workspaceRef": "workspaces/w2" }));
    assert_eq!(restore(&mut world, "own", "on"), [world.get(&key("other")).uid]);
    let (data, status) = (world.status(&volume("data")), world.status(&key("k")));
    assert!(data["encrypted"] == true && data["keyRef"].to_string().contains("workspace-keys/k"), "{data}");
    assert_eq!((&status["volumes"], &status["otherVolumes"]), (&json!(2), &json!(1)));
}

#[test]
fn only_a_refusal_revokes_a_key_and_only_the_same_key_replaces_it() {
    let mut world = with_key();
    for (is_revoked, expected) in [(false, ""), (true, "KeyUnavailable")] {
        let problem = KeyProblem {
            cause: "bao.internal is down".into(),
            is_revoked,
            since: Timestamp::from_unix_ms(0),
        };
        record(&mut world, KeyEvent::Checked(Some(problem))).unwrap();
        assert_eq!(reason(&world, &instance("vm")), expected);
        assert!(!world.status(&key("k")).to_string().contains("bao.internal"));
    }
    assert!(record(&mut world, KeyEvent::Created(wrapped("b"))).is_err());
    assert!(record(&mut world, KeyEvent::Rotated(wrapped("b"))).is_err());
    world.workflow(&key("k"), "rotate", json!({})).unwrap();
    record(&mut world, KeyEvent::Rotated(wrapped("a"))).unwrap();
    assert!(world.workflow(&key("k"), "rotate", json!({})).unwrap_err().detail.contains("tomorrow"));
}

#[test]
fn running_guest_is_not_restarted_without_its_key() {
    let mut world = with_key();
    world.start(&instance("vm")).unwrap();
    world.report("h1");
    let problem = KeyProblem { cause: "denied".into(), is_revoked: true, since: Timestamp::from_unix_ms(0) };
    record(&mut world, KeyEvent::Checked(Some(problem))).unwrap();
    let source = Urn::in_workspace(Kind::BlockStorage, "t1", "w2", "source");
    world.created(&workspace("w2"), json!({}));
    world.created(&source, volume_spec(1));
    let content =
        json!({ "sha256": "a".repeat(64), "format": "raw", "sizeBytes": 1, "virtualSizeBytes": 1 << 30 });
    let content = serde_json::from_value(content).unwrap();
    world.apply(Command::Fill(crate::FillCommand { urn: source.clone(), content, encrypted: None })).unwrap();
    let image = json!({ "blockStorageRef": source, "cpuArchitecture": "amd64" });
    world.created(&Urn::in_tenant(Kind::Image, "t1", "base"), image);
    let refusal = world.workflow(&instance("vm"), "rebuild", json!({ "image": "base" })).unwrap_err();
    assert!(refusal.detail.contains("could not start again"), "{refusal:?}");
}

#[test]
fn destruction_needs_consent_can_be_cancelled_and_spares_other_data() {
    let mut world = with_key();
    world.subscribe();
    let only = back_up(&mut world, "only", json!({ "blockStorageRef": "block-storages/data" }));
    let mixed = back_up(&mut world, "mixed", json!({ "instanceRef": "instances/vm" }));
    world.created(&volume("spare"), volume_spec(1));
    let snapshot = in_workspace(Kind::Snapshot, "s");
    world.created(&snapshot, json!({ "blockStorageRef": "block-storages/data" }));
    world.report("h1");
    refused(world.delete(&key("k")), RefusalClass::Conflict, "destroy the key");
    let destroy =
        |world: &mut World| world.workflow(&key("k"), "destroy", json!({})).map_err(|refusal| refusal.detail);
    world.start(&instance("vm")).unwrap();
    world.report("h1");
    assert!(destroy(&mut world).unwrap_err().contains("stop it first"));
    world.stop(&instance("vm")).unwrap();
    world.report("h1");
    world.protect(&volume("spare"), "on").unwrap();
    assert!(destroy(&mut world).unwrap_err().contains("protect"));
    world.protect(&volume("spare"), "off").unwrap();

    destroy(&mut world).unwrap();
    record(&mut world, KeyEvent::Scheduled(Timestamp::from_unix_ms(0))).unwrap();
    assert!(world.deliver("hook")[0].starts_with("key.destruction-scheduled k"));
    assert_eq!([&instance("vm"), &only].map(|urn| reason(&world, urn)), ["KeyUnavailable"; 2]);
    refused(world.put(&volume("late"), volume_spec(1)), RefusalClass::Conflict, "awaits its destruction");
    world.workflow(&key("k"), "cancel-destruction", json!({})).unwrap();
    assert!(record(&mut world, KeyEvent::Due).is_err());
    assert_eq!(reason(&world, &instance("vm")), "");
    refused(world.delete(&key("k")), RefusalClass::Conflict, "destroy the key");

    destroy(&mut world).unwrap();
    destroy_after_delay(&mut world);
    assert!(world.is_gone(&key("k")) && world.is_gone(&volume("spare")) && world.get(&only).is_deleting());
    assert!(world.is_gone(&snapshot), "its host cannot open the volume");
    assert_eq!([&volume("data"), &mixed].map(|urn| reason(&world, urn)), ["KeyDestroyed"; 2]);
    assert_eq!(world.status(&volume("data"))["keyDestroyed"], true);
    refused(
        world.put(&snapshot, json!({ "blockStorageRef": "block-storages/data" })),
        RefusalClass::Conflict,
        "destroyed",
    );
    for (name, is_readable) in [("boot", true), ("data", false)] {
        let mut put = world.put_command(&volume(&format!("{name}-2")), volume_spec(100));
        put.extensions.insert(rempart_api::backup::RESTORED_FROM.into(), format!("mixed/{name}"));
        assert_eq!(world.apply(Command::Put(put.into())).is_ok(), is_readable);
    }
}

#[test]
fn deleted_tenant_waits_for_the_destruction_of_its_key() {
    let mut world = with_key();
    let tenant = Urn::global(Kind::Tenant, "t1");
    world.updated(&tenant, json!({ "owners": ["alice"], "suspended": true }));
    world.deleted(&tenant);
    for _ in 0..5 {
        let _ = world.apply(Command::WindDown(WindDownCommand { tenant: "t1".into() }));
        world.report("h1");
    }
    assert_eq!(current_step(&world.state, world.get(&tenant)).unwrap().step, Step::DestroyingKey);
    record(&mut world, KeyEvent::Scheduled(Timestamp::from_unix_ms(0))).unwrap();
    record(&mut world, KeyEvent::Due).unwrap();
    record(&mut world, KeyEvent::Abandoned).unwrap();
    assert!(world.is_gone(&tenant));
}

#[test]
fn settings_of_a_key_service_cannot_redirect_its_secret() {
    let mut world = World::new();
    let spec = |more: serde_json::Value| {
        let mut spec = json!({ "workspaceRef": "workspaces/w1", "address": "https://bao.example.eu:8200/", "roleId": "r" });
        spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        spec
    };
    world.created(&key("k"), spec(json!({ "secretId": "s" })));
    world.updated(&key("k"), spec(json!({ "mount": "team/transit" })));
    for (change, field) in [
        (json!({ "address": "https://other.example" }), "secretId"),
        (json!({ "caCertificate": "-----BEGIN CERTIFICATE-----" }), "secretId"),
        (json!({ "address": "http://bao.example.eu" }), "address"),
        (json!({ "address": "https://bao.example.eu/x?" }), "address"),
        (json!({ "address": null, "roleId": null }), "address"),
        (json!({ "mount": "transit/../sys" }), "mount"),
        (json!({ "namespace": "a\r\nb" }), "namespace"),
    ] {
        assert_eq!(
            world.put(&key("k"), spec(change)).unwrap_err().sources[0].pointer,
            format!("/spec/{field}")
        );
    }
}
