//! Drains.

use rempart_api::migration::{DrainFallback, DrainItemState, MigrationCause};

use super::*;
use crate::fleet::migration::drain_status;

impl World {
    pub(super) fn drain(&mut self, fallback: DrainFallback) {
        self.host_action("h1", HostAction::Drain(fallback)).unwrap();
    }

    /// Returns the state and the message of the only resource that the settled drain of `h1` has left.
    #[track_caller]
    pub(super) fn left_by_drain(&self) -> (DrainItemState, String) {
        let status = drain_status(&self.state, "h1").unwrap();
        assert!(status.settled && status.remaining.len() == 1, "{status:?}");
        (status.remaining[0].state, status.remaining[0].message.clone())
    }

    /// Fails every transfer, and waits out the delays between the attempts.
    pub(super) fn fail_transfers(&mut self, attempts: usize) {
        for _ in 0..attempts {
            self.clock += 600_000;
            self.lead();
            let (running, _) = self.state.migrations_of("h1").next().unwrap();
            let name = running.urn.name().to_owned();
            self.migration_event("h2", &name, MigrationEvent::Refused("disk full".into()));
            self.migration_event("h2", &name, MigrationEvent::Discarded);
        }
        self.clock += 600_000;
    }

    fn shut_down_by_drain() -> World {
        let mut world = World::for_migrations();
        world.host_action("h2", HostAction::Cordon).unwrap();
        world.drain(DrainFallback::Shutdown);
        world.settle();
        world
    }
}

#[test]
fn drain_empties_a_host_within_its_parallel_limit() {
    let mut world = World::for_migrations();
    let others = ["a", "b"].map(|name| world.run_on("h1", name, json!({})));
    let unattached = world.volume_on("h1", "unattached");
    world.stop(&others[1]).unwrap();
    world.report("h1");
    for _ in 0..4 {
        world.drain(DrainFallback::None);
        world.lead();
    }
    let status = drain_status(&world.state, "h1").unwrap();
    assert_eq!(
        (world.migrations().len(), status.settled, status.running, status.remaining.len()),
        (2, false, 2, 4)
    );
    world.settle();
    let status = drain_status(&world.state, "h1").unwrap();
    assert_eq!((status.settled, status.running, status.remaining), (true, 0, Vec::new()));
    assert_eq!(
        world.migrations().iter().map(|progress| progress.cause).collect::<Vec<_>>(),
        [MigrationCause::Drain; 4]
    );
    world.assert_runs_on(&others[0], "h2");
    assert_eq!((world.power_state(&others[1]).as_str(), world.host_of(&unattached)), ("off", "h2"));
    world.deleted(&host("h1"));
}

#[test]
fn drain_is_unsettled_while_the_host_takes_part_in_a_migration() {
    for (phase, drained) in PHASES.into_iter().flat_map(|phase| [(phase, "h1"), (phase, "h2")]) {
        let mut world = World::migrating(phase);
        world.join("h3", "a", migrating_host());
        world.host_action(drained, HostAction::Drain(DrainFallback::None)).unwrap();
        assert!(!drain_status(&world.state, drained).unwrap().settled, "{phase:?}");
        world.settle();
        assert_eq!(drain_status(&world.state, drained).unwrap().remaining, [], "{phase:?}");
        assert_eq!(world.power_state(&vm()), "on");
    }
}

#[test]
fn blocked_guest_keeps_running_and_moves_once_it_can() {
    let mut world = World::for_migrations();
    world.change_host("h2", |host| host.vcpus = 0);
    world.drain(DrainFallback::Cold);
    world.settle();
    let why = "no host can take it (h2: has insufficient vCPUs)".to_owned();
    assert_eq!(world.left_by_drain(), (DrainItemState::Blocked, why));
    world.assert_runs_on(&vm(), "h1");
    world.change_host("h2", |host| host.vcpus = 4);
    world.settle();
    assert_eq!(world.events(&vm()), ["LiveMigrated"]);
}

#[test]
fn drain_gives_up_after_three_failures_until_it_is_repeated() {
    let mut world = World::for_migrations();
    world.drain(DrainFallback::None);
    world.fail_transfers(3);
    assert_eq!(world.lead(), 0);
    assert!(world.left_by_drain().1.contains("3 migrations failed"));
    world.drain(DrainFallback::None);
    world.settle();
    world.assert_runs_on(&vm(), "h2");
}

