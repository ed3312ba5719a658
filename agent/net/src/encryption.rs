//! Carries the tunnels over the kernel's WireGuard. Networks and their VXLAN devices do not change: a routing rule sends the packets
//! for VXLAN's port into the WireGuard device of the active generation.
//!
//! Guests keep their MTU. The WireGuard device has that of the underlay, so a full packet leaves as two IP fragments, whatever its
//! guest knows about path MTUs. The networks' firewalls keep TCP below that size.
//!
//! Invariant: while a generation with keys is active, no tunnel packet leaves in clear text. Both a routing rule and nftables refuse
//! it, even if the device is missing, so another program must remove both.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Write as _};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::process::Command;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::Deserialize;

use crate::error::{Error, ErrorContext as _};
use crate::firewall::family;
use crate::host::HostConfig;
use crate::host::tunnel_order::{CLEAR_TEXT, KeyGeneration, TunnelOrder};
use crate::kernel::links::{VXLAN_PORT, with_links};
use crate::kernel::namespace::{in_namespace, ip, run, sysctl};
use crate::kernel::nft::InstalledRulesets;
use crate::kernel::ruleset::Ruleset;

const TABLE: &str = "inet rempart-encryption";
const RULESET_NAME: &str = "encryption";
const DEVICES: &str = "encrypted";

/// The UDP ports of the two WireGuard devices, which are also the ids of their routing tables.
pub(crate) const PORTS: [u16; 2] = [4790, 4791];

/// The priority of the first routing rule. It precedes the rules that operators usually add.
const FIRST_PRIORITY: u32 = 10;

/// Returns the UDP port on which the packets of a generation cross the underlay.
pub(crate) fn port(generation: KeyGeneration) -> u16 {
    if generation == CLEAR_TEXT { VXLAN_PORT } else { PORTS[slot(generation)] }
}

/// Returns the first of the two source ports by which routing rules recognise the probes for an underlay's `port`.
pub(crate) fn probe_port(port: u16) -> u16 {
    4792 + 2 * (port - VXLAN_PORT)
}

fn slot(generation: KeyGeneration) -> usize {
    usize::from(generation.is_multiple_of(2))
}

/// Returns the size of the IP, UDP and WireGuard headers on the underlay of this address.
pub(crate) fn overhead(address: IpAddr) -> u32 {
    if address.is_ipv4() { 60 } else { 80 }
}

/// The encryption of a host's tunnels.
#[derive(Debug, Clone)]
pub(crate) struct Encryption {
    host: HostConfig,
    rulesets: InstalledRulesets,
    /// Whether this process has installed the rules. The lock serialises all changes.
    is_guarded: Arc<Mutex<bool>>,
}

/// A rule, as `ip -json rule` lists it.
#[derive(Deserialize)]
struct RoutingRule {
    priority: u32,
    dport: Option<u16>,
}

/// The reason why an order is not fully in force.
#[derive(Debug, thiserror::Error)]
pub enum EncryptionError {
    /// The kernel has rejected the rules, so the host is still at an earlier stage.
    #[error(transparent)]
    Rules(#[from] Error),
    /// The rules are in force, but a device has failed. The host sends nothing that it should encrypt.
    #[error(
        "The host cannot encrypt. It needs a kernel with WireGuard, the package wireguard-tools, and free UDP ports {first} and \
         {second}. Its agent reports: {0}",
        first = PORTS[0],
        second = PORTS[1]
    )]
    Devices(Error),
}

impl Encryption {
    pub(crate) fn new(host: HostConfig, rulesets: InstalledRulesets) -> Encryption {
        Encryption { host, rulesets, is_guarded: Arc::default() }
    }

