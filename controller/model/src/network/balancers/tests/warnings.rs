//! The warnings about changes that stop a port from serving.

use super::proxies::{certificate, https};
use super::*;

#[test]
fn dry_runs_warn_of_outages_and_of_nothing_else() {
    let mut world = https();
    world.created(&certificate("own"), json!({"certificate": "c", "privateKey": "k"}));
    world.created(&in_workspace(Kind::SecurityGroup, "closed"), json!({}));
    configure(&mut world, json!({"publicIp": true, "certificates": ["own", "web"]})).unwrap();
    for (request, expected) in [
        (json!({"removeMembers": ["a"], "addMembers": ["client"], "healthCheck": {"interval": 9}}), ""),
        (json!({"stickySessions": true, "leastConnections": true, "addPorts": [{"port": 22}]}), ""),
        (
            json!({"removeMembers": ["a", "b"]}),
            "port 443 of load balancer web stops serving, because it has no running",
        ),
        (json!({"removePorts": [80]}), "because it is removed"),
        (json!({"addPorts": [{"port": 443}]}), ""),
        (
            json!({"addPorts": [{"port": 443, "protocol": "tcp"}], "removePorts": [80]}),
            "no longer serves HTTPS",
        ),
        (json!({"removePorts": [80]}), "cannot be ordered or renewed"),
        (json!({"healthCheck": {"path": "/typo"}}), "checks them differently"),
        (
            json!({"route": "/a", "addRoute": true, "addMembers": ["a"], "targetPort": 1}),
            "(/a) of load balancer web gets other",
        ),
        (json!({"addPorts": [{"port": 25}]}), "external clients"),
        (json!({"tls": true}), "checks them differently"),
        (json!({"publicIp": false}), "at the public address"),
        (json!({"securityGroup": "closed"}), "no longer admit them"),
        (json!({"securityGroup": "closed"}), "restrict port 80"),
        (json!({"certificates": ["web"]}), "keeps serving certificate own"),
        (json!({"route": "/api", "addRoute": true}), "port 443 (/api) of load balancer web stops serving"),
    ] {
        let warnings = world.plan(&balancer(), "configure", request.clone()).unwrap().warnings.concat();
        assert!(
            warnings.contains(expected) && warnings.is_empty() == expected.is_empty(),
            "{request}: {warnings}"
        );
    }
}

#[test]
fn a_redirect_to_a_port_without_its_certificate_is_announced() {
    let ports = json!([{"port": 80, "protocol": "http"}, {"port": 443, "protocol": "https"}]);
    let request = json!({"addPorts": ports, "domains": ["a.example"], "redirectToHttps": true});
    let warnings = world().plan(&balancer(), "configure", request).unwrap().warnings;
    assert_eq!(
        warnings[0],
        "port 80 of load balancer web stops serving until a certificate is issued or uploaded"
    );
}

#[test]
fn the_deletion_of_the_last_member_is_announced_to_readers_of_the_balancer() {
    let mut world = world();
    let before = world.state.clone();
    report(&mut world, "h1", &[("b", HealthResult::Healthy)]);
    assert_eq!(world.workflow(&instance("a"), "delete", json!({})).unwrap().warnings, [""; 0]);
    world.converge();
    assert!(world.explanation(&balancer()).unwrap().tenant.starts_with("Member a no longer exists"));
    assert!(
        world.workflow(&instance("b"), "delete", json!({})).unwrap().warnings[0].contains("stops serving")
    );
    assert_eq!(world.state.balancer_warnings(&before, [instance("b")].iter(), "stranger"), [""; 0]);
}

#[test]
fn lost_routes_addresses_rules_and_stopped_members_are_announced() {
    let mut world = world();
    let http = json!({"addPorts": [{"port": 80, "targetPort": 8080, "protocol": "http"}], "publicIp": true, "admit": true});
    configure(&mut world, http).unwrap();
    configure(&mut world, json!({"route": "/api", "addRoute": true, "addMembers": ["a"]})).unwrap();
    let as_tcp = world.plan(
        &balancer(),
        "configure",
        json!({"addPorts": [{"port": 80, "targetPort": 8080, "protocol": "tcp"}]}),
    );
    assert!(as_tcp.unwrap().warnings.concat().contains("loses its route /api"));
    let first = |kind| world.state.of_kind(kind).next().unwrap().urn.clone();
    let (address, rule) = (first(Kind::PublicIp), first(Kind::SecurityGroupRule));
    assert!(world.plan(&address, "move", json!({})).unwrap().warnings[0].contains("at the public address"));
    let narrower = json!({"remove": ["0.0.0.0/0"], "add": [{"destination": "198.51.100.0/24", "via": "internet-gateways/default"}]});
    let plan = world.plan(&network("default"), "edit-routes", narrower).unwrap();
    assert!(plan.warnings.concat().contains("at the public address"));
    let before = world.state.clone();
    world.delete(&rule).unwrap();
    world.stop(&instance("a")).unwrap();
    let warnings =
        world.state.service_warnings(&before, [&rule, &instance("a")].into_iter(), &world.actor).concat();
    assert!(warnings.contains("do not admit load balancer web"), "{warnings}");
    assert!(warnings.contains("port 80 (/api) of load balancer web stops serving"), "{warnings}");
}

#[test]
fn existing_port_keeps_the_protocol_and_the_target_that_a_request_omits() {
    let mut world = https();
    let mut change = |mapping| {
        configure(&mut world, json!({"addPorts": [mapping]})).unwrap();
        world.get(&balancer()).spec.to_json()["frontends"][0].take()
    };
    let before = change(json!({"port": 443, "targetPort": 22, "protocol": "https"}));
    assert_eq!(change(json!({"port": 443, "protocol": "https"})), before);
    let moved = change(json!({"port": 443, "targetPort": 8080}));
    assert_eq!((&moved["http"], &moved["target"]["port"]), (&before["http"], &json!(8080)));
}
