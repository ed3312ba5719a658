//! What hosts and guests need to know about a provider network.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use super::{GrantedNetwork, blocks, gateways, resolvers};
use crate::core::command::network::ProviderLink;
use crate::core::object::{Mac, NicDetail};
use crate::core::state::State;

/// The addresses of the hosts and controllers, as far as guests on a provider network could reach or imitate them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Servers {
    /// IP addresses.
    pub addresses: BTreeSet<IpAddr>,
    /// MAC addresses.
    pub macs: BTreeSet<Mac>,
    /// The endpoints of the API.
    pub api: BTreeSet<SocketAddr>,
}

/// The connection of a bridged network to its provider network, on one host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredBridging {
    /// The host's link, unless it should not have the provider network.
    pub link: Option<ProviderLink>,
    /// The site's routers.
    pub gateways: Vec<IpAddr>,
    /// The addresses that no guest may use.
    pub servers: Servers,
    /// Whether guests must not connect to the servers, except for the API.
    pub closes_servers: bool,
    /// Whether guests may send from addresses that their NICs do not have.
    pub any_address: bool,
    /// Whether guests may answer DHCP requests and send router advertisements.
    pub dhcp_servers: bool,
}

/// The configuration of a guest's interface that no DHCP server provides.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StaticAddresses {
    /// The addresses, each with the prefix length of its subnet.
    pub addresses: Vec<String>,
    /// The default gateway of each IP version that the interface has.
    pub gateways: Vec<IpAddr>,
    /// The DNS servers.
    pub resolvers: Vec<IpAddr>,
}

impl State {
    /// Returns the servers of the provider network with this name. Linear in the number of hosts.
    pub(crate) fn servers_on(&self, name: &str) -> Servers {
        let mut all = Servers::default();
        for controller in self.core.network.controllers.values() {
            all.addresses
                .extend(controller.public.iter().copied().chain(controller.api.iter().map(SocketAddr::ip)));
            all.api.extend(&controller.api);
        }
        if let Some(gateway) = self.gateway_report() {
            all.addresses.extend(&gateway.admin_addresses);
            all.api.extend(&gateway.open_endpoints);
        }
        for (_, host) in self.hosts() {
            all.addresses.extend(host.uplink.addresses.iter().chain(&host.addresses.own));
            all.addresses.extend(host.report.network.as_ref().map(|network| network.tunnel_address));
            all.addresses.extend(host.uplink.migration_address.map(|endpoint| endpoint.ip()));
            if let Some(report) = host.uplink.provider_links.get(name) {
                all.addresses.extend(&report.addresses);
                all.macs.extend(&report.macs);
            }
        }
        // A source of 0.0.0.0 or :: is that of a guest without an address.
        all.addresses.retain(|address| !address.is_unspecified());
        all
    }

    pub(crate) fn desired_bridging(&self, provider: GrantedNetwork<'_>, host: &str) -> DesiredBridging {
        DesiredBridging {
            link: self.provider_link(host, provider.spec),
            gateways: gateways(provider.spec).collect(),
            servers: self.servers_on(provider.name),
            closes_servers: self.network_policy().close_servers,
            any_address: provider.allows_any_address(),
            dhcp_servers: provider.grant.dhcp_servers.unwrap_or_default(),
        }
    }
}

impl GrantedNetwork<'_> {
    /// Returns the configuration of a NIC's interface, unless the site provides it.
    pub(crate) fn static_addresses(&self, nic: &NicDetail) -> Option<StaticAddresses> {
        let with_prefix = |address: &IpAddr| {
            let block = blocks(self.spec).find(|block| block.contains_address(*address))?;
            Some(format!("{address}/{}", block.length))
        };
        // A router that is a guest gets no route through itself.
        let gateway = |is_ipv4: bool| {
            let has_version = nic.addresses.iter().any(|own| own.is_ipv4() == is_ipv4);
            gateways(self.spec)
                .find(|own| own.is_ipv4() == is_ipv4)
                .filter(|own| has_version && !nic.addresses.contains(own))
        };
        (!self.has_dhcp()).then(|| StaticAddresses {
            addresses: nic.addresses.iter().filter_map(with_prefix).collect(),
            gateways: [true, false].into_iter().filter_map(gateway).collect(),
            resolvers: resolvers(self.spec).collect(),
        })
    }
}
