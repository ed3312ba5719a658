//! Internet access through the host's own uplink, for a host without a provider interface.
//!
//! ```text
//!   guest ── network namespace ── wan ══ rmp-wanVNI ── host namespace ── the operator's NIC and default route
//!            translates to the                         filters, and translates to the host's address
//!            transit address
//! ```
//!
//! The host's namespace belongs to the operator, so this module touches only its own devices and tables there, and leaves nothing
//! behind once the last network has gone. For the rationale, see `docs/design/networks.md`.

mod forwarding;
mod rules;
pub(crate) mod survey;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use ipnet::IpNet;
use parking_lot::Mutex;

use self::forwarding::Forwarding;
use crate::error::{Error, ErrorContext as _};
use crate::firewall::external::SERVERS;
use crate::host::policy::SharedPolicy;
use crate::host::{HostConfig, UplinkConfig};
use crate::kernel::links::{self, Link, LinkSettings, with_links};
use crate::kernel::namespace::{in_namespace, run};
use crate::kernel::netlink::Netlink;
use crate::kernel::nft::InstalledRulesets;
use crate::kernel::tables::{ForwardingTables, NextHop};
use crate::network::Network;
use crate::network::mac::{Mac, VethEnd};
use crate::network::reserved::{WAN, advertised_resolver, transit};
use survey::{HostSurvey, Interface};

/// The name prefix of the host's devices to networks. Operators refer to it in their firewalls, so it must not change.
pub(crate) const DEVICE_PREFIX: &str = "rmp-wan";
pub(crate) const FILTER_TABLE: &str = "inet rempart-uplink";
const GATE_TABLE: &str = "netdev rempart-uplink";

/// The names of the notes that record the two tables and the changed sysctls.
const FILTER_NOTE: &str = "uplink";
const GATE_NOTE: &str = "uplink-gates";
const FORWARDING_NOTE: &str = "forwarding";

impl UplinkConfig {
    /// Describes a routed block that is the host's own subnet. An IPv6 host usually has its address inside its block.
    fn overlap_problem(&self, addresses: &BTreeSet<IpAddr>) -> Option<String> {
        let own = addresses.iter().find(|own| own.is_ipv4() && self.routes(**own))?;
        Some(format!(
            "A routed block contains the host's own address {own}. Correct routed-blocks, or remove the address from its interface."
        ))
    }

