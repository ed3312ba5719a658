//! Acceptance of host reports, and the effects of failures.

use rempart_api::Urn;
use serde_json::json;
use uuid::Uuid;

use crate::core::command::*;
use crate::fixture::*;

const VM: fn() -> Urn = || instance("vm");

/// Applies one report that must be dropped: nothing may change.
fn dropped(world: &mut World, host: &str, report: InstanceReport) {
    let rows = world.stored_objects();
    let command =
        Command::Report(ReportCommand { host: host.into(), objects: vec![ObjectReport::Instance(report)] });
    let envelope = world.envelope(command);
    let applied = world.apply_envelope(&envelope);
    assert_eq!(applied.changes, []);
    assert_eq!(world.stored_objects(), rows);
}

#[test]
fn stale_or_future_reports_are_dropped() {
    let mut world = World::with_active_instance();
    world.join("h2", "a", host_report());
    world.updated(&VM(), instance_with("boot", json!({"userData": "#new"})));
    let honest = instance_report(&world.state, world.get(&VM()));
    assert_eq!(honest.generation, 2);
    dropped(&mut world, "h1", InstanceReport { generation: 1, ..honest.clone() });
    dropped(&mut world, "h1", InstanceReport { generation: 1, failure: failure("Old"), ..honest.clone() });
    dropped(&mut world, "h1", InstanceReport { generation: 3, ..honest.clone() });
    dropped(&mut world, "h1", InstanceReport { epoch: 0, ..honest.clone() });
    dropped(&mut world, "h1", InstanceReport { epoch: 2, ..honest.clone() });
    dropped(&mut world, "h1", InstanceReport { uid: Uuid::from_u128(99 << 90), ..honest.clone() });
    let volume = world.get(&volume("boot")).uid;
    dropped(&mut world, "h1", InstanceReport { uid: volume, ..honest.clone() });
    dropped(&mut world, "h1", InstanceReport { power_generation: 1, ..honest.clone() });
    dropped(&mut world, "h1", InstanceReport { present: false, ..honest.clone() });
    dropped(&mut world, "h2", honest.clone());
    dropped(&mut world, "nobody", honest);
    world.report("h1");
    assert!(world.history(&VM()).starts_with("active updating"));
}

#[test]
fn repeated_report_is_a_no_op() {
    let mut world = World::with_running_instance();
    let honest = instance_report(&world.state, world.get(&VM()));
    dropped(&mut world, "h1", honest);
}

#[test]
fn failed_creation_recovers_through_creating() {
    let mut world = World::with_instance();
    world
        .report_instance(&VM(), |report| (report.present, report.failure) = (false, failure("ImageMissing")));
    assert_eq!(world.history(&VM()), "error creating pending");
    world.report("h1");
    assert_eq!(world.history(&VM()), "active creating error creating pending");
    assert_eq!(world.version(&VM()), 1);
}

#[test]
fn failed_update_recovers_through_updating() {
    let mut world = World::with_active_instance();
    world.updated(&VM(), instance_with("boot", json!({"userData": "#new"})));
    world.report_instance(&VM(), |report| report.failure = failure("SeedFailed"));
    assert_eq!(world.history(&VM()), "error updating active creating pending");
    let why = world.explanation(&VM()).unwrap();
    assert_eq!(why.reason, "SeedFailed");
    assert_eq!(why.tenant, "Its disk is broken. The operation is retried automatically.");
    assert!(why.operator.contains("h1") && why.operator.contains("/dev/sdb"));
    world.report("h1");
    assert_eq!(world.history(&VM()), "active updating error updating active creating pending");
    assert_eq!(world.explanation(&VM()), None);
}

#[test]
fn put_on_failed_instance_triggers_a_retry() {
    let mut world = World::with_instance();
    world
        .report_instance(&VM(), |report| (report.present, report.failure) = (false, failure("ImageMissing")));
    world.updated(&VM(), instance_spec("boot"));
    assert_eq!(world.history(&VM()), "creating error creating pending", "it was never created");
    // With the old generation, the host would have nothing new to report.
    world.report_instance(&VM(), |report| {
        assert_eq!(report.generation, 2);
        (report.present, report.failure) = (false, failure("ImageMissing"));
    });
    assert_eq!(world.history(&VM()), "error creating error creating pending");
    world.report("h1");
    assert!(world.history(&VM()).starts_with("active creating error"));
}

#[test]
fn active_instance_with_failure_stays_active() {
    let mut world = World::with_running_instance();
    world.report_instance(&VM(), |report| report.failure = failure("VolumeUnreadable"));
    assert!(world.history(&VM()).starts_with("active"));
    assert_eq!(world.status(&VM())["conditions"][0]["reason"], "VolumeUnreadable");
    world.updated(&VM(), instance_spec("boot"));
    assert!(world.history(&VM()).starts_with("updating active"));
    world.report_instance(&VM(), |report| report.failure = failure("VolumeUnreadable"));
    assert!(world.history(&VM()).starts_with("error updating active"));
    world.report("h1");
    assert!(world.history(&VM()).starts_with("active updating error updating active"));
}

#[test]
fn cleared_error_resumes_the_transition() {
    let mut world = World::with_active_instance();
    world.start(&VM()).unwrap();
    let not_started = |report: &mut InstanceReport| (report.running, report.power_generation) = (false, 0);
    world.report_instance(&VM(), |report| {
        not_started(report);
        report.failure = failure("Broken");
    });
    world.report_instance(&VM(), not_started);
    assert_eq!(world.history(&VM()), "updating error updating active creating pending");
    world.report("h1");
    assert_eq!(world.history(&VM()), "active updating error updating active creating pending");
}

#[test]
fn active_volume_with_failure_stays_active() {
    let mut world = World::with_active_instance();
    let uid = world.get(&volume("boot")).uid;
    let report = VolumeReport {
        has_tpm: false,
        uid,
        generation: 1,
        epoch: 1,
        present: false,
        failure: failure("PoolFull"),
        capture_failure: None,
        snapshots: None,
        locked: false,
    };
    world.send_report("h1", vec![ObjectReport::Volume(report)]);
    assert_eq!(world.history(&volume("boot")), "active creating pending");
    assert_eq!(world.explanation(&volume("boot")).unwrap().reason, "PoolFull");
    world.report("h1");
    assert_eq!(world.explanation(&volume("boot")), None);
}

#[test]
fn invalid_report_items_do_not_affect_valid_ones() {
    let mut world = World::with_instance();
    let mut objects = world.converged_reports("h1");
    let unknown =
        InstanceReport { uid: Uuid::from_u128(77 << 90), ..instance_report(&world.state, world.get(&VM())) };
    objects.insert(0, ObjectReport::Instance(unknown));
    world.send_report("h1", objects);
    assert_eq!(world.history(&VM()), "active creating pending");
}
