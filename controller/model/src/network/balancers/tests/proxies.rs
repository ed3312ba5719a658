//! Balancers with proxies, and their certificates.

use rempart_api::Timestamp;

use super::public::{choose, join, settle};
use super::*;
use crate::{IssuedCertificate, ProxyState};

pub(super) fn certificate(name: &str) -> Urn {
    in_workspace(Kind::Certificate, name)
}

/// Returns a world whose balancer serves HTTPS with an automatic certificate, from `h2` and `h3`.
pub(super) fn https() -> World {
    let mut world = world();
    [2, 3].into_iter().for_each(|number| join(&mut world, number));
    // The default security group admits only this target port.
    let port = json!({"port": 443, "targetPort": 22, "protocol": "https"});
    configure(&mut world, json!({"removePorts": [80], "addPorts": [port], "domains": ["a.example"]}))
        .unwrap();
    assert_eq!(choose(&mut world, 0), "h2 h3");
    world
}

pub(super) fn report_proxy(world: &mut World, host: &str, state: ProxyState) {
    let uid = world.get(&balancer()).uid;
    world.done(Command::Network(Box::new(NetworkCommand::Proxy(host.to_owned(), uid, state))));
}

pub(super) fn reason(world: &World, urn: &Urn) -> String {
    world.explanation(urn).map(|why| why.reason).unwrap_or_default()
}

pub(super) fn served_keys(world: &World, host: &str) -> Vec<String> {
    let frontends =
        world.state.desired_network(host, &network("default")).unwrap().balancers.remove(0).frontends;
    frontends
        .into_iter()
        .flat_map(|own| own.http.unwrap().certificates)
        .map(|served| served.sealed_key)
        .collect()
}

#[test]
fn a_failed_proxy_yields_to_its_standby_and_tries_each_host_once() {
    let mut world = https();
    join(&mut world, 4);
    report_proxy(&mut world, "h1", ProxyState::Failed);
    assert_eq!(
        (reason(&world, &balancer()).as_str(), &world.status(&balancer())["hasStandby"]),
        ("ProxyStarting", &json!(false))
    );
    report_proxy(&mut world, "h3", ProxyState::Serving);
    assert_eq!(world.status(&balancer())["hasStandby"], true);
    report_proxy(&mut world, "h2", ProxyState::Failed);
    assert_eq!(settle(&mut world), "h3 h4");
    let front = |host| {
        world.state.desired_network(host, &network("default")).unwrap().balancers.remove(0).front.unwrap()
    };
    assert_eq!(["h3", "h4"].map(|host| front(host).has_upper_ports), [false, true]);
    report_proxy(&mut world, "h4", ProxyState::Failed);
    assert_eq!([settle(&mut world), reason(&world, &balancer())], ["h3 h4", "ProxyFailed"]);
    configure(&mut world, json!({"removePorts": [443], "addPorts": [{"port": 80, "protocol": "tcp"}]}))
        .unwrap();
    assert_eq!(settle(&mut world), "");
}

#[test]
fn certificates_are_ordered_when_provable_and_stay_in_service_after_a_failure() {
    let mut world = https();
    let uid = world.get(&certificate("web")).uid;
    let is_due = |world: &World, seconds: i64| {
        !world.state.certificates_to_order(Timestamp::from_unix_ms(world.clock + seconds * 1000)).is_empty()
    };
    assert_eq!(
        (is_due(&world, 0), reason(&world, &certificate("web")).as_str()),
        (false, "CertificateBlocked")
    );
    configure(&mut world, json!({"publicIp": true})).unwrap();
    settle(&mut world);
    report_proxy(&mut world, "h2", ProxyState::Serving);
    assert!(!is_due(&world, 0), "the authority would find no answer");
    report_proxy(&mut world, "h2", ProxyState::ServingChallenges);
    assert!(is_due(&world, 0));

    let renew_at = Timestamp::from_unix_ms(world.clock + 9_000_000);
    let issued = IssuedCertificate {
        domains: vec!["a.example".into()],
        chain: "c".into(),
        sealed_key: "k".into(),
        renew_at,
    };
    let changed = changes(&mut world, Command::Network(Box::new(NetworkCommand::Issued(uid, issued))));
    assert!(world.state.hosts_to_notify(&changed[0]).iter().any(|(host, _)| &**host == "h3"));
    assert_eq!((served_keys(&world, "h3"), served_keys(&world, "h1")), (vec!["k".to_owned()], vec![]));
    assert_eq!([is_due(&world, 8000), is_due(&world, 9000)], [false, true]);

    let more = json!({"domains": ["a.example", "B.example."]});
    configure(&mut world, more.clone()).unwrap();
    assert!(is_due(&world, 0));
    world.done(Command::Network(Box::new(NetworkCommand::OrderFailed(uid, "No.".into()))));
    assert_eq!([is_due(&world, 60), is_due(&world, 120)], [false, true]);
    assert_eq!(
        (served_keys(&world, "h2").len(), reason(&world, &certificate("web")).as_str()),
        (1, "CertificateOrderFailed")
    );
    world.put(&certificate("web"), more).unwrap();
    assert!(is_due(&world, 5), "a PUT ends the back-off");

    refused(world.delete(&certificate("web")), Conflict, "network-load-balancers/web");
    world.workflow(&balancer(), "delete", json!({})).unwrap();
    world.done(Command::Network(Box::new(NetworkCommand::OrderFailed(uid, "Late.".into()))));
    assert!(world.state.get(&certificate("web")).is_none());
}

