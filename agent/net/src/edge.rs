//! The edge of a host: a network namespace that holds the provider interface and routes between tenant networks and the external
//! network.
//!
//! A veth pair connects each network to the edge. A guest's public address is a route here, with a proxy ARP or NDP entry on the
//! provider interface. Traffic of guests without one is translated first to the network's transit address, derived from its VNI, and
//! then to the host's address. A network changes only the entries of its own device, so networks do not block each other.

mod announce;
mod ownership;
mod standby;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ipnet::IpNet;
use parking_lot::Mutex;

use crate::error::{Error, ErrorContext as _};
use crate::firewall::external;
use crate::host::policy::SharedPolicy;
use crate::host::{HostConfig, ProviderConfig};
use crate::kernel::links::{self, Link, LinkSettings, with_links};
use crate::kernel::namespace::{Namespace, in_namespace, sysctl};
use crate::kernel::netlink::Netlink;
use crate::kernel::nft::InstalledRulesets;
use crate::kernel::tables::{DEFAULT_ROUTES, ForwardingTables, NextHop};
use crate::network::mac::{Mac, VethEnd};
use crate::network::reserved::{WAN, transit};
use crate::network::{FrontRole, Network};

const SYSCTLS: [(&str, &str); 8] = [
    ("ipv4/conf/all/rp_filter", "0"),
    ("ipv4/conf/default/rp_filter", "0"),
    // Two guests of one network may communicate through their public addresses.
    ("ipv4/conf/all/send_redirects", "0"),
    ("ipv4/conf/default/send_redirects", "0"),
    ("ipv6/conf/default/accept_dad", "0"),
    ("ipv4/ip_forward", "1"),
    ("ipv6/conf/all/forwarding", "1"),
    ("ipv6/conf/all/proxy_ndp", "1"),
];

#[derive(Debug, Clone)]
pub(crate) struct Edge {
    pub(crate) namespace: Namespace,
    host: PathBuf,
    tunnel_address: IpAddr,
    pub(crate) provider: ProviderConfig,
    policy: SharedPolicy,
    rulesets: InstalledRulesets,
    /// True once the edge is set up. The mutex serialises the setup between networks.
    created: Arc<Mutex<bool>>,
    /// Set while the provider interface is kept down.
    disconnected: Arc<AtomicBool>,
    standby: standby::Standby,
}

impl Edge {
    pub(crate) fn new(
        host: &HostConfig,
        provider: ProviderConfig,
        policy: SharedPolicy,
        notes: InstalledRulesets,
    ) -> Edge {
        let namespace = Namespace::named(format!("{}-edge", host.name), host.mounts_of);
        Edge {
            namespace,
            host: host.namespace.clone(),
            tunnel_address: host.tunnel_address,
            provider,
            policy,
            rulesets: notes,
            created: Arc::default(),
            disconnected: Arc::default(),
            standby: standby::Standby::default(),
        }
    }

    /// Connects the network whose namespace is at `path` to the edge, and announces its public addresses.
    pub(crate) fn join(&self, network: &Network, path: &Path) -> Result<(), Error> {
        if self.disconnected.load(Ordering::Acquire) {
            return Ok(());
        }
        self.ensure()?;
        let name = device(network.vni);
        let action = || format!("connect network {} to the external network", network.uid);
        let namespace = File::open(path).with_action(action)?;
        in_namespace(&self.namespace.path(), || {
            let add = |netlink: &mut Netlink, links: &BTreeMap<String, Link>| match links.get(&name) {
                Some(_) => Ok(()),
                None => {
                    let macs = [VethEnd::Edge, VethEnd::Network].map(|end| Mac::of_pair(network.vni, end));
                    links::add_pair(netlink, [&name, WAN], macs, &namespace)
                }
            };
            with_links(add).with_action(action)?;
            with_links(|netlink, links| self.announce(netlink, links, network)).with_action(action)
        })
    }

    /// Adapts the rules to the current policy, if the edge exists.
    pub(crate) fn update_rules(&self) -> Result<(), Error> {
        let _turn = self.created.lock();
        self.path().map_or(Ok(()), |path| in_namespace(&path, || self.apply_rules()))
    }

    fn apply_rules(&self) -> Result<(), Error> {
        self.rulesets.apply("edge", &external::edge(&self.provider, &self.policy.get()), || Ok(()))
    }

    /// Returns the path of the edge's namespace, once it exists.
    pub(crate) fn path(&self) -> Option<PathBuf> {
        self.namespace.exists().then(|| self.namespace.path())
    }

    /// Withdraws a network's public addresses. The edge's veth device disappears when its peer is deleted.
    pub(crate) fn leave(&self, vni: u32) -> Result<(), Error> {
        if !self.namespace.exists() {
            return Ok(());
        }
        let forget = |netlink: &mut Netlink, links: &BTreeMap<String, Link>| match links.get(&device(vni)) {
            Some(link) => {
                self.standby.forget(vni);
                self.replace(netlink, links, link.index, ForwardingTables::default())
            }
            None => Ok(()),
        };
        in_namespace(&self.namespace.path(), || {
            with_links(forget).with_action(|| format!("disconnect VNI {vni} from the external network"))
        })
    }

