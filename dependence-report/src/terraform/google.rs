//! Resources of Terraform's provider `google`. They refer to each other by URLs with varying prefixes.

use std::collections::{BTreeSet, HashMap};

use super::state::{Resource, number, text, texts};
use super::{ANY_IPV4, DENIED, Estate, Instance, Network, Rule, SecurityGroup, Subnet, Volume, index};

pub(super) fn add(resources: &[Resource], estate: &mut Estate) {
    let (networks, others): (Vec<&Resource>, _) =
        resources.iter().partition(|resource| resource.kind == "google_compute_network");
    let is_on = |one: &&Resource| one.kind == "google_compute_firewall" && *one.get("disabled") != true;
    let firewalls: Vec<&Resource> = resources.iter().filter(is_on).collect();
    let allowing: Vec<&Resource> =
        firewalls.iter().copied().filter(|one| !one.get("allow/0").is_null()).collect();
    let denying = firewalls.iter().filter(|one| !one.get("deny/0").is_null());
    let mut denying =
        index(denying.map(|one| ((short(&one.text("network")), is_incoming(one)), priority(one))));
    denying.values_mut().for_each(|priorities| priorities.sort_unstable());
    estate.groups.extend(allowing.iter().map(|one| group(one, &denying)));
    let targets = targets(&allowing);
    let positions =
        index(networks.iter().map(|network| short(&network.text("self_link"))).zip(estate.networks.len()..));
    for resource in networks.into_iter().chain(others) {
        let (id, name) = (short(&resource.text("self_link")), resource.title());
        match resource.kind.as_str() {
            "google_compute_network" => estate.networks.push(Network { id, name, blocks: Vec::new() }),
            "google_compute_subnetwork" => {
                let (network, block) = (short(&resource.text("network")), resource.text("ip_cidr_range"));
                // In Google Cloud only subnets have CIDR blocks; a Rempart network needs them too.
                if let Some(found) = positions.get(&network) {
                    estate.networks[found[0]].blocks.push(block.clone());
                }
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
                estate.instances.push(Instance {
                    missing: super::missing_hardware(resource),
                    id,
                    name,
                    // e2-standard-4, custom-4-8192
                    processors: size.split('-').skip(1).find_map(|part| part.parse().ok()),
                    size,
                    image: short(&resource.text("boot_disk/0/initialize_params/0/image")),
                    gigabytes: number(resource.get("boot_disk/0/initialize_params/0/size")).unwrap_or(10),
                    subnet: short(&resource.text("network_interface/0/subnetwork")),
                    groups: applying(&targets, resource)
                        .into_iter()
                        .map(|at| short(&allowing[at].text("self_link")))
                        .collect(),
                    has_subnet_filter: false,
                    volumes: disks.map(|disk| short(&text(&disk["source"]))).collect(),
                    public: access.is_some_and(|access| !access.is_empty()),
                });
            }
            _ => {}
        }
    }
}

/// Positions of firewalls by network and target tag. A firewall without a tag applies to the whole network.
type Targets = HashMap<(String, Option<String>), Vec<usize>>;

/// Indexes the firewalls. Those for service accounts are left for a person to attach.
fn targets(firewalls: &[&Resource]) -> Targets {
    let by_tag =
        firewalls.iter().enumerate().filter(|(_, one)| texts(one.get("target_service_accounts")).is_empty());
    index(by_tag.flat_map(|(at, firewall)| {
        let (network, tags) = (short(&firewall.text("network")), texts(firewall.get("target_tags")));
        let all = tags.is_empty().then_some(None);
        tags.into_iter().map(Some).chain(all).map(move |tag| ((network.clone(), tag), at))
    }))
}

fn applying(targets: &Targets, instance: &Resource) -> BTreeSet<usize> {
    let network = short(&instance.text("network_interface/0/network"));
    let tags = texts(instance.get("tags")).into_iter().map(Some).chain([None]);
    tags.filter_map(|tag| targets.get(&(network.clone(), tag))).flatten().copied().collect()
}

fn is_incoming(firewall: &Resource) -> bool {
    firewall.text("direction") != "EGRESS"
}

fn priority(firewall: &Resource) -> u64 {
    number(firewall.get("priority")).unwrap_or(1000)
}

/// Translates a firewall. `denying` has the sorted priorities of the denying firewalls, by network and direction.
fn group(firewall: &Resource, denying: &HashMap<(String, bool), Vec<u64>>) -> SecurityGroup {
    let denies = |incoming: bool, up_to: u64| {
        denying.get(&(short(&firewall.text("network")), incoming)).is_some_and(|own| own[0] <= up_to)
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
            rule.left_out = Some("it applies only to some instances");
        }
        rules.extend(rule.on_ports(&texts(&allowed["ports"])));
    }
    SecurityGroup { id: short(&firewall.text("self_link")), name: firewall.title(), rules }
}

/// Strips a resource URL's prefix, up to the project name.
fn short(address: &str) -> String {
    address.split_once("projects/").map_or(address, |(_, rest)| rest).to_owned()
}
