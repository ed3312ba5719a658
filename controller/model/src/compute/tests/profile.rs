use rempart_api::fleet::HostReport;
use rempart_api::hardware::{
    HardwareProfile, IMAGE_PROFILE, LeftoverHardware, PROFILE, SMBIOS_UUID, WATCHDOG,
};
use rempart_api::{ErrorCode, Kind, Urn};
use serde_json::json;

use crate::core::answer::Outcome;
use crate::fixture::*;
use crate::{AdoptCommand, BackupEvent, Command, RefusalClass};

const UUID: &str = "42343691-387c-c457-d170-0c64ffb48501";

/// Returns a running instance whose image proposes the profile `compatible`.
fn compatible() -> (World, Urn) {
    let mut world = World::for_workflows();
    world.join("h1", "a", migrating_host());
    let image = Urn::in_tenant(Kind::Image, "t1", "debian-12");
    world.edit(&image, |put| _ = put.annotations.insert(IMAGE_PROFILE.into(), "compatible".into())).unwrap();
    world.launched("vm", json!({}));
    (world, instance("vm"))
}

fn set(world: &mut World, value: &str) -> Outcome {
    world.edit(&instance("vm"), |put| _ = put.extensions.insert(PROFILE.into(), value.into()))
}

#[test]
fn profile_follows_the_system_and_changes_only_on_request() {
    let (mut world, vm) = compatible();
    let profile = |world: &World, name| world.get(&instance(name)).profile().name();
    world.edit(&vm, |put| put.extensions.clear()).unwrap();
    for kind in [Kind::Snapshot, Kind::Backup] {
        world.created(&in_workspace(kind, "b"), json!({"instanceRef": "vm"}));
        world.converge();
    }
    world.back_up(&in_workspace(Kind::Backup, "b"), BackupEvent::Stored(1));
    set(&mut world, "Virtio").unwrap();
    world.converge();
    world.created(&volume("plain"), world.get(&volume("vm-boot")).spec.to_json());
    for (workflow, body, expected) in [
        ("launch", json!({"snapshot": "b"}), "compatible"),
        ("launch", json!({"backup": "b"}), "compatible"),
        ("restore", json!({"backup": "b"}), "compatible"),
        ("launch", json!({"bootVolume": "plain"}), "compatible"),
        ("launch", json!({"image": "debian-12", "hardwareProfile": "virtio"}), "virtio"),
    ] {
        let mut world = world.clone();
        world.workflow(&instance("new"), workflow, body.clone()).unwrap();
        assert_eq!(profile(&world, "new"), expected, "{body}");
    }
    for (named, is_same) in [(None, true), (Some("compatible"), false)] {
        let again = json!({"image": "debian-12", "reuse": true, "hardwareProfile": named});
        assert_eq!(world.plan(&vm, "launch", again).is_ok(), is_same);
    }
    for (workflow, body) in [("rebuild", json!({})), ("restore", json!({"backup": "b", "inPlace": true}))] {
        let warnings = format!("{:?}", world.plan(&vm, workflow, body).unwrap().warnings);
        assert!(warnings.contains("switch to compatible"), "{warnings}");
    }
}

#[test]
fn unknown_profiles_older_agents_and_migrations_are_refused() {
    let (mut world, vm) = compatible();
    assert!(set(&mut world, "sata").unwrap_err().detail.contains("virtio, compatible"));
    let old = || HostReport { agent_version: "0.4.0".into(), ..migrating_host() };
    world.join("h2", "a", old());
    assert!(world.migrate("m", &vm, json!({})).unwrap_err().detail.contains("hardware profiles"));

    let mut migrating = world.clone();
    migrating.join("h2", "a", migrating_host());
    migrating.migrate("m", &vm, json!({})).unwrap();
    assert_eq!(set(&mut migrating, "virtio").unwrap_err().class, RefusalClass::Conflict);

    world.join("h1", "a", old());
    set(&mut world, "virtio").unwrap();
    assert_eq!(set(&mut world, "compatible").unwrap_err().code, Some(ErrorCode::AgentTooOld));
}

