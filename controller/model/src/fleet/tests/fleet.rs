//! Operator actions on hosts: enrolling, writing, cordoning, revoking, removing.

use rempart_api::{Kind, Urn};
use serde_json::json;

use crate::core::command::HostAction::{Cordon, Revoke, Uncordon};
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

fn host(name: &str) -> Urn {
    Urn::global(Kind::Host, name)
}

#[test]
fn enrolled_host_is_ready_once_connected() {
    let mut world = World::hostless();
    world.enrol("h1", 'a', Some("a")).unwrap();
    assert_eq!(world.history(&host("h1")), "creating pending");
    let identity = world.state.host_identity("h1").unwrap();
    assert_eq!((identity.key_sha256.as_str(), identity.revoked_at), ("a".repeat(64).as_str(), None));
    refused(world.connect("h1", 'b', "a"), RefusalClass::Conflict, "another server");
    refused(world.connect("h2", 'a', "a"), RefusalClass::Conflict, "not enrolled");
    world.connect("h1", 'a', "a").unwrap();
    assert_eq!(world.history(&host("h1")), "active creating pending");
    assert_eq!(world.version(&host("h1")), 1);
    world.enrol("h1", 'b', None).unwrap();
    refused(world.connect("h1", 'a', "a"), RefusalClass::Conflict, "another server");
    world.connect("h1", 'b', "a").unwrap();
    assert!(world.state.host_identity("h2").is_none());
}

#[test]
fn enrol_validates_name_key_and_zone() {
    let mut world = World::hostless();
    let pointer = |outcome| refused(outcome, RefusalClass::Invalid, "");
    assert_eq!(pointer(world.enrol("../h1", 'a', None)), "/host");
    assert_eq!(pointer(world.enrol("h1", 'A', None)), "/keySha256");
    assert_eq!(pointer(world.enrol("h1", 'a', Some("c"))), "/zone");
    world.enrol("h1", 'a', Some("a")).unwrap();
    refused(world.enrol("h1", 'b', Some("b")), RefusalClass::Conflict, "is in zone \"a\"");
    assert_eq!(world.state.host_identity("h1").unwrap().key_sha256, "a".repeat(64));
}

#[test]
fn zone_comes_from_token_or_host_and_is_fixed() {
    let mut world = World::hostless();
    world.enrol("h1", 'a', None).unwrap();
    world.connect("h1", 'a', "b").unwrap();
    refused(world.connect("h1", 'a', "a"), RefusalClass::Conflict, "is assigned to zone \"b\"");
    world.enrol("h2", 'a', Some("a")).unwrap();
    refused(world.connect("h2", 'a', "b"), RefusalClass::Conflict, "is assigned to zone \"a\"");
    world.updated(&host("h2"), json!({"zone": "b"}));
    world.connect("h2", 'a', "b").unwrap();
    let outcome = world.put(&host("h2"), json!({"zone": "a"}));
    assert_eq!(refused(outcome, RefusalClass::Invalid, "cannot be changed"), "/spec/zone");
}

#[test]
fn operator_settings_survive_host_reports() {
    let mut world = World::hostless();
    let spec = json!({"zone": "a", "overcommit": {"vcpuPercent": 200}});
    world.created(&host("h1"), spec);
    assert_eq!(world.history(&host("h1")), "creating pending");
    world.enrol("h1", 'a', None).unwrap();
    world.host_action("h1", Cordon).unwrap();
    assert_eq!((world.history(&host("h1")), world.version(&host("h1"))), ("creating pending".into(), 2));
    world.connect("h1", 'a', "a").unwrap();
    let stored = world.get(&host("h1")).spec.to_json();
    let overcommit = json!({"vcpuPercent": 200, "memoryPercent": 100, "diskPercent": 100});
    assert_eq!(stored, json!({"zone": "a", "cordoned": true, "overcommit": overcommit}));
    world.host_action("h1", Uncordon).unwrap();
    assert_eq!(world.history(&host("h1")), "active updating active creating pending");
    world.host_action("h1", Uncordon).unwrap();
    assert_eq!(world.version(&host("h1")), 3, "a repeated action is a no-op");
    world.disconnect("h1");
    world.updated(&host("h1"), json!({"zone": "a"}));
    assert_eq!(world.history(&host("h1")), "error updating error active updating active creating pending");
}

