//! Backups of volumes: made, verified, restored, removed.

use rempart_api::backup::RESTORED_FROM;
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::core::command::BackupEvent;
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::desired::DesiredObject;
use crate::fixture::*;
use crate::storage::backups::{BackupTask, backup_task};

pub(super) fn backup(name: &str) -> Urn {
    in_workspace(Kind::Backup, name)
}

pub(super) fn target() -> Urn {
    Urn::global(Kind::BackupTarget, "main")
}

pub(super) fn of_volume(name: &str) -> Value {
    json!({ "blockStorageRef": format!("block-storages/{name}") })
}

fn storage_gb(world: &World) -> Value {
    world.status(&Urn::global(Kind::Tenant, "t1"))["usage"]["storageGB"]["used"].clone()
}

pub(super) fn task<'a>(world: &'a World, name: &str) -> Option<(BackupTask, Option<&'a str>)> {
    backup_task(&world.state, world.get(&backup(name)))
}

/// Returns a world with a running instance with `boot` and `data`, 1 GB each, and a backup target.
pub(super) fn running() -> World {
    running_at(crate::ClusterVersion::NEWEST.0)
}

pub(super) fn running_at(version: u32) -> World {
    let mut world = World::at(version).with_running_instance();
    world.created(&target(), json!({ "place": "/mnt/backups" }));
    world.created(&volume("data"), volume_spec(1));
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    world.report("h1");
    world
}

/// Like `running`, with a stored backup of `data`.
fn backed_up() -> World {
    let mut world = running();
    world.created(&backup("b"), of_volume("data"));
    world.report("h1");
    world.back_up(&backup("b"), BackupEvent::Stored(5 << 20));
    world.report("h1");
    world
}

#[test]
fn stored_backup_releases_its_volume() {
    let mut world = running();
    world.created(&backup("b"), of_volume("data"));
    assert_eq!((task(&world, "b"), storage_gb(&world)), (None, json!(3)));
    assert_eq!(world.explanation(&backup("b")).unwrap().reason, "BeingTaken");
    world.report("h1");
    assert_eq!(task(&world, "b"), Some((BackupTask::Store, Some("h1"))));
    world.deleted(&instance("vm"));
    world.report("h1");
    refused(world.delete(&volume("data")), RefusalClass::Conflict, "is used by");
    assert_eq!(world.status(&backup("b"))["state"], "creating");

    world.back_up(&backup("b"), BackupEvent::Stored(5 << 20));
    let status = world.status(&backup("b"));
    assert_eq!(
        (&status["state"], &status["storedMB"], &status["sizeGB"]),
        (&json!("active"), &json!(5), &json!(1))
    );
    let Some(DesiredObject::Volume(desired)) = world.state.desired(world.get(&volume("data"))) else {
        panic!()
    };
    assert!(!desired.snapshots[0].present, "its host removes the snapshot");
    world.report("h1");
    assert_eq!(task(&world, "b"), Some((BackupTask::Check, Some("h1"))));
    world.back_up(&backup("b"), BackupEvent::Checked(true));
    assert_eq!((task(&world, "b"), world.explanation(&backup("b"))), (None, None));
    assert_eq!(world.status(&volume("data"))["backedUpAt"], world.status(&backup("b"))["takenAt"]);

    world.deleted(&volume("data"));
    world.report("h1");
    assert!(world.is_gone(&volume("data")));
    assert_eq!(storage_gb(&world), 2, "what it added counts, at least 1 GB");
    world.deleted(&backup("b"));
    assert_eq!(task(&world, "b"), Some((BackupTask::Remove, None)), "any host can do it");
    world.back_up(&backup("b"), BackupEvent::Removed);
    assert!(world.is_gone(&backup("b")));
}

#[test]
fn invalid_backup_request_is_refused() {
    let mut world = running();
    world.deleted(&target());
    refused(world.put(&backup("b"), of_volume("data")), RefusalClass::Conflict, "ask the operator");
    let bucket = |more: Value| {
        let mut spec = json!({ "place": "s3://backups" });
        spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        spec
    };
    for (spec, pointer) in [
        (bucket(json!({})), "/spec/accessKeyId"),
        (bucket(json!({ "accessKeyId": "a" })), "/spec/secretAccessKey"),
        (json!({ "place": "/mnt", "accessKeyId": "a" }), "/spec/accessKeyId"),
        (json!({ "place": "backups" }), "/spec/place"),
        (json!({ "place": "/mnt/../etc" }), "/spec/place"),
    ] {
        assert_eq!(refused(world.put(&target(), spec), RefusalClass::Invalid, ""), pointer);
    }
    world.created(&target(), bucket(json!({ "accessKeyId": "a", "secretAccessKey": "b" })));
    world.created(&volume("new"), volume_spec(1));
    refused(world.put(&backup("b"), of_volume("new")), RefusalClass::Conflict, "no data of its own yet");
    let unknown_target = json!({ "blockStorageRef": "block-storages/data", "target": "none" });
    refused(world.put(&backup("b"), unknown_target), RefusalClass::Conflict, "with this name");
}

