//! Tests the intervals of each billable kind.

use rempart_api::Kind;
use serde_json::{Value, json};

use super::*;
use crate::core::command::{BackupEvent, Command, DeleteCommand, WindDownCommand};
use crate::fixture::*;
use crate::{Detail, StoredGeneration};

const GIB: u64 = 1 << 30;

fn meters(world: &World, urn: &Urn) -> Value {
    json!(world.get(urn).meters())
}

/// Returns the records of a resource, each as its duration in seconds and one of its meters. Every entry takes a second.
fn history(world: &World, urn: &Urn, meter: &str) -> Vec<(i64, Value)> {
    let records = world.usage.iter().filter(|record| record.urn == *urn);
    let seconds = |record: &UsageRecord| (record.to.unix_ms() - record.from.unix_ms()) / 1000;
    records.map(|record| (seconds(record), json!(record.meters)[meter].clone())).collect()
}

fn now(world: &World) -> Timestamp {
    world.state.core().clock
}

#[test]
fn instance_is_metered_from_its_placement_to_the_request_for_its_deletion() {
    let (mut world, vm) = (World::at(1).hostless(), instance("vm"));
    world.upgrade(6);
    world.created(&volume("boot"), volume_spec(1));
    world.created(&vm, instance_spec("boot"));
    assert_eq!([meters(&world, &vm), meters(&world, &volume("boot"))], [Value::Null, Value::Null]);
    world.join("h1", "a", host_report());
    world.place(&vm, "h1").unwrap();
    let sku = Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs");
    assert_eq!(meters(&world, &vm), json!({"sku": sku, "vCPU": 1, "memoryMiB": 1024, "running": false}));
    world.report("h1");
    world.start(&vm).unwrap();
    world.report("h1");
    world.clock += 60_000;
    world.disconnect("h1");
    world.deleted(&vm);
    assert_eq!(history(&world, &vm, "running"), [(3, json!(false)), (62, json!(true))]);
    assert_eq!(meters(&world, &vm), Value::Null, "its host has not confirmed the deletion");
    assert_eq!(meters(&world, &volume("boot"))["storageBytes"], GIB);
}

#[test]
fn new_size_counts_once_the_host_provides_it() {
    let (mut world, vm) = (World::for_migrations(), instance("vm"));
    let before = [meters(&world, &vm), meters(&world, &volume("boot"))];
    world.updated(&volume("boot"), volume_spec(5));
    world.workflow(&vm, "resize", json!({"sku": "big"})).unwrap();
    assert_eq!([meters(&world, &vm), meters(&world, &volume("boot"))], before);
    world.converge();
    let sku = Urn::in_tenant(Kind::InstanceSku, "public", "big");
    let resized = json!({"sku": sku, "vCPU": 2, "memoryMiB": 2048, "running": true});
    assert_eq!(meters(&world, &vm), resized);
    assert_eq!(meters(&world, &volume("boot"))["storageBytes"], 5 * GIB);
    // The guest keeps its size when the operator changes the SKU.
    world.updated(&sku, json!({"vCPU": 4, "ram": 4}));
    world.edit(&vm, |_| {}).unwrap();
    assert_eq!(meters(&world, &vm), resized);
}

#[test]
fn migration_and_failed_requests_close_no_interval() {
    let (mut world, vm) = (World::for_migrations(), instance("vm"));
    world.usage.clear();
    world.migrate("m", &vm, json!({})).unwrap();
    world.settle();
    assert_eq!(world.host_of(&vm), "h2");
    world.delete(&volume("boot")).unwrap_err();
    assert_eq!(world.usage, []);
}

#[test]
fn change_of_labels_begins_an_interval_and_a_retry_closes_none() {
    let (mut world, vm) = (World::for_migrations(), instance("vm"));
    world.usage.clear();
    world.edit(&vm, |put| _ = put.labels.insert("team".into(), "sales".into())).unwrap();
    let envelope = world.envelope(Command::Delete(DeleteCommand { urn: vm, if_unmodified_since: None }));
    world.apply_envelope(&envelope);
    world.apply_envelope(&envelope);
    let [first, second] = &world.usage[..] else { panic!("{:?}", world.usage) };
    assert_eq!((first.to, first.labels.get("team")), (second.from, None));
    assert_eq!(second.labels["team"], "sales");
}

