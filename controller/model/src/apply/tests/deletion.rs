//! DELETE: refusals, and the conditions for final removal.

use super::*;
use crate::core::object::Object;

#[test]
fn unreferenced_resource_is_deleted_immediately() {
    let mut world = World::new();
    world.created(&volume("data"), volume_spec(1));
    world.deleted(&volume("data"));
    assert!(world.is_gone(&volume("data")));
    refused(world.delete(&volume("data")), RefusalClass::NotFound, "does not exist");
}

#[test]
fn delete_refuses_a_non_empty_parent() {
    let mut world = World::new();
    world.created(&volume("data"), volume_spec(1));
    refused(
        world.delete(&workspace("w1")),
        RefusalClass::Conflict,
        "still contains 1 resource; delete its contents",
    );
    refused(
        world.delete(&Urn::global(Kind::Tenant, "t1")),
        RefusalClass::Conflict,
        "still contains 2 resources. Suspend it first",
    );
    world.created(&network("net"), json!({"cidr": {"ipv4": "10.0.0.0/16"}, "skuRef": "n1k"}));
    refused(world.delete(&workspace("w1")), RefusalClass::Conflict, "still contains 2 resources");
    let gateway = json!({"routes": [{"destinationCidrBlock": "0.0.0.0/0", "targetRef": "instances/x"}]});
    world.created(&Urn::in_network(Kind::RouteTable, "t1", "w1", "net", "rt"), gateway);
    refused(world.delete(&network("net")), RefusalClass::Conflict, "still contains 1 resource");
}

#[test]
fn stack_deletion_completes_when_host_confirms() {
    let mut world = World::with_running_instance();
    let stack = [instance("vm"), volume("boot"), workspace("w1"), Urn::global(Kind::Tenant, "t1")];
    for urn in &stack {
        world.deleted(urn);
        assert!(world.get(urn).is_deleting() && world.history(urn).starts_with("deleting active"), "{urn}");
    }
    // The volume is desired present as long as the instance is there.
    world.report("h1");
    assert!(world.is_gone(&instance("vm")));
    assert!(!world.is_gone(&volume("boot")) && !world.is_gone(&workspace("w1")));
    world.report("h1");
    for urn in &stack {
        assert!(world.is_gone(urn), "{urn}");
    }
}

#[test]
fn deleting_instance_emits_change_for_its_deleted_volume() {
    let mut world = World::with_active_instance();
    world.deleted(&instance("vm"));
    world.deleted(&volume("boot"));
    world.send_report(
        "h1",
        world
            .converged_reports("h1")
            .into_iter()
            .filter(|report| matches!(report, ObjectReport::Volume(_)))
            .collect(),
    );
    let objects = world.converged_reports("h1");
    let report = world.envelope(Command::Report(ReportCommand { host: "h1".into(), objects }));
    let applied = world.apply_envelope(&report);
    let changed: Vec<_> = applied.changes.iter().map(|change| change.urn.name()).collect();
    assert_eq!(changed, ["vm", "boot"], "the volume's desired state changed with the instance's end");
    let (before, after) = (applied.changes[1].before.clone().unwrap(), world.get(&volume("boot")));
    let as_before = Object { changed_index: after.changed_index, ..(*before).clone() };
    assert_eq!(*after, as_before, "there was nothing to change but that it is heard of");
}

#[test]
fn delete_refuses_a_volume_of_a_live_instance() {
    let mut world = World::with_active_instance();
    refused(world.delete(&volume("boot")), RefusalClass::Conflict, "used by seca.compute/v1/tenants/t1");
    world.deleted(&instance("vm"));
    world.deleted(&volume("boot"));
    assert_eq!(world.explanation(&volume("boot")).unwrap().reason, "InUse");
}

#[test]
fn volume_survives_its_instance() {
    let mut world = World::with_active_instance();
    world.deleted(&instance("vm"));
    world.report("h1");
    assert!(world.is_gone(&instance("vm")));
    assert_eq!(world.history(&volume("boot")), "active creating pending");
    world.created(&instance("vm"), instance_spec("boot"));
    assert_eq!(&*world.get(&instance("vm")).placement().unwrap().host, "h1");
}

