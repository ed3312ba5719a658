use rempart_api::storage::{BlobFormat, BlobSpec, DECRYPT, ENCRYPTION, REQUIRE_ENCRYPTION};
use rempart_api::{Kind, Urn};
use serde_json::json;

use crate::Outcome;
use crate::core::command::{CaptureCommand, Command, FillCommand, ObjectReport};
use crate::core::object::EncryptedUpload;
use crate::core::transition::{Step, current_step};
use crate::core::version::ClusterVersion;
use crate::desired::DesiredObject;
use crate::fixture::*;

fn put_sku(world: &mut World, encryption: &str) -> Outcome {
    let urn = Urn::in_tenant(Kind::StorageSku, "public", "rd100");
    let mut command =
        world.put_command(&urn, json!({"iops": 100, "minVolumeSize": 1, "type": "local-ephemeral"}));
    command.extensions.insert(ENCRYPTION.to_owned(), encryption.to_owned());
    world.apply(Command::Put(command.into()))
}

fn is_encrypted(world: &World, name: &str) -> bool {
    let in_status = world.status(&volume(name))["encrypted"] == true;
    if let Some(DesiredObject::Volume(volume)) = world.state.desired(world.get(&volume(name))) {
        assert_eq!(volume.encrypted, in_status, "the desired state matches the view");
    }
    in_status
}

#[test]
fn volume_keeps_its_initial_encryption() {
    let mut world = World::at(1).with_active_instance();
    put_sku(&mut world, "luks").unwrap();
    world.created(&volume("early"), volume_spec(1));
    assert!(!is_encrypted(&world, "early"), "controllers are about that would not know");
    world.upgrade(3);
    assert!(format!("{:?}", put_sku(&mut world, "LUKS")).contains("luks"));
    world.created(&volume("data"), volume_spec(1));
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    assert!(is_encrypted(&world, "data") && !is_encrypted(&world, "boot"));
    put_sku(&mut world, "none").unwrap();
    world.updated(&volume("data"), volume_spec(2));
    assert!(is_encrypted(&world, "data"));
    world.created(&volume("late"), volume_spec(1));
    assert!(!is_encrypted(&world, "late"));
}

#[test]
fn a_copy_keeps_the_encryption_of_its_source_unless_the_request_waives_it() {
    for mode in ["luks", "customer-key"] {
        let mut world = World::with_active_instance();
        put_sku(&mut world, mode).unwrap();
        world.created(&volume("data"), volume_spec(1));
        world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
        world.report("h1");
        if mode == "customer-key" {
            let key = crate::CustomerKey { recipient: "a".into(), secret: "s".into() };
            let unlock =
                crate::UnlockCommand { urn: volume("data"), uid: world.get(&volume("data")).uid, key };
            world.apply(Command::Unlock(Box::new(unlock))).unwrap();
        }
        world
            .created(&in_workspace(Kind::Snapshot, "s"), json!({ "blockStorageRef": "block-storages/data" }));
        world.report("h1");
        put_sku(&mut world, "none").unwrap();
        for (name, decrypt) in [("kept", "off"), ("plain", "on")] {
            let mut put = world.put_command(&volume(name), volume_spec(1));
            put.extensions.insert(rempart_api::snapshot::COPIED_FROM.to_owned(), "s".to_owned());
            put.extensions.insert(DECRYPT.to_owned(), decrypt.to_owned());
            world.apply(Command::Put(put.into())).unwrap();
        }
        assert!(is_encrypted(&world, "kept") && !is_encrypted(&world, "plain"));
        assert_eq!(world.status(&volume("kept"))["customerKey"] == true, mode == "customer-key");
    }
}

fn require(world: &mut World, tenant: &str, value: &str) -> Outcome {
    let mut put = world.put_command(&Urn::global(Kind::Tenant, tenant), json!({ "owners": ["alice"] }));
    put.extensions.insert(REQUIRE_ENCRYPTION.to_owned(), value.to_owned());
    world.apply(Command::Put(put.into()))
}

