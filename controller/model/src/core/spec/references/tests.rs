use std::collections::BTreeSet;

use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::core::refusal::RefusalClass;
use crate::core::spec::check_references;
use crate::fixture::World;
use crate::fixture::specs::{in_net, volume};

/// Returns the fields at fault in a PUT's references, and the full message.
fn faults(world: &mut World, urn: &Urn, spec: Value) -> (Vec<String>, String) {
    let put = world.put_command(urn, spec);
    match check_references(&world.state, &put) {
        Ok(()) => (Vec::new(), String::new()),
        Err(refusal) => {
            assert_eq!(refusal.class, RefusalClass::Invalid);
            assert!(refusal.detail.len() < 600, "{}", refusal.detail);
            (refusal.sources.into_iter().map(|source| source.pointer).collect(), refusal.detail.into())
        }
    }
}

fn refused(world: &mut World, urn: &Urn, spec: Value, pointer: &str, message: &str) {
    let (pointers, detail) = faults(world, urn, spec.clone());
    assert_eq!(pointers, [pointer], "{spec}: {detail}");
    assert!(detail.contains(message), "{spec}: {detail}; not: {message}");
}

fn accepted(world: &mut World, urn: &Urn, spec: Value) {
    let (pointers, detail) = faults(world, urn, spec.clone());
    assert!(pointers.is_empty(), "{spec}: {detail}");
}

fn routes(target: Value) -> Value {
    json!({"routes": [{"destinationCidrBlock": "10.9.0.0/16", "targetRef": target}]})
}

fn volume_of(sku: Value) -> Value {
    json!({"sizeGB": 1, "skuRef": sku})
}

#[test]
fn reference_members_have_length_limits() {
    let mut world = World::with_subnet();
    let table = in_net(Kind::RouteTable, "rt2");
    for member in ["provider", "region", "tenant", "workspace"] {
        for long in [65, 900_000] {
            let mut target = json!({"resource": "instances/x"});
            target[member] = json!("w".repeat(long));
            let message = format!("the reference's {member} must have 1 to 64 characters; got {long}");
            refused(&mut world, &table, routes(target.clone()), "/spec/routes/0/targetRef", &message);
            target["resource"] = json!("10.0.0.9");
            refused(&mut world, &table, routes(target), "/spec/routes/0/targetRef", &message);
        }
    }
    let long = format!("instances/{}", "x".repeat(247));
    refused(
        &mut world,
        &table,
        routes(json!(long)),
        "/spec/routes/0/targetRef",
        "1 to 256 characters; got 257",
    );
    let sku = json!("x".repeat(257));
    refused(&mut world, &volume("v"), volume_of(sku), "/spec/skuRef", "1 to 256 characters; got 257");
}

#[test]
fn dangling_reference_needs_a_valid_name() {
    let mut world = World::with_subnet();
    let table = in_net(Kind::RouteTable, "rt2");
    for (target, message) in [
        (json!({"resource": "instances/x", "workspace": "A_/.."}), "invalid workspace name"),
        (json!("workspaces/W2/instances/x"), "invalid workspace name"),
        (json!("instances/UPPER"), "invalid instance name"),
        (json!("tenants/t2/workspaces/w/instances/x"), "tenant \"t2\""),
        (json!({"resource": "workspaces/w/instances/x", "tenant": "t2"}), "tenant \"t2\""),
        (json!("tenants/public/workspaces/w/instances/x"), "tenant \"public\""),
    ] {
        refused(&mut world, &table, routes(target.clone()), "/spec/routes/0/targetRef", message);
        let rule = json!({"direction": "ingress", "sourceRef": ["10.0.0.0/8", target]});
        let urn = Urn::in_workspace(Kind::SecurityGroupRule, "t1", "w1", "r");
        refused(&mut world, &urn, rule.clone(), "/spec/sourceRef/1", message);
        let urn = Urn::in_workspace(Kind::SecurityGroup, "t1", "w1", "g");
        refused(&mut world, &urn, json!({"rules": [rule]}), "/spec/rules/0/sourceRef/1", message);
    }
    for valid in [
        json!("instances/later"),
        json!("workspaces/w2/instances/x"),
        json!({"resource": "instances/x", "tenant": "t1", "workspace": "w1", "region": "eu-1", "provider": "seca.compute"}),
    ] {
        accepted(&mut world, &table, routes(valid));
    }
}

#[test]
fn literal_address_refuses_scope_members() {
    let mut world = World::with_subnet();
    let table = in_net(Kind::RouteTable, "rt2");
    for (member, value, message) in [
        ("region", "mars", "region \"mars\" is not available"),
        ("provider", "nonsense", "cannot have a provider"),
        ("tenant", "t1", "cannot have a tenant"),
        ("workspace", "w1", "cannot have a workspace"),
    ] {
        let mut target = json!({"resource": "10.0.0.9"});
        target[member] = json!(value);
        refused(&mut world, &table, routes(target.clone()), "/spec/routes/0/targetRef", message);
        target["resource"] = json!("10.0.0.0/8");
        let rule = json!({"direction": "egress", "sourceRef": [target]});
        let urn = Urn::in_workspace(Kind::SecurityGroupRule, "t1", "w1", "r");
        refused(&mut world, &urn, rule, "/spec/sourceRef/0", message);
    }
    for valid in [json!("10.0.0.9"), json!({"resource": "fd00::1", "region": "eu-1", "tenant": ""})] {
        accepted(&mut world, &table, routes(valid));
    }
}

