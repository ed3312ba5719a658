//! Creates and removes the fronts of load balancers that are public or have a proxy.
//!
//! ```text
//!   edge ──> network: public to virtual address ──> front: virtual address to member ──> network ──> member
//! ```
//!
//! A front is a namespace that is plugged into its network like a guest. Its conntrack table is separate, so the network tracks a
//! connection to a member in the same way whichever front it came through. That lets connections survive a change of fronts.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::LazyLock;

use ipnet::IpNet;
use uuid::Uuid;

use crate::balancing::in_service::MembersInService;
use crate::balancing::proxy_addresses;
use crate::data_plane::DataPlane;
use crate::error::{Error, ErrorContext as _};
use crate::firewall::fronts;
use crate::kernel::connections;
use crate::kernel::links::{self, Link, LinkSettings, with_links};
use crate::kernel::namespace::{Namespace, in_namespace, sysctl};
use crate::kernel::netlink::Netlink;
use crate::kernel::tables::{DEFAULT_ROUTES, ForwardingTables, GATEWAY_V6, NextHop};
use crate::network::connection::{Connection, Verdict};
use crate::network::health::HealthResults;
use crate::network::mac::Mac;
use crate::network::reserved::{FRONT_PREFIX, LOOPBACK};
use crate::network::{Front, Network};
use crate::proxy::config::ProxyConfig;
use crate::proxy::{ProxyState, ProxyTraffic};

/// The device that leads from a front to its network.
const NETWORK_DEVICE: &str = "eth0";

const SYSCTLS: [(&str, &str); 9] = [
    // The proxy has no capabilities, and opens many short connections.
    ("ipv4/ip_unprivileged_port_start", "0"),
    ("ipv4/tcp_tw_reuse", "1"),
    ("ipv4/conf/all/rp_filter", "0"),
    ("ipv4/conf/default/rp_filter", "0"),
    // Every packet leaves by the device on which it came.
    ("ipv4/conf/all/send_redirects", "0"),
    ("ipv4/conf/default/send_redirects", "0"),
    ("ipv6/conf/default/addr_gen_mode", "1"),
    ("ipv4/ip_forward", "1"),
    ("ipv6/conf/all/forwarding", "1"),
];

impl DataPlane {
    /// Returns the state and the counters of this host's proxies, by balancer. A proxy is absent until its first start has an outcome.
    pub fn proxies(&self) -> BTreeMap<Uuid, (ProxyState, ProxyTraffic)> {
        self.proxies.states()
    }

    /// Returns the first token of each ACME order whose challenges a balancer's proxy answers by now.
    pub fn acme_tokens(&self, balancer: Uuid) -> Vec<String> {
        self.proxies.acme_tokens(balancer)
    }

    /// Creates the fronts that this host has in `network`, whose namespace is at `path`, and removes all others.
    pub(crate) fn apply_fronts(
        &self,
        network: &Network,
        health: &HealthResults,
        path: &Path,
    ) -> Result<(), Error> {
        let wanted: Vec<String> =
            network.local_fronts().map(|(balancer, _)| balancer.front_device()).collect();
        self.remove_fronts(path, &wanted)?;
        for (balancer, Front { has_upper_ports, .. }) in network.local_fronts() {
            let device = balancer.front_device();
            let front = self.front_namespace(&device);
            if !front.exists() {
                self.proxies.remove(&front)?;
                self.rulesets.forget(&device)?;
                front.create()?;
            }
            let action = || format!("create the front of load balancer {}", balancer.uid);
            let parent = File::open(path).with_action(action)?;
            in_namespace(&front.path(), || {
                SYSCTLS.iter().try_for_each(|(name, value)| sysctl(name, value))?;
                sysctl(
                    "ipv4/ip_local_port_range",
                    if *has_upper_ports { "33280\t65535" } else { "1024\t33279" },
                )?;
                // The device records the front, so it comes before anything else that could fail. It stays down until the rules exist.
                add_devices(&device, &parent).with_action(action)
            })?;
        }
        self.apply_front_rules(network, health)?;
        let proxies = proxy_addresses::of(network);
        network.local_fronts().try_for_each(|(balancer, _)| {
            let action = || format!("connect the front of load balancer {}", balancer.uid);
            let front = self.front_namespace(&balancer.front_device()).path();
            let of_proxy = proxies.get(&(balancer.uid, self.host.tunnel_address)).into_iter().flatten();
            let addresses: Vec<IpAddr> = balancer.addresses.iter().chain(of_proxy).copied().collect();
            in_namespace(&front, || plug_in(&addresses, network.mtu).with_action(action))
        })
    }