    fn announce(
        &self,
        netlink: &mut Netlink,
        links: &BTreeMap<String, Link>,
        network: &Network,
    ) -> io::Result<()> {
        let (Some(link), Some(provider)) =
            (links.get(&device(network.vni)), links.get(&self.provider.interface))
        else {
            return Err(io::Error::new(
                io::ErrorKind::NotFound,
                format!("{} is not in the edge namespace", self.provider.interface),
            ));
        };
        links::configure(netlink, link, LinkSettings { mac: None, mtu: network.mtu, up: true })?;
        let mut tables = ForwardingTables::default();
        let public = network.announced_addresses().filter(|address| self.provider.is_assignable(*address));
        // A standby has the route at all times, and `standby.rs` adds and removes the proxy entry.
        let standby = network
            .front_addresses(FrontRole::Standby)
            .filter(|address| self.provider.is_assignable(*address));
        self.stand_by(network.vni, standby.clone().collect(), provider)?;
        for address in public.clone().chain(standby).chain(transit(network.vni)) {
            tables.routes.insert(address.into(), NextHop::Device(link.index));
            tables.neighbours.insert((link.index, address), Mac::of_pair(network.vni, VethEnd::Network));
        }
        tables.proxies.extend(public.map(|address| (provider.index, address)));
        self.replace(netlink, links, link.index, tables)
    }

    /// Replaces all entries that belong to a network's device `index` with `new`.
    fn replace(
        &self,
        netlink: &mut Netlink,
        links: &BTreeMap<String, Link>,
        index: u32,
        new: ForwardingTables,
    ) -> io::Result<()> {
        let mut old = ForwardingTables::read(netlink)?;
        let proxies = std::mem::take(&mut old.proxies);
        let mut old = old.only(index);
        let provider = links.get(&self.provider.interface).map(|link| link.index);
        let is_own = |(at, address): &(u32, IpAddr)| {
            let is_standby =
                new.routes.contains_key(&IpNet::from(*address)) && !new.proxies.contains(&(*at, *address));
            Some(*at) == provider
                && !is_standby
                && (old.routes.contains_key(&IpNet::from(*address)) || new.proxies.contains(&(*at, *address)))
        };
        let own: BTreeSet<(u32, IpAddr)> = proxies.into_iter().filter(is_own).collect();
        old.proxies = own;
        ownership::hold(new.proxies.difference(&old.proxies).map(|(_, address)| *address))?;
        new.write(&old, netlink)?;
        let mac = links.get(&self.provider.interface).and_then(|link| link.settings.mac);
        for (index, address) in new.proxies.difference(&old.proxies) {
            mac.map_or(Ok(()), |mac| announce::announce(*index, mac, *address))?;
        }
        Ok(())
    }

    /// Creates the edge namespace and moves the provider interface into it, if not yet done.
    pub(crate) fn ensure(&self) -> Result<(), Error> {
        let mut created = self.created.lock();
        if *created {
            return Ok(());
        }
        let provider = &self.provider.interface;
        let action = || format!("create the edge namespace with interface {provider}");
        if !self.namespace.exists() {
            self.rulesets.forget("edge")?;
            self.namespace.create()?;
        }
        let path = self.namespace.path();
        in_namespace(&path, || {
            SYSCTLS.iter().try_for_each(|(name, value)| sysctl(name, value))?;
            self.apply_rules()
        })?;
        let has_interface = in_namespace(&path, || {
            with_links(|_, links| Ok(links.contains_key(provider))).with_action(action)
        })?;
        if !has_interface {
            let namespace = File::open(&path).with_action(action)?;
            let move_interface =
                |netlink: &mut Netlink, links: &BTreeMap<String, Link>| match links.get(provider) {
                    Some(link) => {
                        self.check_spare(netlink, link)?;
                        links::move_to_namespace(netlink, link.index, &namespace)
                    }
                    None => Err(io::Error::new(io::ErrorKind::NotFound, "interface not found on this host")),
                };
            in_namespace(&self.host, || with_links(move_interface).with_action(action))?;
        }
        in_namespace(&path, || {
            for version in ["ipv4", "ipv6"] {
                sysctl(&format!("{version}/neigh/{provider}/proxy_delay"), "0")?;
            }
            with_links(|netlink, links| self.address(netlink, links)).with_action(action)?;
            self.install_yield_rules().with_action(action)
        })?;
        *created = true;
        Ok(())
    }

    /// Fails if `link` carries the host's tunnel address. Moving an interface removes its addresses, and the host could then not be
    /// reached to undo the move.
    fn check_spare(&self, netlink: &mut Netlink, link: &Link) -> io::Result<()> {
        let addresses = ForwardingTables::read(netlink)?.only(link.index).addresses;
        if addresses.iter().any(|(_, own)| own.addr() == self.tunnel_address) {
            return Err(io::Error::other(
                "it carries the host's own address; set provider-interface to another interface, or to a VLAN or macvlan on it",
            ));
        }
        Ok(())
    }

    /// Configures the addresses and default routes of the provider interface.
    fn address(&self, netlink: &mut Netlink, links: &BTreeMap<String, Link>) -> io::Result<()> {
        let Some(link) = links.get(&self.provider.interface) else { return Ok(()) };
        links::configure(netlink, link, LinkSettings { up: true, ..link.settings })?;
        let mut tables = ForwardingTables::default();
        tables.addresses.extend(self.provider.addresses.iter().map(|address| (link.index, *address)));
        let routes = self.provider.gateways.iter().map(|gateway| {
            (DEFAULT_ROUTES[usize::from(gateway.is_ipv6())], NextHop::Router(link.index, *gateway))
        });
        tables.routes.extend(routes);
        tables.write(&ForwardingTables::read(netlink)?.only(link.index), netlink)
    }
}

/// Returns the name of the edge's end of the veth pair to a network.
pub(crate) fn device(vni: u32) -> String {
    format!("w{vni}")
}
