//! Every wait of a migration or a drain ends: in a failure, in the fallback, or in a listed reason.

use rempart_api::migration::{DrainFallback, DrainItemState};

use super::*;
use crate::drain_status;

impl World {
    fn fail_backup(&mut self, backup: &Urn) {
        let event = crate::BackupEvent::Failed(failure("TargetUnreachable").unwrap());
        self.done(Command::Backup(crate::BackupCommand {
            host: "h1".into(),
            backup: self.get(backup).uid,
            event,
        }));
    }

    /// Returns a world in which the guest of `vm` does not release the detached volume `data`.
    fn with_hung_guest() -> World {
        let mut world = World::for_migrations();
        world.created(&volume("data"), volume_spec(1));
        world.updated(&vm(), instance_with("boot", data_volumes(&["data"])));
        world.report("h1");
        world.updated(&vm(), instance_spec("boot"));
        world
    }

    fn limit_of(&self, urn: &Urn) -> u64 {
        let object = self.get(urn);
        crate::limit_seconds(&self.state, object, crate::current_step(&self.state, object).unwrap().step)
    }

    /// Lets migration `m` miss its deadline, which must be short, and returns its failure.
    fn time_out(&mut self) -> String {
        assert!(self.limit_of(&migration("m")) <= 300);
        self.expire(&migration("m"));
        self.lead();
        self.progress("m").failure.unwrap()
    }
}

fn ready() -> MigrationEvent {
    MigrationEvent::Ready("10.0.0.2:7090".into())
}

#[test]
fn hung_guest_with_a_detachment_gets_the_fallback() {
    for (fallback, host, power) in [
        (DrainFallback::None, "h1", "on"),
        (DrainFallback::Cold, "h2", "on"),
        (DrainFallback::Shutdown, "h1", "off"),
    ] {
        let mut world = World::with_hung_guest();
        world.drain(fallback);
        assert_eq!((world.lead(), world.limit_of(&vm())), (0, 120));
        world.expire(&vm());
        if world.lead() > 0 {
            world.settle();
        }
        assert_eq!((world.host_of(&vm()), &*world.power_state(&vm())), (host, power));
        let status = world.status(&super::host("h1"));
        assert!(
            status["drain"]["settled"] == true
                && status.to_string().contains("does not release the detached volume data"),
            "{status}"
        );
    }
}

#[test]
fn cold_migration_does_not_wait_for_a_detachment() {
    let mut world = World::with_hung_guest();
    world.migrate("m", &vm(), json!({"cold": true})).unwrap();
    world.advance_to(Stopping);
    world.settle();
    world.assert_runs_on(&vm(), "h2");
}

#[test]
fn queued_migration_is_listed_as_waiting_and_fails_once_the_work_stalls() {
    let mut world = World::with_hung_guest();
    world.migrate("m", &vm(), json!({})).unwrap();
    world.migration_event("h2", "m", ready());
    world.drain(DrainFallback::None);
    let item = drain_status(&world.state, "h1").unwrap().remaining.remove(0);
    let sent = &world.status(&host("h1"))["drain"]["remaining"][0];
    assert_eq!(sent["messageId"]["id"], "drain.migration-waits");
    let preview = crate::preview_drain(&world.state, "h1");
    assert_eq!(json!(preview)["moves"][0]["reasonId"]["id"], "migration.preview-waits");
    assert_eq!(item.state, DrainItemState::Waiting);
    assert_eq!(item.message, "migration m waits for the guest to release the detached volume data");
    world.expire(&vm());
    assert!(world.time_out().ends_with("the detached volume data"));
}

#[test]
fn migration_waits_for_a_backup_only_while_that_works() {
    for agent in ["0.3.0", "0.4.0"] {
        let mut world = World::migrating(Preparing);
        world.change_host("h1", |host| host.agent_version = agent.into());
        let backup = in_workspace(Kind::Backup, "b");
        world.created(&backup, json!({"instanceRef": "instances/vm"}));
        world.settle();
        assert_eq!(world.limit_of(&migration("m")), 6 * 3600);
        world.fail_backup(&backup);
        world.settle();
        if agent == "0.3.0" {
            assert!(world.time_out().ends_with("backups/b"));
        } else {
            world.assert_runs_on(&vm(), "h2");
        }
    }
}

#[test]
fn backup_does_not_keep_a_guest_off() {
    let mut world = World::migrating(Stopping);
    let backup = in_workspace(Kind::Backup, "b");
    world.created(&backup, json!({"instanceRef": "instances/vm"}));
    world.settle();
    world.assert_runs_on(&vm(), "h2");
    assert_eq!(
        crate::backup_task(&world.state, world.get(&backup)),
        Some((crate::BackupTask::Store, Some("h2")))
    );
}

#[test]
fn migration_fails_if_a_host_does_not_do_its_part() {
    for phase in [Preparing, Stopping] {
        let mut world = World::migrating(phase);
        assert!(world.time_out().starts_with("it timed out"));
        world.settle();
        world.assert_runs_on(&vm(), "h1");
    }
}

#[test]
fn overdue_migration_settles_a_drain_without_making_the_host_safe_to_reboot() {
    for (phase, drained, running) in
        [(Transferring, "h1", 1), (Transferring, "h2", 1), (Confirming, "h1", 0), (CleaningUp, "h1", 0)]
    {
        let mut world = World::migrating(phase);
        world.host_action(drained, HostAction::Drain(DrainFallback::Shutdown)).unwrap();
        world.expire(&migration("m"));
        let status = drain_status(&world.state, drained).unwrap();
        assert_eq!((status.settled, status.running, world.lead()), (true, running, 0), "{status:?}");
        assert!(status.remaining[0].message.contains("overdue"));
    }
}

#[test]
fn overdue_transfer_in_the_only_slot_is_named_for_the_other_guests() {
    let mut world = World::migrating(Transferring);
    world.change_host("h1", |host| {
        host.migration = Some(MigrationSupport { max_parallel: 1, receives: true })
    });
    world.run_on("h1", "other", json!({}));
    world.drain(DrainFallback::None);
    world.expire(&migration("m"));
    let status = drain_status(&world.state, "h1").unwrap();
    assert!(status.settled && status.running == 2, "{status:?}");
}

#[test]
fn failing_backup_keeps_its_volumes_on_one_host() {
    for subject in [vm(), volume("data")] {
        let mut world = World::for_migrations();
        world.created(&volume("data"), volume_spec(1));
        world.updated(&vm(), instance_with("boot", data_volumes(&["data"])));
        world.instance_action(&vm(), InstanceAction::Stop).unwrap();
        world.settle();
        let backup = in_workspace(Kind::Backup, "b");
        world.created(&backup, json!({"instanceRef": "instances/vm"}));
        world.settle();
        world.fail_backup(&backup);
        world.updated(&vm(), instance_spec("boot"));
        world.settle();
        world.migrate("m", &subject, json!({})).unwrap();
        world.settle();
        assert_eq!(world.host_of(&volume("boot")), world.host_of(&volume("data")), "{subject}");
        assert!(world.time_out().ends_with("backups/b"));
    }
}
