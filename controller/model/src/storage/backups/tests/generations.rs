//! Backups of format 2: generations, verification, probes of targets, and a restored control plane.

use rempart_api::{Kind, Timestamp};
use serde_json::{Value, json};
use uuid::Uuid;

use super::lifecycle::{backup, of_volume, running, running_at, target, task};
use crate::core::command::*;
use crate::core::command::{BackupCommand, BackupEvent, ResumeCommand};
use crate::core::object::{BackupDetail, Detail};
use crate::core::refusal::RefusalClass;
use crate::fixture::*;
use crate::{
    BackupRecord, BackupTask, FoundBackup, ProbedTarget, StoredGeneration, backups_to_reverify,
    inherited_verification, needs_probe, needs_scan, retention,
};

const DAY_MS: i64 = 24 * 3_600_000;

fn detail(world: &World, name: &str) -> BackupDetail {
    let Detail::Backup(detail) = &world.get(&backup(name)).detail else { panic!() };
    (**detail).clone()
}

fn begin(world: &mut World, name: &str) {
    world.created(&backup(name), of_volume("data"));
    world.report("h1");
}

/// The report of a host that has stored the backup's current generation.
fn stored(world: &World, name: &str, size_gb: u32) -> BackupEvent {
    let generation = detail(world, name).generation.unwrap();
    BackupEvent::StoredGeneration(StoredGeneration {
        generation,
        bytes: 1,
        sizes_gb: vec![size_gb],
        found_damage: false,
        reads: Vec::new(),
    })
}

fn store(world: &mut World, name: &str) {
    begin(world, name);
    world.back_up(&backup(name), stored(world, name, 1));
    world.report("h1");
}

fn store_and_verify(world: &mut World, name: &str) {
    store(world, name);
    world.back_up(&backup(name), BackupEvent::CheckedIncrement);
    assert!(is_verified(world, name));
}

fn is_verified(world: &World, name: &str) -> bool {
    world.status(&backup(name))["verifiedAt"].is_string()
}

#[test]
fn a_backup_has_the_size_of_its_snapshot() {
    let mut world = running();
    world.created(&backup("b"), of_volume("data"));
    world.updated(&volume("data"), volume_spec(2));
    world.report("h1");
    world.back_up(&backup("b"), stored(&world, "b", 2));
    assert_eq!(world.status(&backup("b"))["sizeGB"], 2);
    let mut put = world.put_command(&volume("new"), volume_spec(1));
    put.extensions.insert(rempart_api::backup::RESTORED_FROM.to_owned(), "b".to_owned());
    refused(world.apply(Command::Put(Box::new(put))), RefusalClass::Invalid, "at least 2 GB");
}

#[test]
fn deleting_the_base_restarts_an_unfinished_backup() {
    let mut world = running();
    store(&mut world, "a");
    store(&mut world, "b");
    begin(&mut world, "c");
    let (late, first) = (stored(&world, "c", 1), detail(&world, "c"));
    assert_eq!(first.first.base, Some(world.get(&backup("b")).uid));
    world.deleted(&backup("b"));
    world.back_up(&backup("c"), late);
    let [a, b, c] = ["a", "b", "c"].map(|name| detail(&world, name));
    assert_eq!((c.stored_bytes, c.first.base), (None, Some(world.get(&backup("a")).uid)));
    let classes = retention(&world.state, &backup("b"), &b, b.first.volume_uid);
    let [a, b, first, c] = [a, b, first, c].map(|detail| detail.generation.unwrap());
    assert_eq!((classes.live, classes.protected, classes.garbage), (vec![a], vec![c], vec![b, first]));
}

#[test]
fn inherited_chunks_are_read_weekly_even_if_no_backup_is_a_week_old() {
    let mut world = running();
    store_and_verify(&mut world, "d0");
    for day in 1..=7 {
        world.clock += DAY_MS;
        store_and_verify(&mut world, &format!("d{day}"));
        world.deleted(&backup(&format!("d{}", day - 1)));
        world.back_up(&backup(&format!("d{}", day - 1)), BackupEvent::Removed);
        assert_eq!(backups_to_reverify(&world.state).len(), usize::from(day == 7));
    }
    assert_eq!(inherited_verification(&world.state, &detail(&world, "d7")), None);
    world.back_up(&backup("d7"), BackupEvent::Checked(true));
    assert_eq!(task(&world, "d7"), None);
}

