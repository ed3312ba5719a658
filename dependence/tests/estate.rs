//! What becomes of a Terraform state.

#![allow(clippy::unwrap_used)]

use rempart_dependence::{Cost, Facts, Question, Reading, configuration, report};
use serde_json::{Value, json};

fn resource(kind: &str, name: &str, attributes: &Value) -> Value {
    json!({ "mode": "managed", "type": kind, "name": name, "instances": [{ "attributes": attributes }] })
}

/// A web server with a disk, in a network, as Terraform's provider for AWS stores them; and a function, which has no equivalent.
fn state() -> Value {
    let rule = |port: u16, more: &Value| {
        let mut rule = json!({ "protocol": "tcp", "from_port": port, "to_port": port, "cidr_blocks": [] });
        rule.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        rule
    };
    json!({ "version": 4, "terraform_version": "1.11.4", "resources": [
        resource("aws_vpc", "main", &json!({ "id": "vpc-1", "cidr_block": "10.1.0.0/16" })),
        resource("aws_subnet", "front", &json!({ "id": "subnet-1", "vpc_id": "vpc-1", "cidr_block": "10.1.2.0/24" })),
        resource("aws_security_group", "web", &json!({ "id": "sg-1", "name": "Web ${servers}", "ingress": [
            rule(443, &json!({ "cidr_blocks": ["0.0.0.0/0"] })),
            rule(22, &json!({ "cidr_blocks": ["192.0.2.0/24"] })),
            rule(7000, &json!({ "self": true })),
        ], "egress": [{ "protocol": "-1", "from_port": 0, "to_port": 0, "cidr_blocks": ["0.0.0.0/0"] }] })),
        resource("aws_ebs_volume", "data", &json!({ "id": "vol-1", "size": 100, "tags": { "Name": "Données" } })),
        resource("aws_volume_attachment", "data", &json!({ "instance_id": "i-1", "volume_id": "vol-1" })),
        resource("aws_instance", "web", &json!({
            "id": "i-1", "instance_type": "m5.large", "ami": "ami-1", "subnet_id": "subnet-1", "public_ip": "203.0.113.9",
            "vpc_security_group_ids": ["sg-1"], "cpu_core_count": 1, "cpu_threads_per_core": 2,
            "root_block_device": [{ "volume_size": 20 }], "user_data": "password=hunter2",
        })),
        resource("aws_lambda_function", "thumbnails", &json!({ "id": "thumbnails" })),
    ] })
}

#[test]
fn machines_disks_networks_and_groups_are_translated_and_the_rest_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("prod.tfstate");
    std::fs::write(&path, state().to_string()).unwrap();
    let question = Question {
        files: vec![path.clone()],
        reading: Reading::default(),
        cost: Cost::Billed,
        rates: Vec::new(),
        facts: Facts::built_in().unwrap(),
    };
    let lines = report(&question).unwrap().resources.lines;
    assert_eq!((lines[0].name.as_str(), lines[0].becomes.as_deref()), ("aws_lambda_function", None));
    assert!(lines[1..].iter().all(|line| line.becomes.is_some()), "{lines:?}");

    let files = configuration(&[path]).unwrap();
    let [("main.tf", main), ("terraform.tfvars", variables)] = files.as_slice() else { panic!("{files:?}") };
    // Spaces that align are no part of the meaning.
    let plain = main.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in [
        "1 aws_lambda_function",
        "cidr = { ipv4 = \"10.1.2.0/24\" }",
        "size_gb = 100",
        "subnet_ref = rempart_subnet.front.id",
        "{ direction = \"ingress\", protocol = \"tcp\", ports = { from = 443, to = 443 } }",
        "ports = { from = 22, to = 22 }, source_ref = [\"192.0.2.0/24\"]",
        "source_ref = [\"security-groups/web-servers\"]",
        "data_volumes = [{ device_ref = rempart_block_storage.donn-es.id }]",
        "public_ip_refs = [rempart_public_ip.web.id]",
    ] {
        assert!(plain.contains(part), "{part}\n{main}");
    }
    assert!(!main.contains("hunter2") && !main.contains("${servers}"), "{main}");
    assert!(
        variables.contains("\"m5.large\" = \"ds\"") && variables.contains("\"ami-1\" = \"\""),
        "{variables}"
    );
}

