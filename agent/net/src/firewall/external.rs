//! The rules between a network and the external network, on both sides of the veth pair to the edge.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::balancing::{check_sources, proxy_addresses};
use crate::firewall::{connection_limits, family};
use crate::host::ProviderConfig;
use crate::host::policy::HostPolicy;
use crate::kernel::marks::TO_ROUTER;
use crate::kernel::ruleset::Ruleset;
use crate::network::connection::SMTP_PORT;
use crate::network::reserved::{HOST, HOST_V6, RESOLVERS, transit};
use crate::network::{Network, Subnet};

/// Blocks of transit addresses, the source NAT addresses of guests without a public address.
pub(crate) const TRANSIT: [&str; 2] = ["240.0.0.0/4", "fd72:656d:7061:7274::/64"];

/// The sets of the addresses of hosts and controllers, each with its nftables family.
pub(crate) const SERVERS: [(&str, &str); 2] = [("ip", "@servers4"), ("ip6", "@servers6")];

/// Destinations blocked for egress: private, shared, link-local and multicast addresses. This covers metadata services.
const BLOCKED_RANGES: [(&str, &str); 2] = [
    (
        "ip",
        "0.0.0.0/8, 10.0.0.0/8, 100.64.0.0/10, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, 224.0.0.0/3",
    ),
    ("ip6", "::/127, fc00::/7, fe80::/10, ff00::/8"),
];

/// Adds the rules for the network's side: NAT, and the filters for external egress and ingress.
pub(super) fn add(rules: &mut Ruleset, network: &Network) {
    let pairs = || network.public_addresses();
    for (number, family, v4) in [(4, "ip", true), (6, "ip6", false)] {
        let of_version = || pairs().filter(|pair| pair.public.is_ipv4() == v4);
        let into = of_version().filter(|pair| network.is_open(pair.private));
        let kind = if v4 { "type ipv4_addr : ipv4_addr;" } else { "type ipv6_addr : ipv6_addr;" };
        rules.map(
            &format!("in{number}"),
            kind,
            into.map(|pair| (pair.public.to_string(), pair.private.to_string())),
        );
        let out = of_version().map(|pair| (pair.private.to_string(), pair.public.to_string()));
        rules.map(&format!("out{number}"), kind, out);
        let to = if v4 { transit(network.vni)[0] } else { transit(network.vni)[1] };
        let arrive = format!("iifname \"wan\" dnat {family} to {family} daddr map @in{number}");
        rules.chain(
            &format!("arrive{number}"),
            "type nat hook prerouting priority -100; policy accept;",
            [arrive],
        );
        let leave = [
            format!("oifname \"wan\" snat {family} to {family} saddr map @out{number}"),
            format!("oifname \"wan\" {} snat {family} to {to}", family_match(v4)),
        ];
        rules.chain(
            &format!("leave{number}"),
            "type nat hook postrouting priority 100; policy accept;",
            leave,
        );
    }
    let mut may_leave =
        RESOLVERS.map(|resolver| format!("{} daddr {resolver} return", family(resolver))).to_vec();
    may_leave.extend(network.blocks_smtp.then(|| format!("tcp dport {SMTP_PORT} reject with tcp reset")));
    // A NAT gateway needs no internet gateway.
    may_leave.push(format!("ct mark & {TO_ROUTER} != 0 return"));
    may_leave.extend(network.subnets.iter().flat_map(egress_rules));
    may_leave.push("reject with icmpx admin-prohibited".to_owned());
    rules.chain("may_leave", "", may_leave);
    // Security groups identify members by address, so drop external packets with a source address inside the network.
    let own = |block: &IpNet| format!("{} saddr {} drop", family(block.addr()), block.trunc());
    // Health checks bypass the groups, and a front could pass a packet with their source address into the tunnel.
    let hosts = check_sources::BLOCKS
        .into_iter()
        .chain(proxy_addresses::BLOCKS)
        .chain([IpAddr::V4(HOST), IpAddr::V6(HOST_V6)].map(IpNet::from));
    rules.chain("may_enter", "", network.blocks.iter().copied().chain(hosts).map(|block| own(&block)));
    let world = [
        // Unless the connection uses a NAT gateway, the guest has just migrated. Its new host would take the translated packet for
        // another connection, and reset both.
        &format!("iifname \"wan\" oifname \"vx\" ct mark & {TO_ROUTER} == 0 drop"),
        "ct state established,related accept",
        "iifname \"wan\" jump may_enter",
        "iifname \"wan\" ct status dnat accept",
        "iifname \"wan\" drop",
        "oifname \"wan\" jump may_leave",
    ];
    rules.chain("world", "type filter hook forward priority -5; policy accept;", world.map(str::to_owned));
}

