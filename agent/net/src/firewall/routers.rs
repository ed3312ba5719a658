//! The rules that lead packets to routers, let instances forward them, and translate the connections of NAT gateways.
//!
//! A network without routers and custom routes has none of these rules.

use std::net::IpAddr;

use ipnet::IpNet;

use super::balancers::{FAMILIES, Family, texts};
use super::{OWN_SOURCES, any_of, chain_of, family, suffix};
use crate::balancing::proxy_addresses;
use crate::kernel::marks::{REVOKED_MARK, TO_ROUTER};
use crate::kernel::ruleset::Ruleset;
use crate::network::mac::Mac;
use crate::network::{Direction, LocalNic, NatGateway, Network, Router};
use crate::routers::{RESERVED, RouteTables, RouteTarget};

/// The table of [`tunnel_gate`].
pub(crate) const GATE_TABLE: &str = "netdev rempart";

/// The sets that count the connections, the sent packets and the received packets of each NAT gateway, by its mark.
pub(crate) const COUNTERS: [&str; 3] = ["nat_opened", "nat_sent", "nat_received"];

/// The mark of the packets whose route has no router.
const UNREACHABLE_MARK: u32 = 0b1_0000 | TO_ROUTER;

/// Builds the rule that makes the kernel route the tunnel's frames for a router's MAC address, which it would otherwise discard.
pub(crate) fn tunnel_gate() -> Ruleset {
    let mut rules = Ruleset::in_table(GATE_TABLE);
    rules.chain(
        "routers",
        "type filter hook ingress device \"vx\" priority 0; policy accept;",
        ["meta pkttype set host".to_owned()],
    );
    rules
}

/// Returns the rules for the chain `guest`, which let a router send from the addresses that are routed to it.
pub(super) fn source_exceptions(network: &Network) -> impl Iterator<Item = String> {
    local_instances(network).map(|(router, nic)| {
        format!("iifname \"{}\" ether saddr {} jump {}_sources", nic.tap(), nic.mac, prefix(router))
    })
}

/// Adds the sets and chains of all routers. `host` is this host's tunnel address.
pub(super) fn add(rules: &mut Ruleset, network: &Network, host: IpAddr) {
    if network.routers.is_empty() && network.custom_routes().next().is_none() {
        return;
    }
    let (tables, marked) = (RouteTables::of(network), network.marked_routers());
    for (router, mark) in &marked {
        // `return` goes on with the less specific routes.
        let guards = match (network.nic_of(router), &router.nat) {
            (Some(nic), _) => vec![format!("iifname \"{}\" return", nic.tap())],
            (None, Some(_)) => {
                texts(&["ct state invalid drop", "ct direction reply drop", "jump own_source"])
            }
            (None, None) => Vec::new(),
        };
        rules.chain(&prefix(router), "", guards.into_iter().chain([format!("meta mark set {mark} accept")]));
    }
    for (router, _) in local_instances(network) {
        rules.chain(
            &format!("{}_sources", prefix(router)),
            "",
            sources(network, tables.destinations_of(router)),
        );
    }
    // An instance must translate what it forwards to the internet. The replies would bypass it otherwise.
    rules.chain(
        "own_source",
        "",
        texts(&OWN_SOURCES).into_iter().chain(texts(&["update @spoofed { iifname counter }", "drop"])),
    );
    add_lookup(rules, network, &tables, host);
    add_devices(rules, network, &marked);
    let gateways: Vec<_> =
        marked.iter().filter_map(|(router, mark)| Some((*router, router.local_nat()?, *mark))).collect();
    if !gateways.is_empty() {
        add_gateways(rules, &gateways);
    }
}

/// Returns the rules that accept the packets of an instance from those `destinations` that are routed to it.
fn sources(network: &Network, destinations: &[IpNet]) -> Vec<String> {
    let (internal, external): (Vec<IpNet>, Vec<IpNet>) =
        destinations.iter().partition(|block| network.encloses(**block));
    [
        matching("saddr", &RESERVED, "return"),
        matching("daddr", &RESERVED, "return"),
        matching("saddr", &internal, "accept"),
        matching("saddr", &network.blocks, "return"),
        matching("saddr", &external, "accept"),
    ]
    .concat()
}