    /// Installs the rules of this host's fronts, and moves the flows that should leave their member.
    pub(crate) fn apply_front_rules(&self, network: &Network, health: &HealthResults) -> Result<(), Error> {
        // The value covers the whole network, and is needed only if the rules of a front change.
        let members = LazyLock::new(|| MembersInService::of(network, health));
        network.local_fronts().try_for_each(|(balancer, _)| {
            let device = balancer.front_device();
            let reevaluate = || {
                // A standby meets its connections in mid-stream, and cannot know their TCP windows.
                sysctl("netfilter/nf_conntrack_tcp_be_liberal", "1")?;
                let judge = |connection: &Connection| match connection.original_destination {
                    Some(_) if !members.keep(balancer, connection) => Verdict::Forget,
                    _ => Verdict::Allow,
                };
                connections::reevaluate(&mut Netlink::default(), judge)
                    .with_action(|| format!("re-evaluate the connections of load balancer {}", balancer.uid))
            };
            let rules = fronts::rules(balancer, health);
            in_namespace(&self.front_namespace(&device).path(), || {
                self.rulesets.apply(&device, &rules, reevaluate)
            })
        })
    }

    /// Hands each proxy of this host its configuration, without waiting for the result, and stops those that have no port left.
    pub(crate) fn apply_proxies(&self, network: &Network, health: &HealthResults) -> Result<(), Error> {
        network.local_fronts().try_for_each(|(balancer, front)| {
            let namespace = self.front_namespace(&balancer.front_device());
            if !balancer.has_proxy() {
                return self.proxies.remove(&namespace);
            }
            self.proxies.set(
                &namespace,
                ProxyConfig::of(balancer, front, health),
                self.health.announcer(network.uid),
            )
        })
    }

    /// Removes the fronts of the network at `path`, except those whose devices are in `keep`.
    pub(crate) fn remove_fronts(&self, path: &Path, keep: &[String]) -> Result<(), Error> {
        let action = || "remove the front of a load balancer".to_owned();
        let links = in_namespace(path, || with_links(|_, links| Ok(links.clone())).with_action(action))?;
        for (device, link) in
            links.iter().filter(|(name, _)| name.starts_with(FRONT_PREFIX) && !keep.contains(name))
        {
            // The device is the only record of the front, so it goes last. The open file keeps the kernel from deleting it first.
            let front = self.front_namespace(device);
            self.proxies.remove(&front)?;
            let _pinned = File::open(front.path());
            self.rulesets.forget(device)?;
            if front.exists() {
                front.delete()?;
            }
            in_namespace(path, || links::delete(&mut Netlink::default(), link.index).with_action(action))?;
        }
        Ok(())
    }

    fn front_namespace(&self, device: &str) -> Namespace {
        Namespace::named(format!("{}-{device}", self.host.name), self.host.mounts_of)
    }
}

/// Connects the calling thread's namespace, a front, to the namespace `network`, in which the peer is called `device`.
fn add_devices(device: &str, network: &File) -> io::Result<()> {
    with_links(|netlink, links| match links.get(NETWORK_DEVICE) {
        Some(_) => Ok(()),
        None => links::add_pair(netlink, [NETWORK_DEVICE, device], [Mac::FRONT, Mac::GATEWAY], network),
    })
}

/// Brings the devices of the calling thread's namespace up, and routes all its packets to its network.
fn plug_in(addresses: &[IpAddr], mtu: u32) -> io::Result<()> {
    with_links(|netlink, links: &BTreeMap<String, Link>| {
        let (loopback, device) =
            links.get(LOOPBACK).zip(links.get(NETWORK_DEVICE)).ok_or(io::ErrorKind::NotFound)?;
        links::configure(netlink, loopback, LinkSettings { up: true, ..loopback.settings })?;
        links::configure(netlink, device, LinkSettings { mac: None, mtu, up: true })?;
        let mut tables = ForwardingTables::default();
        // The front answers pings for these addresses.
        tables.addresses.extend(addresses.iter().map(|address| (loopback.index, IpNet::from(*address))));
        tables.neighbours.insert((device.index, GATEWAY_V6.into()), Mac::GATEWAY);
        tables
            .routes
            .extend(DEFAULT_ROUTES.map(|block| (block, NextHop::Router(device.index, GATEWAY_V6.into()))));
        tables.write(&ForwardingTables::read(netlink)?, netlink)
    })
}
