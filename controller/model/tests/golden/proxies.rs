//! Samples of load balancers with proxies, and of their certificates.

use rempart_api::{Kind, Urn};
use rempart_model::{Command, Detail, Object, Spec};
use serde_json::{Value, from_value, json};

fn specs() -> [(Urn, Spec); 3] {
    let http =
        json!({"certificateRefs": ["c"], "redirectToHttps": false, "stickySessions": true, "idleTimeout": 5});
    let target = json!({"healthCheck": {"interval": 2, "timeout": 1, "retry": 0, "path": "/up"}});
    [
        (Kind::LoadBalancer, json!({"nicRef": "lb", "frontends": [{"port": 443, "protocol": "tcp", "target": target, "http": http}]})),
        (Kind::Certificate, json!({"domains": ["example.eu"]})),
        (Kind::Certificate, json!({"certificate": "c", "privateKey": "sealed:v1:AAAA"})),
    ]
    .map(|(kind, spec)| (Urn::in_workspace(kind, "t1", "w1", "x"), Spec::parse(kind, &spec).unwrap()))
}

fn issued() -> Value {
    json!({"domains": ["example.eu"], "chain": "c", "sealedKey": "sealed:v1:AAAA", "renewAt": "2027-01-02T03:04:05Z"})
}

pub(crate) fn commands() -> Vec<Command> {
    let uid = crate::uuid(2);
    let reports = [
        json!({"proxy": ["h1", uid, "serving"]}),
        json!({"issued": [uid, issued()]}),
        json!({"orderFailed": [uid, "why"]}),
        json!({"health": ["h1", {uid: {"10.0.0.1:80": "failing"}}]}),
    ];
    let puts = specs().map(|(urn, spec)| Command::Put(Box::new(crate::entries::put(urn, spec))));
    let commands = Vec::from_iter(
        puts.into_iter().chain(reports.map(|report| Command::Network(from_value(report).unwrap()))),
    );
    assert!(commands.iter().all(|command| command.since().0 == 5));
    commands
}

pub(crate) fn rows(objects: &[Object]) -> Vec<Object> {
    let network = Urn::in_workspace(Kind::Network, "t1", "w1", "n1");
    let balancer = json!({"network": network, "hosts": ["h1", "h2"], "proxies": {"h1": "servingChallenges", "h2": "failed"}, "upperPorts": "h1"});
    let certificate =
        json!({"issued": issued(), "failure": {"message": "why", "at": "2027-01-02T03:04:05Z", "count": 2}});
    let details = [
        Detail::LoadBalancer(from_value(balancer).unwrap()),
        Detail::Certificate(from_value(certificate).unwrap()),
        Detail::None,
    ];
    let row = |((urn, spec), detail)| Object { urn, spec, detail, ..objects.last().unwrap().clone() };
    specs().into_iter().zip(details).map(row).collect()
}