/// Adds the chains that give each packet the mark of its router. They follow destination NAT, and so see a balancer's member.
fn add_lookup(rules: &mut Ruleset, network: &Network, tables: &RouteTables<'_>, host: IpAddr) {
    let mut lookup = vec![
        format!("iifname \"vx\" ether daddr != {} goto addressed", Mac::of_host(host)),
        // The packet has a return path to a front.
        "meta mark != 0 accept".to_owned(),
        "iifname != \"nic*\" jump relayed".to_owned(),
    ];
    lookup.extend(matching("daddr", &RESERVED, "accept"));
    for family @ Family { name, number, .. } in &FAMILIES {
        // A member that is balanced to itself needs no route.
        lookup.extend(
            (!network.balancers.is_empty())
                .then(|| format!("ct status dnat {name} saddr . {name} daddr @hairpin{number} accept")),
        );
        // Replies to a client of a public address leave where the client has entered.
        let public = family.select(network.public_addresses().map(|pair| &pair.public));
        lookup.extend((!public.is_empty()).then(|| {
            format!(
                "ct direction reply ct status dnat ct original {name} daddr {} accept",
                any_of(&texts(&public))
            )
        }));
    }
    // The sender's host has routed all other packets, except for the replies to clients behind an instance that come from a proxy, or that have
    // followed a return path to this host.
    let mut relayed = texts(&["iifname { \"wan\", \"lo\" } accept"]);
    relayed.extend(matching("daddr", &network.blocks, "accept"));
    relayed.extend(texts(&["iifname \"vx\" return", "ct direction reply return", "accept"]));
    rules.chain("relayed", "", relayed);

    let proxies = proxy_addresses::of(network);
    let (local, mut by_source) = (Vec::from_iter(local_instances(network)), Vec::new());
    for (position, (subnet, routes)) in tables.subnets.iter().enumerate() {
        let is_inside = |addresses: &[IpAddr]| {
            addresses.iter().any(|address| subnet.blocks.iter().any(|block| block.contains(address)))
        };
        let mut verdict = "accept".to_owned();
        if !subnet.custom_routes.is_empty() {
            rules.chain(&format!("routes{position}"), "", routes.iter().map(route));
            verdict = format!("goto routes{position}");
            let balancers = network.balancers.iter().filter(|balancer| is_inside(&balancer.addresses));
            let own =
                balancers.flat_map(|balancer| proxies.iter().filter(|((uid, _), _)| *uid == balancer.uid));
            let own = own.flat_map(|(_, addresses)| addresses.map(IpNet::from));
            by_source.extend(matching(
                "saddr",
                &Vec::from_iter(own.chain(subnet.blocks.iter().copied())),
                &verdict,
            ));
        }
        // A router's packets follow the routes of its own subnet, whatever their source.
        let routers = local.iter().filter(|(_, nic)| is_inside(&nic.addresses));
        lookup.extend(routers.map(|(_, nic)| format!("iifname \"{}\" {verdict}", nic.tap())));
    }
    rules.chain(
        "route_lookup",
        "type filter hook prerouting priority -90; policy accept;",
        lookup.into_iter().chain(by_source),
    );
}

