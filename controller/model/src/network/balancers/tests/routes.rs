//! Routes, the settings towards members, and the rule that admits a balancer to them.

use super::proxies::{https, reason};
use super::public::choose;
use super::*;
use crate::DesiredRoute;

fn routes(world: &World) -> Vec<DesiredRoute> {
    frontends(world).remove(0).http.unwrap().routes
}

fn report_grpc(world: &mut World, host: &str, supports_grpc: bool) {
    let report = world.state.host_detail(host).unwrap().report.clone();
    world.join(host, "a", HostReport { supports_grpc, ..report });
}

#[test]
fn routes_have_their_own_members_and_are_ordered_by_specificity() {
    let mut world = https();
    ["h2", "h3"].into_iter().for_each(|host| report_grpc(&mut world, host, true));
    for route in ["/a/long/path/", "*.eu", "*.a.eu/x", "B.a.eu.", "b.a.eu/x", "/a/long/path"] {
        configure(&mut world, json!({"route": route, "addRoute": true, "addMembers": ["client"]})).unwrap();
    }
    let names = Vec::from_iter(routes(&world).into_iter().map(|route| route.host + &route.path));
    assert_eq!(names, ["b.a.eu/x", "b.a.eu", "*.a.eu/x", "*.eu", "/a/long/path"]);

    let request = json!({"route": "b.a.eu/x", "targetPort": 9, "tls": true, "http2": true, "healthCheck": {"path": "/", "host": "b"}});
    configure(&mut world, request).unwrap();
    let (own, other) = (routes(&world).remove(0).backend, frontends(&world).remove(0).backend);
    assert_eq!(
        (own.members, other.members.len(), other.tls),
        (addresses(&world, &["client"])[..1].to_vec(), 2, None)
    );
    let check = own.check.unwrap();
    assert_eq!(
        (check.port, check.uses_http2, check.tls.is_some(), check.host),
        (9, true, true, Some("b".into()))
    );

    configure(&mut world, json!({"removeMembers": ["client"], "removeRoutes": ["*.EU/"]})).unwrap();
    assert_eq!(Vec::from_iter(routes(&world).iter().map(|route| route.backend.members.len())), [0; 4]);
}

#[test]
fn routes_and_member_settings_that_cannot_work_are_refused() {
    let mut world = world();
    for request in [
        json!({"tls": true}),
        json!({"http2": true}),
        json!({"leastConnections": true}),
        json!({"admit": true}),
    ] {
        refused(configure(&mut world, request), Invalid, "needs a port with");
    }
    configure(&mut world, json!({"addPorts": [{"port": 80, "protocol": "http"}]})).unwrap();
    for (route, cause) in [
        ("/", "needs a host"),
        ("/a/*", "everything below"),
        ("/a b", "percent-encode"),
        ("https://a.eu", "DNS name"),
    ] {
        refused(configure(&mut world, json!({"route": route, "addRoute": true})), Invalid, cause);
    }
    for (request, cause) in [
        (json!({"route": "/typo", "addMembers": ["a"]}), "no route /typo"),
        (json!({"tlsServerName": "a"}), "needs TLS"),
        (json!({"tls": true, "tlsCaCertificate": "c"}), "required to verify"),
        (json!({"healthCheck": {"host": "a"}}), "with a path"),
        (json!({"healthCheck": {"path": "/", "host": "a\r\nX: y"}}), "DNS name"),
    ] {
        refused(configure(&mut world, request), Invalid, cause);
    }
}

#[test]
fn a_stricter_check_of_another_balancer_has_its_own_result() {
    for check in [json!({"path": "/typo"}), json!({"retry": 0}), json!({"tls": true})] {
        let mut world = world();
        let request =
            json!({"create": true, "addPorts": [{"port": 8080}], "addMembers": ["a"], "healthCheck": check});
        world.workflow(&balancer().with_name("x"), "configure", request).unwrap();
        let target = SocketAddr::new(addresses(&world, &["a"])[0], 8080);
        let balancers = world.state.desired_network("h1", &network("default")).unwrap().balancers;
        let keys = balancers
            .iter()
            .map(|own| CheckKey { target, id: own.frontends[0].backend.check.as_ref().unwrap().id });
        let results = keys.zip([HealthResult::Healthy, HealthResult::Failing]).collect();
        let report = [(world.get(&in_workspace(Kind::Nic, "a")).uid, results)].into();
        world.done(Command::Network(Box::new(NetworkCommand::Health("h1".into(), report))));
        assert_eq!(states(&world), ["healthy", "checking"]);
        assert_eq!(reason(&world, &balancer().with_name("x")), "NoHealthyMember");
    }
}

#[test]
fn the_admission_follows_new_ports_and_ends_with_the_balancer() {
    let (mut world, group) = (https(), in_workspace(Kind::SecurityGroup, "default"));
    let before = world.get(&group).spec.clone();
    let route =
        |port: u16| json!({"route": "/api", "addRoute": true, "addMembers": ["a"], "targetPort": port});
    for (request, is_closed) in [
        (route(9000), true),
        (json!({"admit": true}), false),
        (route(9001), false),
        (json!({"admit": false}), true),
        (json!({"admit": true}), false),
    ] {
        configure(&mut world, request).unwrap();
        assert_eq!(reason(&world, &balancer()) == "MemberClosed", is_closed);
    }
    world.workflow(&balancer(), "delete", json!({})).unwrap();
    assert_eq!((&world.get(&group).spec, world.state.of_kind(Kind::SecurityGroupRule).count()), (&before, 0));
}

#[test]
fn routes_need_current_agents_on_the_hosts_of_members_and_fronts() {
    let mut world = https();
    let run_agent = |world: &mut World, host: &str, release: &str| {
        let report = world.state.host_detail(host).unwrap().report.clone();
        world.join(host, "a", HostReport { agent_version: release.into(), ..report });
    };
    let request = json!({"route": "/api", "addRoute": true});
    for host in ["h1", "h3"] {
        run_agent(&mut world, host, "0.4.0");
        refused(configure(&mut world, request.clone()), Conflict, "too old");
        run_agent(&mut world, host, "0.5.0");
    }
    configure(&mut world, request).unwrap();
    run_agent(&mut world, "h2", "0.4.0");
    assert_eq!([choose(&mut world, 0), reason(&world, &balancer())], ["h3 h2", "AgentTooOld"]);
    configure(&mut world, json!({"removeRoutes": ["/api"]})).unwrap();
}

#[test]
fn grpc_is_offered_only_on_hosts_whose_proxy_is_safe() {
    let mut world = https();
    let grpc = |route: &str| json!({"route": route, "addRoute": true, "http2": true});
    report_grpc(&mut world, "h2", true);
    configure(&mut world, grpc("/old")).unwrap();
    report_grpc(&mut world, "h2", false);
    refused(configure(&mut world, grpc("/new")), crate::RefusalClass::Invalid, "use a tcp port");
    configure(&mut world, json!({"route": "/old", "targetPort": 9})).unwrap();
    let before = choose(&mut world, 0);

    super::public::join(&mut world, 9);
    assert_eq!(choose(&mut world, 0), before);
    report_grpc(&mut world, "h9", true);
    configure(&mut world, grpc("/new")).unwrap();
    assert!(choose(&mut world, 0).starts_with("h9"));
}