#[test]
fn a_requirement_encrypts_each_new_volume_of_its_tenant_or_of_all() {
    let own = volume("x").tenant().to_owned();
    assert!(require(&mut World::at(6).with_active_instance(), &own, "on").is_err());
    for (tenant, applies) in [(own.as_str(), true), ("public", true), ("neighbour", false)] {
        let mut world = World::with_active_instance();
        assert!(format!("{:?}", require(&mut world, tenant, "true")).contains("on or off"));
        require(&mut world, tenant, "on").unwrap();
        world.created(&volume("data"), volume_spec(1));
        world
            .created(&in_workspace(Kind::Snapshot, "s"), json!({ "blockStorageRef": "block-storages/boot" }));
        world.report("h1");
        let mut put = world.put_command(&volume("copy"), volume_spec(100));
        put.extensions.insert(rempart_api::snapshot::COPIED_FROM.to_owned(), "s".to_owned());
        put.extensions.insert(DECRYPT.to_owned(), "on".to_owned());
        world.apply(Command::Put(put.into())).unwrap();
        require(&mut world, tenant, "off").unwrap();
        world.created(&volume("late"), volume_spec(1));
        let found = ["boot", "data", "copy", "late"].map(|name| is_encrypted(&world, name));
        assert_eq!(found, [false, applies, applies, false], "{tenant}");
    }
}

#[test]
fn a_rebuild_keeps_the_encryption_that_the_sku_no_longer_has() {
    let mut world = World::for_workflows();
    put_sku(&mut world, "luks").unwrap();
    let web = world.launched("web", json!({}));
    put_sku(&mut world, "none").unwrap();
    world.workflow(&web, "rebuild", json!({})).unwrap();
    assert!(is_encrypted(&world, "web-boot") && is_encrypted(&world, "web-boot-2"));
}

fn image(name: &str) -> Urn {
    Urn::in_tenant(Kind::Image, "t1", name)
}

fn blob(digit: &str, format: BlobFormat, size_bytes: u64) -> BlobSpec {
    BlobSpec { sha256: digit.repeat(64), format, size_bytes, virtual_size_bytes: size_bytes }
}

fn put_image(world: &mut World, name: &str, from: &str) -> String {
    let spec = json!({"blockStorageRef": format!("workspaces/w1/block-storages/{from}"), "cpuArchitecture": "amd64"});
    format!("{:?}", world.put(&image(name), spec).err())
}

fn container(key_id: uuid::Uuid) -> Option<Box<EncryptedUpload>> {
    Some(Box::new(EncryptedUpload {
        key_id,
        workspace_key: None,
        plaintext: blob("b", BlobFormat::Qcow2, 1 << 30),
    }))
}

#[test]
fn an_image_of_an_encrypted_volume_is_encrypted_and_so_are_its_volumes() {
    let mut world = World::with_active_instance();
    put_sku(&mut world, "luks").unwrap();
    world.created(&volume("data"), volume_spec(1));
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    world.report("h1");
    assert_eq!(put_image(&mut world, "golden", "data"), "None");
    let [from, to] = [volume("data"), image("golden")].map(|urn| world.state.get(&urn).unwrap().uid);
    // The container is larger than the disk in it.
    let content = blob("a", BlobFormat::Raw, 3 << 30);
    let capture = |encrypted| {
        let (host, content) = ("h1".to_owned(), content.clone());
        Command::Capture(CaptureCommand { host, volume: from, epoch: 1, image: to, content, encrypted })
    };
    world.apply(capture(None)).unwrap_err();
    world.done(capture(container(to)));
    let status = world.status(&image("golden"));
    assert_eq!((&status["encrypted"], &status["sizeMB"]), (&json!(true), &json!(1024)));

    put_sku(&mut world, "none").unwrap();
    let mut spec = volume_spec(1);
    spec["sourceImageRef"] = json!("images/golden");
    world.created(&volume("copy"), spec);
    assert!(is_encrypted(&world, "copy"));
    assert_eq!(put_image(&mut world, "second", "copy"), "None");
    assert_eq!(world.status(&image("second"))["encrypted"], true);
}

