//! The schedule of the control plane's own backups, and the recovery kit.

use rempart_api::{Kind, Timestamp, Urn};
use serde_json::json;

use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

fn hour(number: i64) -> Timestamp {
    Timestamp::from_unix_ms((500_000 + number) * 3_600_000)
}

fn record(world: &mut World, command: RecoveryCommand) {
    world.apply(Command::Recovery(Box::new(command))).unwrap();
}

fn put_target(world: &mut World, name: &str, key: &str) {
    let spec = json!({ "place": "s3://backups", "accessKeyId": key, "secretAccessKey": "hush" });
    world.put(&Urn::global(Kind::BackupTarget, name), spec).unwrap();
}

/// Completes every backup that is due, and returns their number.
fn back_up(world: &mut World, at: Timestamp, is_on_controllers: bool) -> usize {
    let state = world.state.clone();
    let due = state.due_control_plane_backups(at);
    for (target, spec, _) in &due {
        let attempt = BackupAttempt {
            spec: (*spec).clone(),
            request_index: state.core().recovery.request_index,
            newest: Some(StoredControlPlane { taken_at: at, is_on_controllers }),
            failure: None,
        };
        record(world, RecoveryCommand::Attempted(target.uid, attempt));
    }
    due.len()
}

#[test]
fn backups_are_due_daily_on_request_and_after_a_change_of_the_target() {
    let mut world = World::new();
    let request = Command::Recovery(Box::new(RecoveryCommand::RequestBackup));
    refused(world.apply(request), RefusalClass::Conflict, "no backup target");
    put_target(&mut world, "one", "old");
    put_target(&mut world, "two", "old");
    assert_eq!([0, 23, 24, 25].map(|at| back_up(&mut world, hour(at), false)), [2, 0, 2, 0]);
    put_target(&mut world, "two", "new");
    assert_eq!(back_up(&mut world, hour(26), false), 1);
    record(&mut world, RecoveryCommand::RequestBackup);
    assert_eq!([27, 27].map(|at| back_up(&mut world, hour(at), false)), [2, 0]);
    // A clock that was a year ahead does not suspend the backups.
    assert_eq!([9000, 28].map(|at| back_up(&mut world, hour(at), false)), [2, 2]);
}

#[test]
fn only_a_recent_backup_in_an_existing_target_off_the_controllers_counts() {
    let mut world = World::new();
    let is_safe = |world: &World, at| world.state.recovery_status(hour(at)).unwrap().has_recent_backup;
    put_target(&mut world, "one", "key");
    back_up(&mut world, hour(0), true);
    assert!(!is_safe(&world, 0));
    back_up(&mut world, hour(24), false);
    assert!(is_safe(&world, 71) && !is_safe(&world, 72));
    world.delete(&Urn::global(Kind::BackupTarget, "one")).unwrap();
    assert!(!is_safe(&world, 25));
}

#[test]
fn kit_is_outdated_by_a_new_or_changed_target() {
    let mut world = World::new();
    let is_current = |world: &World| world.state.recovery_status(hour(0)).unwrap().is_kit_current;
    for (name, key) in [("one", "old"), ("two", "old"), ("two", "new")] {
        put_target(&mut world, name, key);
        assert!(!is_current(&world), "{name} {key}");
        let targets = world.state.backup_targets().map(|(target, spec)| (target.uid, spec.clone())).collect();
        record(&mut world, RecoveryCommand::FetchKit(targets));
        assert!(is_current(&world));
    }
    put_target(&mut world, "two", "new");
    world.delete(&Urn::global(Kind::BackupTarget, "one")).unwrap();
    assert!(is_current(&world));
}
