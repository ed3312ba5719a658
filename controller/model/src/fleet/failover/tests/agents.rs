//! Failovers while some agents are outdated.

use super::*;

#[test]
fn failover_waits_for_an_agent_with_the_features_of_the_instance() {
    let mut world = World::for_failover(2);
    world.workflow(&vm(), "attach-nic", json!({})).unwrap();
    world.report("h1");
    world.workflow(&in_workspace(Kind::NatGateway, "out"), "create-nat-gateway", json!({})).unwrap();
    world.join("h2", "a", HostReport { agent_version: "0.3.0".into(), ..ceph_host("h2") });
    assert_eq!(failover_capacity(&world.state).uncovered_hosts, ["h1"]);

    world.disconnect("h1");
    world.host_action("h1", HostAction::Fence).unwrap();
    world.evacuate("h1");
    assert_eq!(world.host_of(&vm()), "h1");
    let why = evacuation::Evacuation::obstacle(&world.state, "h1", world.get(&vm())).unwrap();
    assert!(why.to_string().contains("h2: has an agent that is too old for NAT gateways"), "{why}");

    world.come_back("h2");
    world.evacuate("h1");
    assert_eq!(world.host_of(&vm()), "h2");
}
