//! Makes every request during every activity, and compares the result with the table and the table with the manual.

use rempart_api::action::InstanceAction;
use rempart_api::fleet::HostReport;
use rempart_api::migration::MigrationPhase;
use rempart_api::{ErrorCode, Kind, Urn};
use serde_json::{Value, json};

use super::{Activity, Decision, Operation, decide};
use crate::fixture::*;
use crate::{BackupEvent, ClusterVersion, Command, Refusal};

fn vm() -> Urn {
    instance("vm")
}

fn snapshot(name: &str) -> Urn {
    in_workspace(Kind::Snapshot, name)
}

/// Returns `vm` on `h1`, with the volumes `vm-boot` and `data`, the snapshot `data` of the latter, and the backup `monday`.
fn idle(version: u32, is_running: bool) -> World {
    let mut world = World::for_workflows_at(version);
    world.join("h1", "a", migrating_host());
    world.launched("vm", json!({"dataVolumes": [{"name": "data", "sizeGB": 1}]}));
    world.created(&snapshot("data"), json!({"blockStorageRef": "data"}));
    let backup = in_workspace(Kind::Backup, "monday");
    world.created(&backup, json!({"instanceRef": "vm"}));
    world.converge();
    world.back_up(&backup, BackupEvent::Stored(1));
    world.add_iso("t1", "installer", 1);
    world.created(&volume("spare"), volume_spec(1));
    if !is_running {
        world.stop(&vm()).unwrap();
    }
    world.converge();
    world.join("h2", "a", migrating_host());
    world
}

fn set(world: &mut World, urn: &Urn, field: &str, value: Value) -> Result<(), Refusal> {
    let mut spec = world.get(urn).spec.to_json();
    spec[field] = value;
    world.put(urn, spec).map(drop)
}

/// Requests `operation` on `vm`, on the volume `disk` or on the snapshot `data`. A new resource gets `name`.
fn request(
    world: &mut World,
    operation: Operation,
    disk: &str,
    name: &str,
) -> Option<(Urn, Result<(), Refusal>)> {
    let act = |world: &mut World, action| (vm(), world.instance_action(&vm(), action).map(drop));
    let run = |world: &mut World, workflow, body| (vm(), world.workflow(&vm(), workflow, body).map(drop));
    let delete = |world: &mut World, urn: Urn| (urn.clone(), world.delete(&urn).map(drop));
    let grow =
        |world: &mut World, urn: Urn| (urn.clone(), set(world, &urn, "sizeGB", json!(20 + name.len())));
    Some(match operation {
        Operation::Start => act(world, InstanceAction::Restart),
        Operation::Stop => act(world, InstanceAction::Stop),
        Operation::Reinitialize => act(world, InstanceAction::Reinitialize),
        Operation::UpgradeHardware => act(world, InstanceAction::UpgradeHardware),
        Operation::Resize => run(world, "resize", json!({"sku": "big"})),
        Operation::Rebuild => run(world, "rebuild", json!({})),
        Operation::RestoreInPlace => run(world, "restore", json!({"backup": "monday", "inPlace": true})),
        Operation::ChangeNics => run(world, "attach-nic", json!({"nic": name})),
        Operation::Rescue => run(world, "rescue", json!({"image": "installer"})),
        Operation::ChangeCd => run(world, "attach-cd", json!({"image": "installer"})),
        Operation::ChangeBootVolume => (vm(), set(world, &vm(), "bootVolume", json!({"deviceRef": "spare"}))),
        Operation::ChangeDataVolumes => {
            (vm(), set(world, &vm(), "dataVolumes", json!([{"deviceRef": "spare"}])))
        }
        Operation::DeleteInstance => delete(world, vm()),
        Operation::DeleteVolume => delete(world, volume(disk)),
        Operation::DeleteSnapshot => delete(world, snapshot("data")),
        Operation::DeleteBackup => delete(world, in_workspace(Kind::Backup, "monday")),
        Operation::AttachVolume => (volume(disk), world.put(&instance(name), instance_spec(disk)).map(drop)),
        Operation::GrowBootVolume => grow(world, volume("vm-boot")),
        Operation::GrowDataVolume => grow(world, volume("data")),
        Operation::TakeSnapshot => {
            (volume(disk), world.put(&snapshot(name), json!({"blockStorageRef": disk})).map(drop))
        }
        Operation::RestoreSnapshot => (volume("data"), world.revert(&snapshot("data")).map(drop)),
        Operation::CopySnapshot => {
            let mut put = world.put_command(&volume(name), volume_spec(1));
            put.extensions.insert(rempart_api::snapshot::COPIED_FROM.into(), "data".into());
            (volume("data"), world.apply(Command::Put(Box::new(put))).map(drop))
        }
        Operation::CreateImage => {
            let spec = json!({"blockStorageRef": volume(disk), "cpuArchitecture": "amd64"});
            (volume(disk), world.put(&Urn::in_tenant(Kind::Image, "t1", name), spec).map(drop))
        }
        Operation::MigrateLive => (vm(), world.migrate(name, &vm(), json!({})).map(drop)),
        Operation::MigrateCold => (vm(), world.migrate(name, &vm(), json!({"cold": true})).map(drop)),
        // These need other hosts or an unattached volume, so the tests of migrations and failovers cover them.
        Operation::AddRoutedAddress
        | Operation::MigrateVolume
        | Operation::FailOver
        | Operation::UndoRecovery => return None,
        // This needs a volume without snapshots, so the tests of encryption cover it.
        Operation::EncryptVolume => return None,
    })
}

