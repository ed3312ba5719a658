use super::*;

#[test]
fn further_nic_inherits_the_security_groups() {
    let mut world = World::for_workflows();
    world.created(&group("strict"), json!({}));
    let web = world.launched("web", json!({"network": {"securityGroups": ["strict"]}}));
    world.workflow(&network("back"), "create-network", json!({"cidr": "10.20.0.0/24"})).unwrap();
    world.workflow(&web, "attach-nic", json!({"network": {"name": "back"}})).unwrap();
    assert_eq!(names(&world, &web, Kind::Nic), ["web", "web-nic"]);
    assert_eq!(names(&world, &nic("web-nic"), Kind::SecurityGroup), ["strict"]);

    assert!(
        world.plan(&web, "detach-nic", json!({"nic": "web"})).unwrap_err().detail.contains("stop it first")
    );
    world.converge();
    world.stop(&web).unwrap();
    world.converge();
    world.workflow(&web, "detach-nic", json!({"nic": "web"})).unwrap();
    assert_eq!(world.get(&web).spec.to_json()["primaryNicRef"]["resource"], json!(nic("web-nic")));
    world.workflow(&web, "delete", json!({})).unwrap();
    world.converge();
    assert!(world.is_gone(&nic("web-nic")) && !world.is_gone(&nic("web")), "a detached NIC is kept");
}

#[test]
fn moved_address_outlives_both_instances() {
    let mut world = World::for_workflows();
    let old = world.launched("old", json!({"network": {"publicIp": true}}));
    let new = world.launched("new", json!({}));
    world.workflow(&public_ip("old"), "move", json!({"instance": "new"})).unwrap();
    assert!(names(&world, &nic("old"), Kind::PublicIp).is_empty());
    assert_eq!(names(&world, &nic("new"), Kind::PublicIp), ["old"]);
    assert!(world.plan(&public_ip("old"), "move", json!({"nic": "new"})).unwrap().batch.is_none());
    assert_eq!(
        code(world.plan(&public_ip("old"), "move", json!({"nic": "nope"}))),
        Some(ErrorCode::NotFound)
    );
    for instance in [new, old] {
        world.workflow(&instance, "delete", json!({})).unwrap();
        world.converge();
    }
    assert!(!world.is_gone(&public_ip("old")));
}

#[test]
fn networks_get_distinct_blocks_and_an_overlap_is_reported() {
    let mut world = World::for_workflows();
    world.workflow(&network("first"), "create-network", json!({})).unwrap();
    let web = world.launched("web", json!({}));
    world.workflow(&network("third"), "create-network", json!({})).unwrap();
    world.workflow(&network("same"), "create-network", json!({"cidr": "10.0.0.0/16"})).unwrap();
    let warnings = ["first", "third", "same"].map(|name| {
        world.workflow(&web, "attach-nic", json!({"network": {"name": name}})).unwrap().warnings.len()
    });
    assert_eq!(warnings, [0, 0, 1]);
    assert_eq!(world.status(&network("default"))["cidr"]["ipv4"], "10.1.0.0/16");
}
