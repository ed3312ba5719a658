use super::*;

fn with_parts() -> (World, Urn) {
    let mut world = World::for_workflows();
    world.created(&volume("shared"), volume_spec(1));
    let volumes = json!([{"name": "own", "sizeGB": 1}, {"name": "shared"}]);
    let web = world.launched("web", json!({"dataVolumes": volumes, "network": {"publicIp": true}}));
    (world, web)
}

#[test]
fn only_owned_parts_are_deleted_by_default() {
    let (mut world, web) = with_parts();
    let all =
        listed(&world.plan(&web, "delete", json!({"dataVolumes": "all", "keep": [nic("web")]})).unwrap());
    assert_eq!(
        all[3..],
        ["Delete block-storage/shared", "Keep nic/web Requested", "Keep public-ip/web InUse"]
    );
    world.protect(&public_ip("web"), "on").unwrap();
    let expected = [
        "Delete instance/web",
        "Delete block-storage/web-boot",
        "Delete block-storage/own",
        "Keep block-storage/shared NotOwned",
        "Delete nic/web",
        "Keep public-ip/web Protected",
    ];
    assert_eq!(listed(&world.workflow(&web, "delete", json!({})).unwrap()), expected);
    let repeated = world.workflow(&web, "delete", json!({})).unwrap();
    assert!(repeated.batch.is_none() && listed(&repeated) == expected);
    world.converge();
    assert!([web, volume("web-boot"), volume("own"), nic("web")].iter().all(|urn| world.is_gone(urn)));
}

#[test]
fn plain_delete_keeps_the_parts() {
    let (mut world, web) = with_parts();
    world.deleted(&web);
    world.converge();
    let left = listed(&world.workflow(&web, "delete", json!({"dataVolumes": "all"})).unwrap());
    assert_eq!(left, ["Delete block-storage/web-boot", "Delete nic/web", "Delete public-ip/web"]);
    world.converge();
    assert_eq!(code(world.plan(&web, "delete", json!({}))), Some(ErrorCode::NotFound));
}

#[test]
fn snapshots_stop_the_whole_deletion() {
    let (mut world, web) = with_parts();
    let snapshot = in_workspace(Kind::Snapshot, "before");
    world.created(&snapshot, json!({"blockStorageRef": "own"}));
    let refusal = world.plan(&web, "delete", json!({})).unwrap_err();
    assert_eq!((refusal.code, refusal.resources), (Some(ErrorCode::HasSnapshots), vec![snapshot]));
    world.workflow(&web, "delete", json!({"dataVolumes": "none"})).unwrap();
}

#[test]
fn volumes_and_disowned_parts_lack_the_mark_by_which_released_clis_delete() {
    let (mut world, web) = with_parts();
    world.workflow(&public_ip("web"), "move", json!({})).unwrap();
    let is_marked = |urn| world.get(&urn).annotations.get("rempart.run.made-for").is_some();
    assert_eq!(
        [nic("web"), volume("web-boot"), volume("own"), public_ip("web")].map(is_marked),
        [true, false, false, false]
    );
    assert_eq!([volume("own"), public_ip("web")].map(|urn| world.get(&urn).owner()), [Some(web), None]);
}

#[test]
fn parts_of_the_released_cli_are_recognised() {
    let mut world = World::for_workflows();
    world.workflow(&network("net"), "create-network", json!({})).unwrap();
    world.created(&volume("web-boot"), volume_spec(1));
    for name in ["web", "other"] {
        world.created(&nic(name), json!({"subnetRef": "networks/net/subnets/net"}));
    }
    world
        .edit(&nic("web"), |put| _ = put.annotations.insert("rempart.run.made-for".into(), "web".into()))
        .unwrap();
    world.created(
        &instance("web"),
        instance_with("web-boot", json!({"primaryNicRef": "web", "additionalNicRefs": ["other"]})),
    );
    let planned = world.workflow(&instance("web"), "delete", json!({})).unwrap();
    assert_eq!(
        listed(&planned)[1..],
        ["Delete block-storage/web-boot", "Delete nic/web", "Keep nic/other NotOwned"]
    );
}

#[test]
fn gateway_stays_while_another_network_routes_through_it() {
    let mut world = World::for_workflows();
    for name in ["a", "b"] {
        world.workflow(&network(name), "create-network", json!({})).unwrap();
    }
    world.updated(&Urn::in_network(Kind::RouteTable, "t1", "w1", "b", "b"), routes_to("internet-gateways/a"));
    let expected =
        ["Delete subnet/a", "Delete routing-table/a", "Delete network/a", "Keep internet-gateway/a InUse"];
    assert_eq!(listed(&world.workflow(&network("a"), "delete", json!({})).unwrap()), expected);
    assert_eq!(
        listed(&world.workflow(&network("b"), "delete", json!({})).unwrap())[3],
        "Delete internet-gateway/b"
    );
}

#[test]
fn workspace_takes_its_default_network_but_no_volume() {
    let mut world = World::for_workflows();
    let web = world.launched("web", json!({"network": {"publicIp": true}}));
    assert_eq!(code(world.plan(&network("default"), "delete", json!({}))), Some(ErrorCode::UsedBy));
    world.deleted(&web);
    world.converge();
    assert!(world.plan(&workspace("w1"), "delete", json!({})).unwrap_err().detail.contains("web-boot"));
    world.deleted(&volume("web-boot"));
    world.workflow(&workspace("w1"), "delete", json!({})).unwrap();
    world.converge();
    assert!(world.is_gone(&workspace("w1")));
}

#[test]
fn volumes_are_released_as_soon_as_their_backup_is_active() {
    for workflow in ["delete", "rebuild"] {
        let (mut world, web) = with_parts();
        let backup = in_workspace(Kind::Backup, "last");
        world.created(&backup, json!({"instanceRef": web}));
        world.converge();
        assert_eq!(code(world.plan(&web, "delete", json!({}))), Some(ErrorCode::UsedBy));
        world.back_up(&backup, crate::BackupEvent::Stored(1));
        world.workflow(&web, workflow, json!({})).unwrap();
        world.converge();
        assert!(
            world.is_gone(&volume("web-boot")) && world.status(&backup)["state"] == "active",
            "{workflow}"
        );
    }
}
