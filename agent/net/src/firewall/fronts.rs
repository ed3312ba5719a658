//! The rules for the fronts of load balancers: those inside a front, and those by which a network reaches its fronts.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::any_of;
use super::balancers::{FAMILIES, Family, texts};
use crate::balancing::in_service::members_in_service;
use crate::balancing::return_paths::ReturnPaths;
use crate::balancing::slots;
use crate::kernel::marks::{KINDS, REVOKED_MARK};
use crate::kernel::ruleset::Ruleset;
use crate::network::health::HealthResults;
use crate::network::mac::Mac;
use crate::network::reserved::FRONT_PREFIX;
use crate::network::{Balancer, Frontend, Network};

/// Builds the ruleset inside the front of `balancer`. The network has applied the balancer's security groups.
pub(crate) fn rules(balancer: &Balancer, health: &HealthResults) -> Ruleset {
    let (mut rules, mut balance) = (Ruleset::default(), Vec::new());
    for family @ Family { name, number, .. } in &FAMILIES {
        // The tables are large, so frontends with the same members share one.
        let mut maps: BTreeMap<(Vec<IpAddr>, u64), String> = BTreeMap::new();
        for (position, frontend @ Frontend { protocols, port, backend, .. }) in
            balancer.frontends.iter().enumerate()
        {
            let members = family.select(&members_in_service(backend, health));
            if members.is_empty() || frontend.is_proxied() {
                continue;
            }
            let size = slots::size(family.select(&backend.members).len());
            let map = maps.entry((members, size)).or_insert_with(|| format!("slots{number}_{position}"));
            let slot = format!("jhash {name} saddr . th sport mod {size} seed 0x1 map @{map}");
            let destination =
                format!("fib daddr type local meta l4proto {} th dport {port}", any_of(&texts(protocols)));
            balance.push(format!("{destination} dnat {name} to {slot} : {}", backend.target_port));
        }
        for ((members, size), map) in maps {
            let slots = slots::assign(&members, size)
                .enumerate()
                .map(|(slot, member)| (slot.to_string(), member.to_string()));
            rules.map(&map, &format!("typeof numgen inc mod 2 : {name} daddr;"), slots);
        }
    }
    rules.chain("balance", "type nat hook prerouting priority -100; policy accept;", balance);
    rules.chain(
        "forward",
        "type filter hook forward priority 0; policy drop;",
        ["ct status dnat accept".to_owned()],
    );
    // A stray packet of a balanced connection is not translated, and must not provoke a reset. Other packets are refused without
    // leaving a conntrack entry, which would keep a UDP flow from being translated once a member is back.
    let refuse =
        ["ct state invalid drop", "meta l4proto tcp reject with tcp reset", "meta l4proto udp reject"];
    let ports: Vec<String> = balancer.proxied_frontends().map(|frontend| frontend.port.to_string()).collect();
    let to_proxy = balancer
        .has_proxy()
        .then(|| ["ct state established accept".to_owned(), format!("tcp dport {} accept", any_of(&ports))]);
    rules.chain(
        "input",
        "type filter hook input priority 0; policy accept;",
        to_proxy.into_iter().flatten().chain(refuse.map(str::to_owned)),
    );
    rules
}

/// Returns the rule that exempts packets from this host's fronts from a chain. They carry the addresses of clients and members.
pub(super) fn exemption(network: &Network) -> Option<String> {
    network.local_fronts().next().map(|_| format!("iifname \"{FRONT_PREFIX}*\" accept"))
}

/// Returns the rules for the chain `from`, which pass external connections to this host's fronts, and on to the members.
pub(super) fn forwarding(network: &Network) -> Vec<String> {
    let to_front = format!("iifname \"wan\" oifname \"{FRONT_PREFIX}*\" accept");
    // A proxy has no reason to connect to the external network.
    let outwards = format!("iifname \"{FRONT_PREFIX}*\" oifname \"wan\" drop");
    exemption(network).map_or_else(Vec::new, |from_front| vec![to_front, outwards, from_front])
}

/// Adds the chains that record a connection's return path, and route its replies by it. `host` is this host's tunnel address.
pub(super) fn add_return_paths(rules: &mut Ruleset, network: &Network, host: IpAddr) {
    let paths = ReturnPaths::of(network, host);
    if paths.hosts.is_empty() && paths.fronts.is_empty() {
        return;
    }
    let record = |mark: &u32| format!("ct mark set ct mark & {REVOKED_MARK} | {mark} accept");
    // A connection may still have the mark of a front that is gone.
    let current = any_of(&texts(&Vec::from_iter(paths.hosts.keys().chain(paths.fronts.keys()))));
    let mut steer = vec![
        format!(
            "ct direction reply ct mark & {path} == {current} meta mark set ct mark & {path} accept",
            path = !REVOKED_MARK
        ),
        "ct direction reply accept".to_owned(),
    ];
    if !network.routers.is_empty() {
        // Packets that an instance forwards from the host of a front get that front's mark. It must not outlast a change of route.
        steer.push(format!("iifname \"nic*\" ct mark & {KINDS} != 0 {}", record(&0)));
    }
    steer.extend(paths.fronts.iter().map(|(mark, device)| format!("iifname \"{device}\" {}", record(mark))));
    // A host with a front also sends the packets of its own guests, whose replies need no mark. Its proxies send from a virtual address.
    steer.extend(network.blocks.iter().map(|block| {
        let Family { name, number, .. } = &FAMILIES[usize::from(block.addr().is_ipv6())];
        format!("{name} saddr {} {name} saddr != @vips{number} accept", block.trunc())
    }));
    let from_host = |(mark, host): (&u32, &IpAddr)| {
        format!("iifname \"vx\" ether saddr {} {}", Mac::of_host(*host), record(mark))
    };
    // The replies of a router follow its own routes.
    steer.extend(
        (!network.routers.is_empty()).then(|| format!("ether daddr != {} accept", Mac::of_host(host))),
    );
    steer.extend(paths.hosts.iter().map(from_host));
    rules.chain("return_paths", "type filter hook prerouting priority -150; policy accept;", steer);
    // The tunnel would hand the mark to the host's own routing rules.
    rules.chain(
        "routed",
        "type filter hook forward priority -20; policy accept;",
        ["meta mark set 0".to_owned()],
    );
}
