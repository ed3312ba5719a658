use rempart_api::migration::{DrainFallback, DrainItemState};
use rempart_api::trace::Connection;
use rempart_api::{Kind, Timestamp, Urn};
use serde_json::{Value, json};

use crate::core::command::{Command, HostAction};
use crate::core::refusal::RefusalClass::{Conflict, Invalid};
use crate::fixture::*;
use crate::fleet::migration::drain_status;
use crate::network::balancers::tests::public::join;
use crate::{Answer, Outcome};

fn gateway() -> Urn {
    in_workspace(Kind::NatGateway, "out")
}

fn part(kind: Kind, name: &str) -> Urn {
    Urn::in_network(kind, "t1", "w1", "default", name)
}

/// Returns a world with the running instances `app` and `vpn` on `h1`, which is cordoned, and with the host `h2`.
fn world() -> World {
    let mut world = World::for_workflows();
    join(&mut world, 1);
    for name in ["app", "vpn"] {
        world.launched(name, json!({}));
    }
    world.host_action("h1", HostAction::Cordon).unwrap();
    join(&mut world, 2);
    world
}

fn create(world: &mut World, body: Value) -> Outcome {
    world.workflow(&gateway(), "create-nat-gateway", body).map(|_| Answer::Done)
}

fn edit(world: &mut World, body: Value) -> Outcome {
    world.workflow(&network("default"), "edit-routes", body).map(|_| Answer::Done)
}

fn add(destination: &str, via: &str) -> Value {
    json!({"add": [{"destination": destination, "via": via}]})
}

/// Runs the leader's round at a time that is `later_ms` ahead, and returns the gateway's host.
fn choose(world: &mut World, later_ms: i64) -> String {
    for change in world.state.nat_gateway_changes(Timestamp::from_unix_ms(world.clock + later_ms)) {
        world.done(Command::Network(Box::new(change)));
    }
    world.get(&gateway()).service_hosts().concat()
}

fn trace(world: &World, to: &str, port: u16, inbound: bool) -> String {
    let connection = Connection { to: to.to_owned(), protocol: None, port: Some(port), inbound };
    let steps = crate::trace(&world.state, world.get(&instance("app")), &connection).unwrap().steps;
    Vec::from_iter(steps.into_iter().map(|step| step.message)).join("\n")
}

#[test]
fn a_gateway_takes_the_default_route_and_its_deletion_restores_it() {
    let (mut world, table) = (world(), part(Kind::RouteTable, "default"));
    let contents = |world: &World| {
        (world.state.objects().count(), world.get(&table).spec.clone(), world.get(&table).annotations.clone())
    };
    let before = contents(&world);
    create(&mut world, json!({})).unwrap();
    assert_eq!(world.explanation(&gateway()).unwrap().reason, "AwaitingHost");
    assert_eq!((choose(&mut world, 0), world.explanation(&gateway())), ("h2".to_owned(), None));
    assert!(trace(&world, "9.9.9.9", 443, false).contains("NAT gateway out, translated to 203.0.113.8"));
    for (host, is_local) in [("h1", false), ("h2", true)] {
        let desired = world.state.desired_network(host, &network("default")).unwrap();
        assert_eq!(
            desired.subnets[0].custom_routes,
            [("0.0.0.0/0".to_owned(), Some(desired.routers[0].uid))]
        );
        assert_eq!(desired.routers[0].nat.as_ref().unwrap().is_local, is_local);
    }
    let batch = world.plan(&gateway(), "delete", json!({})).unwrap().batch.unwrap();
    let envelope = world.envelope(Command::Batch(Box::new(batch)));
    let changes = world.apply_envelope(&envelope).changes;
    assert!(
        changes.iter().flat_map(|change| world.state.hosts_to_notify(change)).any(|(host, _)| &*host == "h2")
    );
    assert!(world.state.networks_on("h2").is_empty());
    assert_eq!(contents(&world), before);
}

#[test]
fn a_gateway_moves_only_when_its_host_fails_or_is_drained() {
    let mut world = world();
    create(&mut world, json!({})).unwrap();
    choose(&mut world, 0);
    world.disconnect("h2");
    join(&mut world, 3);
    assert_eq!(
        (choose(&mut world, 0), world.explanation(&gateway()).unwrap().reason),
        ("h2".to_owned(), "HostUnreachable".to_owned())
    );
    assert_eq!(choose(&mut world, 60_000), "h3");
    world.host_action("h3", HostAction::Drain(DrainFallback::default())).unwrap();
    let remaining = |world: &World| {
        Vec::from_iter(drain_status(&world.state, "h3").unwrap().remaining.iter().map(|item| item.state))
    };
    assert_eq!((choose(&mut world, 0), remaining(&world)), ("h3".to_owned(), vec![DrainItemState::Blocked]));
    join(&mut world, 4);
    assert_eq!(remaining(&world), [DrainItemState::Waiting]);
    assert_eq!((choose(&mut world, 0), remaining(&world)), ("h4".to_owned(), vec![]));
    join(&mut world, 2);
    assert_eq!(choose(&mut world, 60_000), "h4");
}

