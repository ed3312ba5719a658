//! The connection of a bridged network to a provider network of the operator's site.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use super::mac::Mac;

/// The desired connection of a network to the site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bridging {
    /// The way to the site. Without one, the guests on this host reach only each other.
    pub link: Option<ProviderLink>,
    /// The site's routers. Only a NIC that has such an address may use it.
    pub gateways: BTreeSet<IpAddr>,
    /// The addresses of hosts and controllers, which no guest may use.
    pub servers: BTreeSet<IpAddr>,
    /// The MAC addresses of hosts, which no guest may use.
    pub server_macs: BTreeSet<Mac>,
    /// Whether guests must not connect to the servers.
    pub closes_servers: bool,
    /// The TCP endpoints that stay open although their servers are closed.
    pub api: BTreeSet<SocketAddr>,
    /// Whether guests may send from addresses that their NICs do not have.
    pub any_address: bool,
    /// Whether guests may answer DHCP requests and send router advertisements.
    pub dhcp_servers: bool,
}

/// The way from this host to a provider network. Its fields are valid, so they can be passed to `ip`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "(String, Option<u32>)", into = "(String, Option<u32>)")]
pub struct ProviderLink {
    interface: String,
    vlan: Option<u32>,
}

impl ProviderLink {
    /// Returns the name of the host's bridge, NIC or bond.
    pub fn interface(&self) -> &str {
        &self.interface
    }

    /// Returns the 802.1Q tag.
    pub fn vlan(&self) -> Option<u32> {
        self.vlan
    }
}

impl TryFrom<(String, Option<u32>)> for ProviderLink {
    type Error = String;

    fn try_from((interface, vlan): (String, Option<u32>)) -> Result<ProviderLink, String> {
        let is_name = (1..=15).contains(&interface.len())
            && interface.starts_with(|first: char| first.is_ascii_alphanumeric())
            && interface.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        match vlan {
            _ if !is_name => Err(format!("{interface:?} is not the name of an interface")),
            Some(vlan @ (0 | 4095..)) => Err(format!("VLAN {vlan} is not in 1..4094")),
            _ => Ok(ProviderLink { interface, vlan }),
        }
    }
}

impl From<ProviderLink> for (String, Option<u32>) {
    fn from(link: ProviderLink) -> Self {
        (link.interface, link.vlan)
    }
}

impl fmt::Display for ProviderLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.vlan {
            Some(vlan) => write!(f, "VLAN {vlan} on {}", self.interface),
            None => f.write_str(&self.interface),
        }
    }
}