#[test]
fn an_upload_becomes_an_image_only_if_that_reveals_no_other_key() {
    let mut world = World::with_active_instance();
    for (name, mode, has_own_key, expected) in [
        ("a", "luks", true, "None"),
        ("b", "luks", false, "to a new volume"),
        ("c", "customer-key", true, "None"),
    ] {
        put_sku(&mut world, mode).unwrap();
        world.created(&volume(name), volume_spec(1));
        let uid = world.state.get(&volume(name)).unwrap().uid;
        let key_id = if has_own_key { EncryptedUpload::key_id_for(uid, ClusterVersion::NEWEST) } else { uid };
        let fill = FillCommand {
            urn: volume(name),
            content: blob("a", BlobFormat::Raw, 1 << 20),
            encrypted: container(key_id),
        };
        world.apply(Command::Fill(fill)).unwrap();
        let outcome = put_image(&mut world, name, name);
        assert!(outcome.contains(expected), "{outcome}");
    }
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["c"])));
    let key = crate::CustomerKey { recipient: "a".into(), secret: "s".into() };
    let unlock = crate::UnlockCommand { urn: volume("c"), uid: world.get(&volume("c")).uid, key };
    world.apply(Command::Unlock(Box::new(unlock))).unwrap();
    world.report("h1");
    assert!(put_image(&mut world, "used", "c").contains("only you hold"));
}

#[test]
fn instance_is_not_failed_while_unlocked_volume_provisions() {
    let mut world = World::with_active_instance();
    world.created(&volume("data"), volume_spec(1));
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    for (reason, state, steps) in [
        ("VolumeLocked", "error", [Step::AwaitingKey; 2]),
        ("AtWorkAgain", "updating", [Step::PreparingVolumes, Step::MaterialisingVolume]),
    ] {
        world.clock += 7_200_000;
        let now = world.clock;
        let mut reports = world.converged_reports("h1");
        for report in &mut reports {
            match report {
                ObjectReport::Instance(one) => (one.present, one.failure) = (false, failure(reason)),
                ObjectReport::Volume(one) => (one.present, one.failure) = (false, failure(reason)),
            }
        }
        world.send_report("h1", reports);
        let status = world.status(&instance("vm"));
        assert!(status["state"] == state && !status.to_string().contains("AtWorkAgain"), "{status}");
        for (urn, step) in [instance("vm"), volume("data")].iter().zip(steps) {
            let current = current_step(&world.state, world.get(urn)).unwrap();
            assert_eq!(current.step, step, "{urn}");
            assert!(current.since.unix_ms() >= now, "{urn}: the time of the step before counts");
        }
    }
    world.report("h1");
    assert_eq!(world.status(&instance("vm"))["state"], "active");
}

#[test]
fn volume_of_a_pending_instance_is_unlocked_later() {
    let mut world = World::for_migrations();
    put_sku(&mut world, "customer-key").unwrap();
    world.created(&volume("new"), volume_spec(1));
    world.created(&instance("new"), instance_with("new", json!({"zone": "b"})));
    let unlock = crate::UnlockCommand {
        urn: volume("new"),
        uid: world.get(&volume("new")).uid,
        key: Default::default(),
    };
    refused(world.apply(Command::Unlock(Box::new(unlock))), crate::RefusalClass::Conflict, "still pending");
}

#[test]
fn first_customer_key_is_permanent_and_delete_needs_none() {
    use crate::{CustomerKey, RefusalClass, UnlockCommand};
    let unlock = |world: &mut World, name: &str, recipient: &str| {
        let key = CustomerKey { recipient: recipient.into(), secret: "s".into() };
        world.apply(Command::Unlock(Box::new(UnlockCommand {
            urn: volume(name),
            uid: world.get(&volume(name)).uid,
            key,
        })))
    };
    let mut world = World::with_active_instance();
    put_sku(&mut world, "customer-key").unwrap();
    world.created(&volume("data"), volume_spec(1));
    refused(unlock(&mut world, "boot", "a"), RefusalClass::Conflict, "does not need to be unlocked");
    refused(unlock(&mut world, "data", "a"), RefusalClass::Conflict, "attach it");
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    world.report("h1");
    let (snapshot, spec) =
        (in_workspace(Kind::Snapshot, "s"), json!({ "blockStorageRef": "block-storages/data" }));
    refused(world.put(&snapshot, spec.clone()), RefusalClass::Conflict, "unlock it first");
    unlock(&mut world, "data", "a").unwrap();
    refused(unlock(&mut world, "data", "b"), RefusalClass::Invalid, "first unlocked with");
    unlock(&mut world, "data", "a").unwrap();

    world.created(&snapshot, spec);
    world.updated(&instance("vm"), instance_spec("boot"));
    world.report("h1");
    world.deleted(&snapshot);
    world.deleted(&volume("data"));
    assert!(world.is_gone(&snapshot), "its host is not waited for");
    world.report("h1");
    assert!(world.is_gone(&volume("data")));
}
