//! The nftables rules of a network: anti-spoofing, security groups and external access.
//!
//! Rule text is built only from typed values (addresses, numbers, uids), never from a tenant's strings. A packet between two NICs of
//! one host passes the rules of both: `accept` ends only its own base chain.

pub(crate) mod balancers;
pub(crate) mod bridged;
pub(crate) mod connection_limits;
pub(crate) mod external;
pub(crate) mod frames;
pub(crate) mod fronts;
pub(crate) mod routers;

use std::net::IpAddr;

use ipnet::IpNet;

use crate::kernel::marks::REVOKED_MARK;
use crate::kernel::ruleset::Ruleset;
use crate::network::health::HealthResults;
use crate::network::reserved::{self, RESOLVER, RESOLVER_V6, RESOLVERS};
use crate::network::{Direction, IpVersion, LocalNic, Network, Peers, PortRange, Rule, SecurityGroup};

/// Anti-spoofing rules: a guest may send from its own addresses.
const OWN_SOURCES: [&str; 2] =
    ["iifname . ether saddr . ip saddr @own4 return", "iifname . ether saddr . ip6 saddr @own6 return"];

/// The exceptions for all guests. Other packets are counted and dropped.
const GUEST: [&str; 9] = [
    "ip saddr 0.0.0.0 udp sport 68 udp dport 67 return",
    // A guest that renews an address which its NIC has lost must get its NAK.
    "ip daddr { 169.254.0.1, 255.255.255.255 } udp sport 68 udp dport 67 return",
    "ip6 saddr { ::, fe80::/10 } icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert, nd-router-solicit } return",
    "ip6 saddr fe80::/10 udp dport 547 return",
    // Every guest sends multicast membership reports, mDNS and LLMNR. Nothing listens, so drop them without counting.
    "ip6 saddr fe80::/10 udp dport { 5353, 5355 } drop",
    "icmpv6 type { mld-listener-query, mld-listener-report, mld-listener-done, mld2-listener-report } drop",
    "ip protocol igmp drop",
    // The proxy of a removed front also gets here, with its last packets.
    "iifname \"nic*\" update @spoofed { iifname counter }",
    "drop",
];

/// Traffic accepted by the host's side of a network: DHCP, DNS, neighbour discovery and pings of the gateway.
const HOST: [&str; 6] = [
    "ct state established,related accept",
    "iifname { \"vx\", \"wan\" } drop",
    "udp dport { 67, 547 } accept",
    "ct status dnat meta l4proto { tcp, udp } th dport 53 accept",
    "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert, nd-router-solicit } accept",
    "meta l4proto { icmp, ipv6-icmp } limit rate 50/second accept",
];

