use super::*;

fn group() -> Urn {
    Urn::in_workspace(Kind::SecurityGroup, "acme", "demo", "db")
}

fn inbound(mut rule: Value) -> Value {
    rule["direction"] = json!("ingress");
    rule
}

#[test]
fn shorthand_is_parsed() {
    let peers = |peers: &[&str]| peers.iter().map(|peer| json!({ "resource": peer })).collect::<Value>();
    for (text, expected) in [
        ("any", json!({})),
        ("icmp", json!({ "protocol": "icmp" })),
        ("icmp:8", json!({ "protocol": "icmp", "icmp": { "type": 8, "code": 0 } })),
        ("icmp:3/4", json!({ "protocol": "icmp", "icmp": { "type": 3, "code": 4 } })),
        ("TCP:22", json!({ "protocol": "tcp", "ports": { "from": 22 } })),
        ("tcp:80,443", json!({ "protocol": "tcp", "ports": { "list": [80, 443] } })),
        ("tcp+udp:53,1-9", json!({ "protocol": "tcp+udp", "ports": { "from": 1, "to": 9, "list": [53] } })),
        ("any@2001:db8::/32,192.0.2.7", json!({ "sourceRef": peers(&["2001:db8::/32", "192.0.2.7"]) })),
        ("any@web,instances/a", json!({ "sourceRef": peers(&["security-groups/web", "instances/a"]) })),
        // A mistyped address is not the name of a group.
        ("any@192.0.2", json!({ "sourceRef": peers(&["192.0.2"]) })),
    ] {
        assert_eq!(inbound_rule(text), Ok(inbound(expected)), "{text}");
    }
}

#[test]
fn invalid_shorthand_is_refused_with_an_example() {
    let ports = ["tcp:", "tcp:0", "tcp:9-1", "tcp:65536", "tcp:1-", "tcp:80,", "tcp:1-2,4-5", "any:80"];
    for bad in ["", "22", "http", "icmp:ping", "icmp:8/", "tcp:22@", "tcp:22@web,"].into_iter().chain(ports) {
        assert!(inbound_rule(bad).unwrap_err().contains("tcp:443"), "{bad}");
    }
}

#[test]
fn rules_are_equivalent_only_if_they_allow_the_same_traffic() {
    let web = group().with_name("web").to_string();
    let elsewhere = json!({ "resource": "security-groups/web", "workspace": "other" });
    for (text, stored, expected) in [
        ("tcp:22", json!({ "protocol": "tcp", "ports": { "from": 22, "to": 22 } }), true),
        ("tcp:22", json!({ "protocol": "tcp", "ports": { "to": 22 }, "annotations": { "a": "b" } }), true),
        ("tcp+udp:443,53", json!({ "ports": { "from": 53, "list": [443] } }), true),
        ("icmp:8", json!({ "icmp": { "type": 8, "code": 0 } }), true),
        ("any@192.0.2.7,web", json!({ "sourceRef": [web, "192.0.2.7/32"] }), true),
        ("any@2001:DB8:0::/32", json!({ "sourceRef": ["2001:db8::/32"] }), true),
        ("tcp:22", json!({ "protocol": "tcp", "ports": { "from": 22, "to": 23 } }), false),
        ("tcp:22", json!({ "ports": { "from": 22 } }), false),
        ("any", json!({ "version": "IPv4" }), false),
        ("any", json!({ "sourceRef": [] }), false),
        ("any", json!({ "sourceRef": ["0.0.0.0/0"] }), false),
        ("any@web", json!({ "sourceRef": ["instances/web"] }), false),
        ("any@web", json!({ "sourceRef": [elsewhere] }), false),
    ] {
        let (rule, stored) = (Rule::parse(text).unwrap(), inbound(stored));
        assert_eq!(rule.is_equivalent(&stored, &group()), expected, "{text}: {stored}");
        assert!(!rule.with_direction(Direction::Egress).is_equivalent(&stored, &group()), "{text}");
    }
}

#[test]
fn enforced_rules_are_formatted_in_the_shorthand() {
    let refs = [Kind::SecurityGroup, Kind::Instance].map(|kind| group().sibling(kind, "web").to_string());
    let ports = json!([{ "from": 1, "to": 9 }, { "from": 53, "to": 53 }]);
    for (rule, expected) in [
        (json!({ "peers": "anybody" }), "any"),
        (json!({ "peers": "anybody", "protocol": "udp", "ports": ports }), "udp:1-9,53"),
        (json!({ "peers": "anybody", "protocol": "icmp", "icmp": { "type": 8, "code": 0 } }), "icmp:8/0"),
        (
            json!({ "peers": "listed", "peerBlocks": ["::/0"], "peerRefs": refs }),
            "any@::/0,web,instances/web",
        ),
        (json!({ "peers": "nobody", "protocol": "tcp" }), "tcp (matches no peer)"),
    ] {
        assert_eq!(shorthand(&serde_json::from_value(inbound(rule)).unwrap(), &group()), expected);
    }
}