#[test]
fn failed_migration_is_retried_after_a_delay() {
    let mut world = World::for_migrations();
    world.drain(DrainFallback::None);
    world.fail_transfers(1);
    world.clock -= 600_000;
    assert_eq!(world.lead(), 0);
    world.clock += 5_000;
    assert_eq!(world.lead(), 1);
}

#[test]
fn cold_fallback_follows_failed_live_migrations() {
    let mut world = World::for_migrations();
    world.drain(DrainFallback::Cold);
    world.fail_transfers(3);
    world.settle();
    world.assert_runs_on(&vm(), "h2");
    assert_eq!(
        world.migrations().iter().map(|progress| progress.live).collect::<Vec<_>>(),
        [true, true, true, false]
    );
}

#[test]
fn drain_neither_repeats_a_cancelled_migration_nor_falls_back() {
    let mut world = World::for_migrations();
    world.drain(DrainFallback::Shutdown);
    world.lead();
    let name = world.state.of_kind(Kind::Migration).next().unwrap().urn.name().to_owned();
    world.cancel(&name).unwrap();
    world.settle();
    assert_eq!(world.left_by_drain(), (DrainItemState::Blocked, format!("migration {name} was cancelled")));
}

#[test]
fn uncordon_starts_the_guests_that_the_drain_shut_down() {
    let uncordons: [fn(&mut World); 2] = [
        |world| _ = world.host_action("h1", HostAction::Uncordon),
        |world| world.updated(&host("h1"), json!({"zone": "a"})),
    ];
    for uncordon in uncordons {
        let mut world = World::shut_down_by_drain();
        world.drain(DrainFallback::None);
        assert_eq!(world.left_by_drain().0, DrainItemState::Stopped);
        assert_eq!(drain_status(&world.state, "h1").unwrap().running, 0);
        assert!(world.events(&vm()).contains(&"StoppedForMaintenance".to_owned()));
        uncordon(&mut world);
        world.settle();
        world.assert_runs_on(&vm(), "h1");
        assert_eq!(drain_status(&world.state, "h1"), None);
    }
}

#[test]
fn uncordon_respects_a_stop_or_a_suspension() {
    let changes: [fn(&mut World); 2] = [
        |world| _ = world.instance_action(&vm(), InstanceAction::Stop),
        |world| {
            world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "suspended": true}))
        },
    ];
    for change in changes {
        let mut world = World::shut_down_by_drain();
        change(&mut world);
        world.host_action("h1", HostAction::Uncordon).unwrap();
        world.settle();
        assert_eq!(world.power_state(&vm()), "off");
    }
}

#[test]
fn shutdown_fallback_spares_a_guest_that_only_has_to_wait() {
    let mut world = World::migrating(Preparing);
    world.cancel("m").unwrap();
    world.drain(DrainFallback::Shutdown);
    assert_eq!(world.lead(), 0, "the only target is still cleaning up");
    world.settle();
    world.clock += 5_000;
    world.settle();
    world.assert_runs_on(&vm(), "h2");
}

#[test]
fn shutdown_fallback_waits_out_a_short_outage() {
    let outages: [fn(&mut World, bool); 3] = [
        |world, is_up| if is_up { world.change_host("h2", |_| {}) } else { world.disconnect("h2") },
        |world, is_up| world.change_host("h2", |host| host.hypervisor.available = is_up),
        |world, is_up| world.change_host("h1", |host| host.hypervisor.available = is_up),
    ];
    for (set_up, returns) in outages.into_iter().flat_map(|outage| [(outage, true), (outage, false)]) {
        let mut world = World::for_migrations();
        set_up(&mut world, false);
        world.drain(DrainFallback::Shutdown);
        world.clock += 240_000;
        assert_eq!(world.lead(), 0);
        let status = drain_status(&world.state, "h1").unwrap();
        assert!(
            !status.settled && status.remaining[0].message.ends_with("unavailable for 5 minutes"),
            "{status:?}"
        );
        if returns {
            set_up(&mut world, true);
            world.settle();
            assert_eq!(world.events(&vm()), ["LiveMigrated"]);
        } else {
            world.clock += 60_000;
            assert_eq!(world.lead(), 1);
        }
    }
}