#[test]
fn an_increment_does_not_verify_a_backup_whose_base_is_damaged() {
    let mut world = running();
    store_and_verify(&mut world, "a");
    store(&mut world, "b");
    world.back_up(&backup("a"), BackupEvent::Checked(false));
    world.back_up(&backup("b"), BackupEvent::CheckedIncrement);
    assert!(!is_verified(&world, "a") && !is_verified(&world, "b"));
    assert_eq!(task(&world, "b"), Some((BackupTask::Check, Some("h1"))));
}

#[test]
fn format_1_is_written_before_the_upgrade_and_by_older_agents() {
    let mut world = running_at(3);
    begin(&mut world, "b");
    assert_eq!(detail(&world, "b").generation, None);
    let (host, uid) = ("h1".into(), world.get(&backup("b")).uid);
    world
        .apply(Command::Backup(BackupCommand { host, backup: uid, event: BackupEvent::CheckedIncrement }))
        .unwrap_err();
    world.upgrade(4);
    world.back_up(&backup("b"), BackupEvent::Failed(failure("VolumeGrown").unwrap()));
    assert!(detail(&world, "b").generation.is_some());
    world.back_up(&backup("b"), BackupEvent::Stored(1));
    assert_eq!(detail(&world, "b").generation, None);
    begin(&mut world, "c");
    assert_eq!(detail(&world, "c").first.base, None, "the formats share no chunks");
}

#[test]
fn a_target_is_probed_when_it_is_saved_and_while_it_fails() {
    let due =
        |world: &World| world.state.of_kind(Kind::BackupTarget).filter(|target| needs_probe(target)).count();
    let probed = |version, failure| BackupEvent::Probed(ProbedTarget { version, failure, unlisted: None });
    let mut world = running();
    assert_eq!(due(&world), 1);
    world.back_up(&target(), probed(1, failure("BackupTargetUnavailable")));
    assert_eq!((world.status(&target())["state"].as_str(), due(&world)), (Some("error"), 1));
    assert_eq!(world.explanation(&target()).unwrap().reason, "BackupTargetUnavailable");
    world.updated(&target(), json!({ "place": "/mnt/backups", "sameDisk": true }));
    world.back_up(&target(), probed(1, failure("BackupTargetUnavailable")));
    assert_eq!(world.explanation(&target()).unwrap().reason, "NotProbed");
    world.back_up(&target(), probed(2, None));
    assert_eq!((world.status(&target())["state"].as_str(), due(&world)), (Some("active"), 0));
    assert_eq!(world.explanation(&target()), None);
}

#[test]
fn a_restored_cluster_verifies_its_backups_again_and_lists_forgotten_ones() {
    let mut world = running();
    store_and_verify(&mut world, "old");
    let saved = world.state.clone();
    store_and_verify(&mut world, "new");
    let (new, spec) = (detail(&world, "new"), serde_json::from_value(of_volume("data")).unwrap());
    let found = FoundBackup {
        uid: Uuid::from_u128(0xf01),
        workspace: world.get(&workspace("w1")).uid,
        taken_at: new.taken_at.unwrap(),
        sizes_gb: [(new.first.volume_uid, 3)].into(),
        generation: new.generation,
        record: Some(BackupRecord { urn: backup("new"), spec, detail: new }),
    };
    world.restore(&saved);
    world.apply(Command::Resume(ResumeCommand { without: vec!["h1".into()] })).unwrap();
    assert!(!is_verified(&world, "old") && needs_scan(&world.state, world.get(&target())));
    assert_eq!(world.status(&volume("data"))["backedUpAt"], Value::Null);
    assert_eq!(inherited_verification(&world.state, &detail(&world, "old")), None);

    let taken_at = Timestamp::from_unix_ms(START + 1);
    let format_1 = FoundBackup {
        uid: Uuid::from_u128(0xf02),
        taken_at,
        generation: None,
        record: None,
        ..found.clone()
    };
    for found in [&found, &format_1, &found, &format_1] {
        world.back_up(&target(), BackupEvent::Found(Box::new(found.clone())));
    }
    let names: Vec<_> = world.state.of_kind(Kind::Backup).map(|backup| backup.urn.name()).collect();
    assert_eq!(names, ["data-recovered-00000f02", "new", "old"]);
    assert!(!is_verified(&world, "new") && world.status(&backup("new"))["sizeGB"] == 3);
    assert_eq!(task(&world, "new").unwrap().0, BackupTask::Check);

    let event = BackupEvent::Found(Box::new(FoundBackup { workspace: Uuid::nil(), ..found }));
    let command = BackupCommand { host: "h1".into(), backup: world.get(&target()).uid, event };
    refused(world.apply(Command::Backup(command)), RefusalClass::Conflict, "unknown");
    world.back_up(&backup("old"), BackupEvent::Checked(true));
    begin(&mut world, "next");
    assert!(detail(&world, "next").generation.is_some());
    assert_eq!(detail(&world, "next").first.base, None, "deletes from before the restore may be in flight");
}