fn route((destination, target): &(IpNet, RouteTarget<'_>)) -> String {
    let verdict = match target {
        RouteTarget::Direct | RouteTarget::InternetGateway => "accept".to_owned(),
        RouteTarget::Router(router) => format!("jump {}", prefix(router)),
        RouteTarget::Unreachable => format!("meta mark set {UNREACHABLE_MARK} accept"),
    };
    format!("{} daddr {} {verdict}", family(destination.addr()), destination.trunc())
}

/// Adds the chains that receive packets for this host's routers from the tunnel, and that check the device of each marked packet.
fn add_devices(rules: &mut Ruleset, network: &Network, marked: &[(&Router, u32)]) {
    let local =
        marked.iter().filter(|(router, _)| network.nic_of(router).is_some() || router.local_nat().is_some());
    let addressed = local.map(|(router, mark)| {
        format!("ether daddr {} meta mark set {mark} accept", Mac::of_router(router.uid))
    });
    rules.chain("addressed", "", addressed.chain(["drop".to_owned()]));
    let devices = marked.iter().map(|(router, mark)| format!("{mark} . \"{}\"", network.device_to(router)));
    rules.set("router_devices", "type mark . ifname;", devices);
    let mut check: Vec<String> = local_instances(network)
        .map(|(_, nic)| format!("iifname \"{}\" oifname \"wan\" jump own_source", nic.tap()))
        .collect();
    check.extend([
        format!("meta mark & {TO_ROUTER} == 0 accept"),
        format!("meta mark {UNREACHABLE_MARK} reject with icmpx host-unreachable"),
        // A marked route disappears with the tap of a stopped guest. The main table would then lead the packet past its router.
        "meta mark . oifname != @router_devices drop".to_owned(),
        "oifname \"wan\" ct state invalid drop".to_owned(),
        // From here on, the mark of the connection identifies its NAT gateway.
        format!("oifname \"wan\" ct state new ct mark & {REVOKED_MARK} == 0 ct mark set meta mark"),
        // The tunnel would hand the mark to the host's own routing rules.
        "meta mark set 0".to_owned(),
    ]);
    rules.chain("route_check", "type filter hook forward priority -25; policy accept;", check);
}

/// Adds the security groups, the translation and the counters of this host's NAT gateways, each of which comes with its mark.
fn add_gateways(rules: &mut Ruleset, gateways: &[(&Router, &NatGateway, u32)]) {
    // An `accept` in a security group ends its base chain, so each direction needs its own.
    for (direction, priority) in [(Direction::Ingress, 12), (Direction::Egress, 14)] {
        let mut dispatch = Vec::new();
        for (router, nat, mark) in gateways.iter().filter(|(_, nat, _)| !nat.groups.is_empty()) {
            let chain = format!("{}_{}", prefix(router), suffix(direction));
            let groups = nat.groups.iter().map(|group| format!("jump {}", chain_of(*group, direction)));
            rules.chain(&chain, "", groups.chain(["drop".to_owned()]));
            dispatch.push(format!("ct state new ct mark {mark} goto {chain}"));
        }
        rules.chain(
            &format!("nat_{}", suffix(direction)),
            &format!("type filter hook forward priority {priority}; policy accept;"),
            dispatch,
        );
    }
    for counter in COUNTERS {
        rules.set(counter, "type mark; counter;", gateways.iter().map(|(_, _, mark)| mark.to_string()));
    }
    let [opened, sent, received] = COUNTERS;
    let translate = gateways.iter().map(|(_, NatGateway { public_address, .. }, mark)| {
        format!("ct mark {mark} ct mark @{opened} snat {} to {public_address}", family(*public_address))
    });
    rules.chain("nat_sources", "type nat hook postrouting priority 95; policy accept;", translate);
    let count = [format!("oifname \"wan\" ct mark @{sent}"), format!("iifname \"wan\" ct mark @{received}")];
    rules.chain("nat_counters", "type filter hook forward priority 30; policy accept;", count);
}

fn local_instances(network: &Network) -> impl Iterator<Item = (&Router, &LocalNic)> {
    network.routers.iter().filter_map(|router| Some((router, network.nic_of(router)?)))
}

/// Returns a rule for each IP version in `blocks`, which matches them as the `side` of a packet.
fn matching(side: &str, blocks: &[IpNet], verdict: &str) -> Vec<String> {
    let blocks = IpNet::aggregate(&blocks.to_vec());
    let versions = blocks.chunk_by(|one, next| one.addr().is_ipv4() == next.addr().is_ipv4());
    versions
        .map(|blocks| format!("{} {side} {} {verdict}", family(blocks[0].addr()), any_of(&texts(blocks))))
        .collect()
}

fn prefix(router: &Router) -> String {
    format!("r{}", router.uid.simple())
}
