//! What becomes of a Terraform state.

#![allow(clippy::unwrap_used)]

use rempart_dependence_report::{Cost, Facts, ReadOptions, ReportRequest, configuration, report};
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
fn supported_resources_are_translated_and_the_rest_listed() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("prod.tfstate");
    std::fs::write(&path, state().to_string()).unwrap();
    let question = ReportRequest {
        files: vec![path.clone()],
        read_options: ReadOptions::default(),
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
        "{ direction = \"ingress\", version = \"IPv4\", protocol = \"tcp\", ports = { from = 443, to = 443 } }",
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
fn groups_behind_a_filter_of_the_subnet_are_not_attached() {
    let is_attached = |resources: &[Value]| translated(resources).contains("\n  security_group_refs");
    let all = json!({ "action": "allow", "protocol": "-1", "cidr_block": "0.0.0.0/0" });
    let office = json!({ "action": "allow", "protocol": "-1", "cidr_block": "192.0.2.0/24" });
    let deny = json!({ "action": "deny", "protocol": "tcp", "cidr_block": "0.0.0.0/0" });
    for (ingress, expected) in [(json!([all]), true), (json!([office]), false), (json!([deny, all]), false)] {
        let mut resources = state()["resources"].as_array().unwrap().clone();
        let acl = json!({ "id": "acl-1", "subnet_ids": ["subnet-1"], "ingress": ingress, "egress": [all] });
        resources.push(resource("aws_network_acl", "front", &acl));
        assert_eq!(is_attached(&resources), expected, "{ingress}");
    }

    let mut azure = vec![
        resource("azurerm_network_security_group", "outer", &json!({ "id": "outer" })),
        resource("azurerm_network_security_group", "inner", &json!({ "id": "inner" })),
        resource(
            "azurerm_network_interface",
            "a",
            &json!({ "id": "a", "ip_configuration": [{ "subnet_id": "s" }] }),
        ),
        resource(
            "azurerm_linux_virtual_machine",
            "web",
            &json!({ "id": "web", "network_interface_ids": ["a"] }),
        ),
        resource(
            "azurerm_subnet_network_security_group_association",
            "s",
            &json!({ "subnet_id": "S", "network_security_group_id": "outer" }),
        ),
    ];
    assert!(is_attached(&azure), "the subnet's group is the only filter");
    let inner = json!({ "network_interface_id": "a", "network_security_group_id": "inner" });
    azure.push(resource("azurerm_network_interface_security_group_association", "a", &inner));
    assert!(!is_attached(&azure));
}

#[test]
fn translated_rules_are_never_more_permissive() {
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
fn instance_keeps_its_disks_and_gets_a_subnet_without_its_network() {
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

#[test]
fn icmp_types_and_families_are_kept_and_lost_peers_listed() {
    let (v4, v6) = (["0.0.0.0/0"], ["::/0"]);
    let aws = json!([
        { "protocol": "icmp", "from_port": 3, "to_port": 4, "cidr_blocks": v4 },
        { "protocol": "icmp", "from_port": 8, "to_port": -1, "cidr_blocks": v4 },
        { "protocol": "icmp", "from_port": 11, "to_port": 0, "cidr_blocks": v4 },
        { "protocol": "icmpv6", "from_port": -1, "to_port": -1, "ipv6_cidr_blocks": v6 },
        { "protocol": "udp", "cidr_blocks": v4, "ipv6_cidr_blocks": v6 },
        { "protocol": "udp", "cidr_blocks": v4, "ipv6_cidr_blocks": ["fd00::/8"] },
        { "protocol": "tcp", "cidr_blocks": ["192.0.2.0/24"], "prefix_list_ids": ["pl-1"], "security_groups": ["sg-far"] },
    ]);
    let google = json!({
        "self_link": "f", "source_tags": ["bastion"], "source_ranges": ["198.51.100.0/24"], "allow": [{ "protocol": "tcp" }],
    });
    let main = translated(&[
        resource("aws_security_group", "a", &json!({ "id": "a", "ingress": aws })),
        resource("google_compute_firewall", "c", &google),
    ]);
    let rules = main.lines().filter_map(|line| line.strip_prefix("    { direction = \"ingress\""));
    let expected = [
        r#", version = "IPv4", protocol = "icmp", icmp = { type = 3, code = 4 } },"#,
        r#", version = "IPv4", protocol = "icmp", icmp = { type = 8, code = 0 } },"#,
        r#", version = "IPv6", protocol = "icmp" },"#,
        r#", protocol = "udp" },"#,
        r#", protocol = "udp", source_ref = ["0.0.0.0/0", "fd00::/8"] },"#,
        r#", protocol = "tcp", source_ref = ["192.0.2.0/24"] },"#,
        r#", protocol = "tcp", source_ref = ["198.51.100.0/24"] },"#,
    ];
    assert_eq!(rules.collect::<Vec<_>>(), expected, "{main}");
    for why in ["its ICMP type", r#"the peers "pl-1", "sg-far" must"#, r#"the peers "bastion" must"#] {
        assert!(main.contains(&format!("# Left out, because {why}")), "{why}\n{main}");
    }
}

#[test]
fn network_is_larger_than_its_subnets() {
    let google = |block: &str| {
        resource(
            "google_compute_subnetwork",
            "g",
            &json!({ "self_link": block, "network": "n", "ip_cidr_range": block }),
        )
    };
    let aws = |kind: &str, id: &str, block: &str| {
        resource(
            kind,
            "a",
            &json!({ "id": format!("{kind}{id}"), "vpc_id": format!("aws_vpc{id}"), "cidr_block": block }),
        )
    };
    let main = translated(&[
        aws("aws_vpc", "1", "10.1.1.0/24"),
        aws("aws_subnet", "1", "10.1.1.0/24"),
        aws("aws_vpc", "2", "192.168.0.0/16"),
        aws("aws_subnet", "2", "192.168.0.0/16"),
        resource("google_compute_network", "n", &json!({ "self_link": "n" })),
        google("10.2.0.0/24"),
        google("10.2.1.0/24"),
        google("10.2.2.0/23"),
        google("10.3.0.0/24"),
    ]);
    let blocks: Vec<&str> =
        main.split("ipv4 = \"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    let expected = [
        "10.1.0.0/23 10.1.1.0/24",
        "192.168.0.0/16 192.168.0.0/17",
        "10.2.0.0/22 10.3.0.0/23 10.2.0.0/24 10.2.1.0/24 10.2.2.0/23 10.3.0.0/24",
    ];
    assert_eq!(blocks.join(" "), expected.join(" "), "{main}");
    assert_eq!(main.matches("# Half the original size").count(), 1, "{main}");
}

#[test]
fn azure_instances_keep_distinct_custom_images() {
    let main = translated(&["a", "b"].map(|image| {
        resource(
            "azurerm_linux_virtual_machine",
            image,
            &json!({ "id": image, "source_image_id": format!("/images/{image}") }),
        )
    }));
    assert!(
        main.contains(r#"var.images["/images/a"]"#) && main.contains(r#"var.images["/images/b"]"#),
        "{main}"
    );
}

#[test]
fn state_written_by_powershell_is_read() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("prod.tfstate");
    let read = |bytes: &[u8]| {
        std::fs::write(&path, bytes).unwrap();
        configuration(std::slice::from_ref(&path)).unwrap()
    };
    let plain = read(state().to_string().as_bytes());
    let marked = format!("\u{feff}{}", state());
    assert_eq!(read(marked.as_bytes()), plain);
    for order in [u16::to_le_bytes, u16::to_be_bytes] {
        assert_eq!(read(&marked.encode_utf16().flat_map(order).collect::<Vec<_>>()), plain);
    }
}

/// With quadratic lookups this takes minutes. The AWS groups form one cycle, which costs one rule; the Google rules have no peers.
#[test]
fn large_state_is_translated_quickly() {
    const COUNT: usize = 2000;
    let mut resources = Vec::new();
    for n in 0..COUNT {
        let next = format!("sg-{}", (n + 1) % COUNT);
        let ingress =
            json!([{ "protocol": "tcp", "from_port": 22, "to_port": 22, "security_groups": [next] }]);
        let (network, tags) = ("projects/p/global/networks/n", [format!("t{n}")]);
        for (kind, attributes) in [
            ("aws_security_group", json!({ "id": format!("sg-{n}"), "ingress": ingress })),
            (
                "aws_instance",
                json!({ "id": format!("i-{n}"), "ebs_block_device": [{ "volume_id": format!("v-{n}") }] }),
            ),
            ("aws_eip", json!({ "instance": format!("i-{n}") })),
            ("azurerm_network_interface", json!({ "id": format!("nic-{n}") })),
            (
                "azurerm_linux_virtual_machine",
                json!({ "id": format!("vm-{n}"), "network_interface_ids": [format!("nic-{n}")] }),
            ),
            (
                "google_compute_firewall",
                json!({ "self_link": format!("f-{n}"), "network": network, "target_tags": tags, "allow": [{ "protocol": "tcp" }] }),
            ),
            (
                "google_compute_instance",
                json!({ "self_link": format!("g-{n}"), "tags": tags, "network_interface": [{ "network": network }] }),
            ),
        ] {
            resources.push(resource(kind, "same-name", &attributes));
        }
    }
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("large.tfstate");
    std::fs::write(&path, json!({ "version": 4, "resources": resources }).to_string()).unwrap();
    let start = std::time::Instant::now();
    let files = configuration(&[path]).unwrap();
    assert!(start.elapsed().as_secs() < 30, "{:?}", start.elapsed());
    assert_eq!(files[0].1.matches("resource \"rempart_instance\"").count(), 3 * COUNT);
    assert_eq!(files[0].1.matches("must be specified manually").count(), 1 + COUNT);
}
