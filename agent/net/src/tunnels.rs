//! Filters incoming tunnel packets: each network accepts them only from hosts that have NICs in it.
//!
//! VXLAN has no authentication. Without this filter, anyone who can reach a host's tunnel address could inject packets into any
//! network.
//!
//! The same table drops packets from taps that are still in the host's namespace. libvirt creates the tap of a hot-plugged NIC
//! there, while its guest is running.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;

use crate::error::Error;
use crate::kernel::namespace::in_namespace;
use crate::kernel::nft::{self, InstalledRulesets};
use crate::kernel::ruleset::{MAIN_TABLE, Ruleset};
use crate::network::reserved::TAP_PREFIX;

/// Name of the note that records the ruleset of the host's own namespace.
const RULESET_NAME: &str = "tunnels";

/// The sets of allowed senders, each with its nftables family.
const PEERS: [(&str, &str); 2] = [("peers", "ip"), ("peers6", "ip6")];

/// The tunnel filter. All networks share one table, so changes are serialised.
#[derive(Debug, Clone)]
pub(crate) struct TunnelFilter {
    host: PathBuf,
    rulesets: InstalledRulesets,
    update_lock: Arc<Mutex<()>>,
}

impl TunnelFilter {
    pub(crate) fn new(host: PathBuf, notes: InstalledRulesets) -> TunnelFilter {
        TunnelFilter { host, rulesets: notes, update_lock: Arc::default() }
    }

    /// Allows exactly `hosts` to send packets with this VNI. Deletes the table when no network is left.
    pub(crate) fn admit(&self, vni: u32, hosts: &BTreeSet<IpAddr>) -> Result<(), Error> {
        let _turn = self.update_lock.lock();
        let own = format!(" . {vni:#x}");
        in_namespace(&self.host, || {
            let peers_of =
                |rules: Ruleset| PEERS.iter().flat_map(|(set, _)| rules.elements(set)).cloned().collect();
            let known = self.rulesets.read(RULESET_NAME).map(peers_of);
            let others = known.unwrap_or_else(in_kernel).into_iter().filter(|peer| !peer.ends_with(&own));
            let peers: Vec<String> = others.chain(hosts.iter().map(|host| format!("{host}{own}"))).collect();
            if peers.is_empty() {
                self.rulesets.clear(RULESET_NAME, MAIN_TABLE)
            } else {
                self.rulesets.apply(RULESET_NAME, &rules(peers), || Ok(()))
            }
        })
    }
}

impl TunnelFilter {
    /// Reinstalls the rules if another program removed them, for example with `nft flush ruleset`.
    pub(crate) fn restore(&self) -> Result<(), Error> {
        let _turn = self.update_lock.lock();
        in_namespace(&self.host, || self.rulesets.restore(RULESET_NAME, MAIN_TABLE, PEERS[0].0))
    }
}

/// Reads the allowed peers from the kernel when there is no note, so that other networks keep working while the agent applies the
/// first one.
fn in_kernel() -> Vec<String> {
    let peer = |element: &Value| {
        let (host, vni) = (element["concat"][0].as_str()?, element["concat"][1].as_u64()?);
        Some(format!("{host} . {vni:#x}"))
    };
    // A missing table means that there are no peers.
    let known = PEERS.iter().flat_map(|(set, _)| nft::elements(MAIN_TABLE, set).unwrap_or_default());
    known.filter_map(|element| peer(&element)).collect()
}

fn rules(peers: Vec<String>) -> Ruleset {
    let mut rules = Ruleset::default();
    let (v6, v4): (Vec<_>, Vec<_>) = peers.into_iter().partition(|peer| peer.contains(':'));
    for ((set, family), peers) in PEERS.into_iter().zip([v4, v6]) {
        // The VNI has 24 bits after the UDP header and 4 bytes of flags.
        rules.set(set, &format!("typeof {family} saddr . @th,96,24;"), peers);
    }
    let unknown =
        PEERS.map(|(set, family)| format!("udp dport 4789 {family} saddr . @th,96,24 != @{set} drop"));
    rules.chain("tunnels", "type filter hook input priority 0; policy accept;", unknown);
    // Otherwise a host that uses conntrack would track the tunnel packets of every guest.
    let untracked = || ["udp dport 4789 notrack".to_owned()];
    rules.chain("received", "type filter hook prerouting priority -300; policy accept;", untracked());
    rules.chain("sent", "type filter hook output priority -300; policy accept;", untracked());
    // The kind excludes physical interfaces with names like "nic0".
    let unattached = [format!("iifname \"{TAP_PREFIX}*\" meta iifkind \"tun\" drop")];
    rules.chain("taps", "type filter hook prerouting priority -450; policy accept;", unattached);
    rules
}
