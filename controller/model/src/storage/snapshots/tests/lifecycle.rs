//! Snapshots: taken, restored, copied, deleted.

use rempart_api::snapshot::COPIED_FROM;
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::desired::DesiredObject;
use crate::fixture::*;

fn snapshot(name: &str) -> Urn {
    in_workspace(Kind::Snapshot, name)
}

fn of_volume(name: &str) -> Value {
    json!({ "blockStorageRef": format!("block-storages/{name}") })
}

fn state(world: &World, urn: &Urn) -> String {
    world.history(urn).split(' ').next().unwrap_or_default().to_owned()
}

fn storage_gb(world: &World) -> Value {
    world.status(&Urn::global(Kind::Tenant, "t1"))["usage"]["storageGB"]["used"].clone()
}

/// A running instance with `boot` and `data`, 1 GB each, at version 3.
fn running() -> World {
    let mut world = World::with_running_instance();
    world.created(&volume("data"), volume_spec(1));
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    world.report("h1");
    world
}

fn off(world: &mut World) {
    world.stop(&instance("vm")).unwrap();
    world.report("h1");
}

#[test]
fn instance_snapshot_covers_all_volumes() {
    let mut world = running();
    assert_eq!(storage_gb(&world), 2);
    world.created(&snapshot("s"), json!({ "instanceRef": "instances/vm" }));
    assert_eq!(state(&world, &snapshot("s")), "creating");
    assert_eq!(world.explanation(&snapshot("s")).unwrap().reason, "BeingTaken");
    assert_eq!(storage_gb(&world), 4, "it may come to take as much as its volumes");
    let desired = |world: &World, name| match world.state.desired(world.get(&volume(name))) {
        Some(DesiredObject::Volume(volume)) => volume,
        other => panic!("{other:?}"),
    };
    let both = [desired(&world, "boot"), desired(&world, "data")];
    assert_eq!(both[0].snapshots, both[1].snapshots);
    assert_eq!(both[0].snapshots[0].volumes, [both[0].uid, both[1].uid]);
    world.report("h1");
    let status = world.status(&snapshot("s"));
    assert_eq!((&status["state"], &status["sizeGB"]), (&json!("active"), &json!(2)), "{status}");
    assert!(status["takenAt"].is_string() && status["volumes"].as_array().unwrap().len() == 2, "{status}");
    assert!(desired(&world, "boot").snapshots[0].taken, "its host does not take it again");
    assert_eq!(world.explanation(&snapshot("s")), None);

    // The snapshot keeps its volumes from being deleted, but not the instance.
    world.deleted(&instance("vm"));
    world.report("h1");
    refused(world.delete(&volume("data")), RefusalClass::Conflict, "is used by");
    world.deleted(&snapshot("s"));
    assert_eq!(state(&world, &snapshot("s")), "deleting");
    world.report("h1");
    assert!(world.is_gone(&snapshot("s")));
    assert_eq!(storage_gb(&world), 2);
    world.deleted(&volume("data"));
    world.report("h1");
    assert!(world.is_gone(&volume("data")));
}

#[test]
fn invalid_snapshot_request_is_refused() {
    let mut world = World::at(2).with_active_instance();
    refused(world.put(&snapshot("s"), of_volume("boot")), RefusalClass::Conflict, "cluster version 3");
    let mut world = running();
    for spec in [json!({}), json!({ "blockStorageRef": "boot", "instanceRef": "vm" })] {
        assert_eq!(refused(world.put(&snapshot("s"), spec), RefusalClass::Invalid, ""), "/spec");
    }
    world.created(&volume("new"), volume_spec(1));
    refused(world.put(&snapshot("s"), of_volume("new")), RefusalClass::Conflict, "no data of its own yet");
    world.updated(&instance("vm"), instance_spec("boot"));
    refused(world.put(&snapshot("s"), of_volume("data")), RefusalClass::Conflict, "has not released");
    for number in 0..32 {
        world.created(&snapshot(&format!("s{number}")), of_volume("boot"));
    }
    refused(world.put(&snapshot("s"), of_volume("boot")), RefusalClass::Conflict, "delete one");
}

