//! Reconciles the kernel of one host with the desired networks.
//!
//! Every operation is idempotent. Differences are applied in place, so unrelated traffic is not interrupted. Firewall rules are
//! installed before devices and routes, so no path is ever open unfiltered.

mod bridged;
pub(crate) mod check;
mod connect;
mod encryption;
mod fronts;
mod public_addresses;
pub(crate) mod traffic;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use tokio::runtime::Handle;
use uuid::Uuid;

use crate::addressing::AddressServers;
use crate::balancing::health::HealthMonitor;
use crate::balancing::in_service::MembersInService;
use crate::connections::transfer;
use crate::edge::Edge;
use crate::encryption::{Encryption, overhead};
use crate::error::{Error, ErrorContext as _};
use crate::firewall;
use crate::host::HostConfig;
use crate::host::policy::{HostPolicy, SharedPolicy};
use crate::host::tunnel_order::CLEAR_TEXT;
use crate::kernel::connections::entries::TrackedConnection;
use crate::kernel::links::{self, Link, LinkSettings, Tunnel, with_links};
use crate::kernel::namespace::{Namespace, in_namespace, sysctl};
use crate::kernel::netlink::Netlink;
use crate::kernel::nft::InstalledRulesets;
use crate::kernel::rule_changes::{self, RuleChanges};
use crate::kernel::tables::ForwardingTables;
use crate::kernel::{connections, marked_routes, rates};
use crate::network::health::HealthResults;
use crate::network::mac::Mac;
use crate::network::reserved::{FRONT_PREFIX, LOOPBACK, TAP_PREFIX, TUNNEL, WAN, advertised_resolver};
use crate::network::{Network, tap};
use crate::provider_links::ProviderLinks;
use crate::proxy::Proxies;
use crate::routers::RouteTables;
use crate::routing::{self};
use crate::tunnels::TunnelFilter;
use crate::uplink::Uplink;
use crate::uplink::survey::HostSurvey;

/// Enables forwarding, and proxy ARP for any address that has a route. Firewall rules check source addresses.
const SYSCTLS: [(&str, &str); 9] = [
    ("ipv4/conf/all/rp_filter", "0"),
    ("ipv4/conf/default/rp_filter", "0"),
    ("ipv4/conf/default/proxy_arp", "1"),
    ("ipv6/conf/default/addr_gen_mode", "1"),
    ("ipv6/conf/default/accept_dad", "0"),
    ("ipv4/ip_forward", "1"),
    ("ipv6/conf/all/forwarding", "1"),
    // Allows binding the guests' resolver addresses, which are not local (`dns.rs`).
    ("ipv4/ip_nonlocal_bind", "1"),
    ("ipv6/ip_nonlocal_bind", "1"),
];

/// The networks of a host. Calls for the same network must not overlap.
#[derive(Debug, Clone)]
pub struct DataPlane {
    host: HostConfig,
    rulesets: InstalledRulesets,
    edge: Option<Edge>,
    uplink: Uplink,
    policy: SharedPolicy,
    addressing: AddressServers,
    health: HealthMonitor,
    proxies: Proxies,
    tunnels: TunnelFilter,
    encryption: Encryption,
    provider_links: ProviderLinks,
}

impl DataPlane {
    /// Creates the data plane without changing the kernel. The DHCP and DNS servers will run on `runtime`.
    pub fn new(host: HostConfig, runtime: Handle) -> DataPlane {
        let notes = InstalledRulesets(host.rulesets_dir.clone());
        let policy = SharedPolicy::default();
        let edge =
            host.provider.clone().map(|provider| Edge::new(&host, provider, policy.clone(), notes.clone()));
        let uplink = Uplink::new(host.clone(), policy.clone(), notes.clone());
        let tunnels = TunnelFilter::new(host.namespace.clone(), notes.clone());
        DataPlane {
            health: HealthMonitor::new(host.rulesets_dir.clone()),
            proxies: Proxies::new(&host),
            encryption: Encryption::new(host.clone(), notes.clone()),
            provider_links: ProviderLinks::new(host.clone()),
            host,
            rulesets: notes,
            edge,
            uplink,
            policy,
            addressing: AddressServers::new(runtime),
            tunnels,
        }
    }

    /// Replaces the policy. It takes effect with the next [`DataPlane::survey`].
    pub fn set_policy(&self, policy: HostPolicy) {
        self.policy.set(policy);
    }

    /// Reads the host's own network configuration, and adapts the rules for external traffic to it and to the policy.
    ///
    /// # Errors
    /// When the kernel cannot be read, or rejects the edge's rules.
    pub fn survey(&self) -> Result<HostSurvey, Error> {
        self.edge.iter().try_for_each(Edge::update_rules)?;
        let provider_links = self.provider_links.survey(&self.policy.get().provider_networks)?;
        Ok(HostSurvey { provider_links, ..self.uplink.survey()? })
    }

