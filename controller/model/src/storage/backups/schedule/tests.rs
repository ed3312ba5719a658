mod calendar;
mod defaults;
mod outages;
mod validation;

use serde_json::{Value, json};

use super::*;
use crate::core::command::BackupEvent;
use crate::fixture::*;

fn schedule() -> Urn {
    in_workspace(Kind::BackupSchedule, "nightly")
}

fn spec(json: Value) -> ScheduleSpec {
    serde_json::from_value(json).unwrap()
}

/// Parses `MM-DD HH:MM` as a time in 2027, in UTC. A `World` starts on `01-15 08:00`.
fn utc(time: &str) -> Timestamp {
    serde_json::from_value(json!(format!("2027-{}:00Z", time.replace(' ', "T")))).unwrap()
}

/// Returns a cluster of version 4 with a running instance and a backup target.
fn world() -> World {
    with_target(World::with_running_instance())
}

fn with_target(mut world: World) -> World {
    world.created(&Urn::global(Kind::BackupTarget, "main"), json!({ "place": "/mnt" }));
    world
}

/// Performs the actions that are due at `time`, and completes them. Returns the names of the backups: `+created` or `-deleted`.
fn run_at(world: &mut World, time: &str) -> Vec<String> {
    world.clock = utc(time).unix_ms();
    let actions = scheduled(&world.state, utc(time));
    let perform = |action| match action {
        ScheduledAction::Create(urn, spec) => {
            world.created(&urn, json!(spec));
            complete(world, &urn);
            format!("+{}", urn.name())
        }
        ScheduledAction::Delete(urn) => {
            world.deleted(&urn);
            format!("-{}", urn.name())
        }
    };
    actions.into_iter().map(perform).collect()
}

/// Returns the names of the backups to create and to delete.
fn due_actions(world: &World, hours: i64) -> (Vec<String>, Vec<String>) {
    let now = Timestamp::from_unix_ms(world.get(&schedule()).created_at.unix_ms() + hours * HOUR_MS);
    let (mut created, mut dropped) = (Vec::new(), Vec::new());
    for one in scheduled(&world.state, now) {
        match one {
            ScheduledAction::Create(urn, _) => created.push(urn.name().to_owned()),
            ScheduledAction::Delete(urn) => dropped.push(urn.name().to_owned()),
        }
    }
    (created, dropped)
}

/// A backup that the schedule made, stored and verified.
fn back_up(world: &mut World, name: &str) {
    let urn = in_workspace(Kind::Backup, name);
    world.created(&urn, json!({ "blockStorageRef": "block-storages/boot", "schedule": "nightly" }));
    complete(world, &urn);
}

fn complete(world: &mut World, backup: &Urn) {
    world.report("h1");
    world.back_up(backup, BackupEvent::Stored(1));
    world.report("h1");
    world.back_up(backup, BackupEvent::Checked(true));
}

#[test]
fn schedule_creates_due_backups_and_prunes_old_ones() {
    let mut world = World::with_running_instance();
    world.created(&Urn::global(Kind::BackupTarget, "main"), json!({ "place": "/mnt" }));
    world.created(&schedule(), json!({ "everyHours": 24, "keep": 2 }));
    world.created(&volume("blank"), volume_spec(1));
    let (created, _) = due_actions(&world, 0);
    assert!(created.len() == 1 && created[0].starts_with("boot-20"), "{created:?}");
    assert_eq!(rempart_api::check_name(&created[0]), Ok(()));

    let pending = in_workspace(Kind::Backup, "p");
    world.created(&pending, json!({ "blockStorageRef": "block-storages/boot", "schedule": "nightly" }));
    assert_eq!(due_actions(&world, 100).0.len(), 0, "one at a time");
    world.updated(&schedule(), json!({ "everyHours": 24, "keep": 2, "target": "main" }));
    assert_eq!((due_actions(&world, 1).1.len(), due_actions(&world, 100).1), (0, vec!["p".to_owned()]));
    world.deleted(&pending);
    world.report("h1");
    back_up(&mut world, "b1");
    assert_eq!((due_actions(&world, 1).0.len(), due_actions(&world, 25).0.len()), (0, 1));
    back_up(&mut world, "b2");
    assert_eq!(due_actions(&world, 1).1, Vec::<String>::new());
    back_up(&mut world, "b3");
    assert_eq!(due_actions(&world, 1).1, ["b1"]);
    // A damaged backup does not count towards `keep`.
    world.back_up(&in_workspace(Kind::Backup, "b3"), BackupEvent::Checked(false));
    assert_eq!(due_actions(&world, 1).1, Vec::<String>::new());

    assert_eq!(volumes_without_backup(&world.state), 0);
    world.clock += 100 * HOUR_MS;
    world.created(&volume("later"), volume_spec(1));
    assert_eq!(volumes_without_backup(&world.state), 1, "the one that has data");
}

