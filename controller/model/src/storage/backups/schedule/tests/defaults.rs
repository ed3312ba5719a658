//! Tests what a schedule covers by default, and how it reports a refused backup.

use super::*;

/// Writes the schedule as a request does.
fn put_schedule(world: &mut World, spec: Value) -> Value {
    let mut put = world.put_command(&schedule(), spec);
    select_default_sources(&world.state, &mut put);
    world.apply(crate::Command::Put(Box::new(put))).unwrap();
    world.get(&schedule()).spec.to_json()
}

fn due(world: &World) -> Vec<(Urn, BackupSpec)> {
    let actions = scheduled(&world.state, Timestamp::from_unix_ms(world.clock + 60_000));
    let creation =
        |action| if let ScheduledAction::Create(urn, spec) = action { Some((urn, spec)) } else { None };
    actions.into_iter().filter_map(creation).collect()
}

fn due_sources(world: &World) -> Vec<String> {
    let source = |(_, spec): (Urn, BackupSpec)| {
        let source = spec.instance_ref.or(spec.block_storage_ref).unwrap().resource;
        Vec::from_iter(source.rsplit('/').take(2)).join(" of ")
    };
    due(world).into_iter().map(source).collect()
}

/// Returns a cluster with the instance `db`, which has a data volume, and the detached volume `old-boot`.
fn world_at(version: u32) -> World {
    let mut world = World::for_workflows_at(version);
    world.launched("db", json!({"sku": "dxs", "dataVolumes": [{"name": "db-data", "sizeGB": 1}]}));
    let old = world.launched("old", json!({"sku": "dxs"}));
    world.deleted(&old);
    world.converge();
    world
}

#[test]
fn new_schedule_covers_instances_as_units_and_the_other_volumes() {
    let mut world = world_at(7);
    let spec = put_schedule(&mut world, json!({}));
    assert_eq!(spec, json!({"everyHours": 24, "keep": 14, "allInstances": true, "allVolumes": true}));
    assert_eq!(due_sources(&world), ["old-boot of block-storages", "db of instances"]);

    put_schedule(&mut world, json!({"allVolumes": true}));
    assert_eq!(due_sources(&world).len(), 3);
}

#[test]
fn stored_schedule_without_sources_keeps_its_meaning() {
    let mut world = world_at(6);
    let stored = put_schedule(&mut world, json!({"keep": 1}));
    world.upgrade(7);
    assert_eq!(put_schedule(&mut world, stored), json!({"everyHours": 24, "keep": 1}));
    assert_eq!(
        due_sources(&world),
        ["db-boot", "db-data", "old-boot"].map(|name| format!("{name} of block-storages"))
    );
}

#[test]
fn full_quota_is_explained_and_notified_at_once() {
    let mut world = world_at(7);
    world.subscribe();
    put_schedule(&mut world, json!({"allInstances": true}));
    let tenant = Urn::global(Kind::Tenant, "t1");
    let evaluate = |world: &mut World, storage_gb: u32| {
        let mut spec = world.get(&tenant).spec.to_json();
        spec["quota"] = json!({"storageGB": storage_gb});
        world.put(&tenant, spec).unwrap();
        let backups = due(world);
        let refused = |(urn, spec): (Urn, BackupSpec)| {
            let refusal = world.put(&urn, json!(spec)).err()?;
            Some((urn, spec, refusal))
        };
        let refusals = Vec::from_iter(backups.into_iter().filter_map(refused));
        for report in schedule_reports(&world.state, &refusals, world.state.core.clock) {
            world.done(crate::Command::Schedule(Box::new(report)));
        }
        (world.explanation(&schedule()).map(|why| why.tenant.to_string()), world.deliver("hook"))
    };
    let (why, sent) = evaluate(&mut world, 1);
    let why = why.unwrap();
    assert!(why.contains("backup of db was refused") && why.contains("quota"), "{why}");
    assert!(sent.len() == 1 && sent[0].starts_with("backup.refused nightly"), "{sent:?}");
    assert_eq!(evaluate(&mut world, 1).1.len(), 0, "it is sent once");
    assert_eq!(evaluate(&mut world, 1000), (None, Vec::new()));
}
