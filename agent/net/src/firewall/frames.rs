//! Anti-spoofing for a bridged network, in the `bridge` family, which sees the ports.
//!
//! A guest shares its link with the site's devices, so it must neither imitate them nor talk to the switches. Only ARP, RARP, IPv4 and
//! IPv6 pass. Any other frame would also bypass the security groups.
//!
//! Source addresses are checked before connection tracking, so that a forged packet cannot affect another guest's connection. The
//! contents of messages are checked after it, once fragments have been reassembled.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

use super::add_pace;
use super::bridged::receiver_marks;
use crate::kernel::nft;
use crate::kernel::ruleset::Ruleset;
use crate::network::mac::Mac;
use crate::network::reserved::{HOST, HOST_V6, SITE};
use crate::network::{Bridging, LocalNic, Network};

pub(crate) const FRAMES_TABLE: &str = "bridge rempart";

/// The sets of the addresses that guests have sent from, if they may use any.
const USED: [&str; 2] = ["used4", "used6"];

/// The target of a neighbour advertisement, and the client's MAC address in a DHCP request. nftables 1.0.6 has no names for them.
const ADVERTISED: &str = "@th,64,128";
const DHCP_CLIENT: &str = "@th,288,48";

const IS_TAGGED: &str = "ether type { 8021q, 8021ad }";
const IS_RARP: &str = "ether type 0x8035";

/// Builds the `bridge` table of a bridged network.
pub(crate) fn rules(network: &Network, bridging: &Bridging) -> Ruleset {
    let mut rules = Ruleset::in_table(FRAMES_TABLE);
    let hook = |hook: &str| format!("type filter hook {hook} priority -200; policy accept;");
    add_sets(&mut rules, network, bridging);
    add_sources(&mut rules, bridging);
    add_messages(&mut rules, bridging);
    rules.chain("spoofed", "", lines(&["update @spoofed { iifname counter }", "drop"]));
    let from_site = [
        &format!("{IS_TAGGED} drop"),
        // The security groups would take such a frame for that of a guest.
        "ether saddr @present drop",
        "ether type != { ip, ip6, arp } drop",
    ];
    rules.chain("from_site", "", lines(&from_site));
    rules.chain(
        "arriving",
        &hook("prerouting"),
        [format!("iifname \"{SITE}\" goto from_site"), "goto from_guest".to_owned()],
    );
    let forwarded = [
        &format!("iifname != \"{SITE}\" jump messages"),
        "meta mark set 0",
        &format!("oifname \"{SITE}\" accept"),
        "meta mark set oifname map @receivers accept",
        "drop",
    ];
    rules.chain("forwarded", &hook("forward"), lines(&forwarded));
    // The host has the same addresses in every bridged network, so the site must never see them.
    rules.chain("to_host", &hook("input"), [format!("iifname \"{SITE}\" drop")]);
    rules.chain("from_host", &hook("output"), [format!("oifname \"{SITE}\" drop")]);
    add_pace(&mut rules, network);
    rules
}

