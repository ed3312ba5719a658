mod certificates;
mod proxies;
pub(crate) mod public;
mod routes;
mod warnings;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use rempart_api::fleet::{HostNetwork, HostReport};
use rempart_api::trace::Connection;
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::core::command::Command;
use crate::core::command::network::{CheckKey, HealthResult, NetworkCommand};
use crate::core::object::Detail;
use crate::core::refusal::RefusalClass::{Conflict, Invalid, NotFound};
use crate::core::tx::ObjectChange;
use crate::fixture::*;
use crate::network::trace::trace;
use crate::{DesiredFrontend, Outcome};

fn balancer() -> Urn {
    in_workspace(Kind::LoadBalancer, "web")
}

/// Returns a world with the running instances `a`, `b` and `client`, and a balancer from port 80 to port 8080 of `a` and `b`.
fn world() -> World {
    let mut world = World::for_workflows();
    let network = HostNetwork { tunnel_address: [192, 168, 70, 1].into(), outside: true };
    world.join("h1", "a", HostReport { network: Some(network), ..host_report() });
    for name in ["a", "b", "client"] {
        world.launched(name, json!({}));
    }
    configure(
        &mut world,
        json!({"create": true, "addPorts": [{"port": 80, "targetPort": 8080}], "addMembers": ["a", "b"]}),
    )
    .unwrap();
    world
}

fn configure(world: &mut World, body: Value) -> Outcome {
    world.workflow(&balancer(), "configure", body).map(|_| crate::Answer::Done)
}

fn frontends(world: &World) -> Vec<DesiredFrontend> {
    world.state.desired_network("h1", &network("default")).unwrap().balancers.remove(0).frontends
}

fn addresses(world: &World, nics: &[&str]) -> Vec<std::net::IpAddr> {
    let of_nic = |name: &&str| match &world.get(&in_workspace(Kind::Nic, name)).detail {
        Detail::Nic(nic) => nic.addresses.clone(),
        other => panic!("{other:?}"),
    };
    nics.iter().flat_map(of_nic).collect()
}

/// Applies a command, and returns its changes.
fn changes(world: &mut World, command: Command) -> Vec<ObjectChange> {
    let envelope = world.envelope(command);
    world.apply_envelope(&envelope).changes
}

/// Lets `host` report the results for the IPv4 addresses of some NICs.
fn report(world: &mut World, host: &str, results: &[(&str, HealthResult)]) -> Vec<ObjectChange> {
    let result = |(nic, health): &(&str, HealthResult)| {
        let target = SocketAddr::new(addresses(world, &[nic])[0], 8080);
        (
            world.get(&in_workspace(Kind::Nic, nic)).uid,
            BTreeMap::from([(CheckKey { target, id: 0 }, *health)]),
        )
    };
    let command = NetworkCommand::Health(host.to_owned(), results.iter().map(result).collect());
    changes(world, Command::Network(Box::new(command)))
}

/// Returns the states of the members, without those of their IPv6 addresses.
fn states(world: &World) -> Vec<String> {
    let members = world.state.member_statuses(world.get(&balancer())).into_iter();
    let members =
        members.filter(|member| !member.address.as_ref().is_some_and(|address| address.contains(':')));
    members.map(|member| member.state.name()).collect()
}

#[test]
fn hosts_get_the_started_members_that_are_listed_or_have_the_labels() {
    let mut world = world();
    assert_eq!(frontends(&world)[0].backend.members, addresses(&world, &["a", "b"]));
    assert_eq!(
        frontends(&world)[0].backend.check.as_ref().map(|check| (check.port, check.interval)),
        Some((8080, 2))
    );
    configure(&mut world, json!({"removeMembers": ["b"], "memberLabels": {"app": "web"}})).unwrap();
    assert_eq!(frontends(&world)[0].backend.members, addresses(&world, &["a"]));

    let mut put = world.put_command(&instance("b"), world.get(&instance("b")).spec.to_json());
    put.labels.insert("app".to_owned(), "web".to_owned());
    let labelled = changes(&mut world, Command::Put(Box::new(put)));
    assert!(labelled.iter().any(|change| !world.state.hosts_to_notify(change).is_empty()));
    assert_eq!(frontends(&world)[0].backend.members, addresses(&world, &["a", "b"]));
    refused(configure(&mut world, json!({"removeMembers": ["b"]})), Invalid, "remove that label");

    world.stop(&instance("a")).unwrap();
    assert_eq!(frontends(&world)[0].backend.members, addresses(&world, &["b"]));
    assert_eq!(states(&world), ["stopped", "checking"]);
}

