use rempart_api::Kind;
use rempart_api::migration::MigrationPhase;
use rempart_api::storage::ENCRYPTION;
use serde_json::{Value, json};

use crate::core::command::{Command, ObjectReport};
use crate::core::object::Failure;
use crate::desired::DesiredObject;
use crate::fixture::*;

fn stopped(version: u32) -> World {
    let mut world = World::for_workflows_at(version);
    world.join("h1", "a", migrating_host());
    let vm = world.launched("vm", json!({}));
    world.stop(&vm).unwrap();
    world.converge();
    world
}

fn set(world: &mut World, name: &str, value: &str) -> String {
    let spec = world.state.get(&volume(name)).map_or(volume_spec(1), |old| old.spec.to_json());
    let mut put = world.put_command(&volume(name), spec);
    put.extensions.insert(ENCRYPTION.to_owned(), value.to_owned());
    format!("{:?}", world.apply(Command::Put(put.into())).err())
}

fn status(world: &World) -> Value {
    let status = world.status(&volume("vm-boot"));
    json!([status["state"], status["encrypted"], status["encrypting"]])
}

fn has_image(world: &World) -> bool {
    let Some(DesiredObject::Volume(boot)) = world.state.desired(world.get(&volume("vm-boot"))) else {
        panic!()
    };
    boot.content.is_some()
}

#[test]
fn volume_is_encrypted_once_nothing_else_has_its_plain_data() {
    assert!(set(&mut stopped(6), "vm-boot", "luks").contains("not known here"));
    let mut world = stopped(7);
    assert!(set(&mut world, "vm-boot", "on").contains("luks or none"));
    world.start(&instance("vm")).unwrap();
    world.converge();
    assert!(set(&mut world, "vm-boot", "luks").contains("stop that instance"));
    world.stop(&instance("vm")).unwrap();
    let snapshot = in_workspace(Kind::Snapshot, "s");
    world.created(&snapshot, json!({ "blockStorageRef": "block-storages/vm-boot" }));
    world.converge();
    assert!(set(&mut world, "vm-boot", "luks").contains("delete its snapshots"));
    world.delete(&snapshot).unwrap();
    world.converge();

    assert_eq!(set(&mut world, "vm-boot", "luks"), "None");
    assert_eq!((status(&world), has_image(&world)), (json!(["updating", null, true]), true));
    // SECA's clients drop extensions that they do not know.
    let spec = world.get(&volume("vm-boot")).spec.to_json();
    world.updated(&volume("vm-boot"), spec);
    assert_eq!(status(&world), json!(["updating", null, true]));
    world.converge();
    assert_eq!((status(&world), has_image(&world)), (json!(["active", true, null]), false));
    assert!(set(&mut world, "vm-boot", "none").contains("permanent"));
    assert_eq!(set(&mut world, "new", "luks"), "None");
    assert_eq!(world.status(&volume("new"))["encrypted"], true);
}

#[test]
fn host_decides_whether_a_cancellation_came_in_time() {
    let mut world = stopped(7);
    for value in ["luks", "none"] {
        assert_eq!(set(&mut world, "vm-boot", value), "None");
    }
    world.converge();
    assert_eq!((status(&world), has_image(&world)), (json!(["active", null, null]), true));

    for value in ["luks", "none"] {
        assert_eq!(set(&mut world, "vm-boot", value), "None");
    }
    let mut reports = world.converged_reports("h1");
    for report in &mut reports {
        if let ObjectReport::Volume(report) = report {
            let reason = "VolumeEncrypted".to_owned();
            report.failure = Some(Failure { reason, message: "m".into(), detail: String::new() });
        }
    }
    world.send_report("h1", reports);
    world.converge();
    assert_eq!((status(&world), has_image(&world)), (json!(["active", true, null]), false));
}

#[test]
fn unused_volume_gives_no_plain_image_while_its_encryption_is_pending() {
    let mut world = stopped(7);
    let mut spec = world.get(&volume("vm-boot")).spec.to_json();
    spec["sizeGB"] = json!(20);
    world.created(&volume("unused"), spec);
    assert_eq!(set(&mut world, "unused", "luks"), "None");
    let image = rempart_api::Urn::in_tenant(Kind::Image, "t1", "copy");
    let spec = json!({ "blockStorageRef": volume("unused"), "cpuArchitecture": "amd64" });
    let refusal = format!("{:?}", world.put(&image, spec.clone()));
    assert!(refusal.contains("would be in clear text"), "{refusal}");
    assert_eq!(set(&mut world, "unused", "none"), "None");
    world.created(&image, spec);
}

#[test]
fn migration_rules_out_an_encryption() {
    let mut world = stopped(7);
    world.join("h2", "a", migrating_host());
    world.migrate("m", &instance("vm"), json!({})).unwrap();
    world.advance_to(MigrationPhase::Transferring);
    let refusal = set(&mut world, "vm-boot", "luks");
    assert!(refusal.contains("being moved to another host"), "{refusal}");
}
