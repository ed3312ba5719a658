use rempart_api::action::InstanceAction;

use super::*;
use crate::core::refusal::RefusalClass;

fn vcpus(world: &World, urn: &Urn) -> u32 {
    world.detail(urn).hardware.as_ref().unwrap().vcpus
}

fn rebuilding() -> (World, Urn) {
    let mut world = World::for_workflows();
    let web = world.launched("web", json!({}));
    world.workflow(&web, "rebuild", json!({})).unwrap();
    (world, web)
}

#[test]
fn resize_holds_the_larger_size_until_the_guest_has_stopped() {
    let mut world = World::for_workflows();
    let web = world.launched("web", json!({"sku": "big"}));
    let planned = world.workflow(&web, "resize", json!({"sku": "dxs"})).unwrap();
    assert_eq!(listed(&planned), ["Update instance/web", "Restart instance/web"]);
    assert!(world.plan(&web, "resize", json!({"sku": "dxs"})).unwrap().batch.is_none());
    assert_eq!((vcpus(&world, &web), world.state.allocated("h1").vcpus), (2, 2));
    world.report("h1");
    assert_eq!((vcpus(&world, &web), world.status(&web)["state"].as_str()), (1, Some("updating")));
    world.report("h1");
    assert_eq!(
        (world.power_state(&web).as_str(), world.status(&web)["state"].as_str()),
        ("on", Some("active"))
    );
}

#[test]
fn resize_is_refused_before_the_guest_stops() {
    let mut world = World::for_workflows();
    let web = world.launched("web", json!({}));
    world.created(&Urn::in_tenant(Kind::InstanceSku, "public", "huge"), json!({"vCPU": 1, "ram": 60_000}));
    assert_eq!(code(world.plan(&web, "resize", json!({"sku": "huge"}))), Some(ErrorCode::NoCapacity));
    set_quota(&mut world, json!({"vCPU": 1}));
    assert_eq!(code(world.plan(&web, "resize", json!({"sku": "big"}))), Some(ErrorCode::QuotaExceeded));
}

#[test]
fn last_power_request_decides_whether_the_guest_runs_afterwards() {
    use InstanceAction::{Restart, Start, Stop};
    for (actions, expected) in
        [(vec![], "on"), (vec![Stop], "off"), (vec![Stop, Start], "on"), (vec![Restart], "on")]
    {
        let (mut world, web) = rebuilding();
        world.workflow(&web, "resize", json!({"sku": "big"})).unwrap();
        for action in actions {
            world.instance_action(&web, action).unwrap();
        }
        world.converge();
        assert_eq!((world.power_state(&web).as_str(), vcpus(&world, &web)), (expected, 2));
        assert_eq!(names(&world, &web, Kind::BlockStorage), ["web-boot-2"]);
        assert!(world.is_gone(&volume("web-boot")));
    }
}

#[test]
fn old_boot_volume_stays_until_the_guest_has_stopped() {
    let (mut world, web) = rebuilding();
    world.report_instance(&web, |report| {
        (report.running, report.power_generation) = (true, report.power_generation - 1)
    });
    assert!(!world.get(&volume("web-boot")).is_deleting());
    for kind in [Kind::Snapshot, Kind::Backup] {
        refused(
            world.put(&in_workspace(kind, "x"), json!({"instanceRef": "web"})),
            RefusalClass::Conflict,
            "is being rebuilt",
        );
    }
    assert!(world.plan(&web, "rebuild", json!({})).unwrap_err().detail.contains("is being rebuilt"));
    assert_eq!(world.delete(&volume("web-boot-2")).unwrap_err().code, Some(ErrorCode::UsedBy));
    let with_new_volume = instance_with("web-boot", data_volumes(&["web-boot-2"]));
    refused(world.put(&web, with_new_volume), RefusalClass::Conflict, "is being rebuilt");
}

#[test]
fn guest_that_runs_again_is_stopped_again() {
    let (mut world, web) = rebuilding();
    world.report_instance(&web, |report| report.running = true);
    assert_eq!(world.status(&web)["state"], "updating");
    world.converge();
    assert_eq!(names(&world, &web, Kind::BlockStorage), ["web-boot-2"]);
}

#[test]
fn deletion_abandons_a_rebuild() {
    let (mut world, web) = rebuilding();
    let planned = world.plan(&web, "delete", json!({})).unwrap();
    assert!(listed(&planned).contains(&"Delete block-storage/web-boot-2".to_owned()));
    world.deleted(&web);
    world.converge();
    assert!(world.is_gone(&volume("web-boot-2")) && !world.is_gone(&volume("web-boot")));
}

