//! Samples of NAT gateways, their quota and their hosts.

use rempart_api::{Kind, Urn};
use rempart_model::{Command, Detail, NatGatewayDetail, NetworkCommand, Object, Spec};
use serde_json::json;

fn spec() -> Spec {
    Spec::parse(
        Kind::NatGateway,
        &json!({"nicRef": "n", "publicIpRef": "p", "zone": "a", "securityGroupRef": "g"}),
    )
    .unwrap()
}

fn urn() -> Urn {
    Urn::in_workspace(Kind::NatGateway, "t1", "w1", "x")
}

pub(crate) fn commands() -> [Command; 4] {
    let put = |urn, spec| Command::Put(Box::new(crate::entries::put(urn, spec)));
    let quota = Spec::parse(Kind::WorkspaceQuota, &json!({"quota": {"natGateways": 1}})).unwrap();
    let host = |host| Command::Network(Box::new(NetworkCommand::NatHost(crate::uuid(2), host)));
    let commands = [
        put(urn(), spec()),
        put(Urn::in_tenant(Kind::WorkspaceQuota, "t", "w"), quota),
        host(Some("h1".into())),
        host(None),
    ];
    assert!(commands.iter().all(|command| command.since().0 == 5));
    commands
}

pub(crate) fn row(objects: &[Object]) -> Object {
    let nic = objects.iter().find(|object| object.spec.kind() == Kind::Nic).unwrap().clone();
    let detail = NatGatewayDetail { network: urn().sibling(Kind::Network, "n1"), host: "h1".into() };
    Object { urn: urn(), spec: spec(), detail: Detail::NatGateway(Box::new(detail)), ..nic }
}