    fn ip_version(&self) -> &'static str {
        if self.host.tunnel_address.is_ipv4() { "-4" } else { "-6" }
    }

    /// Installs the rules of `order`, unless this process has installed any. It must precede the first tunnel after a boot.
    pub(crate) fn guard(&self, order: &TunnelOrder) -> Result<(), Error> {
        let mut is_guarded = self.is_guarded.lock();
        if !*is_guarded {
            in_namespace(&self.host.namespace, || self.apply_rules(order))?;
            *is_guarded = true;
        }
        Ok(())
    }

    /// Puts an order in force, with this host's private keys in Base64. A failure of the devices does not keep the rules out.
    pub(crate) fn apply(
        &self,
        order: &TunnelOrder,
        keys: &BTreeMap<KeyGeneration, String>,
    ) -> Result<(), EncryptionError> {
        let mut is_guarded = self.is_guarded.lock();
        let devices = in_namespace(&self.host.namespace, || {
            let devices = keys.iter().try_for_each(|(generation, key)| self.open(order, *generation, key));
            self.apply_rules(order)?;
            let mut unused =
                (0..PORTS.len()).filter(|own| !keys.keys().any(|generation| slot(*generation) == *own));
            Ok(devices.and(unused.try_for_each(|slot| self.close(slot))))
        })?;
        *is_guarded = true;
        devices.map_err(EncryptionError::Devices)
    }

    /// Reinstalls the nftables rules if another program removed them.
    pub(crate) fn restore(&self) -> Result<(), Error> {
        let _turn = self.is_guarded.lock();
        in_namespace(&self.host.namespace, || self.rulesets.restore(RULESET_NAME, TABLE, DEVICES))
    }

    /// Creates and configures the device of a generation. The sessions of unchanged peers continue.
    fn open(&self, order: &TunnelOrder, generation: KeyGeneration, key: &str) -> Result<(), Error> {
        let device = &self.host.wireguard_device(slot(generation));
        let (port, action) = (port(generation), || format!("set up the WireGuard device {device}"));
        if !with_links(|_, links| Ok(links.contains_key(device))).with_action(action)? {
            ip(&["link", "add", device, "type", "wireguard"], "").with_action(action)?;
        }
        let mut config = format!("[Interface]\nPrivateKey = {key}\nListenPort = {port}\n");
        for peer in order.peers_of(self.host.tunnel_address, generation) {
            let (key, endpoint) = (&peer.keys[&generation], SocketAddr::new(peer.address, port));
            let _ = writeln!(
                config,
                "[Peer]\nPublicKey = {key}\nEndpoint = {endpoint}\nAllowedIPs = {}",
                peer.address
            );
        }
        run(Command::new("wg").args(["syncconf", device, "/dev/stdin"]), &config).with_action(action)?;
        // The route back to a peer leaves by another device. The loose filter accepts that, but only on a device with an address.
        sysctl(&format!("ipv4/conf/{device}/rp_filter"), "2")?;
        let setup = format!(
            "address replace 127.82.0.1/32 dev {device} scope host\nlink set {device} mtu {} up\n",
            order.underlay_mtu
        );
        ip(&["-batch", "-"], &setup).with_action(action)?;
        let route = format!("route replace default dev {device} table {port}\n");
        ip(&[self.ip_version(), "-batch", "-"], &route).map(drop).with_action(action)
    }

    /// Erases the keys of a device that is up, and frees its port.
    fn close(&self, slot: usize) -> Result<(), Error> {
        let device = &self.host.wireguard_device(slot);
        let close = || -> io::Result<()> {
            if with_links(|_, links| Ok(links.get(device).is_some_and(|link| link.settings.up)))? {
                run(Command::new("wg").args(["setconf", device, "/dev/null"]), "")?;
                ip(&["link", "set", device, "down"], "")?;
            }
            Ok(())
        };
        close().with_action(|| format!("close the WireGuard device {device}"))
    }

    fn apply_rules(&self, order: &TunnelOrder) -> Result<(), Error> {
        self.route(order).with_action(|| "set the routing rules of the tunnels".to_owned())?;
        if order.stage.generations_with_keys().next().is_some() {
            self.rulesets.apply(RULESET_NAME, &self.filter(order), || Ok(()))
        } else if self.rulesets.path(RULESET_NAME).exists() {
            self.rulesets.clear(RULESET_NAME, TABLE)
        } else {
            Ok(())
        }
    }

    /// Adds the missing routing rules before it deletes the obsolete ones, so that no packet is without a route.
    fn route(&self, order: &TunnelOrder) -> io::Result<()> {
        let (probed, sending) = (order.stage.next.map(port), port(order.stage.active));
        let probes = |port: u16, table: &dyn Display| {
            let first = probe_port(port);
            (probed == Some(port), format!("sport {first}-{} lookup {table}", first + 1))
        };
        let mut rules = vec![probes(VXLAN_PORT, &"main")];
        rules.extend(PORTS.map(|port| probes(port, &port)));
        rules.extend(PORTS.map(|port| (sending == port, format!("lookup {port}"))));
        rules.push((order.stage.active != CLEAR_TEXT, "unreachable".to_owned()));

        let listed: Vec<RoutingRule> = serde_json::from_str(&ip(&[self.ip_version(), "-json", "rule"], "")?)?;
        let present: BTreeSet<u32> =
            listed.iter().filter(|rule| rule.dport == Some(VXLAN_PORT)).map(|rule| rule.priority).collect();
        let (mut additions, mut deletions) = (String::new(), String::new());
        for (priority, (is_wanted, action)) in (FIRST_PRIORITY..).zip(rules) {
            // systemd-networkd deletes the rules of all protocols but the kernel's.
            let rule = format!(
                "priority {priority} protocol kernel iif lo ipproto 17 dport {VXLAN_PORT} {action}\n"
            );
            match (is_wanted, present.contains(&priority)) {
                (true, false) => additions += &format!("rule add {rule}"),
                (false, true) => deletions.insert_str(0, &format!("rule delete {rule}")),
                _ => {}
            }
        }
        let changes = additions + &deletions;
        if changes.is_empty() { Ok(()) } else { ip(&[self.ip_version(), "-batch", "-"], &changes).map(drop) }
    }

    fn filter(&self, order: &TunnelOrder) -> Ruleset {
        let mut rules = Ruleset::in_table(TABLE);
        let devices = (0..PORTS.len()).map(|slot| format!("\"{}\"", self.host.wireguard_device(slot)));
        rules.set(DEVICES, "type ifname;", devices);
        let hook = |hook: &str, priority: i32| {
            format!("type filter hook {hook} priority {priority}; policy accept;")
        };
        let (local, ip) = (self.host.tunnel_address, family(self.host.tunnel_address));
        // A stateful firewall would take a peer's probe for the answer to this host's own, and let a closed port pass the test.
        let untracked = |side: &str| {
            format!("{ip} {side} {local} udp sport {0}-{1} udp dport {0}-{1} notrack", PORTS[0], PORTS[1])
        };
        let only_tunnels =
            [format!("iifname @{DEVICES} udp dport {VXLAN_PORT} accept"), format!("iifname @{DEVICES} drop")];
        rules.chain(
            "received",
            &hook("prerouting", -300),
            only_tunnels.into_iter().chain([untracked("daddr")]),
        );

        // An ICMP error would quote a decrypted packet. The offset is that of the quoted destination port.
        let quote = if local.is_ipv4() {
            "icmp type { destination-unreachable, time-exceeded, parameter-problem } @th,240,16"
        } else {
            "icmpv6 type { destination-unreachable, time-exceeded, parameter-problem } @th,400,16"
        };
        let mut sent = vec![untracked("saddr"), format!("oifname != \"lo\" {quote} {VXLAN_PORT} drop")];
        if order.stage.active != CLEAR_TEXT && order.stage.next != Some(CLEAR_TEXT) {
            sent.push(format!(
                "{ip} saddr {local} udp dport {VXLAN_PORT} oifname != @{DEVICES} oifname != \"lo\" drop"
            ));
        }
        rules.chain("sent", &hook("output", -300), sent);
        let clear_text = (!order.stage.accepts_clear_text())
            .then(|| format!("udp dport {VXLAN_PORT} iifname != @{DEVICES} iifname != \"lo\" drop"));
        rules.chain("clear_text", &hook("input", 0), clear_text);
        rules
    }
}