#[test]
fn suspended_tenant_gets_no_guest_started() {
    let (mut world, web) = rebuilding();
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "suspended": true}));
    world.converge();
    assert_eq!(world.power_state(&web), "off");
}

#[test]
fn rebuild_moves_schedules_and_keeps_a_volume_with_snapshots() {
    let mut world = World::for_workflows();
    let web = world.launched("web", json!({"stopped": true, "sizeGB": 3}));
    let schedule = in_workspace(Kind::BackupSchedule, "daily");
    world.created(&schedule, json!({"everyHours": 24, "keep": 1, "blockStorageRefs": ["web-boot"]}));
    world.created(&in_workspace(Kind::Snapshot, "s"), json!({"instanceRef": "web"}));
    let planned = world.workflow(&web, "rebuild", json!({"userData": "#new"})).unwrap();
    let expected = [
        "Create block-storage/web-boot-2",
        "Update instance/web",
        "Update backup-schedule/daily",
        "Keep block-storage/web-boot HasSnapshots",
    ];
    assert_eq!(listed(&planned), expected);
    world.converge();
    assert_eq!(names(&world, &schedule, Kind::BlockStorage), ["web-boot-2"]);
    assert_eq!(
        (world.power_state(&web).as_str(), world.status(&volume("web-boot-2"))["sizeGB"].as_u64()),
        ("off", Some(3))
    );
    assert_eq!(world.get(&web).spec.to_json()["userData"], "#new");
}

#[test]
fn old_boot_volume_survives_a_rebuild_that_fails() {
    let (mut world, web) = rebuilding();
    world.report("h1");
    world.report_instance(&web, |report| (report.running, report.failure) = (false, failure("ImageMissing")));
    assert_eq!(world.status(&web)["state"], "error");
    assert!(!world.get(&volume("web-boot")).is_deleting());
    assert!(
        listed(&world.plan(&web, "delete", json!({})).unwrap())
            .contains(&"Delete block-storage/web-boot".to_owned())
    );
    world.converge();
    assert!(world.is_gone(&volume("web-boot")));
}

#[test]
fn reattached_boot_volume_counts_as_a_data_volume() {
    let (mut world, web) = rebuilding();
    world.report("h1");
    world.report_instance(&web, |report| (report.running, report.failure) = (false, failure("ImageMissing")));
    let mut spec = world.get(&web).spec.to_json();
    spec["dataVolumes"] = json!([{"deviceRef": "web-boot"}]);
    world.updated(&web, spec);
    world.workflow(&web, "delete", json!({"dataVolumes": "none"})).unwrap();
    world.converge();
    assert!(world.is_gone(&web) && !world.is_gone(&volume("web-boot")));
}

#[test]
fn unreachable_host_refuses_a_change_that_could_not_be_withdrawn() {
    let mut world = World::for_workflows();
    let web = world.launched("web", json!({}));
    world.disconnect("h1");
    for (name, body) in [("rebuild", json!({})), ("resize", json!({"sku": "big"}))] {
        assert!(world.plan(&web, name, body).unwrap_err().detail.contains("is unavailable"), "{name}");
    }
}

#[test]
fn protected_instance_keeps_its_boot_volume_through_single_requests() {
    for version in [4, 5] {
        let mut world = World::for_workflows_at(version);
        world.created(&volume("old"), volume_spec(1));
        world.created(&volume("new"), volume_spec(1));
        world.created(&instance("db"), instance_spec("old"));
        world.protect(&instance("db"), "on").unwrap();
        let refusal = world.put(&instance("db"), instance_spec("new")).err().and_then(|refusal| refusal.code);
        assert_eq!(refusal, (version == 5).then_some(ErrorCode::Protected));
        assert_eq!(world.delete(&volume("old")).is_err(), version == 5);
    }
}

#[test]
fn protection_during_a_rebuild_saves_the_old_boot_volume() {
    let mut world = World::for_workflows();
    let db = world.launched("db", json!({}));
    world.workflow(&db, "rebuild", json!({})).unwrap();
    world.protect(&db, "on").unwrap();
    world.converge();
    assert_eq!(world.status(&volume("db-boot"))["state"], "active");
}

#[test]
fn rebuild_replaces_every_mention_of_the_boot_volume_in_a_schedule() {
    let mut world = World::for_workflows();
    let (db, schedule) = (world.launched("db", json!({})), in_workspace(Kind::BackupSchedule, "nightly"));
    world.created(&schedule, json!({"blockStorageRefs": ["db-boot", "block-storages/db-boot"]}));
    world.workflow(&db, "rebuild", json!({})).unwrap();
    assert_eq!(names(&world, &schedule, Kind::BlockStorage), ["db-boot-2"; 2]);
}
