//! Resources of Terraform's provider `aws`.

use std::collections::HashSet;

use serde_json::Value;

use super::state::{Resource, number, text, texts};
use super::{ANY_IPV4, Estate, Instance, Network, Rule, SecurityGroup, Subnet, Volume, index};

pub(super) fn add(resources: &[Resource], estate: &mut Estate) {
    let ids: HashSet<&str> = resources.iter().filter_map(|resource| resource.get("id").as_str()).collect();
    for resource in resources {
        let (id, name) = (resource.text("id"), resource.title());
        match resource.kind.as_str() {
            "aws_vpc" => {
                estate.networks.push(Network { id, name, blocks: vec![resource.text("cidr_block")] })
            }
            "aws_subnet" => {
                let (network, block) = (resource.text("vpc_id"), resource.text("cidr_block"));
                estate.subnets.push(Subnet { id, network, name, block, is_halved: false });
            }
            "aws_ebs_volume" => {
                let gigabytes = number(resource.get("size")).unwrap_or(1);
                estate.volumes.push(Volume { id, name, gigabytes });
            }
            "aws_security_group" => {
                let rules = |list: &str, incoming: bool| {
                    let rules = resource.get(list).as_array().into_iter().flatten();
                    rules.map(|own| rule(own, incoming, &id)).collect::<Vec<Rule>>()
                };
                let rules = [rules("ingress", true), rules("egress", false)].concat();
                estate.groups.push(SecurityGroup { id, name, rules });
            }
            "aws_instance" => {
                estate.volumes.extend(own_disks(resource, &ids));
                estate.instances.push(to_instance(resource, id, name));
            }
            _ => {}
        }
    }
    attach(resources, estate);
    let filtered = filtered_subnets(resources);
    for instance in &mut estate.instances {
        instance.has_subnet_filter = filtered.contains(&instance.subnet);
    }
}

/// Returns the subnets whose network ACL does not allow everything.
fn filtered_subnets(resources: &[Resource]) -> HashSet<String> {
    let index_by = |kind: &str, path: &str| {
        index(resources.iter().filter(|one| one.kind == kind).map(|one| (one.text(path), one)))
    };
    let standalone = index_by("aws_network_acl_rule", "network_acl_id");
    let associations = index_by("aws_network_acl_association", "network_acl_id");
    let mut subnets = HashSet::new();
    for acl in
        resources.iter().filter(|one| ["aws_network_acl", "aws_default_network_acl"].contains(&&*one.kind))
    {
        let id = acl.text("id");
        let is_open = |direction: &str| {
            let apart = standalone.get(&id).into_iter().flatten().map(|rule| rule.all());
            let apart = apart.filter(|rule| (rule["egress"] == true) == (direction == "egress"));
            allows_everything(&Vec::from_iter(
                acl.get(direction).as_array().into_iter().flatten().chain(apart),
            ))
        };
        if !is_open("ingress") || !is_open("egress") {
            subnets.extend(texts(acl.get("subnet_ids")));
            subnets.extend(associations.get(&id).into_iter().flatten().map(|one| one.text("subnet_id")));
        }
    }
    subnets
}

/// Returns whether the rules for one direction of a network ACL allow all of IPv4, which is what translated networks carry.
fn allows_everything(rules: &[&Value]) -> bool {
    let denies = |rule: &&Value| rule["action"] == "deny" || rule["rule_action"] == "deny";
    let is_for_all =
        |rule: &&Value| ["-1", "all"].contains(&&*text(&rule["protocol"])) && rule["cidr_block"] == ANY_IPV4;
    !rules.iter().any(denies) && rules.iter().any(is_for_all)
}

