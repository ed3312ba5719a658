//! Provider networks: VLANs and bridges of the operator's site, which chosen tenants attach their networks to.
//!
//! A tenant's network with the extension [`EXTENSION`] is *bridged*: its guests are on the site's link, and use the site's routers.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::network::Cidr;
use crate::{Status, StringMap};

/// Extension of a network: the name of the provider network that it is bridged to. It holds for the life of the network, even if a
/// later PUT omits it.
pub const EXTENSION: &str = "rempart.network/provider-network";

/// The MTU of a provider network that states none.
pub const DEFAULT_MTU: u32 = 1500;

/// Desired state of a provider network.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProviderNetworkSpec {
    /// The interface that leads to the network on every host: a Linux bridge or, with `vlan`, also a NIC or a bond. If it is absent,
    /// only the hosts in `hostInterfaces` have the network.
    #[schemars(length(min = 1, max = 15))]
    pub interface: Option<String>,
    /// The interfaces of up to 1000 hosts, by host name, which override `interface`. A host with an empty one lacks the network.
    pub host_interfaces: Option<StringMap>,
    /// The 802.1Q tag, 1..4094. Without it, frames are untagged.
    #[schemars(range(min = 1, max = 4094))]
    pub vlan: Option<u32>,
    /// The MTU of the guests, 1280..9216; defaults to 1500. Running guests adopt a change when they restart.
    #[schemars(range(min = 1280, max = 9216))]
    pub mtu: Option<u32>,
    /// The only zone that has the network; immutable. Defaults to all zones.
    #[schemars(length(min = 1, max = 32))]
    #[immutable]
    pub zone: Option<String>,
    /// The site's CIDR blocks on this network, private or public; immutable.
    #[immutable]
    pub cidr: Cidr,
    /// The addresses of the site's routers, up to 8. The first of each IP version is the default gateway. Guests cannot use any of them.
    #[schemars(length(max = 8), inner(length(min = 1, max = 39)))]
    pub gateways: Option<Vec<String>>,
    /// The DNS servers of guests with static addresses, up to 3.
    #[schemars(length(max = 3), inner(length(min = 1, max = 39)))]
    pub resolvers: Option<Vec<String>>,
    /// Whether guests get their addresses from the site, by DHCP or router advertisements. By default, they are configured statically.
    pub dhcp: Option<bool>,
    /// The tenants that may use the network, up to 256.
    #[schemars(length(max = 256))]
    pub grants: Option<Vec<ProviderNetworkGrant>>,
}

/// A tenant's permission to use a provider network.
///
/// Addresses are written as `192.0.2.7`, `192.0.2.10-192.0.2.50` or `192.0.2.64/26`. Grants may overlap, but an address has only one
/// holder.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProviderNetworkGrant {
    /// Name of the tenant.
    #[schemars(length(min = 1, max = 64))]
    pub tenant: String,
    /// The addresses that NICs may request, up to 256 items.
    #[schemars(length(max = 256), inner(length(min = 1, max = 81)))]
    pub addresses: Option<Vec<String>>,
    /// Further addresses, which are also allocated to NICs that request none; up to 256 items. Nothing else on the site may use them.
    #[schemars(length(max = 256), inner(length(min = 1, max = 81)))]
    pub automatic_addresses: Option<Vec<String>>,
    /// Lets guests send from addresses that their NICs do not have, as dynamic leases, VRRP and routers require. MAC addresses are still
    /// checked.
    pub any_address: Option<bool>,
    /// Lets the tenant choose the MAC addresses of NICs, as imports do. It can then take that of any device on the site.
    pub custom_mac_addresses: Option<bool>,
    /// Lets guests answer DHCP requests and send router advertisements.
    pub dhcp_servers: Option<bool>,
}

/// Status of a provider network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProviderNetworkStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The number of hosts that can connect guests to the network.
    pub ready_hosts: u64,
    /// The number of tenants' networks that are bridged to it.
    pub networks: u64,
    /// The reasons why other hosts cannot, although they should.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub problems: Vec<ProviderNetworkProblem>,
}

/// An obstacle between some hosts and a provider network.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProviderNetworkProblem {
    /// Names of the hosts.
    pub hosts: Vec<String>,
    /// The fault, and the next step.
    pub message: String,
}

/// A provider network as one tenant sees it: `status.providerNetworks` of the tenant, and `status.providerNetwork` of its bridged networks.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProviderNetworkOffer {
    /// Name of the provider network.
    pub name: String,
    /// The only zone that has it.
    pub zone: Option<String>,
    /// The site's CIDR blocks.
    pub cidr: Cidr,
    /// The site's routers.
    pub gateways: Vec<String>,
    /// The site's DNS servers.
    pub resolvers: Vec<String>,
    /// Whether guests get their addresses from the site.
    pub dhcp: bool,
    /// The tenant's permissions.
    pub grant: ProviderNetworkGrant,
}

impl ProviderNetworkSpec {
    /// Returns the grant of a tenant.
    pub fn grant(&self, tenant: &str) -> Option<&ProviderNetworkGrant> {
        self.grants.iter().flatten().find(|grant| grant.tenant == tenant)
    }

    /// Returns the interface of a host in a zone, if that host should have the network.
    pub fn interface_of(&self, host: &str, zone: &str) -> Option<&str> {
        let own = self.host_interfaces.as_ref().and_then(|interfaces| interfaces.get(host));
        let is_in_zone = self.zone.as_ref().is_none_or(|only| only == zone);
        own.or(self.interface.as_ref()).map(String::as_str).filter(|name| is_in_zone && !name.is_empty())
    }

    /// Returns the view of a tenant, if it has a grant. `name` is the name of this provider network.
    pub fn offer(&self, name: &str, tenant: &str) -> Option<ProviderNetworkOffer> {
        Some(ProviderNetworkOffer {
            grant: self.grant(tenant)?.clone(),
            name: name.to_owned(),
            zone: self.zone.clone(),
            cidr: self.cidr.clone(),
            gateways: self.gateways.clone().unwrap_or_default(),
            resolvers: self.resolvers.clone().unwrap_or_default(),
            dhcp: self.dhcp.unwrap_or_default(),
        })
    }
}

/// Returns whether `name` can be the interface of a provider network. Rempart's own devices begin with `rmp-`.
pub fn is_interface_name(name: &str) -> bool {
    (1..=15).contains(&name.len())
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && !name.starts_with("rmp-")
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}