#[test]
fn overcommit_has_bounds() {
    let mut world = World::new();
    for (field, percent) in [("vcpuPercent", 9), ("memoryPercent", 1001), ("diskPercent", 10_001)] {
        let outcome = world.put(&host("h1"), json!({"zone": "a", "overcommit": {field: percent}}));
        assert_eq!(
            refused(outcome, RefusalClass::Invalid, "must be between 10 and"),
            format!("/spec/overcommit/{field}")
        );
    }
}

#[test]
fn revoked_host_is_ignored_until_it_enrols_again() {
    let mut world = World::hostless();
    world.join("h0", "a", host_report());
    refused(world.host_action("h0", Revoke), RefusalClass::Conflict, "never enrolled");
    world.enrol("h1", 'a', None).unwrap();
    world.connect("h1", 'a', "a").unwrap();
    world.host_action("h1", Revoke).unwrap();
    assert_eq!(world.history(&host("h1")), "error updating active creating pending");
    assert!(world.state.host_identity("h1").unwrap().revoked_at.is_some());
    world.host_action("h1", Revoke).unwrap();
    assert_eq!(world.version(&host("h1")), 2);
    refused(world.connect("h1", 'a', "a"), RefusalClass::Conflict, "was revoked");
    let report = ReportCommand { host: "h1".into(), objects: Vec::new() };
    assert!(world.state.report_changes_anything(&report));
    refused(world.apply(Command::Report(report)), RefusalClass::Conflict, "was revoked");
    world.enrol("h1", 'b', None).unwrap();
    world.connect("h1", 'b', "a").unwrap();
    assert_eq!(world.history(&host("h1")), "active updating error updating active creating pending");
}

#[test]
fn cordon_checks_kind_and_resource_version() {
    let mut world = World::with_instance();
    let act =
        |urn: Urn, version| Command::Host(HostCommand { urn, if_unmodified_since: version, action: Cordon });
    refused(world.apply(act(instance("vm"), None)), RefusalClass::Conflict, "is not a host");
    refused(world.apply(act(host("h9"), None)), RefusalClass::NotFound, "does not exist");
    refused(world.apply(act(host("h1"), Some(9))), RefusalClass::PreconditionFailed, "is at version 1");
}

#[test]
fn only_empty_host_is_deleted_with_its_identity() {
    let mut world = World::hostless();
    world.enrol("h1", 'a', Some("a")).unwrap();
    world.connect("h1", 'a', "a").unwrap();
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("boot"));
    refused(world.delete(&host("h1")), RefusalClass::Conflict, "has 1 instance and 1 volume;");
    world.deleted(&instance("vm"));
    world.report("h1");
    refused(world.delete(&host("h1")), RefusalClass::Conflict, "has 0 instances and 1 volume;");
    world.deleted(&volume("boot"));
    refused(world.delete(&host("h1")), RefusalClass::Conflict, "has 0 instances and 1 volume;");
    world.report("h1");
    // A host that will never come back can be removed.
    world.disconnect("h1");
    world.deleted(&host("h1"));
    assert!(world.is_gone(&host("h1")) && world.state.host_identity("h1").is_none());
    refused(world.connect("h1", 'a', "a"), RefusalClass::Conflict, "not enrolled, or was deleted");
}

#[test]
fn unchanged_report_is_detected() {
    let mut world = World::with_instance();
    let report = ReportCommand { host: "h1".into(), objects: world.converged_reports("h1") };
    assert!(world.state.report_changes_anything(&report));
    world.done(Command::Report(report.clone()));
    let rows = world.stored_objects();
    assert!(!world.state.report_changes_anything(&report));
    world.done(Command::Report(report));
    assert_eq!(world.stored_objects(), rows);
}