#[test]
fn status_shows_the_health_that_a_members_own_host_reports() {
    let mut world = world();
    assert_eq!(
        world.explanation(&balancer()).unwrap().tenant,
        "Port 80 has no healthy member: a awaits its first health check."
    );
    assert!(report(&mut world, "h2", &[("a", HealthResult::Healthy)]).is_empty());
    for change in report(&mut world, "h1", &[("a", HealthResult::Healthy), ("b", HealthResult::Refused)]) {
        assert!(world.state.hosts_to_notify(&change).is_empty());
        assert!(world.state.dependents_of(&change).contains(&balancer()));
    }
    assert_eq!(states(&world), ["healthy", "refused"]);
    let healthy = json!([{"resource": in_workspace(Kind::Nic, "a")}]);
    assert_eq!(
        (&world.status(&balancer())["healthyMembers"], world.explanation(&balancer())),
        (&healthy, None)
    );
    assert_eq!(
        world.state.health_changes("h1", &BTreeMap::new()).len(),
        2,
        "a report without results clears them"
    );
    world.disconnect("h1");
    assert_eq!(states(&world), ["unknown", "unknown"]);
}

#[test]
fn a_member_can_be_deleted_and_rejoins_when_it_is_launched_again() {
    let mut world = world();
    world.workflow(&instance("a"), "delete", json!({})).unwrap();
    world.converge();
    assert_eq!(states(&world), ["unusable", "checking"]);
    configure(&mut world, json!({"addPorts": [{"port": 80, "targetPort": 81}, {"port": 443}]})).unwrap();
    world.launched("a", json!({}));
    assert_eq!(frontends(&world)[1].backend.members, addresses(&world, &["a", "b"]));
}

#[test]
fn new_ports_copy_the_members_and_only_tcp_is_checked_by_default() {
    let mut world = world();
    let checked = |world: &World| {
        Vec::from_iter(frontends(world).iter().map(|one| one.backend.check.as_ref().map(|check| check.port)))
    };
    configure(
        &mut world,
        json!({"addPorts": [{"port": 80, "protocol": "udp"}, {"port": 53, "protocol": "both"}]}),
    )
    .unwrap();
    assert_eq!(checked(&world), [Some(8080), None, Some(53)]);
    configure(&mut world, json!({"healthCheck": {"port": 9}})).unwrap();
    assert_eq!(checked(&world), [Some(9); 3]);
    configure(&mut world, json!({"healthCheck": {"off": true}})).unwrap();
    configure(&mut world, json!({"removePorts": [80], "addPorts": [{"port": 1}]})).unwrap();
    assert_eq!(checked(&world), [None, None]);
    assert_eq!(states(&world), ["unchecked"; 4]);
}

#[test]
fn invalid_balancers_are_refused_with_the_cause() {
    let mut world = world();
    world.workflow(&network("other"), "create-network", json!({})).unwrap();
    world.launched("far", json!({"network": {"name": "other"}}));
    for (body, class, cause) in [
        (json!({"addMembers": ["far"]}), Invalid, "far has no NIC in network default"),
        (json!({"addMembers": ["web-lb"]}), Invalid, "the balancer's own NIC"),
        (json!({"addMembers": ["nobody"]}), NotFound, "does not exist"),
        (json!({"addPorts": [{"port": 80, "protocol": "both"}]}), Invalid, "port 80 already has a frontend"),
        (json!({"addPorts": [{"port": 65_536}]}), Invalid, "between 1 and 65535"),
        (json!({"removePorts": [80]}), Invalid, "the last port"),
        (json!({"healthCheck": {"interval": 0}}), Invalid, "between 1 and 86400"),
        (json!({"network": "other"}), Invalid, "cannot be changed"),
    ] {
        refused(configure(&mut world, body), class, cause);
    }
    let spec =
        |nic, target| json!({"nicRef": nic, "frontends": [{"port": 1, "protocol": "tcp", "target": target}]});
    refused(
        world.put(&balancer(), spec("web-lb", json!({"members": ["far"]}))),
        Invalid,
        "not in the balancer's network",
    );

    refused(world.put(&balancer().with_name("second"), spec("a", json!({}))), Conflict, "instances/a");
    refused(world.delete(&in_workspace(Kind::Nic, "web-lb")), Conflict, "network-load-balancers/web");
}

#[test]
fn balancers_count_in_quotas_and_are_deleted_with_their_nic() {
    let mut world = world();
    world.created(&Urn::in_tenant(Kind::WorkspaceQuota, "t1", "w1"), json!({"quota": {"loadBalancers": 1}}));
    let (second, body) = (balancer().with_name("second"), json!({"create": true, "addPorts": [{"port": 1}]}));
    refused(
        world.workflow(&second, "configure", body.clone()).map(|_| crate::Answer::Done),
        Conflict,
        "limited to 1 load balancer (",
    );
    world.workflow(&balancer(), "delete", json!({})).unwrap();
    assert!(world.is_gone(&balancer()) && world.is_gone(&in_workspace(Kind::Nic, "web-lb")));
    assert_eq!(world.state.desired_network("h1", &network("default")).unwrap().balancers, []);
    world.workflow(&second, "configure", body).unwrap();
}