fn translated(resources: &[Value]) -> String {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("prod.tfstate");
    std::fs::write(&path, json!({ "version": 4, "resources": resources }).to_string()).unwrap();
    configuration(&[path]).unwrap().remove(0).1
}

#[test]
fn no_rule_lets_more_in_than_it_did() {
    let azure = |priority: u32, access: &str, source: &str, ports: &[&str]| {
        json!({
            "direction": "Inbound", "protocol": "Tcp", "priority": priority, "access": access,
            "source_address_prefix": source, "destination_address_prefix": "*", "destination_port_ranges": ports,
        })
    };
    let azure = [
        azure(100, "Allow", "VirtualNetwork", &["5432"]),
        azure(110, "Allow", "Internet", &["80", "443"]),
        azure(120, "Deny", "*", &["22"]),
        azure(130, "Allow", "*", &["1-1024"]),
    ];
    let aws = json!([
        { "protocol": "50", "cidr_blocks": ["0.0.0.0/0"] },
        { "protocol": "tcp", "from_port": 22, "to_port": 22, "prefix_list_ids": ["pl-1"] },
        { "protocol": "tcp", "from_port": 0, "to_port": 9, "ipv6_cidr_blocks": ["::/0"] },
    ]);
    let google = json!({
        "self_link": "f", "target_tags": ["mail"], "source_ranges": ["192.0.2.0/24"],
        "allow": [{ "protocol": "tcp", "ports": ["25"] }],
    });
    let main = translated(&[
        resource("aws_security_group", "a", &json!({ "id": "a", "ingress": aws })),
        resource("azurerm_network_security_group", "b", &json!({ "id": "b", "security_rule": azure })),
        resource("google_compute_firewall", "c", &google),
        resource("google_compute_instance", "mail", &json!({ "self_link": "m", "tags": ["mail"] })),
        resource("google_compute_instance", "other", &json!({ "self_link": "o" })),
    ]);
    let rules = main.lines().filter_map(|line| line.strip_prefix("    { direction = \"ingress\""));
    let expected = [
        r#", protocol = "tcp", ports = { from = 1, to = 9 }, source_ref = ["::/0"] },"#,
        r#", protocol = "tcp", ports = { from = 80, to = 80 } },"#,
        r#", protocol = "tcp", ports = { from = 443, to = 443 } },"#,
        r#", protocol = "tcp", ports = { from = 25, to = 25 }, source_ref = ["192.0.2.0/24"] },"#,
    ];
    assert_eq!(rules.collect::<Vec<_>>(), expected, "{main}");
    assert_eq!(main.matches("# Left out").count(), 4, "{main}");
    assert_eq!(main.matches("rempart_security_group.c.id").count(), 1, "{main}");
}

#[test]
fn a_machine_keeps_its_own_disks_and_has_a_subnet_without_its_network() {
    let disks = json!([{ "volume_id": "vol-1", "volume_size": 500 }]);
    let main = translated(&[
        resource(
            "aws_subnet",
            "s",
            &json!({ "id": "s", "vpc_id": "elsewhere", "cidr_block": "10.1.2.0/24" }),
        ),
        resource("aws_instance", "db", &json!({ "id": "i", "subnet_id": "s", "ebs_block_device": disks })),
    ]);
    for part in
        ["= 500", "device_ref = rempart_block_storage.db-data.id", "subnet_ref = rempart_subnet.default.id"]
    {
        assert!(main.contains(part), "{part}\n{main}");
    }
}
