//! No guest is shut down for a move that cannot work, and a guest that ends up off is reported.

use rempart_api::migration::{DrainFallback, DrainItemState};

use super::*;
use crate::core::command::ObjectReport;

impl World {
    /// Reports every volume of `h1` as locked. The next ordinary report unlocks them.
    fn lock_volumes(&mut self) {
        let mut reports = self.converged_reports("h1");
        for report in &mut reports {
            if let ObjectReport::Volume(volume) = report {
                volume.locked = true;
            }
        }
        self.send_report("h1", reports);
    }

    pub(super) fn checking() -> World {
        let mut world = World::for_migrations();
        world.migrate("m", &vm(), json!({"cold": true})).unwrap();
        world.migration_event("h2", "m", MigrationEvent::Ready("10.0.0.2:7090".into()));
        assert_eq!(world.orders("h1"), [MigrationOrder::Preflight]);
        world
    }

    /// Completes a cold migration from its phase `Stopping`, except for the start of the guest on `h2`.
    fn move_without_start(&mut self) {
        self.report("h1");
        self.lead();
        self.migration_event("h1", "m", MigrationEvent::HandedOver);
        self.migration_event("h2", "m", MigrationEvent::Arrived);
        self.migration_event("h1", "m", MigrationEvent::Discarded);
    }

    pub(super) fn awaiting_restart() -> World {
        let mut world = World::migrating(Stopping);
        world.move_without_start();
        assert_eq!((world.lead(), world.progress("m").phase), (0, CleaningUp));
        world
    }

    fn shutdowns(&self) -> usize {
        self.events(&vm()).iter().filter(|reason| *reason == "StoppedForMigration").count()
    }
}

#[test]
fn guest_keeps_running_unless_the_preflight_check_passes_and_still_holds() {
    type Obstacle = fn(&mut World);
    let obstacles: [(Obstacle, &str); 6] = [
        (
            |world| world.migration_event("h1", "m", MigrationEvent::Refused("port closed".into())),
            "port closed",
        ),
        (|world| world.expire(&migration("m")), "timed out waiting for host h1 to reach host h2"),
        (World::lock_volumes, "volume boot is locked"),
        (|world| world.disconnect("h2"), "unreachable"),
        (|world| world.change_host("h2", |host| host.hypervisor.available = false), "libvirt"),
        (|world| _ = world.host_action("h2", HostAction::Drain(DrainFallback::None)), "being drained"),
    ];
    for (obstacle, reason) in obstacles {
        let mut world = World::checking();
        obstacle(&mut world);
        world.lead();
        world.migration_event("h1", "m", MigrationEvent::PreflightPassed);
        assert!(world.progress("m").failure.is_some_and(|failure| failure.contains(reason)), "{reason}");
        assert_eq!((world.shutdowns(), world.orders("h1")), (0, Vec::new()), "{reason}");
        world.assert_runs_on(&vm(), "h1");
    }
}

#[test]
fn only_the_first_result_of_the_source_counts() {
    let mut world = World::checking();
    world.migration_event("h2", "m", MigrationEvent::PreflightPassed);
    assert_eq!(world.progress("m").phase, Queued);
    world.migration_event("h1", "m", MigrationEvent::PreflightPassed);
    world.migration_event("h1", "m", MigrationEvent::Refused("the agent has lost the key".into()));
    world.settle();
    world.assert_runs_on(&vm(), "h2");
}

#[test]
fn locked_volume_is_visible_and_keeps_its_guest_running() {
    let mut world = World::for_migrations();
    world.lock_volumes();
    assert_eq!(world.status(&volume("boot"))["locked"], true);
    for cold in [false, true] {
        refused(
            world.migrate("m", &vm(), json!({"cold": cold})),
            RefusalClass::Conflict,
            "volume boot is locked",
        );
    }
    let resize = world.plan(&vm(), "resize", json!({"sku": "big"})).unwrap();
    assert!(format!("{resize:?}").contains("only after you unlock it"));
    world.drain(DrainFallback::Cold);
    assert_eq!((world.lead(), world.left_by_drain().0), (0, DrainItemState::Blocked));
    let copies = [Kind::Snapshot, Kind::Backup].map(|kind| in_workspace(kind, "copy"));
    copies.iter().for_each(|copy| world.created(copy, json!({"instanceRef": "instances/vm"})));
    for urn in copies.iter().chain(&[vm(), volume("boot")]) {
        assert_eq!(world.events(urn)[0], "VolumeLocked", "{urn}");
    }
    copies.iter().for_each(|copy| world.deleted(copy));
    world.settle();
    assert_eq!(world.events(&vm()), ["LiveMigrated"]);
}