#[test]
fn copies_count_once_they_exist() {
    let mut world = World::for_migrations();
    let [snapshot, backup] = [Kind::Snapshot, Kind::Backup].map(|kind| in_workspace(kind, "copy"));
    for copy in [&snapshot, &backup] {
        world.created(copy, json!({"blockStorageRef": "block-storages/boot"}));
        assert_eq!(meters(&world, copy), Value::Null);
        world.converge();
    }
    assert_eq!(meters(&world, &snapshot), json!({"storageBytes": GIB}));
    assert_eq!(meters(&world, &backup), Value::Null);
    let Detail::Backup(detail) = &world.get(&backup).detail else { panic!() };
    let (generation, sizes_gb, reads) = (detail.generation.unwrap(), vec![1], Vec::new());
    let stored = StoredGeneration { generation, bytes: 1234, sizes_gb, found_damage: false, reads };
    world.back_up(&backup, BackupEvent::StoredGeneration(stored));
    assert_eq!(meters(&world, &backup), json!({"storageBytes": 1234, "backupTarget": "main"}));
    let image = Urn::in_tenant(Kind::Image, "t1", "debian-12");
    assert_eq!(meters(&world, &image), json!({"storageBytes": 1}));
}

#[test]
fn gpus_and_network_services_have_meters() {
    let mut world = World::for_workflows();
    world.join("h1", "a", with_gpus(migrating_host(), &[rempart_api::gpu::GpuState::Idle]));
    world.add_gpu_skus();
    let vm = world.launched("vm", json!({"sku": "l4-1"}));
    assert_eq!(meters(&world, &vm)["gpus"], json!({"count": 1, "model": "l4"}));
    let [gateway, balancer] = [Kind::NatGateway, Kind::LoadBalancer].map(|kind| in_workspace(kind, "edge"));
    world.workflow(&gateway, "create-nat-gateway", json!({})).unwrap();
    world
        .workflow(
            &balancer,
            "configure",
            json!({"create": true, "addPorts": [{"port": 80}], "addMembers": ["vm"]}),
        )
        .unwrap();
    assert_eq!([meters(&world, &gateway), meters(&world, &balancer)], [json!({}), json!({})]);
    let address = world.state.of_kind(Kind::PublicIp).next().unwrap();
    assert_eq!(json!(address.meters()), json!({"ipv6": false}));
}

#[test]
fn parts_of_a_model_endpoint_name_it() {
    let mut world = World::with_endpoint();
    assert_eq!(meters(&world, &endpoint()), json!({}));
    world.deleted(&endpoint());
    world.reconcile_parts();
    let parts = world.usage.iter().filter(|record| record.part_of == Some(endpoint()));
    let kinds: std::collections::BTreeSet<Kind> = parts.map(|record| record.urn.kind()).collect();
    assert!(kinds.contains(&Kind::Instance) && kinds.contains(&Kind::BlockStorage), "{kinds:?}");
}

#[test]
fn records_name_a_tenant_that_is_removed_with_its_last_resource() {
    let mut world = World::for_workflows();
    let tenant = Urn::global(Kind::Tenant, "t1");
    let uid = world.get(&tenant).uid;
    world.created(&in_workspace(Kind::PublicIp, "ip"), json!({"version": "IPv4"}));
    world.updated(&tenant, json!({"owners": ["alice"], "suspended": true}));
    world.deleted(&tenant);
    while !world.is_gone(&tenant) {
        world.apply(Command::WindDown(WindDownCommand { tenant: "t1".into() })).unwrap();
    }
    assert_eq!(Vec::from_iter(world.usage.iter().map(|record| record.tenant_uid)), [uid, uid]);
}

#[test]
fn clock_that_runs_back_counts_no_time_twice() {
    let (mut world, vm) = (World::for_migrations(), instance("vm"));
    let since = now(&world);
    world.clock -= 3_600_000;
    world.stop(&vm).unwrap();
    world.report("h1");
    world.usage.clear();
    world.start(&vm).unwrap();
    world.report("h1");
    assert_eq!(world.usage, []);
    assert_eq!(world.get(&vm).interval.as_ref().unwrap().since, since);
}

#[test]
fn metering_begins_with_the_upgrade_or_with_the_restore_of_an_older_backup() {
    let mut upgraded = World::at(5).with_running_instance();
    assert!(upgraded.stored_objects().iter().all(|object| !object.contains("interval")));
    let mut restored = upgraded.clone();
    restored.restore(&upgraded.state);
    upgraded.upgrade(6);
    for world in [upgraded, restored] {
        let period = MeteredPeriod { since: now(&world), ..MeteredPeriod::default() };
        assert_eq!(world.state.core().metered.as_deref(), Some(&period));
        let opened = world.state.objects().filter_map(|object| Some(object.interval.as_ref()?.since));
        assert_eq!(Vec::from_iter(opened), [period.since; 2]);
    }
}

#[test]
fn restore_continues_the_intervals_and_marks_the_lost_period() {
    let (mut world, vm) = (World::for_migrations(), instance("vm"));
    let backup = world.state.clone();
    world.stop(&vm).unwrap();
    world.report("h1");
    world.restore(&backup);
    assert_eq!(world.get(&vm).interval, backup.get(&vm).unwrap().interval);
    assert_eq!(world.state.core().metered.as_ref().unwrap().unobserved, [(backup.core().clock, now(&world))]);
}
