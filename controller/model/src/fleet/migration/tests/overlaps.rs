//! Other requests that arrive during a migration, in each of its phases.

use super::*;
use crate::core::command::{BackupEvent, ReleaseCommand};
use crate::core::transition::{Step, current_step};

fn snapshot() -> Urn {
    in_workspace(Kind::Snapshot, "s")
}

fn of_vm() -> Value {
    json!({"instanceRef": "instances/vm"})
}

#[test]
fn stop_supersedes_a_live_migration() {
    for phase in PHASES {
        let mut world = World::migrating(phase);
        world.instance_action(&vm(), InstanceAction::Stop).unwrap();
        world.settle();
        let (outcome, host) = match phase {
            Preparing | Queued | Transferring => (MigrationOutcome::Superseded, "h1"),
            _ => (MigrationOutcome::Succeeded, "h2"),
        };
        assert_eq!((world.progress("m").outcome, world.host_of(&vm())), (Some(outcome), host), "{phase:?}");
        assert_eq!((world.power_state(&vm()).as_str(), world.state.in_flight().count()), ("off", 0));
    }
}

#[test]
fn deletion_leaves_nothing_on_either_host() {
    for (phase, is_too_late) in PHASES.map(|phase| (phase, false)).into_iter().chain([(Transferring, true)]) {
        let mut world = World::migrating(phase);
        world.deleted(&vm());
        world.deleted(&volume("boot"));
        if is_too_late {
            world.migration_event("h1", "m", MigrationEvent::HandedOver);
        }
        world.settle();
        assert!(world.is_gone(&vm()) && world.is_gone(&volume("boot")), "{phase:?}");
        assert_eq!(world.progress("m").phase, Finished);
        assert_eq!(["h1", "h2"].map(|host| world.state.allocated(host)), [crate::Allocation::default(); 2]);
    }
}

#[test]
fn source_keeps_the_volume_of_a_deleted_instance_until_the_proof() {
    let mut world = World::migrating(Confirming);
    world.deleted(&vm());
    world.report("h2");
    world.lead();
    assert_eq!(world.orders("h1"), [MigrationOrder::Keep]);
}

#[test]
fn growth_and_snapshots_take_effect_on_the_new_host() {
    for phase in PHASES {
        let mut world = World::migrating(phase);
        world.updated(&volume("boot"), volume_spec(2));
        world.created(&snapshot(), of_vm());
        world.settle();
        world.assert_runs_on(&vm(), "h2");
        assert_eq!(world.state.in_flight().count(), 0, "{phase:?}");
        assert_eq!(["h1", "h2"].map(|host| world.state.allocated(host).disk_mib), [0, 4096]);
    }
}

#[test]
fn growth_and_snapshots_need_space_on_the_target() {
    for phase in PHASES {
        let mut world = World::migrating(phase);
        world.limit_disk("h2", 1);
        let expected = (phase < Confirming).then_some(ErrorCode::Migrating);
        assert_eq!(code(world.put(&volume("boot"), volume_spec(2))), expected, "{phase:?}");
        assert_eq!(code(world.put(&snapshot(), of_vm())), expected, "{phase:?}");
    }
}

#[test]
fn deadlines_start_when_the_transfer_ends() {
    for end in [MigrationEvent::HandedOver, aborted()] {
        let mut world = World::migrating(Transferring);
        world.updated(&volume("boot"), volume_spec(2));
        world.updated(&vm(), instance_with("boot", json!({"userData": "new"})));
        world.created(&snapshot(), of_vm());
        let steps = |world: &World| {
            [volume("boot"), vm(), snapshot()].map(|urn| current_step(&world.state, world.get(&urn)).unwrap())
        };
        assert_eq!(steps(&world).map(|current| current.step), [Step::AwaitingMigration; 3]);
        world.clock += 3_600_000;
        world.migration_event("h1", "m", end);
        let expected =
            [Step::GrowingVolume, Step::ChangingGuest, Step::TakingSnapshot].map(|step| (step, world.clock));
        assert_eq!(steps(&world).map(|current| (current.step, current.since.unix_ms())), expected);
    }
}

