//! Creation, replacement, versions and the exact condition histories.

use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::core::answer::Answer;
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

#[test]
fn hostless_resource_is_active_immediately() {
    let mut world = World::new();
    world.created(&volume("data"), volume_spec(1));
    world.created(&network("net"), json!({"cidr": {"ipv4": "10.0.0.0/16"}, "skuRef": "n1k"}));
    world.created(&Urn::in_tenant(Kind::Image, "t1", "image"), image_spec("data"));
    for urn in [workspace("w1"), volume("data"), network("net"), Urn::in_tenant(Kind::Image, "t1", "image")] {
        assert_eq!(world.history(&urn), "active creating pending", "{urn}");
        assert_eq!(world.version(&urn), 1, "{urn}");
    }
}

fn image_spec(volume: &str) -> Value {
    json!({"blockStorageRef": format!("workspaces/w1/block-storages/{volume}"), "cpuArchitecture": "amd64"})
}

#[test]
fn each_put_adds_updating_and_active() {
    let mut world = World::new();
    world.created(&volume("data"), volume_spec(1));
    world.updated(&volume("data"), volume_spec(2));
    assert_eq!(world.history(&volume("data")), "active updating active creating pending");
    world.updated(&volume("data"), volume_spec(2));
    assert_eq!(world.history(&volume("data")), "active updating active updating active creating pending");
}

