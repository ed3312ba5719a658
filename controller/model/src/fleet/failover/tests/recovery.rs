//! An operator's recovery of a host with local volumes.

use super::*;
use crate::core::command::BackupEvent;
use crate::core::command::backups::StoredGeneration;
use crate::desired::DesiredObject;

/// `vm` is in Ceph and opts out. `saved` and `unsaved` have local volumes and a snapshot; only `saved` has a verified backup.
pub(super) fn failed_host() -> World {
    let mut world = World::for_failover(2);
    world.set_priority(&vm(), "off").unwrap();
    for name in ["saved", "unsaved"] {
        world.created(&volume(name), volume_spec(1));
        world.run_from_volume(name, "h1");
        world.created(
            &in_workspace(Kind::Snapshot, name),
            json!({"instanceRef": format!("instances/{name}")}),
        );
    }
    for name in ["old", "new", "unverified"] {
        let backup = in_workspace(Kind::Backup, name);
        world.created(&backup, json!({"instanceRef": "instances/saved"}));
        world.converge();
        let Detail::Backup(detail) = &world.get(&backup).detail else { unreachable!() };
        let stored = StoredGeneration {
            generation: detail.generation.unwrap(),
            bytes: 1,
            sizes_gb: vec![1],
            found_damage: false,
            reads: Vec::new(),
        };
        world.back_up(&backup, BackupEvent::StoredGeneration(stored));
        if name != "unverified" {
            world.back_up(&backup, BackupEvent::Checked(true));
        }
        world.converge();
    }
    world.disconnect("h1");
    world
}

#[test]
fn recovery_needs_a_confirmation_that_ends_when_the_host_connects() {
    let mut world = failed_host();
    refused(world.host_action("h2", HostAction::Fence), RefusalClass::Conflict, "has not failed");
    world.blocklist("h1");
    refused(world.host_action("h1", HostAction::Recover), RefusalClass::Conflict, "rempart host fence h1");
    world.host_action("h1", HostAction::Fence).unwrap();
    world.evacuate("h1");
    assert_eq!(world.failover("h1").remaining.len(), 3, "a confirmation alone discards no data");
    world.host_action("h1", HostAction::Recover).unwrap();
    world.come_back("h1");
    world.disconnect("h1");
    world.evacuate("h1");
    assert_eq!(world.failover("h1").remaining.len(), 3);
}

#[test]
fn recovery_restores_the_newest_verified_backups_and_empties_the_host() {
    let mut world = failed_host();
    let losses = world.failover("h1").remaining.into_iter().flat_map(|item| item.local_volumes);
    let losses: Vec<_> = losses.map(|volume| (volume.name, volume.backed_up_at.is_some())).collect();
    assert_eq!(losses, [("saved".to_owned(), true), ("unsaved".to_owned(), false)]);
    world.host_action("h1", HostAction::Fence).unwrap();
    world.host_action("h1", HostAction::Recover).unwrap();
    world.evacuate("h1");

    let desired = |name| world.state.desired(world.get(&volume(name)));
    assert!(
        matches!(desired("saved"), Some(DesiredObject::Volume(volume)) if volume.from_backup && volume.snapshots.is_empty())
    );
    assert_eq!(desired("unsaved"), None, "a lost volume is not replaced by a blank one");
    assert!(["saved", "unsaved"].iter().all(|name| world.status(&volume(name))["blank"].is_null()));
    refused(world.delete(&in_workspace(Kind::Backup, "new")), RefusalClass::Conflict, "will be restored");
    world.settle();
    assert_eq!(
        ["saved", "unsaved", "vm"].map(|name| world.power_state(&instance(name))),
        ["on", "off", "off"]
    );
    assert!(world.explanation(&volume("unsaved")).unwrap().tenant.contains("lost with its host"));
    assert_eq!(world.state.of_kind(Kind::Snapshot).count(), 0);
    world.deleted(&Urn::global(Kind::Host, "h1"));

    world.workflow(&instance("unsaved"), "rebuild", json!({"image": "debian-12"})).unwrap();
    world.settle();
    assert!(world.is_gone(&volume("unsaved")));
}

#[test]
fn only_an_instance_that_no_recovery_can_start_may_start_without_controllers() {
    let mut world = failed_host();
    let waits = |world: &World, name: &str| world.state.needs_permission_to_start(world.get(&instance(name)));
    assert_eq!(["vm", "saved", "unsaved"].map(|name| waits(&world, name)), [true, true, false]);
    world.come_back("h1");
    world.created(&in_workspace(Kind::Backup, "first"), json!({"instanceRef": "instances/unsaved"}));
    assert!(waits(&world, "unsaved"));
}

#[test]
fn restored_cluster_abandons_a_rebuild_whose_new_volume_is_on_another_host() {
    use crate::core::command::{CompareCommand, ResumeCommand};
    let mut world = World::for_failover(2);
    world.workflow(&vm(), "rebuild", json!({"image": "debian-12"})).unwrap();
    let new = world.get(world.get(&vm()).pending_volumes().next().unwrap()).clone();
    world.restore(&world.state.clone());
    let found = json!([{"uid": new.uid, "sort": "volume", "here": true, "going": false, "running": false, "moved": {"pool": new.pool()}}]);
    world.done(Command::Compare(Box::new(CompareCommand {
        host: "h2".into(),
        things: serde_json::from_value(found).unwrap(),
    })));
    world.apply(Command::Resume(ResumeCommand { without: vec!["h1".into()] })).unwrap();
    assert_eq!((world.host_of(&new.urn), world.get(&vm()).pending_volumes().next()), ("h2", None));
}