#[test]
fn changes_of_the_hardware_are_refused_until_the_handover() {
    type Request = fn(&mut World) -> Option<crate::Refusal>;
    let requests: [Request; 4] = [
        |world| world.workflow(&vm(), "rebuild", json!({"image": "debian-12"})).err(),
        |world| world.workflow(&vm(), "resize", json!({"sku": "big"})).err(),
        |world| {
            world.created(&volume("data"), volume_spec(1));
            world.put(&vm(), instance_with("boot", data_volumes(&["data"]))).err()
        },
        |world| {
            let mut put = world.put_command(&volume("clone"), volume_spec(1));
            put.extensions.insert(rempart_api::snapshot::COPIED_FROM.into(), "s".into());
            world.apply(Command::Put(Box::new(put))).err()
        },
    ];
    for (phase, request) in PHASES.into_iter().flat_map(|phase| requests.map(|request| (phase, request))) {
        let mut world = World::for_migrations();
        world.created(&snapshot(), json!({"blockStorageRef": "block-storages/boot"}));
        world.settle();
        world.migrate("m", &vm(), json!({"cold": phase == Stopping})).unwrap();
        world.advance_to(phase);
        let refusal = request(&mut world);
        let expected = (phase < Confirming).then_some(Some(ErrorCode::Migrating));
        assert_eq!(refusal.as_ref().map(|refusal| refusal.code), expected, "{phase:?}: {refusal:?}");
        world.settle();
        world.assert_runs_on(&vm(), "h2");
        assert_eq!(world.state.allocated("h1"), crate::Allocation::default());
    }
}

#[test]
fn transfer_waits_for_a_backup() {
    let mut world = World::migrating(Preparing);
    let backup = in_workspace(Kind::Backup, "b");
    world.created(&backup, of_vm());
    world.settle();
    assert_eq!(world.explanation(&migration("m")).unwrap().tenant, format!("Waiting for {backup}."));
    world.back_up(&backup, BackupEvent::Stored(1));
    world.settle();
    world.assert_runs_on(&vm(), "h2");
}

#[test]
fn backup_during_the_transfer_is_made_by_the_new_host() {
    let mut world = World::migrating(Transferring);
    let backup = in_workspace(Kind::Backup, "b");
    world.created(&backup, of_vm());
    world.settle();
    let task = crate::backup_task(&world.state, world.get(&backup));
    assert_eq!(task, Some((crate::BackupTask::Store, Some("h2"))));
}

#[test]
fn snapshot_is_restored_before_or_after_the_transfer() {
    for phase in [Preparing, Transferring, Confirming] {
        let mut world = World::for_migrations();
        world.created(&snapshot(), of_vm());
        world.stop(&vm()).unwrap();
        world.settle();
        world.migrate("m", &vm(), json!({})).unwrap();
        world.advance_to(phase);
        world.revert(&snapshot()).unwrap();
        world.migration_event("h2", "m", MigrationEvent::Ready("10.0.0.2:7090".into()));
        assert_eq!(world.progress("m").phase, phase.max(Queued));
        world.settle();
        assert_eq!((world.host_of(&vm()), world.state.in_flight().count()), ("h2", 0));
    }
}

#[test]
fn instance_is_placed_when_its_volume_has_moved() {
    let mut world = World::for_migrations();
    let data = world.volume_on("h1", "data");
    world.migrate("m", &data, json!({})).unwrap();
    world.created(&instance("new"), instance_spec("data"));
    assert_eq!(world.get(&instance("new")).placement(), None);
    world.settle();
    world.place(&instance("new"), "h2").unwrap();
}

#[test]
fn neither_host_can_be_removed() {
    for phase in PHASES {
        let mut world = World::migrating(phase);
        for name in ["h1", "h2"] {
            assert_eq!(world.delete(&host(name)).unwrap_err().class, RefusalClass::Conflict, "{phase:?}");
        }
    }
}

