//! Adoption of orphans.

use rempart_api::fleet::{HostReport, LastObject, Leftover, LeftoverPart};
use rempart_api::{Kind, Urn};
use serde_json::json;
use uuid::Uuid;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::*;
use crate::core::object::Detail;
use crate::core::refusal::RefusalClass;
use crate::core::state::State;
use crate::desired::DesiredObject;
use crate::fixture::*;
use crate::fleet::orphans::orphans;

/// Returns a world restored from a backup that predates the volumes `boot` and `data` and the running instance `vm`; their leftovers
/// on host `h1`; and the lost state.
fn restored() -> (World, Vec<Leftover>, State) {
    let mut world = World::at(5).with_host();
    let backup = world.state.clone();
    world.created(&volume("boot"), volume_spec(2));
    world.created(&volume("data"), volume_spec(3));
    let data = data_volumes(&["block-storages/data"]);
    world.created(&instance("vm"), instance_with("block-storages/boot", data));
    world.report("h1");
    world.start(&instance("vm")).unwrap();
    world.report("h1");
    let original = world.state.clone();
    let desired = original.on_host("h1").filter_map(|object| original.desired(object));
    let left = desired.map(leftover_of).collect();
    world.restore(&backup);
    let compare = CompareCommand { host: "h1".into(), things: Vec::new() };
    world.done(Command::Compare(Box::new(compare)));
    world.apply(Command::Resume(ResumeCommand::default())).unwrap();
    (world, left, original)
}

fn report_leftovers(world: &mut World, leftovers: &[Leftover]) {
    world.join("h1", "a", HostReport { leftovers: leftovers.to_vec(), ..host_report() });
}

fn adopt(world: &mut World, uid: Uuid, urn: Option<Urn>) -> Outcome {
    let workspace_uid = Uuid::from_u128(0xfeed);
    world.apply(Command::Adopt(Box::new(AdoptCommand { host: "h1".into(), uid, urn, workspace_uid })))
}

fn guest(left: &[Leftover]) -> Uuid {
    left.iter().find(|left| left.parts == [LeftoverPart::Domain]).unwrap().uid
}

#[test]
fn adopt_restores_a_running_guest_and_its_disks() {
    let (mut world, mut left, original) = restored();
    let uid = guest(&left);
    report_leftovers(&mut world, &[]);
    refused(adopt(&mut world, uid, None), RefusalClass::NotFound, "has not reported an orphan");
    left.iter_mut().for_each(|left| left.running = true);
    report_leftovers(&mut world, &left);
    let listed = orphans(&world.state).items;
    assert_eq!(listed.len(), 3);
    for orphan in &listed {
        assert_eq!((orphan.repair, orphan.adoptable), (None, orphan.id == format!("h1:{uid}")), "{orphan:?}");
        assert!(orphan.last_reference.is_some() && orphan.message.contains("dopt"), "{orphan:?}");
    }
    for disk in left.iter().filter(|left| left.uid != uid) {
        refused(
            adopt(&mut world, disk.uid, None),
            RefusalClass::Conflict,
            &format!("running guest h1:{uid}"),
        );
    }
    assert_eq!(adopt(&mut world, uid, None), Ok(Answer::Accepted));
    assert_eq!(orphans(&world.state).items, []);
    for urn in [volume("boot"), volume("data"), instance("vm")] {
        let (now, before) = (world.get(&urn), original.get(&urn).unwrap());
        assert_eq!((now.uid, &now.spec), (before.uid, &before.spec), "{urn}");
        let epochs = [now, before].map(|object| object.placement().unwrap().epoch);
        assert!(epochs[0] > epochs[1], "must exceed the epoch sent to the host: {epochs:?}");
    }
    let (now, before) = (world.detail(&instance("vm")), &original.get(&instance("vm")).unwrap().detail);
    let Detail::Instance(before) = before else { panic!("{before:?}") };
    assert_eq!((&now.hardware, &now.power), (&before.hardware, &before.power), "nothing to do for its host");
    let desired = world.state.desired(world.get(&instance("vm")));
    assert!(matches!(desired, Some(DesiredObject::Instance(desired)) if desired.keep_seed));
    world.report("h1");
    assert_eq!(world.history(&instance("vm")), "active creating pending");
    assert_eq!(world.power_state(&instance("vm")), "on");
    // The adopted instance behaves like any other.
    world.stop(&instance("vm")).unwrap();
    world.report("h1");
    world.deleted(&instance("vm"));
    refused(adopt(&mut world, uid, None), RefusalClass::Conflict, "does not need to be adopted");
}