#[test]
fn identical_puts_each_increment_the_version() {
    let mut world = World::new();
    let created: Vec<bool> = (0..10)
        .map(|_| match world.put(&workspace("w2"), json!({})) {
            Ok(Answer::Put { created, .. }) => created,
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(created.iter().filter(|created| **created).count(), 1);
    assert!(created[0]);
    assert_eq!(world.version(&workspace("w2")), 10);
    assert_eq!(
        world.get(&workspace("w2")).created_at.unix_ms() + 9 * 2000,
        world.get(&workspace("w2")).modified_at.unix_ms()
    );
}

/// Even for entries within one millisecond, `lastModifiedAt` shows a client that its copy is stale.
#[test]
fn every_put_changes_last_modified() {
    let mut world = World::new();
    let mut last = None;
    for version in 1..=5 {
        world.clock -= 1000;
        let _ = world.put(&workspace("w2"), json!({}));
        let object = world.get(&workspace("w2"));
        assert_eq!(object.resource_version, version);
        assert!(last < Some(object.modified_at), "version {version}: {last:?}");
        last = Some(object.modified_at);
    }
    world.clock -= 1000;
    world.deleted(&workspace("w2"));
}

#[test]
fn identical_put_causes_no_host_work() {
    let mut world = World::with_active_instance();
    let desired = world.state.desired(world.get(&instance("vm")));
    for _ in 0..10 {
        world.updated(&instance("vm"), instance_spec("boot"));
    }
    assert_eq!(world.version(&instance("vm")), 11);
    assert_eq!(world.state.desired(world.get(&instance("vm"))), desired);
    assert_eq!(phase_name(world.get(&instance("vm")).status.state), "active");
}

#[test]
fn history_keeps_32_newest_conditions() {
    let mut world = World::new();
    for _ in 0..20 {
        world.put(&workspace("w2"), json!({})).unwrap();
    }
    let history = world.history(&workspace("w2"));
    assert_eq!(history.split(' ').count(), 32);
    assert!(history.starts_with("active updating active updating") && !history.contains("pending"));
}

#[test]
fn an_instance_is_creating_until_its_host_reports() {
    let mut world = World::with_instance();
    assert_eq!(world.history(&instance("vm")), "creating pending");
    world.report("h1");
    assert_eq!(world.history(&instance("vm")), "active creating pending");
    assert_eq!(world.version(&instance("vm")), 1, "a report is no modification");
    assert_eq!(world.power_state(&instance("vm")), "off");
    assert!(world.status(&instance("vm")).get("powerStateSince").is_none(), "it was never started");
}

#[test]
fn a_put_joins_the_open_transition() {
    let mut world = World::with_instance();
    world.updated(&instance("vm"), instance_with("boot", json!({"userData": "#cloud-config"})));
    assert_eq!(world.history(&instance("vm")), "creating pending");
    assert_eq!(world.version(&instance("vm")), 2);
    world.report("h1");
    assert_eq!(world.history(&instance("vm")), "active creating pending");

    world.updated(&instance("vm"), instance_with("boot", json!({"userData": "#two"})));
    world.updated(&instance("vm"), instance_with("boot", json!({"userData": "#three"})));
    assert_eq!(world.history(&instance("vm")), "updating active creating pending");
    world.report("h1");
    assert_eq!(world.history(&instance("vm")), "active updating active creating pending");
}

#[test]
fn put_without_host_work_completes_immediately() {
    let mut world = World::with_active_instance();
    let mut put = world.put_command(&instance("vm"), instance_spec("boot"));
    put.labels.insert("tier".into(), "web".into());
    world.apply(Command::Put(Box::new(put))).unwrap();
    assert_eq!(world.history(&instance("vm")), "active updating active creating pending");
    assert_eq!(world.get(&instance("vm")).labels["tier"], "web");
    world.updated(&instance("vm"), instance_spec("boot"));
    assert!(world.get(&instance("vm")).labels.is_empty(), "a map that is left out is cleared");
}

#[test]
fn if_unmodified_since_must_match_the_version() {
    let mut world = World::new();
    let missing = world.put_at_version(&workspace("w2"), json!({}), 1);
    refused(missing, RefusalClass::PreconditionFailed, "does not exist");
    world.created(&workspace("w2"), json!({}));
    let stale = world.put_at_version(&workspace("w2"), json!({}), 2);
    refused(stale, RefusalClass::PreconditionFailed, "is at version 1, but the request expects version 2");
    assert!(world.put_at_version(&workspace("w2"), json!({}), 1).is_ok());
    let delete =
        |version| Command::Delete(DeleteCommand { urn: workspace("w2"), if_unmodified_since: Some(version) });
    refused(world.apply(delete(1)), RefusalClass::PreconditionFailed, "is at version 2");
    assert_eq!(world.apply(delete(2)), Ok(Answer::Accepted));

    let mut world = World::with_active_instance();
    let start = |version| {
        let action = PowerAction::Start;
        Command::Power(PowerCommand { urn: instance("vm"), if_unmodified_since: Some(version), action })
    };
    refused(world.apply(start(7)), RefusalClass::PreconditionFailed, "is at version 1");
    assert_eq!(world.apply(start(1)), Ok(Answer::Accepted));
    assert_eq!(world.version(&instance("vm")), 2);
}

#[test]
fn immutable_field_change_is_refused_with_pointer() {
    let mut world = World::with_active_instance();
    world.created(&Urn::in_tenant(Kind::InstanceSku, "public", "d2xs"), json!({"vCPU": 2, "ram": 2}));
    world.created(
        &Urn::in_tenant(Kind::StorageSku, "public", "ld5k"),
        json!({"iops": 5000, "minVolumeSize": 1, "type": "local-durable"}),
    );
    let check = |world: &mut World, urn: &Urn, spec: Value, pointer: &str| {
        assert_eq!(refused(world.put(urn, spec), RefusalClass::Invalid, "cannot be changed"), pointer);
    };
    check(&mut world, &instance("vm"), instance_with("boot", json!({"skuRef": "skus/d2xs"})), "/spec/skuRef");
    check(&mut world, &instance("vm"), instance_with("boot", json!({"zone": "b"})), "/spec/zone");
    check(&mut world, &volume("boot"), json!({"sizeGB": 1, "skuRef": "skus/ld5k"}), "/spec/skuRef");
    let cidr = |block: &str| json!({"cidr": {"ipv4": block}, "skuRef": "n1k"});
    world.created(&network("net"), cidr("10.0.0.0/16"));
    check(&mut world, &network("net"), cidr("10.1.0.0/16"), "/spec/cidr/ipv4");
}

#[test]
fn equivalent_reference_is_not_a_change() {
    let mut world = World::with_active_instance();
    for sku in ["rd100", "RD100", "tenants/public/skus/rd100", "seca.storage/v1/tenants/t1/skus/seca.rd100"] {
        world.updated(&volume("boot"), json!({"sizeGB": 1, "skuRef": sku}));
        assert_eq!(world.get(&volume("boot")).spec.to_json()["skuRef"]["resource"], sku);
    }
    world.updated(&instance("vm"), instance_with("boot", json!({"skuRef": "skus/seca.dxs"})));
    world.deleted(&Urn::in_tenant(Kind::StorageSku, "public", "rd100"));
    world.updated(
        &volume("boot"),
        json!({"sizeGB": 2, "skuRef": "seca.storage/v1/tenants/t1/skus/seca.rd100"}),
    );
}

#[test]
fn volumes_only_grow() {
    let mut world = World::new();
    world.created(&volume("data"), volume_spec(3));
    let shrunk = world.put(&volume("data"), volume_spec(2));
    assert_eq!(refused(shrunk, RefusalClass::Invalid, "a volume cannot shrink"), "/spec/sizeGB");
    world.updated(&volume("data"), volume_spec(4));
    assert_eq!(world.status(&volume("data"))["sizeGB"], 4);
}

#[test]
fn field_errors_are_reported_together_up_to_a_limit() {
    let mut world = World::new();
    let spec = json!({"skuRef": "skus/none", "zone": "z", "bootVolume": {"deviceRef": "nope"}, "antiAffinityGroup": "g".repeat(65)});
    let refusal = world.put(&instance("vm"), spec).unwrap_err();
    let pointers: Vec<_> = refusal.sources.iter().map(|source| source.pointer.as_str()).collect();
    assert_eq!(
        pointers,
        ["/spec/zone", "/spec/antiAffinityGroup", "/spec/skuRef", "/spec/bootVolume/deviceRef"]
    );
    assert_eq!(refusal.sources[3].parameter, "deviceRef");

    let mut put = world.put_command(&workspace("w2"), json!({}));
    put.labels = (0..1000).map(|number| (format!("key-{number}"), "v".repeat(64))).collect();
    let refusal = world.apply(Command::Put(Box::new(put))).unwrap_err();
    assert_eq!(refusal.sources.len(), 32);
    assert!(refusal.detail.ends_with("and 968 more"), "{}", refusal.detail);
}

#[test]
fn names_labels_and_extensions_have_bounds() {
    let mut world = World::new();
    for name in ["Upper", "a b", &"x".repeat(65)] {
        refused(world.put(&workspace(name), json!({})), RefusalClass::Invalid, "/metadata/name");
    }
    let nameless = world.put_command(&workspace(""), json!({}));
    let nameless = world.envelope(Command::Put(Box::new(nameless)));
    refused(world.state.admit(&nameless), RefusalClass::Invalid, "/metadata/name");
    world.created(&volume(&"x".repeat(128)), volume_spec(1));
    refused(world.put(&volume(&"x".repeat(129)), volume_spec(1)), RefusalClass::Invalid, "/metadata/name");
    let mut put = world.put_command(&workspace("w2"), json!({}));
    put.extensions.insert("acme.speed".into(), "fast".into());
    refused(
        world.apply(Command::Put(Box::new(put))),
        RefusalClass::Invalid,
        "\"acme.speed\" is not known here",
    );
    refused(
        world.put(&Urn::global(Kind::Tenant, "seca"), json!({"owners": ["x"]})),
        RefusalClass::Invalid,
        "an alias of tenant \"public\"",
    );
}

#[test]
fn duplicate_uid_is_refused() {
    let mut world = World::new();
    let uid = world.get(&workspace("w1")).uid;
    let put = PutCommand { uid, ..world.put_command(&workspace("w2"), json!({})) };
    refused(world.apply(Command::Put(Box::new(put))), RefusalClass::Conflict, "in use");
}

#[test]
fn clock_is_monotonic() {
    let mut world = World::new();
    let before = world.state.core().clock;
    world.clock = START;
    world.created(&workspace("w2"), json!({}));
    assert_eq!(world.state.core().clock, before);
    assert_eq!(world.get(&workspace("w2")).created_at, before);
}

#[test]
fn region_is_founded_once_and_not_deletable() {
    let mut world = World::new();
    let region = Urn::global(Kind::Region, "eu-1");
    refused(world.delete(&region), RefusalClass::Conflict, "exists as long as its cluster");
    refused(
        world.apply(Command::Found(founding("eu-2", &["a"]))),
        RefusalClass::Conflict,
        "already initialised",
    );
}

#[test]
fn invalid_founding_is_refused() {
    let check = |region: &str, zones: &[&str], pointer: &str| {
        let outcome = World::blank().apply(Command::Found(founding(region, zones)));
        assert_eq!(refused(outcome, RefusalClass::Invalid, "must"), pointer);
    };
    check("", &["a"], "/region");
    check("a/b", &["a"], "/region");
    check("eu-1", &[], "/spec/availableZones");
    check("eu-1", &["a", ""], "/spec/availableZones/1");
    let mut world = World::blank();
    let orphan = world.put_command(&workspace("w1"), json!({}));
    let command = Command::Found(FoundCommand { catalogue: vec![orphan], ..founding("eu-1", &["a"]) });
    refused(world.apply(command), RefusalClass::ParentNotFound, "tenants/t1 does not exist");
    assert_eq!(world.state.core().cluster_id, None);
}

#[test]
fn workspace_spec_may_be_empty() {
    let mut world = World::new();
    world.created(&workspace("w2"), Value::Null);
    assert_eq!(world.get(&workspace("w2")).spec.to_json(), json!({}));
}
