//! The part of the installation's network policy that concerns a host as a whole, rather than one of its networks.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ipnet::IpNet;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::tunnel_order::TunnelOrder;
use crate::network::{ProviderLink, text};

/// The controllers' instructions for the external traffic of all guests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostPolicy {
    /// Whether guests use the host's own uplink if it has no provider interface.
    pub host_uplink: bool,
    /// The public addresses of hosts and controllers, which guests must not connect to.
    pub servers: BTreeSet<IpAddr>,
    /// The TCP endpoints of the API, which stay open although their addresses are closed.
    pub api: BTreeSet<SocketAddr>,
    /// The provider networks that this host should have, whether or not it has guests in them.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub provider_networks: Vec<ProviderNetwork>,
    /// The encryption of the tunnels; `None` if they have always been in clear text.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub tunnels: Option<TunnelOrder>,
}

/// A network of the operator's site, as far as this host examines and tests its link to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderNetwork {
    /// The name by which reports refer to it.
    pub name: String,
    /// This host's way to it.
    pub link: ProviderLink,
    /// MTU of its guests.
    pub mtu: u32,
    /// CIDR blocks.
    #[serde(with = "text::list")]
    pub blocks: Vec<IpNet>,
    /// The site's routers.
    pub gateways: Vec<IpAddr>,
}

/// The current policy of a data plane.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedPolicy(Arc<Mutex<Arc<HostPolicy>>>);

impl SharedPolicy {
    pub(crate) fn get(&self) -> Arc<HostPolicy> {
        self.0.lock().clone()
    }

    pub(crate) fn set(&self, policy: HostPolicy) {
        *self.0.lock() = Arc::new(policy);
    }
}
