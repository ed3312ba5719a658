//! Limits on tracked connections, so that no guest or network can fill a conntrack table that it shares with others.
//!
//! `nf_conntrack_max` applies to each network namespace separately. The guests of a network share its table, and all networks
//! share the edge's. The limits are fractions of that sysctl, which is therefore the only setting.
//!
//! `ct count` walks the list of counted connections for every new one. To keep that cheap, each device's connections are spread at
//! random over lists of [`BUCKET_SIZE`]. In return the limit is soft: the first drops occur at about 70 % of it.

use crate::kernel::connections;
use crate::kernel::marks::KINDS;
use crate::kernel::ruleset::Ruleset;

/// Name of the set that counts dropped packets by device.
pub(crate) const DROPPED: &str = "over_limit";

const BUCKET_SIZE: u64 = 64;

/// The only key of a limit that is not the name of a device.
const SENDER: &str = "ether saddr";

/// Matches the first packet of a connection. `ct state new` alone matches every packet until a reply arrives.
const FIRST_PACKET: &str = "ct state new ct status & confirmed == 0";

/// Limits each NIC to an eighth of its network's table for outbound connections, and to a quarter for TCP connections from that
/// network.
///
/// Other inbound connections have no limit. `ct count` includes half-open and one-shot flows, so a small flood would use up a limit
/// and lock everybody out, whereas a full table evicts such flows. Recent kernels cannot start to count a connection once it is
/// assured.
pub(super) fn limit_nics(rules: &mut Ruleset) {
    let table = connections::table_size();
    let outbound = limit(rules, "outbound", "iifname \"nic*\"", "iifname", table / 8);
    // A connection with a return path has come from outside, through a load balancer.
    let internal = format!("iifname != \"wan\" oifname \"nic*\" meta l4proto tcp ct mark & {KINDS} == 0");
    let inbound = limit(rules, "inbound", &internal, "oifname", table / 4);
    // After the security groups: a packet that they drop leaves no entry.
    let hook = |hook| format!("type filter hook {hook} priority 20; policy accept;");
    rules.chain("limits_to_host", &hook("input"), [outbound.clone()]);
    rules.chain("limits", &hook("forward"), [outbound, inbound]);
}

/// Like [`limit_nics`] for a bridged network, whose rules know a guest by its MAC address. `from_guests` matches their packets.
pub(super) fn limit_bridged_nics(rules: &mut Ruleset, from_guests: &str) {
    let outbound = limit(rules, "outbound", from_guests, SENDER, connections::table_size() / 8);
    rules.chain("limits", "type filter hook forward priority 20; policy accept;", [outbound]);
}

/// Limits each network to a quarter of the edge's table in each direction, which leaves room beside one NIC at its limit.
///
/// Most connections of public addresses are not tracked there and do not count (`external.rs`).
pub(super) fn limit_networks(rules: &mut Ruleset, provider: &str) {
    let share = connections::table_size() / 4;
    let outbound = limit(rules, "outbound", &format!("iifname != \"{provider}\""), "iifname", share);
    let inbound = limit(rules, "inbound", &format!("iifname \"{provider}\""), "oifname", share);
    rules.chain("limits", "type filter hook forward priority 20; policy accept;", [outbound, inbound]);
}

/// Limits each network to a quarter of the host's own table, and all together to half, so that the host can still open connections.
/// Tracked inbound connections get another eighth.
pub(crate) fn limit_uplink(rules: &mut Ruleset, from_guests: &str, to_guests: &str) {
    let table = connections::table_size();
    // All devices of networks are of one kind, so this key adds them up.
    let limits = [
        limit(rules, "network", from_guests, "iifname", table / 4),
        limit(rules, "guests", from_guests, "meta iifkind", table / 2),
        limit(rules, "public", to_guests, "meta oifkind", table / 8),
    ];
    for hook in ["forward", "input"] {
        rules.chain(
            &format!("{hook}_limits"),
            &format!("type filter hook {hook} priority 20; policy accept;"),
            limits.clone(),
        );
    }
}

/// Adds a chain that allows `connections` for each value of `device`, and returns the rule that applies it to `packets`.
fn limit(rules: &mut Ruleset, name: &str, packets: &str, device: &str, connections: u64) -> String {
    let key = if device == SENDER { "ether_addr" } else { "ifname" };
    rules.set(DROPPED, &format!("type {key}; size 4096; flags dynamic;"), []);
    rules.set(name, &format!("type {key} . mark; size 1048576; flags dynamic;"), []);
    let buckets = (connections / BUCKET_SIZE).max(1);
    let lines = [
        format!("meta mark set numgen random mod {buckets}"),
        format!("add @{name} {{ {device} . meta mark ct count over {BUCKET_SIZE} }} goto {name}_exceeded"),
        "meta mark set 0".to_owned(),
    ];
    rules.chain(&format!("{name}_limit"), "", lines);
    let exceeded = [format!("update @{DROPPED} {{ {device} counter }}"), "drop".to_owned()];
    rules.chain(&format!("{name}_exceeded"), "", exceeded);
    format!("{FIRST_PACKET} {packets} jump {name}_limit")
}
