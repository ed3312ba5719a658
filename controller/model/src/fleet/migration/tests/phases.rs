//! Phases, orders, cancellation, failures and limits.

use super::*;
use crate::fleet::migration::MigrationOrder::{Abort, Discard, Keep, Receive, Send, TakeOver};

#[test]
fn each_phase_has_its_orders_placement_and_reservation() {
    let phases: [(_, &[_], &[_], _, _); 7] = [
        (Preparing, &[], &[Receive], "h1", 1024),
        (Queued, &[], &[Receive], "h1", 1024),
        (Stopping, &[MigrationOrder::Preflight], &[Receive], "h1", 1024),
        (Transferring, &[Send], &[Receive], "h1", 1024),
        (Confirming, &[Keep], &[TakeOver], "h2", 0),
        (CleaningUp, &[Discard], &[TakeOver], "h2", 0),
        (Finished, &[], &[], "h2", 0),
    ];
    for (phase, source, target, host, source_mib) in phases {
        let mut world = World::migrating(phase);
        assert_eq!((&*world.orders("h1"), &*world.orders("h2")), (source, target), "{phase:?}");
        assert_eq!([vm(), volume("boot")].map(|urn| world.host_of(&urn).to_owned()), [host; 2]);
        assert_eq!(["h1", "h2"].map(|host| world.state.allocated(host).memory_mib), [source_mib, 1024]);
        assert_eq!(world.status(&migration("m"))["phase"], phase.name());
        assert!(!world.status(&vm()).to_string().contains("h2"), "tenants see no host names");
        world.settle();
        world.assert_runs_on(&vm(), "h2");
        assert_eq!(world.get(&vm()).placement().unwrap().epoch, 2);
        assert_eq!(world.get(&migration("m")).status.state, Phase::Active);
    }
}

#[test]
fn live_migration_changes_neither_power_nor_version() {
    let before = World::for_migrations();
    let world = World::migrating(Finished);
    assert_eq!(world.detail(&vm()).power, before.detail(&vm()).power);
    assert_eq!(world.version(&vm()), before.version(&vm()));
    assert_eq!(world.events(&vm()), ["LiveMigrated"]);
}

#[test]
fn cold_migration_transfers_only_after_the_guest_has_stopped() {
    let mut world = World::migrating(Stopping);
    assert_eq!((world.lead(), world.detail(&vm()).power.on), (0, false));
    world.report("h1");
    world.lead();
    assert_eq!((world.progress("m").phase, world.progress("m").live), (Transferring, false));
    world.settle();
    world.assert_runs_on(&vm(), "h2");
    assert_eq!(world.events(&vm()), ["Migrated", "StoppedForMigration"]);
}

#[test]
fn failed_cold_migration_starts_the_guest_where_it_was() {
    let mut world = World::migrating(Stopping);
    world.settle_with(&aborted());
    world.assert_runs_on(&vm(), "h1");
    assert_eq!(world.progress("m").failure.unwrap(), "the connection was lost");
    assert_eq!(world.state.allocated("h2"), crate::Allocation::default());
}

#[test]
fn guest_that_shuts_down_before_the_transfer_moves_cold_and_stays_off() {
    let mut world = World::migrating(Preparing);
    world.report_instance(&vm(), |report| {
        (report.running, report.off_cause) = (false, Some(crate::OffCause::Guest));
    });
    world.settle();
    assert_eq!((world.host_of(&vm()), world.progress("m").live), ("h2", false));
    assert_eq!(world.power_state(&vm()), "off");
}

#[test]
fn cancel_is_accepted_until_the_handover() {
    for phase in PHASES {
        let mut world = World::migrating(phase);
        let is_early = phase < Confirming;
        for _ in 0..2 {
            assert_eq!(world.cancel("m").is_ok(), is_early, "{phase:?}");
        }
        world.settle();
        world.assert_runs_on(&vm(), if is_early { "h1" } else { "h2" });
        let outcome = if is_early { MigrationOutcome::Cancelled } else { MigrationOutcome::Succeeded };
        assert_eq!((world.progress("m").phase, world.progress("m").outcome), (Finished, Some(outcome)));
    }
}

