//! Lists the resources in a Terraform state, and translates those with an equivalent in Rempart's provider: instances, volumes,
//! networks and security groups.
//!
//! A state contains secrets, so only the attributes that the translation needs are extracted. A translated firewall rule never
//! allows more than the original: anything that cannot be expressed is omitted, with a comment.

mod aws;
mod azure;
mod blocks;
mod google;
mod hcl;
mod state;

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;

use serde::{Deserialize, Serialize};

use crate::hardware::MissingFeature;
pub(crate) use state::{Resource, read};

/// Resources of one type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TypeLine {
    /// Terraform's type name: `aws_instance`.
    pub name: String,
    /// Number of resources.
    pub count: u64,
    /// The equivalent type in Rempart's provider; `None` if it has to be rebuilt by hand.
    pub becomes: Option<String>,
}

/// A cloud-neutral model of the resources found. Ids are those of the source cloud.
#[derive(Debug, Default)]
struct Estate {
    networks: Vec<Network>,
    subnets: Vec<Subnet>,
    groups: Vec<SecurityGroup>,
    volumes: Vec<Volume>,
    instances: Vec<Instance>,
}

#[derive(Debug, Default)]
struct Network {
    id: String,
    name: String,
    blocks: Vec<String>,
}

#[derive(Debug, Default)]
struct Subnet {
    id: String,
    network: String,
    name: String,
    block: String,
    /// Whether the block was reduced to the first half of the original.
    is_halved: bool,
}

#[derive(Debug, Default)]
struct SecurityGroup {
    id: String,
    name: String,
    rules: Vec<Rule>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Rule {
    incoming: bool,
    /// `tcp`, `udp` or `icmp`; none for all.
    protocol: Option<&'static str>,
    /// `IPv4` or `IPv6`; none for both.
    version: Option<&'static str>,
    ports: Option<(u64, u64)>,
    /// Type and code; none for all.
    icmp: Option<(u64, u64)>,
    /// Peer CIDR blocks, in addition to `groups`. A rule without peers matches nothing.
    blocks: Vec<String>,
    groups: Vec<String>,
    /// Peers that only the source cloud understands: prefix lists, tags.
    others: Vec<String>,
    /// The reason why the rule has no equivalent.
    left_out: Option<&'static str>,
}

const ANY_IPV4: &str = "0.0.0.0/0";
const ANY_IPV6: &str = "::/0";
const DENIED: &str = "a deny rule may take precedence";

impl Rule {
    /// Creates a rule without peers, for a protocol in any cloud's notation.
    fn of(incoming: bool, protocol: &str) -> Rule {
        let protocol = protocol.to_lowercase();
        let version = match protocol.as_str() {
            "icmp" | "1" => Some("IPv4"),
            "icmpv6" | "58" => Some("IPv6"),
            _ => None,
        };
        let (protocol, left_out) = match protocol.as_str() {
            "tcp" | "6" => (Some("tcp"), None),
            "udp" | "17" => (Some("udp"), None),
            "icmp" | "icmpv6" | "1" | "58" => (Some("icmp"), None),
            "-1" | "*" | "all" => (None, None),
            _ => (None, Some("its protocol is not TCP, UDP or ICMP")),
        };
        Rule { incoming, protocol, version, left_out, ..Rule::default() }
    }

    /// Returns the outbound rule that Azure and Google apply unless a rule denies it.
    fn all_out(is_denied: bool) -> Rule {
        Rule {
            blocks: vec![ANY_IPV4.to_owned(), ANY_IPV6.to_owned()],
            left_out: is_denied.then_some(DENIED),
            ..Rule::default()
        }
    }

    /// Expands the rule into one per port range (`22`, `8000-8080`, `*`). No ranges means all ports.
    fn on_ports(self, ranges: &[String]) -> Vec<Rule> {
        if ranges.is_empty() || ranges.iter().any(|range| range == "*") || self.protocol == Some("icmp") {
            return vec![self];
        }
        let one = |range: &String| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let ports = first.trim().parse().ok().zip(last.trim().parse().ok());
            let left_out = self.left_out.or(ports.is_none().then_some("its ports cannot be read"));
            Rule { ports, left_out, ..self.clone() }
        };
        ranges.iter().map(one).collect()
    }
}

#[derive(Debug, Default)]
struct Volume {
    id: String,
    name: String,
    gigabytes: u64,
}

#[derive(Debug, Default)]
struct Instance {
    id: String,
    name: String,
    /// The source cloud's instance type.
    size: String,
    /// Number of vCPUs, if the state records it.
    processors: Option<u64>,
    image: String,
    gigabytes: u64,
    subnet: String,
    groups: Vec<String>,
    /// Whether its subnet has a filter of its own, without which its groups would allow more than the original.
    has_subnet_filter: bool,
    volumes: Vec<String>,
    public: bool,
    missing: Option<MissingFeature>,
}

/// Groups items by key, in their order, so that translating a state takes linear time.
fn index<K: Hash + Eq, V>(items: impl IntoIterator<Item = (K, V)>) -> HashMap<K, Vec<V>> {
    let mut index: HashMap<K, Vec<V>> = HashMap::new();
    for (key, value) in items {
        index.entry(key).or_default().push(value);
    }
    index
}

