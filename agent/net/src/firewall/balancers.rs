//! The rules of a network's load balancers.
//!
//! The first packet of a connection passes the client's egress rules and the balancer's groups while it still has the virtual
//! address, and is then translated to a member. These chains are of type `nat`, so later packets do not visit them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;

use super::{any_of, chain_of};
use crate::balancing::in_service::members_in_service;
use crate::balancing::{check_sources, proxy_addresses};
use crate::kernel::marks::CHECK_MARK;
use crate::kernel::ruleset::Ruleset;
use crate::network::health::HealthResults;
use crate::network::{Balancer, Direction, Frontend, IpVersion, LocalNic, Network};

/// Name prefixes of the sets that count the connections of each virtual address: all that were admitted, and those that no member
/// took. The IP version follows.
pub(crate) const COUNTERS: [&str; 2] = ["opened", "refused"];

/// The spelling of an IP version in nftables.
pub(super) struct Family {
    version: IpVersion,
    pub(super) number: u8,
    pub(super) name: &'static str,
    address_type: &'static str,
}

pub(super) const FAMILIES: [Family; 2] = [
    Family { version: IpVersion::V4, number: 4, name: "ip", address_type: "ipv4_addr" },
    Family { version: IpVersion::V6, number: 6, name: "ip6", address_type: "ipv6_addr" },
];

impl Family {
    pub(super) fn select<'a>(&self, addresses: impl IntoIterator<Item = &'a IpAddr>) -> Vec<IpAddr> {
        addresses.into_iter().filter(|address| IpVersion::of(**address) == self.version).copied().collect()
    }
}

/// Returns the rules for the chain `from`, which precede a NIC's egress rules.
pub(super) fn forwarding(network: &Network) -> Vec<String> {
    let rules = |(Family { name, number, .. }, proxies): (&Family, IpNet)| {
        [
            // The packet was not translated, because its port has no frontend or no member in service. A stray packet of an
            // existing connection must not provoke a reset.
            format!("ct state invalid {name} daddr @vips{number} drop"),
            format!("{name} daddr @refused{number} goto refuse"),
            // A proxy on another host connects to a member.
            format!("iifname \"vx\" {name} saddr @vips{number} tcp flags & (syn | ack) == syn accept"),
            // The former host of a migrating client has translated this reply, which is now the task of this host.
            format!("iifname \"vx\" {name} saddr @vips{number} drop"),
            // The client's egress rules have judged the connection by its virtual address.
            format!("ct status dnat ct original {name} daddr @vips{number} accept"),
            // Guests reach a proxy only through its balancer's address.
            format!("iifname \"nic*\" {name} daddr {proxies} drop"),
        ]
    };
    FAMILIES
        .iter()
        .zip(proxy_addresses::BLOCKS)
        .filter(|_| !network.balancers.is_empty())
        .flat_map(rules)
        .collect()
}

/// Returns the rules for the chain `to`, which let the health checks of other hosts bypass a member's ingress rules.
pub(super) fn check_admission(network: &Network) -> Vec<String> {
    let rule = |(family, block): (&Family, _)| format!("iifname \"vx\" {} saddr {block} accept", family.name);
    FAMILIES.iter().zip(check_sources::BLOCKS).filter(|_| network.has_health_checks()).map(rule).collect()
}

/// Returns the entries of the map `in` that lead from the devices of this host's fronts to their balancers' groups.
pub(super) fn front_ingress(network: &Network) -> impl Iterator<Item = (String, String)> {
    network.local_fronts().map(|(balancer, _)| {
        (format!("\"{}\"", balancer.front_device()), format!("jump {}_in", prefix(balancer)))
    })
}

/// Adds the sets and chains of all balancers. `host` is this host's tunnel address.
pub(super) fn add(rules: &mut Ruleset, network: &Network, health: &HealthResults, host: IpAddr) {
    if network.balancers.is_empty() {
        return;
    }
    let (mut egress, mut admit, mut balance, mut sources) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let balancers = network.balancers_for_guests();
    for family @ Family { name, number, address_type, .. } in &FAMILIES {
        let addresses = family.select(network.balancers.iter().flat_map(|balancer| &balancer.addresses));
        rules.set(&format!("vips{number}"), &format!("type {address_type};"), texts(&addresses));
        for counter in COUNTERS {
            rules.set(
                &format!("{counter}{number}"),
                &format!("type {address_type}; counter;"),
                texts(&addresses),
            );
        }
        egress.push(format!("{name} daddr @vips{number} iifname vmap @out"));
        admit.push(format!("iifname \"nic*\" {name} daddr @vips{number} goto admit{number}"));
        balance.push(format!("iifname \"nic*\" {name} daddr @opened{number} goto balance{number}"));
        add_dispatch(rules, &balancers, health, family);
        sources.push(add_hairpin(rules, network, family));
    }
    if network.has_health_checks() {
        sources.extend(add_check_translation(rules, network, host));
    }
    for balancer in &network.balancers {
        let groups =
            balancer.groups.iter().map(|group| format!("jump {}", chain_of(*group, Direction::Ingress)));
        let otherwise = if balancer.groups.is_empty() { "accept" } else { "drop" };
        rules.chain(&format!("{}_in", prefix(balancer)), "", groups.chain([otherwise.to_owned()]));
    }
    // An `accept` in a security group ends its base chain, so each of the three steps needs its own.
    let hook =
        |hook: &str, priority: i16| format!("type nat hook {hook} priority {priority}; policy accept;");
    rules.chain("balancer_egress", &hook("prerouting", -130), egress);
    rules.chain("balancer_ingress", &hook("prerouting", -120), admit);
    rules.chain("balancer_members", &hook("prerouting", -110), balance);
    rules.chain("balancer_sources", &hook("postrouting", 90), sources);
    rules.chain("refuse", "", ["meta l4proto tcp reject with tcp reset", "reject"].map(str::to_owned));
}

