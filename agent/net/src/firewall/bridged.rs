//! The security groups of a bridged network.
//!
//! `br_netfilter` passes bridged packets through the `inet` hooks, which have connection tracking but see only the bridge and not its
//! ports. The rules therefore know the sender by its MAC address, and the receiver by a mark. `frames.rs` vouches for both.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::{add_groups, connection_limits, family};
use crate::kernel::marks::REVOKED_MARK;
use crate::kernel::ruleset::Ruleset;
use crate::network::{Bridging, LocalNic, Network, numbering};

/// Traffic that a guest needs in order to be on the link at all, so that no security group applies to it.
const CONTROL: [&str; 3] = [
    "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert, nd-router-solicit, nd-router-advert, nd-redirect } accept",
    "icmpv6 type { mld-listener-query, mld-listener-report, mld-listener-done, mld2-listener-report } accept",
    "ip protocol igmp accept",
];

/// Likewise for the requests of DHCP clients, and for the replies to them.
const DHCP_REQUESTS: [&str; 2] = [
    "meta nfproto ipv4 udp sport 68 udp dport 67 accept",
    "meta nfproto ipv6 udp sport 546 udp dport 547 accept",
];
const DHCP_REPLIES: [&str; 2] =
    ["meta nfproto ipv4 udp sport 67 udp dport 68 accept", "ip6 daddr fe80::/10 udp dport 546 accept"];

/// Returns the mark of the frames for each NIC. No NIC has the mark 0, which frames for the site have.
pub(super) fn receiver_marks(network: &Network) -> BTreeMap<Uuid, u32> {
    let wish = |nic: &LocalNic| {
        let [.., a, b, c] = nic.uid.into_bytes();
        (nic.uid, [a, b, c])
    };
    let numbers = numbering::unique(network.nics.iter().map(wish).collect());
    numbers.into_iter().map(|(nic, number)| (nic, number + 1)).collect()
}

/// Builds the `inet` table of a bridged network.
pub(crate) fn rules(network: &Network, bridging: &Bridging) -> Ruleset {
    let (mut rules, marks) = (Ruleset::default(), receiver_marks(network));
    let hook =
        |hook: &str, priority: i32| format!("type filter hook {hook} priority {priority}; policy accept;");
    add_groups(&mut rules, network);
    let nics = || network.nics.iter();
    rules.set("senders", "type ether_addr;", nics().map(|nic| nic.mac.to_string()));
    rules.map(
        "out",
        "type ether_addr : verdict;",
        nics().map(|nic| (nic.mac.to_string(), format!("jump {}_out", nic.tap()))),
    );
    let receivers =
        nics().filter_map(|nic| Some((marks.get(&nic.uid)?.to_string(), format!("jump {}_in", nic.tap()))));
    rules.map("in", "type mark : verdict;", receivers);

    // The site's broadcasts would fill the table, and no reply belongs to them.
    rules.chain(
        "tracking",
        &hook("prerouting", -300),
        ["ether daddr & 01:00:00:00:00:00 != 00:00:00:00:00:00 notrack".to_owned()],
    );
    // The host only opens connections to guests (`DataPlane::connect`).
    rules.chain(
        "host",
        "type filter hook input priority 0; policy drop;",
        ["ct state established,related accept".to_owned()],
    );

    let filter = |dhcp: [&str; 2], own: Vec<String>, groups: &[&str]| {
        let tracked =
            [format!("ct mark & {REVOKED_MARK} != 0 drop"), "ct state established,related accept".to_owned()];
        let exempt = CONTROL.into_iter().chain(dhcp).map(str::to_owned);
        Vec::from_iter(exempt.chain(own).chain(tracked).chain(groups.iter().map(|line| (*line).to_owned())))
    };
    let to_servers = close_servers(&mut rules, bridging);
    rules.chain("sent", "", filter(DHCP_REQUESTS, to_servers, &["ether saddr vmap @out"]));
    rules.chain("from", &hook("forward", 0), ["ether saddr @senders goto sent".to_owned()]);
    // A mark without a chain is that of a NIC which this table does not have yet.
    rules.chain("received", "", filter(DHCP_REPLIES, Vec::new(), &["meta mark vmap @in", "drop"]));
    rules.chain("to", &hook("forward", 10), ["meta mark != 0 goto received".to_owned()]);
    connection_limits::limit_bridged_nics(&mut rules, "ether saddr @senders");
    rules
}

/// Adds the chain that closes hosts and controllers, and returns the rules that send guests' packets to it.
fn close_servers(rules: &mut Ruleset, bridging: &Bridging) -> Vec<String> {
    if !bridging.closes_servers {
        return Vec::new();
    }
    // Every packet is checked, so that a connection ends when its destination joins the installation.
    let mut lines = vec!["ct direction reply return".to_owned()];
    lines.extend(
        bridging
            .api
            .iter()
            .map(|api| format!("{} daddr {} tcp dport {} return", family(api.ip()), api.ip(), api.port())),
    );
    // A host that is also the gateway may be the site's DNS server.
    let routers = bridging.gateways.intersection(&bridging.servers);
    lines.extend(routers.map(|router| {
        format!("{} daddr {router} meta l4proto {{ tcp, udp }} th dport 53 return", family(*router))
    }));
    rules.chain("closed", "", lines.into_iter().chain(["drop".to_owned()]));
    let jump = |(name, kind): (&str, &str)| {
        let servers = bridging.servers.iter().filter(|server| family(**server) == name);
        rules.set(&format!("servers_{name}"), &format!("type {kind};"), servers.map(ToString::to_string));
        format!("{name} daddr @servers_{name} jump closed")
    };
    [("ip", "ipv4_addr"), ("ip6", "ipv6_addr")].map(jump).into()
}