fn attempt(world: &mut World, operation: Operation) -> Result<(), Refusal> {
    request(world, operation, "data", "m").unwrap().1
}

/// Begins `activity`, and returns the volume that it concerns; `None` if it needs the other power state.
fn begin(world: &mut World, activity: Activity) -> Option<&'static str> {
    let mut disk = "data";
    match activity {
        Activity::Detaching => set(world, &vm(), "dataVolumes", json!([])).ok()?,
        Activity::DetachingOverdue => {
            begin(world, Activity::Detaching)?;
            world.expire(&vm());
        }
        Activity::Attaching => {
            disk = "far";
            world.volume_on("h2", disk);
            set(world, &vm(), "dataVolumes", json!([{"deviceRef": "data"}, {"deviceRef": disk}])).ok()?;
        }
        Activity::EnteringPool => {
            disk = "vm-boot";
            world.migrate("m", &vm(), json!({"pool": "nfs"})).ok()?;
        }
        Activity::PreparingMigration => attempt(world, Operation::MigrateLive).ok()?,
        Activity::Transferring | Activity::StoppedForMigration => {
            let is_cold = activity == Activity::StoppedForMigration && world.detail(&vm()).power.on;
            world.migrate("m", &vm(), json!({"cold": is_cold})).ok()?;
            world.advance_to(if is_cold { MigrationPhase::Stopping } else { MigrationPhase::Transferring });
        }
        Activity::AwaitingCapacity => {
            world.join("h1", "a", HostReport { memory_mib: 1024, ..migrating_host() });
            attempt(world, Operation::Resize).ok()?;
        }
        Activity::Resizing => attempt(world, Operation::Resize).ok()?,
        Activity::Rebuilding => attempt(world, Operation::Rebuild).ok()?,
        Activity::RestoringBackup => {
            drop(world.workflow(&instance("copy"), "restore", json!({"backup": "monday"})).ok()?)
        }
        Activity::RestoringInPlace => attempt(world, Operation::RestoreInPlace).ok()?,
        Activity::Changing => attempt(world, Operation::GrowDataVolume).ok()?,
        Activity::RestoringSnapshot => attempt(world, Operation::RestoreSnapshot).ok()?,
        Activity::CreatingImage => attempt(world, Operation::CreateImage).ok()?,
        Activity::ImageAwaitingStop => {
            begin(world, Activity::CreatingImage)?;
            attempt(world, Operation::Start).ok()?;
        }
        Activity::TakingSnapshot => attempt(world, Operation::TakeSnapshot).ok()?,
        Activity::CopyingSnapshot => attempt(world, Operation::CopySnapshot).ok()?,
        Activity::Uploading => {
            disk = "new";
            world.await_upload(disk);
            set(world, &vm(), "dataVolumes", json!([{"deviceRef": "data"}, {"deviceRef": disk}])).ok()?;
            world.converge();
        }
        Activity::BackingUp => {
            world.created(&in_workspace(Kind::Backup, "m"), json!({"instanceRef": "vm"}));
            world.converge();
        }
    }
    let is_present = |urn: &Urn| !activity.occurrences(&world.state, world.get(urn)).is_empty();
    [vm(), volume(disk), in_workspace(Kind::Backup, "monday")].iter().any(is_present).then_some(disk)
}

