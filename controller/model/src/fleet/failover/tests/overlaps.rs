//! A host that fails during other operations on its instance.

use rempart_api::hardware::{HardwareProfile, PROFILE, WATCHDOG};
use rempart_api::migration::{DrainFallback, MigrationOutcome, MigrationPhase};

use super::*;
use crate::core::command::MigrationEvent;
use crate::fleet::migration::MigrationOrder;

type Operation<'a> = &'a dyn Fn(&mut World);

fn fail_over(world: &mut World) {
    world.blocklist("h1");
    world.evacuate("h1");
    world.evacuate("h1");
    world.settle();
}

#[test]
fn pending_changes_complete_on_the_new_host() {
    let snapshot = in_workspace(Kind::Snapshot, "s");
    let operations: [(&str, Operation<'_>); 7] = [
        ("off", &|world| drop(world.stop(&vm()).unwrap())),
        ("on", &|world| drop(world.restart(&vm()).unwrap())),
        ("on", &|world| world.updated(&volume("vm"), json!({"sizeGB": 2, "skuRef": "skus/ceph"}))),
        ("on", &|world| world.created(&snapshot, json!({"instanceRef": "instances/vm"}))),
        ("on", &|world| drop(world.workflow(&vm(), "resize", json!({"sku": "big"})).unwrap())),
        ("on", &|world| drop(world.workflow(&vm(), "rebuild", json!({"image": "debian-12"})).unwrap())),
        ("on", &|world| {
            world.ceph_volume("data");
            world.updated(
                &vm(),
                instance_with("vm", json!({"dataVolumes": [{"deviceRef": "block-storages/data"}]})),
            );
            world.report("h1");
            world.updated(&vm(), instance_spec("vm"));
        }),
    ];
    for (position, (power, operation)) in operations.into_iter().enumerate() {
        let mut world = World::for_failover(2);
        operation(&mut world);
        fail_over(&mut world);
        assert_eq!(world.state.on_host("h1").count(), 0, "operation {position}");
        assert_eq!(
            (world.get(&vm()).status.state, &*world.power_state(&vm())),
            (Phase::Active, power),
            "operation {position}"
        );
        assert!(
            world.state.on_host("h2").all(|object| object.work().unwrap().is_done()),
            "operation {position}"
        );
    }
}

#[test]
fn new_host_gets_the_profile_and_the_watchdog() {
    let mut world = World::for_failover(2);
    let hardware = [(PROFILE, "ignition"), (WATCHDOG, "on")].map(|(key, value)| (key.into(), value.into()));
    world.edit(&vm(), |put| put.extensions.extend(hardware)).unwrap();
    fail_over(&mut world);
    let mut desired = world.state.on_host("h2").filter_map(|object| world.state.desired(object));
    assert!(desired.any(|object| matches!(object,
        crate::DesiredObject::Instance(instance) if instance.profile == HardwareProfile::Ignition && instance.watchdog)));
}

#[test]
fn deletion_completes_without_the_host() {
    let mut world = World::for_failover(2);
    world.deleted(&vm());
    world.deleted(&volume("vm"));
    fail_over(&mut world);
    assert!(world.is_gone(&vm()) && world.is_gone(&volume("vm")));
    assert_eq!(world.failover("h1").evicted, 1, "the host must still stop its guest");
}

#[test]
fn guest_that_a_drain_stopped_starts_on_its_new_host() {
    let mut world = World::for_failover(2);
    world.host_action("h2", HostAction::Cordon).unwrap();
    world.host_action("h1", HostAction::Drain(DrainFallback::Shutdown)).unwrap();
    world.settle();
    assert_eq!(world.power_state(&vm()), "off");
    world.blocklist("h1");
    world.host_action("h2", HostAction::Uncordon).unwrap();
    world.evacuate("h1");
    world.settle();
    assert_eq!((world.host_of(&vm()), &*world.power_state(&vm())), ("h2", "on"));
}

fn migrating(phase: MigrationPhase) -> World {
    let mut world = World::for_failover(3);
    world.migrate("m", &vm(), json!({"host": "h2", "cold": phase == MigrationPhase::Stopping})).unwrap();
    if phase == MigrationPhase::Queued {
        world.updated(&vm(), instance_with("vm", json!({"userData": "keeps it queued"})));
        world.migration_event("h2", "m", MigrationEvent::Ready("10.0.0.2:7445".into()));
    } else {
        world.advance_to(phase);
    }
    world
}

#[test]
fn guest_runs_again_whichever_host_of_its_migration_fails() {
    use MigrationPhase::{CleaningUp, Confirming, Finished, Preparing, Queued, Stopping, Transferring};
    for (phase, host) in [Preparing, Queued, Stopping, Transferring, Confirming, CleaningUp]
        .into_iter()
        .flat_map(|phase| [(phase, "h1"), (phase, "h2")])
    {
        let mut world = migrating(phase);
        world.step(host, world.fence_step(host)).unwrap();
        world.blocklisted_step(host).map(|step| world.step(host, step).unwrap());
        for _ in 0..2 {
            world.settle();
            world.evacuate(host);
        }
        world.settle();
        assert_ne!(world.host_of(&vm()), host, "{phase:?}");
        assert_eq!(
            (&*world.power_state(&vm()), world.progress("m").phase),
            ("on", Finished),
            "{phase:?}, {host}"
        );
    }
}

#[test]
fn target_decides_the_transfer_of_a_fenced_source() {
    for (event, outcome) in [
        (MigrationEvent::TakenOver, MigrationOutcome::Succeeded),
        (MigrationEvent::Discarded, MigrationOutcome::Failed),
    ] {
        let mut world = migrating(MigrationPhase::Transferring);
        world.blocklist("h1");
        world.lead();
        world.evacuate("h1");
        assert_eq!(world.host_of(&vm()), "h1", "the target may have taken over");
        assert_eq!(world.state.desired_migrations("h2").next().unwrap().order, MigrationOrder::Discard);
        world.come_back("h1");
        world.migration_event("h1", "m", MigrationEvent::HandedOver);
        assert_eq!(world.progress("m").outcome, None, "the target may have discarded its copy");
        world.migration_event("h2", "m", event);
        assert_eq!(world.progress("m").outcome, Some(outcome));
    }
}

#[test]
fn transfer_between_two_fenced_hosts_is_abandoned() {
    let mut world = migrating(MigrationPhase::Transferring);
    ["h1", "h2"].into_iter().for_each(|host| world.blocklist(host));
    world.settle();
    world.evacuate("h1");
    assert_eq!(
        (world.host_of(&vm()), world.failover("h1").evicted, world.failover("h2").evicted),
        ("h3", 1, 1)
    );
}

#[test]
fn exceeded_budget_prevents_neither_failover_nor_migration() {
    let mut world = World::for_failover(3);
    let prices = json!([{"item": "instance", "monthly": "10"}, {"item": "volume", "monthly": "1"}]);
    world.created(
        &Urn::global(Kind::PriceList, "p"),
        json!({"validFrom": "2020-01-01", "currency": "EUR", "prices": prices}),
    );
    let budget = Urn::in_tenant(Kind::Budget, "t1", "b");
    world.created(&budget, json!({"amount": 0, "currency": "EUR", "forWorkspace": "w1", "enforced": true}));
    world.disconnect("h1");
    world.blocklist("h1");
    world.evacuate("h1");
    world.settle();
    let survivor = world.host_of(&vm()).to_owned();
    assert_ne!(survivor, "h1");
    world.migrate("m", &vm(), json!({})).unwrap();
    world.settle();
    assert_ne!(world.host_of(&vm()), survivor);
    assert_eq!(
        (world.power_state(&vm()), &world.status(&budget)["monthlyRate"]),
        ("on".to_owned(), &json!("11.00"))
    );
}

#[test]
fn failover_of_a_host_is_one_notification_for_each_tenant() {
    let mut world = World::for_failover(3);
    world.run_in_ceph("db", "h1");
    world.subscribe();
    world.disconnect("h1");
    world.blocklist("h1");
    world.evacuate("h1");
    let sent = world.deliver("hook");
    assert!(sent == ["failover.completed db vm"] || sent == ["failover.completed vm db"], "{sent:?}");
    world.clock += 600_000;
    assert_eq!(world.deliver("hook"), [""; 0], "the host has none of the tenant's instances any more");
}