/// SKUs are also found in the shared catalogue, whichever tenant the reference names.
#[test]
fn sku_must_be_own_or_shared() {
    let mut world = World::hostless();
    world.created(&Urn::global(Kind::Tenant, "t2"), json!({"owners": ["bob"]}));
    for (sku, message) in [
        (json!({"resource": "skus/rd100", "tenant": "t2"}), "tenant \"t2\""),
        (json!("tenants/nope/skus/rd100"), "tenant \"nope\""),
        (json!({"resource": "skus/rd100", "workspace": "nope"}), "workspace \"nope\" does not apply"),
    ] {
        refused(&mut world, &volume("v"), volume_of(sku), "/spec/skuRef", message);
    }
    for valid in [
        json!("rd100"),
        json!("RD100"),
        json!("skus/seca.RD100"),
        json!("tenants/t1/skus/rd100"),
        json!("tenants/public/skus/rd100"),
        json!("seca.storage/v1/tenants/seca/skus/rd100"),
        json!({"resource": "skus/rd100", "tenant": "seca"}),
        json!({"resource": "skus/rd100", "tenant": "t1", "workspace": "w1"}),
    ] {
        accepted(&mut world, &volume("v"), volume_of(valid));
    }
}

/// Copying a volume reads it, and even its existence is private.
#[test]
fn shared_tenant_shares_only_skus_and_images() {
    let mut world = World::with_subnet();
    let bytes = Urn::in_workspace(Kind::BlockStorage, "public", "pw", "bytes");
    world.created(&Urn::in_tenant(Kind::Workspace, "public", "pw"), json!({}));
    world.created(&bytes, json!({"sizeGB": 1, "skuRef": "skus/rd100"}));
    let image = Urn::in_tenant(Kind::Image, "t1", "copy");
    let mut messages = Vec::new();
    for (tenant, name) in [("public", "bytes"), ("public", "nothing"), ("seca", "bytes"), ("seca", "nothing")]
    {
        let volume = json!(format!("tenants/{tenant}/workspaces/pw/block-storages/{name}"));
        let spec = json!({"blockStorageRef": volume, "cpuArchitecture": "amd64"});
        refused(&mut world, &image, spec.clone(), "/spec/blockStorageRef", "references to other tenants");
        messages.push(faults(&mut world, &image, spec).1.replace("seca", "public"));
    }
    messages.dedup();
    assert_eq!(messages.len(), 1, "one answer, whether it exists or not: {messages:?}");
    let in_shared_tenant = |path: &str| json!(format!("tenants/public/workspaces/pw/{path}"));
    let gateway = routes(in_shared_tenant("internet-gateways/pg"));
    refused(
        &mut world,
        &in_net(Kind::RouteTable, "rt2"),
        gateway,
        "/spec/routes/0/targetRef",
        "references to other tenants",
    );
    let group = Urn::in_workspace(Kind::SecurityGroup, "t1", "w1", "g");
    let rules = json!({"ruleRefs": [in_shared_tenant("security-group-rules/r")]});
    refused(&mut world, &group, rules, "/spec/ruleRefs/0", "references to other tenants");
    let rule = Urn::in_workspace(Kind::SecurityGroupRule, "t1", "w1", "r");
    let from = json!({"direction": "ingress", "sourceRef": [in_shared_tenant("security-groups/g")]});
    refused(&mut world, &rule, from, "/spec/sourceRef/0", "references to other tenants");
    let boot = json!({"skuRef": "skus/DXS", "zone": "a", "bootVolume": {"deviceRef": in_shared_tenant("block-storages/bytes")}});
    refused(
        &mut world,
        &Urn::in_workspace(Kind::Instance, "t1", "w1", "i"),
        boot,
        "/spec/bootVolume/deviceRef",
        "references to other tenants",
    );
    let mut messages = BTreeSet::new();
    let nic = Urn::in_workspace(Kind::Nic, "t1", "w1", "nic");
    for subnet in ["s", "none"] {
        let subnet = json!({"subnetRef": in_shared_tenant(&format!("subnets/{subnet}"))});
        refused(&mut world, &nic, subnet.clone(), "/spec/subnetRef", "references to other tenants");
        messages.insert(faults(&mut world, &nic, subnet).1);
    }
    assert_eq!(messages.len(), 1, "{messages:?}");
    let disk = json!({"sizeGB": 1, "skuRef": "skus/rd100", "sourceImageRef": "tenants/public/images/debian"});
    accepted(&mut world, &volume("v"), disk);
}

/// Previously accepted references stay readable, keep their meaning, and may be sent again.
#[test]
fn existing_references_are_not_revalidated() {
    let mut world = World::with_subnet();
    let table = in_net(Kind::RouteTable, "old");
    let route = |block: &str, target: Value| json!({"destinationCidrBlock": block, "targetRef": target});
    let spec = json!({"routes": [
        route("10.8.0.0/16", json!({"resource": "instances/UPPER", "workspace": "A_/.."})),
        route("10.9.0.0/16", json!({"resource": "10.0.0.9", "region": "mars"})),
    ]});
    world.created(&table, spec.clone());
    accepted(&mut world, &table, spec.clone());
    let other_table = in_net(Kind::RouteTable, "new");
    let both = ["/spec/routes/0/targetRef", "/spec/routes/1/targetRef"];
    assert_eq!(faults(&mut world, &other_table, spec).0, both);
}
