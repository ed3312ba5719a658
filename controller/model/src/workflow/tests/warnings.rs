use super::*;

/// Returns the warnings about a plain deletion.
fn deleting(world: &mut World, urn: &Urn) -> String {
    let before = world.state.clone();
    world.delete(urn).unwrap();
    assert_eq!(world.state.service_warnings(&before, [urn].into_iter(), "stranger"), [""; 0]);
    world.state.service_warnings(&before, [urn].into_iter(), &world.actor).concat()
}

#[test]
fn deletion_warns_of_the_resources_that_rely_on_it() {
    let mut world = World::for_workflows();
    let (rule, role) =
        (in_workspace(Kind::SecurityGroupRule, "http"), Urn::in_tenant(Kind::Role, "t1", "ops"));
    for name in ["db", "spare"] {
        world.launched(name, json!({}));
    }
    world.created(&in_workspace(Kind::BackupSchedule, "daily"), json!({ "instanceRefs": ["instances/db"] }));
    world.created(&rule, json!({ "direction": "ingress" }));
    world.created(
        &in_workspace(Kind::SecurityGroup, "web"),
        json!({ "ruleRefs": ["security-group-rules/http"] }),
    );
    world.created(
        &role,
        json!({ "permissions": [{ "provider": "seca.compute/v1", "resources": ["*"], "verb": ["get"] }] }),
    );
    world.created(
        &role.sibling(Kind::RoleAssignment, "bob"),
        json!({ "subs": ["bob"], "roles": ["ops"], "scopes": [{}] }),
    );
    assert_eq!(deleting(&mut world, &instance("spare")), "");
    assert!(deleting(&mut world, &instance("db")).starts_with("backup schedule daily names"));
    assert!(deleting(&mut world, &rule).starts_with("security group web uses rule http"));
    assert!(deleting(&mut world, &role).ends_with("lose its permissions: bob"));
}

#[test]
fn detached_address_warns_and_moved_one_does_not() {
    let mut world = World::for_workflows();
    world.launched("blue", json!({ "network": { "publicIp": true } }));
    world.launched("green", json!({}));
    let address = world.state.of_kind(Kind::PublicIp).next().unwrap().urn.clone();
    assert_eq!(world.plan(&address, "move", json!({ "instance": "green" })).unwrap().warnings, [""; 0]);
    assert!(world.plan(&address, "move", json!({})).unwrap().warnings[0].contains("no longer reachable"));
}

#[test]
fn security_groups_warn_of_the_ports_that_they_close_to_the_internet() {
    let mut world = World::for_workflows();
    world.launched("web", json!({ "network": { "publicIp": true } }));
    world.launched("private", json!({}));
    let group = in_workspace(Kind::SecurityGroup, "default");
    let rule = |ports: Value, peer: &str| json!({ "direction": "ingress", "protocol": "tcp", "ports": ports, "sourceRef": [peer] });
    let mut change = |urn: &Urn, spec: Value| {
        let before = world.state.clone();
        world.updated(urn, spec);
        assert_eq!(world.state.service_warnings(&before, [urn].into_iter(), "stranger"), [""; 0]);
        world.state.service_warnings(&before, [urn].into_iter(), &world.actor).concat()
    };
    let (wide, web) = (json!({ "from": 1, "to": 100 }), json!({ "from": 80 }));
    for (rules, closed) in [
        (json!([rule(wide.clone(), "0.0.0.0/0"), rule(json!({ "from": 5432 }), "10.0.0.0/8")]), ""),
        (json!([rule(wide, "0.0.0.0/0")]), ""),
        (json!([rule(web.clone(), "0.0.0.0/0")]), "tcp 1-79, 81-100"),
        (json!([rule(web, "198.51.100.0/24")]), "tcp 80"),
    ] {
        let warnings = change(&group, json!({ "rules": rules }));
        let expected = format!(
            "the security groups close {closed} to clients on the internet that could reach these instances: web"
        );
        assert_eq!(warnings, if closed.is_empty() { "" } else { &expected });
    }
    let nic = json!({ "subnetRef": "networks/default/subnets/default", "publicIpRefs": ["web"], "securityGroupRefs": [] });
    assert!(change(&in_workspace(Kind::Nic, "web"), nic).contains("close tcp 80"));
}
