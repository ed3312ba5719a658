//! Resources of Terraform's provider `azurerm`, whose ids vary in letter case between references.

use std::collections::HashSet;

use serde_json::Value;

use super::state::{Resource, number, text, texts};
use super::{
    ANY_IPV4, ANY_IPV6, DENIED, Estate, Instance, Network, Rule, SecurityGroup, Subnet, Volume, index,
};

pub(super) fn add(resources: &[Resource], estate: &mut Estate) {
    let id = |resource: &Resource, path: &str| resource.text(path).to_lowercase();
    let of_kind = |kind: &'static str| resources.iter().filter(move |resource| resource.kind == kind);
    let index_by =
        |kind: &'static str, path: &str| index(of_kind(kind).map(|resource| (id(resource, path), resource)));
    let interfaces = index_by("azurerm_network_interface", "id");
    let associations =
        index_by("azurerm_network_interface_security_group_association", "network_interface_id");
    let subnet_groups = index_by("azurerm_subnet_network_security_group_association", "subnet_id");
    let attachments = index_by("azurerm_virtual_machine_data_disk_attachment", "virtual_machine_id");
    let standalone = index(
        of_kind("azurerm_network_security_rule")
            .map(|rule| ((id(rule, "network_security_group_name"), id(rule, "resource_group_name")), rule)),
    );
    for resource in resources {
        let (own, name) = (id(resource, "id"), resource.title());
        match resource.kind.as_str() {
            "azurerm_virtual_network" => {
                estate.networks.push(Network { id: own, name, blocks: texts(resource.get("address_space")) });
            }
            "azurerm_subnet" => {
                // .../virtualNetworks/NAME/subnets/NAME
                let network = own.split("/subnets/").next().unwrap_or_default().to_owned();
                let block = resource.text("address_prefixes/0");
                estate.subnets.push(Subnet { id: own, network, name, block, is_halved: false });
            }
            "azurerm_managed_disk" => {
                let gigabytes = number(resource.get("disk_size_gb")).unwrap_or(1);
                estate.volumes.push(Volume { id: own, name, gigabytes });
            }
            "azurerm_network_security_group" => {
                let group = (id(resource, "name"), id(resource, "resource_group_name"));
                let apart = standalone.get(&group).into_iter().flatten().copied();
                let inline = resource.get("security_rule").as_array().into_iter().flatten();
                let rules = rules(&inline.chain(apart.map(Resource::all)).collect::<Vec<_>>());
                estate.groups.push(SecurityGroup { id: own, name, rules });
            }
            "azurerm_linux_virtual_machine" | "azurerm_windows_virtual_machine" => {
                let card = id(resource, "network_interface_ids/0");
                let interface = interfaces.get(&card).map(|found| found[0]);
                let at = |path: &str| interface.map(|interface| id(interface, path)).unwrap_or_default();
                let subnet = at("ip_configuration/0/subnet_id");
                let groups_in = |found: Option<&Vec<&Resource>>| -> Vec<String> {
                    found.into_iter().flatten().map(|other| id(other, "network_security_group_id")).collect()
                };
                let of_card = groups_in(associations.get(&card));
                let of_subnet = groups_in(subnet_groups.get(&subnet));
                // A packet must pass the groups of both, whereas one of a NIC's groups is enough in Rempart.
                let has_subnet_filter = !of_card.is_empty() && !of_subnet.is_empty() && of_card != of_subnet;
                let volumes =
                    attachments.get(&own).into_iter().flatten().map(|other| id(other, "managed_disk_id"));
                let image = ["publisher", "offer", "sku"]
                    .map(|part| resource.text(&format!("source_image_reference/0/{part}")));
                let image = match resource.text("source_image_id") {
                    own if own.is_empty() => image.join("-").trim_matches('-').to_owned(),
                    own => own.to_lowercase(),
                };
                estate.instances.push(Instance {
                    missing: super::missing_hardware(resource),
                    name,
                    size: resource.text("size"),
                    processors: None,
                    image,
                    gigabytes: number(resource.get("os_disk/0/disk_size_gb")).unwrap_or(30),
                    subnet,
                    groups: if of_card.is_empty() { of_subnet } else { of_card },
                    has_subnet_filter,
                    volumes: volumes.collect(),
                    public: !at("ip_configuration/0/public_ip_address_id").is_empty(),
                    id: own,
                });
            }
            _ => {}
        }
    }
}

/// Translates a group's allow rules. Deny rules have no equivalent, since Rempart denies by default.
fn rules(all: &[&Value]) -> Vec<Rule> {
    let denying = all.iter().filter(|one| one["access"] == "Deny");
    let mut denying =
        index(denying.map(|one| (text(&one["direction"]), number(&one["priority"]).unwrap_or(0))));
    denying.values_mut().for_each(|priorities| priorities.sort_unstable());
    let denies =
        |direction: &Value, before: u64| denying.get(&text(direction)).is_some_and(|own| own[0] < before);
    let mut rules = vec![Rule::all_out(denies(&"Outbound".into(), u64::MAX))];
    let mut seen: HashSet<Rule> = rules.iter().cloned().collect();
    for value in all.iter().filter(|one| one["access"] == "Allow") {
        let is_denied = denies(&value["direction"], number(&value["priority"]).unwrap_or(u64::MAX));
        for rule in allowed(value, is_denied) {
            if seen.insert(rule.clone()) {
                rules.push(rule);
            }
        }
    }
    rules
}

fn allowed(value: &Value, is_denied: bool) -> Vec<Rule> {
    let values = |one: &str, several: &str| {
        let all = texts(&value[several]).into_iter().chain([text(&value[one])]);
        all.filter(|text| !text.is_empty()).collect::<Vec<_>>()
    };
    let addresses =
        |side: &str| values(&format!("{side}_address_prefix"), &format!("{side}_address_prefixes"));
    let incoming = value["direction"] == "Inbound";
    let (peer, own) = if incoming { ("source", "destination") } else { ("destination", "source") };
    let mut rule = Rule::of(incoming, &text(&value["protocol"]));
    for peer in addresses(peer) {
        if peer == "*" || peer == "Internet" {
            rule.blocks.extend([ANY_IPV4, ANY_IPV6].map(str::to_owned));
        } else if peer.split('/').next().is_some_and(|first| first.parse::<std::net::IpAddr>().is_ok()) {
            rule.blocks.push(peer);
        } else {
            // An Azure service tag: VirtualNetwork, Storage.WestEurope.
            rule.others.push(peer);
        }
    }
    let is_for_all =
        addresses(own).iter().any(|own| ["*", "VirtualNetwork", ANY_IPV4].contains(&own.as_str()));
    if is_denied {
        rule.left_out = Some(DENIED);
    } else if !is_for_all || values("source_port_range", "source_port_ranges").iter().any(|port| port != "*")
    {
        rule.left_out = Some("it applies only to some instances or source ports");
    }
    rule.on_ports(&values("destination_port_range", "destination_port_ranges"))
}
