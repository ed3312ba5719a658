//! Constraints on references at the time of a PUT.

use super::*;

fn attach(world: &mut World, spec: Value) -> Outcome {
    world.put(&instance("vm"), spec)
}

#[test]
fn missing_target_is_refused_with_pointer() {
    let mut world = World::new();
    let pointer =
        refused(attach(&mut world, instance_spec("boot")), RefusalClass::Invalid, "boot does not exist");
    assert_eq!(pointer, "/spec/bootVolume/deviceRef");
    world.created(&volume("boot"), volume_spec(1));
    let spec = instance_with("boot", data_volumes(&["boot2"]));
    assert_eq!(
        refused(attach(&mut world, spec), RefusalClass::Invalid, "boot2"),
        "/spec/dataVolumes/0/deviceRef"
    );
    let image = json!({"sizeGB": 1, "skuRef": "rd100", "sourceImageRef": "images/none"});
    assert_eq!(
        refused(world.put(&volume("v"), image), RefusalClass::Invalid, "images/none does not exist"),
        "/spec/sourceImageRef"
    );
    let no_sku = json!({"sizeGB": 1, "skuRef": "skus/none"});
    assert_eq!(refused(world.put(&volume("v"), no_sku), RefusalClass::Invalid, "skus/none"), "/spec/skuRef");
}

#[test]
fn a_target_that_is_being_deleted_is_refused() {
    let mut world = World::with_active_instance();
    world.deleted(&instance("vm"));
    world.deleted(&volume("boot"));
    refused(
        world.put(&instance("other"), instance_spec("boot")),
        RefusalClass::Invalid,
        "boot is being deleted",
    );
}

#[test]
fn volume_attaches_to_one_instance_only() {
    let mut world = World::with_active_instance();
    refused(
        world.put(&instance("other"), instance_spec("boot")),
        RefusalClass::Conflict,
        "attached to seca.compute/v1/tenants/t1/workspaces/w1/instances/vm",
    );
    let duplicate = instance_with("boot", data_volumes(&["block-storages/boot"]));
    refused(attach(&mut world, duplicate), RefusalClass::Invalid, "is listed more than once");
    world.created(&volume("data"), volume_spec(1));
    let duplicate = instance_with("boot", data_volumes(&["data", "workspaces/w1/block-storages/data"]));
    refused(attach(&mut world, duplicate), RefusalClass::Invalid, "is listed more than once");
}

#[test]
fn detached_volume_can_be_reattached() {
    let mut world = World::with_active_instance();
    world.created(&volume("data"), volume_spec(1));
    world.created(&volume("boot2"), volume_spec(1));
    attach(&mut world, instance_with("boot", data_volumes(&["data"]))).unwrap();
    world.report("h1");
    assert_eq!(world.status(&volume("data"))["attachedTo"]["resource"], instance("vm").to_string());
    attach(&mut world, instance_spec("boot")).unwrap();
    assert!(world.status(&volume("data")).get("attachedTo").is_none());
    world.created(&instance("other"), instance_with("boot2", data_volumes(&["data"])));
}

#[test]
fn other_tenants_resources_are_not_found() {
    let mut world = World::new();
    world.created(&Urn::global(Kind::Tenant, "t2"), json!({"owners": ["bob"]}));
    world.created(&Urn::in_tenant(Kind::Workspace, "t2", "w1"), json!({}));
    world.created(&Urn::in_workspace(Kind::BlockStorage, "t2", "w1", "boot"), volume_spec(1));
    world.created(&Urn::in_tenant(Kind::InstanceSku, "t2", "own"), json!({"vCPU": 1, "ram": 1}));
    let foreign = "tenants/t2/workspaces/w1/block-storages/boot";
    refused(attach(&mut world, instance_spec(foreign)), RefusalClass::Invalid, "boot does not exist");
    world.created(&volume("boot"), volume_spec(1));
    let spec = instance_with("boot", json!({"skuRef": "tenants/t2/skus/own"}));
    refused(attach(&mut world, spec), RefusalClass::Invalid, "skus/own does not exist");
}