#[test]
fn backup_that_may_lack_changes_does_not_displace_a_sound_one() {
    let mut world = World::with_running_instance();
    world.created(&Urn::global(Kind::BackupTarget, "main"), json!({ "place": "/mnt" }));
    world.created(&schedule(), json!({ "everyHours": 24, "keep": 1 }));
    back_up(&mut world, "sound");
    back_up(&mut world, "doubted");
    assert_eq!(due_actions(&world, 1).1, ["sound"]);

    let mut doubted = world.get(&in_workspace(Kind::Backup, "doubted")).clone();
    let crate::core::object::Detail::Backup(detail) = &mut doubted.detail else { panic!() };
    detail.first.may_lack_changes = true;
    world.state.insert(std::sync::Arc::new(doubted));
    assert_eq!(due_actions(&world, 1).1, Vec::<String>::new());
}

#[test]
fn instance_schedule_backs_up_only_its_instances() {
    let mut world = World::with_running_instance();
    world.created(&Urn::global(Kind::BackupTarget, "main"), json!({ "place": "/mnt" }));
    world.created(&schedule(), json!({ "everyHours": 24, "keep": 1, "instanceRefs": ["instances/vm"] }));
    let [ScheduledAction::Create(urn, spec)] = &scheduled(&world.state, world.state.core().clock)[..] else {
        panic!("one backup")
    };
    world.created(urn, json!(spec));
    assert_eq!(world.status(urn)["instance"]["name"], "vm");
    assert_eq!(due_actions(&world, 1), (vec![], vec![]));
}

#[test]
fn nightly_schedule_covers_all_instances_at_local_time() {
    let mut world = world();
    let nightly =
        json!({ "allInstances": true, "at": "02:30", "timeZone": "Europe/Paris", "keep": 1, "keepDaily": 2 });
    world.created(&schedule(), nightly);
    assert!(run_at(&mut world, "01-16 01:29").is_empty());
    assert_eq!(run_at(&mut world, "01-16 01:30"), ["+vm-2027-01-16-0230"]);

    world.clock = utc("01-16 12:00").unix_ms();
    world.created(&volume("db-boot"), volume_spec(1));
    world.created(&instance("db"), instance_spec("db-boot"));
    world.report("h1");
    assert!(run_at(&mut world, "01-16 13:00").is_empty());
    assert_eq!(run_at(&mut world, "01-17 01:30"), ["+db-2027-01-17-0230", "+vm-2027-01-17-0230"]);

    // An outage of several days is made up once.
    assert_eq!(run_at(&mut world, "01-21 15:00"), ["+db-2027-01-21-1600", "+vm-2027-01-21-1600"]);
    assert_eq!(run_at(&mut world, "01-21 15:01"), ["-vm-2027-01-16-0230"]);
    assert_eq!(run_at(&mut world, "01-22 01:30"), ["+db-2027-01-22-0230", "+vm-2027-01-22-0230"]);
}

#[test]
fn instance_without_recent_backup_is_reported() {
    let mut world = world();
    world.created(&schedule(), json!({ "allInstances": true, "at": "02:00", "keep": 1 }));
    for (time, missing) in [("01-17 07:00", 0), ("01-17 09:00", 1)] {
        world.clock = utc(time).unix_ms();
        world.report("h1");
        assert_eq!(volumes_without_backup(&world.state), missing, "{time}");
        assert_eq!(world.explanation(&schedule()).is_some(), missing > 0, "{time}");
    }
}

#[test]
fn rebuilt_instance_keeps_its_series() {
    let mut world = world();
    world.created(&schedule(), json!({ "instanceRefs": ["instances/vm"], "at": "02:00", "keep": 1 }));
    assert_eq!(run_at(&mut world, "01-16 02:00"), ["+vm-2027-01-16-0200"]);
    world.stop(&instance("vm")).unwrap();
    world.report("h1");
    world.created(&volume("boot-2"), volume_spec(1));
    world.updated(&instance("vm"), instance_spec("boot-2"));
    world.report("h1");
    assert!(run_at(&mut world, "01-16 12:00").is_empty());
    assert_eq!(run_at(&mut world, "01-17 02:00"), ["+vm-2027-01-17-0200"]);
    assert_eq!(run_at(&mut world, "01-17 02:01"), ["-vm-2027-01-16-0200"]);
}