#[test]
fn lost_backup_snapshot_is_retaken() {
    let mut world = running();
    world.created(&backup("b"), of_volume("data"));
    world.report("h1");
    let desired = world.state.desired(world.get(&volume("data"))).unwrap();
    let mut report = converged_report(desired);
    if let ObjectReport::Volume(volume) = &mut report {
        volume.snapshots.as_mut().unwrap().taken.clear();
    }
    world.send_report("h1", vec![report]);
    assert_eq!(task(&world, "b"), None);
    world.report("h1");
    assert_eq!(task(&world, "b"), Some((BackupTask::Store, Some("h1"))));
    world.back_up(&backup("b"), BackupEvent::Failed(failure("BackupTargetUnavailable").unwrap()));
    assert_eq!(world.explanation(&backup("b")).unwrap().reason, "BackupTargetUnavailable");
    // A deleted backup leaves nothing behind.
    world.deleted(&backup("b"));
    world.report("h1");
    world.back_up(&backup("b"), BackupEvent::Removed);
    assert!(world.is_gone(&backup("b")));
}

#[test]
fn backup_is_kept_until_its_restore_finishes() {
    let mut world = backed_up();
    let restore = |world: &mut World, text: &str, size_gb| {
        let mut put = world.put_command(&volume("new"), volume_spec(size_gb));
        put.extensions.insert(RESTORED_FROM.to_owned(), text.to_owned());
        world.apply(Command::Put(Box::new(put)))
    };
    refused(restore(&mut world, "none", 1), RefusalClass::Invalid, "does not exist");
    restore(&mut world, "b", 2).unwrap();
    refused(restore(&mut world, "c", 2), RefusalClass::Invalid, "cannot be changed");
    world.created(&volume("empty"), volume_spec(1));
    assert_eq!(
        ["empty", "new", "data"].map(|name| world.status(&volume(name))["blank"] == true),
        [true, false, false]
    );
    refused(world.delete(&backup("b")), RefusalClass::Conflict, "will be restored from");
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data", "new"])));
    let Some(DesiredObject::Volume(desired)) = world.state.desired(world.get(&volume("new"))) else {
        panic!()
    };
    assert!(desired.from_backup && desired.content.is_none());
    world.report("h1");
    world.deleted(&backup("b"));
}

#[test]
fn damaged_backup_is_flagged_until_verified() {
    let mut world = backed_up();
    world.back_up(&backup("b"), BackupEvent::Checked(false));
    assert_eq!(world.explanation(&backup("b")).unwrap().reason, "BackupDamaged");
    assert_eq!(world.status(&volume("data"))["backedUpAt"], Value::Null);
    world.back_up(&backup("b"), BackupEvent::Checked(true));
    assert_eq!(world.explanation(&backup("b")), None);
}

#[test]
fn deleted_target_does_not_block_backup_deletion() {
    let mut world = backed_up();
    world.created(&backup("c"), of_volume("data"));
    world.report("h1");
    world.back_up(&backup("c"), BackupEvent::Stored(0));
    world.report("h1");
    world.deleted(&backup("b"));
    world.deleted(&target());
    assert!(world.is_gone(&backup("b")));
    assert_eq!(world.explanation(&backup("c")).unwrap().reason, "TargetGone");
    world.deleted(&backup("c"));
    assert!(world.is_gone(&backup("c")));
}

#[test]
fn shared_data_counts_after_first_backup_is_deleted() {
    let mut world = backed_up();
    world.created(&backup("c"), of_volume("data"));
    world.report("h1");
    world.back_up(&backup("c"), BackupEvent::Stored(1 << 20));
    world.report("h1");
    world.deleted(&backup("b"));
    world.back_up(&backup("b"), BackupEvent::Removed);
    assert_eq!(world.status(&backup("c"))["storedMB"], 6);
}