#[test]
fn outdated_shutdown_is_refused() {
    let mut world = World::for_migrations();
    let shut_down = crate::DueMigration::ShutDown(world.get(&vm()).uid, None).command(uuid::Uuid::nil());
    refused(world.apply(shut_down.clone()), RefusalClass::Conflict, "has changed");
    world.drain(DrainFallback::Shutdown);
    world.lead();
    refused(world.apply(shut_down), RefusalClass::Conflict, "has changed");
}

#[test]
fn drained_host_starts_no_guest_until_it_is_uncordoned() {
    let mut world = World::shut_down_by_drain();
    for action in [InstanceAction::Start, InstanceAction::Restart] {
        refused(world.instance_action(&vm(), action), RefusalClass::Conflict, "under maintenance");
    }
    refused(world.start(&vm()), RefusalClass::Conflict, "under maintenance");
    world.instance_action(&vm(), InstanceAction::Stop).unwrap();
    refused(world.instance_action(&vm(), InstanceAction::Start), RefusalClass::Conflict, "under maintenance");
    world.settle();
    refused(world.start(&vm()), RefusalClass::Conflict, "under maintenance");
    world.host_action("h1", HostAction::Uncordon).unwrap();
    world.start(&vm()).unwrap();
}

#[test]
fn drain_does_not_wait_for_an_attachment_that_cannot_happen() {
    let mut world = World::for_migrations();
    world.volume_on("h2", "data");
    world.updated(
        &vm(),
        instance_with("boot", json!({"dataVolumes": [{"deviceRef": "block-storages/data"}]})),
    );
    world.change_host("h2", |host| host.hypervisor.available = false);
    world.drain(DrainFallback::None);
    world.settle();
    let (state, why) = world.left_by_drain();
    assert!(state == DrainItemState::Blocked && why.contains("waits for a volume"), "{why}");
}

#[test]
fn volume_neither_enters_nor_leaves_ceph() {
    let mut world = World::for_migrations();
    world.migrate("in", &vm(), json!({"pool": "nfs"})).unwrap();
    world.settle();
    let local = world.volume_on("h1", "local");
    world.change_host("h1", |host| host.pools[0].ceph = Some(Default::default()));
    for (resource, pool) in [(local, "nfs"), (vm(), "local")] {
        refused(
            world.migrate("m", &resource, json!({"pool": pool})),
            RefusalClass::Conflict,
            "into or out of Ceph",
        );
    }
    world.migrate("m", &vm(), json!({"pool": "nfs"})).unwrap();
}

#[test]
fn drain_tries_another_target_and_lists_the_failed_attempt() {
    let mut world = World::for_migrations();
    world.join("h3", "a", migrating_host());
    world.drain(DrainFallback::Shutdown);
    world.fail_transfers(1);
    world.settle();
    world.assert_runs_on(&vm(), "h3");
    let events = &world.status(&host("h1"))["drainEvents"];
    assert_eq!(
        (&events[0]["kind"], &events[0]["message"]),
        (&json!("migration-failed"), &json!("host h2: disk full"))
    );
}

#[test]
fn drain_says_why_it_shut_a_guest_down() {
    let (_, message) = World::shut_down_by_drain().left_by_drain();
    assert!(message.ends_with("no host can take it (h2: is cordoned)"), "{message}");
}

#[test]
fn preview_counts_the_capacity_that_earlier_moves_take() {
    let mut world = World::for_migrations();
    let other = world.run_on("h1", "other", json!({}));
    world.limit_disk("h2", 1);
    world.drain(DrainFallback::Shutdown);
    let moves = json!(crate::preview_drain(&world.state, "h1").unwrap().moves);
    assert_eq!(moves[0], json!({"resource": other, "running": true, "action": "live", "target": "h2"}));
    assert!(
        moves[1]["action"] == "shutdown" && moves[1]["reason"].to_string().contains("disk space"),
        "{moves}"
    );
    world.settle();
    world.assert_runs_on(&other, "h2");
    assert_eq!(world.left_by_drain().0, DrainItemState::Stopped);
}

#[test]
fn removal_of_a_host_advises_a_drain_or_a_recovery() {
    let mut world = World::for_migrations();
    refused(world.delete(&host("h1")), RefusalClass::Conflict, "rempart host drain h1");
    world.disconnect("h1");
    refused(world.delete(&host("h1")), RefusalClass::Conflict, "rempart host recover h1");
}
