//! A name alone makes no resource a part of another.

use rempart_api::workflow::OWNER_ANNOTATION;

use super::*;

fn deletion(world: &mut World, urn: &Urn) -> Vec<String> {
    listed(&world.plan(urn, "delete", json!({})).unwrap())
}

fn annotate(world: &mut World, urn: &Urn, owner: &str) {
    world.edit(urn, |put| _ = put.annotations.insert(OWNER_ANNOTATION.into(), owner.into())).unwrap();
}

#[test]
fn volume_is_not_deleted_for_an_instance_that_never_existed() {
    let mut world = World::for_workflows();
    world.created(&volume("shop-boot"), volume_spec(1));
    assert_eq!(code(world.plan(&instance("shop"), "delete", json!({}))), Some(ErrorCode::NotFound));
    annotate(&mut world, &volume("shop-boot"), "shop");
    assert_eq!(code(world.plan(&instance("shop"), "delete", json!({}))), Some(ErrorCode::NotFound));
}

#[test]
fn later_instance_of_the_same_name_inherits_no_volume_or_address() {
    for (first, second) in [(4, 4), (4, 5), (5, 5)] {
        let mut world = World::for_workflows_at(first);
        let web = world.launched(
            "web",
            json!({"dataVolumes": [{"name": "data", "sizeGB": 1}], "network": {"publicIp": true}}),
        );
        world.workflow(&web, "delete", json!({"keep": [volume("data"), public_ip("web")]})).unwrap();
        world.converge();
        world.upgrade(second);
        world.launched("web", json!({"dataVolumes": [{"name": "data"}]}));
        let expected =
            ["Delete block-storage/web-boot", "Keep block-storage/data NotOwned", "Delete nic/web"];
        assert_eq!(deletion(&mut world, &web)[1..], expected, "{first} {second}");
        assert_eq!(world.status(&volume("data"))["owner"], Value::Null);
    }
}

#[test]
fn reused_nic_goes_with_its_new_instance() {
    let mut world = World::for_workflows();
    let web = world.launched("web", json!({}));
    world.deleted(&web);
    world.converge();
    world.launched("web", json!({"reuse": true}));
    assert_eq!(deletion(&mut world, &web)[2], "Delete nic/web");
}

#[test]
fn disowned_part_stays_disowned_without_its_annotation() {
    for version in [4, 5] {
        let mut world = World::for_workflows_at(version);
        let web = world.launched("web", json!({"dataVolumes": [{"name": "data", "sizeGB": 1}]}));
        annotate(&mut world, &volume("data"), "");
        world.upgrade(5);
        world.edit(&volume("data"), |put| put.annotations.clear()).unwrap();
        assert_eq!(deletion(&mut world, &web)[2], "Keep block-storage/data NotOwned");
        annotate(&mut world, &volume("data"), "web");
        assert_eq!(deletion(&mut world, &web)[2], "Delete block-storage/data");
    }
}

#[test]
fn only_older_networks_take_parts_by_their_name() {
    for version in [4, 5] {
        let mut world = World::for_workflows_at(version);
        let (net, table) = (network("net"), Urn::in_network(Kind::RouteTable, "t1", "w1", "net", "net"));
        world.created(&in_workspace(Kind::InternetGateway, "net"), json!({}));
        world.created(&net, network_spec("10.0.0.0/16"));
        world.created(&table, routes_to("internet-gateways/net"));
        if version == 5 {
            assert!(world.plan(&net, "delete", json!({})).unwrap_err().detail.contains("still contains"));
            let subnet = table.sibling(Kind::Subnet, "net");
            world.created(
                &subnet,
                json!({"cidr": {"ipv4": "10.0.0.0/20"}, "routeTableRef": table, "zone": ""}),
            );
            assert_eq!(deletion(&mut world, &net).len(), 4, "released clients create this set");
            world.deleted(&subnet);
            annotate(&mut world, &table, "networks/net");
            assert_eq!(deletion(&mut world, &net)[2], "Keep internet-gateway/net NotOwned");
        } else {
            let all = ["Delete routing-table/net", "Delete network/net", "Delete internet-gateway/net"];
            world.upgrade(5);
            assert_eq!(deletion(&mut world, &net), all);
        }
    }
}

#[test]
fn network_of_an_old_backup_is_deleted_with_its_parts() {
    let mut world = World::for_workflows_at(4);
    let net = network("net");
    let table = Urn::in_network(Kind::RouteTable, "t1", "w1", "net", "net");
    world.created(&in_workspace(Kind::InternetGateway, "net"), json!({}));
    world.created(&net, network_spec("10.0.0.0/16"));
    world.created(&table, routes_to("internet-gateways/net"));
    world.restore(&world.state.clone());
    world.apply(crate::Command::Resume(crate::ResumeCommand { without: vec!["h1".into()] })).unwrap();
    let all = ["Delete routing-table/net", "Delete network/net", "Delete internet-gateway/net"];
    assert_eq!(deletion(&mut world, &net), all);
}