#[test]
fn an_upload_keeps_its_key_and_outlives_its_balancer() {
    let (mut world, own) = (https(), certificate("own"));
    refused(world.put(&own, json!({"certificate": "c"})), Invalid, "required with the first certificate");
    world.created(&own, json!({}));
    assert_eq!(reason(&world, &own), "AwaitingCertificate");
    world.put(&own, json!({"certificate": "c", "privateKey": "k"})).unwrap();
    world.put(&own, json!({"certificate": "renewed"})).unwrap();
    refused(world.put(&own, json!({"domains": ["a.example"]})), Invalid, "was uploaded");
    refused(world.put(&certificate("web"), json!({})), Invalid, "is automatic");
    let planned = world.workflow(&balancer(), "configure", json!({"certificates": ["own"]})).unwrap();
    assert!(planned.warnings.concat().contains("certificate web is no longer served"));
    configure(&mut world, json!({"addPorts": [{"port": 8443, "protocol": "https"}]})).unwrap();
    assert_eq!(served_keys(&world, "h2"), ["k", "k"]);
    world.workflow(&balancer(), "delete", json!({})).unwrap();
    assert_eq!([own, certificate("web")].map(|urn| world.state.get(&urn).is_some()), [true, false]);
}

#[test]
fn settings_that_cannot_work_are_refused_with_their_cause() {
    let mut world = world();
    let port = json!([{"port": 443, "protocol": "https"}]);
    for (request, cause) in [
        (json!({"addPorts": port}), "needs a certificate"),
        (json!({"addPorts": port, "domains": ["a.example"]}), "needs port 80 for HTTP"),
        (json!({"domains": ["a.example"]}), "protocol https"),
        (json!({"stickySessions": true}), "http or https"),
        (json!({"healthCheck": {"path": "/a HTTP/1.1\r\nX: y"}}), "percent-encode"),
        (
            json!({"removePorts": [80], "addPorts": [{"port": 53, "protocol": "udp"}], "proxyProtocol": true}),
            "protocol tcp",
        ),
    ] {
        refused(configure(&mut world, request), Invalid, cause);
    }
    for (domain, cause) in [
        ("*.a.eu", "wildcard"),
        ("é.fr", "Punycode"),
        ("https://a.eu", "DNS name"),
        ("10.0.0.1", "DNS name"),
        ("a.eu\nbind :1", "DNS name"),
    ] {
        refused(world.put(&certificate("c"), json!({"domains": [domain]})), Invalid, cause);
    }
    world.created(&workspace("other"), json!({}));
    world.created(&Urn::in_workspace(Kind::Certificate, balancer().tenant(), "other", "c"), json!({}));
    for (protocol, target, http, cause) in [
        ("both", json!({"proxyProtocol": "v2"}), Value::Null, "must be tcp"),
        ("tcp", json!({}), json!({"redirectToHttps": true}), "to an HTTPS port"),
        ("tcp", json!({}), json!({"certificateRefs": []}), "1 to 20"),
        (
            "tcp",
            json!({}),
            json!({"certificateRefs": ["workspaces/other/certificates/c"]}),
            "balancer's workspace",
        ),
    ] {
        let frontend = json!({"port": 80, "protocol": protocol, "target": target, "http": http});
        refused(world.put(&balancer(), json!({"nicRef": "web-lb", "frontends": [frontend]})), Invalid, cause);
    }
}

#[test]
fn a_member_that_does_not_admit_the_proxy_causes_a_warning() {
    let mut world = world();
    world.created(&in_workspace(Kind::SecurityGroup, "closed"), json!({}));
    world
        .put(
            &in_workspace(Kind::Nic, "a"),
            json!({"subnetRef": "networks/default/subnets/default", "securityGroupRefs": ["closed"]}),
        )
        .unwrap();
    let warnings = |world: &mut World, is_on: bool| {
        world.workflow(&balancer(), "configure", json!({"proxyProtocol": is_on})).unwrap().warnings
    };
    let source = addresses(&world, &["web-lb"])[0];
    let closed =
        format!("the security groups of a do not admit the load balancer; allow TCP port 8080 from {source}");
    assert!(warnings(&mut world, true).contains(&closed.as_str().into()));
    assert_eq!(reason(&world, &balancer()), "MemberClosed");
    assert_eq!(frontends(&world)[0].backend.members.len(), 2, "one address of each member");
    assert!(!warnings(&mut world, false).contains(&closed.as_str().into()));
}

#[test]
fn ports_do_not_inherit_the_empty_target_of_a_redirect() {
    let mut world = https();
    let port = |port: u16, http: Value, target: Value| json!({"port": port, "protocol": "tcp", "http": http, "target": target});
    let ports = [
        port(80, json!({"redirectToHttps": true}), json!({})),
        port(443, json!({"certificateRefs": ["web"]}), json!({"members": ["a"]})),
    ];
    world.put(&balancer(), json!({"nicRef": "web-lb", "frontends": ports})).unwrap();
    configure(
        &mut world,
        json!({"addPorts": [{"port": 8443, "protocol": "https"}], "redirectToHttps": false}),
    )
    .unwrap();
    assert_eq!(Vec::from_iter(frontends(&world).iter().map(|own| own.backend.members.len())), [1; 3]);

    let many = Vec::from_iter(
        (1..=11).map(|number| port(number, json!({"certificateRefs": vec!["web"; 20]}), json!({}))),
    );
    refused(
        world.put(&balancer(), json!({"nicRef": "web-lb", "frontends": many})),
        Conflict,
        "200 certificates in all",
    );
}
