//! Volumes, their content, images, and the hardware they become.

use rempart_api::fleet::Acceleration;
use rempart_api::storage::{BlobFormat, BlobSpec, BootMode};
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::*;
use crate::core::object::Detail;
use crate::core::refusal::RefusalClass;
use crate::core::state::State;
use crate::desired::DesiredObject;
use crate::fixture::*;

fn image(name: &str) -> Urn {
    Urn::in_tenant(Kind::Image, "t1", name)
}

fn image_of(volume: &str, more: Value) -> Value {
    let source = format!("workspaces/w1/block-storages/{volume}");
    let mut spec = json!({"blockStorageRef": source, "cpuArchitecture": "amd64"});
    for (field, value) in more.as_object().unwrap() {
        spec[field] = value.clone();
    }
    spec
}

fn blob(gigabytes: u64) -> BlobSpec {
    BlobSpec {
        sha256: "ab".repeat(32),
        format: BlobFormat::Qcow2,
        size_bytes: 5 << 20,
        virtual_size_bytes: gigabytes << 30,
    }
}

fn fill(world: &mut World, name: &str, content: BlobSpec) -> Outcome {
    world.apply(Command::Fill(FillCommand { urn: volume(name), content, encrypted: None }))
}

fn with_image(mut spec: Value, image: &str) -> Value {
    spec["sourceImageRef"] = json!(image);
    spec
}

fn content(world: &World, urn: &Urn) -> Option<BlobSpec> {
    match &world.get(urn).detail {
        Detail::Volume(volume) => volume.content.as_deref().cloned(),
        Detail::Image(image) => image.content.as_deref().cloned(),
        other => panic!("{urn} has no content: {other:?}"),
    }
}

fn slots(world: &World) -> Vec<(String, u32, String)> {
    let hardware = world.detail(&instance("vm")).hardware.as_ref().unwrap();
    let name = |uid| world.state.by_uid(uid).unwrap().urn.name().to_owned();
    hardware.disks.iter().map(|disk| (name(disk.volume), disk.slot, disk.serial())).collect()
}

#[test]
fn a_blank_volume_is_filled_once() {
    let mut world = World::new();
    world.created(&volume("upload"), volume_spec(2));
    assert_eq!(fill(&mut world, "upload", blob(2)), Ok(Answer::Accepted));
    assert_eq!(world.history(&volume("upload")), "active updating active creating pending");
    assert_eq!(world.version(&volume("upload")), 2);
    assert_eq!(fill(&mut world, "upload", blob(2)), Ok(Answer::Accepted), "the same again");
    assert_eq!(world.version(&volume("upload")), 2);
    refused(fill(&mut world, "upload", blob(1)), RefusalClass::Conflict, "only a new, blank volume");
    refused(fill(&mut world, "none", blob(1)), RefusalClass::NotFound, "does not exist");
}

#[test]
fn fill_validates_content_and_size() {
    let mut world = World::new();
    world.created(&volume("upload"), volume_spec(1));
    let check = |world: &mut World, content: BlobSpec, pointer: &str| {
        assert_eq!(refused(fill(world, "upload", content), RefusalClass::Invalid, "must"), pointer);
    };
    check(&mut world, BlobSpec { sha256: "AB".repeat(32), ..blob(1) }, "/sha256");
    check(&mut world, BlobSpec { sha256: "../../etc/passwd".into(), ..blob(1) }, "/sha256");
    check(&mut world, BlobSpec { size_bytes: 0, ..blob(1) }, "/sizeBytes");
    check(&mut world, blob(2), "/virtualSizeBytes");
    check(&mut world, blob(0), "/virtualSizeBytes");
}

#[test]
fn fill_refuses_used_or_non_blank_volume() {
    let mut world = World::with_active_instance();
    refused(
        fill(&mut world, "boot", blob(1)),
        RefusalClass::Conflict,
        "already has content or is referenced",
    );
    world.created(&volume("upload"), volume_spec(1));
    world.created(&image("i"), image_of("upload", json!({})));
    world.created(&volume("copy"), json!({"sizeGB": 1, "skuRef": "rd100", "sourceImageRef": "i"}));
    refused(
        fill(&mut world, "copy", blob(1)),
        RefusalClass::Conflict,
        "already has content or is referenced",
    );
    world.deleted(&instance("vm"));
    world.deleted(&volume("boot"));
    refused(fill(&mut world, "boot", blob(1)), RefusalClass::Conflict, "is being deleted");
    let fill = Command::Fill(FillCommand { urn: workspace("w1"), content: blob(1), encrypted: None });
    refused(world.apply(fill), RefusalClass::Conflict, "is not a volume");
}

