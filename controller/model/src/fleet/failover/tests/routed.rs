//! Tests of instances whose public addresses are routed to one host.

use rempart_api::fleet::HostNetwork;

use super::*;

fn route(world: &mut World, host: &str, zone: &str, blocks: &[&str]) {
    let network =
        Some(HostNetwork { tunnel_address: [10, 0, 0, host[1..].parse().unwrap()].into(), outside: false });
    world.join(host, zone, HostReport { network, ..ceph_host(host) });
    for command in [
        json!({"change": {"hostUplink": true}}),
        json!({"host": [host, {"forwardsIpv4": true, "routedBlocks": blocks}]}),
    ] {
        world.done(Command::Network(serde_json::from_value(command).unwrap()));
    }
}

/// Returns two hosts with a block each. `vm` runs on `h1`, and has an address of its block.
fn rented_servers() -> World {
    let mut world = World::for_failover(2);
    world.created(&Urn::global(Kind::AddressPool, "routed"), json!({"blocks": ["198.51.100.0/24"]}));
    route(&mut world, "h1", "a", &["198.51.100.8/30"]);
    route(&mut world, "h2", "a", &["198.51.100.16/30"]);
    world.workflow(&vm(), "attach-nic", json!({"nic": "front", "network": {"publicIp": true}})).unwrap();
    world.report("h1");
    world.restart(&vm()).unwrap();
    world.report("h1");
    world
}

fn address(world: &World, urn: &Urn) -> String {
    world.state.all_public_addresses(world.get(urn)).next().unwrap().to_string()
}

#[test]
fn addresses_and_instances_get_the_same_host() {
    let mut world = rented_servers();
    assert_eq!(address(&world, &vm()), "198.51.100.8");
    route(&mut world, "h3", "b", &["198.51.100.24/30"]);
    for (name, zone, host, public) in
        [("far", "b", "h3", "198.51.100.24"), ("near", "a", "h2", "198.51.100.16")]
    {
        let urn = world.launched(name, json!({"zone": zone, "network": {"publicIp": true}}));
        assert_eq!((world.host_of(&urn), &*address(&world, &urn)), (host, public));
    }
    let refusal =
        world.workflow(&in_workspace(Kind::PublicIp, "near"), "move", json!({"instance": "vm"})).unwrap_err();
    assert!(refusal.detail.contains("with the address 198.51.100.9 instead"), "{refusal:?}");
}

#[test]
fn an_instance_migrates_only_to_a_host_with_its_block() {
    let mut world = rented_servers();
    refused(world.migrate("m", &vm(), json!({})), RefusalClass::Conflict, "lacks the routed block");
    route(&mut world, "h2", "a", &["198.51.100.8/30"]);
    assert!(
        world
            .state
            .fleet_network(world.state.core().clock)
            .hosts
            .iter()
            .all(|host| host.problems[0].starts_with("Several hosts"))
    );
    route(&mut world, "h1", "a", &[]);
    assert!(world.explanation(&vm()).unwrap().tenant.contains("is not routed"));
    world.migrate("m", &vm(), json!({})).unwrap();
}

#[test]
fn a_failover_waits_until_the_block_is_rerouted_or_the_address_detached() {
    for reroutes in [true, false] {
        let mut world = rented_servers();
        assert_eq!(
            (
                failover_capacity(&world.state).instances,
                world.state.fleet_network(world.state.core().clock).hosts[0].pinned_instances
            ),
            (0, 1)
        );
        world.disconnect("h1");
        assert!(world.hold("h1", &["h1"]).is_some(), "a fence would stop a guest that cannot restart");
        assert!(
            world.failover("h1").remaining[0].blocked.as_ref().unwrap().contains("lacks the routed block")
        );
        if reroutes {
            route(&mut world, "h2", "a", &["198.51.100.8/30"]);
        } else {
            world.workflow(&in_workspace(Kind::PublicIp, "front"), "move", json!({})).unwrap();
        }
        assert_eq!(world.hold("h1", &["h1"]), None);
        world.blocklist("h1");
        world.evacuate("h1");
        assert_eq!(world.host_of(&vm()), "h2");
        assert_eq!(world.state.is_pinned(world.get(&vm())), reroutes, "the failed host is no alternative");
    }
}

#[test]
fn allocation_avoids_members_of_the_group_and_revoked_hosts() {
    let mut world = rented_servers();
    world.run_in_ceph("ballast", "h1");
    let pair = ["one", "two"].map(|name| {
        world
            .launched(name, json!({"zone": "a", "antiAffinityGroup": "apart", "network": {"publicIp": true}}))
    });
    assert_eq!([world.host_of(&pair[0]), world.host_of(&pair[1])], ["h2", "h1"]);
    world.enrol("h2", 'a', None).unwrap();
    world.host_action("h2", HostAction::Revoke).unwrap();
    let outcomes = ["a", "b", "c"]
        .map(|name| world.put(&in_workspace(Kind::PublicIp, name), json!({"version": "IPv4"})).is_ok());
    assert_eq!(outcomes, [true, true, false], "only two addresses of h1 were left");
}

#[test]
fn a_routed_address_stays_with_its_instance_through_a_rebuild_and_a_restore() {
    let mut world = rented_servers();
    let web = world.launched("web", json!({"zone": "a", "network": {"publicIp": true}}));
    let settle = |world: &mut World| (0..4).for_each(|_| world.report("h2"));
    let assert_unchanged = |world: &mut World| {
        settle(world);
        assert_eq!((world.host_of(&web), &*address(world, &web)), ("h2", "198.51.100.16"));
    };
    assert_unchanged(&mut world);
    let mut grown = world.get(&volume("web-boot")).spec.to_json();
    grown["sizeGB"] = json!(12);
    world.updated(&volume("web-boot"), grown);
    world.workflow(&web, "rebuild", json!({})).unwrap();
    assert_unchanged(&mut world);
    let backup = in_workspace(Kind::Backup, "monday");
    world.created(&backup, json!({"instanceRef": web}));
    settle(&mut world);
    world.back_up(&backup, crate::BackupEvent::Stored(1));
    settle(&mut world);
    world.workflow(&web, "restore", json!({"backup": "monday", "inPlace": true})).unwrap();
    assert_unchanged(&mut world);

    world.workflow(&web, "delete", json!({})).unwrap();
    settle(&mut world);
    assert!(world.is_gone(&in_workspace(Kind::PublicIp, "web")));
    // Without the address, the restored instance would go to the emptier host.
    world.run_in_ceph("ballast", "h2");
    world.run_in_ceph("more", "h2");
    world.workflow(&web, "restore", json!({"backup": "monday"})).unwrap();
    assert_unchanged(&mut world);
}