#[test]
fn adopted_orphan_keeps_its_hardware() {
    let smbios_uuid = UUID.parse().ok();
    let hardware =
        LeftoverHardware { profile: HardwareProfile::Compatible, revision: 1, watchdog: true, smbios_uuid };
    let (before, vm) = compatible();
    let leftovers = before
        .state
        .on_host("h1")
        .filter_map(|object| before.state.desired(object))
        .map(leftover_of)
        .collect();
    let mut world = World::for_workflows();
    world.join(
        "h1",
        "a",
        HostReport {
            leftovers,
            leftover_hardware: [(before.get(&vm).uid.to_string(), hardware)].into(),
            ..migrating_host()
        },
    );
    let adopt = AdoptCommand {
        host: "h1".into(),
        uid: before.get(&vm).uid,
        urn: None,
        workspace_uid: uuid::Uuid::max(),
    };
    world.apply(Command::Adopt(adopt.into())).unwrap();
    let desired = (world.get(&vm).profile(), revision(&world, "vm"), world.get(&vm).has_watchdog());
    assert_eq!(desired, (hardware.profile, hardware.revision, hardware.watchdog));
    assert_eq!(world.get(&vm).smbios_uuid(), smbios_uuid);
}

fn revision(world: &World, name: &str) -> u8 {
    world.detail(&instance(name)).hardware.as_ref().unwrap().revision
}

#[test]
fn instance_keeps_its_revision_until_its_hardware_is_upgraded() {
    let (mut world, vm) = (World::for_workflows(), instance("vm"));
    world.join("h1", "a", HostReport { agent_version: "0.4.0".into(), ..migrating_host() });
    world.launched("vm", json!({}));
    world.join("h1", "a", migrating_host());
    world.launched("new", json!({}));
    world.workflow(&vm, "rebuild", json!({})).unwrap();
    world.converge();
    world.stop(&vm).unwrap();
    world.converge();
    assert_eq!([revision(&world, "vm"), revision(&world, "new")], [0, 1]);
    world.instance_action(&vm, rempart_api::action::InstanceAction::UpgradeHardware).unwrap();
    assert_eq!(revision(&world, "vm"), 1);
}

#[test]
fn watchdog_is_sent_to_the_host_and_needs_a_recent_agent() {
    let (mut world, vm) = (World::for_workflows(), instance("vm"));
    let set = |world: &mut World, value: &str| {
        world.edit(&vm, |put| _ = put.extensions.insert(WATCHDOG.into(), value.into()))
    };
    let old = || HostReport { agent_version: "0.4.0".into(), ..migrating_host() };
    world.join("h1", "a", migrating_host());
    world.launched("vm", json!({"watchdog": true}));
    assert!(set(&mut world, "true").unwrap_err().detail.contains("must be on or off"));
    world.join("h2", "a", old());
    assert!(world.migrate("m", &vm, json!({})).unwrap_err().detail.contains("watchdogs"));

    let mut migrating = world.clone();
    migrating.join("h2", "a", migrating_host());
    migrating.migrate("m", &vm, json!({})).unwrap();
    assert_eq!(set(&mut migrating, "off").unwrap_err().class, RefusalClass::Conflict);

    world.join("h1", "a", old());
    set(&mut world, "off").unwrap();
    assert!(world.history(&vm).starts_with("updating"), "{}", world.history(&vm));
    let again = json!({"image": "debian-12", "reuse": true, "watchdog": true});
    assert!(world.plan(&vm, "launch", again).unwrap_err().detail.contains("in watchdog"));
    assert_eq!(set(&mut world, "on").unwrap_err().code, Some(ErrorCode::AgentTooOld));
}