#[test]
fn simultaneous_backups_get_distinct_names() {
    let mut world = world();
    let manual = in_workspace(Kind::Backup, "vm-2027-01-16-0200-2");
    world.created(&manual, json!({ "instanceRef": "instances/vm" }));
    complete(&mut world, &manual);
    for name in ["nightly", "offsite"] {
        let spec = json!({ "allInstances": true, "at": "02:00", "keep": 1 });
        world.created(&in_workspace(Kind::BackupSchedule, name), spec);
    }
    assert_eq!(run_at(&mut world, "01-16 02:00"), ["+vm-2027-01-16-0200", "+vm-2027-01-16-0200-3"]);
    assert!(run_at(&mut world, "01-16 02:01").is_empty(), "each schedule has its own series");
}

#[test]
fn schedule_names_a_source_that_does_not_exist() {
    let mut world = world();
    world.created(&volume("data"), volume_spec(1));
    world.created(&schedule(), json!({ "blockStorageRefs": ["data"], "keep": 1 }));
    let status = |world: &World| world.status(&schedule()).to_string();
    assert!(!status(&world).contains("SourceMissing"));
    world.deleted(&volume("data"));
    assert!(status(&world).contains("SourceMissing") && status(&world).contains("block-storages/data"));
}

#[test]
fn new_schedule_leaves_the_backups_of_its_namesake_alone() {
    for (first, second) in [(4, 4), (4, 5), (5, 5)] {
        let mut world = with_target(World::at(first).with_running_instance());
        world.created(&schedule(), json!({ "keep": 30 }));
        ["a", "b"].into_iter().for_each(|name| back_up(&mut world, name));
        world.deleted(&schedule());
        world.upgrade(second);
        world.created(&schedule(), json!({ "keep": 1 }));
        ["c", "d"].into_iter().for_each(|name| back_up(&mut world, name));
        assert_eq!(due_actions(&world, 1000).1, ["c"], "{first} {second}");
    }
}

#[test]
fn shorter_retention_releases_backups_only_after_a_grace_period() {
    for longer in [json!({ "keep": 9 }), json!({ "keep": 1, "keepDaily": 9 })] {
        let mut world = world();
        world.created(&schedule(), longer.clone());
        for name in ["a", "b", "c"] {
            world.clock += DAY_MS;
            back_up(&mut world, name);
        }
        let put = crate::BatchStep::Put(Box::new(world.put_command(&schedule(), json!({ "keep": 1 }))));
        let planned = world.with_context(|state, context| {
            let mut planner = crate::workflow::Planner::new(state, crate::BatchOrigin::Client, context);
            planner.push(put).and_then(|()| planner.finish()).unwrap()
        });
        assert_eq!(listed(&planned)[1..], ["Delete backup/a", "Delete backup/b"]);

        world.updated(&schedule(), json!({ "everyHours": 168, "keep": 1 }));
        assert!(world.explanation(&schedule()).unwrap().tenant.ends_with("on 2027-01-25 (UTC): a, b."));
        assert_eq!(world.status(&schedule())["releasedBackups"], json!(["a", "b"]));
        ["d", "e"].into_iter().for_each(|name| back_up(&mut world, name));
        assert_eq!(due_actions(&world, 10 * 24 - 1).1, ["d"]);
        assert_eq!(due_actions(&world, 10 * 24 + 1).1, ["d", "c", "b", "a"]);
        world.updated(&schedule(), longer);
        assert!(!due_actions(&world, 1000).1.contains(&"a".to_owned()));
    }
}

#[test]
fn status_has_the_next_run() {
    let mut world = world();
    world.created(&schedule(), json!({ "at": "02:30", "timeZone": "Europe/Paris" }));
    assert_eq!(world.status(&schedule())["nextRunAt"], json!(utc("01-16 01:30")));
    run_at(&mut world, "01-16 01:30");
    assert_eq!(world.status(&schedule())["nextRunAt"], json!(utc("01-17 01:30")));
}