    /// Returns whether networks have a way out, and the address that leads to their resolver. After either has changed, all
    /// networks must be applied again.
    pub fn external_access(&self) -> (bool, Option<IpAddr>) {
        match &self.host.provider {
            Some(provider) => (true, advertised_resolver(&provider.resolvers)),
            None => (self.uplink.is_enabled(), self.uplink.resolver()),
        }
    }

    /// Reinstalls the rules in the host's own namespace if another program removed them. No other program changes the rules in the
    /// namespaces of networks.
    ///
    /// # Errors
    /// When the kernel rejects the rules.
    pub fn restore_host_rules(&self) -> Result<(), Error> {
        self.tunnels.restore().and(self.encryption.restore())
    }

    /// Subscribes to the changes of the rules in the host's own namespace. Must be called on a runtime.
    ///
    /// # Errors
    /// When the kernel refuses the subscription.
    pub fn host_rule_changes(&self) -> Result<RuleChanges, Error> {
        let action = || "watch the host's nftables rules".to_owned();
        let socket = in_namespace(&self.host.namespace, || rule_changes::subscribe().with_action(action))?;
        RuleChanges::new(socket).with_action(action)
    }

    /// Reconciles the kernel with `network`. Taps that are not attached yet are skipped.
    ///
    /// # Errors
    /// When the kernel rejects a change. Earlier changes remain, and another call resumes the work.
    pub fn apply(&self, network: &Network) -> Result<(), Error> {
        let network = &self.served(network);
        let namespace = self.namespace(network.uid);
        if !namespace.exists() {
            self.rulesets.forget(&network.uid.to_string())?;
            self.rulesets.forget(&bridged::frames_note(network.uid))?;
            self.health.forget(network.uid)?;
            namespace.create()?;
        }
        if let Some(bridging) = &network.bridging {
            return self.apply_bridged(network, bridging, &namespace.path());
        }
        let (path, (is_external, _)) = (namespace.path(), self.external_access());
        let health = self.health(network);
        in_namespace(&path, || {
            SYSCTLS.iter().try_for_each(|(name, value)| sysctl(name, value))?;
            self.apply_rules(network, &health)
        })?;
        self.policy.get().tunnels.iter().try_for_each(|order| self.encryption.guard(order))?;
        // Include this host, so that the filter exists as long as any tunnel does.
        self.tunnels.admit(network.vni, &network.hosts(self.host.tunnel_address))?;
        self.ensure_tunnel(network, &path)?;
        self.apply_fronts(network, &health, &path)?;
        if let Some(edge) = &self.edge {
            edge.join(network, &path)?;
        } else if is_external {
            self.uplink.join(network, &path)?;
        }
        in_namespace(&path, || {
            self.apply_tunnel_gate(network)?;
            self.apply_devices(network).with_action(|| format!("set the routes of network {}", network.uid))
        })?;
        self.apply_proxies(network, &health)?;
        self.health.watch(network, &path)?;
        self.addressing.serve(network, &path, self.external_access().1)
    }

    /// Returns the results of this host's health checks in a network.
    pub fn health(&self, network: &Network) -> HealthResults {
        self.health.results(network)
    }

    /// Waits until the results of health checks or the states of proxies have changed, and returns their networks. The results take effect with the next
    /// [`DataPlane::apply_health`] or [`DataPlane::apply`].
    pub async fn health_changed(&self) -> BTreeSet<Uuid> {
        self.health.changed().await
    }

    /// Updates the members in service of a network that has been applied.
    ///
    /// # Errors
    /// When the kernel rejects the rules.
    pub fn apply_health(&self, network: &Network) -> Result<(), Error> {
        let health = self.health(network);
        self.apply_proxies(network, &health)?;
        self.apply_front_rules(network, &health)?;
        in_namespace(&self.path(network.uid), || self.apply_rules(&self.served(network), &health))
    }

    /// Returns the network without the public addresses that cannot reach this host. Their guests still get out, from the host's
    /// address.
    fn served(&self, network: &Network) -> Network {
        network.with_public_addresses(|address| self.edge.is_some() || self.host.uplink.routes(address))
    }

