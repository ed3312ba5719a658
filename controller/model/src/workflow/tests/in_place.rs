use rempart_api::action::InstanceAction;

use super::*;
use crate::BackupEvent;

/// Returns the running instance `db` with the data volumes `a` and `b`, which has the backup `monday`.
fn backed_up() -> (World, Urn) {
    let mut world = World::for_workflows();
    let db = world
        .launched("db", json!({"dataVolumes": [{"name": "a", "sizeGB": 1}, {"name": "b", "sizeGB": 1}]}));
    back_up(&mut world, "monday", &db);
    (world, db)
}

fn roll_back(world: &mut World, urn: &Urn) -> Result<Planned, Refusal> {
    world.workflow(urn, "restore", json!({"backup": "monday", "inPlace": true}))
}

fn attach(world: &mut World, urn: &Urn, volumes: &[&str]) -> crate::Outcome {
    let mut spec = world.get(urn).spec.to_json();
    spec["dataVolumes"] = volumes.iter().map(|name| json!({"deviceRef": name})).collect();
    world.put(urn, spec)
}

#[test]
fn guest_gets_its_disks_and_instance_id_back() {
    let (mut world, db) = backed_up();
    let identity = |world: &World| {
        let disks = &world.detail(&db).hardware.as_ref().unwrap().disks;
        (
            Vec::from_iter(disks.iter().map(|disk| (disk.slot, disk.serial()))),
            world.detail(&db).instance_id(world.get(&db).uid),
        )
    };
    let (before, schedule) = (identity(&world), in_workspace(Kind::BackupSchedule, "nightly"));
    world.created(&schedule, json!({"blockStorageRefs": ["a"]}));
    world.instance_action(&db, InstanceAction::Reinitialize).unwrap();
    world.workflow(&db, "rebuild", json!({})).unwrap();
    world.converge();
    for expected in [["db-boot", "a-2", "b-2"], ["db-boot-2", "a", "b"]] {
        let old = names(&world, &db, Kind::BlockStorage);
        roll_back(&mut world, &db).unwrap();
        world.converge();
        assert_eq!(names(&world, &db, Kind::BlockStorage), expected);
        assert_eq!((identity(&world), world.power_state(&db)), (before.clone(), "on".to_owned()));
        assert_eq!(names(&world, &schedule, Kind::BlockStorage), [expected[1]]);
        assert!(old.iter().all(|name| world.is_gone(&volume(name))));
    }
}

#[test]
fn detached_later_protected_and_snapshotted_volumes_keep_their_data() {
    let (mut world, db) = backed_up();
    world.created(&volume("later"), volume_spec(1));
    attach(&mut world, &db, &["later", "b"]).unwrap();
    assert!(roll_back(&mut world, &db).unwrap_err().detail.contains("being attached or detached"));
    world.report_instance(&db, |report| report.awaits_restart = Some(false));
    world.converge();
    world.protect(&volume("b"), "on").unwrap();
    world.created(&in_workspace(Kind::Snapshot, "s"), json!({"blockStorageRef": "db-boot"}));
    assert_eq!(roll_back(&mut world, &db).unwrap().warnings.len(), 1);
    world.converge();
    assert_eq!(names(&world, &db, Kind::BlockStorage), ["db-boot-2", "later", "b-2", "a-2"]);
    assert!(
        ["db-boot", "a", "b"].iter().all(|name| !world.is_gone(&volume(name)))
            && world.get(&volume("b-2")).is_protected()
    );
}

#[test]
fn the_volumes_of_pods_are_not_rolled_back_with_their_node() {
    let (mut world, db) = backed_up();
    let label = rempart_api::workspace::KUBERNETES_CLUSTER_LABEL;
    world.edit(&volume("a"), |put| _ = put.labels.insert(label.into(), "prod".into())).unwrap();
    assert!(roll_back(&mut world, &db).unwrap().warnings[0].contains("belongs to Kubernetes"));
    world.converge();
    assert_eq!(names(&world, &db, Kind::BlockStorage), ["db-boot-2", "a", "b-2"]);
}

#[test]
fn protection_refuses_the_restore_of_a_snapshot() {
    let (mut world, db) = backed_up();
    let snapshot = in_workspace(Kind::Snapshot, "s");
    world.created(&snapshot, json!({"instanceRef": db}));
    world.stop(&db).unwrap();
    world.converge();
    for protected in [db, volume("b")] {
        world.protect(&protected, "on").unwrap();
        assert!(world.revert(&snapshot).unwrap_err().detail.contains("deletion protection"));
        world.protect(&protected, "off").unwrap();
        world.converge();
    }
    world.revert(&snapshot).unwrap();
}