#[test]
fn deletion_of_a_snapshot_names_the_locked_volume_that_it_waits_for() {
    let (mut world, snapshot) = (World::for_migrations(), in_workspace(Kind::Snapshot, "copy"));
    world.created(&snapshot, json!({"instanceRef": "instances/vm"}));
    world.settle();
    world.lock_volumes();
    assert_eq!(world.explanation(&snapshot), None);
    world.deleted(&snapshot);
    let why = world.explanation(&snapshot).unwrap();
    assert!(why.reason == "VolumeLocked" && why.tenant.contains("rempart volume unlock boot"), "{why:?}");
}

#[test]
fn stopped_instance_moves_with_a_locked_volume() {
    let mut world = World::for_migrations();
    world.stop(&vm()).unwrap();
    world.lock_volumes();
    world.migrate("m", &vm(), json!({})).unwrap();
}

#[test]
fn drain_restarts_a_guest_only_once_and_says_why() {
    let mut world = World::for_migrations();
    world.drain(DrainFallback::Cold);
    for _ in 0..7 {
        world.settle_with(&aborted());
        world.clock += 600_000;
    }
    assert_eq!(world.migrations().iter().filter(|progress| !progress.live).count(), 1);
    world.assert_runs_on(&vm(), "h1");
    assert!(world.left_by_drain().1.contains("only once"));
    let event = &world.status(&host("h1"))["drainEvents"][3];
    assert!(
        event["kind"] == "cold-fallback" && event["message"].to_string().contains("3 migrations failed"),
        "{event}"
    );
}

#[test]
fn older_agent_gets_no_cold_fallback_to_a_target_that_it_never_reached() {
    let mut world = World::for_migrations();
    world.change_host("h1", |host| host.agent_version = "0.3.0".into());
    world.drain(DrainFallback::Cold);
    assert!(crate::preview_drain(&world.state, "h1").unwrap().warnings[0].contains("host h1 is older"));
    world.fail_transfers(3);
    assert!(world.left_by_drain().1.contains("upgrade it first"));
    world.migrate("m", &vm(), json!({"cold": true})).unwrap();
    world.settle();
    world.assert_runs_on(&vm(), "h2");
}

#[test]
fn guest_that_does_not_start_on_the_target_fails_the_migration_and_the_drain() {
    let outages: [fn(&mut World); 4] = [
        |world| {
            world.report_instance(&vm(), |report| {
                (report.running, report.failure) = (false, failure("VolumeLocked"))
            })
        },
        |world| {
            world.report_instance(&vm(), |report| {
                (report.running, report.off_cause) = (false, Some(crate::OffCause::Crashed))
            })
        },
        |world| world.expire(&vm()),
        |world| world.disconnect("h2"),
    ];
    for outage in outages {
        let mut world = World::migrating(Stopping);
        world.drain(DrainFallback::Cold);
        world.move_without_start();
        assert_eq!((world.lead(), &world.status(&host("h1"))["drain"]["settled"]), (0, &json!(false)));
        outage(&mut world);
        world.lead();
        assert_eq!(world.get(&migration("m")).status.state, Phase::Error);
        assert!(world.progress("m").failure.unwrap().starts_with("its guest is off: "));
        let status = world.status(&host("h1"));
        assert!(
            status["drain"]["settled"] == true && status["drainEvents"][0]["kind"] == "guest-left-off",
            "{status}"
        );
        world.instance_action(&vm(), InstanceAction::Start).unwrap();
        world.report("h2");
        assert_eq!(world.status(&host("h1"))["drainEvents"], Value::Null);
    }
}

#[test]
fn shutdown_fallback_waits_out_a_short_failure_of_the_guest() {
    let mut world = World::for_migrations();
    world.report_instance(&vm(), |report| report.failure = failure("PausedByStorage"));
    world.drain(DrainFallback::Shutdown);
    assert_eq!(world.lead(), 0);
    world.clock += 120_000;
    assert_eq!(world.lead(), 1);
}

#[test]
fn drain_remembers_a_cancellation_however_many_migrations_follow() {
    let mut world = World::for_migrations();
    world.join("h3", "a", migrating_host());
    let other = world.volume_on("h2", "other");
    world.drain(DrainFallback::Cold);
    world.migrate("m", &vm(), json!({})).unwrap();
    world.cancel("m").unwrap();
    world.settle();
    for name in (0..50).map(|number| format!("other-{number}")) {
        world.migrate(&name, &other, json!({})).unwrap();
        world.cancel(&name).unwrap();
        world.migration_event("h3", &name, MigrationEvent::Discarded);
    }
    assert_eq!((world.migrations().len(), world.lead()), (50, 0));
}
