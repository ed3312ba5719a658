//! Generates a configuration for Rempart's provider, to be reviewed before it is applied. Choices that the source state cannot
//! supply, such as the image for a disk, go into `terraform.tfvars`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::{ANY_IPV4, ANY_IPV6, Estate, Instance, Network, Rule, SecurityGroup, Subnet, TypeLine, index};

const HEAD: &str = r#"# Made by `rempart dependence` from a Terraform state. Read it before you apply it. The data on disks is not moved by this:
# convert and upload disks as images (rempart image upload DISK --name NAME), and name them in terraform.tfvars.

terraform {
  required_providers {
    rempart = {
      source = "terraform.local/rempart/rempart"
    }
  }
}

variable "workspace" {
  default = "moved"
}

variable "zone" {
  default = "a"
}

variable "ssh_keys" {
  type    = list(string)
  default = []
}

variable "sizes" {
  description = "Which size stands for each of the old cloud's"
  type        = map(string)
  validation {
    condition     = alltrue([for size in values(var.sizes) : size != ""])
    error_message = "Name a size for each in terraform.tfvars; rempart list skus shows what there is."
  }
}

variable "images" {
  description = "Which image stands for each of the old cloud's"
  type        = map(string)
  validation {
    condition     = alltrue([for image in values(var.images) : image != ""])
    error_message = "Name an image for each in terraform.tfvars; rempart list images shows what there is."
  }
}

data "rempart_image" "moved" {
  for_each = toset(values(var.images))
  name     = each.value
}

resource "rempart_workspace" "moved" {
  name = var.workspace
}
"#;

/// Instance SKUs that every new installation has, with their vCPUs and GB of memory.
const SIZES: [(&str, u64, u64); 6] =
    [("d2xs", 1, 1), ("dxs", 1, 2), ("ds", 2, 4), ("dm", 4, 8), ("dl", 8, 16), ("dxl", 16, 32)];

pub(super) fn write(estate: &Estate, types: &[TypeLine]) -> Vec<(&'static str, String)> {
    let mut file = Configuration {
        text: HEAD.to_owned(),
        taken: BTreeSet::new(),
        suffixes: BTreeMap::new(),
        addresses: BTreeMap::new(),
    };
    let missing: Vec<&TypeLine> = types.iter().filter(|line| line.becomes.is_none()).collect();
    if !missing.is_empty() {
        file.text.push_str(
            "\n# Not translated, because Rempart has no direct equivalent or they need your decisions:\n",
        );
        for line in missing {
            // Copy only identifier characters of the type name into the output.
            let name: String =
                line.name.chars().filter(|letter| letter.is_ascii_alphanumeric() || *letter == '_').collect();
            let _ = writeln!(file.text, "#   {} {name}", line.count);
        }
    }
    file.networks(estate);
    file.groups(&estate.groups);
    for volume in &estate.volumes {
        let label = file.label("block_storage", &volume.name, &volume.id);
        file.resource(
            "block_storage",
            &label,
            &[("size_gb", volume.gigabytes.to_string()), ("sku_ref", quoted("skus/le500"))],
        );
    }
    estate.instances.iter().for_each(|instance| file.instance(instance));
    vec![("main.tf", file.text), ("terraform.tfvars", variables(&estate.instances))]
}

/// Generates `terraform.tfvars`, with the sizes and images that the user has to choose.
fn variables(instances: &[Instance]) -> String {
    let mut text =
        "# The state does not record the memory of each size: check them all.\nsizes = {\n".to_owned();
    let sizes: BTreeMap<&str, Option<u64>> =
        instances.iter().map(|instance| (instance.size.as_str(), instance.processors)).collect();
    for (size, processors) in sizes {
        let found = processors.and_then(|least| SIZES.iter().rev().find(|(_, own, _)| *own == least));
        let _ = match found {
            Some((name, processors, memory)) => {
                writeln!(text, "  {} = {} # {processors} processors, {memory} GB", quoted(size), quoted(name))
            }
            None => writeln!(text, "  {} = \"\"", quoted(size)),
        };
    }
    text.push_str("}\n\nimages = {\n");
    let images: BTreeSet<&str> = instances.iter().map(|instance| instance.image.as_str()).collect();
    for image in images {
        let _ = writeln!(text, "  {} = \"\"", quoted(image));
    }
    text + "}\n"
}

