use rempart_api::cd::CD;
use rempart_api::fleet::HostReport;
use rempart_api::storage::BootMode;
use rempart_api::{ErrorCode, Kind, Urn};
use serde_json::json;

use crate::core::answer::Outcome;
use crate::fixture::*;
use crate::{BackupEvent, RefusalClass};

/// Returns a running instance with the image `installer`, of 3 GB, in its drive.
fn installing() -> (World, Urn, Urn) {
    let (mut world, vm) = (World::for_workflows(), instance("vm"));
    world.join("h1", "a", migrating_host());
    let image = world.add_iso("t1", "installer", 3);
    world.workflow(&vm, "launch", json!({"image": "installer", "sizeGB": 2})).unwrap();
    world.converge();
    (world, vm, image)
}

fn set_cd(world: &mut World, vm: &Urn, value: &str) -> Outcome {
    world.edit(vm, |put| _ = put.extensions.insert(CD.into(), value.into()))
}

/// Returns the name and the size in GB of an instance's CD.
fn drive<'a>(world: &'a World, vm: &Urn) -> (&'a str, Option<u64>) {
    (&world.get(vm).extensions[CD], world.get(vm).cd(CD).map(|cd| cd.blob.size_bytes >> 30))
}

#[test]
fn launch_and_rebuild_install_onto_a_blank_volume() {
    let (mut world, vm, _) = installing();
    assert_eq!(drive(&world, &vm), ("installer", Some(3)));
    assert_eq!(world.detail(&vm).hardware.as_ref().unwrap().firmware, BootMode::Bios);
    world.add_iso("public", "shared", 4);
    for (image, is_same) in [("installer", true), ("shared", false)] {
        assert_eq!(world.plan(&vm, "launch", json!({"image": image, "reuse": true})).is_ok(), is_same);
    }
    world.workflow(&vm, "rebuild", json!({"image": "shared"})).unwrap();
    world.workflow(&instance("other"), "launch", json!({"image": "shared"})).unwrap();
    assert_eq!(drive(&world, &vm), ("public/shared", Some(4)));
    for (name, size_gb) in [("vm-boot", 2), ("vm-boot-2", 2), ("other-boot", 20)] {
        let spec = world.get(&volume(name)).spec.to_json();
        assert!(spec["sizeGB"] == size_gb && spec["sourceImageRef"].is_null(), "{spec}");
    }
}

#[test]
fn deleted_image_stays_in_its_drive_and_blocks_no_restore() {
    let (mut world, vm, image) = installing();
    let backup = in_workspace(Kind::Backup, "b");
    world.created(&backup, json!({"instanceRef": "vm"}));
    world.converge();
    world.back_up(&backup, BackupEvent::Stored(1));
    world.workflow(&instance("with"), "restore", json!({"backup": "b"})).unwrap();
    world.deleted(&image);
    world.edit(&vm, |put| _ = put.labels.insert("a".into(), "b".into())).unwrap();
    world.workflow(&instance("without"), "restore", json!({"backup": "b"})).unwrap();
    let drives = ["vm", "with", "without"].map(|name| drive(&world, &instance(name)));
    assert_eq!(drives, [("installer", Some(3)), ("installer", Some(3)), ("", None)]);

    world.add_iso("t1", "installer", 5);
    world.workflow(&vm, "rebuild", json!({})).unwrap();
    assert_eq!(drive(&world, &vm), ("installer", Some(5)), "a rebuild takes the image's present file");
    world.workflow(&vm, "eject-cd", json!({})).unwrap();
    assert_eq!(drive(&world, &vm), ("", None));
    assert!(world.plan(&vm, "eject-cd", json!({})).unwrap().batch.is_none());
}

#[test]
fn refusal_of_an_image_names_the_cause() {
    let (mut world, vm, _) = installing();
    world.add_iso("t1", "huge", 33);
    for (value, cause) in [
        ("t2/installer", "must be NAME"),
        ("a b", "must be NAME"),
        ("public/installer", "does not exist"),
        ("huge", "32 GB"),
    ] {
        let refusal = set_cd(&mut world, &vm, value).unwrap_err();
        assert!(refusal.detail.contains(cause), "{value}: {}", refusal.detail);
    }
    let refusal = world.plan(&vm, "attach-cd", json!({"image": "debian-12"})).unwrap_err();
    assert!(refusal.detail.contains("is a disk image"), "{}", refusal.detail);
    world.actor = "stranger".into();
    for value in ["huge", "missing"] {
        refused(set_cd(&mut world, &vm, value), RefusalClass::Forbidden, "permission to read");
    }
}

#[test]
fn older_agents_and_cluster_versions_get_no_cd() {
    let (mut world, vm, _) = installing();
    let old = || HostReport { agent_version: "0.4.0".into(), ..migrating_host() };
    world.join("h2", "a", old());
    let refusal = world.migrate("m", &vm, json!({})).unwrap_err();
    assert!(refusal.detail.contains("CD drives"), "{}", refusal.detail);
    world.join("h1", "a", old());
    set_cd(&mut world, &vm, "").unwrap();
    assert_eq!(set_cd(&mut world, &vm, "installer").unwrap_err().code, Some(ErrorCode::AgentTooOld));

    let mut world = World::for_workflows_at(5);
    world.add_iso("t1", "installer", 3);
    world.launched("vm", json!({}));
    assert_eq!(set_cd(&mut world, &vm, "installer").unwrap_err().code, Some(ErrorCode::UnknownExtension));
}