    /// Installs the rules, and re-evaluates the tracked connections if they changed. Runs in the network's namespace.
    fn apply_rules(&self, network: &Network, health: &HealthResults) -> Result<(), Error> {
        self.health.save(network.uid, health)?;
        let rules = match &network.bridging {
            Some(bridging) => firewall::bridged::rules(network, bridging),
            None => {
                let local = self.host.tunnel_address;
                let overhead = if self.active_generation() == CLEAR_TEXT { 0 } else { overhead(local) };
                firewall::rules(network, health, local, self.external_access().0, overhead)
            }
        };
        self.rulesets.apply(&network.uid.to_string(), &rules, || {
            // A packet outside the TCP window would skip the translation of a balancer or a NAT gateway, and make the client reset its connection.
            sysctl(
                "netfilter/nf_conntrack_tcp_be_liberal",
                if network.balancers.is_empty() && network.routers.is_empty() { "0" } else { "1" },
            )?;
            let (members, routes) = (MembersInService::of(network, health), RouteTables::of(network));
            let reevaluate = || {
                let network = bridged::with_used_addresses(network)?;
                connections::reevaluate(&mut Netlink::default(), |connection| {
                    network.judge(&members, &routes, connection)
                })
            };
            reevaluate().with_action(|| format!("re-evaluate the connections of network {}", network.uid))
        })
    }

    /// Admits the tunnel's frames for routers while the network has any. Runs in the network's namespace.
    fn apply_tunnel_gate(&self, network: &Network) -> Result<(), Error> {
        let note = gate_note(network.uid);
        if !network.routers.is_empty() {
            self.rulesets.apply(&note, &firewall::routers::tunnel_gate(), || Ok(()))
        } else if self.rulesets.path(&note).exists() {
            self.rulesets.clear(&note, firewall::routers::GATE_TABLE)
        } else {
            Ok(())
        }
    }

    /// Moves a NIC's tap from the host's namespace into its network, unless it is already there.
    ///
    /// # Errors
    /// When the tap does not exist, or the kernel rejects a change.
    pub fn attach(&self, network: &Network, nic: Uuid) -> Result<(), Error> {
        let tap = tap(nic);
        let path = self.path(network.uid);
        let action = || format!("move {tap} into network {}", network.uid);
        if !in_namespace(&path, || with_links(|_, links| Ok(links.contains_key(&tap))).with_action(action))? {
            let namespace = File::open(&path).with_action(action)?;
            let move_tap = |netlink: &mut Netlink, links: &BTreeMap<String, Link>| match links.get(&tap) {
                Some(link) => links::move_to_namespace(netlink, link.index, &namespace),
                None => {
                    Err(io::Error::new(io::ErrorKind::NotFound, "device not found; start its guest first"))
                }
            };
            in_namespace(&self.host.namespace, || with_links(move_tap).with_action(action))?;
            self.addressing.forget(nic);
        }
        self.apply(network)
    }

    /// Returns whether a NIC's guest has requested its addresses since the NIC was attached. Requests to an earlier agent process
    /// are not known.
    pub fn has_dhcp_request(&self, nic: Uuid) -> bool {
        self.addressing.has_dhcp_request(nic)
    }

    /// Returns the tracked TCP and UDP connections of a NIC whose guest has left this host, and stops translating those that it
    /// opened to a load balancer.
    ///
    /// # Errors
    /// When the kernel cannot be read.
    pub fn connections(&self, network: &Network, nic: Uuid) -> Result<Vec<TrackedConnection>, Error> {
        let export = || {
            let network = bridged::with_used_addresses(network)?;
            let addresses =
                network.nics.iter().find(|local| local.uid == nic).map_or(&[][..], |nic| &nic.addresses);
            transfer::export(&mut Netlink::default(), &network, self.host.tunnel_address, addresses)
        };
        in_namespace(&self.path(network.uid), || {
            export().with_action(|| format!("list the connections of NIC {nic}"))
        })
    }

    /// Tracks connections that another host has tracked until now.
    ///
    /// # Errors
    /// When the kernel rejects an entry.
    pub fn track(&self, network: &Network, connections: &[TrackedConnection]) -> Result<(), Error> {
        let import =
            || transfer::import(&mut Netlink::default(), network, self.host.tunnel_address, connections);
        in_namespace(&self.path(network.uid), || {
            import().with_action(|| format!("add connections to network {}", network.uid))
        })
    }

