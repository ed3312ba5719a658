//! Settings for tenant networks on this host.

use clap::Args;
use ipnet::IpNet;
use rempart_net::{HostConfig, ProviderConfig, UplinkConfig};
use std::ffi::OsStr;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64;

/// Network settings.
#[derive(Debug, Clone, Args)]
pub struct NetworkSettings {
    /// Address of this host to which other hosts send tenant network traffic (UDP ports 4789 to 4791). Its interface needs the network
    /// policy's MTU, 1500 by default. All hosts must use the same IP version. If unset, guests have no network.
    #[arg(long, env = "REMPART_AGENT_TUNNEL_ADDRESS")]
    pub tunnel_address: Option<IpAddr>,
    /// Interface connected to the external network, for public addresses and egress. Rempart takes it over, so it must not be the
    /// interface through which the host is reached. If unset, guests use the host's own uplink if the network policy allows it.
    #[arg(long, env = "REMPART_AGENT_PROVIDER_INTERFACE", requires_all = ["tunnel_address", "provider_addresses"])]
    pub provider_interface: Option<String>,
    /// This host's addresses in the external network, with prefix lengths. Traffic of guests without a public address is translated
    /// to them (source NAT).
    #[arg(long, env = "REMPART_AGENT_PROVIDER_ADDRESSES", value_delimiter = ',')]
    pub provider_addresses: Vec<IpNet>,
    /// Gateways of the external network, one per IP version.
    #[arg(long, env = "REMPART_AGENT_PROVIDER_GATEWAYS", value_delimiter = ',')]
    pub provider_gateways: Vec<IpAddr>,
    /// Upstream DNS resolver for guests, reachable through the external network. While the agent is down, a second one of the other
    /// IP version serves guests that have no address of the first one's version. Without a provider interface, the default is the
    /// host's own resolver.
    #[arg(long, env = "REMPART_AGENT_GUEST_RESOLVER", value_delimiter = ',')]
    pub guest_resolver: Vec<IpAddr>,
    /// Public CIDR blocks that guests must not reach, such as the operator's own. Private ranges are always blocked.
    #[arg(long, env = "REMPART_AGENT_CLOSED_BLOCKS", value_delimiter = ',')]
    pub closed_blocks: Vec<IpNet>,
    /// Public CIDR blocks that the provider routes to this host's own address. Their addresses work only on this host, so guests that
    /// have one stay here. Tenants get the addresses from an address pool.
    #[arg(
        long,
        env = "REMPART_AGENT_ROUTED_BLOCKS",
        value_delimiter = ',',
        requires = "tunnel_address",
        conflicts_with = "provider_interface", value_parser = block
    )]
    pub routed_blocks: Vec<IpNet>,
    /// Network namespace in which libvirt creates guest interfaces; differs from the agent's only if several hosts share one kernel.
    #[arg(long, env = "REMPART_AGENT_NETWORK_NAMESPACE", default_value = "/proc/self/ns/net")]
    pub network_namespace: PathBuf,
}

/// Refuses host bits, because "192.0.2.7/24" is more likely the host's own address than a block.
fn block(text: &str) -> Result<IpNet, String> {
    text.parse()
        .ok()
        .filter(|block: &IpNet| *block == block.trunc())
        .ok_or_else(|| "expected a CIDR block without host bits, such as 198.51.100.8/29".to_owned())
}

impl NetworkSettings {
    /// Returns the data plane's configuration, or `None` if networking is not configured on this host.
    pub fn host(&self, data_dir: &Path) -> Option<HostConfig> {
        let provider = self.provider_interface.as_ref().map(|interface| ProviderConfig {
            interface: interface.clone(),
            addresses: self.provider_addresses.clone(),
            gateways: self.provider_gateways.clone(),
            resolvers: self.guest_resolver.clone(),
            closed: self.closed_blocks.clone(),
        });
        let name = namespace_prefix(data_dir);
        Some(HostConfig {
            namespace: self.network_namespace.clone(),
            mounts_of: mount_namespace_pid(),
            tunnel_address: self.tunnel_address?,
            rulesets_dir: runtime_dir(data_dir),
            provider,
            uplink: UplinkConfig {
                routed: IpNet::aggregate(&self.routed_blocks),
                resolvers: self.guest_resolver.clone(),
                closed: self.closed_blocks.clone(),
            },
            name,
        })
    }
}

/// Returns an agent's directory in memory, which lasts until the next boot.
pub fn runtime_dir(data_dir: &Path) -> std::path::PathBuf {
    Path::new("/run/rempart").join(namespace_prefix(data_dir))
}

/// Returns the name prefix of an agent's network namespaces. Agents that share a server have separate data directories.
pub fn namespace_prefix(data_dir: &Path) -> String {
    if data_dir == Path::new("/var/lib/rempart/agent") {
        return "rempart".to_owned();
    }
    format!("rempart-{:08x}", xxh3_64(OsStr::new(data_dir).as_encoded_bytes()) >> 32)
}

/// Returns a process whose mounts outlive the agent. Under systemd the agent has a private mount namespace, whose mounts disappear
/// with it; the process is then the agent's parent, systemd itself.
fn mount_namespace_pid() -> u32 {
    let mounts_of = |process: u32| std::fs::read_link(format!("/proc/{process}/ns/mnt")).ok();
    let own = std::process::id();
    let parent =
        rustix::process::getppid().and_then(|parent| u32::try_from(parent.as_raw_nonzero().get()).ok());
    parent
        .filter(|parent| {
            mounts_of(*parent).is_some_and(|parent_mounts| Some(parent_mounts) != mounts_of(own))
        })
        .unwrap_or(own)
}