    pub(crate) fn routes(&self, address: IpAddr) -> bool {
        self.routed.iter().any(|block| block.contains(&address))
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Uplink {
    host: HostConfig,
    policy: SharedPolicy,
    rulesets: InstalledRulesets,
    /// All networks share the host's tables, so the lock is held during every change.
    state: Arc<Mutex<UplinkState>>,
}

#[derive(Debug, Default)]
struct UplinkState {
    /// Whether the controllers refuse this host.
    is_disconnected: bool,
    /// The host's configuration at the last survey.
    routing: Option<HostRouting>,
    /// The result of [`list_tables`] after the last survey.
    listings: [Vec<u8>; 2],
}

#[derive(Debug)]
struct HostRouting {
    /// The interfaces on which IPv4 replies can arrive.
    interfaces: BTreeSet<String>,
    has_ipv4: bool,
    has_ipv6: bool,
    resolvers: Vec<IpAddr>,
}

impl Uplink {
    pub(crate) fn new(host: HostConfig, policy: SharedPolicy, rulesets: InstalledRulesets) -> Uplink {
        Uplink { host, policy, rulesets, state: Arc::default() }
    }

    fn is_wanted(&self, state: &UplinkState) -> bool {
        self.host.provider.is_none() && self.policy.get().host_uplink && !state.is_disconnected
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.is_wanted(&self.state.lock())
    }

    /// Returns the path of the host's namespace, while guests use its uplink.
    pub(crate) fn path(&self) -> Option<PathBuf> {
        self.is_enabled().then(|| self.host.namespace.clone())
    }

    /// Returns the address through which the agent reaches the upstream resolver.
    pub(crate) fn resolver(&self) -> Option<IpAddr> {
        advertised_resolver(&self.state.lock().routing.as_ref()?.resolvers)
    }

    pub(crate) fn upstream_resolvers(&self) -> Vec<IpAddr> {
        self.state.lock().routing.iter().flat_map(|routing| routing.resolvers.clone()).collect()
    }

    /// Runs `work` in the host's namespace, with the lock held.
    fn on_host<T: Send>(
        &self,
        action: &str,
        work: impl FnOnce(&mut UplinkState) -> io::Result<T> + Send,
    ) -> Result<T, Error> {
        in_namespace(&self.host.namespace, || work(&mut self.state.lock()).with_action(|| action.to_owned()))
    }

    /// Connects the network whose namespace is at `path` to the host.
    pub(crate) fn join(&self, network: &Network, path: &Path) -> Result<(), Error> {
        let name = device(network.vni);
        self.on_host(&format!("connect network {} to the host's uplink", network.uid), |state| {
            if !devices()?.contains_key(&name) {
                self.add_device(network.vni, path)?;
            }
            let (link, netlink) =
                (devices()?.remove(&name).ok_or(io::ErrorKind::NotFound)?, &mut Netlink::default());
            // The operator may have disabled IPv6 on the host, and routes cannot be added then.
            let has_ipv6 =
                forwarding::read(&format!("ipv6/conf/{name}/disable_ipv6")).is_some_and(|value| value == "0");
            links::configure(netlink, &link, LinkSettings { mac: None, mtu: network.mtu, up: true })?;
            let mut tables = ForwardingTables::default();
            let addresses = transit(network.vni).into_iter().chain(network.announced_addresses());
            for address in addresses.filter(|address| address.is_ipv4() || has_ipv6) {
                tables.routes.insert(address.into(), NextHop::Device(link.index));
                tables.neighbours.insert((link.index, address), Mac::of_pair(network.vni, VethEnd::Network));
            }
            tables.write(&ForwardingTables::read(netlink)?.only(link.index), netlink)?;
            self.reconcile(state)
        })
    }

    fn add_device(&self, vni: u32, network: &Path) -> io::Result<()> {
        // The network may still be connected to the edge of a provider interface that is no longer configured.
        in_namespace(network, || {
            with_links(|netlink, links| {
                links.get(WAN).map_or(Ok(()), |link| links::delete(netlink, link.index))
            })
            .with_action(|| format!("delete the device {WAN}"))
        })?;
        // A gate is bound to its device, so that of an earlier device with this name is useless.
        self.rulesets.forget(GATE_NOTE)?;
        let macs = [Mac::of_uplink(vni), Mac::of_pair(vni, VethEnd::Network)];
        links::add_pair(&mut Netlink::default(), [&device(vni), WAN], macs, &File::open(network)?)
    }

    /// Disconnects a network, if it is connected.
    pub(crate) fn leave(&self, vni: u32) -> Result<(), Error> {
        self.on_host(&format!("disconnect VNI {vni} from the host's uplink"), |state| {
            if let Some(link) = devices()?.get(&device(vni)) {
                self.rulesets.forget(GATE_NOTE)?;
                links::delete(&mut Netlink::default(), link.index)?;
            }
            self.reconcile(state)
        })
    }

    /// Returns the public addresses that are routed to networks.
    pub(crate) fn public_addresses(&self) -> Result<BTreeSet<IpAddr>, Error> {
        if self.host.uplink.routed.is_empty() {
            return Ok(BTreeSet::new());
        }
        self.on_host("read the public addresses", |_| {
            let routes = ForwardingTables::read(&mut Netlink::default())?.routes;
            Ok(routes.keys().map(IpNet::addr).filter(|address| self.host.uplink.routes(*address)).collect())
        })
    }

    /// Removes the routes of public addresses.
    pub(crate) fn withdraw(&self, addresses: &BTreeSet<IpAddr>) -> Result<(), Error> {
        self.on_host("withdraw public addresses", |state| {
            let netlink = &mut Netlink::default();
            let mut routes = ForwardingTables::read(netlink)?.routes;
            routes.retain(|destination, _| addresses.contains(&destination.addr()));
            ForwardingTables::default()
                .write(&ForwardingTables { routes, ..ForwardingTables::default() }, netlink)?;
            self.reconcile(state)
        })
    }

    /// Disconnects all networks until [`Uplink::reconnect`].
    pub(crate) fn disconnect(&self) -> Result<(), Error> {
        self.on_host("disconnect the guests from the host's uplink", |state| {
            state.is_disconnected = true;
            self.reconcile(state)
        })
    }

    /// Ends [`Uplink::disconnect`], and returns whether it was in force.
    pub(crate) fn reconnect(&self) -> bool {
        std::mem::take(&mut self.state.lock().is_disconnected)
    }

    /// Reads the host's configuration again, and adapts the rules to it and to the policy.
    pub(crate) fn survey(&self) -> Result<HostSurvey, Error> {
        self.on_host("check the host's uplink", |state| {
            let interfaces = Interface::all()?;
            let mut survey = HostSurvey {
                addresses: interfaces.iter().flat_map(Interface::addresses).collect(),
                routed_blocks: self.host.uplink.routed.clone(),
                ..HostSurvey::default()
            };
            state.routing = self.is_wanted(state).then(|| self.read_routing(&interfaces)).transpose()?;
            if let Some(routing) = &state.routing {
                (survey.forwards_ipv4, survey.forwards_ipv6) = (routing.has_ipv4, routing.has_ipv6);
                survey.problems = routing.problems()?;
                survey.problems.extend(self.host.uplink.overlap_problem(&survey.addresses));
                // A reload of /etc/nftables.conf flushes all tables, and may bring back an outdated copy of these.
                for ((note, listing), known) in
                    [FILTER_NOTE, GATE_NOTE].into_iter().zip(list_tables()).zip(&state.listings)
                {
                    if listing.is_empty() || listing != *known {
                        self.rulesets.forget(note)?;
                    }
                }
            }
            if let Err(error) = self.reconcile(state) {
                survey.problems.push(format!("The agent cannot configure the uplink: {error}"));
            }
            if state.routing.is_some() {
                state.listings = list_tables();
            }
            Ok(survey)
        })
    }

    fn read_routing(&self, interfaces: &[Interface]) -> io::Result<HostRouting> {
        let [has_ipv4, has_ipv6] = survey::default_routes()?;
        let with_ipv4 = interfaces
            .iter()
            .filter(|own| own.ifname != "lo" && own.addresses().any(|address| address.is_ipv4()));
        let configured = Some(self.host.uplink.resolvers.clone()).filter(|own| !own.is_empty());
        let resolvers = configured.unwrap_or_else(survey::resolvers);
        Ok(HostRouting {
            interfaces: with_ipv4.map(|own| own.ifname.clone()).collect(),
            has_ipv4,
            has_ipv6,
            resolvers,
        })
    }

    /// Brings the tables and the sysctls in line with the devices that exist. Runs in the host's namespace.
    fn reconcile(&self, state: &mut UplinkState) -> io::Result<()> {
        let (devices, note) = (devices()?, self.rulesets.path(FORWARDING_NOTE));
        if devices.is_empty() || !self.is_wanted(state) {
            devices.values().try_for_each(|link| links::delete(&mut Netlink::default(), link.index))?;
            // This note is written first and removed last, so a crash cannot hide leftovers.
            if note.exists() {
                Forwarding::load(&note).disable()?;
                self.rulesets.clear(GATE_NOTE, GATE_TABLE)?;
                self.rulesets.clear(FILTER_NOTE, FILTER_TABLE)?;
                self.rulesets.forget(FORWARDING_NOTE)?;
            }
            return Ok(());
        }
        let routing = match &mut state.routing {
            Some(routing) => routing,
            empty => empty.insert(self.read_routing(&Interface::all()?)?),
        };
        // The filter comes before forwarding and before the gates, so that no path is ever open without it.
        let forwarding = Forwarding::claim(&note, &routing.interfaces, routing.has_ipv6)?;
        let filter = rules::filter(&self.host.uplink, &routing.resolvers, &self.policy.get(), &forwarding);
        self.rulesets.apply(FILTER_NOTE, &filter, || Ok(()))?;
        forwarding.enable(devices.keys())?;
        let routes = ForwardingTables::read(&mut Netlink::default())?.routes;
        Ok(self.rulesets.apply(GATE_NOTE, &rules::gates(&devices, &routes), || Ok(()))?)
    }
}

impl HostRouting {
    fn problems(&self) -> io::Result<Vec<String>> {
        let mut problems = survey::firewall_problems()?;
        // Docker also filters IPv6, which does not matter on a host without it.
        problems.retain(|problem| self.has_ipv6 || !problem.contains("ip6"));
        if !self.has_ipv4 && !self.has_ipv6 {
            problems.push(
                "The host has no default route. Add one, or run: rempart net policy --host-uplink off"
                    .to_owned(),
            );
        }
        if self.resolvers.is_empty() {
            problems.push("The host's DNS resolvers are missing, or are reachable only from the host itself. Set guest-resolver in agent.toml.".to_owned());
        }
        Ok(problems)
    }
}

/// Lists the filter and the gates, without the parts that traffic changes. The listing of a missing table is empty.
fn list_tables() -> [Vec<u8>; 2] {
    let nft = |arguments: &[&str]| {
        run(Command::new("nft").arg("--stateless").args(arguments), "").unwrap_or_default()
    };
    let mut filter = nft(&["--terse", "list table", FILTER_TABLE]);
    filter.extend(SERVERS.iter().flat_map(|(_, set)| nft(&["list set", FILTER_TABLE, &set[1..]])));
    [filter, nft(&["list table", GATE_TABLE])]
}

/// Returns the name of the host's end of the veth pair to a network.
pub(crate) fn device(vni: u32) -> String {
    format!("{DEVICE_PREFIX}{vni}")
}

/// Returns the devices to networks in the calling thread's namespace.
fn devices() -> io::Result<BTreeMap<String, Link>> {
    let mut all = with_links(|_, links| Ok(links.clone()))?;
    all.retain(|name, _| name.starts_with(DEVICE_PREFIX));
    Ok(all)
}
