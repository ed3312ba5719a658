//! Resources of Terraform's provider `google`. They refer to each other by addresses whose beginning differs.

use super::state::{Resource, number, text, texts};
use super::{ANY_IPV4, DENIED, Estate, Group, Machine, Network, Rule, Subnet, Volume};

pub(super) fn add(resources: &[Resource], estate: &mut Estate) {
    let (networks, others): (Vec<&Resource>, _) =
        resources.iter().partition(|resource| resource.kind == "google_compute_network");
    let is_on = |one: &&Resource| one.kind == "google_compute_firewall" && *one.get("disabled") != true;
    let firewalls: Vec<&Resource> = resources.iter().filter(is_on).collect();
    let allowing = || firewalls.iter().filter(|one| !one.get("allow/0").is_null());
    estate.groups.extend(allowing().map(|one| group(one, &firewalls)));
    for resource in networks.into_iter().chain(others) {
        let (id, name) = (short(&resource.text("self_link")), resource.title());
        match resource.kind.as_str() {
            "google_compute_network" => estate.networks.push(Network { id, name, blocks: Vec::new() }),
            "google_compute_subnetwork" => {
                let (network, block) = (short(&resource.text("network")), resource.text("ip_cidr_range"));
                // Here blocks belong to subnets alone; a network elsewhere has to have them.
                let own = estate.networks.iter_mut().find(|own| own.id == network);
                own.into_iter().for_each(|own| own.blocks.push(block.clone()));
                estate.subnets.push(Subnet { id, network, name, block, is_halved: false });
            }
            "google_compute_disk" => {
                let gigabytes = number(resource.get("size")).unwrap_or(10);
                estate.volumes.push(Volume { id, name, gigabytes });
            }
            "google_compute_instance" => {
                let size = resource.text("machine_type");
                let disks = resource.get("attached_disk").as_array().into_iter().flatten();
                let access = resource.get("network_interface/0/access_config").as_array();
                estate.machines.push(Machine {
                    id,
                    name,
                    // e2-standard-4, custom-4-8192
                    processors: size.split('-').skip(1).find_map(|part| part.parse().ok()),
                    size,
                    image: short(&resource.text("boot_disk/0/initialize_params/0/image")),
                    gigabytes: number(resource.get("boot_disk/0/initialize_params/0/size")).unwrap_or(10),
                    subnet: short(&resource.text("network_interface/0/subnetwork")),
                    groups: allowing()
                        .filter(|one| applies(one, resource))
                        .map(|one| short(&one.text("self_link")))
                        .collect(),
                    volumes: disks.map(|disk| short(&text(&disk["source"]))).collect(),
                    public: access.is_some_and(|access| !access.is_empty()),
                });
            }
            _ => {}
        }
    }
}

/// Whether a firewall is for a machine. One for service accounts is left for a person to attach.
fn applies(firewall: &Resource, machine: &Resource) -> bool {
    let (wanted, tags) = (texts(firewall.get("target_tags")), texts(machine.get("tags")));
    short(&firewall.text("network")) == short(&machine.text("network_interface/0/network"))
        && texts(firewall.get("target_service_accounts")).is_empty()
        && (wanted.is_empty() || wanted.iter().any(|tag| tags.contains(tag)))
}

fn group(firewall: &Resource, all: &[&Resource]) -> Group {
    let is_incoming = |one: &Resource| one.text("direction") != "EGRESS";
    let priority = |one: &Resource| number(one.get("priority")).unwrap_or(1000);
    let denies = |incoming: bool, up_to: u64| {
        let mut beside =
            all.iter().filter(|one| short(&one.text("network")) == short(&firewall.text("network")));
        beside
            .any(|one| !one.get("deny/0").is_null() && is_incoming(one) == incoming && priority(one) <= up_to)
    };
    let incoming = is_incoming(firewall);
    let [sources, destinations] =
        ["source_ranges", "destination_ranges"].map(|side| texts(firewall.get(side)));
    let (peers, own) = if incoming { (sources, destinations) } else { (destinations, sources) };
    let others = ["source_tags", "source_service_accounts"].map(|peers| texts(firewall.get(peers))).concat();
    let mut rules = vec![Rule::all_out(denies(false, u64::MAX))];
    for allowed in firewall.get("allow").as_array().into_iter().flatten() {
        let mut rule = Rule {
            blocks: peers.clone(),
            others: others.clone(),
            ..Rule::of(incoming, &text(&allowed["protocol"]))
        };
        if denies(incoming, priority(firewall)) {
            rule.left_out = Some(DENIED);
        } else if own.iter().any(|block| block != ANY_IPV4) {
            rule.left_out = Some("it holds for some machines only");
        }
        rules.extend(rule.on_ports(&texts(&allowed["ports"])));
    }
    Group { id: short(&firewall.text("self_link")), name: firewall.title(), rules }
}

/// An address from the project on.
fn short(address: &str) -> String {
    address.split_once("projects/").map_or(address, |(_, rest)| rest).to_owned()
}