#[test]
fn smbios_uuid_is_fixed_at_creation_and_follows_backups_but_not_copies() {
    let (mut world, vm) = (World::for_workflows(), instance("vm"));
    world.join("h1", "a", migrating_host());
    world.launched("plain", json!({}));
    world.created(&volume("vm"), world.get(&volume("plain-boot")).spec.to_json());
    let create = |world: &mut World, uuid: &str| {
        let mut put = world.put_command(&vm, instance_spec("vm"));
        put.extensions.insert(SMBIOS_UUID.into(), uuid.into());
        world.apply(Command::Put(put.into()))
    };
    for invalid in [
        UUID.to_uppercase(),
        UUID.replace('-', ""),
        uuid::Uuid::nil().to_string(),
        format!("{UUID},serial=x"),
    ] {
        assert!(create(&mut world, &invalid).unwrap_err().detail.contains("lower-case UUID"), "{invalid}");
    }
    create(&mut world, UUID).unwrap();
    world.place(&vm, "h1").unwrap();
    world.converge();
    world.start(&vm).unwrap();
    world.converge();
    for urn in [&vm, &instance("plain")] {
        let changed =
            world.edit(urn, |put| _ = put.extensions.insert(SMBIOS_UUID.into(), UUID.replace('4', "5")));
        assert!(changed.unwrap_err().detail.contains("smbios-uuid"));
    }
    world.edit(&vm, |put| put.extensions.clear()).unwrap();
    world.workflow(&vm, "rebuild", json!({"image": "debian-12"})).unwrap();
    world.converge();
    for kind in [Kind::Snapshot, Kind::Backup] {
        world.created(&in_workspace(kind, "b"), json!({"instanceRef": "vm"}));
        world.converge();
    }
    world.back_up(&in_workspace(Kind::Backup, "b"), BackupEvent::Stored(1));
    world.workflow(&instance("restored"), "restore", json!({"backup": "b"})).unwrap();
    world.workflow(&instance("copy"), "launch", json!({"snapshot": "b"})).unwrap();
    let uuids = ["vm", "restored", "copy"].map(|name| world.get(&instance(name)).smbios_uuid());
    assert_eq!(uuids, [UUID.parse().ok(), UUID.parse().ok(), None]);
    world.converge();
    world.join("h2", "a", HostReport { agent_version: "0.4.0".into(), ..migrating_host() });
    assert!(world.migrate("m", &vm, json!({})).unwrap_err().detail.contains("SMBIOS UUIDs"));
}

