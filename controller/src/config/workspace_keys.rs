//! The settings of workspace keys.

use clap::Args;

/// Workspace keys.
#[derive(Debug, Clone, Args)]
pub struct WorkspaceKeyOptions {
    /// Seconds between the request to destroy a workspace key and its destruction. A shorter time applies only to later requests.
    #[arg(long, env = "REMPART_KEY_DESTRUCTION_SECONDS", default_value_t = 21 * 24 * 3600)]
    pub key_destruction_seconds: u32,
    /// Comma-separated networks in which tenants' key services may be, in addition to public addresses. Every tenant can make a
    /// controller send requests to them, and read the errors.
    #[arg(long, env = "REMPART_KEY_SERVICE_NETWORKS", value_delimiter = ',')]
    pub key_service_networks: Vec<ipnet::IpNet>,
}