#[test]
fn shared_tenant_shares_images_but_not_volumes() {
    let mut world = World::new();
    let shared = Urn::in_workspace(Kind::BlockStorage, "public", "w", "debian");
    world.created(&Urn::in_tenant(Kind::Workspace, "public", "w"), json!({}));
    world.created(&shared, volume_spec(1));
    world.created(
        &Urn::in_tenant(Kind::Image, "public", "debian"),
        json!({"blockStorageRef": "workspaces/w/block-storages/debian", "cpuArchitecture": "amd64"}),
    );
    for image in ["tenants/public/images/debian", "tenants/seca/images/debian"] {
        world
            .put(&volume("boot"), json!({"sizeGB": 1, "skuRef": "rd100", "sourceImageRef": image}))
            .unwrap_or_else(|refusal| panic!("{image}: {}", refusal.detail));
        world.deleted(&volume("boot"));
    }
    let foreign = instance_spec("tenants/public/workspaces/w/block-storages/debian");
    refused(attach(&mut world, foreign), RefusalClass::Invalid, "belongs to another tenant");
}

#[test]
fn cross_workspace_attachment_blocks_workspace_deletion() {
    let mut world = World::new();
    world.created(&workspace("w2"), json!({}));
    world.created(&Urn::in_workspace(Kind::BlockStorage, "t1", "w2", "boot"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("workspaces/w2/block-storages/boot"));
    refused(world.delete(&workspace("w2")), RefusalClass::Conflict, "still contains 1 resource;");
}

#[test]
fn sku_resolves_by_any_spelling() {
    let mut world = World::new();
    world.created(&Urn::in_tenant(Kind::InstanceSku, "public", "bare"), json!({"vCPU": 1, "ram": 1}));
    let spellings = [
        "DXS",
        "skus/dxs",
        "skus/seca.dxs",
        "SECA.DXS",
        "tenants/public/skus/DXS",
        "tenants/seca/skus/dxs",
        "seca.compute/v1/tenants/t1/skus/dxs",
        "seca.bare",
    ];
    for (number, sku) in spellings.into_iter().enumerate() {
        let boot = format!("boot-{number}");
        world.created(&volume(&boot), volume_spec(1));
        let urn = instance(&format!("vm-{number}"));
        world.created(&urn, instance_with(&boot, json!({"skuRef": sku})));
        assert_eq!(world.get(&urn).spec.to_json()["skuRef"], json!({"resource": sku}), "shown as sent");
    }
}

#[test]
fn weak_reference_may_dangle_and_be_resubmitted() {
    let mut world = World::with_active_instance();
    let sku = Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs");
    world.deleted(&sku);
    assert!(world.is_gone(&sku));
    world.updated(&instance("vm"), instance_spec("boot"));
    world.created(&volume("boot2"), volume_spec(1));
    refused(world.put(&instance("vm2"), instance_spec("boot2")), RefusalClass::Invalid, "DXS does not exist");
}

#[test]
fn outermost_missing_parent_is_reported() {
    let mut world = World::new();
    let check = |world: &mut World, urn: Urn, spec: Value, message: &str| {
        refused(world.put(&urn, spec), RefusalClass::ParentNotFound, message);
    };
    let in_missing_workspace = Urn::in_workspace(Kind::BlockStorage, "t1", "none", "v");
    check(&mut world, in_missing_workspace, volume_spec(1), "workspaces/none does not exist");
    let in_missing_tenant = Urn::in_workspace(Kind::BlockStorage, "t9", "none", "v");
    check(&mut world, in_missing_tenant, volume_spec(1), "tenants/t9 does not exist");
    let table = Urn::in_network(Kind::RouteTable, "t1", "w1", "none", "rt");
    check(&mut world, table.clone(), routes("10.1.0.0/16"), "networks/none does not exist");
    check(&mut world, table.with_tenant("t9"), routes("10.1.0.0/16"), "tenants/t9 does not exist");
}

fn routes(destination: &str) -> Value {
    json!({"routes": [{"destinationCidrBlock": destination, "targetRef": "instances/later"}]})
}

#[test]
fn subnet_resolves_route_table_in_its_network() {
    let mut world = World::new();
    world.created(&network("net"), json!({"cidr": {"ipv4": "10.0.0.0/16"}, "skuRef": "n1k"}));
    world.created(&Urn::in_network(Kind::RouteTable, "t1", "w1", "net", "rt"), routes("0.0.0.0/0"));
    let subnet = Urn::in_network(Kind::Subnet, "t1", "w1", "net", "s");
    let spec = |table: &str, zone: &str| json!({"cidr": {"ipv4": "10.0.1.0/24"}, "routeTableRef": table, "zone": zone});
    assert_eq!(
        refused(world.put(&subnet, spec("none", "a")), RefusalClass::Invalid, "none"),
        "/spec/routeTableRef"
    );
    assert_eq!(
        refused(world.put(&subnet, spec("rt", "c")), RefusalClass::Invalid, "available zones: a, b"),
        "/spec/zone"
    );
    world.created(&subnet, spec("route-tables/rt", "a"));
    let table = Urn::in_network(Kind::RouteTable, "t1", "w1", "net", "rt");
    assert_eq!(world.status(&subnet)["routeTableRef"]["resource"], table.to_string());
}

#[test]
fn route_target_must_exist_for_gateways_only() {
    let mut world = World::new();
    world.created(&network("net"), json!({"cidr": {"ipv4": "10.0.0.0/16"}, "skuRef": "n1k"}));
    let table = Urn::in_network(Kind::RouteTable, "t1", "w1", "net", "rt");
    let spec = json!({"routes": [{"destinationCidrBlock": "0.0.0.0/0", "targetRef": "internet-gateways/g"}]});
    let pointer = refused(world.put(&table, spec.clone()), RefusalClass::Invalid, "internet-gateways/g");
    assert_eq!(pointer, "/spec/routes/0/targetRef");
    let gateway = Urn::in_workspace(Kind::InternetGateway, "t1", "w1", "g");
    world.created(&gateway, json!({}));
    world.created(&table, spec.clone());
    world.deleted(&gateway);
    assert!(world.is_gone(&gateway), "a route holds nothing");
    world.updated(&table, spec);
    world.updated(&table, routes("10.2.0.0/16"));
}

#[test]
fn a_volume_is_not_detached_from_a_running_guest() {
    let mut world = World::at(2).with_active_instance();
    world.created(&volume("data"), volume_spec(1));
    attach(&mut world, instance_with("boot", data_volumes(&["data"]))).unwrap();
    world.report("h1");
    world.start(&instance("vm")).unwrap();
    world.report("h1");
    assert_eq!(world.power_state(&instance("vm")), "on");
    refused(attach(&mut world, instance_spec("boot")), RefusalClass::Conflict, "stop it first");
    let respelled = data_volumes(&["workspaces/w1/block-storages/data"]);
    attach(&mut world, instance_with("boot", respelled)).unwrap();
}

#[test]
fn dangling_reference_may_be_respelt() {
    let mut world = World::new();
    world.created(&volume("source"), volume_spec(1));
    let image = Urn::in_tenant(Kind::Image, "t1", "i");
    let spec = json!({"blockStorageRef": "workspaces/w1/block-storages/source", "cpuArchitecture": "amd64"});
    world.created(&image, spec);
    let from_image = |image: &str| json!({"sizeGB": 1, "skuRef": "rd100", "sourceImageRef": image});
    world.created(&volume("v"), from_image("i"));
    world.deleted(&image);
    for spelling in ["i", "images/i", &image.to_string()] {
        world.updated(&volume("v"), from_image(spelling));
    }
    refused(world.put(&volume("w"), from_image("i")), RefusalClass::Invalid, "images/i does not exist");
}

/// SECA: extensions of a user's resource are refused unless they are known, and those of a SKU are the operator's.
#[test]
fn free_form_extensions_are_allowed_on_skus_only() {
    let mut world = World::new();
    let mut note = |urn: &Urn, spec: Value, value: &str| {
        let mut put = world.put_command(urn, spec);
        put.extensions.insert("gpu".to_owned(), value.to_owned());
        world.apply(Command::Put(Box::new(put)))
    };
    let sku = Urn::in_tenant(Kind::InstanceSku, "public", "g");
    note(&sku, json!({"vCPU": 1, "ram": 1}), "2 of them").unwrap();
    let long = "x".repeat(1025);
    refused(note(&sku, json!({"vCPU": 1, "ram": 1}), &long), RefusalClass::Invalid, "the maximum is 1024");
    refused(note(&workspace("w2"), json!({}), "2"), RefusalClass::Invalid, "\"gpu\" is not known here");
}