#[test]
fn content_is_copied_between_volumes_and_images() {
    let mut world = World::new();
    world.created(&volume("upload"), volume_spec(3));
    fill(&mut world, "upload", blob(2)).unwrap();
    world.created(&image("debian"), image_of("upload", json!({"boot": "BIOS"})));
    assert_eq!(content(&world, &image("debian")), Some(blob(2)));
    assert_eq!(world.status(&image("debian"))["sizeMB"], 2048);
    world.deleted(&volume("upload"));

    let copy =
        |size_gb: u32| json!({"sizeGB": size_gb, "skuRef": "rd100", "sourceImageRef": "images/debian"});
    let small = world.put(&volume("boot"), copy(1));
    assert_eq!(refused(small, RefusalClass::Invalid, "requires at least 2 GB"), "/spec/sizeGB");
    world.created(&volume("boot"), copy(2));
    assert_eq!(content(&world, &volume("boot")), Some(blob(2)));
    world.deleted(&image("debian"));
    world.updated(&volume("boot"), copy(4));
    assert_eq!(content(&world, &volume("boot")), Some(blob(2)), "its own copy");
    world.created(&instance("vm"), instance_spec("boot"));
    assert_eq!(world.detail(&instance("vm")).hardware.as_ref().unwrap().firmware, BootMode::Bios);
    let blanked = world.put(&volume("boot"), volume_spec(4));
    assert_eq!(refused(blanked, RefusalClass::Invalid, "cannot be changed"), "/spec/sourceImageRef");
}

#[test]
fn an_image_of_a_blank_volume_needs_the_volumes_size() {
    let mut world = World::new();
    world.created(&volume("blank"), volume_spec(3));
    world.created(&image("blank"), image_of("blank", json!({})));
    let small = json!({"sizeGB": 2, "skuRef": "rd100", "sourceImageRef": "blank"});
    refused(world.put(&volume("v"), small), RefusalClass::Invalid, "requires at least 3 GB");
}

#[test]
fn image_update_keeps_its_source() {
    let mut world = World::new();
    world.created(&volume("one"), volume_spec(1));
    world.created(&volume("two"), volume_spec(1));
    world.created(&image("i"), image_of("one", json!({})));
    world.updated(
        &image("i"),
        image_of("one", json!({"cpuArchitecture": "arm64", "initializer": "cloudinit-22"})),
    );
    let other = world.put(&image("i"), image_of("two", json!({})));
    assert_eq!(refused(other, RefusalClass::Invalid, "cannot be changed"), "/spec/blockStorageRef");
    world.deleted(&volume("one"));
    world.updated(&image("i"), image_of("one", json!({})));
}