#[test]
fn a_gateway_shares_neither_its_nic_nor_its_address() {
    let (mut world, spare) = (world(), in_workspace(Kind::PublicIp, "spare"));
    create(&mut world, json!({})).unwrap();
    world.created(&spare, json!({"version": "IPv4"}));
    for (address, nic, cause) in [
        ("spare", "out-nat", "cannot have a public IP"),
        ("out-nat", "app", "is the address of NAT gateway out"),
    ] {
        let refusal = world.workflow(&spare.with_name(address), "move", json!({"nic": nic})).unwrap_err();
        assert!(refusal.detail.contains(cause), "{refusal:?}");
    }
    let (other, nic) = (gateway().with_name("other"), in_workspace(Kind::Nic, "n"));
    let spec = |nic, address| json!({"nicRef": nic, "publicIpRef": address, "zone": "a"});
    world.created(&nic, json!({"subnetRef": "networks/default/subnets/default"}));
    refused(world.put(&other, spec("out-nat", "spare")), Conflict, "/spec/nicRef");
    refused(world.put(&other, spec("n", "out-nat")), Conflict, "/spec/publicIpRef");
    world.created(&Urn::in_tenant(Kind::WorkspaceQuota, "t1", "w1"), json!({"quota": {"natGateways": 1}}));
    assert!(world.put(&other, spec("n", "spare")).unwrap_err().detail.contains("1 NAT gateway ("));
}

#[test]
fn creation_affects_no_other_subnet_and_closes_no_public_address() {
    let mut world = world();
    let cause = |outcome: Outcome, text: &str| {
        assert!(outcome.as_ref().is_err_and(|refusal| refusal.detail.contains(text)), "{outcome:?}")
    };
    world.launched("web", json!({"network": {"publicIp": true}}));
    world.created(
        &part(Kind::Subnet, "b"),
        json!({"cidr": {"ipv4": "0.0.0.0/24"}, "routeTableRef": "default", "zone": ""}),
    );
    cause(create(&mut world, json!({})), "choose among b, default");
    cause(create(&mut world, json!({"subnets": ["b"]})), "also serves default");
    let both = json!({"subnets": ["b", "default"]});
    world.plan(&gateway(), "create-nat-gateway", both.clone()).unwrap();
    edit(&mut world, json!({"remove": ["::/0"]})).unwrap();
    cause(create(&mut world, both.clone()), "would be unreachable: web");
    edit(&mut world, json!({"remove": ["0.0.0.0/0"], "add": [{"destination": "0.0.0.0/0", "via": "vpn"}]}))
        .unwrap();
    cause(create(&mut world, both), "already routes 0.0.0.0/0 to instances/vpn");
    cause(edit(&mut world, json!({"remove": ["0.0.0.0/0"]})), "at least one route");
    cause(edit(&mut world, add("0.0.0.0/0", "app")), "replace that route");
    create(&mut world, json!({"subnets": []})).unwrap();
    choose(&mut world, 0);
    assert_eq!(world.explanation(&gateway()).unwrap().reason, "NoRoutes");
    let warnings = world.workflow(&network("default"), "edit-routes", add("::/0", "out")).unwrap().warnings;
    assert_eq!(warnings, ["the route to ::/0 drops its packets, because NAT gateway out serves only IPv4"]);
}

#[test]
fn a_route_follows_the_instance_of_its_name_and_drops_packets_without_one() {
    let mut world = world();
    refused(edit(&mut world, add("9.9.9.0/24", "vnp")), Invalid, "/add/0/via");
    refused(edit(&mut world, add("9.9.9.1/24", "vpn")), Invalid, "/add/0/destination");
    for _ in 0..2 {
        edit(&mut world, add("9.9.9.0/24", "vpn")).unwrap();
    }
    let state =
        |world: &World| world.status(&part(Kind::RouteTable, "default"))["routes"][2]["state"].clone();
    let router = |world: &World| {
        world.state.desired_network("h1", &network("default")).unwrap().subnets[0].custom_routes[0].1
    };
    assert_eq!(
        (state(&world), router(&world)),
        (json!("active"), Some(world.get(&in_workspace(Kind::Nic, "vpn")).uid))
    );
    for (port, inbound, end) in [
        (80, false, "which must forward the traffic"),
        (22, true, "which must forward the traffic"),
        (80, true, "allows this traffic to app"),
    ] {
        assert!(
            trace(&world, "9.9.9.9", port, inbound).ends_with(end),
            "{}",
            trace(&world, "9.9.9.9", port, inbound)
        );
    }
    let balancer = in_workspace(Kind::LoadBalancer, "web");
    world.workflow(&balancer, "configure", json!({"create": true, "addPorts": [{"port": 22}], "addMembers": ["app"], "healthCheck": {"off": true}})).unwrap();
    for (source, end) in
        [("9.9.9.9", "which must forward the traffic"), ("9.9.8.8", "web has no public IPv4 address")]
    {
        let (_, connection) = Connection::between(source, "web", None, Some(22));
        let steps = crate::trace_to_balancer(&world.state, world.get(&balancer), &connection).unwrap().steps;
        assert!(steps.last().unwrap().message.ends_with(end), "{steps:?}");
    }
    world.stop(&instance("vpn")).unwrap();
    assert_eq!(state(&world), "pending");
    assert!(
        world
            .workflow(&instance("vpn"), "delete", json!({}))
            .unwrap()
            .warnings
            .concat()
            .contains("route to 9.9.9.0/24")
    );
    world.converge();
    assert_eq!((state(&world), router(&world)), (json!("pending"), None));
    assert!(trace(&world, "9.9.9.9", 80, false).ends_with("because instance vpn does not exist"));
    world.launched("vpn", json!({}));
    assert_eq!((state(&world), router(&world).is_some()), (json!("active"), true));
}