/// Supported resource types and their equivalents.
const EQUIVALENTS: &[(&str, &str)] = &[
    ("aws_instance", "rempart_instance"),
    ("aws_ebs_volume", "rempart_block_storage"),
    ("aws_volume_attachment", "rempart_instance"),
    ("aws_vpc", "rempart_network"),
    ("aws_subnet", "rempart_subnet"),
    ("aws_internet_gateway", "rempart_internet_gateway"),
    ("aws_eip", "rempart_public_ip"),
    ("aws_security_group", "rempart_security_group"),
    ("aws_security_group_rule", "rempart_security_group"),
    ("aws_vpc_security_group_ingress_rule", "rempart_security_group"),
    ("aws_vpc_security_group_egress_rule", "rempart_security_group"),
    ("azurerm_linux_virtual_machine", "rempart_instance"),
    ("azurerm_windows_virtual_machine", "rempart_instance"),
    ("azurerm_managed_disk", "rempart_block_storage"),
    ("azurerm_virtual_machine_data_disk_attachment", "rempart_instance"),
    ("azurerm_virtual_network", "rempart_network"),
    ("azurerm_subnet", "rempart_subnet"),
    ("azurerm_network_interface", "rempart_nic"),
    ("azurerm_public_ip", "rempart_public_ip"),
    ("azurerm_network_security_group", "rempart_security_group"),
    ("azurerm_network_interface_security_group_association", "rempart_nic"),
    ("azurerm_network_security_rule", "rempart_security_group"),
    ("google_compute_firewall", "rempart_security_group"),
    ("google_compute_instance", "rempart_instance"),
    ("google_compute_disk", "rempart_block_storage"),
    ("google_compute_network", "rempart_network"),
    ("google_compute_subnetwork", "rempart_subnet"),
];

/// Returns the hardware that an instance needs and Rempart does not offer.
pub(crate) fn missing_hardware(resource: &Resource) -> Option<MissingFeature> {
    let (service, attribute) = match resource.kind.as_str() {
        "aws_instance" => ("EC2", "instance_type"),
        "azurerm_linux_virtual_machine" | "azurerm_windows_virtual_machine" => ("Virtual Machines", "size"),
        "google_compute_instance" => ("Compute Engine", "machine_type"),
        _ => return None,
    };
    let has_accelerator =
        state::number(resource.get("guest_accelerator/0/count")).is_some_and(|count| count > 0);
    has_accelerator
        .then_some(MissingFeature::Accelerator)
        .or_else(|| MissingFeature::find(service, &resource.text(attribute), crate::Method::default()))
}

/// The types whose equivalent has to be written by hand. They count from the fourth method on.
const UNTRANSLATED_EQUIVALENTS: [(&str, &str); 9] = [
    ("aws_s3_bucket", "rempart_object_storage_account"),
    ("aws_alb", "rempart_network_load_balancer"),
    ("aws_elb", "rempart_network_load_balancer"),
    ("aws_lb", "rempart_network_load_balancer"),
    ("azurerm_lb", "rempart_network_load_balancer"),
    ("google_compute_forwarding_rule", "rempart_network_load_balancer"),
    ("aws_nat_gateway", "rempart_internet_nat_gateway_instance"),
    ("azurerm_nat_gateway", "rempart_internet_nat_gateway_instance"),
    ("google_compute_router_nat", "rempart_internet_nat_gateway_instance"),
];

/// Counts resources by type. Types without an equivalent come first, because they cause lock-in. Without `counts_untranslated`, only the
/// types that [`translate`] writes have one.
pub(crate) fn types(resources: &[Resource], counts_untranslated: bool) -> Vec<TypeLine> {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for resource in resources {
        *counts.entry(&resource.kind).or_default() += 1;
    }
    let known = || EQUIVALENTS.iter().chain(UNTRANSLATED_EQUIVALENTS.iter().filter(|_| counts_untranslated));
    let becomes = |name: &str| known().find(|(own, _)| *own == name).map(|(_, other)| (*other).to_owned());
    let line = |(name, count): (&str, u64)| TypeLine { name: name.to_owned(), count, becomes: becomes(name) };
    let mut lines: Vec<TypeLine> = counts.into_iter().map(line).collect();
    lines.sort_by_key(|line| (line.becomes.is_some(), std::cmp::Reverse(line.count)));
    lines
}

/// Returns the files of a configuration for Rempart's provider, by name; empty if nothing can be translated.
pub(crate) fn translate(resources: &[Resource]) -> Vec<(&'static str, String)> {
    let mut estate = Estate::default();
    aws::add(resources, &mut estate);
    azure::add(resources, &mut estate);
    google::add(resources, &mut estate);
    if estate.instances.is_empty()
        && estate.volumes.is_empty()
        && estate.networks.is_empty()
        && estate.groups.is_empty()
    {
        return Vec::new();
    }
    blocks::widen(&mut estate);
    hcl::write(&estate, &types(resources, false))
}