#[test]
fn old_volumes_outlive_a_restore_that_is_given_up() {
    let (mut world, db) = backed_up();
    world.stop(&db).unwrap();
    world.converge();
    roll_back(&mut world, &db).unwrap();
    world.report_instance(&db, |report| report.failure = failure("BackupDamaged"));
    let removal = listed(&world.plan(&db, "delete", json!({"dataVolumes": "none"})).unwrap());
    assert!(removal.contains(&"Keep block-storage/a Requested".to_owned()), "{removal:?}");
    attach(&mut world, &db, &["b-2"]).unwrap();
    world.converge();
    assert!(["db-boot", "a", "b"].iter().all(|name| !world.is_gone(&volume(name))));
}

#[test]
fn pending_restore_excludes_other_changes_of_the_volumes() {
    let (mut world, db) = backed_up();
    roll_back(&mut world, &db).unwrap();
    roll_back(&mut world, &db).unwrap_err();
    world.plan(&db, "rebuild", json!({})).unwrap_err();
    attach(&mut world, &db, &["a"]).unwrap_err();
    let mut grown = world.get(&volume("a")).spec.to_json();
    grown["sizeGB"] = json!(2);
    assert!(world.put(&volume("a"), grown).unwrap_err().detail.contains("try again when it is active"));
    for used in [volume("b-2"), in_workspace(Kind::Backup, "monday")] {
        world.delete(&used).unwrap_err();
    }
    world.deleted(&db);
    world.converge();
    assert_eq!(["b", "b-2"].map(|name| world.is_gone(&volume(name))), [false, true]);
}

#[test]
fn only_an_intact_backup_of_the_same_unprotected_instance_is_restored() {
    let (mut world, db) = backed_up();
    world.workflow(&db, "delete", json!({})).unwrap();
    world.converge();
    world.launched("db", json!({}));
    assert!(roll_back(&mut world, &db).unwrap_err().detail.contains("was not taken from"));
    let copy = instance("copy");
    world.workflow(&copy, "restore", json!({"backup": "monday"})).unwrap();
    roll_back(&mut world, &copy).unwrap();
    world.converge();
    world.back_up(&in_workspace(Kind::Backup, "monday"), BackupEvent::Checked(false));
    assert!(roll_back(&mut world, &copy).unwrap_err().detail.contains("is damaged"));
    world.protect(&copy, "on").unwrap();
    assert_eq!(code(roll_back(&mut world, &copy)), Some(ErrorCode::Protected));
}

#[test]
fn original_volumes_stay_and_are_backed_up_after_a_failed_restore() {
    let (mut world, db) = backed_up();
    let schedule = in_workspace(Kind::BackupSchedule, "nightly");
    world.created(&schedule, json!({"blockStorageRefs": ["a"]}));
    world.stop(&db).unwrap();
    world.converge();
    roll_back(&mut world, &db).unwrap();
    world.report_instance(&db, |report| report.failure = failure("BackupDamaged"));
    assert_eq!(names(&world, &schedule, Kind::BlockStorage), ["a", "a-2"]);
    assert_eq!(roll_back(&mut world, &db).unwrap().warnings.len(), 3);
    world.converge();
    assert_eq!(["db-boot", "a", "a-2"].map(|name| world.is_gone(&volume(name))), [false, false, true]);
    assert_eq!(names(&world, &schedule, Kind::BlockStorage), ["a", "a-3"]);
}

#[test]
fn backup_of_a_copy_does_not_replace_the_original() {
    let (mut world, db) = backed_up();
    world.workflow(&instance("drill"), "restore", json!({"backup": "monday"})).unwrap();
    world.converge();
    back_up(&mut world, "of-drill", &instance("drill"));
    let refusal = world.plan(&db, "restore", json!({"backup": "of-drill", "inPlace": true})).unwrap_err();
    assert!(refusal.detail.contains("was not taken from"));
}

#[test]
fn deletion_during_a_restore_keeps_a_data_volume_that_came_from_an_image() {
    let mut world = World::for_workflows();
    let mut spec = volume_spec(2);
    spec["sourceImageRef"] = json!("images/debian-12");
    world.created(&volume("data"), spec);
    let db = world.launched("db", json!({"dataVolumes": [{"name": "data"}], "stopped": true}));
    back_up(&mut world, "monday", &db);
    roll_back(&mut world, &db).unwrap();
    world.workflow(&db, "delete", json!({"dataVolumes": "none"})).unwrap();
    world.converge();
    assert_eq!(["db-boot", "data"].map(|name| world.is_gone(&volume(name))), [true, false]);
}
