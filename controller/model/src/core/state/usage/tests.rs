use rempart_api::tenancy::Countable;
use rempart_api::tenancy::Countable::*;
use rempart_api::{Kind, Phase, Urn};
use serde_json::{Value, json};

use crate::core::command::{Command, WindDownCommand};
use crate::core::refusal::RefusalClass;
use crate::fixture::World;
use crate::fixture::specs::{in_net, instance, instance_spec, volume, volume_spec, workspace};

fn tenant() -> Urn {
    Urn::global(Kind::Tenant, "t1")
}

fn limit(world: &mut World, quota: Value) {
    world.updated(&tenant(), json!({"owners": ["alice"], "quota": quota}));
}

fn used(world: &World, countable: Countable) -> u64 {
    world.state.usage("t1", "")[&countable].used
}

/// Asserts that a PUT is refused with this message.
fn over_quota(world: &mut World, urn: &Urn, spec: Value, message: &str) {
    let refusal = world.put(urn, spec).expect_err(message);
    assert_eq!(refusal.class, RefusalClass::Conflict, "{refusal:?}");
    assert!(refusal.detail.contains(message), "{message}: {}", refusal.detail);
}

#[test]
fn resources_count_from_put_until_removal() {
    let mut world = World::with_instance();
    for (countable, amount) in
        [(Instances, 1), (Vcpu, 1), (RamGb, 1), (Volumes, 1), (StorageGb, 1), (Resources, 3)]
    {
        assert_eq!(used(&world, countable), amount, "{countable:?}");
    }
    world.updated(&volume("boot"), volume_spec(3));
    assert_eq!(used(&world, StorageGb), 3);
    world.report("h1");
    world.deleted(&instance("vm"));
    assert_eq!(used(&world, Instances), 1, "its host has not confirmed the removal");
    world.report("h1");
    assert_eq!((used(&world, Instances), used(&world, Vcpu)), (0, 0));
    // A waiting instance counts with its SKU's size, even when the SKU changes.
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("boot"));
    assert_eq!((used(&world, Vcpu), used(&world, RamGb)), (1, 1));
    world.updated(&Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs"), json!({"vCPU": 4, "ram": 16}));
    assert_eq!((used(&world, Vcpu), used(&world, RamGb)), (4, 16));
    world.deleted(&Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs"));
    assert_eq!((used(&world, Vcpu), used(&world, RamGb)), (0, 0));
}

#[test]
fn each_quota_is_enforced() {
    let mut world = World::with_subnet();
    let in_w1 = |kind, name: &str| Urn::in_workspace(kind, "t1", "w1", name);
    world.created(&Urn::global(Kind::AddressPool, "p"), json!({"blocks": ["203.0.113.0/29"]}));
    let nic = || json!({"subnetRef": "networks/net/subnets/s"});
    world.created(&volume("v1"), volume_spec(2));
    world.created(&volume("v2"), volume_spec(2));
    world.created(&instance("vm"), instance_spec("v1"));
    world.created(&in_w1(Kind::PublicIp, "ip"), json!({"version": "IPv4"}));
    world.created(&in_w1(Kind::Nic, "nic"), nic());
    for (countable, quota, urn, spec) in [
        ("1 instance", json!({"instances": 1}), instance("b"), instance_spec("v2")),
        ("1 vCPU", json!({"vCPU": 1}), instance("b"), instance_spec("v2")),
        ("1 GB of memory", json!({"ramGB": 1}), instance("b"), instance_spec("v2")),
        ("2 volumes", json!({"volumes": 2}), volume("v3"), volume_spec(1)),
        ("4 GB of storage", json!({"storageGB": 4}), volume("v3"), volume_spec(1)),
        ("5 GB of storage", json!({"storageGB": 5}), volume("v2"), volume_spec(4)),
        ("1 public IP", json!({"publicIps": 1}), in_w1(Kind::PublicIp, "b"), json!({"version": "IPv4"})),
        ("2 NIC addresses", json!({"addresses": 2}), in_w1(Kind::Nic, "b"), nic()),
        ("9 resources", json!({"resources": 9}), workspace("w2"), json!({})),
    ] {
        limit(&mut world, quota);
        over_quota(&mut world, &urn, spec.clone(), &format!("tenant t1 is limited to {countable} ("));
        limit(&mut world, json!({}));
        let put = world.put_command(&urn, spec);
        let envelope = world.envelope(Command::Put(Box::new(put)));
        assert!(world.state.admit(&envelope).is_ok(), "{countable}: it is the quota alone");
    }
}

#[test]
fn quota_below_usage_only_blocks_growth() {
    let mut world = World::with_instance();
    limit(&mut world, json!({"volumes": 0, "storageGB": 0, "instances": 0}));
    world.updated(&volume("boot"), volume_spec(1));
    world.updated(&instance("vm"), instance_spec("boot"));
    over_quota(
        &mut world,
        &volume("boot"),
        volume_spec(2),
        "0 GB of storage (1 in use, 2 with this request)",
    );
    world.report("h1");
    world.start(&instance("vm")).unwrap();
}

#[test]
fn workspace_has_its_own_quota() {
    let mut world = World::hostless();
    let quota = Urn::in_tenant(Kind::WorkspaceQuota, "t1", "w1");
    world.created(&quota, json!({"quota": {"volumes": 1, "resources": 2}}));
    world.created(&workspace("w2"), json!({}));
    world.created(&volume("v1"), volume_spec(1));
    over_quota(
        &mut world,
        &volume("v2"),
        volume_spec(1),
        "workspace w1 of tenant t1 is limited to 1 volume (1 in use",
    );
    world.created(&Urn::in_workspace(Kind::BlockStorage, "t1", "w2", "v2"), volume_spec(1));
    limit(&mut world, json!({"volumes": 2}));
    world.updated(&quota, json!({"quota": {}}));
    over_quota(&mut world, &volume("v2"), volume_spec(1), "tenant t1 is limited to 2 volumes");
    world.deleted(&volume("v1"));
    world.created(&volume("v2"), volume_spec(1));
    let usage = serde_json::to_value(world.state.usage("t1", "w1")).unwrap();
    assert_eq!(usage["volumes"], json!({"used": 1}));
    assert_eq!(
        serde_json::to_value(world.state.usage("t1", "")).unwrap()["volumes"],
        json!({"used": 2, "limit": 2})
    );
    assert_eq!(world.state.usage("t1", "nowhere")[&Volumes].used, 0);
}

#[test]
fn invalid_quota_is_refused() {
    let mut world = World::hostless();
    for (quota, message) in [
        (json!({"instance": 1}), "must be one of \"instances\", \"vCPU\""),
        (json!({"instances": -1}), "must be an integer between 0 and"),
        (json!({"instances": 1.5}), "must be an integer between 0 and"),
        (json!({"instances": "many"}), "must be an integer between 0 and"),
    ] {
        let spec = json!({"owners": ["alice"], "quota": quota});
        let error = crate::Spec::parse(Kind::Tenant, &spec).unwrap_err();
        assert!(error.pointer.starts_with("/spec/quota") && error.message.contains(message), "{error}");
    }
    limit(&mut world, json!({"resources": u64::MAX}));
    world.created(&volume("v1"), volume_spec(1));
}

fn wind_down(world: &mut World) -> crate::Outcome {
    world.apply(Command::WindDown(WindDownCommand { tenant: "t1".into() }))
}

fn suspend(world: &mut World, suspended: bool) {
    world.updated(&tenant(), json!({"owners": ["alice"], "suspended": suspended}));
}

#[test]
fn suspension_stops_running_instances() {
    let mut world = World::with_running_instance();
    assert!(wind_down(&mut world).is_err() && world.state.winding_down().next().is_none());
    suspend(&mut world, true);
    assert_eq!(world.state.winding_down().collect::<Vec<_>>(), ["t1"]);
    wind_down(&mut world).unwrap();
    assert_eq!(world.state.winding_down().count(), 0);
    world.report("h1");
    assert_eq!(world.power_state(&instance("vm")), "off");
    assert_eq!(world.state.get(&instance("vm")).unwrap().status.state, Phase::Active);
    assert!(wind_down(&mut world).is_err(), "once is enough");
    // A start that was in flight when the tenant was suspended is caught too.
    world.start(&instance("vm")).unwrap();
    wind_down(&mut world).unwrap();
    world.report("h1");
    assert_eq!(world.power_state(&instance("vm")), "off");
    suspend(&mut world, false);
    world.start(&instance("vm")).unwrap();
    assert!(wind_down(&mut world).is_err(), "it is its owners' again");
}

#[test]
fn deleting_suspended_tenant_deletes_its_resources() {
    let mut world = World::with_running_instance();
    let net = Urn::in_workspace(Kind::Network, "t1", "w1", "net");
    world.created(&net, json!({"cidr": {"ipv4": "10.0.0.0/16"}, "skuRef": "n1k"}));
    world.created(
        &in_net(Kind::RouteTable, "rt"),
        json!({"routes": [{"destinationCidrBlock": "0.0.0.0/0", "targetRef": "instances/x"}]}),
    );
    world.created(
        &in_net(Kind::Subnet, "s"),
        json!({"cidr": {"ipv4": "10.0.1.0/24"}, "routeTableRef": "rt", "zone": "a"}),
    );
    world.created(
        &Urn::in_workspace(Kind::Nic, "t1", "w1", "nic"),
        json!({"subnetRef": "networks/net/subnets/s"}),
    );
    world.created(&Urn::in_tenant(Kind::ServiceAccount, "t1", "sa"), json!({}));
    world.created(
        &Urn::in_tenant(Kind::RoleAssignment, "t1", "a"),
        json!({"roles": ["seca.admin"], "subs": ["bob"], "scopes": [{}]}),
    );
    let refusal = world.delete(&tenant()).unwrap_err();
    assert!(refusal.detail.contains("still contains 9 resources. Suspend it first"), "{}", refusal.detail);
    suspend(&mut world, true);
    world.deleted(&tenant());
    for urn in [workspace("w2"), volume("more"), Urn::in_tenant(Kind::Role, "t1", "r")] {
        let spec = match urn.kind() {
            Kind::Workspace => json!({}),
            Kind::BlockStorage => volume_spec(1),
            _ => json!({"permissions": [{"provider": "seca.compute", "resources": ["*"], "verb": ["get"]}]}),
        };
        let refusal = world.put(&urn, spec).unwrap_err();
        assert!(
            refusal.detail.contains("is being deleted; no resources can be created in it"),
            "{}",
            refusal.detail
        );
    }
    while world.state.winding_down().next().is_some() {
        wind_down(&mut world).unwrap();
    }
    assert!(world.state.get(&tenant()).is_some(), "its guest is still there");
    assert!(!world.state.is_allowed("bob", &volume("boot"), crate::VerbSet::GET), "its assignments are not");
    world.report("h1");
    world.report("h1");
    assert!(world.state.get(&tenant()).is_none());
    assert_eq!(world.state.objects().filter(|object| object.urn.tenant() == "t1").count(), 0);
    // The name is free again, and the new tenant is empty.
    world.created(&tenant(), json!({"owners": ["carol"]}));
    assert_eq!(used(&world, Resources), 0);
}

#[test]
fn wind_down_is_batched() {
    let mut world = World::hostless();
    for number in 0..600 {
        let put = world.put_command(&volume(&format!("v{number}")), volume_spec(1));
        let envelope = world.envelope(Command::Put(Box::new(put)));
        // Skip the invariant check after each entry.
        assert!(world.state.apply(world.state.applied_index() + 1, &envelope).outcome.is_ok());
    }
    suspend(&mut world, true);
    world.deleted(&tenant());
    let mut entries = 0;
    while world.state.get(&tenant()).is_some() {
        let before = world.state.objects().count();
        wind_down(&mut world).unwrap();
        assert!(before - world.state.objects().count() <= 260);
        entries += 1;
    }
    assert_eq!(entries, 3);
}

#[test]
fn the_shared_tenant_is_neither_suspended_nor_deleted() {
    let mut world = World::hostless();
    let shared = Urn::global(Kind::Tenant, "public");
    let refusal = world.put(&shared, json!({"owners": ["operator"], "suspended": true})).unwrap_err();
    assert_eq!(refusal.sources[0].pointer, "/spec/suspended");
    assert!(world.delete(&shared).unwrap_err().detail.contains("is the shared tenant"));
}

#[test]
fn quota_of_one_is_named_in_the_singular_from_version_7() {
    let mut world = World::at(6).hostless();
    world.created(&volume("v1"), volume_spec(1));
    limit(&mut world, json!({"volumes": 1}));
    over_quota(&mut world, &volume("v2"), volume_spec(1), "is limited to 1 volumes (");
    world.upgrade(7);
    over_quota(&mut world, &volume("v2"), volume_spec(1), "is limited to 1 volume (");
}