#[test]
fn a_route_to_a_gateway_needs_cluster_version_5() {
    let mut world = World::for_workflows_at(4);
    world.launched("app", json!({}));
    let (table, routes) =
        (part(Kind::RouteTable, "default"), routes_to("internet-nat-gateway-instances/out"));
    refused(world.put(&table, routes.clone()), Invalid, "/spec/routes/0/targetRef");
    world.upgrade(5);
    world.updated(&table, routes);
}

#[test]
fn deletion_removes_a_default_route_that_the_gateway_has_added() {
    let (mut world, table) = (world(), part(Kind::RouteTable, "default"));
    edit(&mut world, json!({"remove": ["0.0.0.0/0"]})).unwrap();
    let before = world.get(&table).spec.clone();
    create(&mut world, json!({})).unwrap();
    assert!(world.workflow(&gateway(), "delete", json!({})).unwrap().warnings.is_empty());
    assert_eq!(world.get(&table).spec, before);
}

#[test]
fn the_routes_of_all_subnets_are_limited() {
    let mut world = world();
    let routes = (0..1000).map(
        |number| json!({"destinationCidrBlock": format!("fd99:{number}::/32"), "targetRef": "instances/vpn"}),
    );
    world.created(&part(Kind::RouteTable, "large"), json!({"routes": Vec::from_iter(routes)}));
    let subnet = json!({"cidr": {"ipv4": "0.0.0.0/24"}, "routeTableRef": "large", "zone": ""});
    (0..10).for_each(|number| world.created(&part(Kind::Subnet, &format!("s{number}")), subnet.clone()));
    for outcome in [
        world.put(&part(Kind::Subnet, "s10"), subnet),
        world.put(&part(Kind::RouteTable, "default"), routes_to("instances/vpn")),
    ] {
        assert!(outcome.unwrap_err().detail.contains("may have 10000 routes in all"));
    }
}

#[test]
fn an_edited_gateway_explains_a_closed_group_and_releases_its_first_address() {
    let (mut world, own) = (world(), in_workspace(Kind::PublicIp, "own"));
    create(&mut world, json!({})).unwrap();
    choose(&mut world, 0);
    world.created(&own, json!({"version": "IPv4"}));
    world.created(&in_workspace(Kind::SecurityGroup, "g"), json!({"rules": [{"direction": "egress"}]}));
    world.updated(
        &gateway(),
        json!({"nicRef": "out-nat", "publicIpRef": "own", "zone": "a", "securityGroupRef": "g"}),
    );
    assert_eq!(world.explanation(&gateway()).unwrap().reason, "GatewayClosed");
    world.workflow(&gateway(), "delete", json!({})).unwrap();
    assert_eq!(Vec::from_iter(world.state.of_kind(Kind::PublicIp).map(|address| &address.urn)), [&own]);

    world.host_action("h2", HostAction::Cordon).unwrap();
    assert!(
        world
            .plan(&gateway(), "create-nat-gateway", json!({}))
            .unwrap()
            .warnings
            .concat()
            .contains("no host can serve")
    );
}

#[test]
fn stopping_or_deleting_a_router_of_any_kind_warns_of_its_routes() {
    let mut world = world();
    create(&mut world, json!({})).unwrap();
    edit(&mut world, add("9.9.9.0/24", "vpn")).unwrap();
    let mut warnings = |urn: Urn, stops: bool| {
        let before = world.state.clone();
        if stops { world.stop(&urn) } else { world.delete(&urn) }.unwrap();
        assert!(world.state.service_warnings(&before, [&urn].into_iter(), "stranger").is_empty());
        world.state.service_warnings(&before, [&urn].into_iter(), &world.actor).concat()
    };
    assert_eq!(warnings(instance("app"), true), "");
    assert!(
        warnings(instance("vpn"), true)
            .contains("9.9.9.0/24 leads through vpn, and will drop its packets while")
    );
    assert!(warnings(gateway(), false).contains("0.0.0.0/0 leads through out, and will drop"));
    assert!(
        warnings(in_workspace(Kind::InternetGateway, "default"), false)
            .contains("::/0 leads through default")
    );
}
