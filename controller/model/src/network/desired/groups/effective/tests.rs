use rempart_api::Kind;
use serde_json::{Value, json};

use crate::core::command::{Command, DeleteCommand};
use crate::fixture::*;

fn effective(world: &World) -> Value {
    json!(world.state.effective_rules(world.get(&in_workspace(Kind::SecurityGroup, "g"))))
}

#[test]
fn implied_protocols_ports_and_peers_are_explicit() {
    let mut world = World::hostless();
    let later = json!([{ "resource": instance("later").to_string() }]);
    let redirect = json!({"type": 5, "code": 0});
    for (mut rule, mut expected) in [
        (json!({}), json!({"peers": "anybody"})),
        (json!({"sourceRef": []}), json!({"peers": "nobody"})),
        (
            json!({"ports": {"to": 53, "list": [853]}}),
            json!({"peers": "anybody", "protocol": "tcp+udp", "ports": [{"from": 53, "to": 53}, {"from": 853, "to": 853}]}),
        ),
        (
            json!({"sourceRef": ["192.0.2.7", "instances/later"]}),
            json!({"peers": "listed", "peerBlocks": ["192.0.2.7/32"], "peerRefs": later}),
        ),
        (
            json!({"version": "IPv6", "sourceRef": ["0.0.0.0/0"]}),
            json!({"peers": "nobody", "version": "IPv6"}),
        ),
        (
            json!({"icmp": redirect}),
            json!({"peers": "anybody", "protocol": "icmp", "icmp": redirect, "version": "IPv4"}),
        ),
        (
            json!({"icmp": redirect, "version": "IPv6"}),
            json!({"peers": "nobody", "protocol": "icmp", "icmp": redirect, "version": "IPv6"}),
        ),
    ] {
        rule["direction"] = json!("ingress");
        expected["direction"] = json!("ingress");
        world.put(&in_workspace(Kind::SecurityGroup, "g"), json!({"rules": [rule]})).unwrap();
        let mut found = effective(&world);
        found[0].as_object_mut().unwrap().retain(|field, _| !field.starts_with("internet"));
        assert_eq!(found, json!([expected]), "{rule}");
    }
}

#[test]
fn only_public_peers_expose_a_rule_to_the_internet() {
    let mut world = World::hostless();
    world.created(&in_workspace(Kind::InternetGateway, "gate"), json!({}));
    for (peers, expected) in [
        (json!(null), json!(["all", "all"])),
        (json!(["internet-gateways/gate"]), json!(["all", "all"])),
        (json!(["0.0.0.0/1", "128.0.0.0/1", "2001:db8::/32"]), json!(["all", "listed"])),
        (json!(["0.0.0.0/1"]), json!(["listed", null])),
        (
            json!(["10.0.0.0/8", "192.168.1.7", "100.64.0.0/16", "fd00::/8", "instances/a"]),
            json!([null, null]),
        ),
    ] {
        let rules = json!({"rules": [{"direction": "ingress", "sourceRef": peers}]});
        world.put(&in_workspace(Kind::SecurityGroup, "g"), rules).unwrap();
        let rule = &effective(&world)[0];
        assert_eq!(json!([rule["internetIpv4"], rule["internetIpv6"]]), expected, "{peers}");
    }
}

#[test]
fn shared_rules_and_deleted_peers_are_reflected_and_watchers_are_notified() {
    let mut world = World::hostless();
    let [group, peer] = ["g", "admins"].map(|name| in_workspace(Kind::SecurityGroup, name));
    let rule = in_workspace(Kind::SecurityGroupRule, "ssh");
    world.created(&peer, json!({}));
    world.created(&rule, json!({"direction": "ingress", "sourceRef": ["security-groups/admins"]}));
    world.created(&group, json!({"rules": [{"direction": "egress"}], "ruleRefs": ["ssh"]}));
    let shared = &effective(&world)[1];
    assert_eq!(shared["ruleRef"]["resource"], rule.to_string());
    assert_eq!(shared["peerRefs"], json!([{ "resource": peer.to_string() }]));

    for (urn, peers) in [(peer, json!("nobody")), (rule, Value::Null)] {
        let envelope = world.envelope(Command::Delete(DeleteCommand { urn, if_unmodified_since: None }));
        let changes = world.apply_envelope(&envelope).changes;
        assert!(world.state.dependents_of(&changes[0]).contains(&group));
        assert_eq!(effective(&world)[1]["peers"], peers);
    }
}
