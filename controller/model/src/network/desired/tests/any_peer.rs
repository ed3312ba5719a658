use serde_json::Value;

use super::*;
use crate::network::trace::trace_from_neighbour;

/// Returns a world whose guests may use port 80 with these peers, in both directions. Each peer has a rule of its own.
fn allowing(peers: &[&str]) -> World {
    let mut world = open_world();
    let rule = |direction, peer| json!({"direction": direction, "ports": {"from": 80}, "sourceRef": [peer]});
    let rules: Vec<Value> =
        peers.iter().flat_map(|peer| [rule("ingress", peer), rule("egress", peer)]).collect();
    world.updated(&in_workspace(Kind::SecurityGroup, "web"), json!({}));
    world.updated(&in_workspace(Kind::SecurityGroup, "peers"), json!({"rules": rules}));
    world
}

fn verdict(trace: &Trace) -> String {
    match trace.passes {
        true => "all".to_owned(),
        false => trace.steps.last().unwrap().only_for.join(" "),
    }
}

#[test]
fn trace_for_any_address_lists_the_blocks_that_are_allowed() {
    for (peers, expected) in [
        (&["198.51.100.0/24"][..], "198.51.100.0/24"),
        (&["192.0.2.0/24", "9.9.9.9", "10.0.0.0/8"], "9.9.9.9/32 192.0.2.0/24"),
        (&["0.0.0.0/1"], "0.0.0.0/1"),
        (&["0.0.0.0/1", "128.0.0.0/1"], "all"),
        (&["internet-gateways/gate", "9.9.9.9"], "all"),
        (&["10.0.0.0/8", "192.168.0.0/16", "2001:db8::/32"], ""),
    ] {
        let world = allowing(peers);
        for (from, to) in [("0.0.0.0", "one"), ("one", "0.0.0.0")] {
            let trace = traced(&world, from, to, Some(80));
            assert_eq!(verdict(&trace), expected, "{peers:?} from {from}: {trace:#?}");
            assert_eq!(verdict(&traced(&world, from, to, Some(81))), "");
        }
    }
}

#[test]
fn trace_for_any_address_follows_narrow_routes_and_reports_a_stopped_guest() {
    let mut world = allowing(&["198.51.100.0/24"]);
    let route = |block, target| json!({"destinationCidrBlock": block, "targetRef": target});
    let routes = [route("198.51.100.0/25", "internet-gateways/gate")];
    world.updated(&in_net(Kind::RouteTable, "rt"), json!({"routes": routes}));
    assert_eq!(verdict(&traced(&world, "0.0.0.0", "one", Some(80))), "198.51.100.0/25");

    let routes = [route("0.0.0.0/0", "internet-gateways/gate"), route("198.51.100.0/25", "instances/none")];
    world.updated(&in_net(Kind::RouteTable, "rt"), json!({"routes": routes}));
    let trace = traced(&world, "one", "0.0.0.0", Some(80));
    assert_eq!(verdict(&trace), "198.51.100.0/24");
    assert!(
        trace.steps.iter().any(|step| step.message.ends_with("separately: 198.51.100.0/25")),
        "{trace:#?}"
    );

    world.stop(&instance("one")).unwrap();
    assert_ends(traced(&world, "0.0.0.0", "one", Some(80)), "one is shutting down");
}

#[test]
fn trace_for_any_address_examines_a_bounded_number_of_blocks() {
    let peers: Vec<String> = (1..=100).map(|host| format!("198.51.100.{host}")).collect();
    let mut world = allowing(&peers.iter().map(String::as_str).collect::<Vec<_>>());
    let last = traced(&world, "0.0.0.0", "one", Some(80)).steps.pop().unwrap();
    assert!(last.only_for.len() == 32 && last.message.ends_with(", ..."), "{last:?}");
    let routes =
        [json!({"destinationCidrBlock": "198.51.100.100/32", "targetRef": "internet-gateways/gate"})];
    world.updated(&in_net(Kind::RouteTable, "rt"), json!({"routes": routes}));
    assert_ends(
        traced(&world, "one", "0.0.0.0", Some(80)),
        "unknown: the rules and routes distinguish too many",
    );

    let world = allowing(&peers.iter().map(String::as_str).chain(["0.0.0.0/0"]).collect::<Vec<_>>());
    assert_eq!(verdict(&traced(&world, "0.0.0.0", "one", Some(80))), "all");
}

#[test]
fn source_address_of_a_neighbour_stands_for_its_guest() {
    let world = open_world();
    let [one, two] = ["h1", "h2"].map(|host| on(&world, host).nics[0].addresses[0].to_string());
    let from = |source: &str, destination: &str| {
        let (target, connection) = Connection::between(source, destination, None, Some(80));
        trace_from_neighbour(&world.state, &instance(&name_in_path(target)), &connection)
    };
    let expected = traced(&world, "two", "one", Some(80));
    assert!(expected.passes);
    assert_eq!([from(&two, "one"), from(&two, &one)], [Some(expected.clone()), Some(expected)]);
    assert_eq!([from("10.0.0.77", "one"), from(&two, "10.0.0.77"), from(&two, "none")], [None, None, None]);
}
