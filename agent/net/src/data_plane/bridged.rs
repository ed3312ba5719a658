//! Realises a bridged network: a namespace with a bridge between the guests' taps and the link to the site.
//!
//! The bridge learns no addresses. Each guest has a static forwarding entry, and all other unicast frames go to the site only.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::path::Path;

use rustix::net::{AddressFamily, SendFlags, SocketType, sendto, socket};
use uuid::Uuid;

use super::DataPlane;
use crate::error::{Error, ErrorContext as _};
use crate::firewall::frames;
use crate::kernel::bridges::{self, Device};
use crate::kernel::links::{Link, with_links};
use crate::kernel::namespace::{in_namespace, sysctl};
use crate::kernel::packet::BroadcastAddress;
use crate::kernel::rates;
use crate::kernel::tables::{ForwardingTables, NextHop};
use crate::network::health::HealthResults;
use crate::network::mac::Mac;
use crate::network::reserved::{BRIDGE, HOST, HOST_V6, LOOPBACK, SITE};
use crate::network::{Bridging, Network};

const SYSCTLS: [(&str, &str); 8] = [
    // Security groups depend on these two, which exist only with the module br_netfilter. Without it, no guest is attached.
    ("bridge/bridge-nf-call-iptables", "1"),
    ("bridge/bridge-nf-call-ip6tables", "1"),
    // The namespace is no station of the site's network.
    ("ipv4/ip_forward", "0"),
    ("ipv6/conf/all/forwarding", "0"),
    ("ipv6/conf/default/accept_ra", "0"),
    ("ipv6/conf/default/addr_gen_mode", "1"),
    ("ipv4/conf/all/rp_filter", "0"),
    ("ipv4/conf/default/rp_filter", "0"),
];

pub(super) fn frames_note(network: Uuid) -> String {
    format!("{network}-frames")
}

impl DataPlane {
    pub(super) fn apply_bridged(
        &self,
        network: &Network,
        bridging: &Bridging,
        path: &Path,
    ) -> Result<(), Error> {
        in_namespace(path, || {
            SYSCTLS.iter().try_for_each(|(name, value)| sysctl(name, value))?;
            self.rulesets.apply(&frames_note(network.uid), &frames::rules(network, bridging), || Ok(()))?;
            self.apply_rules(network, &HealthResults::default())
        })?;
        // A guest is better off running without its site than not at all. The survey reports the cause, and the link is repaired later.
        if let Err(error) = self.connect_to_site(network, bridging, path) {
            tracing::warn!(network = %network.uid, %error, "a network has no link to its provider network");
        }
        apply_ports(network, path)
    }

    /// Restores the link of a bridged network that has been applied, after the host's own interfaces have changed. Does nothing for
    /// any other network.
    ///
    /// # Errors
    /// When the kernel rejects a change.
    pub fn repair_link(&self, network: &Network) -> Result<(), Error> {
        let path = self.path(network.uid);
        match &network.bridging {
            Some(bridging) if self.connect_to_site(network, bridging, &path)? => apply_ports(network, &path),
            _ => Ok(()),
        }
    }

    fn connect_to_site(&self, network: &Network, bridging: &Bridging, path: &Path) -> Result<bool, Error> {
        self.provider_links.connect(path, &network.vni.to_string(), bridging.link.as_ref(), network.mtu)
    }
}

/// Returns `network` with the addresses that its guests use without having declared them, so that their connections are recognised.
/// Runs in the network's namespace.
pub(super) fn with_used_addresses(network: &Network) -> io::Result<Cow<'_, Network>> {
    if network.bridging.is_none() {
        return Ok(Cow::Borrowed(network));
    }
    let used = frames::used_addresses()?;
    Ok(Cow::Owned(network.with_used_addresses(|nic| used.get(&nic.tap()).cloned().unwrap_or_default())))
}

fn apply_ports(network: &Network, path: &Path) -> Result<(), Error> {
    let apply = || {
        let is_link_new = add_ports(network)?;
        with_links(|netlink, links| {
            for nic in &network.nics {
                rates::shape(netlink, links, &nic.tap(), nic.mbit_per_second)?;
            }
            rates::remove_stale_shapers(netlink, links)?;
            routes_to_guests(network, links).write(&ForwardingTables::read(netlink)?, netlink)?;
            set_entries(network, links, is_link_new)
        })
    };
    in_namespace(path, || apply().with_action(|| format!("set up the bridge of network {}", network.uid)))
}