#[test]
fn a_trace_passes_only_if_every_member_in_service_admits_the_client() {
    let mut world = world();
    let last_step = |world: &World, port| {
        let connection = Connection { to: "web.internal".to_owned(), protocol: None, port, inbound: false };
        let mut trace = trace(&world.state, world.get(&instance("client")), &connection).unwrap();
        (trace.passes, trace.steps.pop().unwrap().message)
    };
    assert!(
        last_step(&world, Some(80)).1.starts_with("unknown: load balancer web has no healthy IPv4 member")
    );
    report(&mut world, "h1", &[("a", HealthResult::Healthy), ("b", HealthResult::Healthy)]);
    assert_eq!(last_step(&world, None), (true, "security group default allows this traffic to b".to_owned()));
    assert!(last_step(&world, Some(81)).1.ends_with("its ports are 80/tcp"));

    let only_80 = json!({"rules": [{"direction": "ingress", "ports": {"from": 80}}]});
    world.created(&in_workspace(Kind::SecurityGroup, "front"), only_80);
    configure(&mut world, json!({"securityGroup": "front"})).unwrap();
    assert!(last_step(&world, Some(80)).0);
    assert!(last_step(&world, Some(81)).1.ends_with("allows this traffic to load balancer web"));
    let mut nic = world.get(&in_workspace(Kind::Nic, "a")).spec.to_json();
    nic["securityGroupRefs"] = json!(["front"]);
    world.updated(&in_workspace(Kind::Nic, "a"), nic);
    assert_eq!(
        last_step(&world, Some(80)),
        (false, "no rule in security group front allows this traffic to a".to_owned())
    );
}

#[test]
fn a_member_that_was_recreated_in_another_network_blocks_no_change() {
    let mut world = world();
    world.workflow(&instance("a"), "delete", json!({})).unwrap();
    world.converge();
    world.workflow(&network("other"), "create-network", json!({})).unwrap();
    world.launched("a", json!({"network": {"name": "other"}}));
    configure(&mut world, json!({"removeMembers": ["b"]})).unwrap();
    assert_eq!(states(&world), ["unusable"]);
}

#[test]
fn new_timings_neither_add_a_check_nor_are_ignored() {
    let mut world = world();
    let mut spec = world.get(&balancer()).spec.to_json();
    spec["frontends"].as_array_mut().unwrap().push(json!({"port": 22, "protocol": "tcp", "target": {}}));
    world.updated(&balancer(), spec);
    configure(&mut world, json!({"healthCheck": {"interval": 7}})).unwrap();
    let intervals = Vec::from_iter(
        frontends(&world).iter().map(|one| one.backend.check.as_ref().map(|check| check.interval)),
    );
    assert_eq!(intervals, [Some(7), None]);
    let only_udp = json!({"removePorts": [22, 80], "addPorts": [{"port": 53, "protocol": "udp"}], "healthCheck": {"interval": 7}});
    refused(configure(&mut world, only_udp), Invalid, "needs a TCP port to check");
}

#[test]
fn the_ports_of_a_network_are_limited() {
    let mut world = world();
    let body =
        json!({"create": true, "addPorts": Vec::from_iter((1..=50).map(|port| json!({"port": port})))});
    for name in ["one", "two", "three"] {
        world.workflow(&balancer().with_name(name), "configure", body.clone()).unwrap();
    }
    let fourth = world.workflow(&balancer().with_name("four"), "configure", body);
    refused(fourth.map(|_| crate::Answer::Done), Conflict, "200 ports in all, but would have 201");
}

#[test]
fn restored_copy_gets_the_member_labels_only_without_its_original() {
    let mut world = world();
    configure(&mut world, json!({"memberLabels": {"app": "web"}})).unwrap();
    let labels = [("app", "web"), ("team", "a")].map(|(key, value)| (key.to_owned(), value.to_owned()));
    world.edit(&instance("client"), |put| put.labels.extend(labels)).unwrap();
    let backup = in_workspace(Kind::Backup, "old");
    world.created(&backup, json!({"instanceRef": "instances/client"}));
    world.converge();
    world.back_up(&backup, crate::BackupEvent::Stored(1));
    let restore = |world: &mut World, name: &str| {
        let planned = world.plan(&instance(name), "restore", json!({"backup": "old"})).unwrap();
        world.apply(crate::Command::Batch(Box::new(planned.batch.unwrap()))).unwrap();
        (json!(*world.get(&instance(name)).labels), planned.warnings.concat())
    };
    let (labels, warnings) = restore(&mut world, "drill");
    assert_eq!(labels, json!({"team": "a"}));
    assert!(warnings.contains("drill does not get the labels app=web"), "{warnings}");

    world.deleted(&instance("client"));
    let (labels, warnings) = restore(&mut world, "successor");
    assert_eq!(labels, json!({"app": "web", "team": "a"}));
    assert!(warnings.contains("successor has the member labels of load balancer web"), "{warnings}");
}