#[test]
fn requests_are_refused_exactly_where_the_table_says_so() {
    let worlds = [true, false].map(|is_running| idle(ClusterVersion::NEWEST.0, is_running));
    for &(activity, _) in Activity::ALL {
        let busy = worlds.iter().cloned().filter_map(|mut world| Some((begin(&mut world, activity)?, world)));
        let busy: Vec<_> = busy.collect();
        assert!(!busy.is_empty(), "{activity:?} never began");
        for (disk, before) in busy {
            for &(operation, _) in Operation::ALL {
                let mut world = before.clone();
                let Some((subject, result)) = request(&mut world, operation, disk, "second") else {
                    continue;
                };
                let expected = before.state.check_conflicts(operation, before.get(&subject));
                let breaks_other_rule = result.as_ref().is_err_and(|refusal| {
                    matches!(refusal.code, Some(ErrorCode::UsedBy | ErrorCode::Attached))
                        || refusal.detail.contains("; stop ")
                });
                assert!(
                    result.is_ok() == expected.is_ok() || breaks_other_rule,
                    "{operation:?} during {activity:?}: {result:?}"
                );
            }
        }
    }
}

#[test]
fn overlaps_that_lost_a_request_are_refused_from_version_5_on() {
    for (operation, activity, is_running) in [
        (Operation::RestoreSnapshot, Activity::TakingSnapshot, false),
        (Operation::DeleteSnapshot, Activity::RestoringSnapshot, false),
        (Operation::GrowBootVolume, Activity::Rebuilding, true),
    ] {
        for version in [4, 5] {
            let mut world = idle(version, is_running);
            begin(&mut world, activity).unwrap();
            assert_eq!(
                attempt(&mut world, operation).is_ok(),
                version == 4,
                "{operation:?} at version {version}"
            );
        }
    }
}

#[test]
fn a_snapshot_restore_is_refused_only_until_a_backup_has_its_own_snapshot() {
    let mut world = idle(5, false);
    world.created(&in_workspace(Kind::Backup, "before"), json!({"instanceRef": "vm"}));
    assert_eq!(
        attempt(&mut world, Operation::RestoreSnapshot).unwrap_err().code,
        Some(ErrorCode::BeingCopied)
    );
    world.converge();
    attempt(&mut world, Operation::RestoreSnapshot).unwrap();
}

#[test]
fn a_snapshot_restore_that_cannot_proceed_can_be_given_up() {
    let failures: [fn(&mut World); 2] =
        [|world| world.disconnect("h1"), |world| world.expire(&snapshot("data"))];
    for fail in failures {
        let mut world = idle(5, false);
        begin(&mut world, Activity::RestoringSnapshot).unwrap();
        fail(&mut world);
        attempt(&mut world, Operation::DeleteSnapshot).unwrap();
    }
}