/// Builds the ruleset of a network on this host, whose tunnel address is `host`. The encryption adds `overhead` bytes to a
/// tunnel packet.
pub(crate) fn rules(
    network: &Network,
    health: &HealthResults,
    host: IpAddr,
    has_edge: bool,
    overhead: u32,
) -> Ruleset {
    let mut rules = Ruleset::default();
    let owned = |version| {
        let of_nic = move |nic: &LocalNic| {
            let (tap, mac) = (nic.tap(), nic.mac);
            let own = nic.addresses.iter().filter(|address| IpVersion::of(**address) == version);
            own.map(|address| format!("\"{tap}\" . {mac} . {address}")).collect::<Vec<_>>()
        };
        network.nics.iter().flat_map(of_nic).collect::<Vec<_>>()
    };
    rules.set("own4", "type ifname . ether_addr . ipv4_addr;", owned(IpVersion::V4));
    rules.set("own6", "type ifname . ether_addr . ipv6_addr;", owned(IpVersion::V6));
    rules.set("spoofed", "type ifname; size 4096; flags dynamic;", []);

    let strings = |lines: &[&str]| lines.iter().map(|line| (*line).to_owned()).collect::<Vec<_>>();
    rules.chain(
        "guest",
        "",
        strings(&OWN_SOURCES).into_iter().chain(routers::source_exceptions(network)).chain(strings(&GUEST)),
    );
    let from_guests = fronts::exemption(network)
        .into_iter()
        .chain(strings(&["iifname != { \"vx\", \"wan\", \"lo\" } jump guest"]));
    rules.chain("sent", "type filter hook prerouting priority -350; policy accept;", from_guests);
    // Redirect DNS queries to the agent, but only while it runs and has a socket bound to the resolver address.
    let queries = "meta l4proto { tcp, udp } th dport 53 socket wildcard 0";
    let to_agent = [
        format!("ip daddr {RESOLVER} {queries} dnat ip to {}", reserved::HOST),
        format!("ip6 daddr {RESOLVER_V6} {queries} dnat ip6 to {}", reserved::HOST_V6),
    ];
    rules.chain("names", "type nat hook prerouting priority -100; policy accept;", to_agent);
    rules.chain("host", "type filter hook input priority 0; policy drop;", strings(&HOST));

    add_groups(&mut rules, network);
    let jumps = |suffix: &str| {
        let jump = |nic: &LocalNic| (format!("\"{}\"", nic.tap()), format!("jump {}_{suffix}", nic.tap()));
        network.nics.iter().map(jump).collect::<Vec<_>>()
    };
    rules.map("out", "type ifname : verdict;", jumps("out"));
    rules.map(
        "in",
        "type ifname : verdict;",
        jumps("in").into_iter().chain(balancers::front_ingress(network)),
    );
    // DNS is allowed regardless of security groups.
    let names = RESOLVERS.map(|resolver| {
        format!("{} daddr {resolver} meta l4proto {{ tcp, udp }} th dport 53 accept", family(resolver))
    });
    let mut from = Vec::new();
    if overhead > 0 {
        // Larger segments would arrive too, but as two fragments each.
        from.extend([("ipv4", 40), ("ipv6", 60)].map(|(version, headers)| {
            let size = network.mtu - overhead - headers;
            format!("tcp flags syn oifname \"vx\" meta nfproto {version} tcp option maxseg size set {size}")
        }));
    }
    from.extend(strings(&[
        &format!("ct mark & {REVOKED_MARK} != 0 drop"),
        "tcp flags syn tcp option maxseg size set rt mtu",
        "ct state established,related accept",
        &names[0],
        &names[1],
    ]));
    from.extend(fronts::forwarding(network));
    from.extend(balancers::forwarding(network));
    from.extend(strings(&[
        "iifname vmap @out",
        // Drop traffic from a tap that belongs to no NIC.
        "iifname != { \"vx\", \"wan\" } drop",
    ]));
    rules.chain("from", "type filter hook forward priority 0; policy accept;", from);
    let mut to = strings(&["ct state established,related accept"]);
    to.extend(balancers::check_admission(network));
    to.extend(strings(&["oifname vmap @in", "oifname != { \"vx\", \"wan\" } drop"]));
    rules.chain("to", "type filter hook forward priority 10; policy accept;", to);
    balancers::add(&mut rules, network, health, host);
    fronts::add_return_paths(&mut rules, network, host);
    routers::add(&mut rules, network, host);
    add_pace(&mut rules, network);
    connection_limits::limit_nics(&mut rules);
    if has_edge {
        external::add(&mut rules, network);
    }
    rules
}

/// Adds the chains `TAP_out` and `TAP_in` of each NIC, which apply its security groups.
fn add_groups(rules: &mut Ruleset, network: &Network) {
    rules.set("with_ports", "type inet_proto;", ["6", "17"].map(str::to_owned));
    network.groups.iter().for_each(|group| add_group(rules, group));
    network.nics.iter().for_each(|nic| add_nic(rules, nic));
}

fn add_group(rules: &mut Ruleset, group: &SecurityGroup) {
    let members = |version| {
        let of_version = group.members.iter().filter(move |address| IpVersion::of(**address) == version);
        of_version.map(IpAddr::to_string).collect::<Vec<_>>()
    };
    rules.set(&members_of(group.uid, IpVersion::V4), "type ipv4_addr;", members(IpVersion::V4));
    rules.set(&members_of(group.uid, IpVersion::V6), "type ipv6_addr;", members(IpVersion::V6));
    for direction in [Direction::Egress, Direction::Ingress] {
        let lines = group.rules.iter().filter(|rule| rule.direction == direction).flat_map(lines);
        rules.chain(&chain_of(group.uid, direction), "", lines);
    }
}

fn add_nic(rules: &mut Ruleset, nic: &LocalNic) {
    for direction in [Direction::Egress, Direction::Ingress] {
        let mut lines: Vec<String> =
            nic.groups.iter().map(|group| format!("jump {}", chain_of(*group, direction))).collect();
        let open = nic.groups.is_empty() && direction == Direction::Egress;
        lines.push(if open { "accept" } else { "drop" }.to_owned());
        rules.chain(&format!("{}_{}", nic.tap(), suffix(direction)), "", lines);
    }
}