#[test]
fn image_of_placed_volume_waits_for_capture() {
    let mut world = World::with_instance();
    world.created(&image("early"), image_of("boot", json!({})));
    world.report("h1");
    assert_eq!(content(&world, &image("early")), None, "of before a host had it");
    world.created(&image("late"), image_of("boot", json!({})));
    assert_eq!(world.history(&image("late")), "creating pending");
    assert_eq!(world.status(&image("late"))["conditions"][0]["reason"], "Copying");
    refused(
        world.put(&image("third"), image_of("boot", json!({}))),
        RefusalClass::Conflict,
        "being copied to",
    );
    refused(world.delete(&volume("boot")), RefusalClass::Conflict, "used by");
    refused(
        world.put(&volume("of"), with_image(volume_spec(9), "images/late")),
        RefusalClass::Conflict,
        "not ready;",
    );
    let (from, to) = (world.get(&volume("boot")).uid, world.get(&image("late")).uid);
    let desired = world.state.desired(world.get(&volume("boot")));
    assert!(
        matches!(&desired, Some(DesiredObject::Volume(volume)) if volume.capture == Some(to)),
        "{desired:?}"
    );
    // A failed copy shows in the image's condition, not the volume's.
    let failed = failure("PoolFull");
    let Some(DesiredObject::Volume(requested)) = desired else { panic!() };
    let report = VolumeReport {
        has_tpm: false,
        uid: from,
        generation: requested.generation,
        epoch: 1,
        present: true,
        failure: None,
        capture_failure: failed,
        snapshots: None,
        locked: false,
    };
    world
        .apply(Command::Report(ReportCommand {
            host: "h1".into(),
            objects: vec![ObjectReport::Volume(report)],
        }))
        .unwrap();
    assert_eq!(world.status(&image("late"))["conditions"][0]["reason"], "PoolFull");
    assert_eq!(world.status(&volume("boot"))["state"], "active");

    let capture = |host: &str, epoch, image| {
        Command::Capture(CaptureCommand {
            host: host.into(),
            volume: from,
            epoch,
            image,
            content: blob(1),
            encrypted: None,
        })
    };
    for strange in [capture("h2", 1, to), capture("h1", 2, to), capture("h1", 1, from)] {
        refused(world.apply(strange), RefusalClass::Conflict, "was not requested, or is no longer needed");
    }
    assert_eq!(world.apply(capture("h1", 1, to)), Ok(Answer::Done));
    assert_eq!(world.history(&image("late")), "active creating pending");
    assert_eq!(content(&world, &image("late")), Some(blob(1)));
    refused(
        world.apply(capture("h1", 1, to)),
        RefusalClass::Conflict,
        "was not requested, or is no longer needed",
    );
    world.created(&image("third"), image_of("boot", json!({})));
}

#[test]
fn unneeded_capture_is_cancelled() {
    let mut world = World::with_instance();
    world.report("h1");
    world.created(&image("m"), image_of("boot", json!({})));
    world.delete(&instance("vm")).unwrap();
    world.report("h1");
    world.delete(&image("m")).unwrap();
    assert!(world.state.get(&image("m")).is_none());
    let desired = world.state.desired(world.get(&volume("boot")));
    assert!(
        matches!(&desired, Some(DesiredObject::Volume(volume)) if volume.capture.is_none()),
        "{desired:?}"
    );
    world.delete(&volume("boot")).unwrap();
}

/// Clients delete all their resources in quick succession.
#[test]
fn volume_deletion_waits_for_capture() {
    let copied = |world: &mut World| {
        world.report("h1");
        world.created(&image("m"), image_of("boot", json!({})));
        world.delete(&instance("vm")).unwrap();
        world.report("h1");
        world.delete(&volume("boot")).unwrap();
        let status = world.status(&volume("boot"));
        assert_eq!(
            (&status["state"], &status["conditions"][0]["reason"]),
            (&json!("deleting"), &json!("InUse"))
        );
        refused(
            world.put(&image("n"), image_of("boot", json!({}))),
            RefusalClass::Invalid,
            "is being deleted",
        );
        // Regardless of the host's reports meanwhile.
        world.report("h1");
        let desired = world.state.desired(world.get(&volume("boot")));
        assert!(
            matches!(&desired, Some(DesiredObject::Volume(volume)) if volume.present && volume.capture.is_some()),
            "{desired:?}"
        );
    };
    let mut world = World::with_instance();
    copied(&mut world);
    let (from, to) = (world.get(&volume("boot")).uid, world.get(&image("m")).uid);
    let capture = CaptureCommand {
        host: "h1".into(),
        volume: from,
        epoch: 1,
        image: to,
        content: blob(1),
        encrypted: None,
    };
    assert_eq!(world.apply(Command::Capture(capture)), Ok(Answer::Done));
    assert_eq!(world.history(&image("m")), "active creating pending");
    world.report("h1");
    assert!(world.state.get(&volume("boot")).is_none(), "its host has removed it");

    let mut world = World::with_instance();
    copied(&mut world);
    world.delete(&image("m")).unwrap();
    world.report("h1");
    assert!(world.state.get(&volume("boot")).is_none(), "no image waits for the copy");
}

#[test]
fn updated_image_still_waits_for_capture() {
    let mut world = World::with_instance();
    world.report("h1");
    world.created(&image("m"), image_of("boot", json!({})));
    world.updated(&image("m"), image_of("boot", json!({"boot": "BIOS"})));
    assert_eq!(world.history(&image("m")), "creating pending");
    world.state.check();
}

