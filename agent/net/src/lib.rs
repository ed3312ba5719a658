//! The network data plane of one host: configures the kernel to forward the packets of tenants' guests.
//!
//! [`Network`] is the complete desired state of a tenant's network on this host. [`DataPlane::apply`] realises it as a network
//! namespace with routes, neighbours, a VXLAN device to other hosts, and nftables rules. A bridged network has a bridge
//! and a link to the operator's site instead of routes and a tunnel. Forwarding then needs only the kernel, and
//! HAProxy for some load balancers, so it continues while the agent is down. For the rationale, see `docs/design/networks.md`.
//!
//! The modules are layers: the values in `network` and `host`, then `kernel`, then the features, and `data_plane`, which composes
//! them. ARCHITECTURE.md gives their order.
//!
//! Deliberately missing: persistence (the agent's ledger stores the values), and the assignment of networks (the controllers decide
//! it).

mod addressing;
mod balancing;
mod connections;
mod data_plane;
mod edge;
mod encryption;
mod error;
mod firewall;
mod host;
mod kernel;
mod network;
mod provider_links;
mod proxy;
mod routers;
mod routing;
mod tunnels;
mod uplink;

pub use data_plane::DataPlane;
pub use data_plane::check::{CheckFailure, CheckPeer};
pub use data_plane::traffic::{BalancerTraffic, ConnectionUsage, NatTraffic};
pub use encryption::EncryptionError;
pub use error::Error;
pub use host::policy::{HostPolicy, ProviderNetwork};
pub use host::tunnel_order::{CLEAR_TEXT, KeyGeneration, TunnelOrder, TunnelPeer, TunnelStage};
pub use host::{HostConfig, ProviderConfig, UplinkConfig};
pub use kernel::connections::entries::TrackedConnection;
pub use kernel::links::Traffic;
pub use kernel::rule_changes::RuleChanges;
pub use network::health::{CheckKey, Health, HealthResults};
pub use network::mac::Mac;
pub use network::{
    AcmeChallenges, Backend, Balancer, Bridging, CustomRoute, Direction, Front, FrontRole, Frontend, Gateway,
    HealthCheck, HttpCheck, HttpRoute, HttpSettings, IcmpType, InvalidNetwork, IpVersion, LocalNic,
    MemberTls, NatGateway, Network, NetworkSpec, Peers, PemBundle, PortRange, ProviderLink, PublicAddress,
    RemoteNic, Route, Router, Rule, SecurityGroup, Subnet, tap,
};
pub use provider_links::survey::ProviderLinkSurvey;
pub use proxy::{ProxyState, ProxyTraffic, proxy_supports_grpc};
pub use uplink::survey::{HostSurvey, firewall_problems};