/// Applies the resources that belong to an instance or a security group.
fn attach(resources: &[Resource], estate: &mut Estate) {
    let instances = index(estate.instances.iter().map(|instance| instance.id.clone()).zip(0_usize..));
    let groups = index(estate.groups.iter().map(|group| group.id.clone()).zip(0_usize..));
    // The state of a group repeats its standalone rules, once Terraform has refreshed it.
    let mut rules: Vec<HashSet<Rule>> =
        estate.groups.iter().map(|group| group.rules.iter().cloned().collect()).collect();
    for resource in resources {
        let instance = |path: &str| instances.get(&resource.text(path)).map(|found| found[0]);
        let incoming = match resource.kind.as_str() {
            "aws_volume_attachment" => {
                let (volume, instance) = (resource.text("volume_id"), instance("instance_id"));
                if let Some(at) = instance.filter(|at| !estate.instances[*at].volumes.contains(&volume)) {
                    estate.instances[at].volumes.push(volume);
                }
                continue;
            }
            "aws_eip" => {
                instance("instance").into_iter().for_each(|at| estate.instances[at].public = true);
                continue;
            }
            "aws_security_group_rule" => resource.text("type") == "ingress",
            "aws_vpc_security_group_ingress_rule" => true,
            "aws_vpc_security_group_egress_rule" => false,
            _ => continue,
        };
        let Some(at) = groups.get(&resource.text("security_group_id")).map(|found| found[0]) else {
            continue;
        };
        let rule = standalone_rule(resource, incoming);
        if rules[at].insert(rule.clone()) {
            estate.groups[at].rules.push(rule);
        }
    }
}

/// Returns the data disks that are defined inline in the instance rather than as separate resources.
fn own_disks(instance: &Resource, ids: &HashSet<&str>) -> Vec<Volume> {
    let disks = instance.get("ebs_block_device").as_array().into_iter().flatten().map(|disk| Volume {
        id: text(&disk["volume_id"]),
        name: format!("{}-data", instance.title()),
        gigabytes: number(&disk["volume_size"]).unwrap_or(1),
    });
    disks.filter(|disk| !ids.contains(disk.id.as_str())).collect()
}

fn to_instance(resource: &Resource, id: String, name: String) -> Instance {
    let cores =
        number(resource.get("cpu_core_count")).or_else(|| number(resource.get("cpu_options/0/core_count")));
    let threads = number(resource.get("cpu_threads_per_core"))
        .or_else(|| number(resource.get("cpu_options/0/threads_per_core")));
    let disks = resource.get("ebs_block_device").as_array().into_iter().flatten();
    Instance {
        missing: super::missing_hardware(resource),
        id,
        name,
        size: resource.text("instance_type"),
        processors: cores.map(|cores| cores * threads.unwrap_or(1)),
        image: resource.text("ami"),
        gigabytes: number(resource.get("root_block_device/0/volume_size")).unwrap_or(8),
        subnet: resource.text("subnet_id"),
        groups: texts(resource.get("vpc_security_group_ids")),
        has_subnet_filter: false,
        volumes: disks.map(|disk| text(&disk["volume_id"])).filter(|id| !id.is_empty()).collect(),
        public: !resource.text("public_ip").is_empty(),
    }
}

fn standalone_rule(resource: &Resource, incoming: bool) -> Rule {
    let mut own = rule(resource.all(), incoming, &resource.text("security_group_id"));
    own.blocks.extend([resource.text("cidr_ipv4"), resource.text("cidr_ipv6")]);
    own.blocks.retain(|block| !block.is_empty());
    own.groups
        .extend([resource.text("source_security_group_id"), resource.text("referenced_security_group_id")]);
    own.groups.retain(|group| !group.is_empty());
    own.others.extend(resource.get("prefix_list_id").as_str().filter(|id| !id.is_empty()).map(str::to_owned));
    own
}

fn rule(value: &Value, incoming: bool, own: &str) -> Rule {
    let protocol = [&value["protocol"], &value["ip_protocol"]].into_iter().find_map(Value::as_str);
    let mut plain = Rule::of(incoming, protocol.unwrap_or_default());
    // For ICMP, the port fields hold type and code, and -1 means all.
    if let (Some("icmp"), Some(kind)) = (plain.protocol, number(&value["from_port"])) {
        // Echo request and echo reply only have code 0.
        let code = number(&value["to_port"]).or([0, 8].contains(&kind).then_some(0));
        plain.icmp = code
            .filter(|code| plain.version == Some("IPv4") && kind <= 8 && *code <= 5)
            .map(|code| (kind, code));
        plain.left_out = plain.icmp.is_none().then_some("its ICMP type and code cannot be expressed here");
    }
    let ports = number(&value["from_port"]).zip(number(&value["to_port"]));
    let mut groups = texts(&value["security_groups"]);
    if value["self"] == true {
        groups.push(own.to_owned());
    }
    Rule {
        ports: ports.filter(|_| matches!(plain.protocol, Some("tcp" | "udp"))),
        blocks: [texts(&value["cidr_blocks"]), texts(&value["ipv6_cidr_blocks"])].concat(),
        groups,
        others: texts(&value["prefix_list_ids"]),
        ..plain
    }
}