#[test]
fn capture_refuses_a_running_guests_volume() {
    let mut world = World::with_active_instance();
    world.power(&instance("vm"), PowerAction::Start).unwrap();
    refused(
        world.put(&image("m"), image_of("boot", json!({}))),
        RefusalClass::Conflict,
        "stop the instance first",
    );
    world.report("h1");
    refused(
        world.put(&image("m"), image_of("boot", json!({}))),
        RefusalClass::Conflict,
        "stop the instance first",
    );
    world.power(&instance("vm"), PowerAction::Stop).unwrap();
    refused(
        world.put(&image("m"), image_of("boot", json!({}))),
        RefusalClass::Conflict,
        "stop the instance first",
    );
    world.report("h1");
    world.created(&image("m"), image_of("boot", json!({})));
    // Started before the copy: the host waits for the instance to stop, and the status explains that.
    world.power(&instance("vm"), PowerAction::Start).unwrap();
    let message = world.status(&image("m"))["conditions"][0]["message"].to_string();
    assert!(message.contains("will be copied once") && message.contains("is stopped"), "{message}");
}

#[test]
fn volume_resize_is_host_work() {
    let mut world = World::with_active_instance();
    world.updated(&volume("boot"), volume_spec(5));
    let desired = world.state.desired(world.get(&volume("boot")));
    assert!(
        matches!(desired, Some(DesiredObject::Volume(volume)) if volume.generation == 2 && volume.size_bytes == 5 << 30)
    );
    // The new size shows only once the host reports it, regardless of later requests.
    assert_eq!(world.status(&volume("boot"))["sizeGB"], 1);
    world.updated(&volume("boot"), volume_spec(6));
    assert_eq!(world.history(&volume("boot")), "updating active creating pending");
    assert_eq!(world.status(&volume("boot"))["conditions"][0]["reason"], "Growing");
    world.report("h1");
    assert_eq!(world.status(&volume("boot"))["sizeGB"], 6);
    assert_eq!(world.history(&volume("boot")), "active updating active creating pending");
    assert_eq!(world.history(&instance("vm")), "active creating pending", "nothing happened to its guest");
}

#[test]
fn disks_keep_slots_and_serials_across_attachments() {
    let mut world = World::with_active_instance();
    for name in ["d1", "d2", "d3"] {
        world.created(&volume(name), volume_spec(1));
    }
    let attach = |world: &mut World, names: &[&str]| {
        world.updated(&instance("vm"), instance_with("boot", data_volumes(names)));
        world.report("h1");
        slots(world)
    };
    let numbered = |slots: &[(String, u32, String)]| {
        slots.iter().map(|(name, slot, _)| format!("{name}={slot}")).collect::<Vec<_>>().join(" ")
    };
    let first = attach(&mut world, &["d1", "d2"]);
    assert_eq!(numbered(&first), "boot=0 d1=1 d2=2");
    assert!(first.iter().all(|(_, _, serial)| serial.len() == 20));
    let second = attach(&mut world, &["d3", "d2"]);
    assert_eq!(numbered(&second), "boot=0 d3=1 d2=2");
    assert_eq!(second[2], first[2]);
    assert_eq!(numbered(&attach(&mut world, &["d2", "d1", "d3"])), "boot=0 d2=2 d1=3 d3=1");
    assert_eq!(numbered(&attach(&mut world, &[])), "boot=0");
}

/// A running instance with volume `data`, at this cluster version.
fn running_with_data(version: u32) -> World {
    let mut world = World::at(version).with_running_instance();
    world.created(&volume("data"), volume_spec(1));
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    world.report("h1");
    world
}

#[test]
fn hot_unplug_is_refused_before_version_3() {
    let mut world = running_with_data(2);
    let detach = |world: &mut World| world.put(&instance("vm"), instance_spec("boot"));
    refused(
        detach(&mut world),
        RefusalClass::Conflict,
        "detached only while the instance is off; stop it first",
    );
    world.stop(&instance("vm")).unwrap();
    refused(detach(&mut world), RefusalClass::Conflict, "stop it first");
    world.report("h1");
    detach(&mut world).unwrap();
    world.report("h1");
    assert!(world.history(&instance("vm")).starts_with("active updating"));
    assert_eq!(slots(&world).len(), 1);
}

