//! The guest's network configuration, for cloud-init and for cloudbase-init. Interfaces are matched by MAC address, whatever the guest
//! names them.
//!
//! Guests apply it only once per instance id, so it has static addresses only for interfaces without a DHCP server.

use crate::desired::{SeedNic, StaticAddresses};
use ipnet::IpNet;
use rempart_net::Mac;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// cloud-init's format, version 2.
#[derive(Serialize)]
pub(super) struct NetworkConfig {
    version: u8,
    ethernets: BTreeMap<String, Ethernet>,
}

#[derive(Serialize)]
struct Ethernet {
    #[serde(rename = "match")]
    which: MacAddress,
    #[serde(flatten)]
    addressing: Addressing,
}

#[derive(Serialize)]
struct MacAddress {
    macaddress: Mac,
}

#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "kebab-case")]
enum Addressing {
    Dhcp {
        dhcp4: bool,
        dhcp6: bool,
        /// systemd-networkd requires the same overrides for both IP versions.
        dhcp4_overrides: DhcpOverrides,
        dhcp6_overrides: DhcpOverrides,
    },
    Static {
        addresses: Vec<String>,
        routes: Vec<Route>,
        nameservers: NameServers,
        /// The guest would otherwise prefer an address from the site's router advertisements, which its NIC does not have.
        accept_ra: bool,
    },
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "kebab-case")]
struct DhcpOverrides {
    /// Route metric, which makes the first interface the default route.
    route_metric: usize,
    /// Whether unqualified names resolve to the network's instances.
    use_domains: bool,
}

#[derive(Serialize)]
struct Route {
    to: &'static str,
    via: IpAddr,
}

#[derive(Serialize)]
struct NameServers {
    addresses: Vec<IpAddr>,
}

impl NetworkConfig {
    pub(super) fn from_nics(nics: &[SeedNic]) -> NetworkConfig {
        let ethernet = |(number, nic): (usize, &SeedNic)| {
            let overrides = DhcpOverrides { route_metric: 100 * (number + 1), use_domains: true };
            let addressing = match &nic.fixed {
                None => Addressing::Dhcp {
                    dhcp4: nic.ipv4,
                    dhcp6: nic.ipv6,
                    dhcp4_overrides: overrides,
                    dhcp6_overrides: overrides,
                },
                Some(fixed) => Addressing::Static {
                    addresses: fixed
                        .addresses
                        .iter()
                        .map(|(address, length)| format!("{address}/{length}"))
                        .collect(),
                    routes: default_gateways(&nics[..number], fixed)
                        .into_iter()
                        .flat_map(default_routes)
                        .collect(),
                    nameservers: NameServers { addresses: fixed.resolvers.clone() },
                    accept_ra: false,
                },
            };
            (format!("nic{number}"), Ethernet { which: MacAddress { macaddress: nic.mac }, addressing })
        };
        NetworkConfig { version: 2, ethernets: nics.iter().enumerate().map(ethernet).collect() }
    }
}

/// Returns an interface's gateways for the IP versions that no `earlier` interface has a route for. Metrics cannot order static routes,
/// because cloud-init 22 drops them.
fn default_gateways(earlier: &[SeedNic], fixed: &StaticAddresses) -> Vec<IpAddr> {
    let has_route = |nic: &SeedNic, is_ipv4: bool| match &nic.fixed {
        Some(other) => other.gateways.iter().any(|gateway| gateway.is_ipv4() == is_ipv4),
        None if is_ipv4 => nic.ipv4,
        None => nic.ipv6,
    };
    fixed
        .gateways
        .iter()
        .copied()
        .filter(|own| !earlier.iter().any(|nic| has_route(nic, own.is_ipv4())))
        .collect()
}

/// Returns the routes that send everything to a gateway. IPv6 needs two halves, because cloud-init turns `::/0` into `::/64`.
fn default_routes(via: IpAddr) -> Vec<Route> {
    let blocks: &[&str] = if via.is_ipv4() { &["0.0.0.0/0"] } else { &["::/1", "8000::/1"] };
    blocks.iter().map(|to| Route { to, via }).collect()
}

/// Returns OpenStack's `network_data.json`; `None` if all interfaces use DHCP, as the readers of a config drive do by default.
pub(super) fn network_data(nics: &[SeedNic]) -> Option<Value> {
    let (mut links, mut networks, mut services) = (Vec::new(), Vec::new(), Vec::new());
    for (number, nic) in nics.iter().enumerate() {
        let link = format!("nic{number}");
        let mut own = nic
            .fixed
            .as_ref()
            .map_or_else(|| dhcp_networks(nic), |fixed| static_networks(&nics[..number], fixed));
        for (position, network) in own.iter_mut().enumerate() {
            (network["id"], network["link"]) = (json!(format!("{link}-{position}")), json!(link));
        }
        networks.extend(own);
        let resolvers = nic.fixed.iter().flat_map(|fixed| &fixed.resolvers);
        services.extend(resolvers.map(|address| json!({ "type": "dns", "address": address })));
        links.push(json!({ "id": link, "type": "phy", "ethernet_mac_address": nic.mac }));
    }
    nics.iter()
        .any(|nic| nic.fixed.is_some())
        .then(|| json!({ "links": links, "networks": networks, "services": services }))
}

fn dhcp_networks(nic: &SeedNic) -> Vec<Value> {
    let kinds = [nic.ipv4.then_some("ipv4_dhcp"), nic.ipv6.then_some("ipv6_dhcp")];
    kinds.into_iter().flatten().map(|kind| json!({ "type": kind })).collect()
}

fn static_networks(earlier: &[SeedNic], fixed: &StaticAddresses) -> Vec<Value> {
    let mut gateways = default_gateways(earlier, fixed);
    let network = |&(address, length): &(IpAddr, u8)| {
        // Only the first address of each IP version gets the default route.
        let (gateway, any) =
            (gateways.extract_if(.., |gateway| gateway.is_ipv4() == address.is_ipv4()), any_like(address));
        let routes = Vec::from_iter(
            gateway.map(|gateway| json!({ "network": any, "netmask": any, "gateway": gateway })),
        );
        let (kind, netmask) =
            (if address.is_ipv4() { "ipv4" } else { "ipv6" }, IpNet::new(address, length).ok()?.netmask());
        Some(json!({ "type": kind, "ip_address": address, "netmask": netmask, "routes": routes }))
    };
    fixed.addresses.iter().filter_map(network).collect()
}

/// Returns the unspecified address of the same IP version.
fn any_like(address: IpAddr) -> IpAddr {
    if address.is_ipv4() { IpAddr::from([0; 4]) } else { IpAddr::from([0; 16]) }
}