#[test]
fn instance_backup_waits_for_all_volume_snapshots() {
    let mut world = running();
    world.created(&backup("b"), json!({ "instanceRef": "instances/vm" }));
    assert_eq!(storage_gb(&world), 4);
    world.send_report("h1", vec![converged_report(world.state.desired(world.get(&volume("boot"))).unwrap())]);
    assert_eq!(task(&world, "b"), None);
    world.report("h1");
    assert_eq!(task(&world, "b"), Some((BackupTask::Store, Some("h1"))));
    world.back_up(&backup("b"), BackupEvent::Stored(1));
    world.report("h1");
    assert!(world.get(&backup("b")).snapshot_volumes().is_empty());
    world.back_up(&backup("b"), BackupEvent::Checked(true));
    assert!(world.status(&volume("data"))["backedUpAt"].is_string());
    let mut put = world.put_command(&volume("new"), volume_spec(1));
    put.extensions.insert(RESTORED_FROM.to_owned(), "b".to_owned());
    refused(world.apply(Command::Put(Box::new(put))), RefusalClass::Invalid, "b/boot, b/data");
}

#[test]
fn backup_is_verified_weekly() {
    let mut world = backed_up();
    for hours in [167, 168] {
        world.back_up(&backup("b"), BackupEvent::Checked(true));
        world.clock += hours * 3_600_000;
        world.report("h1");
        assert_eq!(crate::backups_to_reverify(&world.state).len(), usize::from(hours == 168));
    }
    assert_eq!(task(&world, "b"), Some((BackupTask::Check, Some("h1"))));
}

#[test]
fn last_backup_excludes_damaged_and_deleted_ones() {
    let mut world = backed_up();
    let is_backed_up = |world: &World| world.status(&volume("data"))["backedUpAt"].is_string();
    for is_intact in [true, false, true] {
        world.back_up(&backup("b"), BackupEvent::Checked(is_intact));
        assert_eq!(is_backed_up(&world), is_intact);
    }
    world.deleted(&backup("b"));
    assert!(!is_backed_up(&world));
}

#[test]
fn bucket_refuses_directories_and_keeps_its_secret() {
    let (mut world, bucket) = (running(), in_workspace(Kind::BackupBucket, "main"));
    let mut spec = json!({ "place": "/etc", "endpoint": "https://s3.example", "accessKeyId": "a" });
    assert_eq!(refused(world.put(&bucket, spec.clone()), RefusalClass::Invalid, ""), "/spec/place");
    for location in ["s3://", "s3://My_Bucket/x", "s3://ab/prefix", "s3://a..b", "s3://-a-"] {
        let bucket_spec = json!({ "place": location, "endpoint": "https://s3.example", "accessKeyId": "a", "secretAccessKey": "s" });
        assert_eq!(refused(world.put(&bucket, bucket_spec), RefusalClass::Invalid, "3 to 63"), "/spec/place");
    }
    spec["place"] = json!("s3://mine");
    let without = spec.clone();
    assert_eq!(refused(world.put(&bucket, spec.clone()), RefusalClass::Invalid, ""), "/spec/secretAccessKey");
    spec["secretAccessKey"] = json!("hush");
    world.created(&bucket, spec);
    world.updated(&bucket, without);
    assert!(json!(world.get(&bucket).spec).to_string().contains("hush"));

    world.created(
        &backup("b"),
        json!({ "blockStorageRef": "block-storages/data", "bucketRef": "backup-buckets/main" }),
    );
    world.report("h1");
    world.deleted(&backup("b"));
    world.report("h1");
    world.deleted(&target());
    assert!(!world.is_gone(&backup("b")), "the operator's target of that name is another place");
    world.deleted(&bucket);
    assert!(world.is_gone(&backup("b")));
}

#[test]
fn image_of_unrestored_volume_is_not_blank() {
    let mut world = backed_up();
    world.created(&in_workspace(Kind::Snapshot, "b"), of_volume("data"));
    world.report("h1");
    let image = Urn::in_tenant(Kind::Image, "t1", "i");
    let [restored, copied] = [("restored", RESTORED_FROM), ("copied", rempart_api::snapshot::COPIED_FROM)].map(|(name, extension)| {
let mut put = world.put_command(&volume(name), volume_spec(1));
put.extensions.insert(extension.to_owned(), "b".to_owned());
world.apply(Command::Put(Box::new(put))).unwrap();
json!({ "blockStorageRef": format!("workspaces/w1/block-storages/{name}"), "cpuArchitecture": "amd64" })
});
    refused(world.put(&image, restored), RefusalClass::Conflict, "no data of its own yet");
    world.created(&image, copied);
    assert_eq!(world.status(&image)["state"], "creating", "its host copies it");
}
