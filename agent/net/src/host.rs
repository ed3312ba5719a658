//! The settings of a host, which apply to all its networks.

pub(crate) mod policy;
pub(crate) mod tunnel_order;

use std::net::IpAddr;
use std::path::PathBuf;

use ipnet::IpNet;

/// Host-specific configuration.
#[derive(Debug, Clone)]
pub struct HostConfig {
    /// Name prefix of the host's namespaces. Hosts that share a kernel need different prefixes.
    pub name: String,
    /// The host's own network namespace, where taps appear and tunnels start: `/proc/self/ns/net`, if the agent is in it.
    pub namespace: PathBuf,
    /// PID of the process in whose mount namespace the network namespaces are pinned, so that they outlive the agent. Normally 1,
    /// unless the agent's own mount namespace is used.
    pub mounts_of: u32,
    /// The address to which other hosts send tunnel packets.
    pub tunnel_address: IpAddr,
    /// Directory for the record of installed rules. It must be cleared at boot, like `/run/rempart/networks`.
    pub rulesets_dir: PathBuf,
    /// The external network, if this host has an interface to it.
    pub provider: Option<ProviderConfig>,
    /// The settings for guests that use the host's own uplink instead.
    pub uplink: UplinkConfig,
}

impl HostConfig {
    /// Returns the name of the WireGuard device 0 or 1. It differs between hosts that share a server, because WireGuard in user
    /// space names its control socket after the device.
    pub fn wireguard_device(&self, slot: usize) -> String {
        let own =
            self.name.trim_start_matches("rempart").replace(|sign: char| !sign.is_ascii_alphanumeric(), "");
        format!("rmp-wg{slot}{}", &own[own.len().saturating_sub(8)..])
    }
}

/// This host's configuration for the external network.
#[derive(Debug, Clone)]
pub struct ProviderConfig {
    /// The provider interface, which is moved from the host's namespace into the edge.
    pub interface: String,
    /// The edge's own addresses. Guests without a public address are masqueraded behind them.
    pub addresses: Vec<IpNet>,
    /// The provider's gateways, one per IP version.
    pub gateways: Vec<IpAddr>,
    /// Upstream DNS resolvers for guests: one per IP version, or a single one.
    pub resolvers: Vec<IpAddr>,
    /// The operator's own public address blocks, which guests must not reach.
    pub closed: Vec<IpNet>,
}

/// The host's settings for guests that use its uplink.
#[derive(Debug, Clone, Default)]
pub struct UplinkConfig {
    /// Upstream DNS resolvers for guests. If there are none, guests use those of the host.
    pub resolvers: Vec<IpAddr>,
    /// The operator's own public address blocks, which guests must not reach.
    pub closed: Vec<IpNet>,
    /// The public blocks that the provider routes to the host.
    pub routed: Vec<IpNet>,
}