    /// Removes a network entirely. Does nothing if it does not exist.
    ///
    /// # Errors
    /// When a guest's tap is still in the network, or the kernel rejects a change.
    pub fn remove(&self, network: Uuid) -> Result<(), Error> {
        let namespace = self.namespace(network);
        if namespace.exists() {
            let path = namespace.path();
            let action = || format!("remove network {network}");
            let vni = in_namespace(&path, || with_links(|_, links| vni_of_empty(links)).with_action(action))?;
            // Do this before deleting the tunnel: after a crash, the agent recovers the VNI from that device.
            if let Some(vni) = vni {
                self.edge.as_ref().map_or_else(|| self.uplink.leave(vni), |edge| edge.leave(vni))?;
                self.tunnels.admit(vni, &BTreeSet::new())?;
            }
            self.remove_fronts(&path, &[])?;
            if vni.is_none() {
                self.provider_links.remove(&path)?;
            }
            // The kernel would delete these devices with the namespace, but asynchronously, and another network may reuse the VNI at
            // once.
            let clear = |netlink: &mut Netlink, links: &BTreeMap<String, Link>| {
                let joints = [TUNNEL, WAN].into_iter().filter_map(|name| links.get(name));
                joints.into_iter().try_for_each(|link| links::delete(netlink, link.index))
            };
            in_namespace(&path, || with_links(clear).with_action(action))?;
            self.addressing.shut_down(network);
            namespace.delete()?;
        }
        self.health.forget(network)?;
        self.rulesets.forget(&gate_note(network))?;
        self.rulesets.forget(&bridged::frames_note(network))?;
        self.rulesets.forget(&network.to_string())
    }

    /// Returns the path of a network's namespace.
    pub(crate) fn path(&self, network: Uuid) -> PathBuf {
        self.namespace(network).path()
    }

    fn namespace(&self, network: Uuid) -> Namespace {
        Namespace::named(format!("{}-{network}", self.host.name), self.host.mounts_of)
    }

    /// Creates the VXLAN device to other hosts, or recreates it if its parameters differ.
    fn ensure_tunnel(&self, network: &Network, path: &Path) -> Result<(), Error> {
        let wanted = Tunnel { vni: network.vni, local: self.host.tunnel_address, source_port: None };
        // The gate's chain disappears with the old device.
        self.ensure_vxlan(path, wanted, || self.rulesets.forget(&gate_note(network.uid)))
    }

    /// Gives the namespace at `path` this VXLAN device. Calls `before_creation` unless it has it already.
    fn ensure_vxlan(
        &self,
        path: &Path,
        wanted: Tunnel,
        before_creation: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let action = || format!("create the tunnel with VNI {}", wanted.vni);
        let exists = in_namespace(path, || {
            let right = |netlink: &mut Netlink, links: &BTreeMap<String, Link>| match links.get(TUNNEL) {
                Some(link) if link.tunnel == Some(wanted) => Ok(true),
                Some(link) => links::delete(netlink, link.index).map(|()| false),
                None => Ok(false),
            };
            with_links(right).with_action(action)
        })?;
        if exists {
            return Ok(());
        }
        before_creation()?;
        let namespace = File::open(path).with_action(action)?;
        let add = || links::add_tunnel(&mut Netlink::default(), TUNNEL, wanted, &namespace);
        in_namespace(&self.host.namespace, || add().with_action(action))
    }

    /// Configures the devices, then addresses, neighbours and routes. Runs in the network's namespace.
    fn apply_devices(&self, network: &Network) -> io::Result<()> {
        with_links(|netlink, links| {
            let tunnel = Mac::of_host(self.host.tunnel_address);
            for (name, link) in links {
                let (mac, mtu) = match name.as_str() {
                    LOOPBACK => (None, link.settings.mtu),
                    TUNNEL => (Some(tunnel), network.mtu),
                    WAN => (None, network.mtu),
                    front if front.starts_with(FRONT_PREFIX) => (None, network.mtu),
                    tap if network.nics.iter().any(|nic| nic.tap() == tap) => {
                        // Send proxy ARP replies without delay.
                        std::fs::write(format!("/proc/sys/net/ipv4/neigh/{tap}/proxy_delay"), "0")?;
                        (Some(Mac::GATEWAY), network.mtu)
                    }
                    _ => continue,
                };
                links::configure(netlink, link, LinkSettings { mac, mtu, up: true })?;
            }
            for nic in &network.nics {
                rates::shape(netlink, links, &nic.tap(), nic.mbit_per_second)?;
            }
            rates::remove_stale_shapers(netlink, links)?;
            let old = ForwardingTables::read(netlink)?;
            routing::tables(network, links).write(&old, netlink)?;
            marked_routes::write(netlink, &routing::by_mark(network, self.host.tunnel_address, links))
        })
    }
}

fn gate_note(network: Uuid) -> String {
    format!("{network}-gate")
}

/// Returns the VNI of a network, if it has a tunnel. Fails if the network still has a tap.
fn vni_of_empty(links: &BTreeMap<String, Link>) -> io::Result<Option<u32>> {
    match links.keys().find(|name| name.starts_with(TAP_PREFIX)) {
        Some(tap) => Err(io::Error::other(format!("{tap} is still attached; stop its guest first"))),
        None => Ok(links.get(TUNNEL).and_then(|link| link.tunnel).map(|tunnel| tunnel.vni)),
    }
}
