//! Restoring a snapshot after its instance or its volumes have changed.

use rempart_api::action::InstanceAction;
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::core::refusal::RefusalClass;
use crate::fixture::*;

fn snapshot() -> Urn {
    in_workspace(Kind::Snapshot, "s")
}

/// The stopped instance `vm` with the volumes `boot` and `data`, a snapshot that was taken at `version`, and the unused volume `new`.
fn with_snapshot(version: u32, spec: Value) -> World {
    let mut world = World::at(version).with_active_instance();
    world.created(&volume("data"), volume_spec(1));
    world.created(&volume("new"), volume_spec(1));
    attach(&mut world, "vm", "boot", &["data"]);
    world.created(&snapshot(), spec);
    world.report("h1");
    world.report("h1");
    world
}

fn attach(world: &mut World, name: &str, boot: &str, data: &[&str]) {
    world.put(&instance(name), instance_with(boot, data_volumes(data))).unwrap();
    world.report("h1");
}

#[test]
fn restore_refuses_changed_attachments() {
    for version in [3, 4] {
        let mut world = with_snapshot(version, json!({ "instanceRef": "instances/vm" }));
        world.upgrade(4);
        let refuses =
            |world: &mut World, message| refused(world.revert(&snapshot()), RefusalClass::Conflict, message);
        attach(&mut world, "vm", "new", &["data"]);
        refuses(&mut world, "now boots from");
        attach(&mut world, "vm", "data", &["boot"]);
        refuses(&mut world, "now boots from");
        attach(&mut world, "vm", "boot", &[]);
        refuses(&mut world, "is no longer attached");
        attach(&mut world, "other", "new", &["data"]);
        refuses(&mut world, "would lose its data");
        world.deleted(&instance("other"));
        world.report("h1");
        // A volume that was added since is no obstacle.
        attach(&mut world, "vm", "boot", &["new", "data"]);
        world.revert(&snapshot()).unwrap();
    }
}

#[test]
fn restore_of_deleted_instance_refuses_reattached_volumes() {
    let mut world = with_snapshot(4, json!({ "instanceRef": "instances/vm" }));
    world.deleted(&instance("vm"));
    world.report("h1");
    world.revert(&snapshot()).unwrap();
    world.report("h1");
    attach(&mut world, "vm", "new", &["data"]);
    refused(world.revert(&snapshot()), RefusalClass::Conflict, "would lose its data");
    attach(&mut world, "vm", "boot", &["data"]);
    world.revert(&snapshot()).unwrap();
}

#[test]
fn version_3_restores_without_attachment_checks() {
    let mut world = with_snapshot(3, json!({ "instanceRef": "instances/vm" }));
    attach(&mut world, "vm", "new", &["data"]);
    world.revert(&snapshot()).unwrap();
}

#[test]
fn a_restored_boot_volume_gets_its_instance_id_back() {
    for (spec, is_boot) in [
        (json!({ "instanceRef": "instances/vm" }), true),
        (json!({ "blockStorageRef": "block-storages/boot" }), true),
        (json!({ "blockStorageRef": "block-storages/data" }), false),
    ] {
        let (mut world, vm) = (with_snapshot(4, spec), instance("vm"));
        let id = |world: &World| world.detail(&vm).instance_id(world.get(&vm).uid);
        let before = id(&world);
        world.instance_action(&vm, InstanceAction::Reinitialize).unwrap();
        world.report("h1");
        world.revert(&snapshot()).unwrap();
        assert_eq!(id(&world) == before, is_boot);
        world.report("h1");
        assert_eq!(world.status(&vm)["state"], "active");
    }
}