fn family_match(v4: bool) -> &'static str {
    if v4 { "meta nfproto ipv4" } else { "meta nfproto ipv6" }
}

/// Returns a rule that allows egress for each pair of a subnet's block and a destination of its routes.
fn egress_rules(subnet: &Subnet) -> Vec<String> {
    let pairs = subnet
        .blocks
        .iter()
        .flat_map(|block| subnet.routes.iter().map(move |route| (block, &route.destination)));
    let same = pairs.filter(|(block, destination)| block.addr().is_ipv4() == destination.addr().is_ipv4());
    same.map(|(block, destination)| {
        let family = if block.addr().is_ipv4() { "ip" } else { "ip6" };
        let to = if destination.prefix_len() == 0 {
            String::new()
        } else {
            format!(" {family} daddr {destination}")
        };
        format!("{family} saddr {block}{to} return")
    })
    .collect()
}

/// Builds the edge's ruleset: guests reach only public addresses, and the edge itself accepts no connections.
pub(crate) fn edge(outside: &ProviderConfig, policy: &HostPolicy) -> Ruleset {
    let mut rules = Ruleset::default();
    let provider = &outside.interface;
    // NAT skips packets that conntrack finds invalid, such as a late FIN, and they would leave with their private source address.
    // Only a network's public and transit addresses are routed to its device.
    let untranslated = format!("iifname != \"{provider}\" fib saddr . iif oif missing drop");
    let mut forward = vec![untranslated, "ct state established,related accept".to_owned()];
    restrict(&mut rules, &outside.resolvers, &outside.closed, policy);
    // Only transit and public addresses have a route to a network. An address pool may be private, or inside a closed block.
    forward.extend(["ip", "ip6"].into_iter().zip(TRANSIT).map(|(family, transit)| {
        format!("iifname \"{provider}\" oifname != \"{provider}\" {family} daddr != {transit} accept")
    }));
    // Do not send misrouted packets back to the external network, or on to a transit address.
    forward.push(format!("iifname \"{provider}\" drop"));
    forward.extend(
        closed_blocks(&outside.closed)
            .iter()
            .map(|(family, blocks)| format!("{family} daddr {blocks} goto restricted")),
    );
    rules.chain("forward", "type filter hook forward priority 0; policy accept;", forward);
    let input = [
        "ct state established,related accept",
        "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert, nd-router-advert } accept",
    ];
    rules.chain("input", "type filter hook input priority 0; policy drop;", input.map(str::to_owned));
    let resolve = to_resolvers(&outside.resolvers);
    rules.chain("resolve", "type nat hook prerouting priority -100; policy accept;", resolve);
    let masquerade = ["ip", "ip6"].into_iter().zip(TRANSIT);
    let masquerade =
        masquerade.map(|(family, block)| format!("oifname \"{provider}\" {family} saddr {block} masquerade"));
    // A connection to a public address on this host never reaches the provider interface, and needs the same source.
    let hairpin = outside.addresses.iter().map(IpNet::addr).map(|own| {
        format!(
            "iifname != \"{provider}\" {0} saddr {1} snat {0} to {own}",
            family(own),
            TRANSIT[usize::from(own.is_ipv6())]
        )
    });
    rules.chain("leave", "type nat hook postrouting priority 100; policy accept;", masquerade.chain(hairpin));
    // Also drop packets that the edge's own NAT left untranslated.
    let untranslated = ["ip", "ip6"].into_iter().zip(TRANSIT);
    let untranslated =
        untranslated.map(|(family, block)| format!("oifname \"{provider}\" {family} saddr {block} drop"));
    rules.chain("untranslated", "type filter hook postrouting priority 110; policy accept;", untranslated);
    skip_tracking(&mut rules, outside);
    connection_limits::limit_networks(&mut rules, provider);
    rules
}