#[test]
fn detached_volume_is_held_until_guest_releases_it() {
    let mut world = running_with_data(3);
    let host_reports = |world: &mut World, awaits_restart| {
        world.report_instance(&instance("vm"), |report| report.awaits_restart = awaits_restart);
    };
    host_reports(&mut world, Some(false));
    assert_eq!(world.explanation(&instance("vm")), None, "the guest has it");

    world.updated(&instance("vm"), instance_spec("boot"));
    let message = |world: &World, urn: &Urn| {
        world.explanation(urn).map(|why| (why.reason, why.tenant)).unwrap_or_default()
    };
    for urn in [instance("vm"), volume("data")] {
        let (reason, tenant) = message(&world, &urn);
        assert_eq!(reason, "WaitsForGuest", "{urn}: {tenant}");
        assert!(tenant.contains("unmount the volume"), "{tenant}");
    }
    let outcome = world.delete(&volume("data"));
    refused(
        outcome,
        RefusalClass::Conflict,
        "has not released it yet; try again when that instance is active",
    );
    world.created(&volume("other"), volume_spec(1));
    let stolen = world.put(&instance("thief"), instance_with("other", data_volumes(&["data"])));
    refused(stolen, RefusalClass::Conflict, "has not released");
    // State is the same after a restart.
    let state = State::load(
        world.state.core().clone(),
        world.state.applied_index(),
        world.state.objects().map(|object| (**object).clone()),
        [],
    );
    assert_eq!(state.referrers(&volume("data")).count(), 1);

    // Reattached before the hot-unplug completes, it keeps its slot; another volume does not take it.
    let slot = world.detail(&instance("vm")).leaving[0].disk.slot;
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["other", "data"])));
    assert_eq!(slots(&world).last().map(|(name, slot, _)| (name.as_str(), *slot)), Some(("data", slot)));
    assert!(world.detail(&instance("vm")).leaving.is_empty());
    world.updated(&instance("vm"), instance_spec("boot"));
    assert_eq!(world.detail(&instance("vm")).leaving.len(), 2);
    host_reports(&mut world, Some(false));
    assert_eq!(world.history(&instance("vm")).split(' ').next(), Some("active"));
    world.deleted(&volume("other"));
    world.created(&instance("heir"), instance_spec("data"));
}

#[test]
fn host_without_hot_unplug_releases_disks_on_stop() {
    let mut world = running_with_data(3);
    world.updated(&instance("vm"), instance_spec("boot"));
    world.report("h1");
    assert_eq!(world.explanation(&instance("vm")).unwrap().reason, "TakesEffectAtNextStart");
    refused(world.delete(&volume("data")), RefusalClass::Conflict, "has not released it yet");
    world.stop(&instance("vm")).unwrap();
    world.report("h1");
    world.deleted(&volume("data"));
}

#[test]
fn hardware_is_allocated_once() {
    let mut world = World::with_active_instance();
    let before = world.detail(&instance("vm")).hardware.clone().unwrap();
    assert_eq!((before.machine.name(), before.cpu_model.name()), ("pc-q35-7.2", "Westmere"));
    assert_eq!((before.vcpus, before.memory_mib), (1, 1024));
    let mut emulated = host_report();
    emulated.virtualization.acceleration = Acceleration::Emulation;
    world.join("h1", "a", emulated);
    world.deleted(&Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs"));
    world.created(&Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs"), json!({"vCPU": 9, "ram": 9}));
    world.updated(&instance("vm"), instance_with("boot", json!({"userData": "#x"})));
    assert_eq!(world.detail(&instance("vm")).hardware, Some(before));
}

#[test]
fn data_volumes_are_limited_to_64() {
    let mut world = World::with_active_instance();
    let names: Vec<String> = (0..65).map(|number| format!("d{number}")).collect();
    for name in &names {
        world.created(&volume(name), volume_spec(1));
    }
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let spec = |count: usize| instance_with("boot", data_volumes(&names[..count]));
    refused(world.put(&instance("vm"), spec(65)), RefusalClass::Invalid, "at most 64 volumes");
    world.updated(&instance("vm"), spec(64));
    assert_eq!(slots(&world).last().unwrap().1, 64);
}