/// Adds the taps and the link to the bridge, which is created if necessary. Returns whether the link was added.
fn add_ports(network: &Network) -> io::Result<bool> {
    let (devices, mtu, mut script) = (Device::all()?, network.mtu, String::new());
    let find = |name: &str| devices.iter().find(|device| device.name == name);
    if find(BRIDGE).is_none() {
        script += &format!("link add name {BRIDGE} address {} type bridge mcast_snooping 0\n", Mac::GATEWAY);
    }
    // A port comes up last, so one that is up has all its settings.
    let is_ready = |device: &Device| device.has_flag("UP") && device.master.is_some() && device.mtu == mtu;
    let names = network.nics.iter().map(|nic| nic.tap()).chain([SITE.to_owned()]);
    let ports: Vec<String> =
        names.filter(|name| find(name).is_some_and(|device| !is_ready(device))).collect();
    for port in &ports {
        let flood = if port == SITE { "on" } else { "off" };
        script += &format!(
            "link set dev {port} mtu {mtu} master {BRIDGE}\n\
             link set dev {port} type bridge_slave learning off flood {flood}\n\
             link set dev {port} up\n"
        );
    }
    for name in
        [LOOPBACK, BRIDGE].into_iter().filter(|name| !find(name).is_some_and(|device| device.has_flag("UP")))
    {
        script += &format!("link set dev {name} up\n");
    }
    bridges::ip(&script).map(|()| ports.iter().any(|port| port == SITE))
}

/// Computes the tables through which the host reaches its guests (`DataPlane::connect`).
fn routes_to_guests(network: &Network, links: &BTreeMap<String, Link>) -> ForwardingTables {
    let mut tables = ForwardingTables::default();
    let (Some(loopback), Some(bridge)) = (links.get(LOOPBACK), links.get(BRIDGE)) else { return tables };
    tables
        .addresses
        .extend([(loopback.index, IpAddr::V4(HOST).into()), (loopback.index, IpAddr::V6(HOST_V6).into())]);
    for nic in &network.nics {
        for address in &nic.addresses {
            tables.routes.insert((*address).into(), NextHop::Device(bridge.index));
            tables.neighbours.insert((bridge.index, *address), nic.mac);
        }
    }
    tables
}

/// Directs the frames for the guests that run on this host to their taps, and tells the site's switches about those that are new here.
fn set_entries(network: &Network, links: &BTreeMap<String, Link>, is_link_new: bool) -> io::Result<()> {
    let present = network.nics.iter().filter(|nic| !nic.standby && links.contains_key(&nic.tap()));
    let (wanted, old): (BTreeSet<_>, _) =
        (present.map(|nic| (nic.tap(), nic.mac)).collect(), bridges::static_entries()?);
    let removals = old.difference(&wanted).map(|(tap, mac)| format!("fdb delete {mac} dev {tap} master\n"));
    let additions =
        wanted.difference(&old).map(|(tap, mac)| format!("fdb replace {mac} dev {tap} master static\n"));
    bridges::bridge(&removals.chain(additions).collect::<String>())?;
    let Some(site) = links.get(SITE) else { return Ok(()) };
    for (_, mac) in wanted.iter().filter(|entry| is_link_new || !old.contains(entry)) {
        // The guest's own traffic has the same effect, so a failure costs only time.
        announce(site.index, *mac)
            .unwrap_or_else(|error| tracing::debug!(%mac, %error, "cannot announce a guest"));
    }
    Ok(())
}

/// Sends a RARP request in the name of a guest, as QEMU does. Switches learn the guest's port from it, and stations ignore it.
fn announce(device: u32, Mac(mac): Mac) -> io::Result<()> {
    // The EtherType; Ethernet and IPv4, with addresses of 6 and 4 bytes; a reverse request.
    let header = [0x80, 0x35, 0, 1, 8, 0, 6, 4, 0, 3];
    let frame = [&[0xff; 6][..], &mac, &header, &mac, &[0; 4], &mac, &[0; 22]].concat();
    let socket = socket(AddressFamily::PACKET, SocketType::RAW, None)?;
    sendto(&socket, &frame, SendFlags::DONTWAIT, &BroadcastAddress::on(device))?;
    Ok(())
}