#[test]
fn untracked_changes_put_the_backups_since_the_last_full_read_in_doubt() {
    let mut world = running_at(6);
    let backups = [
        ("a", Some(1024)),
        ("other-a", Some(1024)),
        ("b", Some(4)),
        ("other-b", Some(4)),
        ("c", Some(1024)),
        ("d", Some(8)),
        ("other-c", Some(8)),
        ("e", None),
        ("f", Some(1024)),
    ];
    world.created(&target().with_name("other"), json!({ "place": "/mnt/other" }));
    for (name, read_mb) in backups {
        let mut spec = of_volume("data");
        spec["target"] = json!(if name.starts_with("other") { "other" } else { "main" });
        world.created(&backup(name), spec);
        world.report("h1");
        let BackupEvent::StoredGeneration(mut report) = stored(&world, name, 1) else { panic!() };
        report.reads = vec![crate::DiskRead {
            bytes: read_mb.map(|mb| mb << 20),
            found_untracked_changes: name == "f",
            has_tpm: false,
        }];
        world.back_up(&backup(name), BackupEvent::StoredGeneration(report));
        world.report("h1");
        assert_eq!(world.status(&backup(name))["readMB"].as_u64(), read_mb);
    }
    let is_doubted = |name| world.status(&backup(name))["conditions"][0]["reason"] == "UntrackedChanges";
    let doubted: Vec<_> = backups.iter().map(|(name, _)| *name).filter(|name| is_doubted(*name)).collect();
    assert_eq!(doubted, ["d", "other-c", "e"]);

    world.upgrade(7);
    for name in ["c", "e"] {
        world.back_up(&backup(name), BackupEvent::Checked(true));
    }
    let (recovered, _) = world.state.newest_backup(world.get(&volume("data"))).unwrap();
    assert_eq!(recovered.backup, world.get(&backup("c")).uid);
}

#[test]
fn the_default_target_is_on_another_disk_if_possible() {
    let mut world = running();
    world.created(&target().with_name("demo"), json!({ "place": "/mnt/demo", "sameDisk": true }));
    world.created(&backup("monday"), of_volume("data"));
    assert_eq!(detail(&world, "monday").target_urn(), target());
}

#[test]
fn changes_are_tracked_only_while_every_agent_is_upgraded() {
    let mut world = running();
    let is_tracked = |world: &mut World, name| {
        store(world, name);
        crate::storage::snapshots::desired::desired_snapshot(world.get(&backup(name))).track_changes
    };
    let run_agent = |world: &mut World, host, release: &str| {
        let mut report = world.state.host_detail("h1").unwrap().report.clone();
        report.agent_version = release.to_owned();
        world.join(host, "a", report);
    };
    run_agent(&mut world, "h1", "0.5.0");
    assert!(is_tracked(&mut world, "b"));
    run_agent(&mut world, "h2", "0.4.0");
    assert!(!is_tracked(&mut world, "c"));
}