fn lines(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

/// Formats an address as the number that a raw payload match compares.
fn raw(bytes: &[u8]) -> String {
    format!("0x{}", hex::encode(bytes))
}

fn raw_ipv6(address: IpAddr) -> Option<String> {
    if let IpAddr::V6(address) = address { Some(raw(&address.octets())) } else { None }
}

fn add_sets(rules: &mut Ruleset, network: &Network, bridging: &Bridging) {
    // A guest that may have been restarted on another host must not compete with its copy for its addresses.
    let is_connected = |nic: &&LocalNic| {
        (!nic.standby || nic.migration_peer.is_some()) && !bridging.server_macs.contains(&nic.mac)
    };
    let nics = || network.nics.iter().filter(is_connected);
    let tap = |nic: &LocalNic| format!("\"{}\"", nic.tap());
    let by_tap = |values: &dyn Fn(&LocalNic) -> Vec<String>| {
        Vec::from_iter(
            nics()
                .flat_map(|nic| values(nic).into_iter().map(move |value| format!("{} . {value}", tap(nic)))),
        )
    };
    // A server may have joined with an address that a NIC already had.
    let own = |format: fn(IpAddr) -> Option<String>| {
        by_tap(&|nic| {
            let all = nic.addresses.iter().copied().chain([nic.mac.link_local()]);
            all.filter(|address| !bridging.servers.contains(address)).filter_map(format).collect()
        })
    };
    let reserved = |format: fn(IpAddr) -> Option<String>| {
        Vec::from_iter(bridging.servers.union(&bridging.gateways).copied().filter_map(format))
    };
    let (ipv4, ipv6) = (
        |address: IpAddr| address.is_ipv4().then(|| address.to_string()),
        |address: IpAddr| address.is_ipv6().then(|| address.to_string()),
    );
    rules.set("macs", "type ifname . ether_addr;", by_tap(&|nic| vec![nic.mac.to_string()]));
    rules.set("clients", &format!("typeof iifname . {DHCP_CLIENT};"), by_tap(&|nic| vec![raw(&nic.mac.0)]));
    rules.set("own4", "type ifname . ipv4_addr;", own(ipv4));
    rules.set("own6", "type ifname . ipv6_addr;", own(ipv6));
    rules.set("own_targets", &format!("typeof iifname . {ADVERTISED};"), own(raw_ipv6));
    rules.set("reserved4", "type ipv4_addr;", reserved(ipv4));
    rules.set("reserved6", "type ipv6_addr;", reserved(ipv6));
    rules.set("reserved_targets", &format!("typeof {ADVERTISED};"), reserved(raw_ipv6));
    rules.set(
        "present",
        "type ether_addr;",
        nics().filter(|nic| !nic.standby).map(|nic| nic.mac.to_string()),
    );
    rules.set("incoming", "type ifname;", nics().filter(|nic| nic.standby).map(tap));
    let marks = receiver_marks(network);
    rules.map(
        "receivers",
        "type ifname : mark;",
        nics().filter_map(|nic| Some((tap(nic), marks.get(&nic.uid)?.to_string()))),
    );
    rules.set("spoofed", "type ifname; size 4096; flags dynamic;", []);
    for (name, kind) in USED.into_iter().zip(["ipv4_addr", "ipv6_addr"]) {
        // An idle TCP connection is tracked for five days.
        rules.set(name, &format!("type ifname . {kind}; size 4096; flags dynamic,timeout; timeout 5d;"), []);
    }
}

/// Matches a link-local address with a random interface identifier, at a bit offset of a header.
///
/// Windows and NetworkManager choose such addresses, so they cannot be declared. Those of other devices mostly derive from their MAC
/// addresses (`ff:fe` in the middle), or are short like `fe80::1`.
fn is_random_link_local(header: &str, offset: u32) -> String {
    format!(
        "@{header},{offset},64 0xfe80000000000000 @{header},{},32 != 0 @{header},{},16 != 0xfffe",
        offset + 64,
        offset + 88
    )
}

/// Adds the chain `from_guest`, which checks the sender's addresses.
fn add_sources(rules: &mut Ruleset, bridging: &Bridging) {
    let from_guest = [
        "iifname . ether saddr != @macs goto spoofed",
        &format!("{IS_TAGGED} goto spoofed"),
        // A switch may shut down the host's port when it gets a frame for a group such as that of spanning tree.
        "ether daddr & 01:00:00:00:00:00 != 00:00:00:00:00:00 jump multicast",
        // QEMU announces an incoming guest before the handover, which may still fail. The host announces it afterwards.
        &format!("{IS_RARP} iifname != @incoming accept"),
        // The guest sends its replies to the host through its gateway.
        &format!("ip daddr {HOST} ether daddr set {} meta pkttype set host", Mac::GATEWAY),
        &format!("ip6 daddr {HOST_V6} ether daddr set {} meta pkttype set host", Mac::GATEWAY),
        "ether type vmap { ip : goto source4, ip6 : goto source6, arp : goto arp_header }",
        "drop",
    ];
    rules.chain("from_guest", "", lines(&from_guest));
    let groups = [
        "ether daddr ff:ff:ff:ff:ff:ff return",
        "ether daddr & ff:ff:ff:80:00:00 == 01:00:5e:00:00:00 return",
        "ether daddr & ff:ff:00:00:00:00 == 33:33:00:00:00:00 return",
        "drop",
    ];
    rules.chain("multicast", "", lines(&groups));
    let arp = [
        "arp htype 1 arp ptype ip arp hlen 6 arp plen 4 iifname . arp saddr ether @macs goto arp_sender",
        "goto spoofed",
    ];
    rules.chain("arp_header", "", lines(&arp));

    // Each chain passes the NIC's own addresses and `unaddressed`, refuses the reserved ones, and then passes what `others` allows.
    let mut check = |chain: &str, field: &str, sets: [&str; 2], unaddressed: &[&str], others: Vec<String>| {
        let own = format!("iifname . {field} @{} return", sets[0]);
        let reserved = format!("{field} @{} goto spoofed", sets[1]);
        let all = [own].into_iter().chain(lines(unaddressed)).chain([reserved]).chain(others);
        rules.chain(chain, "", all.chain(["goto spoofed".to_owned()]));
    };
    let others = |record: Option<(&str, &str)>, strict: Option<String>| match bridging.any_address {
        true => Vec::from_iter(
            record
                .map(|(set, field)| format!("update @{set} {{ iifname . {field} }}"))
                .into_iter()
                .chain(["return".to_owned()]),
        ),
        false => Vec::from_iter(strict.map(|matches| format!("{matches} return"))),
    };
    let (sets4, sets6) = (["own4", "reserved4"], ["own6", "reserved6"]);
    check("arp_sender", "arp saddr ip", sets4, &["arp saddr ip 0.0.0.0 return"], others(None, None));
    let dhcp =
        ["ip saddr 0.0.0.0 udp sport 68 udp dport 67 return", "ip saddr 0.0.0.0 ip protocol igmp return"];
    check("source4", "ip saddr", sets4, &dhcp, others(Some((USED[0], "ip saddr")), None));
    let discovery = [
        "ip6 saddr :: icmpv6 type { nd-neighbor-solicit, nd-router-solicit, mld-listener-report, mld2-listener-report } return",
    ];
    check(
        "source6",
        "ip6 saddr",
        sets6,
        &discovery,
        others(Some((USED[1], "ip6 saddr")), Some(is_random_link_local("nh", 64))),
    );
    check(
        "advertised",
        ADVERTISED,
        ["own_targets", "reserved_targets"],
        &[],
        others(None, Some(is_random_link_local("th", 64))),
    );
}

/// Adds the chain `messages`, which keeps a guest from configuring its neighbours.
fn add_messages(rules: &mut Ruleset, bridging: &Bridging) {
    let of_servers = [
        "meta protocol ip udp dport 68 goto spoofed",
        "meta protocol ip6 udp dport 546 goto spoofed",
        // A guest could otherwise use up the site's leases, or release those of others.
        &format!("meta protocol ip udp dport 67 iifname . {DHCP_CLIENT} != @clients goto spoofed"),
        "icmpv6 type { nd-router-advert, nd-redirect, mld-listener-query } goto spoofed",
        "ip protocol igmp igmp type membership-query goto spoofed",
    ];
    let of_servers = if bridging.dhcp_servers { Vec::new() } else { lines(&of_servers) };
    rules.chain(
        "messages",
        "",
        of_servers.into_iter().chain(["icmpv6 type nd-neighbor-advert goto advertised".to_owned()]),
    );
}

/// Returns the addresses that guests have used without declaring them, by tap. Runs in the network's namespace.
pub(crate) fn used_addresses() -> io::Result<BTreeMap<String, Vec<IpAddr>>> {
    let mut used: BTreeMap<String, Vec<IpAddr>> = BTreeMap::new();
    for element in [nft::elements(FRAMES_TABLE, USED[0])?, nft::elements(FRAMES_TABLE, USED[1])?].concat() {
        let part = |position: usize| element["elem"]["val"]["concat"][position].as_str();
        if let (Some(tap), Some(Ok(address))) = (part(0), part(1).map(str::parse)) {
            used.entry(tap.to_owned()).or_default().push(address);
        }
    }
    Ok(used)
}