#[test]
fn only_the_source_ends_a_transfer() {
    let mut world = World::migrating(Transferring);
    world.cancel("m").unwrap();
    world.migration_event("h2", "m", MigrationEvent::Refused("disk full".into()));
    world.disconnect("h1");
    world.disconnect("h2");
    world.lead();
    assert_eq!((world.orders("h1"), world.orders("h2")), (vec![Abort], vec![Receive]));
    world.migration_event("h1", "m", MigrationEvent::HandedOver);
    assert_eq!(
        (world.host_of(&vm()), world.progress("m").outcome),
        ("h2", Some(MigrationOutcome::Succeeded))
    );
}

#[test]
fn arrival_may_overtake_the_report_of_the_source() {
    let mut world = World::migrating(Transferring);
    world.migration_event("h2", "m", MigrationEvent::Arrived);
    assert_eq!((world.host_of(&vm()), world.orders("h1")), ("h2", vec![Discard]));
}

#[test]
fn events_from_the_wrong_host_change_nothing() {
    use MigrationEvent::{Arrived, Discarded, HandedOver, Ready, Refused, Sending, TakenOver};
    for phase in PHASES {
        let mut world = World::migrating(phase);
        world.join("h3", "a", migrating_host());
        let before = world.stored_objects();
        let of_target =
            [Ready("x".into()), Refused("x".into()), TakenOver, Arrived].map(|event| ("h1", event));
        let of_source = [Sending(1, 2), aborted(), HandedOver, Discarded].map(|event| ("h2", event));
        for (host, event) in of_target.into_iter().chain(of_source) {
            world.migration_event(host, "m", event.clone());
            world.migration_event("h3", "m", event);
        }
        assert_eq!(world.stored_objects(), before, "{phase:?}");
    }
}

#[test]
fn source_cannot_report_on_an_instance_that_has_left() {
    let mut world = World::migrating(Transferring);
    let report = crate::InstanceReport { running: false, ..instance_report(&world.state, world.get(&vm())) };
    world.migration_event("h1", "m", MigrationEvent::HandedOver);
    world.send_report("h1", vec![crate::ObjectReport::Instance(report)]);
    world.assert_runs_on(&vm(), "h2");
}

#[test]
fn unreachable_target_fails_a_migration_before_its_transfer() {
    for phase in [Preparing, Queued, Stopping] {
        let mut world = World::migrating(phase);
        world.disconnect("h2");
        world.settle();
        world.assert_runs_on(&vm(), "h1");
        assert_eq!(world.progress("m").failure.unwrap(), "host h2 is unreachable");
        refused(world.delete(&migration("m")), RefusalClass::Conflict, "has not finished");
        world.revoke("h2");
        world.settle();
        world.deleted(&migration("m"));
        assert!(world.is_gone(&migration("m")));
    }
}

#[test]
fn either_host_limits_parallel_transfers() {
    for limited in ["h1", "h2"] {
        let mut world = World::migrating(Transferring);
        world.change_host(limited, |host| {
            host.migration = Some(MigrationSupport { max_parallel: 1, receives: true })
        });
        let other = world.volume_on("h2", "other");
        world.migrate("next", &other, json!({})).unwrap();
        world.migration_event("h1", "next", MigrationEvent::Ready("10.0.0.1:7090".into()));
        assert_eq!((world.lead(), world.progress("next").phase), (0, Queued));
        let why = world.explanation(&migration("next")).unwrap().tenant;
        assert_eq!(why, format!("Waiting for other migrations of host {limited}."));
        world.migration_event("h1", "m", MigrationEvent::HandedOver);
        assert_eq!((world.lead(), world.progress("next").phase), (1, Transferring));
    }
}

#[test]
fn put_changes_only_the_labels_of_a_migration() {
    let mut world = World::migrating(Transferring);
    let before = world.progress("m");
    world.edit(&migration("m"), |put| _ = put.labels.insert("ticket".into(), "7".into())).unwrap();
    assert_eq!((world.progress("m"), world.get(&migration("m")).status.state), (before, Phase::Creating));
    let changed = world.put(&migration("m"), json!({"resource": vm().to_string(), "cold": true}));
    assert_eq!(changed.unwrap_err().sources[0].pointer, "/spec/cold");
}