#[test]
fn revoked_source_is_released_and_removed() {
    for phase in PHASES {
        let mut world = World::migrating(phase);
        world.revoke("h1");
        world.settle();
        if phase < Confirming {
            for urn in [vm(), volume("boot")] {
                world.deleted(&urn);
                let uid = world.get(&urn).uid;
                world.apply(Command::Release(ReleaseCommand { host: "h1".into(), uid })).unwrap();
            }
            world.settle();
        }
        assert_eq!(world.progress("m").phase, Finished, "{phase:?}");
        world.deleted(&host("h1"));
    }
}

#[test]
fn source_keeps_its_copy_when_the_unproven_target_is_revoked() {
    let mut world = World::migrating(Confirming);
    world.revoke("h2");
    world.lead();
    assert_eq!(world.progress("m").phase, Finished);
    assert_eq!(world.state.desired_migrations("h1").count(), 0, "nothing tells it to discard");
    assert!(world.state.has_left(world.get(&volume("boot")), "h1"));
}

#[test]
fn old_copy_becomes_an_orphan_when_the_migration_has_finished() {
    use rempart_api::fleet::Repair;
    for phase in [Confirming, CleaningUp, Finished] {
        let mut world = World::migrating(phase);
        let boot = world.get(&volume("boot"));
        let (uid, left) = (boot.uid, leftover_of(world.state.desired(boot).unwrap()));
        world.change_host("h1", |host| host.leftovers = vec![left]);
        assert_eq!(
            crate::fleet::orphans::orphans(&world.state).items[0].repair,
            (phase == Finished).then_some(Repair::Quarantine)
        );
        let order = crate::OrphanCommand { host: "h1".into(), uid, action: crate::OrphanAction::Quarantine };
        assert_eq!(world.apply(Command::Orphan(order)).is_ok(), phase == Finished);
    }
}

/// The waits of a cold migration that are no phases of their own.
const COLD_WAITS: [fn() -> World; 2] = [World::checking, World::awaiting_restart];

#[test]
fn stop_during_a_cold_wait_is_not_reported_as_an_outage() {
    for mut world in COLD_WAITS.map(|world| world()) {
        world.instance_action(&vm(), InstanceAction::Stop).unwrap();
        world.settle();
        assert_eq!((world.power_state(&vm()).as_str(), world.state.in_flight().count()), ("off", 0));
        assert_ne!(world.get(&migration("m")).migration().unwrap().guest, Some(crate::GuestImpact::LeftOff));
    }
}

#[test]
fn deletion_during_a_cold_wait_frees_both_hosts() {
    for mut world in COLD_WAITS.map(|world| world()) {
        world.deleted(&vm());
        world.deleted(&volume("boot"));
        world.settle();
        assert_eq!(world.progress("m").phase, Finished);
        assert_eq!(["h1", "h2"].map(|host| world.state.allocated(host)), [crate::Allocation::default(); 2]);
    }
}

#[test]
fn growth_and_snapshots_during_a_cold_wait_complete() {
    for mut world in COLD_WAITS.map(|world| world()) {
        world.updated(&volume("boot"), volume_spec(2));
        world.created(&snapshot(), of_vm());
        world.settle();
        world.assert_runs_on(&vm(), "h2");
        assert_eq!((world.state.allocated("h2").disk_mib, world.state.in_flight().count()), (4096, 0));
    }
}

#[test]
fn backup_during_a_preflight_check_postpones_the_shutdown() {
    let mut world = World::checking();
    world.created(&in_workspace(Kind::Backup, "b"), of_vm());
    world.settle();
    assert_eq!((world.progress("m").phase, world.power_state(&vm()).as_str()), (Queued, "on"));
}

#[test]
fn rebuild_is_refused_during_a_preflight_check_and_follows_a_cold_move() {
    for (mut world, expected) in
        [(World::checking(), Some(ErrorCode::Migrating)), (World::awaiting_restart(), None)]
    {
        let refusal = world.workflow(&vm(), "rebuild", json!({"image": "debian-12"})).err();
        assert_eq!(refusal.map(|refusal| refusal.code), expected.map(Some));
        world.settle();
        world.assert_runs_on(&vm(), "h2");
        assert_eq!((world.progress("m").phase, world.progress("m").failure), (Finished, None));
    }
}