/// Adds the packet rate limits. Excess packets are dropped, whereas excess bandwidth is queued and shaped (`kernel/rates.rs`).
fn add_pace(rules: &mut Ruleset, network: &Network) {
    /// A rate higher than the kernel can forward, and therefore treated as unlimited.
    const ENDLESS: u64 = 100_000_000;
    let limited = || network.nics.iter().filter(|nic| (1..ENDLESS).contains(&nic.packets_per_second));
    for direction in [Direction::Egress, Direction::Ingress] {
        let end = suffix(direction);
        for nic in limited() {
            let (rate, burst) = (nic.packets_per_second, (nic.packets_per_second / 10).max(10));
            let limit = format!("limit rate over {rate}/second burst {burst} packets drop");
            rules.chain(&format!("{}_pace_{end}", nic.tap()), "", [limit]);
        }
        let jump = |nic: &LocalNic| (format!("\"{}\"", nic.tap()), format!("jump {}_pace_{end}", nic.tap()));
        rules.map(&format!("pace_{end}"), "type ifname : verdict;", limited().map(jump));
    }
    if limited().next().is_some() {
        let pace = ["iifname vmap @pace_out", "oifname vmap @pace_in"].map(str::to_owned);
        rules.chain("pace", "type filter hook forward priority -10; policy accept;", pace);
    }
}

/// Returns the nftables family name for an address.
pub(crate) fn family(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "ip" } else { "ip6" }
}

fn suffix(direction: Direction) -> &'static str {
    match direction {
        Direction::Egress => "out",
        Direction::Ingress => "in",
    }
}

fn chain_of(group: uuid::Uuid, direction: Direction) -> String {
    format!("g{}_{}", group.simple(), suffix(direction))
}

fn members_of(group: uuid::Uuid, version: IpVersion) -> String {
    format!("m{}_{}", group.simple(), if version == IpVersion::V4 { 4 } else { 6 })
}

/// Translates a security group rule into one nftables rule per IP version and kind of peer.
fn lines(rule: &Rule) -> Vec<String> {
    let versions = [IpVersion::V4, IpVersion::V6].into_iter();
    let wanted = versions.filter(|version| rule.version.is_none_or(|only| only == *version));
    let of_version = |version| {
        let matches = protocol_match(rule, version);
        let matches = matches
            .into_iter()
            .flat_map(|protocol| peers(rule, version).into_iter().map(move |peer| peer + &protocol));
        matches.map(|line| line + " accept").collect::<Vec<_>>()
    };
    wanted.flat_map(of_version).collect()
}

/// Returns the match expressions for a rule's peers. Each starts one nftables rule.
fn peers(rule: &Rule, version: IpVersion) -> Vec<String> {
    let (family, name) = if version == IpVersion::V4 { ("ip", "ipv4") } else { ("ip6", "ipv6") };
    let Peers::Listed { blocks, groups } = &rule.peers else { return vec![format!("meta nfproto {name}")] };
    let side = if rule.direction == Direction::Ingress { "saddr" } else { "daddr" };
    let blocks: Vec<IpNet> =
        blocks.iter().filter(|block| IpVersion::of(block.addr()) == version).copied().collect();
    let mut peers = Vec::new();
    if !blocks.is_empty() {
        // nftables requires overlapping blocks to be merged.
        let blocks: Vec<String> = IpNet::aggregate(&blocks).iter().map(IpNet::to_string).collect();
        peers.push(format!("{family} {side} {}", any_of(&blocks)));
    }
    peers.extend(groups.iter().map(|group| format!("{family} {side} @{}", members_of(*group, version))));
    peers
}

/// Formats one value literally and several as an anonymous set. Each anonymous set takes the kernel longer to create than the last,
/// so with a set in each of thousands of rules a host would need half a minute.
fn any_of(values: &[String]) -> String {
    if let [one] = values { one.clone() } else { format!("{{ {} }}", values.join(", ")) }
}

/// Returns the match expression for protocol, ports and ICMP type, or `None` if the ICMP type has no equivalent in this IP version.
fn protocol_match(rule: &Rule, version: IpVersion) -> Option<String> {
    let protocols: Vec<String> = rule.protocols_of(version).iter().map(u8::to_string).collect();
    let mut text = match protocols.as_slice() {
        [] => String::new(),
        [tcp, udp] if [tcp, udp] == ["6", "17"] => " meta l4proto @with_ports".to_owned(),
        protocols => format!(" meta l4proto {}", any_of(protocols)),
    };
    if !rule.ports.is_empty() {
        let range = |range: &PortRange| match range {
            PortRange { first, last } if first == last => first.to_string(),
            PortRange { first, last } => format!("{first}-{last}"),
        };
        text += &format!(" th dport {}", any_of(&rule.ports.iter().map(range).collect::<Vec<_>>()));
    }
    if rule.icmp.is_some() {
        let icmp = rule.icmp_of(version)?;
        let name = if version == IpVersion::V4 { "icmp" } else { "icmpv6" };
        text += &format!(" {name} type {} {name} code {}", icmp.kind, icmp.code);
    }
    Some(text)
}