/// Adds the chains that lead from a virtual address to the groups and the frontends of its balancer.
fn add_dispatch(rules: &mut Ruleset, balancers: &[Balancer], health: &HealthResults, family: &Family) {
    let (mut admit, mut balance) = (Vec::new(), Vec::new());
    for balancer in balancers {
        let addresses = family.select(&balancer.addresses);
        if addresses.is_empty() {
            continue;
        }
        let chain = format!("{}_{}", prefix(balancer), family.number);
        let frontends: Vec<String> = balancer
            .frontends
            .iter()
            .filter_map(|frontend| add_frontend(rules, &chain, frontend, health, family))
            .collect();
        rules.chain(&chain, "", frontends);
        let destination = format!("{} daddr {}", family.name, any_of(&texts(&addresses)));
        admit.push(format!("{destination} goto {}_in", prefix(balancer)));
        balance.push(format!("{destination} goto {chain}"));
    }
    rules.chain(&format!("admit{}", family.number), "", admit);
    rules.chain(&format!("balance{}", family.number), "", balance);
}

/// Adds the members of a frontend, and returns the rule that picks them in turn. Returns `None` if no member is in service.
fn add_frontend(
    rules: &mut Ruleset,
    chain: &str,
    frontend: &Frontend,
    health: &HealthResults,
    family: &Family,
) -> Option<String> {
    let Frontend { protocols, port, backend, .. } = frontend;
    let members =
        Some(family.select(&members_in_service(backend, health))).filter(|members| !members.is_empty())?;
    let (name, map) = (family.name, format!("{chain}_{}_{port}", protocols.first()?));
    let numbered =
        members.iter().enumerate().map(|(number, member)| (number.to_string(), member.to_string()));
    rules.map(&map, &format!("typeof numgen inc mod 2 : {name} daddr;"), numbered);
    let next = format!("numgen inc mod {} map @{map}", members.len());
    let protocols = any_of(&texts(protocols));
    Some(format!("meta l4proto {protocols} th dport {port} dnat {name} to {next} : {}", backend.target_port))
}

/// Returns the rule that hides a member's own address when it is balanced to itself. The guest would otherwise answer itself
/// directly, from an address that it has not connected to.
fn add_hairpin(rules: &mut Ruleset, network: &Network, family: &Family) -> String {
    let Family { name, number, address_type, .. } = family;
    let members = local_members(network, family);
    let mut guests: BTreeMap<&str, Vec<IpAddr>> = BTreeMap::new();
    for LocalNic { hostname, addresses, .. } in &network.nics {
        guests.entry(hostname).or_default().extend(family.select(addresses));
    }
    let pairs = guests.values().flat_map(|own| {
        let own_members = own.iter().filter(|address| members.contains_key(address));
        own_members.flat_map(move |member| own.iter().map(move |source| format!("{source} . {member}")))
    });
    rules.set(&format!("hairpin{number}"), &format!("type {address_type} . {address_type};"), pairs);
    format!(
        "ct status dnat {name} saddr . {name} daddr @hairpin{number} snat {name} to ct original {name} daddr"
    )
}

/// Returns the rules that give health checks their source: this host's own in the tunnel, and the balancer's towards the guest.
fn add_check_translation(rules: &mut Ruleset, network: &Network, host: IpAddr) -> Vec<String> {
    let own = check_sources::by_host(network, host).remove(&host).into_iter().flatten();
    let mut lines = Vec::new();
    for ((family, block), own) in FAMILIES.iter().zip(check_sources::BLOCKS).zip(own) {
        let Family { name, number, address_type, .. } = family;
        let members = local_members(network, family).into_iter();
        let members = members.map(|(member, balancer)| (member.to_string(), balancer.to_string()));
        rules.map(&format!("checked{number}"), &format!("type {address_type} : {address_type};"), members);
        let as_balancer = format!("snat {name} to {name} daddr map @checked{number}");
        lines.extend([
            format!("meta mark {CHECK_MARK} oifname \"vx\" snat {name} to {own}"),
            format!("meta mark {CHECK_MARK} {as_balancer}"),
            format!("iifname \"vx\" {name} saddr {block} {as_balancer}"),
        ]);
    }
    lines
}

/// Returns the members whose guests are on this host, in service or not, each with the address of its oldest balancer. A guest's
/// own firewall may admit only that address, so a further balancer must not change it.
fn local_members(network: &Network, family: &Family) -> BTreeMap<IpAddr, IpAddr> {
    let (mut all, mut balancers) = (BTreeMap::new(), Vec::from_iter(&network.balancers));
    // Uids begin with their time of creation, and a later entry replaces an earlier one.
    balancers.sort_by_key(|balancer| std::cmp::Reverse(balancer.uid));
    for balancer in balancers {
        let Some(address) = family.select(&balancer.addresses).first().copied() else { continue };
        let members =
            balancer.frontends.iter().flat_map(Frontend::backends).flat_map(|backend| &backend.members);
        all.extend(members.map(|member| (*member, address)));
    }
    let local = family.select(network.nics.iter().flat_map(|nic| &nic.addresses));
    local.into_iter().filter_map(|member| Some((member, *all.get(&member)?))).collect()
}

fn prefix(balancer: &Balancer) -> String {
    format!("b{}", balancer.uid.simple())
}

pub(super) fn texts(values: &[impl ToString]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}