#[test]
fn restore_requires_a_stopped_instance() {
    let mut world = running();
    world.created(&snapshot("s"), json!({ "instanceRef": "instances/vm" }));
    refused(world.revert(&snapshot("s")), RefusalClass::Conflict, "is creating");
    world.report("h1");
    refused(world.revert(&snapshot("s")), RefusalClass::Conflict, "stop it first");
    off(&mut world);
    world.revert(&snapshot("s")).unwrap();
    assert_eq!(state(&world, &snapshot("s")), "updating");
    refused(world.put(&snapshot("t"), of_volume("boot")), RefusalClass::Conflict, "is being restored");
    refused(world.revert(&snapshot("s")), RefusalClass::Conflict, "is updating");
    // A report of a different restore is ignored.
    let before = world.get(&volume("boot")).clone();
    let Some(DesiredObject::Volume(desired)) = world.state.desired(&before) else { panic!("it is placed") };
    assert!(desired.restore.is_some());
    let stale = |mut report: ObjectReport| {
        if let ObjectReport::Volume(volume) = &mut report {
            volume.snapshots.as_mut().unwrap().restored = Some(Uuid::nil());
        }
        report
    };
    world.send_report("h1", vec![stale(converged_report(DesiredObject::Volume(desired)))]);
    assert_eq!(state(&world, &snapshot("s")), "updating");
    world.report("h1");
    assert_eq!(state(&world, &snapshot("s")), "active");
    world.start(&instance("vm")).unwrap();
}

#[test]
fn clone_is_placed_with_its_snapshot() {
    let mut world = running();
    world.created(&snapshot("s"), json!({ "instanceRef": "instances/vm" }));
    let copy = |world: &mut World, text: &str, size_gb| {
        let mut put = world.put_command(&volume("copy"), volume_spec(size_gb));
        put.extensions.insert(COPIED_FROM.to_owned(), text.to_owned());
        world.apply(Command::Put(Box::new(put)))
    };
    refused(copy(&mut world, "s/data", 1), RefusalClass::Conflict, "is still being created");
    world.report("h1");
    refused(copy(&mut world, "none", 1), RefusalClass::Invalid, "does not exist");
    refused(copy(&mut world, "s", 1), RefusalClass::Invalid, "s/boot, s/data");
    copy(&mut world, "s/data", 3).unwrap();
    let object = world.get(&volume("copy")).clone();
    assert_eq!(object.placement().map(|placement| &*placement.host), Some("h1"));
    let Some(DesiredObject::Volume(desired)) = world.state.desired(&object) else { panic!("it is placed") };
    assert_eq!(desired.copied_from.unwrap().volume, world.get(&volume("data")).uid);
    refused(world.delete(&snapshot("s")), RefusalClass::Conflict, "is being copied");
    refused(copy(&mut world, "s/boot", 3), RefusalClass::Invalid, "cannot be changed");
    world.report("h1");
    world.deleted(&snapshot("s"));
    world.report("h1");
    assert!(world.is_gone(&snapshot("s")));
    copy(&mut world, "s/data", 4).unwrap();
}

#[test]
fn failed_or_lost_snapshot_is_explained() {
    let mut world = running();
    world.created(&snapshot("s"), of_volume("boot"));
    let report_with = |world: &mut World, change: &dyn Fn(&mut SnapshotsReport)| {
        let desired = world.state.desired(world.get(&volume("boot"))).unwrap();
        let mut report = converged_report(desired);
        if let ObjectReport::Volume(volume) = &mut report {
            change(volume.snapshots.as_mut().unwrap());
        }
        world.send_report("h1", vec![report]);
    };
    report_with(&mut world, &|report| {
        report.taken.clear();
        report.failure = failure("PoolFull");
    });
    assert_eq!(state(&world, &snapshot("s")), "creating");
    assert_eq!(world.explanation(&snapshot("s")).unwrap().reason, "PoolFull");
    assert_eq!(world.explanation(&volume("boot")), None, "the volume is well");
    report_with(&mut world, &|_| {});
    assert_eq!((state(&world, &snapshot("s")).as_str(), world.explanation(&snapshot("s"))), ("active", None));
    report_with(&mut world, &|report| report.taken.clear());
    assert_eq!(world.explanation(&snapshot("s")).unwrap().reason, "SnapshotLost");
}
