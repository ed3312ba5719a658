//! Work that a failure interrupts, and that must not stay stuck afterwards.

use rempart_api::migration::MigrationPhase;
use rempart_api::snapshot::COPIED_FROM;

use super::*;
use crate::core::command::MigrationEvent;

#[test]
fn recovery_deletes_backups_that_can_never_complete() {
    let mut world = World::for_failover(2);
    world.created(&volume("local"), volume_spec(1));
    world.run_from_volume("local", "h1");
    world.disconnect("h1");
    let backup = in_workspace(Kind::Backup, "late");
    world.created(&backup, json!({"instanceRef": "instances/local"}));
    world.host_action("h1", HostAction::Fence).unwrap();
    world.host_action("h1", HostAction::Recover).unwrap();
    world.evacuate("h1");
    assert!(world.state.get(&backup).is_none_or(|backup| backup.is_deleting()));
}

#[test]
fn fenced_target_keeps_the_order_for_an_instance_that_stays() {
    let mut world = World::for_failover(3);
    world.set_priority(&vm(), "off").unwrap();
    world.migrate("m", &vm(), json!({"host": "h2"})).unwrap();
    world.advance_to(MigrationPhase::Confirming);
    world.blocklist("h2");
    world.lead();
    assert_eq!(world.state.desired_migrations("h2").count(), 1);
    world.come_back("h2");
    world.settle();
    assert_eq!((world.host_of(&vm()), world.progress("m").phase), ("h2", MigrationPhase::Finished));
}

#[test]
fn instance_leaves_the_host_that_its_new_volume_has_just_reached() {
    let mut world = World::for_failover(3);
    world.created(&volume("data"), volume_spec(1));
    world.run_from_volume("data", "h2");
    world.deleted(&instance("data"));
    world.settle();
    world.updated(&vm(), instance_with("vm", json!({"dataVolumes": [{"deviceRef": "block-storages/data"}]})));
    world.lead();
    let name = world.state.of_kind(Kind::Migration).next().unwrap().urn.name().to_owned();
    world.migration_event("h1", &name, MigrationEvent::Ready("10.0.0.1:7445".into()));
    world.migration_event("h2", &name, MigrationEvent::HandedOver);
    world.blocklist("h1");
    world.lead();
    assert_eq!(world.progress(&name).phase, MigrationPhase::Confirming, "h1 may still return");
    world.host_action("h1", HostAction::Fence).unwrap();
    world.host_action("h1", HostAction::Recover).unwrap();
    world.lead();
    world.evacuate("h1");
    assert_eq!(
        (world.state.on_host("h1").count(), world.progress(&name).phase),
        (0, MigrationPhase::Finished)
    );
}

#[test]
fn transfer_ends_when_its_fenced_source_returns_and_its_target_does_not() {
    let mut world = World::for_failover(3);
    world.migrate("m", &vm(), json!({"host": "h2"})).unwrap();
    world.advance_to(MigrationPhase::Transferring);
    world.blocklist("h1");
    world.lead();
    world.come_back("h1");
    world.blocklist("h2");
    world.lead();
    assert_eq!((world.host_of(&vm()), world.progress("m").phase), ("h1", MigrationPhase::Finished));
    assert_eq!(world.failover("h2").evicted, 1);
}

#[test]
fn unfinished_copy_follows_its_source() {
    let mut world = World::for_failover(3);
    world.created(&in_workspace(Kind::Snapshot, "s"), json!({"instanceRef": "instances/vm"}));
    world.converge();
    let mut put = world.put_command(&volume("copy"), json!({"sizeGB": 1, "skuRef": "skus/ceph"}));
    put.extensions.insert(COPIED_FROM.to_owned(), "s".to_owned());
    world.apply(Command::Put(put.into())).unwrap();
    world.blocklist("h1");
    assert_eq!(world.state.evacuation_step(&volume("copy")), None);
    world.evacuate("h1");
    assert_eq!([world.host_of(&vm()), world.host_of(&volume("copy"))], ["h2"; 2]);
}

#[test]
fn guest_stopped_for_a_migration_still_has_a_step_after_a_restore() {
    let mut world = World::for_failover(2);
    world.migrate("m", &vm(), json!({"host": "h2", "cold": true})).unwrap();
    world.advance_to(MigrationPhase::Stopping);
    world.report("h1");
    world.restore(&world.state.clone());
    assert!(crate::core::transition::current_step(&world.state, world.get(&vm())).is_some());
}

#[test]
fn failure_during_a_lift_is_explained() {
    let mut world = World::for_failover(2);
    world.blocklist("h1");
    world.come_back("h1");
    world.step("h1", FailoverStep::Lift).unwrap();
    world.disconnect("h1");
    assert_eq!(world.failover("h1").hold, Some(FenceHold::LiftInterrupted));
}

#[test]
fn fence_proves_nothing_until_it_covers_the_address_that_its_host_returned_with() {
    for (address, is_own) in [([10, 0, 0, 50], true), ([10, 0, 0, 2], false)] {
        let mut world = World::for_failover(2);
        world.blocklist("h1");
        let late = world.blocklisted_step("h1").unwrap();
        let mut report = ceph_host("h1");
        report.pools[0].client_addresses.push(address.into());
        world.join("h1", "a", report);
        world.disconnect("h1");
        world.step("h1", late).unwrap();
        assert_eq!(world.state.evacuation_step(&vm()), None);
        world.step("h1", world.blocklisted_step("h1").unwrap()).unwrap();
        assert_eq!(world.state.evacuation_step(&vm()).is_some(), is_own);
        assert_eq!(world.failover("h1").blocklisted.contains(&address.into()), is_own);
    }
}