struct Configuration {
    text: String,
    taken: BTreeSet<(&'static str, String)>,
    /// The next number to try for each name that occurs more than once.
    suffixes: BTreeMap<(&'static str, String), u64>,
    /// The Terraform address of each translated resource, by its id in the source cloud.
    addresses: BTreeMap<String, String>,
}

impl Configuration {
    /// Returns a name that is unique within its type, and valid in both Terraform and Rempart.
    fn label(&mut self, kind: &'static str, title: &str, id: &str) -> String {
        let plain =
            |letter: char| if letter.is_ascii_alphanumeric() { letter.to_ascii_lowercase() } else { '-' };
        let words: String = title.chars().map(plain).take(50).collect();
        let words: Vec<&str> = words.split('-').filter(|word| !word.is_empty()).collect();
        let mut label = words.join("-");
        if !label.starts_with(|letter: char| letter.is_ascii_lowercase()) {
            label = format!("x{label}");
        }
        let first = label.clone();
        while !self.taken.insert((kind, label.clone())) {
            let number = self.suffixes.entry((kind, first.clone())).or_insert(2);
            label = format!("{first}-{number}");
            *number += 1;
        }
        if !id.is_empty() {
            self.addresses.insert(id.to_owned(), format!("rempart_{kind}.{label}"));
        }
        label
    }

    /// Writes a resource block in the workspace.
    fn resource(&mut self, kind: &str, label: &str, attributes: &[(&str, String)]) {
        let _ = writeln!(self.text, "\nresource \"rempart_{kind}\" \"{label}\" {{");
        let own = [("workspace", "rempart_workspace.moved.name".to_owned()), ("name", quoted(label))];
        let width = attributes.iter().map(|(name, _)| name.len()).max().unwrap_or(0).max("workspace".len());
        for (name, value) in own.iter().chain(attributes) {
            let _ = writeln!(self.text, "  {name:width$} = {value}");
        }
        self.text.push_str("}\n");
    }

    /// Returns the id expression for the source resource `old`, if it has been translated.
    fn id(&self, old: &str) -> Option<String> {
        self.addresses.get(old).map(|address| format!("{address}.id"))
    }

    fn networks(&mut self, estate: &Estate) {
        let subnets = index(estate.subnets.iter().map(|subnet| (subnet.network.as_str(), subnet)));
        let known = estate.networks.iter().filter_map(|network| subnets.get(network.id.as_str()));
        let known: BTreeSet<&str> = known.flatten().map(|subnet| subnet.id.as_str()).collect();
        let needs_fallback =
            estate.instances.iter().any(|instance| !known.contains(instance.subnet.as_str()));
        // A fallback network for instances whose subnet or network is in another state.
        let spare =
            Network { id: String::new(), name: "default".to_owned(), blocks: vec!["10.0.0.0/16".to_owned()] };
        let networks = estate.networks.iter().chain(needs_fallback.then_some(&spare));
        let mut gateway = false;
        for network in networks {
            if !std::mem::replace(&mut gateway, true) {
                self.resource("internet_gateway", "out", &[]);
            }
            let label = self.label("network", &network.name, &network.id);
            let mut blocks = network.blocks.iter().filter(|block| !block.is_empty());
            let cidr = |block: &str| {
                format!("{{ {} = {} }}", if block.contains(':') { "ipv6" } else { "ipv4" }, quoted(block))
            };
            let main = blocks.next().map_or("10.0.0.0/16", String::as_str);
            let more: Vec<String> = blocks.map(|block| cidr(block)).collect();
            let mut attributes = vec![("cidr", cidr(main)), ("sku_ref", quoted("skus/n1k"))];
            if !more.is_empty() {
                attributes.push(("additional_cidrs", format!("[{}]", more.join(", "))));
            }
            self.resource("network", &label, &attributes);
            let within = ("network", format!("rempart_network.{label}.name"));
            let out =
                "[{ destination_cidr_block = \"0.0.0.0/0\", target_ref = rempart_internet_gateway.out.id }]";
            self.resource("route_table", &label, &[within.clone(), ("routes", out.to_owned())]);
            let spare =
                Subnet { block: "10.0.0.0/24".to_owned(), name: "default".to_owned(), ..Subnet::default() };
            let own = subnets
                .get(network.id.as_str())
                .filter(|_| !network.id.is_empty())
                .into_iter()
                .flatten()
                .copied();
            for subnet in own.chain(network.id.is_empty().then_some(&spare)) {
                let name = self.label("subnet", &subnet.name, &subnet.id);
                if subnet.is_halved {
                    self.text.push_str("\n# Half the original size: a subnet must be smaller than its network, and no larger \
                        private block exists.");
                }
                self.resource(
                    "subnet",
                    &name,
                    &[
                        within.clone(),
                        ("cidr", cidr(&subnet.block)),
                        ("route_table_ref", format!("rempart_route_table.{label}.id")),
                        ("zone", "var.zone".to_owned()),
                    ],
                );
                if network.id.is_empty() {
                    self.addresses.insert(String::new(), format!("rempart_subnet.{name}"));
                }
            }
        }
    }

    /// Writes groups in dependency order. In a cycle, one side's reference is left for the user to add.
    fn groups(&mut self, groups: &[SecurityGroup]) {
        for group in dependency_order(groups) {
            let label = self.label("security_group", &group.name, "");
            let rules: String = group.rules.iter().map(|rule| self.rule(rule, group, &label)).collect();
            let list = if rules.is_empty() { "[]".to_owned() } else { format!("[\n{rules}  ]") };
            self.resource("security_group", &label, &[("rules", list)]);
            self.addresses.insert(group.id.clone(), format!("rempart_security_group.{label}"));
        }
    }

    fn rule(&self, rule: &Rule, group: &SecurityGroup, label: &str) -> String {
        let mut parts = vec![format!("direction = \"{}\"", if rule.incoming { "ingress" } else { "egress" })];
        let has = |any: &str| rule.blocks.iter().any(|block| block == any);
        let is_ipv4 = rule.groups.is_empty() && !rule.blocks.iter().any(|block| block.contains(':'));
        // A rule without peers and version matches all addresses of both families.
        let version = rule.version.or((has(ANY_IPV4) && is_ipv4).then_some("IPv4"));
        let is_for_anybody = match version {
            Some("IPv4") => has(ANY_IPV4),
            Some(_) => has(ANY_IPV6),
            None => has(ANY_IPV4) && has(ANY_IPV6),
        };
        parts.extend(version.map(|version| format!("version = \"{version}\"")));
        parts.extend(rule.protocol.map(|protocol| format!("protocol = \"{protocol}\"")));
        parts.extend(
            rule.ports.map(|(first, last)| format!("ports = {{ from = {}, to = {last} }}", first.max(1))),
        );
        parts.extend(rule.icmp.map(|(kind, code)| format!("icmp = {{ type = {kind}, code = {code} }}")));
        let description = parts.join(", ");
        let left_out = |why: &str| format!("    # Left out, because {why}: {description}\n");
        if let Some(why) =
            rule.left_out.or(rule.ports.filter(|(_, last)| *last == 0).map(|_| "0 is not a valid port"))
        {
            return left_out(why);
        }
        if is_for_anybody {
            return format!("    {{ {description} }},\n");
        }
        let [mut peers, mut untranslated] =
            [&rule.blocks, &rule.others].map(|all| all.iter().map(|one| quoted(one)).collect::<Vec<_>>());
        for id in &rule.groups {
            // A group cannot use its own id, which does not exist yet.
            let own = (*id == group.id).then(|| quoted(&format!("security-groups/{label}")));
            match own.or_else(|| self.id(id)) {
                Some(peer) => peers.push(peer),
                None => untranslated.push(quoted(id)),
            }
        }
        let mut text = String::new();
        if !untranslated.is_empty() {
            text = left_out(&format!("the peers {} must be specified manually", untranslated.join(", ")));
        } else if peers.is_empty() {
            text = left_out("its peers must be specified manually");
        }
        if !peers.is_empty() {
            let _ = writeln!(text, "    {{ {description}, source_ref = [{}] }},", peers.join(", "));
        }
        text
    }

    fn instance(&mut self, instance: &Instance) {
        let label = self.label("instance", &instance.name, &instance.id);
        let subnet = self.id(&instance.subnet).or_else(|| self.id("")).unwrap_or_default();
        let groups: Vec<String> = instance.groups.iter().filter_map(|group| self.id(group)).collect();
        let mut card = vec![("subnet_ref", subnet)];
        let references = format!("[{}]", groups.join(", "));
        if !groups.is_empty() && instance.has_subnet_filter {
            let _ = write!(
                self.text,
                "\n# Left out, because a filter on the subnet allowed less than these groups: security_group_refs = {references}"
            );
        } else if !groups.is_empty() {
            card.push(("security_group_refs", references));
        }
        if instance.public {
            self.resource("public_ip", &label, &[("version", quoted("IPv4"))]);
            card.push(("public_ip_refs", format!("[rempart_public_ip.{label}.id]")));
        }
        self.resource("nic", &label, &card);
        let boot = self.label("block_storage", &format!("{label}-boot"), "");
        self.resource(
            "block_storage",
            &boot,
            &[
                ("size_gb", instance.gigabytes.to_string()),
                ("sku_ref", quoted("skus/le500")),
                (
                    "source_image_ref",
                    format!("data.rempart_image.moved[var.images[{}]].id", quoted(&instance.image)),
                ),
            ],
        );
        let volumes = instance.volumes.iter().filter_map(|volume| self.id(volume));
        let volumes: Vec<String> = volumes.map(|id| format!("{{ device_ref = {id} }}")).collect();
        let mut attributes = vec![
            ("sku_ref", format!("\"skus/${{var.sizes[{}]}}\"", quoted(&instance.size))),
            ("zone", "var.zone".to_owned()),
            ("boot_volume", format!("{{ device_ref = rempart_block_storage.{boot}.id }}")),
            ("primary_nic_ref", format!("rempart_nic.{label}.id")),
            ("ssh_keys", "var.ssh_keys".to_owned()),
        ];
        if !volumes.is_empty() {
            attributes.push(("data_volumes", format!("[{}]", volumes.join(", "))));
        }
        if let Some(missing) = instance.missing {
            let _ = write!(
                self.text,
                "\n# Not equivalent: the original instance {}, which Rempart does not offer.",
                missing.text().en
            );
        }
        self.resource("instance", &label, &attributes);
    }
}

/// Sorts groups topologically, otherwise keeping their order. A cycle is broken at the first group that is left.
fn dependency_order(groups: &[SecurityGroup]) -> Vec<&SecurityGroup> {
    let ids: BTreeSet<&str> = groups.iter().map(|group| group.id.as_str()).collect();
    let mut awaited: Vec<BTreeSet<&str>> = Vec::new();
    for group in groups {
        let referenced = group.rules.iter().flat_map(|rule| &rule.groups).map(String::as_str);
        awaited.push(referenced.filter(|id| *id != group.id && ids.contains(id)).collect());
    }
    let mut dependents =
        index(awaited.iter().enumerate().flat_map(|(at, ids)| ids.iter().map(move |id| (*id, at))));
    let mut left: BTreeSet<usize> = (0..groups.len()).collect();
    let mut ready: BTreeSet<usize> = left.iter().copied().filter(|at| awaited[*at].is_empty()).collect();
    let mut order = Vec::new();
    while let Some(next) = ready.pop_first().or_else(|| left.first().copied()) {
        left.remove(&next);
        order.push(&groups[next]);
        let id = groups[next].id.as_str();
        for dependent in dependents.remove(id).unwrap_or_default() {
            awaited[dependent].remove(id);
            if awaited[dependent].is_empty() && left.contains(&dependent) {
                ready.insert(dependent);
            }
        }
    }
    order
}

/// Quotes text as an HCL string, escaping template sequences.
fn quoted(text: &str) -> String {
    let mut quoted = String::from("\"");
    for letter in text.chars() {
        match letter {
            '"' => quoted.push_str("\\\""),
            '\\' => quoted.push_str("\\\\"),
            // "${" and "%{" begin templates, and are escaped by doubling the sign.
            '{' if quoted.ends_with(['$', '%']) => {
                let sign = quoted.pop().unwrap_or('$');
                quoted.extend([sign, sign, '{']);
            }
            letter if letter.is_control() => quoted.push(' '),
            letter => quoted.push(letter),
        }
    }
    quoted + "\""
}