#[test]
fn a_tenant_is_deleted_during_work_on_its_snapshots() {
    for activity in [Activity::RestoringSnapshot, Activity::TakingSnapshot, Activity::CopyingSnapshot] {
        let (mut world, tenant) = (idle(5, false), Urn::global(Kind::Tenant, "t1"));
        begin(&mut world, activity).unwrap();
        world.updated(&tenant, json!({"owners": ["alice"], "suspended": true}));
        world.deleted(&tenant);
        while world.apply(Command::WindDown(crate::WindDownCommand { tenant: "t1".into() })).is_ok() {
            world.converge();
        }
        assert!(world.is_gone(&snapshot("data")) && world.is_gone(&volume("data")), "{activity:?}");
    }
}

#[test]
fn an_invalid_rebuild_is_reported_before_a_migration() {
    let mut world = idle(4, true);
    begin(&mut world, Activity::PreparingMigration).unwrap();
    let refusal = world.workflow(&vm(), "rebuild", json!({"image": "missing"})).unwrap_err();
    assert_ne!(refusal.code, Some(ErrorCode::Migrating));
}

#[test]
fn a_migration_waits_first_for_the_same_work_as_in_earlier_releases() {
    let mut world = idle(4, false);
    world.created(&snapshot("boot"), json!({"blockStorageRef": "vm-boot"}));
    world.created(&snapshot("whole"), json!({"instanceRef": "vm"}));
    world.converge();
    world.revert(&snapshot("whole")).unwrap();
    let mut reports = world.converged_reports("h1");
    reports.retain(|report| report.uid() == world.get(&volume("vm-boot")).uid);
    world.send_report("h1", reports);
    let mut copy = world.put_command(&volume("clone"), volume_spec(20));
    copy.extensions.insert(rempart_api::snapshot::COPIED_FROM.into(), "boot".into());
    world.apply(Command::Put(Box::new(copy))).unwrap();
    attempt(&mut world, Operation::MigrateCold).unwrap();
    let migration = world.get(&Urn::global(Kind::Migration, "m")).migration().unwrap();
    let awaited = world.state.transfer_blocker(migration).unwrap().describe(&world.state);
    assert!(awaited.contains("clone"), "{awaited}");
}

#[test]
fn explanations_name_the_awaited_activity() {
    for (operation, activity, urn, expected) in [
        (Operation::Start, Activity::RestoringSnapshot, vm(), "until snapshot data has been restored."),
        (
            Operation::TakeSnapshot,
            Activity::Transferring,
            snapshot("m"),
            "until volume data has moved to another host.",
        ),
    ] {
        let mut world = idle(5, false);
        begin(&mut world, activity).unwrap();
        attempt(&mut world, operation).unwrap();
        let text = world.explanation(&urn).unwrap().tenant;
        assert!(text.ends_with(expected), "{text}");
    }
}

#[test]
fn the_manual_has_the_table() {
    let row = |&(operation, title): &(Operation, &str)| {
        let cells = [Decision::Refuse, Decision::Wait, Decision::Supersede].map(|decision| {
            let holds = |activity, version| decide(operation, activity, version) == decision;
            let listed =
                Activity::ALL.iter().filter(|(activity, _)| holds(*activity, ClusterVersion::NEWEST));
            listed.map(|(_, title)| *title).collect::<Vec<_>>().join(", ")
        });
        format!("| {title} | {} |\n", cells.join(" | "))
    };
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/conflicts.md");
    let page = std::fs::read_to_string(path).unwrap();
    let header = "| request | is refused during | waits for | ends |\n|---|---|---|---|\n";
    let rows: String = Operation::ALL.iter().map(row).collect();
    let expected = format!("{}{header}{rows}", page.split_once(header).unwrap().0);
    if std::env::var_os("WRITE_DOCS").is_some() {
        return std::fs::write(path, expected).unwrap();
    }
    assert_eq!(page, expected, "run this test with WRITE_DOCS=1");
}
