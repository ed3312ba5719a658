//! The CLI shows the default SKUs, effective rules and disk serials that the server reports.

use serde_json::{Value, json};

use super::networks::{cell, json_of};
use super::{CliUser, Fixture};

fn apply(user: &CliUser, document: &Value) {
    let output = user.pipes(&document.to_string(), "apply -f -");
    assert_eq!(output.code, Some(0), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn cli_shows_enforced_settings() {
    let fixture = Fixture::open().await;
    let alice = fixture.user("alice");
    alice.succeeds("create workspace demo");
    std::fs::write(alice.home.join("disk.raw"), vec![1; 1 << 20]).expect("written");
    alice.succeeds("image upload disk.raw --name disk --boot bios --initializer none");
    only_marked_skus_become_defaults(&alice, &fixture.user("operator"));
    groups_list_their_effective_rules(&alice);

    let serial = cell(&alice, "list volumes", "before-boot", "SERIAL");
    assert_eq!(serial.len(), 20);
    assert_eq!(json_of(&alice, "get volume before-boot")["status"]["serial"], serial);
}

fn only_marked_skus_become_defaults(alice: &CliUser, operator: &CliUser) {
    let skus = [
        ("instance-sku", json!({ "vCPU": 1, "ram": 1 })),
        ("storage-sku", json!({ "iops": 1, "minVolumeSize": 1, "type": "local-ephemeral" })),
        ("network-sku", json!({ "bandwidth": 1, "packets": 1 })),
    ];
    let founding = ["seca.d2xs", "seca.le500", "seca.n1k"];
    for (name, marker, expected) in [("before", "false", founding), ("after", "true", ["a-new"; 3])] {
        for (kind, spec) in &skus {
            let metadata = json!({ "kind": kind, "name": "a-new", "tenant": "public" });
            let extensions = json!({ rempart_api::sku::DEFAULT: marker });
            apply(operator, &json!({ "metadata": metadata, "extensions": extensions, "spec": spec }));
        }
        alice.succeeds(&format!("create network {name}"));
        alice.succeeds(&format!("run {name} --image disk --no-wait --no-start --no-network"));
        let created =
            [("vms", name.to_owned()), ("volumes", format!("{name}-boot")), ("networks", name.to_owned())];
        for (((list, name), (kind, _)), sku) in created.iter().zip(&skus).zip(expected) {
            assert_eq!(cell(alice, &format!("list {list}"), name, "SKU"), sku);
            assert_eq!(cell(alice, &format!("list {kind}s"), sku, "DEFAULT"), "yes");
        }
    }
    assert_eq!(
        json_of(operator, "get storage-sku seca.le500 -t public")["status"],
        json!({ "default": false })
    );
}

fn groups_list_their_effective_rules(alice: &CliUser) {
    let shared = json!({ "direction": "ingress", "protocol": "tcp", "ports": { "from": 80 }, "sourceRef": ["0.0.0.0/0"] });
    apply(alice, &json!({ "metadata": { "kind": "security-group-rule", "name": "http" }, "spec": shared }));
    let rules = json!([
        { "direction": "ingress", "protocol": "tcp", "ports": { "from": 5432 }, "sourceRef": [] },
        { "direction": "ingress", "version": "IPv6", "ports": { "to": 53, "list": [853] } },
    ]);
    let spec = json!({ "rules": rules, "ruleRefs": ["http"] });
    apply(alice, &json!({ "metadata": { "kind": "security-group", "name": "db" }, "spec": spec }));
    assert_eq!(
        cell(alice, "list security-groups", "db", "RULES"),
        "in tcp:5432 from nobody, in tcp+udp:53+853 IPv6, in tcp:80 from 0.0.0.0/0 (http)"
    );

    // The shared rule is beyond the cell's limit now.
    let peers = ["internet-gateways/before", "security-groups/db", "instances/before"];
    let mut rules = vec![json!({ "direction": "ingress", "sourceRef": peers })];
    rules.resize(8, json!({ "direction": "egress" }));
    let spec = json!({ "rules": rules, "ruleRefs": ["http"] });
    apply(alice, &json!({ "metadata": { "kind": "security-group", "name": "db" }, "spec": spec }));
    let shown = cell(alice, "list security-groups", "db", "RULES");
    assert!(shown.starts_with("in any from internet+group db+instance before, "), "{shown}");
    assert!(shown.ends_with(", in tcp:80 from 0.0.0.0/0 (http), and 2 more"), "{shown}");
}
