//! Tests of instances in a provider network that only some hosts have.

use super::*;

/// Returns three hosts, of which `h1` and `h3` have `office`. `vm` runs on `h1`, and has a NIC there.
fn world() -> World {
    let mut world = World::for_failover(3);
    world.add_office();
    for (host, problem) in [("h1", None), ("h2", Some("The interface bond0 does not exist.")), ("h3", None)] {
        world.report_link(host, problem);
    }
    world.workflow(&vm(), "attach-nic", json!({"network": {"name": "office"}})).unwrap();
    world.report("h1");
    world.restart(&vm()).unwrap();
    world.report("h1");
    world
}

#[test]
fn an_instance_migrates_only_to_a_host_with_its_provider_network() {
    let mut world = world();
    refused(world.migrate("m", &vm(), json!({"host": "h2"})), RefusalClass::Conflict, "provider network");
    world.migrate("m", &vm(), json!({})).unwrap();
    assert_eq!(world.progress("m").target, "h3");
    let incoming = world.state.desired_network("h3", &network("office")).unwrap();
    assert!(incoming.nics[0].standby && incoming.bridging.is_some());
}

#[test]
fn a_failover_waits_for_a_host_with_the_provider_network() {
    let mut world = world();
    assert!(failover_capacity(&world.state).uncovered_hosts.is_empty());
    world.report_link("h3", Some("The interface bond0 is down."));
    assert_eq!(failover_capacity(&world.state).uncovered_hosts, ["h1"]);
    world.disconnect("h1");
    world.blocklist("h1");
    world.evacuate("h1");
    assert!(world.failover("h1").remaining[0].blocked.as_ref().unwrap().contains("provider network"));
    world.report_link("h2", None);
    world.evacuate("h1");
    assert_eq!(world.host_of(&vm()), "h2");
}