#[test]
fn adopt_refuses_a_name_in_use() {
    let (mut world, left, _) = restored();
    let uid = guest(&left);
    report_leftovers(&mut world, &left);
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("boot"));
    refused(adopt(&mut world, uid, None), RefusalClass::Conflict, "under a different name");
    refused(adopt(&mut world, uid, Some(volume("other"))), RefusalClass::Conflict, "is of kind");
    assert_eq!(adopt(&mut world, uid, Some(instance("other"))), Ok(Answer::Accepted));
    let disks = &world.detail(&instance("other")).hardware.as_ref().unwrap().disks;
    let names: Vec<_> =
        disks.iter().map(|disk| world.state.by_uid(disk.volume).unwrap().urn.name().to_owned()).collect();
    assert_eq!(names, [format!("disk-{}", disks[0].serial()), "data".to_owned()]);
}

#[test]
fn adopt_ignores_quota_and_recreates_the_workspace() {
    let (mut world, left, _) = restored();
    report_leftovers(&mut world, &left);
    world.deleted(&workspace("w1"));
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "quota": {"instances": 0}}));
    assert_eq!(adopt(&mut world, guest(&left), None), Ok(Answer::Accepted));
    assert_eq!(world.get(&workspace("w1")).uid, Uuid::from_u128(0xfeed));
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "suspended": true}));
}

#[test]
fn separately_adopted_volume_is_reused_by_its_guest() {
    let (mut world, mut left, _) = restored();
    let data = left.iter().position(|left| matches!(&left.last_desired.as_ref().unwrap().object, LastObject::Volume(volume) if volume.size_gb == 3)).unwrap();
    left.iter_mut().for_each(|left| left.running = false);
    report_leftovers(&mut world, &left);
    assert_eq!(adopt(&mut world, left[data].uid, None), Ok(Answer::Accepted));
    world.report("h1");
    assert_eq!(world.history(&volume("data")), "active creating pending");
    world.created(&volume("boot-2"), volume_spec(1));
    world.created(&instance("thief"), instance_with("boot-2", data_volumes(&["data"])));
    let uid = guest(&left);
    left.remove(data);
    report_leftovers(&mut world, &left);
    refused(adopt(&mut world, uid, None), RefusalClass::Conflict, "is attached to");
    world.deleted(&instance("thief"));
    world.report("h1");
    assert_eq!(adopt(&mut world, uid, None), Ok(Answer::Accepted));
}

#[test]
fn adopt_refuses_orphans_with_incomplete_records() {
    let (mut world, left, _) = restored();
    let uid = guest(&left);
    let report_with = |world: &mut World, change: &dyn Fn(&mut Leftover)| {
        let mut left = left.clone();
        left.iter_mut().for_each(change);
        report_leftovers(world, &left);
    };
    report_with(&mut world, &|left| left.last_desired = None);
    refused(adopt(&mut world, uid, None), RefusalClass::Conflict, "upgrade the agent");
    assert!(orphans(&world.state).items.iter().all(|orphan| !orphan.adoptable));

    // An older controller sent no origin: the orphan must be named, and gets a SKU of its size.
    report_with(&mut world, &|left| {
        let last = left.last_desired.as_mut().unwrap();
        (last.reference, last.sku_ref) = (None, None);
    });
    refused(adopt(&mut world, uid, None), RefusalClass::Conflict, "no record of the owner");
    let nowhere = Urn::in_workspace(Kind::Instance, "t9", "w1", "vm");
    refused(adopt(&mut world, uid, Some(nowhere)), RefusalClass::ParentNotFound, "t9");
    assert_eq!(adopt(&mut world, uid, Some(instance("vm"))), Ok(Answer::Accepted));
    let spec = serde_json::to_value(&world.get(&instance("vm")).spec).unwrap().to_string();
    assert!(spec.contains("skus/seca.dxs"), "{spec}");
}

#[test]
fn adopt_refuses_unreachable_host_and_suspended_tenant() {
    let (mut world, left, _) = restored();
    let uid = guest(&left);
    report_leftovers(&mut world, &left);
    world.disconnect("h1");
    refused(adopt(&mut world, uid, None), RefusalClass::Conflict, "is unreachable");
    report_leftovers(&mut world, &left);
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "suspended": true}));
    refused(adopt(&mut world, uid, None), RefusalClass::Conflict, "is suspended");
}

#[test]
fn adopt_refuses_quarantined_orphan_unless_running() {
    let (mut world, mut left, _) = restored();
    left.iter_mut().for_each(|left| left.running = false);
    let uid = guest(&left);
    report_leftovers(&mut world, &left);
    let order = OrphanCommand { host: "h1".into(), uid, action: OrphanAction::Quarantine };
    assert_eq!(world.apply(Command::Orphan(order)), Ok(Answer::Accepted));
    refused(adopt(&mut world, uid, None), RefusalClass::Conflict, "was ordered to quarantine");
    left.iter_mut().for_each(|left| left.running = true);
    report_leftovers(&mut world, &left);
    assert_eq!(adopt(&mut world, uid, None), Ok(Answer::Accepted));
    let host = &world.get(&Urn::global(Kind::Host, "h1")).detail;
    assert!(matches!(host, Detail::Host(host) if host.orders.is_empty()), "{host:?}");
}
