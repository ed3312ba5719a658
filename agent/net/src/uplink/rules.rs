//! The two nftables tables of the uplink, in the host's own namespace.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;

use super::forwarding::Forwarding;
use super::{DEVICE_PREFIX, FILTER_TABLE, GATE_TABLE};
use crate::firewall::external::{self, TRANSIT};
use crate::firewall::{connection_limits, family};
use crate::host::UplinkConfig;
use crate::host::policy::HostPolicy;
use crate::kernel::links::Link;
use crate::kernel::ruleset::Ruleset;
use crate::kernel::tables::NextHop;

/// The source ports of guests behind the host's address. Servers such as NFS trust a low port as proof of the host's root user.
const SOURCE_PORTS: &str = "16384-65535";

/// Builds the gates, which let a network's packets into the host if their source address is routed back to that network.
///
/// A network addresses its frames to a MAC address that the host does not have, so the kernel discards them unless a gate marks
/// them as the host's. If another program flushes the ruleset, guests are therefore cut off instead of being unfiltered.
pub(super) fn gates(devices: &BTreeMap<String, Link>, routes: &BTreeMap<IpNet, NextHop>) -> Ruleset {
    let mut rules = Ruleset::in_table(GATE_TABLE);
    for (name, link) in devices {
        let mut sources: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (source, _) in routes.iter().filter(|(_, hop)| **hop == NextHop::Device(link.index)) {
            sources.entry(family(source.addr())).or_default().push(source.addr().to_string());
        }
        let admit = sources.iter().map(|(family, own)| {
            format!("{family} saddr {{ {} }} meta pkttype set host accept", own.join(", "))
        });
        rules.chain(
            name,
            &format!("type filter hook ingress device \"{name}\" priority 0; policy drop;"),
            admit,
        );
    }
    rules
}

/// Builds the filter and the NAT. Packets of other programs are dropped only where they would not be forwarded without Rempart.
pub(super) fn filter(
    config: &UplinkConfig,
    resolvers: &[IpAddr],
    policy: &HostPolicy,
    forwarding: &Forwarding,
) -> Ruleset {
    let mut rules = Ruleset::in_table(FILTER_TABLE);
    let [from_guest, to_guest] = ["iifname", "oifname"].map(|side| format!("{side} \"{DEVICE_PREFIX}*\""));
    let hook = |kind: &str, hook: &str, priority: i32| {
        format!("type {kind} hook {hook} priority {priority}; policy accept;")
    };
    let transit = || ["ip", "ip6"].into_iter().zip(TRANSIT);
    external::restrict(&mut rules, resolvers, &config.closed, policy);

    // Servers are checked for every packet, so that a connection ends when its destination joins the installation.
    let mut outbound =
        external::SERVERS.map(|(family, set)| format!("{family} daddr {set} goto restricted")).to_vec();
    outbound.push("ct state established,related accept".to_owned());
    // NAT skips these packets, and they would leave with their transit address.
    outbound.extend(
        transit().map(|(family, block)| format!("{family} saddr {block} ct state invalid,untracked drop")),
    );
    outbound.extend(
        external::closed_blocks(&config.closed)
            .iter()
            .map(|(family, blocks)| format!("{family} daddr {blocks} goto restricted")),
    );
    rules.chain("outbound", "", outbound);
    let mut inbound = vec!["ct state established,related accept".to_owned()];
    inbound.extend(transit().map(|(family, block)| format!("{family} daddr {block} drop")));
    rules.chain("inbound", "", inbound);

    // Packets for an unused public address would bounce between the host and its router.
    let unused = routed_blocks(config)
        .map(|(family, block)| format!("{family} daddr {block} oifname != \"{DEVICE_PREFIX}*\" drop"));
    let mut forward: Vec<String> = unused.collect();
    forward.extend([format!("{from_guest} goto outbound"), format!("{to_guest} goto inbound")]);
    // With br_netfilter, bridged frames pass this hook too. They leave by the bridge on which they arrived.
    let routed = forwarding.ipv4.iter().map(|interface| format!("meta nfproto ipv4 iifname \"{interface}\""));
    let routed = routed.chain(forwarding.ipv6.then(|| "meta nfproto ipv6".to_owned()));
    forward.extend(routed.map(|packets| format!("{packets} jump foreign")));
    rules.chain("forward", &hook("filter", "forward", 0), forward);
    rules.chain(
        "foreign",
        "",
        ["meta iifkind \"bridge\" fib daddr . iif oif exists return", "drop"].map(str::to_owned),
    );
    rules.chain("input", &hook("filter", "input", 0), [format!("{from_guest} goto restricted")]);

    // These come before the usual priorities, because only the first chain that translates a connection takes effect.
    rules.chain(
        "resolve",
        &hook("nat", "prerouting", -101),
        external::to_resolvers(resolvers).map(|rule| format!("{from_guest} {rule}")),
    );
    let leave = transit().flat_map(|(family, block)| {
        let packets = format!("{from_guest} {family} saddr {block}");
        [
            format!("{packets} meta l4proto {{ tcp, udp }} masquerade to :{SOURCE_PORTS}"),
            format!("{packets} masquerade"),
        ]
    });
    rules.chain("leave", &hook("nat", "postrouting", 99), leave);
    connection_limits::limit_uplink(&mut rules, &from_guest, &to_guest);
    if !config.routed.is_empty() {
        skip_tracking(&mut rules, config, resolvers, &from_guest);
    }
    rules
}

fn routed_blocks(config: &UplinkConfig) -> impl Iterator<Item = (&'static str, &IpNet)> {
    config.routed.iter().map(|block| (family(block.addr()), block))
}

/// Keeps connections between public addresses and the internet out of the host's conntrack table, so that a flood at one guest cannot
/// fill it. The filter needs state only for the host itself and for closed addresses.
fn skip_tracking(rules: &mut Ruleset, config: &UplinkConfig, resolvers: &[IpAddr], from_guest: &str) {
    let mut tracked = external::closed_blocks(&config.closed);
    tracked.extend(resolvers.iter().map(|resolver| (family(*resolver), resolver.to_string())));
    for (chain, peer) in [("from_public", "daddr"), ("to_public", "saddr")] {
        let exceptions = tracked.iter().map(|(family, blocks)| format!("{family} {peer} {blocks} accept"));
        rules.chain(chain, "", exceptions.chain(["fib daddr type != local notrack".to_owned()]));
    }
    let public = routed_blocks(config).flat_map(|(family, block)| {
        [
            format!("{from_guest} {family} saddr {block} goto from_public"),
            format!("{family} daddr {block} goto to_public"),
        ]
    });
    rules.chain("tracking", "type filter hook prerouting priority -300; policy accept;", public);
}