/// Returns the blocks that guests may not connect to, as pairs of an nftables family and a value.
pub(crate) fn closed_blocks(configured: &[IpNet]) -> Vec<(&'static str, String)> {
    let fixed = BLOCKED_RANGES.map(|(family, blocks)| (family, format!("{{ {blocks} }}")));
    let servers = SERVERS.map(|(family, set)| (family, set.to_owned()));
    let configured = configured.iter().map(|block| (family(block.addr()), block.trunc().to_string()));
    fixed.into_iter().chain(servers).chain(configured).collect()
}

/// Adds the sets [`SERVERS`], and the chain `restricted` for a guest's packets to closed addresses. It admits only replies, queries
/// to the resolvers, and calls to the API unless the operator has closed its address explicitly.
pub(crate) fn restrict(rules: &mut Ruleset, resolvers: &[IpAddr], closed: &[IpNet], policy: &HostPolicy) {
    for ((own, set), kind) in SERVERS.into_iter().zip(["type ipv4_addr;", "type ipv6_addr;"]) {
        let servers = policy.servers.iter().filter(|server| family(**server) == own);
        rules.set(&set[1..], kind, servers.map(IpAddr::to_string));
    }
    let mut lines = vec![
        "ct direction reply accept".to_owned(),
        "ct state related accept".to_owned(),
        "ct state invalid drop".to_owned(),
    ];
    lines.extend(resolvers.iter().map(|resolver| {
        format!(
            "{} daddr {resolver} ct status dnat meta l4proto {{ tcp, udp }} th dport 53 accept",
            family(*resolver)
        )
    }));
    let api = policy.api.iter().filter(|api| !closed.iter().any(|block| block.contains(&api.ip())));
    lines.extend(
        api.map(|api| format!("{} daddr {} tcp dport {} accept", family(api.ip()), api.ip(), api.port())),
    );
    lines.push("drop".to_owned());
    rules.chain("restricted", "", lines);
}

/// Returns the rules that send queries for the advertised DNS servers to the first resolver of the same IP version.
pub(crate) fn to_resolvers(resolvers: &[IpAddr]) -> impl Iterator<Item = String> {
    RESOLVERS.into_iter().filter_map(|advertised| {
        let own = resolvers.iter().find(|own| own.is_ipv4() == advertised.is_ipv4())?;
        let family = family(advertised);
        Some(format!(
            "{family} daddr {advertised} meta l4proto {{ tcp, udp }} th dport 53 dnat {family} to {own}"
        ))
    })
}

/// Keeps connections between public addresses and the Internet out of the edge's conntrack table, which all tenants share.
///
/// The edge only routes them; their network filters and translates them. It needs state for its own NAT (transit addresses and
/// resolvers) and to let replies into closed blocks.
fn skip_tracking(rules: &mut Ruleset, outside: &ProviderConfig) {
    let provider = &outside.interface;
    let (inbound, outbound) = (format!("iifname \"{provider}\""), format!("iifname != \"{provider}\""));
    let resolvers = outside.resolvers.iter().map(|resolver| (family(*resolver), resolver.to_string()));
    let mut lines = Vec::new();
    for (family, peers) in closed_blocks(&outside.closed).into_iter().chain(resolvers) {
        lines.push(format!("{inbound} {family} saddr {peers} accept"));
        lines.push(format!("{outbound} {family} daddr {peers} accept"));
    }
    // Replies to masqueraded connections arrive for the edge's own address, also from a public address on this host.
    lines.push(format!("{inbound} fib daddr type != local notrack"));
    let own = outside.addresses.iter().map(IpNet::addr);
    lines.extend(own.map(|own| format!("{} daddr {own} accept", family(own))));
    lines.extend(["ip", "ip6"].into_iter().zip(TRANSIT).map(|(family, transit)| {
        format!("{outbound} {family} saddr != {transit} fib daddr oifname \"{provider}\" notrack")
    }));
    rules.chain("tracking", "type filter hook prerouting priority -300; policy accept;", lines);
}