#[test]
fn repeated_delete_is_a_no_op_and_put_is_refused() {
    let mut world = World::with_active_instance();
    world.deleted(&instance("vm"));
    let rows = world.stored_objects();
    world.deleted(&instance("vm"));
    assert_eq!(world.stored_objects(), rows);
    refused(
        world.put(&instance("vm"), instance_spec("boot")),
        RefusalClass::Conflict,
        "its name can be reused once",
    );
    refused(world.start(&instance("vm")), RefusalClass::Conflict, "is deleting");
}

#[test]
fn put_refuses_a_parent_being_deleted() {
    let mut world = World::with_active_instance();
    world.deleted(&instance("vm"));
    world.deleted(&volume("boot"));
    world.deleted(&workspace("w1"));
    refused(
        world.put(&volume("new"), volume_spec(1)),
        RefusalClass::Conflict,
        "no resources can be created in it",
    );
    assert_eq!(
        world.explanation(&workspace("w1")).unwrap().tenant,
        "Waiting for 2 contained resources to be deleted."
    );
}

#[test]
fn unreported_instance_deletion_waits_for_host() {
    let mut world = World::with_instance();
    world.deleted(&instance("vm"));
    assert_eq!(world.history(&instance("vm")), "deleting creating pending");
    assert_eq!(world.version(&instance("vm")), 2);
    // A report that predates the deletion is ignored.
    world.report_instance(&instance("vm"), |report| (report.generation, report.present) = (1, false));
    assert!(!world.is_gone(&instance("vm")));
    world.report("h1");
    assert!(world.is_gone(&instance("vm")));
}

#[test]
fn unplaced_instance_is_deleted_immediately() {
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("boot"));
    world.deleted(&instance("vm"));
    assert!(world.is_gone(&instance("vm")));
    assert_eq!(world.state.waiting().count(), 0);
}

#[test]
fn failed_volume_in_use_is_not_removed() {
    let mut world = World::with_instance();
    world.deleted(&instance("vm"));
    world.deleted(&volume("boot"));
    let uid = world.get(&volume("boot")).uid;
    let missing = |failure| VolumeReport {
        has_tpm: false,
        uid,
        generation: 2,
        epoch: 1,
        present: false,
        failure,
        capture_failure: None,
        snapshots: None,
        locked: false,
    };
    for report in [missing(None), missing(failure("ImageMissing"))] {
        world.send_report("h1", vec![ObjectReport::Volume(report)]);
        assert!(world.get(&volume("boot")).placement().is_some());
    }
    world.report("h1");
    world.send_report("h1", vec![ObjectReport::Volume(missing(failure("ImageMissing")))]);
    assert!(!world.is_gone(&volume("boot")), "a failure is no absence");
    world.report("h1");
    assert!(world.is_gone(&volume("boot")));
}

#[test]
fn reused_name_gets_a_new_incarnation() {
    let mut world = World::with_active_instance();
    let first = world.get(&instance("vm")).clone();
    world.deleted(&instance("vm"));
    world.report("h1");
    world.created(&instance("vm"), instance_spec("boot"));
    let second = world.get(&instance("vm"));
    assert_ne!(first.uid, second.uid);
    assert_eq!(second.resource_version, 1);
    let stale = InstanceReport { uid: first.uid, ..instance_report(&world.state, second) };
    world.send_report("h1", vec![ObjectReport::Instance(stale)]);
    assert_eq!(world.history(&instance("vm")), "creating pending", "words about the old one");
}

#[test]
fn delete_refuses_a_non_empty_host() {
    let mut world = World::with_active_instance();
    let host = Urn::global(Kind::Host, "h1");
    refused(world.delete(&host), RefusalClass::Conflict, "still has");
    world.deleted(&instance("vm"));
    world.deleted(&volume("boot"));
    world.report("h1");
    world.report("h1");
    world.deleted(&host);
    assert!(world.is_gone(&host));
}