#[test]
fn ignition_configuration_selects_its_profile_and_butane_is_refused() {
    let (mut world, vm) = (World::for_workflows(), instance("vm"));
    world.join("h1", "a", migrating_host());
    let (config, butane) = (
        "\u{feff}{\r\n\"ignition\": {\"version\": \"3.3.0\"}}",
        "# web\r\nvariant: \"fcos\"\r\nversion: 1.5.0",
    );
    for (user_data, named, expected) in [
        (config, None, ["ignition", "core"]),
        ("", Some("ignition"), ["ignition", "core"]),
        (config, Some("virtio"), ["virtio", "debian"]),
        (r#"{"other": {}}"#, None, ["virtio", "debian"]),
        ("#!/bin/sh\ncat <<END\nvariant: fcos\nEND", None, ["virtio", "debian"]),
    ] {
        let mut world = world.clone();
        world.launched("vm", json!({"userData": user_data, "hardwareProfile": named}));
        let login_name = &world.get(&vm).annotations[rempart_api::login::ANNOTATION];
        assert_eq!([world.get(&vm).profile().name(), login_name], expected, "{user_data}");
    }
    assert!(world.plan(&vm, "launch", json!({"image": "debian-12", "userData": butane})).is_err());
    let mut ignition = world.clone();
    ignition.launched("vm", json!({"userData": config}));
    for (user_data, expected) in [
        (butane, "butane FILE"),
        ("variant: flatcar # mine", "butane FILE"),
        ("{\"ignition\": {\n", "line 2"),
        ("\n", "plain JSON"),
        ("passwd:\n  users: []", "plain JSON"),
        (r#"{"variant": "fcos"}"#, "ignition.version"),
    ] {
        let launch = json!({"image": "debian-12", "hardwareProfile": "ignition", "userData": user_data});
        for refusal in
            [world.plan(&vm, "launch", launch), ignition.plan(&vm, "rebuild", json!({"userData": user_data}))]
        {
            assert!(refusal.unwrap_err().detail.contains(expected), "{user_data}");
        }
    }
}

#[test]
fn rebuild_switches_between_cloud_init_and_ignition() {
    let (mut world, vm) = (World::for_workflows(), instance("vm"));
    world.join("h1", "a", migrating_host());
    world.launched("vm", json!({}));
    assert!(world.plan(&vm, "rebuild", json!({"userData": "variant: fcos"})).is_err());
    for (body, profile, login_name, warning) in [
        (json!({"userData": r#"{"ignition": {"version": "3.3.0"}}"#}), "ignition", "core", "[]"),
        (json!({}), "ignition", "core", "[]"),
        (json!({"image": "debian-12"}), "ignition", "core", "also pass user data"),
        (json!({"userData": "#cloud-config"}), "ignition", "core", "Fedora CoreOS does not boot"),
        (json!({"image": "debian-12", "userData": "#cloud-config"}), "virtio", "debian", "[]"),
    ] {
        let warnings = format!("{:?}", world.plan(&vm, "rebuild", body.clone()).unwrap().warnings);
        assert!(warnings.contains(warning), "{body}: {warnings}");
        world.workflow(&vm, "rebuild", body.clone()).unwrap();
        world.converge();
        let found =
            [world.get(&vm).profile().name(), &world.get(&vm).annotations[rempart_api::login::ANNOTATION]];
        assert_eq!(found, [profile, login_name], "{body}");
    }
}

#[test]
fn backup_keeps_ignition_and_the_watchdog_across_a_rebuild() {
    let (mut world, vm, backup) = (World::for_workflows(), instance("vm"), in_workspace(Kind::Backup, "b"));
    world.join("h1", "a", migrating_host());
    world.launched("vm", json!({"userData": r#"{"ignition": {"version": "3.3.0"}}"#, "watchdog": true}));
    world.created(&backup, json!({"instanceRef": "vm"}));
    world.converge();
    world.back_up(&backup, BackupEvent::Stored(1));
    world.workflow(&vm, "rebuild", json!({"image": "debian-12", "userData": "#cloud-config"})).unwrap();
    world.converge();
    let warnings = world.plan(&vm, "restore", json!({"backup": "b", "inPlace": true})).unwrap().warnings;
    assert!(format!("{warnings:?}").contains("switch to ignition"), "{warnings:?}");
    world.workflow(&instance("new"), "restore", json!({"backup": "b"})).unwrap();
    let restored = world.get(&instance("new"));
    assert_eq!((restored.profile(), restored.has_watchdog()), (HardwareProfile::Ignition, true));
}

#[test]
fn login_name_is_that_of_ignition_only_with_its_profile() {
    let mut world = compatible().0;
    world.launched("other", json!({"userData": r#"{"ignition": {"version": "3.3.0"}}"#}));
    assert_eq!(world.get(&instance("other")).annotations[rempart_api::login::ANNOTATION], "debian");
}

#[test]
fn windows_gets_drivers_and_time_to_shut_down_and_keeps_its_platform() {
    let (mut world, vm) = (World::for_workflows(), instance("vm"));
    world.join("h1", "a", migrating_host());
    world.launched("early", json!({"hardwareProfile": "windows"}));
    world.add_iso("public", "virtio-drivers", 1);
    world.add_iso("t1", "setup", 5);
    world
        .workflow(&vm, "launch", json!({"image": "setup", "sizeGB": 2, "hardwareProfile": "windows"}))
        .unwrap();
    world.converge();
    let sizes = |world: &World, urn| -> Vec<_> {
        world.get(urn).loaded_cds().iter().map(|cd| cd.map_or(0, |cd| cd.blob.size_bytes >> 30)).collect()
    };
    let early = instance("early");
    assert_eq!([sizes(&world, &early), sizes(&world, &vm)], [[0, 0], [5, 1]]);
    let attach = json!({"image": "setup", "drivers": true});
    assert!(world.plan(&early, "attach-cd", attach.clone()).unwrap().warnings.is_empty());
    world.workflow(&early, "attach-cd", attach).unwrap();
    world.workflow(&vm, "eject-cd", json!({"drivers": true})).unwrap();
    assert_eq!([sizes(&world, &early), sizes(&world, &vm)], [[0, 5], [5, 0]]);

    assert_eq!(crate::standing::limit_seconds(&world.state, world.get(&vm), crate::Step::StoppingGuest), 450);
    assert!(set(&mut world, "virtio").unwrap_err().detail.contains("windows or windows-virtio"));
    set(&mut world, "windows-virtio").unwrap();
    world.converge();
    world.workflow(&vm, "rebuild", json!({})).unwrap();
    world.converge();
    assert!(world.detail(&vm).reinitialized.is_some(), "the new system gets another password");
    assert!(
        set(&mut compatible().0, "windows").unwrap_err().detail.contains("virtio, compatible or ignition")
    );
}
